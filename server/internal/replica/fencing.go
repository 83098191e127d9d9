package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A broker that gets no new metadata keeps naming itself as the leader, so its clients never find the brokers that have replaced it.
// Losing its lease from the controller (lease.go) does not prove that it was replaced, because all brokers lose theirs when the
// controller quorum is down. So a broker without a lease polls the other brokers, and disconnects its clients if they report it as
// fenced, or if none responds. replication/fencing.go has the rules. Nothing here takes a partition's lock or touches a disk, because
// the disk may hang.

const (
	pollInterval = 250 * time.Millisecond
	// maxPolled is the maximum number of partitions whose current leader a broker without a lease asks the other brokers for. A
	// sample is enough, because a fenced broker loses all of them at once.
	maxPolled = 64
)

// DescribeCluster asks another broker for the unfenced brokers in its metadata.
type DescribeCluster func(ctx context.Context, node int32) (*wire.DescribeClusterResponse, error)

// FencingState returns whether this broker serves clients, or turns them away because it was replaced or is isolated. A broker that
// has a lease from the controller always serves.
func (m *Manager) FencingState() replication.FencingState {
	if s := replication.FencingState(m.fencingState.Load()); s != replication.Serving && !m.hasLease() {
		return s
	}
	return replication.Serving
}

// WatchFencing keeps FencingState up to date until ctx ends. The function disconnect must close all client connections, whose
// requests may be blocked, and return their number.
func (m *Manager) WatchFencing(ctx context.Context, describe DescribeCluster, disconnect func() (connections int)) {
	detector := replication.FencingDetector{SessionTimeout: m.broker.BrokerSession}
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	var led leaderships
	for hungBefore := 0; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		state := replication.Serving
		if m.needsPoll() {
			led.update(m.image.Load(), m.nodeID)
			state = detector.Polled(m.pollPeers(ctx, describe, &led))
		}
		if !m.needsPoll() || ctx.Err() != nil {
			detector.ResetToServing()
			state, led = replication.Serving, leaderships{}
		}
		m.setFencingState(state, disconnect)
		hung := m.countHungUnregisteredDirs()
		if hung > hungBefore {
			// Verdict: harmless.
			m.log.Warn("disconnecting clients, because their requests may be blocked by a hung log directory; check the disk",
				"connections", disconnect())
		}
		hungBefore = hung
	}
}

func (m *Manager) needsPoll() bool { return !m.hasLease() && !m.shuttingDown.Load() }

func (m *Manager) setFencingState(s replication.FencingState, disconnect func() int) {
	if m.fencingState.Swap(int32(s)) == int32(s) {
		return
	}
	switch {
	case s == replication.Replaced:
		// Verdict: harmless.
		m.log.Warn("disconnecting clients, because other brokers report this one as fenced; check its disks and its network to the "+
			"active controller", "broker", m.nodeID, "connections", disconnect())
	case s == replication.Isolated:
		// Verdict: harmless.
		m.log.Warn("disconnecting clients, because this broker reaches neither a controller nor another broker; check its network",
			"broker", m.nodeID, "connections", disconnect())
	case !m.hasLease():
		m.log.Info("this broker accepts client connections again, but still has no contact with the active controller", "broker", m.nodeID)
	default:
		m.log.Info("this broker is no longer isolated from the cluster, and accepts client connections again", "broker", m.nodeID)
	}
}

// countHungUnregisteredDirs counts the hung log directories that the broker's registration no longer lists. The controller has moved their
// leaderships away, while the broker keeps serving from its other directories.
func (m *Manager) countHungUnregisteredDirs() (n int) {
	self := m.image.Load().Broker(m.nodeID)
	for _, d := range m.dirs {
		if self != nil && len(self.LogDirs) > 0 && !slices.Contains(self.LogDirs, d.ID) && d.Hang() != logdir.NoHang {
			n++
		}
	}
	return n
}

// leaderships describes the partitions that this broker leads in one metadata image.
type leaderships struct {
	image *metadata.Image
	// epochs has the leader epochs of up to maxPolled partitions that have other replicas. hasUnreplicated is true if the broker
	// leads a partition that has no other replica.
	epochs          map[kafka.TopicIDPartition]int32
	hasUnreplicated bool
}

func (l *leaderships) update(image *metadata.Image, self int32) {
	if l.image == image {
		return
	}
	*l = leaderships{image: image, epochs: map[kafka.TopicIDPartition]int32{}}
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			switch {
			case p.Leader != self:
			case len(p.Replicas) == 1:
				l.hasUnreplicated = true
			case len(l.epochs) < maxPolled:
				l.epochs[kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}] = p.LeaderEpoch
			}
		}
	}
}

// pollPeers asks the other unfenced brokers whether this one is fenced. If one says so, it also asks them who leads this broker's
// partitions.
func (m *Manager) pollPeers(ctx context.Context, describe DescribeCluster, led *leaderships) replication.PeerPoll {
	poll := replication.PeerPoll{Begun: m.now(), LeadsUnreplicatedPartition: led.hasUnreplicated}
	bounded, cancel := context.WithTimeout(ctx, max(ConfirmationTimeout, m.broker.BrokerSession))
	defer cancel()
	var (
		requests  sync.WaitGroup
		mu        sync.Mutex
		responded []int32
	)
	isSelf := func(b wire.DescribeClusterResponseBrokers) bool { return b.BrokerID == m.nodeID }
	for b := range led.image.Brokers() {
		if b.Fenced || b.ID == m.nodeID {
			continue
		}
		requests.Go(func() {
			response, err := describe(bounded, b.ID)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, syscall.ECONNREFUSED):
			case err != nil || response.ErrorCode != kafka.None:
				poll.Silent++
			case slices.ContainsFunc(response.Brokers, isSelf):
				poll.Unfenced++
				responded = append(responded, b.ID)
			default:
				poll.Fenced++
				responded = append(responded, b.ID)
			}
		})
	}
	requests.Wait()
	if poll.Fenced > 0 && len(led.epochs) > 0 {
		poll.Superseded, poll.Confirmed = m.pollLeaders(ctx, responded, led.epochs)
	}
	poll.Ended = m.now()
	return poll
}

// pollLeaders asks some brokers about partitions that this one leads in the given epochs. It counts the partitions for which a broker
// names a later leader, and the remaining ones for which a broker confirms this leader.
func (m *Manager) pollLeaders(ctx context.Context, nodes []int32, epochs map[kafka.TopicIDPartition]int32) (superseded, confirmed int) {
	var probes []*probe
	for _, node := range nodes {
		probes = append(probes, m.proberFor(node).enqueue(epochs))
	}
	for _, p := range probes {
		select {
		case <-p.done:
		case <-ctx.Done():
			return 0, 0
		}
	}
	for key, epoch := range epochs {
		switch {
		case slices.ContainsFunc(probes, func(p *probe) bool { return p.leaders[key].replaces(m.nodeID, epoch) }):
			superseded++
		case slices.ContainsFunc(probes, func(p *probe) bool { return p.leaders[key].confirms(m.nodeID, epoch) }):
			confirmed++
		}
	}
	return superseded, confirmed
}
