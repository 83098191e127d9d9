package mirror

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// meshGroup elects the process that writes to a region: the member that is assigned the first partition of the state topic.
const meshGroup = "mm2-provenance"

// whileElected runs work whenever this process is the writer of the region, until ctx ends.
func (e *endpoint) whileElected(ctx context.Context, work func(context.Context)) error {
	resign := func() {} // the client calls one callback at a time
	assigned := func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
		if !slices.Contains(added[stateTopic], 0) {
			return
		}
		resign()
		term, cancel := context.WithCancel(ctx)
		var working sync.WaitGroup
		working.Go(func() { work(term) })
		resign = func() {
			cancel()
			working.Wait()
		}
	}
	// A cooperative rebalance also calls this for a member that keeps its partition, and does not assign that partition again.
	revoked := func(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
		if slices.Contains(removed[stateTopic], 0) {
			resign()
		}
	}
	group, err := e.open("admin", kgo.ConsumerGroup(meshGroup), kgo.ConsumeTopics(stateTopic), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(2*time.Second),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked))
	if err != nil {
		return err
	}
	group.PauseFetchTopics(stateTopic)
	<-ctx.Done()
	group.CloseAllowingRebalance()
	resign()
	return nil
}
