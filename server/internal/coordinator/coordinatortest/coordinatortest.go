// Package coordinatortest supports the tests of coordinators with metadata that changes, time that passes, and transcripts.
package coordinatortest

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Coordinator is the coordinator under test.
type Coordinator interface {
	Publish(image *metadata.Image, delta *metadata.Delta)
	Tick(now time.Time) time.Time
}

// Led is the record of a partition that node 1 leads, alone.
func Led(topic kafka.TopicID, partition, epoch int32) wire.Message {
	p := wire.NewPartitionRecord()
	p.TopicID, p.PartitionID, p.Replicas, p.Isr, p.Leader, p.LeaderEpoch = topic, partition, []int32{1}, []int32{1}, 1, epoch
	return p
}

// Copied is the record with which a link creates a partition that node 1 leads.
func Copied(topic kafka.TopicID, partition int32, generation int64) wire.Message {
	p := Led(topic, partition, 0).(*wire.PartitionRecord)
	p.PartitionEpoch, p.LinkGeneration = 0, generation
	return p
}

// Change returns an image after some more records, and how it differs.
func Change(t testing.TB, image *metadata.Image, records ...wire.Message) (*metadata.Image, *metadata.Delta) {
	t.Helper()
	d := metadata.NewDelta(image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(max(image.Offset(), 0)+int64(len(records)), 1, 0), d
}

// Advance lets time pass; timers come when they are due. now is the coordinator's clock.
func Advance(c Coordinator, now *time.Time, d time.Duration) {
	end := now.Add(d)
	for next := c.Tick(*now); !next.IsZero() && !next.After(end); next = c.Tick(*now) {
		*now = next
	}
	*now = end
	c.Tick(end)
}
