// Package backlog bounds the bytes that wait for the next fsync of a log directory.
//
// An fsync shows no progress until it returns, so one that has too much to write looks like a hung disk. A writer therefore reserves its
// bytes before it appends them, and waits while the backlog has reached its limit:
//
//	Reserve ──► wait for Granted ──► append ──► Release, with the bytes that were appended ──► SyncBegan takes them
//
// The limit follows the measured speed of the disk. Small writes have a backlog of their own, so they never wait behind large ones.
package backlog

import (
	"container/list"
	"sync"
	"time"
)

const (
	// SmallWrite is the size up to which a write counts as small.
	SmallWrite = 32 << 10
	// minLimit is also the first limit. It keeps a disk whose fsyncs are slow at any size from being starved.
	minLimit = 2 << 20
	// maxLimit bounds the fsync of a fast disk that suddenly slows down, as a cloud volume does when its burst credits are spent.
	maxLimit = 256 << 20
	// bytesPerLog is about what a disk could write in the time of one more fsync.
	bytesPerLog = 1 << 20
	// replicaTurns is how many in-sync followers are admitted for each other writer. With three replicas, two thirds of a broker's
	// writes are its followers', and the producers of other brokers are already waiting for them.
	replicaTurns = 2
	// followerLimits is how many times the limit in-sync followers may fill. With the limit of its leader, a follower on an equally fast
	// disk would never catch up, and would leave the ISR after replica.lag.time.max.ms.
	followerLimits = 2
)

// Writer says whose records are appended.
type Writer uint8

// The writers. Each kind waits in a queue of its own.
const (
	Producer       Writer = iota // also a link, and a follower that is catching up
	InSyncFollower               // must not fall out of the ISR behind a long queue of producers
)

// Backlog is that of one log directory. It is safe for concurrent use. A nil Backlog grants everything at once.
type Backlog struct {
	// target is how long an fsync of a full backlog should take.
	target time.Duration
	// requestSync makes the directory call SyncBegan soon, even if no log is dirty. Without it: 1. an fsync takes an append,
	// 2. Release counts its bytes, 3. the directory is idle, and writers wait for an fsync that never begins.
	requestSync func()

	mu           sync.Mutex
	limit        int64
	spreadLimit  int64 // replaces a lower limit until the next fsync begins (Spread)
	small, large pool
}

// pool has the writes of one size class. Invariant: writers wait only while it does not admit them.
type pool struct {
	appended int64        // since the last fsync began
	reserved int64        // granted, and not released yet
	waiting  [2]list.List // of *waiter, by Writer
	// followersInARow counts the in-sync followers that were granted since the last producer.
	followersInARow int
}

type waiter struct {
	bytes   int64
	granted chan struct{}
	queue   *list.List
	place   *list.Element // nil once it is granted
}

// New returns an empty backlog. requestSync is called without a lock, and must not wait.
func New(target time.Duration, requestSync func()) *Backlog {
	return &Backlog{target: target, requestSync: requestSync, limit: minLimit}
}

// Reservation is the permission to append some bytes, or a place in the queue for it. It must be released exactly once. The zero value
// is granted.
type Reservation struct {
	backlog *Backlog
	pool    *pool
	bytes   int64
	waiter  *waiter // nil if it was granted at once
}

// Reserve asks for the permission to append bytes, and does not wait. A write of any size is granted while the backlog is below its limit.
func (b *Backlog) Reserve(writer Writer, bytes int) Reservation {
	if b == nil || bytes == 0 {
		return Reservation{}
	}
	r := Reservation{backlog: b, pool: &b.large, bytes: int64(bytes)}
	if bytes <= SmallWrite {
		r.pool = &b.small
	}
	b.mu.Lock()
	if r.pool.admits(writer, b.currentLimit()) {
		r.pool.reserved += r.bytes
	} else {
		r.waiter = &waiter{bytes: r.bytes, granted: make(chan struct{}), queue: &r.pool.waiting[writer]}
		r.waiter.place = r.waiter.queue.PushBack(r.waiter)
	}
	b.unlockAndRequestSync(r.pool)
	return r
}

// Granted returns a channel that is closed when the writer may append, or nil if it did not have to wait.
func (r Reservation) Granted() <-chan struct{} {
	if r.waiter == nil {
		return nil
	}
	return r.waiter.granted
}

// Release ends the reservation, whether it was granted or not. Duplicates and refused records do not count as appended.
func (r Reservation) Release(appended int) {
	b, p := r.backlog, r.pool
	if b == nil {
		return
	}
	b.mu.Lock()
	if w := r.waiter; w != nil && w.place != nil {
		w.queue.Remove(w.place)
	} else {
		p.reserved -= r.bytes
	}
	p.appended += int64(appended)
	p.grant(b.currentLimit())
	b.unlockAndRequestSync(p)
}

func (b *Backlog) unlockAndRequestSync(p *pool) {
	needed := p.appended > 0 && p.hasWaiters()
	b.mu.Unlock()
	if needed {
		b.requestSync()
	}
}

// SyncBegan reports that an fsync has taken all that was appended, and returns those bytes. The backlog fills again while that fsync runs.
func (b *Backlog) SyncBegan() (bytes int64) {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	bytes = b.small.appended + b.large.appended
	b.small.appended, b.large.appended, b.spreadLimit = 0, 0, 0
	b.grant()
	return bytes
}

// Spread raises the limit for a backlog that lies in so many logs, each of which needs an fsync of its own. It reports whether writers
// still wait. Without it: 1. a few megabytes cause hundreds of fsyncs, 2. those take seconds, 3. writers wait for a disk that could take
// many times their bytes.
func (b *Backlog) Spread(logs int) (full bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spreadLimit = max(b.spreadLimit, int64(logs)*bytesPerLog)
	b.grant()
	return b.small.hasWaiters() || b.large.hasWaiters()
}

// currentLimit returns the limit that applies until the next fsync begins. The caller holds mu.
func (b *Backlog) currentLimit() int64 { return max(b.limit, b.spreadLimit) }

// grant admits the waiters of both pools, as far as the limit allows. The caller holds mu.
func (b *Backlog) grant() {
	b.small.grant(b.currentLimit())
	b.large.grant(b.currentLimit())
}

// Observe adapts the limit to an fsync that wrote bytes in a time. A fast one raises the limit to at most twice its bytes, because a small
// write says little about the disk's throughput.
func (b *Backlog) Observe(bytes int64, took time.Duration) {
	if b == nil {
		return
	}
	scale := min(b.target.Seconds()/max(took, 1).Seconds(), 2)
	estimate := min(max(int64(float64(bytes)*scale), minLimit), maxLimit)
	b.mu.Lock()
	defer b.mu.Unlock()
	if took > b.target {
		b.limit = min(b.limit, estimate)
	} else if estimate > b.limit {
		b.limit = estimate
		b.grant()
	}
}

func (p *pool) admits(writer Writer, limit int64) bool {
	if writer == InSyncFollower {
		limit *= followerLimits
	}
	return p.appended+p.reserved < limit
}

func (p *pool) hasWaiters() bool {
	return p.waiting[Producer].Len()+p.waiting[InSyncFollower].Len() > 0
}

// grant admits waiters until the pool has reached the limit.
func (p *pool) grant(limit int64) {
	ready := func(writer Writer) bool { return p.waiting[writer].Len() > 0 && p.admits(writer, limit) }
	for ready(InSyncFollower) || ready(Producer) {
		queue := &p.waiting[InSyncFollower]
		p.followersInARow++
		if ready(Producer) && (queue.Len() == 0 || p.followersInARow > replicaTurns) {
			queue = &p.waiting[Producer]
			p.followersInARow = 0
		}
		w := queue.Remove(queue.Front()).(*waiter)
		w.place = nil
		p.reserved += w.bytes
		close(w.granted)
	}
}
