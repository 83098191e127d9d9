package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// promotedTable returns the two sides of a compacted topic with alice=1, after its promotion. The old side has a link to the new one.
func promotedTable(t *testing.T, tombstoneMs string) (old, here *site) {
	eager := kafkatest.Property("log.cleaner.backoff.ms", "10")
	old, here = newSite(t, 1, eager), newSite(t, 1, eager)
	old.CreateTopic("users", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0",
		"delete.retention.ms", tombstoneMs)
	old.put("alice", []byte("1"), time.Now().Add(-2*time.Hour))
	here.link(old, "link.topics=users")
	here.catchesUp(old, "users")
	here.promote("users")
	old.link(here)
	return old, here
}

func (s *site) put(key string, value []byte, at time.Time) {
	s.t.Helper()
	r := &kgo.Record{Topic: "users", Key: []byte(key), Value: value, Timestamp: at}
	producer := s.Client(kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0)) // the cleaner keeps the last batch of a producer id
	defer producer.Close()
	if err := producer.ProduceSync(s.t.Context(), r).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// compacts writes another key until the cleaner has removed all records up to an offset.
func (s *site) compacts(last int64) {
	s.t.Helper()
	s.until("the compaction", "true", func() string {
		s.put("filler", []byte("x"), time.Now())
		first, err := record.First(s.fetchOnce(s.client, "users", 0, 0).RecordBatches)
		return fmt.Sprint(err == nil && first != nil && first.BaseOffset() > last)
	})
}

func TestACutRestoresTheValuesThatCompactionRemoved(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, here := promotedTable(t, "86400000")
	old.put("alice", []byte("2"), time.Now())
	old.compacts(0)
	old.must(ofTopic, "users", "link=far", "link.cut=100000")
	old.until("link.cut", "false", func() string { return fmt.Sprint(strings.Contains(old.settings(ofTopic, "users"), "link.cut")) })
	old.catchesUp(here, "users")
	old.reads("users", 0, "0=1")
}

// The last common record is older than delete.retention.ms, and the new side has removed a tombstone.
func TestALateWayBackStopsAtMissedTombstones(t *testing.T) {
	t.Parallel()
	old, here := promotedTable(t, "3600000")
	here.must(ofTopic, "users", "delete.retention.ms=1")
	here.put("alice", nil, time.Now())
	here.compacts(2)
	here.must(ofTopic, "users", "delete.retention.ms=3600000")
	old.must(ofTopic, "users", "link=far")
	old.hasLink("users", int64(linklead.Stale), func(l *wire.DescribeLogDirsResponseLink) int64 { return int64(l.Stop) })
}

// A paused link copies no settings, so the copy judges the gap by the old delete.retention.ms at first.
func TestACopyStopsAtTombstonesThatNewSettingsRemoved(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1, kafkatest.Property("log.cleaner.backoff.ms", "10")), newSite(t, 1)
	source.CreateTopic("users", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	source.put("alice", []byte("1"), time.Now().Add(-time.Hour))
	here.link(source, "link.topics=users")
	here.catchesUp(source, "users")
	here.must(ofLink, "far", "link.paused=true")
	stop := func(l *wire.DescribeLogDirsResponseLink) int64 { return int64(l.Stop) }
	here.hasLink("users", int64(linklead.Paused), stop)
	source.must(ofTopic, "users", "delete.retention.ms=1")
	source.put("alice", nil, time.Now())
	source.compacts(1)
	here.must(ofTopic, "users", "link.paused") // its records come first
	here.catchesUp(source, "users")
	here.must(ofLink, "far", "link.paused")
	here.hasLink("users", int64(linklead.Stale), stop)
}
