package coordinator

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// state is the life cycle of a shard: loading, then active, then ended.
type state uint8

const (
	loading state = iota
	active
	ended
)

// shard runs the state machine of one partition for one leader epoch.
type shard[M Machine] struct {
	runtime          *Runtime[M]
	partition, epoch int32

	// queued counts the requests that wait for mu. While there are any, the holder of mu does not append its records, so that they share
	// one batch.
	queued atomic.Int32
	// queryToken holds a token while a caller of Runtime.Query waits for mu, or has it.
	queryToken chan struct{}
	// tried is closed, by markTried, when the first load has succeeded or failed, or the shard has ended.
	tried     chan struct{}
	markTried func()
	// ticking is true while a goroutine waits for mu to tick the shard (Runtime.tickAsync).
	ticking  atomic.Bool
	progress progress

	mu    sync.Mutex
	state state
	why   error // the error for requests once the shard has ended
	// openAt is when a loading shard retries opening its log, after this node did not lead it or had no file descriptor. It is zero during
	// a load. openPause is the growing backoff.
	openAt    time.Time
	openPause time.Duration
	machine   M
	journal   Journal
	timers    Timers
	// shiftedAt is when a pause last postponed the timers. Without it: 1. the process pauses while a tick waits for mu, 2. that tick
	// postpones the timers, 3. the loop notices the same pause, and postpones them again.
	shiftedAt time.Time
	log       Log
	batch     batch
	scratch   scratch
	kept      batchBuffers
	// offset is what the next record gets. Invariant: the end of the log plus the records in batch.
	offset int64
	// after are the functions to call when mu is released.
	after []func()
	notes pendingChanges[M]

	flights inflightBatches
}

func (r *Runtime[M]) newShard(partition, epoch int32) *shard[M] {
	s := &shard[M]{runtime: r, partition: partition, epoch: epoch, queryToken: make(chan struct{}, 1), tried: make(chan struct{})}
	s.markTried = sync.OnceFunc(func() { close(s.tried) })
	s.empty()
	return s
}

// empty makes the machine, as it is before the log is replayed.
func (s *shard[M]) empty() {
	s.journal, s.timers = Journal{}, Timers{}
	s.machine = s.runtime.o.New(Shard{Partition: s.partition, Epoch: s.epoch, Journal: &s.journal, Timers: &s.timers})
}

// refusal returns the error for a request that cannot be decided now, or nil. The caller holds mu.
func (s *shard[M]) refusal() error {
	s.checkFlights()
	switch {
	case s.state == loading && !s.openAt.IsZero():
		return kafka.NotCoordinator.Errorf("this node does not lead partition %d yet, or not any more", s.partition)
	case s.state == loading:
		return kafka.CoordinatorLoadInProgress.Errorf("the coordinator is loading partition %d", s.partition)
	case s.state == ended:
		return s.why
	}
	return nil
}

// checkFlights ends the shard if a batch in flight has failed, which means that the leadership is over. The caller holds mu.
func (s *shard[M]) checkFlights() {
	if err := s.flights.broken(); err != nil && s.state == active {
		s.stop(clientError(err))
	}
}

// guard runs what a machine decides and leaves. A panic of a machine ends the shard, since its state may be torn, and
// the partition is loaded again; guard then reports false.
func (s *shard[M]) guard(f func()) (whole bool) {
	defer func() {
		if p := recover(); p != nil {
			// Verdict: harmless.
			s.runtime.o.Log.Error("a coordinator panicked; its partition is loaded again from the internal topic. Report this as a bug",
				logged.CoordinatorPanicked, "partition", s.partition, "panic", p, "stack", string(debug.Stack()))
			s.stop(kafka.NotCoordinator.Errorf("partition %d is being loaded again", s.partition))
			s.after = append(s.after, func() { s.runtime.replace(s) })
		}
		s.leave()
	}()
	f()
	return true
}

// leave releases mu. It appends the batch first, unless other requests are waiting that may add to it. Afterwards it gives the answers
// that are due.
func (s *shard[M]) leave() {
	if s.state == active && s.queued.Load() == 0 && s.runtime.o.Linger <= 0 {
		s.flush()
	}
	s.checkFlights()
	next := s.deadline()
	after := s.after
	s.after = nil
	s.mu.Unlock()
	for _, f := range after {
		f()
	}
	s.runtime.sees(next)
}

// deadline is when the shard needs its next tick. The caller holds mu.
func (s *shard[M]) deadline() time.Time {
	switch s.state {
	case loading:
		return s.openAt
	case ended:
		return time.Time{}
	}
	next := s.timers.next()
	for _, at := range [...]time.Time{s.batch.due, s.flights.deadline()} {
		if !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// rests reports whether nothing is due at now. It does not wait: false when another goroutine holds mu, maybe over a write.
func (s *shard[M]) rests(now time.Time) bool {
	if !s.mu.TryLock() {
		return false
	}
	if at := s.deadline(); !at.IsZero() && !at.After(now) {
		s.mu.Unlock()
		return false
	}
	s.leave()
	return true
}

// tick does what is due, and leaves. The caller holds mu. late is how long the shard could not hear its members.
func (s *shard[M]) tick(now time.Time, late time.Duration) {
	if s.refusal() != nil {
		if s.state == loading {
			s.openAgain(now)
		}
		s.leave()
		return
	}
	if late > 0 {
		s.timers.shift(max(0, min(late, now.Sub(s.shiftedAt))))
		s.shiftedAt = now
	}
	s.guard(func() {
		for {
			t, ok := s.timers.due(now)
			if !ok {
				break
			}
			s.run(s.again(t, s.machine.Expire(t, now), now), now)
		}
		if at := s.batch.due; !at.IsZero() && !at.After(now) {
			s.flush()
		}
		s.after = append(s.after, s.flights.expire(now)...)
	})
}

// again makes a timer come once more when what followed from it could not be appended.
func (s *shard[M]) again(t Timer, res Result, now time.Time) Result {
	undo := res.Undo
	res.Undo = func() {
		if undo != nil {
			undo()
		}
		if _, set := s.timers.At(t); !set {
			s.timers.Set(t, now.Add(retryExpire))
		}
	}
	return res
}

// end ends the shard. The caller must not hold mu.
func (s *shard[M]) end(why error) {
	s.mu.Lock()
	s.stop(why)
	s.leave()
}

// tryEnd is end for a caller that must not wait: false when another goroutine holds mu, maybe over a write.
func (s *shard[M]) tryEnd(why error) bool {
	if !s.mu.TryLock() {
		return false
	}
	s.stop(why)
	s.leave()
	return true
}

// stop ends the shard: the batch is dropped, and all waiting requests get the error why. The caller holds mu and calls leave.
func (s *shard[M]) stop(why error) {
	if s.state == ended {
		return
	}
	was := s.state
	s.state, s.why = ended, why
	s.progress.ended.Store(&why)
	s.progress.serving.Store(false)
	s.markTried()
	for _, then := range s.batch.then {
		s.after = append(s.after, func() { then(why) })
	}
	s.batch = batch{}
	s.after = append(s.after, s.flights.abandon(why)...)
	if was == active { // a machine that is loading belongs to the loader, and has no waiting requests
		s.after = append(s.after, s.machine.Unloaded(why)...)
	}
}

// clientError maps an error of the log to one for the client, which then looks for the coordinator or retries. The mapping is Kafka's.
func clientError(err error) error {
	switch code := kafka.CodeOf(err); code {
	case kafka.NotLeaderOrFollower, kafka.FencedLeaderEpoch, kafka.KafkaStorageError, kafka.NotCoordinator:
		return kafka.NotCoordinator.Errorf("the coordinator cannot write: %v", err)
	case kafka.UnknownTopicOrPartition, kafka.NotEnoughReplicas, kafka.NotEnoughReplicasAfterAppend, kafka.RequestTimedOut,
		kafka.CoordinatorNotAvailable:
		return kafka.CoordinatorNotAvailable.Errorf("the coordinator cannot write: %v", err)
	case kafka.MessageTooLarge, kafka.RecordListTooLarge: // these say something of requests that bring records
		return kafka.UnknownServerError.Errorf("the coordinator cannot write: %v", err)
	default:
		return fmt.Errorf("the coordinator cannot write: %w", err)
	}
}

// leadershipOver reports whether an error of an append means that this node does not lead any more.
func leadershipOver(err error) bool {
	switch kafka.CodeOf(err) {
	case kafka.NotLeaderOrFollower, kafka.FencedLeaderEpoch, kafka.UnknownTopicOrPartition, kafka.UnknownTopicID:
		return true
	}
	return false
}
