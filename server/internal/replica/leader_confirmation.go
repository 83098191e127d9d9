package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/fetcher"
)

// A leader that was paused or partitioned from the cluster may have been replaced without knowing it. Normally its lease rules that
// out: the lease is the controller's promise, in a heartbeat response, not to expire the broker's session for a certain time. A
// leader without a lease instead sends a probe to each other replica, which returns the leader and leader epoch in its own metadata.
// This file implements these probes. doc.go explains why their responses are sufficient, under "An unconfirmed leader".

const (
	// ConfirmationTimeout is how long a request waits for a lease or for the other replicas to confirm the leadership.
	ConfirmationTimeout = 2 * time.Second
	// confirmPollInterval is how often a waiting request checks for a lease. It is also the pause before a probe is repeated.
	confirmPollInterval = 20 * time.Millisecond
	// probeTimeout is how long a broker may take to respond to a probe.
	probeTimeout = time.Second
	// probeOffset is the fetch offset in a probe. No replica has it, so a probe never reads records or reports a position.
	probeOffset = -1
)

// Confirmation says for which partitions this broker has verified, since a request arrived, that it is still the leader. It is valid
// only for that request. The zero value confirms nothing.
type Confirmation struct {
	// hadLease is true if the broker had a lease (the controller's promise not to expire the broker's session for a certain time) at
	// some moment since the request arrived. The lease confirms all of the broker's leaderships, except those that the broker or a
	// follower has asked the controller to end (see checkLeader).
	hadLease bool
	results  map[kafka.TopicIDPartition]probeResult
}

// probeResult is what the other replicas have said about one leader epoch of this broker.
type probeResult struct {
	epoch    int32
	replaced bool // true if one of them knows a later leader, false if they have confirmed this one
}

// ConfirmByLease returns a Confirmation for all partitions if the broker has a lease from the controller, which shows that its session has
// not expired. Otherwise ok is false, and the caller needs Confirm.
func (m *Manager) ConfirmByLease() (c Confirmation, ok bool) {
	ok = m.hasLease()
	return Confirmation{hadLease: ok}, ok
}

// Confirm finds out whether this broker is still the leader of those partitions in the list that it leads according to its own
// metadata. It returns when that is known, after ConfirmationTimeout, or when ctx ends.
func (m *Manager) Confirm(ctx context.Context, partitions []kafka.TopicPartition) Confirmation {
	if c, ok := m.ConfirmByLease(); ok || !m.canProbe() {
		return c
	}
	q := m.newLeadershipCheck()
	for _, tp := range partitions {
		if p, err := m.find(tp.Topic, kafka.TopicID{}, tp.Partition); err == nil {
			q.add(p)
		}
	}
	q.sendProbes()
	q.wait(ctx, ConfirmationTimeout)
	return q.Confirmation
}

// canProbe reports whether this broker can probe others and make requests wait for the result. A single node has no peers, and the
// simulator needs every response at once.
func (m *Manager) canProbe() bool { return m.peers != nil && m.simulation == nil }

// leadershipCheck probes the other replicas to confirm the leaderships that one client request depends on. Only one goroutine uses
// it.
type leadershipCheck struct {
	Confirmation
	m       *Manager
	pending map[kafka.TopicIDPartition]*unconfirmedPartition
	// probes has, for each other broker, the probe that asks it about the pending partitions.
	probes map[int32]*probe
}

// unconfirmedPartition is a partition whose leadership by this broker, in the given leader epoch, still has to be confirmed.
type unconfirmedPartition struct {
	partition *Partition
	epoch     int32
	// The field others lists the partition's other replicas. The field electable lists those of them that the controller may elect as
	// the leader.
	others, electable []int32
}

func (m *Manager) newLeadershipCheck() *leadershipCheck {
	return &leadershipCheck{
		Confirmation: Confirmation{results: map[kafka.TopicIDPartition]probeResult{}},
		m:            m, pending: map[kafka.TopicIDPartition]*unconfirmedPartition{}, probes: map[int32]*probe{},
	}
}

func (q *leadershipCheck) add(p *Partition) { q.pending[p.key()] = &unconfirmedPartition{partition: p} }

// sendProbes asks the other replicas about the pending partitions. It drops the partitions that need no confirmation.
func (q *leadershipCheck) sendProbes() {
	epochsByNode := map[int32]map[kafka.TopicIDPartition]int32{}
	for key, x := range q.pending {
		if !x.refresh() {
			delete(q.pending, key)
			continue
		}
		for _, node := range x.others {
			if epochsByNode[node] == nil {
				epochsByNode[node] = map[kafka.TopicIDPartition]int32{}
			}
			epochsByNode[node][key] = x.epoch
		}
	}
	clear(q.probes)
	for node, epochs := range epochsByNode {
		q.probes[node] = q.m.proberFor(node).enqueue(epochs)
	}
}

// refresh reads the partition's current leader epoch and replicas. It returns false if this broker is not the leader or has no
// followers, in which case there is nothing to confirm.
func (x *unconfirmedPartition) refresh() bool {
	p, m := x.partition, x.partition.dir.manager
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.currentRole()
	part := m.image.Load().Partition(p.topic.id, p.index) // the image is as new as the role, or newer
	if !r.leading || p.leaderState == nil || part == nil {
		return false
	}
	all := p.topic.settings.Load().Unclean || part.LeaderEpoch != r.epoch // the ELR of another epoch does not apply
	x.epoch, x.others, x.electable = r.epoch, x.others[:0], x.electable[:0]
	for _, node := range r.replicas {
		if node == m.nodeID {
			continue
		}
		x.others = append(x.others, node)
		if all || p.leaderState.InMaximalISR(node) || slices.Contains(part.ELR, node) {
			x.electable = append(x.electable, node)
		}
	}
	return true
}

// wait returns true when the broker has a lease or no partition is pending. It returns false when the time limit has passed, or when
// ctx ends.
func (q *leadershipCheck) wait(ctx context.Context, limit time.Duration) bool {
	timeout, poll := time.NewTimer(limit), time.NewTicker(confirmPollInterval)
	defer timeout.Stop()
	defer poll.Stop()
	for evaluated := -1; ; {
		if q.hadLease = q.m.hasLease(); q.hadLease {
			return true
		}
		pending, progress := q.progress()
		if progress != evaluated {
			evaluated = progress
			q.evaluate()
		}
		if len(q.pending) == 0 {
			return true
		}
		select {
		case <-pending:
		case <-poll.C:
			if pending == nil {
				q.sendProbes()
				evaluated = -1
			}
		case <-timeout.C:
			return false
		case <-ctx.Done():
			return false
		case <-q.m.ctx.Done():
			return false
		}
	}
}

// progress returns the done channel of a probe that is in flight, or nil if there is none. It also returns a number that changes when
// a probe ends or a broker turns out to be unresponsive, so that wait calls evaluate only when the result can differ.
func (q *leadershipCheck) progress() (pending <-chan struct{}, progress int) {
	for _, p := range q.probes {
		switch {
		case p.isDone():
			progress += 2
		case p.prober.failingFor() > 0:
			if progress++; pending == nil {
				pending = p.done
			}
		default:
			pending = p.done
		}
	}
	return pending, progress
}

// evaluate moves the partitions that the responses so far have decided from pending to results. A leadership is confirmed when all
// replicas that the controller may elect have confirmed it, no replica names a later epoch, and the other replicas have responded or
// are unreachable.
func (q *leadershipCheck) evaluate() {
	silent := map[int32]bool{}
	for node, p := range q.probes {
		silent[node] = p.prober.failingFor() > 0
	}
	for key, x := range q.pending {
		confirmed, replaced := true, false
		for _, node := range x.others {
			var seen LeaderHint
			ended := q.probes[node].isDone()
			if ended {
				seen = q.probes[node].leaders[key]
			}
			switch {
			case seen.confirms(q.m.nodeID, x.epoch):
			case seen.Known && seen.Epoch > x.epoch:
				confirmed, replaced = false, replaced || seen.replaces(q.m.nodeID, x.epoch)
			case slices.Contains(x.electable, node), !ended && !silent[node]:
				confirmed = false
			}
		}
		if confirmed || replaced {
			q.results[key] = probeResult{x.epoch, replaced}
			delete(q.pending, key)
		}
	}
}

func (h LeaderHint) confirms(leader, epoch int32) bool {
	return h.Known && h.Epoch == epoch && h.Leader == leader
}
func (h LeaderHint) replaces(leader, epoch int32) bool {
	return h.Known && h.Epoch > epoch && h.Leader != leader
}

// stalled reports whether waiting is unlikely to decide any pending partition. That is so if each of them needs an electable replica
// (one that the controller may elect) that has been unreachable or has not confirmed the leader epoch for ConfirmationTimeout, and no
// broker has named a later leader.
func (q *leadershipCheck) stalled() bool {
	away := map[int32]bool{}
	for node, p := range q.probes {
		away[node] = p.prober.failingFor() >= ConfirmationTimeout
	}
	for key, x := range q.pending {
		blocked := false
		for _, node := range x.others {
			d, disagrees := q.probes[node].prober.disagreementOn(key, x.epoch)
			if disagrees && d.replaced {
				return false
			}
			lasts := away[node] || disagrees && time.Since(d.since) >= ConfirmationTimeout
			blocked = blocked || lasts && slices.Contains(x.electable, node)
		}
		if !blocked {
			return false
		}
	}
	return len(q.pending) > 0
}

// prober sends leadership probes to one other broker. Only one probe is in flight at a time, and the next one covers the partitions
// of all requests that have arrived in the meantime. A prober has a goroutine only while there are probes to send.
type prober struct {
	m    *Manager
	node int32

	mu      sync.Mutex
	next    *probe // the probe that collects partitions and has not been sent yet, or nil
	running bool
	// All probes from silentFrom to silentUntil have failed. Both times are zero after a response.
	silentFrom, silentUntil time.Time
	// disagreements has the leaderships that the broker did not confirm when it was last asked. They affect only whether a fetch
	// waits for a confirmation, never the content of its response.
	disagreements map[kafka.TopicIDPartition]disagreement
}

// disagreement records that, since a certain time, none of another broker's responses has named this broker as the leader of a
// partition in the expected leader epoch.
type disagreement struct {
	probeResult
	since time.Time
}

func (w *prober) disagreementOn(key kafka.TopicIDPartition, epoch int32) (disagreement, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d, ok := w.disagreements[key]
	return d, ok && d.epoch == epoch
}

// recordDisagreements updates disagreements from the response to a probe. The caller holds mu.
func (w *prober) recordDisagreements(p *probe, sent time.Time) {
	for key, epoch := range p.epochs {
		seen := p.leaders[key]
		if seen.confirms(w.m.nodeID, epoch) {
			delete(w.disagreements, key)
			continue
		}
		since := sent
		if d, ok := w.disagreements[key]; ok && d.epoch == epoch {
			since = d.since
		}
		w.disagreements[key] = disagreement{probeResult{epoch, seen.replaces(w.m.nodeID, epoch)}, since}
	}
}

// probe is one request that asks another broker who leads some partitions. epochs has the leader epochs that are to be confirmed.
type probe struct {
	prober *prober
	epochs map[kafka.TopicIDPartition]int32
	// leaders has the leaders in the other broker's metadata. It may be read once done is closed, and is nil if the probe failed.
	leaders map[kafka.TopicIDPartition]LeaderHint
	done    chan struct{}
}

func (p *probe) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (m *Manager) proberFor(node int32) *prober {
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if m.probers[node] == nil {
		m.probers[node] = &prober{m: m, node: node, disagreements: map[kafka.TopicIDPartition]disagreement{}}
	}
	return m.probers[node]
}

// enqueue adds partitions to the next probe, and returns that probe. A probe that is already in flight cannot be used, because its
// response may describe a moment before the caller's request arrived.
func (w *prober) enqueue(epochs map[kafka.TopicIDPartition]int32) *probe {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == nil {
		w.next = &probe{prober: w, epochs: map[kafka.TopicIDPartition]int32{}, done: make(chan struct{})}
	}
	for key, epoch := range epochs {
		w.next.epochs[key] = max(w.next.epochs[key], epoch)
	}
	w.m.workMu.Lock()
	defer w.m.workMu.Unlock()
	if !w.running && !w.m.closed {
		w.running = true
		w.m.work.Go(w.run)
	}
	return w.next
}

// failingFor returns for how long the probes have been failing. It returns 0 if the last probe succeeded, or if it failed more than
// ConfirmationTimeout ago.
func (w *prober) failingFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.silentUntil) > ConfirmationTimeout {
		return 0
	}
	return max(1, time.Since(w.silentFrom))
}

// run sends probes until none is queued.
func (w *prober) run() {
	for {
		w.mu.Lock()
		p := w.next
		w.next, w.running = nil, p != nil
		w.mu.Unlock()
		if p == nil {
			return
		}
		sent := time.Now()
		err := w.send(p)
		w.mu.Lock()
		switch {
		case err == nil:
			w.silentFrom, w.silentUntil = time.Time{}, time.Time{}
			w.recordDisagreements(p, sent)
		case sent.Sub(w.silentUntil) > ConfirmationTimeout:
			w.silentFrom, w.silentUntil = sent, time.Now()
		default:
			w.silentUntil = time.Now()
		}
		w.mu.Unlock()
		close(p.done)
		if err != nil {
			select {
			case <-time.After(confirmPollInterval):
			case <-w.m.ctx.Done():
			}
		}
	}
}

// send sends a probe as a Fetch request, as if the other broker were the leader. Brokers of every release refuse that request, and
// return the leader and the leader epoch in their metadata (KIP-951).
func (w *prober) send(p *probe) error {
	m := w.m
	request := wire.NewFetchRequest()
	request.ReplicaID, request.ReplicaState.ReplicaID = m.nodeID, m.nodeID
	request.ReplicaState.ReplicaEpoch = m.brokerEpoch.Load()
	request.SessionEpoch, request.MaxBytes = -1, 0
	for _, key := range sortedKeys(p.epochs) {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].TopicID != key.TopicID {
			name := m.TopicNameByID(key.TopicID)
			request.Topics = append(request.Topics, wire.FetchRequestTopics{TopicID: key.TopicID, Topic: name})
		}
		entry, topic := wire.NewFetchRequestPartitions(), &request.Topics[len(request.Topics)-1]
		entry.Partition, entry.CurrentLeaderEpoch, entry.FetchOffset = key.Partition, p.epochs[key], probeOffset
		topic.Partitions = append(topic.Partitions, entry)
	}
	timeout := probeTimeout
	// No client request waits for an empty probe (Manager.Probe), and a distant broker needs time for a new connection.
	if len(p.epochs) == 0 {
		timeout = ConfirmationTimeout
	}
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()
	response, release, err := m.peers.Fetch(ctx, w.node, fetcher.Probes, 0, request)
	if err != nil {
		return err
	}
	defer release()
	if response.ErrorCode != kafka.None {
		return response.ErrorCode
	}
	p.leaders = make(map[kafka.TopicIDPartition]LeaderHint, len(p.epochs))
	for _, t := range response.Responses {
		for _, a := range t.Partitions {
			if a.ErrorCode == kafka.NotLeaderOrFollower || a.ErrorCode == kafka.FencedLeaderEpoch {
				key, leader := kafka.TopicIDPartition{TopicID: t.TopicID, Partition: a.PartitionIndex}, a.CurrentLeader
				p.leaders[key] = LeaderHint{Known: leader.LeaderEpoch >= 0, Leader: leader.LeaderID, Epoch: leader.LeaderEpoch}
			}
		}
	}
	return nil
}
