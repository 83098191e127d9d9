package api

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestATopicWaitsForTheVotersOfANewCluster(t *testing.T) {
	const registers, never = 3 * time.Second, time.Hour
	for name, c := range map[string]struct {
		voters           []int32
		setting          string
		factor           int16
		timeoutMs        int32
		age, third, want time.Duration // of the listener; when the third broker registers; when the request continues
	}{
		"the third voter registers":    {[]int32{1, 2, 3}, "", -1, 60_000, 0, registers, registers},
		"it never does":                {[]int32{1, 2, 3}, "", -1, 90_000, 10 * time.Second, never, brokersWait - 10*time.Second},
		"the request has little time":  {[]int32{1, 2, 3}, "", -1, 4_000, 0, never, 2 * time.Second},
		"the cluster is not new":       {[]int32{1, 2, 3}, "", -1, 60_000, brokersWait, never, 0},
		"the voters are no brokers":    {[]int32{7, 8, 9}, "", -1, 60_000, 0, never, 0},
		"the request names its factor": {[]int32{1, 2, 3}, "", 2, 60_000, 0, never, 0},
		"the file sets the default":    {[]int32{1, 2, 3}, "1", -1, 60_000, 0, never, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(t)
			var image atomic.Pointer[metadata.Image]
			g.o.Image, g.o.Static = image.Load, map[string]string{"default.replication.factor": c.setting}
			g.apply(aBroker(1, "one", false), aBroker(2, "two", false))
			image.Store(g.image)
			g.apply(aBroker(3, "three", true))
			table := New(g.o)
			time.Sleep(c.age)
			defer time.AfterFunc(c.third-time.Millisecond, func() { image.Store(g.image) }).Stop()
			begun := time.Now()
			topics := []wire.CreateTopicsRequestTopics{{Name: "t", ReplicationFactor: c.factor}}
			table.awaitBrokers(t.Context(), &wire.CreateTopicsRequest{TimeoutMs: c.timeoutMs, Topics: topics}, c.voters)
			if waited := time.Since(begun); waited != c.want {
				t.Errorf("%s: the request waited for %v, want %v", name, waited, c.want)
			}
		})
	}
}

// Voter 3 is only a controller, which a node that has just restarted cannot know.
func TestAClusterWithTopicsDoesNotWaitForVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t)
		g.apply(aBroker(1, "one", false), aBroker(2, "two", false), &wire.TopicRecord{Name: "old", TopicID: [16]byte{7}})
		g.o.Image = func() *metadata.Image { return g.image }
		begun, topics := time.Now(), []wire.CreateTopicsRequestTopics{{Name: "t", ReplicationFactor: -1}}
		New(g.o).awaitBrokers(t.Context(), &wire.CreateTopicsRequest{TimeoutMs: 60_000, Topics: topics}, []int32{1, 2, 3})
		if waited := time.Since(begun); waited != 0 {
			t.Errorf("the request waited for %v", waited)
		}
	})
}
