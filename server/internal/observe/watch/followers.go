package watch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// A follower is slow if its mean delay over delayWindow is slowFactor times that of the fastest, and slowDelay more than its distance
// explains. The window is shorter than the delay of the finding, so that one stall does not raise it.
const (
	delayWindow     = 16 * time.Second
	minDelaySamples = 3
	slowDelay       = 50 * time.Millisecond
	slowFactor      = 4
	// delayRoundTrips is how many round trips a healthy follower may need: a record waits for the fetch under way, and then for its own.
	delayRoundTrips = 2
	pingTimeout     = 2 * time.Second
)

// followerWatch watches the brokers that follow this one. Only its check method uses it.
type followerWatch struct {
	n        *observe.Parts
	readings []delayReading // of the last delayWindow, the oldest first
	suspects map[int32]*slowSuspect
}

type delayReading struct {
	at     time.Time
	delays map[int32]replica.ReplicationDelays
}

type slowSuspect struct {
	roundTrip time.Duration // the shortest so far
	slow      logthrottle.Streak
}

func newFollowerWatch(n *observe.Parts) *followerWatch {
	return &followerWatch{n: n, suspects: map[int32]*slowSuspect{}}
}

func (w *followerWatch) check(ctx context.Context, r *finding.Round) error {
	n, now := w.n, time.Now()
	if nodes := n.Replicas.UnreachableFrom(); len(nodes) > 0 {
		r.See(finding.NodeResigned, finding.NodeSubject(n.NodeID),
			fmt.Sprintf("broker %d has resigned as a leader, and the brokers %v still cannot reach it", n.NodeID, nodes))
	}
	latest := n.Replicas.FollowerDelays()
	w.readings = append(w.readings, delayReading{now, latest})
	w.readings = slices.DeleteFunc(w.readings, func(old delayReading) bool { return now.Sub(old.at) > delayWindow })
	late := outliers(w.readings[0].delays, latest)
	for node, s := range w.suspects {
		if late[node] == 0 {
			s.slow.End(n.Log, "a follower no longer delays writes", "follower", node)
			delete(w.suspects, node)
		}
	}
	for node, delay := range late {
		s := w.ping(ctx, node)
		if distanceExplains(delay, s.roundTrip) {
			continue
		}
		r.See(finding.NodeSlow, finding.NodeSubject(node), fmt.Sprintf("broker %d is a slow follower: writes with acks=all to broker %d "+
			"wait about %d ms for it, while a round trip takes %d ms", node, n.NodeID, delay.Milliseconds(), s.roundTrip.Milliseconds()))
		s.slow.Fail(n.Log, delayWindow, "a slow follower delays writes with acks=all: produce requests to this leader wait longer for "+
			"that broker than the network round trip explains. On the follower, check its disk, CPU and network",
			"follower", node, "delay", delay.Round(time.Millisecond), "round_trip", s.roundTrip.Round(time.Millisecond))
	}
	return nil
}

func distanceExplains(delay, roundTrip time.Duration) bool {
	return delay < slowDelay+delayRoundTrips*roundTrip
}

// outliers returns the mean delays, between two readings, of the followers that are slow unless they are distant.
func outliers(before, after map[int32]replica.ReplicationDelays) map[int32]time.Duration {
	means := map[int32]time.Duration{}
	for node, d := range after {
		if samples := d.Samples - before[node].Samples; samples >= minDelaySamples {
			means[node] = (d.Total - before[node].Total) / time.Duration(samples)
		}
	}
	limit := slowFactor * slowDelay // a sole follower has none to compare with
	if len(means) > 1 {
		limit = max(slowDelay, slowFactor*slices.Min(slices.Collect(maps.Values(means))))
	}
	maps.DeleteFunc(means, func(_ int32, mean time.Duration) bool { return mean < limit })
	return means
}

// ping measures the round trip to a broker, with a request that needs no disk.
func (w *followerWatch) ping(ctx context.Context, node int32) *slowSuspect {
	s := w.suspects[node]
	if s == nil {
		s = &slowSuspect{roundTrip: pingTimeout}
		w.suspects[node] = s
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	begun := time.Now()
	request := &wire.ApiVersionsRequest{ClientSoftwareName: "millrace", ClientSoftwareVersion: "1"}
	if _, err := w.n.Brokers.Call(ctx, node, peer.Heartbeats, request); err == nil {
		s.roundTrip = min(s.roundTrip, time.Since(begun))
	}
	return s
}
