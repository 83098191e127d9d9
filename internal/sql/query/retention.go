package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// Cleanup is what a topic's settings say about the removal of records.
type Cleanup struct {
	Compacts, Deletes bool
	// The settings of these names, in milliseconds or bytes; -1 is no limit.
	retentionMs, retentionBytes, DeleteRetentionMs, MinCompactionLagMs int64
}

// CleanupOf reads the settings of a topic.
func CleanupOf(ctx context.Context, client *kgo.Client, topic string) (c Cleanup, _ error) {
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	one, errMissing := described.On(topic, nil)
	if err := cmp.Or(err, errMissing, one.Err); err != nil {
		return c, fmt.Errorf("reading the settings of the topic %s, which takes the permission DescribeConfigs: %w", topic, err)
	}
	numbers := map[string]*int64{"retention.ms": &c.retentionMs, "retention.bytes": &c.retentionBytes,
		"delete.retention.ms": &c.DeleteRetentionMs, "min.compaction.lag.ms": &c.MinCompactionLagMs}
	for _, setting := range one.Configs {
		value := setting.MaybeValue()
		if setting.Key == "cleanup.policy" {
			c.Compacts, c.Deletes = strings.Contains(value, "compact"), strings.Contains(value, "delete")
		} else if number := numbers[setting.Key]; number != nil {
			*number, _ = strconv.ParseInt(value, 10, 64) // 0 is the value that promises least
		}
	}
	return c, nil
}

// Expires reports whether retention will delete the first records.
func (c Cleanup) Expires() bool { return c.Deletes && (c.retentionMs >= 0 || c.retentionBytes >= 0) }

// Retains reports whether the present retention keeps a record of this age. It may have been shorter, and DeleteRecords ignores it.
func (c Cleanup) Retains(age time.Duration) bool {
	return c.Deletes && c.retentionBytes < 0 && c.retentionMs > age.Milliseconds()
}

// checkBound finds out whether the bound on rowtime of a stream reaches into deleted records. It may if no record that is left lies before
// it, unless retention keeps all records of that age. A stream without a bound is the records that its topic has.
//
// A strict query leaves this to its caller, which may remember what the topic had; see Source.
func (q *Query) checkBound(ctx context.Context, in *input) error {
	if q.cfg.Strict || q.cfg.Follow || q.explain || len(in.truncated) == 0 {
		return nil
	}
	since, bounded := in.Earliest(cmp.Or(q.cfg.Now, time.Now()), q.account.Reset)
	if !bounded {
		return nil
	}
	if since > in.Bounds.Time.First {
		ranges := slices.DeleteFunc(slices.Clone(in.ranges), func(r scan.Range) bool { return !slices.Contains(in.truncated, r.Partition) })
		bounds := in.Bounds
		bounds.Time.First = since
		if err := Narrow(ctx, in.topic, ranges, &bounds); err != nil {
			return err
		}
		if !slices.ContainsFunc(ranges, func(r scan.Range) bool { return r.From == in.starts[r.Partition] }) {
			return nil
		}
	}
	deleted := fmt.Sprintf("The first records of %s were deleted, and the bound on rowtime may reach into them", in.name)
	switch cleanup, err := CleanupOf(ctx, q.cfg.Client, in.name); {
	case err != nil: // a user who may only read the topic must still get complete answers
		in.notes = append(in.notes, fmt.Sprintf("%s. That is unknown, after an error in %v.", deleted, err))
	case !cleanup.Retains(time.Since(time.UnixMilli(since))):
		in.expired = deleted + ". Narrow it to the time that the topic retains, or leave it out to read the records that are left."
	}
	return nil
}
