package backup_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/kafkatest"
)

func (s *site) recreate(partitions int32, settings ...string) {
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	s.CreateTopic("orders", partitions, settings...)
}

func TestATieredTopicIsCopiedFromItsStart(t *testing.T) {
	t.Parallel()
	s := newSite(t, kafkatest.Property("remote.log.storage.system.enable", "true"),
		kafkatest.Property("remote.log.manager.task.interval.ms", "20"), kafkatest.Property("log.retention.check.interval.ms", "20"),
		kafkatest.Property("log.initial.task.delay.ms", "0"), kafkatest.Property("rsm.config.storage.root", t.TempDir()))
	s.recreate(3, "remote.storage.enable", "true", "internal.segment.bytes", "1000", "local.retention.bytes", "1")
	var want []string
	for i := range 12 {
		want = append(want, fmt.Sprintf("%0200d", i))
	}
	for p := range int32(3) {
		s.produce("orders", p, want...)
	}
	testrun.Await(t, time.Minute, "the deletion of local segments", func() bool {
		starts := must(s.admin.ListLocalLogStartOffsets(s.ctx, "orders"))["orders"]
		return min(starts[0].Offset, starts[1].Offset, starts[2].Offset) >= 6
	})
	p := s.once()
	for i := range 3 {
		same(t, s.values(p, i), want)
	}
}

func TestAKeyThatWasDeletedAndCompactedDuringAPauseDoesNotReturn(t *testing.T) {
	t.Parallel()
	s := newSite(t, kafkatest.Property("log.cleaner.backoff.ms", "20"))
	s.recreate(1, "cleanup.policy", "compact", "internal.segment.bytes", "200", "min.cleanable.dirty.ratio", "0",
		"delete.retention.ms", "1")
	put := func(key string, value []byte) {
		succeeds(t, s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "orders", Key: []byte(key), Value: value}).FirstErr())
	}
	put("a", []byte("deleted"))
	put("b", []byte("kept"))
	before := s.once()
	put("a", nil)
	withoutFiller := func(of *site) []string {
		return slices.DeleteFunc(of.values(of.once(), 0), func(v string) bool { return v == "filler" })
	}
	testrun.Await(t, time.Minute, "the removal of the tombstone", func() bool {
		put("c", []byte("filler"))
		fresh := *s
		fresh.store = backup.NewMemory()
		fresh.options.Store = fresh.store
		return len(withoutFiller(&fresh)) == 1
	})
	same(t, withoutFiller(s), []string{"kept"})
	same(t, s.values(before, 0), []string{"deleted", "kept"})
	same(t, must(backup.Verify(s.ctx, s.store, backup.VerifyOptions{ReadData: 1})).Faults, nil)
}

func TestPointsAreExactWhileABrokerIsDownAndTopicsAreCreated(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newSite(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"),
		kafkatest.Property("offsets.topic.replication.factor", "3"))
	s.produce("orders", 0, "a")
	s.commit("billing", 1)
	w := backup.NewStepper(t, s.options)
	must(w.Point(s.ctx))
	s.StopNode(int(must(s.admin.ListTopics(s.ctx))["orders"].Partitions[0].Leader))
	created := 0
	testrun.Await(t, time.Minute, "an exact point", func() bool {
		created++
		_, err := s.admin.CreateTopic(s.ctx, 1, 2, nil, fmt.Sprint("new-", created))
		return err == nil && must(w.Point(s.ctx)).Kind == format.Exact
	})
	same(t, s.values(s.last(), 0), []string{"a"})
}

func TestAStopWritesALastPoint(t *testing.T) {
	s := newSite(t)
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	s.options.Once, s.options.Every, s.options.OnPoint = false, time.Hour, func(p backup.Progress) {
		if p.Number == 1 {
			s.produce("orders", 0, "before the stop")
			stop()
		}
	}
	succeeds(t, backup.Run(ctx, s.options))
	same(t, s.values(s.last(), 0), []string{"before the stop"})
}

func TestAStopDuringTheStartWritesALastPoint(t *testing.T) {
	s := newSite(t)
	s.once()
	s.produce("orders", 0, "before the start")
	ctx, stop := context.WithCancel(s.ctx)
	stop()
	s.options.Once = false
	succeeds(t, backup.Run(ctx, s.options))
	same(t, s.values(s.last(), 0), []string{"before the start"})
}

func TestAFetchFromATopicThatWasCreatedAgainLeavesTheOldCopyAlone(t *testing.T) {
	t.Parallel()
	for by, version := range map[string]int16{"name": 12, "id": 13} {
		t.Run(by, func(t *testing.T) {
			s, versions := newSite(t), kversion.Stable()
			versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), version)
			s.options.Client = append(s.options.Client, kgo.MaxVersions(versions))
			s.produce("orders", 0, "a")
			s.produce("orders", 1, "b")
			w := backup.NewStepper(t, s.options)
			must(w.Point(s.ctx))
			s.recreate(3)
			s.client = s.Client(producing()...)
			s.produce("orders", 1, "new", "newer")
			w.Fetch(s.ctx)
			succeeds(t, w.Refresh(s.ctx))
			p := must(s.backup().Point(s.ctx, s.last().Deleted[0].Point))
			same(t, [][]string{s.values(p, 0), s.values(p, 1)}, [][]string{{"a"}, {"b"}})
		})
	}
}

func TestABackupDoesNotEndTheHoldOfAnother(t *testing.T) {
	t.Parallel()
	s := newSite(t, kafkatest.Property(backupproto.HoldMaxKey, "2000"))
	first, second := backup.NewStepper(t, s.options), backup.NewStepper(t, s.options)
	began := time.Now()
	got := []backupproto.Outcome{first.Hold(s.ctx, backupproto.Hold), second.Hold(s.ctx, backupproto.Hold)}
	second.Hold(s.ctx, backupproto.Release)
	got = append(got, first.Hold(s.ctx, backupproto.Release))
	if time.Since(began) < 2*time.Second { // otherwise the hold may have ended by itself
		same(t, got, []backupproto.Outcome{backupproto.Held, backupproto.Limited, backupproto.Held})
	}
}

func TestRecordsThatWereDeletedBeforeTheirPartitionWasSeen(t *testing.T) {
	t.Parallel()
	s, log := newSite(t), new(strings.Builder)
	s.options.Log = slog.New(slog.NewTextHandler(log, nil))
	purge := func(topic string, partition int32) {
		s.client = s.Client(producing()...)
		s.produce(topic, partition, "a", "b")
		must(s.admin.DeleteRecords(s.ctx, kadm.Offsets{topic: {partition: {At: 2}}}))
	}
	purge("orders", 0)
	same(t, s.once().Missed, 0)
	same(t, log.String(), "")

	must(s.admin.CreatePartitions(s.ctx, 1, "orders"))
	purge("orders", 3)
	same(t, s.once().Missed, 2)

	s.CreateTopic("late", 1) // it could also be a restored topic, or one that the options had left out
	purge("late", 0)
	same(t, s.once().Missed, 2)
	says(t, log, "partition=late-0 start=2")
}
