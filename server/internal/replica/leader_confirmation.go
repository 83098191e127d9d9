package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/fetcher"
)

// A leader without a lease asks the other replicas whether it still leads. doc.go says why their answers are enough.

const (
	// ConfirmationTimeout is how long a request waits for a lease or for the answers of the other replicas.
	ConfirmationTimeout = 2 * time.Second
	// confirmPollInterval is how often a held request looks at the lease, and the pause before a replica is asked again.
	confirmPollInterval = 20 * time.Millisecond
	// probeTimeout is how long a broker may take to answer a probe.
	probeTimeout = time.Second
	// probeOffset is the offset in a probe. No replica has it, so a probe never reads records or reports a position.
	probeOffset = -1
)

// Confirmation is what this broker has found out about its leaderships since a request arrived. It is valid for that request only.
// The zero value confirms nothing.
type Confirmation struct {
	// leased is true if the broker had a lease at some moment. That confirms all of its leaderships.
	leased  bool
	results map[kafka.TopicIDPartition]probeResult
}

// probeResult is what the other replicas have said about one leader epoch of this broker.
type probeResult struct {
	epoch    int32
	replaced bool // one of them knows a later leader; else they have confirmed this one
}

// Leased returns what the lease confirms. ok is false without a lease: the request then needs Confirm.
func (m *Manager) Leased() (c Confirmation, ok bool) {
	ok = m.hasLease()
	return Confirmation{leased: ok}, ok
}

// Confirm finds out whether this broker still leads those of the partitions that it takes itself for the leader of. It returns
// when that is known, after ConfirmationTimeout, or when ctx ends.
func (m *Manager) Confirm(ctx context.Context, partitions []kafka.TopicPartition) Confirmation {
	if c, ok := m.Leased(); ok || !m.canProbe() {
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

// canProbe reports whether requests may wait here. The simulator needs every answer at once.
func (m *Manager) canProbe() bool { return m.peers != nil && m.simulation == nil }

// leadershipCheck confirms the leaderships that one request needs. One goroutine uses it.
type leadershipCheck struct {
	Confirmation
	m       *Manager
	pending map[kafka.TopicIDPartition]*unconfirmedPartition
	// probes has the probe that carries the open questions to each broker.
	probes map[int32]*probe
}

// unconfirmedPartition is one leadership in doubt.
type unconfirmedPartition struct {
	partition *Partition
	epoch     int32
	// others are the other replicas, and electable those of them that the controller may elect.
	others, electable []int32
}

func (m *Manager) newLeadershipCheck() *leadershipCheck {
	return &leadershipCheck{
		Confirmation: Confirmation{results: map[kafka.TopicIDPartition]probeResult{}},
		m:            m, pending: map[kafka.TopicIDPartition]*unconfirmedPartition{}, probes: map[int32]*probe{},
	}
}

func (q *leadershipCheck) add(p *Partition) { q.pending[p.key()] = &unconfirmedPartition{partition: p} }

// sendProbes sends the open questions to the other replicas. It drops those about partitions that need no confirmation.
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

// refresh reads the leader epoch and the replicas as they are now. It returns false if this broker does not lead other replicas.
func (x *unconfirmedPartition) refresh() bool {
	p, m := x.partition, x.partition.dir.manager
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.currentRole()
	part := m.image.Load().Partition(p.topic.id, p.index) // as new as the role, or newer
	if !r.leading || p.leaderState == nil || part == nil {
		return false
	}
	all := p.topic.settings.Load().Unclean || part.LeaderEpoch != r.epoch // the ELR of another epoch says nothing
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

// wait returns true when the broker has a lease or no question is open. It returns false after limit, or when ctx ends.
func (q *leadershipCheck) wait(ctx context.Context, limit time.Duration) bool {
	timeout, poll := time.NewTimer(limit), time.NewTicker(confirmPollInterval)
	defer timeout.Stop()
	defer poll.Stop()
	for evaluated := -1; ; {
		if q.leased = q.m.hasLease(); q.leased {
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

// progress returns the channel of a probe that is under way, or nil, and a number that changes when there is something new to
// judge.
func (q *leadershipCheck) progress() (pending <-chan struct{}, progress int) {
	for _, p := range q.probes {
		switch {
		case p.ended():
			progress += 2
		case p.prober.silence() > 0:
			if progress++; pending == nil {
				pending = p.done
			}
		default:
			pending = p.done
		}
	}
	return pending, progress
}

// evaluate closes the questions that the answers so far decide.
func (q *leadershipCheck) evaluate() {
	silent := map[int32]bool{}
	for node, p := range q.probes {
		silent[node] = p.prober.silence() > 0
	}
	for key, x := range q.pending {
		confirmed, replaced := true, false
		for _, node := range x.others {
			var seen LeaderHint
			ended := q.probes[node].ended()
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

// stalled reports whether waiting is unlikely to decide any open question. Each needs a broker that has not confirmed it for
// ConfirmationTimeout, and no broker has named a later leader.
func (q *leadershipCheck) stalled() bool {
	away := map[int32]bool{}
	for node, p := range q.probes {
		away[node] = p.prober.silence() >= ConfirmationTimeout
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

// prober is another broker that is asked who leads. It gets one probe at a time, which carries the questions of all requests
// that have come since the last one was sent. It has a goroutine while there are questions.
type prober struct {
	m    *Manager
	node int32

	mu      sync.Mutex
	next    *probe // not sent yet
	running bool
	// The probes from silentFrom to silentUntil have all failed. Both are zero after an answer.
	silentFrom, silentUntil time.Time
	// disagreements has the leaderships that the witness did not confirm when it was last asked. They decide whether a fetch is held,
	// never what it is told.
	disagreements map[kafka.TopicIDPartition]disagreement
}

// disagreement is a series of answers that have not confirmed a leader epoch.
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

// recordDisagreements records the answer to a probe. The caller holds mu.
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

// probe is one request to a witness.
type probe struct {
	prober *prober
	epochs map[kafka.TopicIDPartition]int32
	// leaders are those in the metadata of the witness. They may be read when done is closed. A failed probe has none.
	leaders map[kafka.TopicIDPartition]LeaderHint
	done    chan struct{}
}

func (p *probe) ended() bool {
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

// enqueue adds questions to the next probe, and returns it. A probe that is under way cannot serve: its answer may be older than the
// request that asks.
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

// silence returns for how long the probes have failed, or 0 if the last one was answered or is too old to matter.
func (w *prober) silence() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.silentUntil) > ConfirmationTimeout {
		return 0
	}
	return max(1, time.Since(w.silentFrom))
}

// run sends probes until no question is left.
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

// send asks by a Fetch, as if the witness led. Brokers of every release refuse that, and name the leader and the leader epoch
// that their metadata has (KIP-951).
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
	if len(p.epochs) == 0 { // no request waits for it, and a distant broker needs time for a new connection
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
