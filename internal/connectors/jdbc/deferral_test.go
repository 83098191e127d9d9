package jdbc

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// pausingHost notes what a task reports about its partitions.
type pausingHost struct {
	lossHost
	done   []int64
	paused []connect.TopicPartition
}

func (h *pausingHost) Done(m connect.Mark) { h.done = append(h.done, m.Offset()) }

func (h *pausingHost) Pause(partitions ...connect.TopicPartition) {
	h.paused = append(h.paused, partitions...)
}

func (h *pausingHost) Resume(partitions ...connect.TopicPartition) {
	h.paused = slices.DeleteFunc(h.paused, func(tp connect.TopicPartition) bool { return slices.Contains(partitions, tp) })
}

func TestADeferredDeletionPausesItsPartitionAfterFiveMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &pausingHost{}
		s, err := newDebeziumSink(connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d"),
			connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, host))
		if err != nil {
			t.Fatal(err)
		}
		first, second := connect.TopicPartition{Topic: "customers"}, connect.TopicPartition{Topic: "customers", Partition: 1}
		orders := &foreignKey{name: "orders_customer", child: target{name: "orders"}}
		// deletion ends an attempt to delete a row.
		deletion := func(key string, tp *connect.TopicPartition, offset int64, blockedBy *foreignKey) {
			record := connect.SinkRecord{Mark: connect.NewMark(tp, offset)}
			s.finish(&row{table: "customers", action: remove, fields: []field{{key: true, value: connect.StringValue(key)}},
				record: &record, mark: record.Mark, blockedBy: blockedBy})
			s.pauseWaiting()
		}
		expect := func(when string, findings int, done []int64, paused ...connect.TopicPartition) {
			t.Helper()
			if len(host.losses) != findings || !slices.Equal(host.done, done) || !slices.Equal(host.paused, paused) {
				t.Fatalf("%s: the findings are %v, the offsets %v are done, and %v is paused", when, host.losses, host.done, host.paused)
			}
		}

		deletion("a", &first, 7, orders)
		time.Sleep(4 * time.Minute)
		deletion("a", &first, 8, orders) // its tombstone takes its place, and has waited as long
		deletion("b", &second, 20, orders)
		time.Sleep(time.Minute)
		deletion("a", &first, 8, orders)
		expect("at five minutes", 0, []int64{7})

		for range 2 {
			time.Sleep(time.Second)
			deletion("a", &first, 8, orders)
			expect("after five minutes", 1, []int64{7}, first)
		}
		if l := host.losses[0]; l.Subject != "customers" || !strings.Contains(l.Text, "orders_customer") {
			t.Errorf("the finding does not name the table and the foreign key: %+v", l)
		}
		if _, waits := s.RetryAt(); !waits {
			t.Error("the deletion of a paused partition is not tried again")
		}

		deletion("a", &first, 8, nil)
		expect("when the children are gone", 1, []int64{7, 8})

		time.Sleep(5 * time.Minute)
		deletion("b", &second, 20, orders)
		expect("after the other deletion has waited", 2, []int64{7, 8}, second)
		s.forgetWaiting([]connect.TopicPartition{second})
		expect("when its partition is revoked", 2, []int64{7, 8})
		if _, waits := s.RetryAt(); waits {
			t.Error("a deletion of a revoked partition still waits")
		}
	})
}
