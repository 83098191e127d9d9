package broker

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// State is where a broker is in its lifecycle.
type State uint8

// The states, in the order in which a broker comes through them.
const (
	Starting   State = iota // not registered
	Recovering              // registered and fenced: no client is sent here
	Running                 // unfenced
	Leaving                 // asking the controller to move its leaderships away
	Gone                    // the controller agreed, or the broker was never registered
)

// String returns Kafka's name of the state (KIP-631).
func (s State) String() string {
	return [...]string{"STARTING", "RECOVERY", "RUNNING", "PENDING_CONTROLLED_SHUTDOWN", "SHUTTING_DOWN"}[s]
}

// Backoff of requests to a controller that does not answer well.
const (
	backoffMin = 10 * time.Millisecond
	backoffMax = time.Second
)

// lifecycle decides what a broker says to the controller next. It is a plain state machine: times are arguments,
// requests and answers are values, and at most one request is under way.
type lifecycle struct {
	registration wire.BrokerRegistrationRequest
	interval     time.Duration // between heartbeats
	term         time.Duration // the lease term of the last response; the heartbeat interval must not exceed it
	giveUp       time.Time     // the deadline of the first registration; zero once that has succeeded

	state State
	epoch int64 // of the registration; -1 before it
	// waiting is true while a request is under way. Invariant: then next returns nil.
	waiting bool
	due     time.Time     // when the next request is to be sent
	backoff time.Duration // after failures, otherwise 0

	offset int64 // of the newest image that was handed to all components
	// reportedOffset is the offset that the last heartbeat carried: a broker that waits to be unfenced says at once that
	// it has caught up, rather than at the next beat.
	reportedOffset int64
	offline        []kafka.DirectoryID // failed directories, in the order in which they failed
	cordoned       []kafka.DirectoryID // directories that take no new replicas; nil: not known yet
	// stalled are directories whose disk hangs. They count as failed until the disk responds. The broker then registers again in the same
	// incarnation, which brings them back online. returnsAt is the time of that registration, or zero if none is planned, and returning is
	// true while it is in progress.
	stalled   []kafka.DirectoryID
	returnsAt time.Time
	returning bool
	fence     bool  // the broker itself wants to be fenced
	leaving   bool  // Leave was called
	retired   bool  // Unregister was called
	failure   error // why the broker must stop; set once
	refusal   error // of the last registration that failed
}

func newLifecycle(registration wire.BrokerRegistrationRequest, c Config, now time.Time) *lifecycle {
	return &lifecycle{registration: registration, interval: c.HeartbeatInterval, giveUp: now.Add(c.RegistrationTimeout),
		epoch: -1, offset: -1, reportedOffset: -1, due: now}
}

// next returns the request that is to be sent now, or nil and when to ask again; the zero time for not before
// something happens.
func (l *lifecycle) next(now time.Time) (wire.Message, time.Time) {
	switch {
	case l.waiting || l.failure != nil || l.state == Gone || l.retired:
		return nil, time.Time{}
	case l.returns(now):
		l.returning = true
	case now.Before(l.due):
		return nil, l.due
	}
	l.waiting = true
	if l.state == Starting || l.returning {
		registration := l.registration
		if online := l.online(); len(online) > 0 {
			registration.LogDirs = online
		}
		return &registration, time.Time{}
	}
	l.reportedOffset = l.offset
	return &wire.BrokerHeartbeatRequest{
		BrokerID:              l.registration.BrokerID,
		BrokerEpoch:           l.epoch,
		CurrentMetadataOffset: l.offset,
		WantFence:             l.fence,
		WantShutDown:          l.leaving,
		OfflineLogDirs:        slices.Concat(l.offline, l.stalled),
		CordonedLogDirs:       slices.Clone(l.cordoned),
	}, time.Time{}
}

// handleResponse takes the outcome of the request that next returned: a response or an error.
func (l *lifecycle) handleResponse(response wire.Message, err error, now time.Time) {
	l.waiting = false
	if l.returning {
		l.returned(response, err, now)
		return
	}
	switch r := response.(type) {
	case *wire.BrokerRegistrationResponse:
		if err == nil && r.ErrorCode != kafka.None {
			err = r.ErrorCode
		}
		if err != nil {
			l.registrationFailed(err, now)
			return
		}
		l.state, l.epoch = Recovering, r.BrokerEpoch
		l.giveUp = time.Time{}
		l.backoff, l.due = 0, now // the first heartbeat says how far the metadata has come
		return
	case *wire.BrokerHeartbeatResponse:
		if err == nil && r.ErrorCode != kafka.None {
			err = r.ErrorCode
		}
		switch code := kafka.CodeOf(err); {
		case err == nil:
			l.beaten(r)
		case code == kafka.StaleBrokerEpoch || code == kafka.BrokerIDNotRegistered:
			// The controller knows another incarnation, or none: begin again, with a new epoch.
			l.state, l.epoch = Starting, -1
			l.retry(now)
			return
		default:
			l.retry(now)
			return
		}
	default: // no response at all
		if l.state == Starting {
			l.registrationFailed(err, now)
			return
		}
		l.retry(now)
		return
	}
	l.backoff = 0
	l.due = now.Add(metadata.RenewAfter(l.interval, l.term))
	if l.state == Recovering && l.offset > l.reportedOffset {
		l.due = now // an image came while the heartbeat was under way
	}
}

// beaten takes a heartbeat that the controller accepted.
func (l *lifecycle) beaten(r *wire.BrokerHeartbeatResponse) {
	l.term = time.Duration(r.LeaseMs) * time.Millisecond
	switch {
	case r.ShouldShutDown:
		l.state = Gone
	case l.leaving:
		l.state = Leaving
	case r.IsFenced:
		l.state = Recovering
	default:
		l.state = Running
	}
}

func (l *lifecycle) registrationFailed(err error, now time.Time) {
	l.refusal = err
	switch kafka.CodeOf(err) {
	case kafka.InconsistentClusterID, kafka.InvalidRegistration, kafka.UnsupportedVersion, kafka.InvalidRequest, kafka.ClusterAuthorizationFailed:
		l.failure = fmt.Errorf("the controller refuses the registration of node %d: %w", l.registration.BrokerID, err)
		return
	}
	if l.leaving {
		l.state = Gone
		return
	}
	if !l.giveUp.IsZero() && now.After(l.giveUp) {
		l.failure = fmt.Errorf("node %d could not register with the controller in time: %w", l.registration.BrokerID, err)
		return
	}
	l.retry(now)
}

func (l *lifecycle) retry(now time.Time) {
	l.backoff = retry.Longer(l.backoff, backoffMin, backoffMax)
	if l.state == Running { // the next controller counts down a session, and the lease runs out
		l.backoff = min(l.backoff, l.interval)
	}
	l.due = now.Add(l.backoff)
}

// published says that the image up to an offset has been handed to all components.
func (l *lifecycle) published(offset int64, now time.Time) {
	l.offset = max(l.offset, offset)
	if l.state == Recovering && l.offset > l.reportedOffset {
		l.due = now
	}
}

// dirFailed says that a log directory is offline.
func (l *lifecycle) dirFailed(id kafka.DirectoryID, now time.Time) {
	if !slices.Contains(l.offline, id) {
		l.offline = append(l.offline, id)
		l.due = now
	}
}

// dirStalled says that the disk of a log directory hangs.
func (l *lifecycle) dirStalled(id kafka.DirectoryID, now time.Time) {
	if !slices.Contains(l.stalled, id) {
		l.stalled = append(l.stalled, id)
		l.due = now
	}
}

// dirResumed says that it answers again.
func (l *lifecycle) dirResumed(id kafka.DirectoryID, now time.Time) {
	if i := slices.Index(l.stalled, id); i >= 0 {
		l.stalled = slices.Delete(l.stalled, i, i+1)
		l.returnsAt = now
	}
}

// returns reports whether it is time to register a directory again that had hung.
func (l *lifecycle) returns(now time.Time) bool {
	return !l.returnsAt.IsZero() && !now.Before(l.returnsAt) && !l.leaving && (l.state == Running || l.state == Recovering)
}

// returned takes the response to that. The next request is a heartbeat in any case.
func (l *lifecycle) returned(response wire.Message, err error, now time.Time) {
	l.returning, l.due = false, now
	if r, ok := response.(*wire.BrokerRegistrationResponse); ok && err == nil && r.ErrorCode == kafka.None {
		l.returnsAt = time.Time{}
	} else {
		l.returnsAt = now.Add(backoffMax)
	}
}

// online are the log directories that work.
func (l *lifecycle) online() []kafka.DirectoryID {
	return slices.DeleteFunc(slices.Clone(l.registration.LogDirs), func(id kafka.DirectoryID) bool {
		return slices.Contains(l.offline, id) || slices.Contains(l.stalled, id)
	})
}

// wantFence says whether the broker should be fenced although it is running.
func (l *lifecycle) wantFence(fence bool, now time.Time) {
	if l.fence != fence {
		l.fence = fence
		l.due = now
	}
}

// cordon says which directories take no new replicas.
func (l *lifecycle) cordon(dirs []kafka.DirectoryID, now time.Time) {
	if l.cordoned == nil || !slices.Equal(l.cordoned, dirs) {
		l.cordoned = dirs
		if l.state != Starting {
			l.due = now
		}
	}
}

// leave begins the controlled shutdown.
func (l *lifecycle) leave(now time.Time) {
	l.leaving = true
	l.due = now
	if l.state == Starting && !l.waiting {
		l.state = Gone
	}
}
