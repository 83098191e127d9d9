package view_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// These tests let compaction overtake a view that is paused.

func newCompactingStage(t *testing.T, topic string) *stage {
	s := newStage(t, nil, kafkatest.Property("log.cleaner.backoff.ms", "20"))
	s.cluster.CreateTopic(topic, 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0", "delete.retention.ms", "3001")
	return s
}

func (s *stage) pause(spec view.Spec) {
	s.call("PUT", "/connectors/"+spec.Name+"/pause", "")
	s.awaitStatus(spec, "the pause", func(status view.Status) bool { return status.State == "paused" })
}

// compact writes another key until the record at an offset is gone.
func (s *stage) compact(topic string, offset int64, other string) {
	testrun.Await(s, time.Minute, "compaction", func() bool {
		s.produce(&kgo.Record{Topic: topic, Key: []byte("other"), Value: []byte(other)})
		time.Sleep(100 * time.Millisecond) // each record makes a segment
		return !slices.ContainsFunc(s.records(topic, scan.Committed), func(r *kgo.Record) bool { return r.Offset == offset })
	})
}

func TestATableIsReadAgainIfItsTombstonesMayBeGone(t *testing.T) {
	s := newCompactingStage(t, "users")
	s.produce(&kgo.Record{Topic: "users", Key: []byte("1"), Value: []byte(`{"id":1}`)})
	spec := s.spec("v", "select id from table(users)", "id bigint")
	spec.Config["refresh.timeout.ms"] = "3000"
	s.put(spec)
	s.awaitCurrent(spec)
	s.pause(spec)
	s.produce(&kgo.Record{Topic: "users", Key: []byte("1")})
	s.compact("users", 1, `{"id":2}`)
	s.resume("v")
	s.awaitRows("select id from table(v)", "[[2]]")
}

func TestAnAsOfJoinBlocksOnlyIfCompactionHasRemovedAVersionThatItLacks(t *testing.T) {
	s := newCompactingStage(t, "profiles")
	s.cluster.CreateTopic("payments", 1)
	began := time.Now().Add(-time.Minute)
	version := func(second, limit int) {
		s.produce(&kgo.Record{Topic: "profiles", Key: []byte("1"), Value: fmt.Appendf(nil, `{"uid":1,"max":%d}`, limit),
			Timestamp: began.Add(time.Duration(second) * time.Second)})
	}
	pay := func(second int) {
		s.produce(&kgo.Record{Topic: "payments", Value: []byte(payment(1, second)), Timestamp: began.Add(time.Duration(second) * time.Second)})
	}
	const rows, other = "select cents, max from stream(v) order by 1", `{"uid":2,"max":0}`
	version(0, 10)
	pay(1)
	spec := s.spec("v", "select p.cents, r.max from stream(payments) p with (lateness = '1 hour') "+
		"join table(profiles) for system_time as of p.rowtime r on r.uid = p.uid", "cents bigint", "max bigint")
	spec.Append, spec.Config["refresh.timeout.ms"] = true, "3000"
	s.put(spec)
	s.awaitRows(rows, "[[1 10]]")
	version(10, 20)
	pay(11)
	s.awaitRows(rows, "[[1 10] [11 20]]")

	// The state has the version that compaction removes.
	s.stop("v")
	s.compact("profiles", 0, other)
	pay(2)
	s.resume("v")
	s.awaitRows(rows, "[[1 10] [2 10] [11 20]]")

	s.stop("v")
	unread := s.end("profiles")
	version(20, 30)
	pay(21)
	version(30, 40)
	s.compact("profiles", unread, other)
	s.resume("v")
	s.awaitBlocked(spec, "offset 3 of partition 0 of payments")
	s.expect(rows, "[[1 10] [2 10] [11 20]]")
}
