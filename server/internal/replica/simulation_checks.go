package replica

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/fetchsession"
)

// Fetch sessions skip idle partitions, and the lag check skips the partitions that it has nothing to check for (Partition.quiescent).
// The checks in this file run only in the simulator. They visit the skipped partitions anyway, and report to Simulation.Skipped if
// skipping one has lost information.

func (m *Manager) checksSkipped() bool { return m.simulation != nil && m.simulation.Skipped != nil }

// checkIdlePartitions reads the partitions that a fetch has skipped as idle, and reports an error for each that should have been
// read.
func (m *Manager) checkIdlePartitions(req *FetchRequest) {
	req.session.EachIdle(func(it FetchPartition, hasNews func(*fetchsession.Result) bool) {
		// twin is a copy of the request that reads only this partition. The field counts of its response is the Partition that was
		// read.
		twin := &FetchRequest{
			Version: req.Version, ReplicaID: req.ReplicaID, ReplicaEpoch: req.ReplicaEpoch, MaxBytes: req.MaxBytes,
			Isolation: req.Isolation, ClientID: req.ClientID, Rack: req.Rack, Authorize: req.Authorize,
		}
		twin.items, twin.confirmed = []FetchPartition{it}, req.confirmed
		m.readAll(twin, false, nil)
		defer twin.releaseResponses()
		var missed error
		if result := sessionResult(&twin.Responses[0]); hasNews(&result) {
			missed = fmt.Errorf("the session of reader %d leaves out news at offset %d: %+v", req.ReplicaID, it.FetchOffset, result)
		} else if p := twin.Responses[0].counts; req.ReplicaID >= 0 && !p.knowsPosition(req, &it) {
			missed = fmt.Errorf("the session of follower %d leaves out %s, whose leader needs its position", req.ReplicaID, p.tp())
		}
		m.simulation.Skipped(missed)
	})
}

// knowsPosition reports whether this leader treats the follower as idle and already has the position that the fetch would report.
func (p *Partition) knowsPosition(req *FetchRequest, it *FetchPartition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState != nil && p.leaderState.IsIdle(req.ReplicaID) && p.leaderState.RepeatsPosition(positionOf(req, it), p.log.EndOffset())
}

// checkUnqueuedPartitions reports an error for each led partition that needs a lag check but is not queued for one.
func (m *Manager) checkUnqueuedPartitions(now time.Duration) {
	m.workMu.Lock()
	led := slices.SortedFunc(maps.Keys(m.leaderPartitions), comparePartitions)
	m.workMu.Unlock()
	for _, p := range led {
		p.mu.Lock()
		if !p.lagQueued.Load() && !p.quiescent(now) {
			m.simulation.Skipped(fmt.Errorf("the check of lag leaves out %s, which is not settled", p.tp()))
		}
		p.mu.Unlock()
	}
}
