package broker

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// suspectTerm is the remaining time of a lease after a heartbeat has failed, because the controller fences a broker that soon after its
// connection has closed. If a quorum election explains the failed heartbeat, the lease is not shortened.
const suspectTerm = 500 * time.Millisecond

// leased is the broker's lease, during which it may assume that it still leads its partitions; see metadata.Lease. Broker.mu guards all
// fields but ends and term.
type leased struct {
	metadata.Lease
	made time.Time
	ends atomic.Int64 // Until, in nanoseconds since made
	term atomic.Int64 // LongestTerm

	lastSent time.Time // when the last heartbeat was sent that the controller accepted
	epoch    int32     // of the quorum at that time
	// suspectAt is when the lease ends because heartbeats have failed since; zero if none has.
	suspectAt time.Time
	// confirmed is the newest image that the broker got while it was in contact with the controller.
	confirmed *metadata.Image
}

// elected is a Controller that the metadata quorum elects.
type elected interface {
	// quorumEpoch returns the highest epoch of the quorum that this node has heard of.
	quorumEpoch() int32
}

var _ elected = (*Active)(nil)

func (b *Broker) quorumEpoch() int32 {
	if c, ok := b.o.Controller.(elected); ok {
		return c.quorumEpoch()
	}
	return kafka.NoEpoch
}

// suspected reports whether the controller may have fenced this broker by now for a closed connection.
func (l *leased) suspected(now time.Time) bool {
	return !l.suspectAt.IsZero() && !now.Before(l.suspectAt)
}

// Granted is Lease.Granted, with failed heartbeats taken into account.
func (l *leased) Granted(now time.Time) bool { return !l.suspected(now) && l.Lease.Granted(now) }

// Current implements replica.Lease.
func (b *Broker) Current() bool { return int64(time.Since(b.lease.made)) < b.lease.ends.Load() }

// LongestTerm implements replica.Lease.
func (b *Broker) LongestTerm() time.Duration { return time.Duration(b.lease.term.Load()) }

// beforeHeartbeat ends the lease if the heartbeat asks the controller to move this broker's leaderships.
func (b *Broker) beforeHeartbeat(request *wire.BrokerHeartbeatRequest, now time.Time) {
	if request.WantFence || request.WantShutDown {
		b.lease.EndBy(now)
		b.publishLease(now)
	}
}

// afterHeartbeat renews or shortens the lease. offset is that of the controller's metadata.
func (b *Broker) afterHeartbeat(request *wire.BrokerHeartbeatRequest, sent time.Time, response wire.Message, offset int64, err error) {
	epoch := b.quorumEpoch() // before mu: the quorum has a lock of its own
	b.mu.Lock()
	defer b.mu.Unlock()
	l, interval, now := &b.lease, b.o.Config.HeartbeatInterval, time.Now()
	if l.suspected(now) { // for good: only a new grant, with its metadata, says what has happened since
		l.EndBy(l.suspectAt)
	}
	r, _ := response.(*wire.BrokerHeartbeatResponse)
	switch {
	case (err != nil || r == nil) && epoch > l.epoch && !l.suspected(now):
		l.suspectAt = time.Time{} // the controller of the lease is no longer active, and the next one restarts every session
	case err != nil || r == nil:
		l.suspectAt = l.lastSent.Add(max(suspectTerm, 2*interval))
	case r.ErrorCode != kafka.None:
		l.EndBy(sent)
	default:
		l.lastSent, l.epoch, l.suspectAt = sent, epoch, time.Time{}
		b.announced = offset
		if r.IsFenced || request.WantShutDown {
			l.EndBy(sent)
		} else {
			l.Grant(sent, time.Duration(r.LeaseMs)*time.Millisecond, offset)
		}
	}
	b.publishLease(now)
}

// publishLease makes a change of the lease, or of the image, visible to requests.
func (b *Broker) publishLease(now time.Time) {
	l := &b.lease
	until := l.Until()
	if l.suspected(until) {
		until = l.suspectAt
	}
	l.term.Store(int64(l.LongestTerm()))
	l.ends.Store(int64(until.Sub(l.made)))
	if l.Granted(now) {
		l.confirmed = b.Image()
	}
}
