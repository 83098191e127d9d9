package share

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// Shard is the state of one partition of __share_group_state; it is a coordinator.Machine.
type Shard struct {
	c                *Coordinator
	partition, epoch int32
	timers           *coordinator.Timers
	journal          *coordinator.Journal

	states coordinator.Map[Key, *state]
	// emptied is the offset behind the last deletion; 0 for none.
	emptied int64

	// pruned is up to where the log was deleted, or is being.
	pruned int64
}

// The kinds of timers of a shard. The first two are set while there are states, the last one when topics are deleted.
const (
	timerPrune uint8 = iota
	timerCold
	timerTopics
)

func newShard(c *Coordinator, s coordinator.Shard) *Shard {
	return &Shard{c: c, partition: s.Partition, epoch: s.Epoch, timers: s.Timers, journal: s.Journal, states: coordinator.NewMap[Key, *state](s.Journal)}
}

// find returns the state of a share partition, nil for one that was never initialized.
func (s *Shard) find(k Key) *state {
	t, _ := s.states.Get(k)
	return t
}

// watch sets the timers of a shard that has states, unless they are set.
func (s *Shard) watch(now time.Time) {
	prune := coordinator.Timer{Kind: timerPrune}
	if _, set := s.timers.At(prune); !set {
		s.timers.Set(prune, now.Add(s.c.o.Config.PruneInterval))
	}
	cold := coordinator.Timer{Kind: timerCold}
	if _, set := s.timers.At(cold); !set {
		s.timers.Set(cold, now.Add(s.c.o.Config.ColdInterval))
	}
}

// EndTxn implements coordinator.Machine: no transaction writes to this topic.
func (s *Shard) EndTxn(int64, coordinator.Producer, bool) error { return nil }

// Loaded implements coordinator.Machine: topics may have been deleted while their states had no coordinator.
func (s *Shard) Loaded(now time.Time) {
	if s.states.Len() > 0 {
		s.watch(now)
		s.timers.Set(coordinator.Timer{Kind: timerTopics}, now)
	}
}

// Expire implements coordinator.Machine.
func (s *Shard) Expire(t coordinator.Timer, now time.Time) coordinator.Result {
	switch t.Kind {
	case timerPrune:
		return s.prune(now)
	case timerCold:
		return s.snapshotCold(now)
	case timerTopics:
		return s.forgetTopics(now)
	}
	return coordinator.Result{}
}

// Unloaded implements coordinator.Machine. No request waits in a shard.
func (s *Shard) Unloaded(error) []func() { return nil }

// sorted lists all share partitions in order.
func (s *Shard) sorted() []Key { return slices.SortedFunc(s.states.Keys(), Key.compare) }
