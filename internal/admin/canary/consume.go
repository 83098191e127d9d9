package canary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func (s *session) startConsumer(ctx context.Context) error {
	starts := map[string]map[int32]kgo.Offset{}
	for _, topic := range s.topics {
		starts[topic] = map[int32]kgo.Offset{}
		for partition := range s.config.Partitions {
			starts[topic][partition] = kgo.NewOffset().AtStart()
		}
	}
	// Without the markers, franz-go misses their leader epochs, and suspects a truncation after a leader change.
	client, err := s.open(ctx, slices.Concat(s.options.consumer, []kgo.Opt{kgo.ConsumePartitions(starts), kgo.KeepControlRecords()}))
	if err != nil {
		return err
	}
	s.running.Go(func() {
		for ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			fetches.EachPartition(s.consume)
			if fetches.Empty() { // only errors
				retry.Sleep(ctx, retryInterval)
			}
		}
	})
	return nil
}

func (t *Test) consume(p kgo.FetchTopicPartition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, r := range p.Records {
		if r.Attrs.IsControl() {
			continue
		}
		// The latency in the other topic would mostly be the length of a transaction.
		if latency, isNew := t.ledger.Read(now, t.recordOf(r)); isNew && p.Topic == t.topics[0] {
			t.stats.succeed(Consume, now, latency)
		}
	}
	if p.Err != nil {
		t.stats.fail(Consume, p.Err)
	}
	if corrupt(p.Err) {
		t.stats.violate(check.Violation{Time: now, Kind: check.Corrupt, Text: fmt.Sprintf("%s-%d: %v", p.Topic, p.Partition, p.Err)})
	}
}

func (t *Test) recordOf(r *kgo.Record) check.Record {
	return check.Record{Log: t.logOf(r.Topic, r.Partition), Offset: r.Offset, Key: r.Key, Value: r.Value}
}

// corrupt reports whether the broker or the client has found a wrong checksum. franz-go has no type for that error.
func corrupt(err error) bool {
	return err != nil && (errors.Is(err, kerr.CorruptMessage) || strings.Contains(err.Error(), "does not match calculated crc"))
}
