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
	// HoldMax is how long a request waits for a lease or for the answers of the other replicas.
	HoldMax = 2 * time.Second
	// holdLook is how often a held request looks at the lease, and the pause before a replica is asked again.
	holdLook = 20 * time.Millisecond
	// probeTimeout is how long a broker may take to answer a probe.
	probeTimeout = time.Second
	// probeOffset is the offset in a probe. No replica has it, so a probe never reads records or reports a position.
	probeOffset = -1
)

// Confirmed is what this broker has found out about its leaderships since a request arrived. It is valid for that request only.
// The zero value confirms nothing.
type Confirmed struct {
	// leased is true if the broker had a lease at some moment. That confirms all of its leaderships.
	leased   bool
	verdicts map[kafka.TopicIDPartition]verdict
}

// verdict is what the other replicas have said about one leader epoch of this broker.
type verdict struct {
	epoch    int32
	replaced bool // one of them knows a later leader; else they have confirmed this one
}

// Leased returns what the lease confirms. ok is false without a lease: the request then needs Confirm.
func (m *Manager) Leased() (c Confirmed, ok bool) {
	ok = m.hasLease()
	return Confirmed{leased: ok}, ok
}

// Confirm finds out whether this broker still leads those of the partitions that it takes itself for the leader of. It returns
// when that is known, after HoldMax, or when ctx ends.
func (m *Manager) Confirm(ctx context.Context, partitions []kafka.TopicPartition) Confirmed {
	if c, ok := m.Leased(); ok || !m.canHold() {
		return c
	}
	q := m.newInquiry()
	for _, tp := range partitions {
		if p, err := m.find(tp.Topic, kafka.TopicID{}, tp.Partition); err == nil {
			q.add(p)
		}
	}
	q.ask()
	q.wait(ctx, HoldMax)
	return q.Confirmed
}

// canHold reports whether requests may wait here. The simulator needs every answer at once.
func (m *Manager) canHold() bool { return m.peers != nil && m.crank == nil }

// inquiry confirms the leaderships that one request needs. One goroutine uses it.
type inquiry struct {
	Confirmed
	m    *Manager
	open map[kafka.TopicIDPartition]*question
	// probes has the probe that carries the open questions to each broker.
	probes map[int32]*probe
}

// question is one leadership in doubt.
type question struct {
	partition *Partition
	epoch     int32
	// others are the other replicas, and electable those of them that the controller may elect.
	others, electable []int32
}

func (m *Manager) newInquiry() *inquiry {
	return &inquiry{
		Confirmed: Confirmed{verdicts: map[kafka.TopicIDPartition]verdict{}},
		m:         m, open: map[kafka.TopicIDPartition]*question{}, probes: map[int32]*probe{},
	}
}

func (q *inquiry) add(p *Partition) { q.open[p.key()] = &question{partition: p} }

// ask sends the open questions to the other replicas. It drops those about partitions that need no confirmation.
func (q *inquiry) ask() {
	asked := map[int32]map[kafka.TopicIDPartition]int32{}
	for key, x := range q.open {
		if !x.renew() {
			delete(q.open, key)
			continue
		}
		for _, node := range x.others {
			if asked[node] == nil {
				asked[node] = map[kafka.TopicIDPartition]int32{}
			}
			asked[node][key] = x.epoch
		}
	}
	clear(q.probes)
	for node, epochs := range asked {
		q.probes[node] = q.m.witness(node).ask(epochs)
	}
}

// renew reads the leader epoch and the replicas as they are now. It returns false if this broker does not lead other replicas.
func (x *question) renew() bool {
	p, m := x.partition, x.partition.dir.manager
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.currentRole()
	part := m.image.Load().Partition(p.topic.id, p.index) // as new as the role, or newer
	if !r.leading || p.lead == nil || part == nil {
		return false
	}
	all := p.topic.settings.Load().Unclean || part.LeaderEpoch != r.epoch // the ELR of another epoch says nothing
	x.epoch, x.others, x.electable = r.epoch, x.others[:0], x.electable[:0]
	for _, node := range r.replicas {
		if node == m.nodeID {
			continue
		}
		x.others = append(x.others, node)
		if all || p.lead.InMaximalISR(node) || slices.Contains(part.ELR, node) {
			x.electable = append(x.electable, node)
		}
	}
	return true
}

// wait returns true when the broker has a lease or no question is open. It returns false after limit, or when ctx ends.
func (q *inquiry) wait(ctx context.Context, limit time.Duration) bool {
	timeout, look := time.NewTimer(limit), time.NewTicker(holdLook)
	defer timeout.Stop()
	defer look.Stop()
	for judged := -1; ; {
		if q.leased = q.m.hasLease(); q.leased {
			return true
		}
		pending, progress := q.progress()
		if progress != judged {
			judged = progress
			q.judge()
		}
		if len(q.open) == 0 {
			return true
		}
		select {
		case <-pending:
		case <-look.C:
			if pending == nil {
				q.ask()
				judged = -1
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
func (q *inquiry) progress() (pending <-chan struct{}, progress int) {
	for _, p := range q.probes {
		switch {
		case p.ended():
			progress += 2
		case p.witness.silence() > 0:
			if progress++; pending == nil {
				pending = p.done
			}
		default:
			pending = p.done
		}
	}
	return pending, progress
}

// judge closes the questions that the answers so far decide.
func (q *inquiry) judge() {
	silent := map[int32]bool{}
	for node, p := range q.probes {
		silent[node] = p.witness.silence() > 0
	}
	for key, x := range q.open {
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
			q.verdicts[key] = verdict{x.epoch, replaced}
			delete(q.open, key)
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
// HoldMax, and no broker has named a later leader.
func (q *inquiry) stalled() bool {
	away := map[int32]bool{}
	for node, p := range q.probes {
		away[node] = p.witness.silence() >= HoldMax
	}
	for key, x := range q.open {
		blocked := false
		for _, node := range x.others {
			d, dissents := q.probes[node].witness.dissentOn(key, x.epoch)
			if dissents && d.replaced {
				return false
			}
			lasts := away[node] || dissents && time.Since(d.since) >= HoldMax
			blocked = blocked || lasts && slices.Contains(x.electable, node)
		}
		if !blocked {
			return false
		}
	}
	return len(q.open) > 0
}

// witness is another broker that is asked who leads. It gets one probe at a time, which carries the questions of all requests
// that have come since the last one was sent. It has a goroutine while there are questions.
type witness struct {
	m    *Manager
	node int32

	mu      sync.Mutex
	next    *probe // not sent yet
	running bool
	// The probes from silentFrom to silentUntil have all failed. Both are zero after an answer.
	silentFrom, silentUntil time.Time
	// dissents has the leaderships that the witness did not confirm when it was last asked. They decide whether a fetch is held,
	// never what it is told.
	dissents map[kafka.TopicIDPartition]dissent
}

// dissent is a series of answers that have not confirmed a leader epoch.
type dissent struct {
	verdict
	since time.Time
}

func (w *witness) dissentOn(key kafka.TopicIDPartition, epoch int32) (dissent, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d, ok := w.dissents[key]
	return d, ok && d.epoch == epoch
}

// noteDissents records the answer to a probe. The caller holds mu.
func (w *witness) noteDissents(p *probe, sent time.Time) {
	for key, epoch := range p.epochs {
		seen := p.leaders[key]
		if seen.confirms(w.m.nodeID, epoch) {
			delete(w.dissents, key)
			continue
		}
		since := sent
		if d, ok := w.dissents[key]; ok && d.epoch == epoch {
			since = d.since
		}
		w.dissents[key] = dissent{verdict{epoch, seen.replaces(w.m.nodeID, epoch)}, since}
	}
}

// probe is one request to a witness.
type probe struct {
	witness *witness
	epochs  map[kafka.TopicIDPartition]int32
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

func (m *Manager) witness(node int32) *witness {
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if m.witnesses[node] == nil {
		m.witnesses[node] = &witness{m: m, node: node, dissents: map[kafka.TopicIDPartition]dissent{}}
	}
	return m.witnesses[node]
}

// ask adds questions to the next probe, and returns it. A probe that is under way cannot serve: its answer may be older than the
// request that asks.
func (w *witness) ask(epochs map[kafka.TopicIDPartition]int32) *probe {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == nil {
		w.next = &probe{witness: w, epochs: map[kafka.TopicIDPartition]int32{}, done: make(chan struct{})}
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
func (w *witness) silence() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.silentUntil) > HoldMax {
		return 0
	}
	return max(1, time.Since(w.silentFrom))
}

// run sends probes until no question is left.
func (w *witness) run() {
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
			w.noteDissents(p, sent)
		case sent.Sub(w.silentUntil) > HoldMax:
			w.silentFrom, w.silentUntil = sent, time.Now()
		default:
			w.silentUntil = time.Now()
		}
		w.mu.Unlock()
		close(p.done)
		if err != nil {
			select {
			case <-time.After(holdLook):
			case <-w.m.ctx.Done():
			}
		}
	}
}

// send asks by a Fetch, as if the witness led. Brokers of every release refuse that, and name the leader and the leader epoch
// that their metadata has (KIP-951).
func (w *witness) send(p *probe) error {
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
		asked, topic := wire.NewFetchRequestPartitions(), &request.Topics[len(request.Topics)-1]
		asked.Partition, asked.CurrentLeaderEpoch, asked.FetchOffset = key.Partition, p.epochs[key], probeOffset
		topic.Partitions = append(topic.Partitions, asked)
	}
	timeout := probeTimeout
	if len(p.epochs) == 0 { // no request waits for it, and a distant broker needs time for a new connection
		timeout = HoldMax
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
