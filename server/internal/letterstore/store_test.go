package letterstore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Records hold their locks while Add waits, so a wait for each call would throttle their partition.
func TestLettersWaitOnlyOnceForAnUnavailableLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id, delta := kafka.TopicID{15: 1}, metadata.NewDelta(metadata.Empty())
		for _, r := range []wire.Message{&wire.TopicRecord{Name: kafka.DeadLettersTopic, TopicID: id},
			&wire.PartitionRecord{TopicID: id, Replicas: []int32{2}, Isr: []int32{2}, Leader: 2}} {
			if err := delta.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		image := delta.Apply(1, 1, 0)
		var upgraded time.Time // until then, the leader responds as 0.10.0 does
		s := New(Options{NodeID: 1, Image: func() *metadata.Image { return image },
			Call: func(context.Context, int32, peer.Lane, wire.Message) (wire.Message, error) {
				if time.Now().Before(upgraded) {
					return &wire.DescribeClusterResponse{}, nil
				}
				return &wire.DescribeClusterResponse{LetterList: &wire.DescribeClusterResponseLetterList{}}, nil
			}})
		for i, step := range []struct {
			pause, outage time.Duration
			stored, waits bool
		}{
			{0, time.Hour, false, true},
			{0, time.Hour, false, false},
			{addTimeout / 2, time.Hour, false, false},
			{addTimeout / 2, time.Hour, false, false},
			{0, 0, true, false},
			{0, 5 * time.Second, true, true}, // a success ends the outage
			{0, time.Hour, false, true},
			{time.Hour, 5 * time.Second, true, true}, // an old failure says nothing about an election
		} {
			time.Sleep(step.pause)
			began := time.Now()
			upgraded = began.Add(step.outage)
			err := s.Add(t.Context(), "g", adding("g", 1).AddedLetters)
			if waited := time.Since(began); (err == nil) != step.stored || (waited > 0) != step.waits {
				t.Errorf("step %d returns %v after %v, want %+v", i, err, waited, step)
			}
		}
	})
}
