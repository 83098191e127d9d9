package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir/backlog"
)

// This file makes a client's Produce request wait while a log directory has enough to fsync (package backlog). The request waits on its
// connection's goroutine, so the connection is not read meanwhile, and TCP slows the producer. Coordinators never wait.

// backpressureRecheck is how often a waiting request checks its timeout, and whether this broker still leads its partitions.
const backpressureRecheck = 100 * time.Millisecond

// dirWrite is what a request is about to append to one backlog of a log directory.
type dirWrite struct {
	writeTarget
	bytes int
}

// writeTarget identifies a backlog.
type writeTarget struct {
	dir     *logDir
	durable bool
}

func (p *Partition) writeTarget() writeTarget { return writeTarget{p.dir, p.Durable()} }

// admission is a request's reservation in a log directory, while Append runs.
type admission struct {
	dirWrite
	reservation backlog.Reservation
	appended    int // those of the bytes that were appended
}

func (a *admission) release() {
	a.reservation.Release(a.appended)
	*a = admission{}
}

// admit waits until the request may be appended, and shortens its timeout by that time. If the timeout passes first, it fails the
// entries. The caller releases req.admission after the append.
func (m *Manager) admit(req *AppendRequest) {
	if req.Origin != commitlog.Client || req.Internal {
		return
	}
	var few [4]dirWrite
	a := &req.admission
	for _, w := range m.dirWrites(req, few[:0]) {
		// The previous backlog counts its bytes at once. Two requests that each held a reservation could wait for each other.
		a.reservation.Release(a.bytes)
		*a = admission{dirWrite: w, reservation: w.dir.Backlog(w.durable).Reserve(backlog.Producer, w.bytes)}
		if granted := a.reservation.Granted(); granted != nil && !m.awaitGrant(req, w.writeTarget, granted) {
			req.failAll(kafka.RequestTimedOut)
			return
		}
	}
}

// dirWrites appends to writes what the request has for the partitions that this broker leads.
func (m *Manager) dirWrites(req *AppendRequest, writes []dirWrite) []dirWrite {
	for i := range req.Entries {
		e := &req.Entries[i]
		if e.Err != nil {
			continue
		}
		p, err := m.find(e.Topic, e.TopicID, e.Partition)
		if err != nil || !p.currentRole().leading {
			continue
		}
		target := p.writeTarget()
		if at := slices.IndexFunc(writes, func(w dirWrite) bool { return w.writeTarget == target }); at >= 0 {
			writes[at].bytes += len(e.Records)
		} else {
			writes = append(writes, dirWrite{target, len(e.Records)})
		}
	}
	return writes
}

// awaitGrant returns false if the request has timed out. It also stops waiting when the append would be refused anyway, as after a hung
// disk has cost this broker its leaderships. A request with acks=0 has no timeout, because its client would not send the records again.
func (m *Manager) awaitGrant(req *AppendRequest, target writeTarget, granted <-chan struct{}) bool {
	begun := time.Now()
	defer func() { req.Timeout -= time.Since(begun) }()
	recheck := time.NewTicker(backpressureRecheck)
	defer recheck.Stop()
	for {
		select {
		case <-granted:
			return true
		case <-recheck.C:
		}
		if !target.dir.Active() || !slices.ContainsFunc(m.dirWrites(req, nil), func(w dirWrite) bool { return w.writeTarget == target }) {
			return true
		}
		if req.Acks != 0 && time.Since(begun) >= max(req.Timeout, m.broker.SyncStallTimeout) {
			return false
		}
	}
}

// failAll gives an error to the entries that have none, so that they are not appended.
func (req *AppendRequest) failAll(err error) {
	for i := range req.Entries {
		if e := &req.Entries[i]; e.Err == nil {
			e.Err, e.BaseOffset, e.LogAppendTime, e.LogStartOffset = err, -1, -1, -1
		}
	}
}

// Backlog implements fetcher.Replica.
func (p follower) Backlog() *backlog.Backlog { return p.fetchBacklog() }

// Backlog implements fetcher.Replica.
func (a *sourceFetch) Backlog() *backlog.Backlog { return a.leader.p.fetchBacklog() }

// fetchBacklog returns the backlog in which the records that are fetched for a partition wait. The coordinators' logs have none.
func (p *Partition) fetchBacklog() *backlog.Backlog {
	if kafka.IsInternalTopic(p.topic.name) {
		return nil
	}
	return p.dir.Backlog(p.flushAwaited())
}
