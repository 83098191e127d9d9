package controller

import (
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/rules/balance"
)

// A new broker opens outgoing connections to register and to replicate. So the balancer could fill it with replicas although its
// own address does not work, because the name is not in DNS yet or advertised.listeners is wrong. Its partitions would then accept
// no writes once it leads them. To prevent that, the controller probes a new broker's advertised address first.

// excludeUnreachableBrokers probes the new brokers, and excludes those that the controller cannot reach from this round (run) of the
// balancer, so that they get no replicas. It runs without the controller's lock.
func (r *balancerRound) excludeUnreachableBrokers(reach func(broker int32) error, self int32) {
	s := &r.active.balancer
	if reach == nil || r.mode == balance.Off {
		return
	}
	var probes sync.WaitGroup
	failures, reached := make([]error, len(r.brokers)), make(map[int32]int64)
	for i, b := range r.brokers {
		if b.State != balance.Fill || b.Presence != balance.Up {
			continue
		}
		reached[b.ID] = r.image.Broker(b.ID).Epoch
		if epoch, known := s.probedEpochs[b.ID]; !known || epoch != reached[b.ID] {
			probes.Go(func() { failures[i] = reach(b.ID) })
		}
	}
	probes.Wait()
	s.probedEpochs = reached
	if !slices.ContainsFunc(failures, func(err error) bool { return err != nil }) || !r.reachesOthers(reach, self) {
		return
	}
	for i, err := range failures {
		if b := &r.brokers[i]; err != nil {
			delete(reached, b.ID)
			b.State = balance.Hold
			r.unreachableNote = fmt.Sprintf("broker %d is not filled, because the controller cannot reach it: the balancer moves no replicas "+
				"to it until its advertised.listeners can be reached: %v", b.ID, err)
		}
	}
}

// reachesOthers reports whether a failed probe is meaningful: this node is a broker itself, or can reach an existing broker. A node
// that is only a controller may have no network route to any broker.
func (r *balancerRound) reachesOthers(reach func(broker int32) error, self int32) bool {
	i := slices.IndexFunc(r.brokers, func(b balance.Broker) bool {
		return b.ID != self && b.State != balance.Fill && b.Presence == balance.Up
	})
	return r.image.Broker(self) != nil || i >= 0 && reach(r.brokers[i].ID) == nil
}
