package txn

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// Shard is the state of one partition of __transaction_state; it is a coordinator.Machine.
type Shard struct {
	c         *Coordinator
	partition int32
	epoch     int32 // the leader epoch, which markers carry as the coordinator epoch
	timers    *coordinator.Timers

	transactions coordinator.Map[string, *transaction]

	// What follows is not in the log.

	// renewed has the epoch from which each producer's current epoch was bumped. Only records of version 0, which lack that field, need it.
	renewed map[string]renewal
	// deliveries are the markers that are being written.
	deliveries map[string]*delivery
	// open has the start times of the open transactions. It may still list a transaction that has ended.
	open map[string]time.Time
}

// renewal is the last epoch bump that a producer has requested with InitProducerId.
type renewal struct {
	from int16
	to   Producer
}

// The kinds of timers of a shard. timerMarkers has one for each transactional id whose markers are to be written.
const (
	timerAbort uint8 = iota
	timerExpire
	timerMarkers
)

func newShard(c *Coordinator, s coordinator.Shard) *Shard {
	return &Shard{
		c: c, partition: s.Partition, epoch: s.Epoch, timers: s.Timers, transactions: coordinator.NewMap[string, *transaction](s.Journal),
		renewed: map[string]renewal{}, deliveries: map[string]*delivery{}, open: map[string]time.Time{},
	}
}

// find returns the state of a transactional id, or nil.
func (s *Shard) find(id string) *transaction {
	t, _ := s.transactions.Get(id)
	return t
}

// lastEpoch is the epoch that the producer of a transactional id had before the current one; -1 when another had it.
func (s *Shard) lastEpoch(id string, t *transaction) int16 {
	if t == nil {
		return kafka.NoProducerEpoch
	}
	if r, requested := s.renewed[id]; requested && r.to == t.Producer {
		return r.from
	}
	return t.last
}

// renew records which producer has asked for the next epoch.
func (s *Shard) renew(id string, next *transaction) {
	if next.last < 0 {
		delete(s.renewed, id)
		return
	}
	s.renewed[id] = renewal{next.last, next.Producer}
}

// become stores the next state of a transactional id. One that is decided gets its markers when it is committed.
func (s *Shard) become(id string, next *transaction, now time.Time, then func(error)) coordinator.Result {
	if t := s.find(id); next.state == Ongoing && (t == nil || t.state != Ongoing) {
		s.open[id] = now
	}
	s.watch(next, now)
	res := coordinator.Result{Records: []coordinator.Record{stored(id, next, s.c.version())}, Then: []func(error){then}}
	if next.state.decided() {
		res.Then = append(res.Then, s.deliver(id, next))
	}
	return res
}

// watch sets the timers that look after transactions, unless they are set.
func (s *Shard) watch(t *transaction, now time.Time) {
	if t.state == Ongoing {
		s.begin(timerAbort, now.Add(s.c.o.Config.AbortInterval))
	}
	s.begin(timerExpire, now.Add(s.c.o.Config.ExpireInterval))
}

func (s *Shard) begin(kind uint8, at time.Time) {
	if _, set := s.timers.At(coordinator.Timer{Kind: kind}); !set {
		s.timers.Set(coordinator.Timer{Kind: kind}, at)
	}
}

// Replay implements coordinator.Machine.
func (s *Shard) Replay(_ int64, _ coordinator.Producer, r coordinator.Record) error {
	key, ok := r.Key.(*wire.TransactionLogKey)
	if !ok {
		return fmt.Errorf("the key %T does not belong to a transaction", r.Key)
	}
	if r.Value == nil {
		s.transactions.Delete(key.TransactionalID)
		return nil
	}
	value, ok := r.Value.(*wire.TransactionLogValue)
	if !ok {
		return fmt.Errorf("the value %T does not belong to the key %T", r.Value, r.Key)
	}
	t, err := restored(value, s.find(key.TransactionalID))
	if err != nil {
		return fmt.Errorf("the transactional id %q: %w", key.TransactionalID, err)
	}
	s.transactions.Set(key.TransactionalID, t)
	return nil
}

// EndTxn implements coordinator.Machine: no transaction writes to this topic.
func (s *Shard) EndTxn(int64, coordinator.Producer, bool) error { return nil }

// Loaded implements coordinator.Machine. Decided transactions get their markers again, since it is not known which partitions have
// them.
func (s *Shard) Loaded(now time.Time) {
	for _, id := range s.sorted() {
		t := s.find(id)
		if t.state == Ongoing {
			s.opened(id, t, now)
		}
		s.watch(t, now)
		if t.state.decided() {
			s.timers.Set(coordinator.Timer{Kind: timerMarkers, Group: id}, now)
		}
	}
}

// Expire implements coordinator.Machine.
func (s *Shard) Expire(t coordinator.Timer, now time.Time) coordinator.Result {
	switch t.Kind {
	case timerAbort:
		return s.abortLate(now)
	case timerExpire:
		return s.expire(now)
	case timerMarkers:
		return s.redeliver(t.Group, now)
	}
	return coordinator.Result{}
}

// Unloaded implements coordinator.Machine: a shard has no waiting requests.
func (s *Shard) Unloaded(error) []func() { return nil }

// sorted lists all transactional ids in order.
func (s *Shard) sorted() []string { return slices.Sorted(s.transactions.Keys()) }
