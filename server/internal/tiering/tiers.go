package tiering

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// Replica is the leader of a tiered partition. Only ReadFailed, Outgrown and Restore may wait for the disk.
type Replica interface {
	// TierConfig and LogConfig return the topic's settings. The pointers change when the settings do.
	TierConfig() *Config
	LogConfig() *commitlog.Config
	HighWatermark() int64
	// FollowerStarts returns the log starts that the followers have reported.
	FollowerStarts() []int64
	// Outgrown ends the leadership of an epoch, because object storage shows that the epochs up to latest were in use before.
	Outgrown(epoch, latest int32)
	// Counts returns the counters of the topic.
	Counts() *Counts
	// ReadFailed handles an error of the local log, and returns the error for a client.
	ReadFailed(error) error
	// Loaded reports that it is now known what object storage has.
	Loaded()
	// StartMoved reports that Partition.Start may have changed.
	StartMoved()
	// Replicated reports whether the partition has other replicas.
	Replicated() bool
	// Restore makes the local log begin at an offset, if it is empty and the replica still leads in that epoch.
	Restore(epoch int32, at int64) (restored bool, err error)
}

// Location says where object storage has a partition.
type Location struct {
	Name kafka.TopicPartition
	ID   kafka.TopicID
	tier.Era
}

// Counts are a topic's counters of tiered storage.
type Counts struct {
	CopiedBytes, Copies, CopyErrors    atomic.Int64
	FetchedBytes, Fetches, FetchErrors atomic.Int64
}

// Tiers runs tiered storage for the partitions that a broker leads.
type Tiers struct {
	tier     *tier.Tier
	settings Settings
	log      *slog.Logger
	begun    time.Time       // the origin of the monotonic clock
	ctx      context.Context // ends with Close
	stop     context.CancelFunc
	work     sync.WaitGroup
	schedule func(time.Duration, func()) // see Simulate

	// mu guards memory only. Callers may hold their own locks.
	mu     sync.Mutex
	closed bool
	led    map[*Partition]struct{}
	armed  bool // there is a timer for the next round
	// loads queues the listings of partitions, which readers wait for, and deletions. copies queues the uploads and the expiry of segments.
	loads, copies lane
	// removing are the partitions whose objects are being deleted.
	removing map[Location]bool

	fetchWait, offsetsWait atomic.Int64 // the current values of these two settings, which are dynamic

	failing atomic.Bool // object storage has failed, and logFailures has not yet seen it recover
}

// New returns the tiered storage of a broker.
func New(t *tier.Tier, settings Settings, log *slog.Logger) *Tiers {
	s := &Tiers{tier: t, settings: settings, log: log, begun: time.Now(), led: map[*Partition]struct{}{},
		removing: map[Location]bool{}, loads: lane{limit: loadsAtOnce}, copies: lane{limit: max(1, settings.Copiers)}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.SetWaits(settings)
	return s
}

// SetWaits applies FetchWait and OffsetsWait to the requests that begin to wait from now on.
func (s *Tiers) SetWaits(settings Settings) {
	s.fetchWait.Store(int64(settings.FetchWait))
	s.offsetsWait.Store(int64(settings.OffsetsWait))
}

// FetchWait returns remote.fetch.max.wait.ms.
func (s *Tiers) FetchWait() time.Duration { return time.Duration(s.fetchWait.Load()) }

// OffsetsWait returns remote.list.offsets.request.timeout.ms.
func (s *Tiers) OffsetsWait() time.Duration { return time.Duration(s.offsetsWait.Load()) }

// Readers returns remote.log.reader.threads.
func (s *Tiers) Readers() int { return max(1, s.tier.Limits().Fetches) }

// SetCopiers changes how many partitions are copied at a time. Copies in progress finish first.
func (s *Tiers) SetCopiers(copiers int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &s.copies
	l.limit = max(1, copiers)
	if s.closed {
		return
	}
	for range min(l.limit-l.running, len(l.waiting)) {
		l.running++
		s.work.Go(func() { s.run(l) })
	}
}

// Simulate has after take the place of timers and goroutines. It runs f after a delay, never before it has returned. Call
// Simulate first.
func (s *Tiers) Simulate(after func(delay time.Duration, f func())) { s.schedule = after }

func (s *Tiers) after(delay time.Duration, f func()) {
	if s.schedule != nil {
		s.schedule(delay, f)
		return
	}
	time.AfterFunc(delay, f)
}

// lane runs jobs, a bounded number at a time.
type lane struct {
	limit, running int
	waiting        []func()
}

// loadsAtOnce is how many partitions are looked up at a time: a node that starts may lead many.
const loadsAtOnce = 16

// closeTimeout is how long close waits for object storage: a request that does not end with its context must not keep the logs from
// being closed.
const closeTimeout = 2 * time.Second

// Close ends all copying and reading.
func (s *Tiers) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.stop()
	over := make(chan struct{})
	go func() {
		s.work.Wait()
		close(over)
	}()
	select {
	case <-over:
	case <-time.After(closeTimeout):
		// Verdict: harmless.
		s.log.Warn("object storage does not answer, and the broker stops without waiting for it")
	}
}

// do has a lane run a job.
func (s *Tiers) do(l *lane, job func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	if s.schedule != nil {
		s.schedule(0, job)
		return
	}
	l.waiting = append(l.waiting, job)
	if l.running < l.limit {
		l.running++
		s.work.Go(func() { s.run(l) })
	}
}

func (s *Tiers) run(l *lane) {
	for {
		s.mu.Lock()
		if s.closed || len(l.waiting) == 0 || l.running > l.limit {
			l.running--
			s.mu.Unlock()
			return
		}
		job := l.waiting[0]
		l.waiting[0] = nil
		l.waiting = l.waiting[1:]
		s.mu.Unlock()
		job()
	}
}

// later has a lane run a job after a pause.
func (s *Tiers) later(pause time.Duration, l *lane, job func()) {
	s.after(pause, func() { s.do(l, job) })
}

// arm sets the timer of the next round over all partitions, while this node leads any.
func (s *Tiers) arm() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.armed || s.closed || len(s.led) == 0 {
		return
	}
	s.armed = true
	s.after(s.settings.Interval, func() {
		s.mu.Lock()
		s.armed = false
		led := make([]*Partition, 0, len(s.led))
		for t := range s.led {
			led = append(led, t)
		}
		s.mu.Unlock()
		slices.SortFunc(led, func(a, b *Partition) int {
			return cmp.Or(cmp.Compare(a.name.Topic, b.name.Topic), cmp.Compare(a.name.Partition, b.name.Partition))
		})
		for _, t := range led {
			t.Round()
		}
		s.logFailures(led)
		s.arm()
	})
}

// logFailures logs how much waits while object storage fails, and when that is over.
func (s *Tiers) logFailures(led []*Partition) {
	if !s.failing.Load() {
		return
	}
	failed, bytes := 0, int64(0)
	for _, t := range led {
		if t.failed.Load() {
			failed++
		}
		bytes += t.lagBytes.Load()
	}
	if failed == 0 && s.failing.CompareAndSwap(true, false) {
		s.log.Info("object storage answers again")
		return
	}
	// Verdict: harmless.
	s.log.Warn("object storage still fails, so segments are not uploaded and local disk usage grows; check the store and its credentials",
		"partitions", failed, "bytes_waiting", bytes)
}

const (
	removePause   = time.Second
	removeTimeout = time.Hour // then tier.Sweep finds what is left of a deleted topic
)

// Remove deletes the objects of a partition: its topic was deleted, or is not tiered any more. It does not wait.
func (s *Tiers) Remove(key Location) {
	s.mu.Lock()
	known := s.removing[key]
	s.removing[key] = true
	s.mu.Unlock()
	if known {
		return
	}
	stored, pause, begun := s.tier.Partition(key.Name, key.ID, key.Era), removePause, time.Now()
	var try func()
	try = func() {
		err := stored.Delete(s.ctx)
		if err != nil && time.Since(begun) < removeTimeout {
			if pause == removePause {
				// Verdict: harmless.
				s.log.Warn("the tiered segments of a partition could not be deleted; will retry. Check the object store and the "+
					"permission to delete objects", logged.DeletionFailed, "partition", key.Name, "err", err)
			}
			s.later(pause, &s.loads, try)
			pause = retry.Longer(pause, removePause, time.Minute)
			return
		}
		s.mu.Lock()
		delete(s.removing, key)
		s.mu.Unlock()
	}
	s.do(&s.loads, try)
}

// markPause gives the leaders of a deleted topic time to delete its objects.
const markPause = 10 * time.Second

// TopicDeleted notes in object storage that a topic was deleted, so that tier.Sweep may delete what its leaders leave. It does not wait.
func (s *Tiers) TopicDeleted(topic string, id kafka.TopicID) {
	var try func()
	try = func() {
		if s.tier.MarkDeleted(s.ctx, topic, id) != nil { // the leaders log that object storage fails
			s.later(time.Minute, &s.loads, try)
		}
	}
	s.later(markPause, &s.loads, try)
}
