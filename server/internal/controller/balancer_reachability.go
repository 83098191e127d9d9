package controller

import (
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/balance"
)

// A new broker connects to others to register and to copy, so it can fill up while its own address does not work: the name is not in DNS yet,
// or advertised.listeners is wrong. Its partitions would take no writes once it leads them.

// holdUnreached keeps the new brokers out of a round that the controller cannot reach. It runs without the lock.
func (r *balancerRound) holdUnreached(reach func(broker int32) error, self int32) {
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
		if epoch, known := s.reached[b.ID]; !known || epoch != reached[b.ID] {
			probes.Go(func() { failures[i] = reach(b.ID) })
		}
	}
	probes.Wait()
	s.reached = reached
	if !slices.ContainsFunc(failures, func(err error) bool { return err != nil }) || !r.reachesOthers(reach, self) {
		return
	}
	for i, err := range failures {
		if b := &r.brokers[i]; err != nil {
			delete(reached, b.ID)
			b.State = balance.Hold
			r.unreached = fmt.Sprintf("broker %d is not filled, because the controller cannot reach it: the balancer moves no replicas "+
				"to it until its advertised.listeners can be reached: %v", b.ID, err)
		}
	}
}

// reachesOthers reports whether the controller reaches an old broker. One without the role broker may have no way to any.
func (r *balancerRound) reachesOthers(reach func(broker int32) error, self int32) bool {
	i := slices.IndexFunc(r.brokers, func(b balance.Broker) bool {
		return b.ID != self && b.State != balance.Fill && b.Presence == balance.Up
	})
	return r.image.Broker(self) != nil || i >= 0 && reach(r.brokers[i].ID) == nil
}
