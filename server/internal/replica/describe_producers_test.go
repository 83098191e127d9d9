package replica

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestProducersOfAFollower: each replica tells of the producers that it knows.
func TestProducersOfAFollower(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1)...)
	o := record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence = 7, 0, 0
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("x")})
	e := <-n.appendAsync("t", 0, -1, b.Build(nil))
	check(t, "append", e.Err, nil)
	n.apply(partitionRecord(idT, 0, 1, 2, 1))
	producers, err := n.m.DescribeProducers("t", 0)
	check(t, "describe", err, nil)
	check(t, "producers", len(producers), 1)
	n.apply(partitionRecord(idT, 1, 0, 2))
	_, err = n.m.DescribeProducers("t", 1)
	check(t, "no replica", kafka.CodeOf(err), kafka.NotLeaderOrFollower)
}
