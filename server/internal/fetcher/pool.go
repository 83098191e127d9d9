// Package fetcher sends the Fetch requests of a broker's followers to their leaders, and hands the responses to the replicas.
//
//	Pool ── one fetcher for each leader (times num.replica.fetchers) ── one incremental session (KIP-227)
//
//	request: Replica.Position of what has changed ──► leader
//	response ──► Directory.Store, one call for each log directory ──► wait briefly for a flush ──► next request
//
// The leaders of linked partitions follow the brokers of another cluster in the same way, with a Pool for each link (Options.Consumer).
//
// It knows sessions, back-off and the follower's throttle, and nothing about logs: the replica decides what to do with a response.
package fetcher

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir/backlog"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// Peers carries requests to the brokers that lead.
type Peers interface {
	// Fetch sends a request on one of the two connections that a fetcher has to a node, lane 0 or 1, and returns the response. Its records are valid
	// until release is called.
	Fetch(ctx context.Context, node int32, fetcher, lane int, request *wire.FetchRequest) (response *wire.FetchResponse, release func(), err error)
}

// Probes is the number that a broker's probes of leadership give to Peers.Fetch. No fetcher has it, so no parked fetch delays them.
const Probes = -1

// Replica is a follower. Its methods read memory only, except for Open.
type Replica interface {
	// Position returns what the next request reports to the leader.
	Position() Position
	// Throttled reports whether the replica's bytes count for the throttle, and InSync whether it is exempt from waiting for it.
	Throttled() bool
	InSync() bool
	// Arriving reports whether a reassignment adds the replica, and it is not in sync yet.
	Arriving() bool
	// MustOpen reports whether storing a response would first have to read the replica's log from the disk. It may return true only for
	// a response that the leader repeats when the replica asks again from the same position.
	MustOpen(*wire.FetchResponsePartitions) bool
	// Open reads the log. It may hang with the disk. If it fails, the next Store meets the same error and handles it.
	Open()
	// Backlog returns the backlog in which records must be reserved before they are stored, or nil.
	Backlog() *backlog.Backlog
}

// Position has the last leader epoch and the offsets of a follower's log, which a fetch request reports to the leader.
type Position struct {
	LastEpoch                 int32
	Start, End, Flushed, High int64
	// Flushing is true while the leader waits for a flush that is queued or under way.
	Flushing bool
	// MustFlush tells the leader to wait for it in class cache, too. The leader cannot know: settings may differ between brokers.
	MustFlush bool
	// Full is true while the replica's disk refuses writes.
	Full bool
}

// NoSpace is the partition_max_bytes of a follower whose disk is full. No setting allows this value. The leader sends it no records; one of
// release 0.5.0 or earlier sends an error in their place.
const NoSpace = -1

// Directory is a log directory.
type Directory interface {
	// Store applies answers to their replicas, fills in the results, and starts the flush. It may hang with the disk. It must not keep
	// the records, because the fetcher releases their memory.
	Store([]PartitionResponse)
}

// PartitionResponse is what the leader has sent for one replica.
type PartitionResponse struct {
	Replica  Replica
	Response *wire.FetchResponsePartitions
	// Epoch is the leader epoch. FetchOffset is where the log ended when it was asked for, or -1 if that was in another epoch. If the log
	// does not end there, the response is stale.
	Epoch       int32
	FetchOffset int64

	// Store sets Later if the replica has to be left out for a while.
	Later bool

	of *following
	// reservation is released when the response has been stored or dropped.
	reservation backlog.Reservation
}

// Partition describes a replica that is to follow.
type Partition struct {
	Replica     Replica
	Key         kafka.TopicIDPartition
	Topic       string
	Directory   Directory
	DirectoryID kafka.DirectoryID
}

// Options are the arguments of New.
type Options struct {
	NodeID int32
	Peers  Peers
	Config Config
	// Consumer says that the leaders are brokers of another cluster, which see these requests as a consumer's. NodeID, BrokerEpoch and
	// Arrivals are not used then, and of a Position only End.
	Consumer bool
	// Directories is the number of log directories. With more than one, each stores on a goroutine of its own.
	Directories int
	// Throttle limits the replicas that are Throttled, and Arrivals those that are Arriving.
	Throttle, Arrivals *quota.Throttle
	BrokerEpoch        func() int64
	TopicName          func(kafka.TopicID) string
	// Now is a monotonic clock, and After runs a function after a delay.
	Now   func() time.Duration
	After func(time.Duration, func())
	// Log reports fetches that keep failing; nil if the caller does that.
	Log *slog.Logger
}

// Pool has the fetchers of a broker.
type Pool struct {
	o       Options
	manual  bool
	ctx     context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup
	// scheduleOpening takes the place of a goroutine in a manual pool.
	scheduleOpening func(open func())

	// mu guards memory only, and is taken before a fetcher's.
	mu       sync.Mutex
	size     int // the present value of num.replica.fetchers
	fetchers map[fetcherKey]*fetcher
	openings map[Directory]chan struct{} // a semaphore for each directory (open.go)
	closed   bool
}

type fetcherKey struct {
	leader int32
	number int
}

// New returns a pool without fetchers.
func New(o Options) *Pool {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	p := &Pool{o: o, size: o.Config.Fetchers, fetchers: map[fetcherKey]*fetcher{}, openings: map[Directory]chan struct{}{}}
	p.ctx, p.stop = context.WithCancel(context.Background())
	return p
}

// Close stops all fetchers and waits for them.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.stop()
	p.running.Wait()
}

// Slot is where a replica keeps the pool's state for it. It is one word.
type Slot struct{ following atomic.Pointer[following] }

// Flushed reports that the replica's log was flushed, so that the next request says so.
func (s *Slot) Flushed() {
	if x := s.following.Load(); x != nil {
		f := x.fetcher
		f.mu.Lock()
		f.markDue(x)
		f.mu.Unlock()
		signal(f.wake)
	}
}

// Heard returns when the leader of a Consumer last answered a request that covered the replica. What it left out had not changed by then.
// ok is false if the replica is left out of the requests, or has just come back.
func (s *Slot) Heard() (at time.Duration, ok bool) {
	x := s.following.Load()
	if x == nil {
		return 0, false
	}
	f := x.fetcher
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.heardAt, !x.late && !x.stuck && x.sentIn > 0 && x.sentIn <= f.heard
}

// PassedOver reports whether a Consumer's replica, if it is behind, has missed its turn. The leader moves a partition that gets records
// to the end of the session (KIP-227), so each is the first within as many answers as there are partitions. It gets twice as many.
func (s *Slot) PassedOver() bool {
	x := s.following.Load()
	if x == nil {
		return false
	}
	f := x.fetcher
	f.mu.Lock()
	defer f.mu.Unlock()
	return !x.leftOut() && f.responses-x.waitsSince > 2*len(f.parts)
}

// Follow makes a replica fetch from a leader in an epoch, or stop fetching if leader is NoNode. It takes only locks that guard memory.
func (p *Pool) Follow(slot *Slot, part Partition, leader, epoch int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	follows := !p.closed && leader != kafka.NoNode
	if x := slot.following.Load(); x != nil {
		if follows && x.fetcher.leader == leader {
			x.fetcher.renew(x, epoch)
			return
		}
		x.fetcher.drop(x)
		slot.following.Store(nil)
	}
	if follows {
		p.assign(slot, part, leader, epoch)
	}
}

// assign gives a replica that has no fetcher to the right one. The caller holds mu.
func (p *Pool) assign(slot *Slot, part Partition, leader, epoch int32) {
	key := fetcherKey{leader, p.numberOf(part.Key)}
	f := p.fetchers[key]
	if f == nil {
		f = &fetcher{pool: p, leader: leader, number: key.number, parts: map[kafka.TopicIDPartition]*following{},
			wake: make(chan struct{}, 1), joined: make(chan struct{}, 1)}
		p.fetchers[key] = f
	}
	x := &following{Partition: part, fetcher: f, slot: slot, epoch: epoch, requested: Position{End: -1}, requestedEpoch: kafka.NoEpoch}
	slot.following.Store(x)
	f.add(x)
}

// Unreachable reports whether the last request to a leader got no response.
func (p *Pool) Unreachable(leader int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, f := range p.fetchers {
		if key.leader == leader && f.silent.Load() {
			return true
		}
	}
	return false
}
