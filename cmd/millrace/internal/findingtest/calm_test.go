package findingtest_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// TestNoFalseAlarm takes a healthy cluster under load through a roll, a new broker and a drain. Each lasts longer than the delays of
// the codes that it could raise. conformance/findings does the same with processes and group members.
func TestNoFalseAlarm(t *testing.T) {
	testrun.NeedsWhole(t)
	healthy := scenario{nodes: 3, tiered: true, properties: settings{"log.scrub.bytes.per.second": "1000000", "balance.bytes.per.second": "3072"}}
	healthy.run(t, func(s *scene) {
		s.cluster.CreateTopic("plain", 4)
		s.cluster.CreateTopic("compacted", 2, "cleanup.policy", "compact", "segment.ms", "20000")
		s.cluster.CreateTopic("tiered", 2, "remote.storage.enable", "true", "segment.ms", "20000", "local.retention.ms", "30000")
		s.background(s.write)
		s.background(s.read)
		s.staysCalm("under load", 45*time.Second)

		for _, id := range s.nodes() {
			s.cluster.StopNode(id)
			s.staysCalm(fmt.Sprintf("while node %d is stopped", id), 40*time.Second)
			s.cluster.StartNode(id)
			s.calmUntil(fmt.Sprintf("while node %d catches up", id), s.inSync)
		}
		excused := time.Now().Add(finding.Grace)

		added := s.cluster.AddBroker()
		s.calmUntil("while a new broker is filled", func() bool { return s.replicasOn(added) > 0 && s.atRest() })

		drained := make(chan error, 1)
		s.background(func(ctx context.Context) error {
			drained <- s.execute(ctx, s.Output(), []string{"cluster", "drain", "1"})
			return nil
		})
		s.calmUntil("in a drain", func() bool { return len(drained) > 0 })
		s.must(<-drained)
		s.staysCalm("when the clean stops excuse nothing any more", max(time.Until(excused), 0)+time.Minute)
	})
}

// write sends records to all topics, in transactions of which each fifth is aborted.
func (s *scene) write(ctx context.Context) error {
	client, err := kgo.NewClient(s.options(kgo.TransactionalID("writer"), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for n := 0; retry.Sleep(ctx, 2*time.Second) == nil; n++ {
		var records []*kgo.Record
		for i := range 24 {
			topic := []string{"plain", "compacted", "tiered"}[i%3]
			records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i)), Value: []byte(strconv.Itoa(n))})
		}
		if err = client.BeginTransaction(); err == nil {
			err = client.ProduceSync(ctx, records...).FirstErr()
		}
		if err == nil {
			err = client.EndTransaction(ctx, n%5 != 0)
		}
		if err != nil && ctx.Err() == nil {
			s.Errorf("transaction %d: %v", n, err)
			return err
		}
	}
	return nil
}

// read follows a topic and commits for a group. It is no member, since that would stop the bubble's clock.
func (s *scene) read(ctx context.Context) error {
	client, err := kgo.NewClient(s.options(kgo.ConsumeTopics("plain"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for retry.Sleep(ctx, 2*time.Second) == nil {
		if offsets := kadm.OffsetsFromFetches(client.PollFetches(ctx)); len(offsets) > 0 {
			s.admin.CommitOffsets(ctx, "readers", offsets) // the next commit replaces one that fails
		}
	}
	return nil
}

// staysCalm is calmUntil for a time.
func (s *scene) staysCalm(when string, span time.Duration) {
	s.Helper()
	end := time.Now().Add(span)
	s.calmUntil(when, func() bool { return time.Now().After(end) })
}

// calmUntil fails the test for a finding above a note. It asks /metrics within each Linger, and all places at the end.
func (s *scene) calmUntil(when string, done func() bool) {
	s.Helper()
	begun := time.Now()
	for ; !done(); time.Sleep(finding.Linger - finding.Interval) {
		if time.Since(begun) > 15*time.Minute {
			s.Fatalf("the time %s does not end", when)
		}
		if s.alarms(inMetrics) != nil {
			break
		}
	}
	for _, p := range allPlaces {
		if alarms := s.alarms(p); alarms != nil {
			s.Errorf("%s, after %v, %s has:\n%s", when, time.Since(begun), p, lines(alarms))
		}
	}
	if s.Failed() {
		s.FailNow()
	}
	s.Logf("calm %s, for %v", when, time.Since(begun))
}

func (s *scene) alarms(p place) (alarms []finding.Finding) {
	s.Helper()
	list, err := s.ask(p)
	s.must(err)
	for _, f := range list {
		if f.Severity > finding.Note {
			alarms = append(alarms, f)
		}
	}
	return alarms
}

func (s *scene) partitions() (all []kadm.PartitionDetail) {
	topics, err := s.admin.ListTopicsWithInternal(s.Context())
	s.must(err)
	topics.EachPartition(func(p kadm.PartitionDetail) { all = append(all, p) })
	return all
}

func (s *scene) inSync() bool {
	return !slices.ContainsFunc(s.partitions(), func(p kadm.PartitionDetail) bool { return len(p.ISR) < len(p.Replicas) })
}

func (s *scene) replicasOn(node int) int {
	return len(slices.DeleteFunc(s.partitions(), func(p kadm.PartitionDetail) bool { return !slices.Contains(p.ISR, int32(node)) }))
}

// atRest reports whether the balancer has nothing to do.
func (s *scene) atRest() bool {
	status, err := moves.Read(s.Context(), s.writer)
	return err == nil && len(status.Moving)+len(status.Waiting) == 0
}
