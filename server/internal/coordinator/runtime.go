package coordinator

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Options has the dependencies and settings of a Runtime.
type Options[M Machine] struct {
	// Records names the topic, for the keys and values in it.
	Records wire.CoordinatorTopic
	// Open returns the log of a partition that this node leads in an epoch. An error says that it does not, or not
	// any more.
	Open func(partition, epoch int32) (Log, error)
	// New makes the machine of a partition.
	New func(Shard) M
	// WriteTimeout is how long an answer waits for its records to be committed.
	WriteTimeout time.Duration
	// Linger is how long a batch waits for more records. If it is negative, a batch waits only while other requests are queued.
	Linger time.Duration
	// KeptBytes returns the size limit for reusing a batch's buffers. If it is nil, they are reused at any size.
	KeptBytes func() int
	Codec     record.Codec
	// Loaders is how many partitions are loaded at a time, BufferBytes what is read at a time for each.
	Loaders     int
	BufferBytes int
	Log         *slog.Logger
	// Now is the clock; nil is time.Now.
	Now func() time.Time
	// Go runs a load, or other work that may block, in the background. nil starts a goroutine; the simulator schedules an event instead.
	Go func(load func())
}

// Shard is a state machine's access to the partition whose state it holds.
type Shard struct {
	Partition int32
	// Epoch is the leader epoch in which this node leads the partition.
	Epoch   int32
	Journal *Journal
	Timers  *Timers
}

// Runtime runs the machines of one topic on this node. All methods are safe for concurrent use. Lead and Resign for one partition must
// come in the order of its leader epochs.
type Runtime[M Machine] struct {
	o       Options[M]
	loaders chan struct{}
	loads   sync.WaitGroup
	figures loadCounters
	// replayed counts the reads, of all loads, that have made progress.
	replayed atomic.Int64

	mu     sync.Mutex
	shards map[int32]*shard[M]
	closed bool

	// The loop sleeps until sleepsUntil, which is never when it has nothing to wait for, and awake while it checks the shards.
	// earliest is the first deadline of the shards that were unlocked since the last check began. Both are nanoseconds since begun.
	begun       time.Time
	sleepsUntil atomic.Int64
	earliest    atomic.Int64
	planned     time.Time // what look returned last; only look touches it
	wake        chan struct{}
	stop, done  chan struct{}
}

// The limits of Options that are not said.
const (
	defaultBufferBytes = 5 << 20
	defaultTimeout     = 5 * time.Second
)

// overslept is how late the loop may be without the timers being put off: less is a busy machine.
const overslept = 500 * time.Millisecond

// maxTimerSleep is how long the loop sleeps at most while timers are set, so that it notices closely how long it was
// itself away.
const maxTimerSleep = time.Second

// retryExpire is when a timer comes again whose records could not be appended.
const retryExpire = 500 * time.Millisecond

// New makes a runtime that leads nothing yet.
func New[M Machine](o Options[M]) *Runtime[M] {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.KeptBytes == nil {
		o.KeptBytes = func() int { return math.MaxInt }
	}
	o.BufferBytes = cmp.Or(o.BufferBytes, defaultBufferBytes)
	o.WriteTimeout = cmp.Or(o.WriteTimeout, defaultTimeout)
	r := &Runtime[M]{
		o: o, loaders: make(chan struct{}, max(1, o.Loaders)), shards: map[int32]*shard[M]{},
		begun: o.Now(), wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
	if r.o.Go == nil {
		r.o.Go = func(load func()) { go load() }
	}
	r.sleepsUntil.Store(never)
	r.earliest.Store(never)
	return r
}

// Start begins to watch the timers, until Close.
func (r *Runtime[M]) Start() { go r.loop() }

// Close ends every shard and stops what Start began. Waiting requests get NOT_COORDINATOR.
func (r *Runtime[M]) Close() {
	r.End()
	close(r.stop)
	<-r.done
	r.loads.Wait()
}

// End ends every shard. The runtime leads no partition afterwards.
func (r *Runtime[M]) End() {
	r.mu.Lock()
	r.closed = true
	shards := r.shards
	r.shards = map[int32]*shard[M]{}
	r.mu.Unlock()
	for _, s := range inOrder(shards) {
		s.end(kafka.NotCoordinator)
	}
}

// Lead makes this node the coordinator of a partition, in a leader epoch: it is loaded from its log.
func (r *Runtime[M]) Lead(partition, epoch int32) {
	r.mu.Lock()
	old := r.shards[partition]
	if r.closed || old != nil && old.epoch >= epoch {
		r.mu.Unlock()
		return
	}
	s := r.newShard(partition, epoch)
	r.shards[partition] = s
	r.loads.Add(1)
	r.mu.Unlock()
	if old == nil || old.tryEnd(kafka.NotCoordinator) {
		r.load(s)
		return
	}
	r.o.Go(func() { // the old leadership holds its lock over a write, which may hang
		old.end(kafka.NotCoordinator)
		r.load(s)
	})
}

// load loads a shard, for which loads was counted up while it was known that the runtime is not closed.
func (r *Runtime[M]) load(s *shard[M]) {
	r.o.Go(func() {
		defer r.loads.Done()
		defer r.acquireLoadSlot()()
		s.load()
	})
}

// loadSlotTimeout is how long a load may keep others from beginning. One that takes longer may hang with its disk.
const loadSlotTimeout = 10 * time.Second

// acquireLoadSlot waits until one more load may begin. leave is called at its end.
func (r *Runtime[M]) acquireLoadSlot() (leave func()) {
	r.loaders <- struct{}{}
	free := sync.OnceFunc(func() { <-r.loaders })
	late := time.AfterFunc(loadSlotTimeout, free)
	return func() {
		late.Stop()
		free()
	}
}

// RunAsync does work outside of all locks, a bounded number at a time, and then calls what the work returned. Close waits for
// it. It returns false, and does nothing, once the runtime is closed.
func (r *Runtime[M]) RunAsync(work func() (then func())) (began bool) {
	if !r.begin() {
		return false
	}
	r.o.Go(func() {
		defer r.loads.Done()
		leave := r.acquireLoadSlot()
		then := work()
		leave()
		then()
	})
	return true
}

// begin counts up what Close waits for, unless the runtime is closed.
func (r *Runtime[M]) begin() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	r.loads.Add(1)
	return true
}

// Resign ends the shard of a partition that another node leads now, in that leader epoch, or that is gone. It does not wait
// for a write of the shard: the requests that do are answered when that write returns.
func (r *Runtime[M]) Resign(partition, epoch int32) {
	r.mu.Lock()
	s := r.shards[partition]
	if s == nil || s.epoch > epoch {
		r.mu.Unlock()
		return
	}
	delete(r.shards, partition)
	r.mu.Unlock()
	if s.tryEnd(kafka.NotCoordinator) || !r.begin() {
		return
	}
	r.o.Go(func() {
		defer r.loads.Done()
		s.end(kafka.NotCoordinator)
	})
}

// Do decides a request of a partition. It calls either decide, once, and carries out the result, or refuse, with NOT_COORDINATOR or
// COORDINATOR_LOAD_IN_PROGRESS. The answers come on any goroutine.
func (r *Runtime[M]) Do(partition int32, decide func(m M, now time.Time) Result, refuse func(error)) {
	s := r.find(partition)
	if s == nil {
		refuse(notHere(partition))
		return
	}
	s.queued.Add(1)
	s.mu.Lock()
	s.queued.Add(-1)
	if err := s.refusal(); err != nil {
		s.leave()
		refuse(err)
		return
	}
	if !s.guard(func() {
		now := r.o.Now()
		s.applyNotes(now)
		s.run(decide(s.machine, now), now)
	}) {
		refuse(kafka.UnknownServerError.Errorf("the coordinator of partition %d had an internal error; see the broker's log", partition))
	}
}

func notHere(partition int32) error {
	return kafka.NotCoordinator.Errorf("this node is not the coordinator of partition %d", partition)
}

// Query is Do for a caller that only reads and waits no longer than ctx: it returns at once, and the answer may come late or never. A
// shard whose log hangs stays locked. Only one such caller at a time waits for that lock, so that goroutines do not pile up.
// Query also waits for a shard that is loading, since its callers serve HTTP, and those clients do not retry as Kafka's do.
func (r *Runtime[M]) Query(ctx context.Context, partition int32, decide func(m M, now time.Time) Result, refuse func(error)) {
	r.mu.Lock()
	s := r.shards[partition]
	if s != nil { // and so r is not closed
		r.loads.Add(1)
	}
	r.mu.Unlock()
	if s == nil {
		refuse(notHere(partition))
		return
	}
	r.o.Go(func() {
		defer r.loads.Done()
		select {
		case <-s.tried:
		case <-ctx.Done():
			return
		}
		select {
		case s.queryToken <- struct{}{}:
			defer func() { <-s.queryToken }()
			r.Do(partition, decide, refuse)
		case <-ctx.Done():
		}
	})
}

// All notifies the machine of every partition of a change. It never waits for a log, since a publisher of images calls it: where
// a write holds the lock of a shard, the change is noted, and the next one to get the lock passes it on first. A shard that is
// loading gets it when it is loaded. What follows from a change a machine decides in a timer that notify sets.
func (r *Runtime[M]) All(notify func(m M, now time.Time)) {
	for _, s := range r.all() {
		if first := s.notes.leave(notify); s.tryRead() || !first || !r.begin() {
			continue
		}
		r.o.Go(func() {
			defer r.loads.Done()
			s.mu.Lock()
			s.read()
		})
	}
}

// Partitions lists the partitions that this node coordinates, those that are still loading too, in order.
func (r *Runtime[M]) Partitions() []int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := make([]int32, 0, len(r.shards))
	for p := range r.shards {
		list = append(list, p)
	}
	slices.Sort(list)
	return list
}

// States counts partitions by state. Failed ones could not be loaded, or have lost their leadership before the metadata says so.
type States struct{ Active, Loading, Failed int }

// States counts the partitions that this node coordinates.
func (r *Runtime[M]) States() States {
	var n [ended + 1]int
	for _, s := range r.all() {
		s.mu.Lock()
		n[s.state]++
		s.mu.Unlock()
	}
	return States{Active: n[active], Loading: n[loading], Failed: n[ended]}
}

func (r *Runtime[M]) find(partition int32) *shard[M] {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shards[partition]
}

func (r *Runtime[M]) all() []*shard[M] {
	r.mu.Lock()
	defer r.mu.Unlock()
	return inOrder(r.shards)
}

func inOrder[M Machine](shards map[int32]*shard[M]) []*shard[M] {
	list := make([]*shard[M], 0, len(shards))
	for _, s := range shards {
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *shard[M]) int { return cmp.Compare(a.partition, b.partition) })
	return list
}

// replace replaces a broken shard by a new one in the same epoch, and loads it.
func (r *Runtime[M]) replace(s *shard[M]) {
	r.mu.Lock()
	if r.closed || r.shards[s.partition] != s {
		r.mu.Unlock()
		return
	}
	again := r.newShard(s.partition, s.epoch)
	r.shards[s.partition] = again
	r.loads.Add(1)
	r.mu.Unlock()
	r.load(again)
}

// never is a time that does not come, awake one that is over.
const (
	never = int64(1<<63 - 1)
	awake = -never
)

// loop ticks the shards whenever a deadline is due.
func (r *Runtime[M]) loop() {
	defer close(r.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		now := r.o.Now()
		next := r.tickShards(now, func(s *shard[M], late time.Duration) { r.tickAsync(s, now, late) })
		sleep := time.Hour
		if !next.IsZero() {
			sleep = max(0, next.Sub(now))
		}
		timer.Reset(sleep)
		select {
		case <-timer.C:
		case <-r.wake:
		case <-r.stop:
			return
		}
	}
}

// Tick does what is due at now and returns when it wants to be called again; the zero time for never, until a timer
// is set. Only one Tick runs at a time, and none concurrently with Start.
func (r *Runtime[M]) Tick(now time.Time) time.Time {
	return r.tickShards(now, func(s *shard[M], late time.Duration) {
		s.mu.Lock()
		s.tick(now, late)
	})
}

// tickAsync ticks a shard on a goroutine of its own, where something is due or mu is held: an append may hang with its disk, and
// the shards whose logs are in other directories must not wait for it.
func (r *Runtime[M]) tickAsync(s *shard[M], now time.Time, late time.Duration) {
	if late == 0 && s.rests(now) || !s.ticking.CompareAndSwap(false, true) || !r.begin() {
		return
	}
	r.o.Go(func() {
		defer r.loads.Done()
		s.mu.Lock()
		s.ticking.Store(false)
		at := r.o.Now()
		if waited := at.Sub(now); waited > overslept { // it could not hear its members either
			late += waited
		}
		s.tick(at, late)
	})
}

// tickShards has every shard ticked, and returns when to look again. late is how long the process was away.
func (r *Runtime[M]) tickShards(now time.Time, tick func(s *shard[M], late time.Duration)) time.Time {
	late := time.Duration(0)
	if !r.planned.IsZero() {
		if d := now.Sub(r.planned); d > overslept {
			late = d
		}
	}
	// Until sleepsUntil is set, a shard that is left notes its deadline in earliest, and does not wake the loop.
	r.sleepsUntil.Store(awake)
	r.earliest.Store(never)
	for _, s := range r.all() {
		tick(s, late)
	}
	var next time.Time
	if seen := r.earliest.Swap(never); seen != never {
		if next = r.begun.Add(time.Duration(seen)); next.Before(now) { // of a shard that was held for long: the process was not away
			next = now
		}
	}
	r.planned = next
	sleepsUntil := never
	if !next.IsZero() {
		if soon := now.Add(maxTimerSleep); next.After(soon) {
			r.planned = soon
		}
		sleepsUntil = int64(r.planned.Sub(r.begun))
	}
	r.sleepsUntil.Store(sleepsUntil)
	if r.earliest.Load() < sleepsUntil { // set between the two
		r.nudge()
	}
	return r.planned
}

// sees reports a deadline to the loop, and wakes the loop if it would sleep past that deadline.
func (r *Runtime[M]) sees(at time.Time) {
	if at.IsZero() {
		return
	}
	n := int64(at.Sub(r.begun))
	for {
		seen := r.earliest.Load()
		if n >= seen || r.earliest.CompareAndSwap(seen, n) {
			break
		}
	}
	if n < r.sleepsUntil.Load() {
		r.nudge()
	}
}

func (r *Runtime[M]) nudge() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}
