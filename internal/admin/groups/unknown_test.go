package groups

import (
	"testing"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func TestAGroupIsNotUpToDateWhileALeaderIsSilent(t *testing.T) {
	read, silent := kafka.TopicPartition{Topic: "t"}, kafka.TopicPartition{Topic: "t", Partition: 1}
	g := &Group{Offsets: map[kafka.TopicPartition]Offset{read: {At: new(int64(5))}, silent: {At: new(int64(0))}}}
	if f := new(Pace).Assess(g, g.Lags(offsets.Map{read: 0}, offsets.Map{read: 5})); f != nil {
		t.Errorf("the finding is %+v", f)
	}
}
