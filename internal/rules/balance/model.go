package balance

import (
	"cmp"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/system/planted"
)

// The resources that are balanced, as indexes of a load: replica count, bytes on disk and bytes written per second. resources is their number.
const (
	replicas = iota
	stored
	written
	resources
)

// load is a value for each resource.
type load [resources]float64

// Below these amounts for each broker a resource is noise, and counts for less the smaller it is.
const (
	noticedBytes   = 100e6
	noticedWritten = 100e3
)

// model is a cluster as it will be when all that is under way and all that was planned so far is done.
type model struct {
	*Cluster
	brokers []broker
	parts   []partition
	index   map[int32]int32 // of brokers, by id
	racks   int
	open    int  // racks with a broker that does not drain
	total   load // of all replicas, but at least what noticedBytes and noticedWritten give
	sum     load // the same without that floor
	whole   bool // the model is for Plan, in which a partition may move more than once
	bug     bug
	topics  *topics // nil until byTopic

	moves []Move
	waits []Wait
	turn  int // rotates the samples
}

// bug is a mistake that the simulator plants, to show that it finds it.
type bug uint8

const (
	countsWhenDone bug = iota + 1
	plainMean
	forgetsCancelled
	ignoresArriving
)

// is reports whether a bug is planted. Without the build tag "planted" none is.
func (b bug) is(which bug) bool { return planted.Enabled && b == which }

type broker struct {
	Broker
	at, rack  int32
	rackless  bool // it has no rack in a cluster with racks
	dirs      []dir
	has, fair load    // parts of the total; fair is 0 unless the broker shares
	u         load    // has / fair
	parts     []int32 // partitions that have a replica here, or had one earlier in this model
	served    float64
	blocked   Why // why the last search for this broker could not make a move that has a gain
}

type partition struct {
	q      load    // the part of the total that one replica is
	cost   float64 // the length of q
	slots  []replicaSlot
	leader int32  // index of the broker that leads, or soon will; -1 for none
	fixed  Reason // why it does not move
	kept   bool   // a user placed it: it moves only if it must
	led    bool   // its leader moved a short time ago
	urged  bool   // a leader that must go was asked to a moment ago
}

type replicaSlot struct {
	broker int32 // index
	dir    int16
	behind bool
}

func (p *partition) find(b *broker) int {
	for i := range p.slots {
		if p.slots[i].broker == b.at {
			return i
		}
	}
	return -1
}

// takes reports whether the broker may get new replicas, if it has free space.
func (b *broker) takes() bool { return b.Presence == Up && b.shares() }

// shares reports whether the broker has a fair share. The others keep what they have, or lose all of it.
func (b *broker) shares() bool {
	return b.State <= Fill && b.Presence != Gone && b.Unfit == "" && b.roomiest() != NoDir
}

func newModel(c *Cluster, mistake bug) *model {
	m := &model{Cluster: c, index: make(map[int32]int32, len(c.Brokers)), parts: make([]partition, len(c.Partitions)), bug: mistake}
	for _, b := range c.Brokers {
		m.addBroker(b)
	}
	m.indexReplicas()
	m.numberRacks()
	m.weigh()
	m.divide()
	return m
}

func (m *model) addBroker(b Broker) int32 {
	at := int32(len(m.brokers))
	m.index[b.ID] = at
	m.brokers = append(m.brokers, broker{Broker: b, at: at, dirs: newDirs(b.Dirs)})
	return at
}

func (m *model) broker(id int32) *broker { return &m.brokers[m.index[id]] }

// storeReported adds the brokers that only partitions name, and counts the replicas whose directories are known. The directories of the
// others are guessed afterwards, by the free space that is left.
func (m *model) storeReported() {
	for i := range m.Partitions {
		for _, r := range m.Partitions[i].Replicas {
			at, known := m.index[r.Broker]
			if !known {
				at = m.addBroker(Broker{ID: r.Broker, Presence: Gone})
			}
			if b := &m.brokers[at]; b.reported(r) {
				m.store(b, r, m.Partitions[i].Size)
			}
		}
	}
}

func (m *model) indexReplicas() {
	count := 0
	for i := range m.Partitions {
		count += len(m.Partitions[i].Replicas)
	}
	for i := range m.brokers {
		m.brokers[i].parts = make([]int32, 0, count/len(m.brokers)*4/3)
	}
	m.storeReported()
	slots := make([]replicaSlot, 0, count)
	for i := range m.Partitions {
		given, p, first := &m.Partitions[i], &m.parts[i], len(slots)
		p.leader = -1
		for _, r := range given.Replicas {
			at := m.index[r.Broker]
			b := &m.brokers[at]
			in := r.Dir
			if !b.reported(r) {
				in = m.store(b, r, given.Size)
			}
			if r.Adding || r.Removing {
				p.fixed = Moving
			}
			if m.bug.is(countsWhenDone) && r.Adding || !m.bug.is(countsWhenDone) && r.Removing {
				continue
			}
			if r.Broker == given.Leader {
				p.leader = at
			}
			slots = append(slots, replicaSlot{at, in, r.Behind || b.Presence == Gone})
			b.parts = append(b.parts, int32(i))
		}
		p.slots = slots[first:len(slots):len(slots)]
		if p.leader < 0 && p.fixed == 0 {
			p.fixed = NoLeader
		}
		m.expectLeader(p)
	}
}

// expectLeader takes the first replica for the leader where the controller will elect it anyway.
func (m *model) expectLeader(p *partition) {
	if len(p.slots) == 0 || p.fixed == NoLeader {
		return
	}
	first := p.slots[0]
	if b := &m.brokers[first.broker]; p.leader < 0 || (!m.KeepLeaders && !first.behind && b.Presence == Up && b.State != Demote) {
		p.leader = first.broker
	}
}

// weigh computes what part of each resource a replica is, and what the brokers have.
func (m *model) weigh() {
	for i := range m.parts {
		n, given := float64(len(m.parts[i].slots)), &m.Partitions[i]
		m.sum[replicas] += n
		m.sum[stored] += n * float64(given.Size)
		m.sum[written] += n * given.Written
	}
	n := float64(max(len(m.brokers), 1))
	m.total = load{max(m.sum[replicas], 1), max(m.sum[stored], n*noticedBytes), max(m.sum[written], n*noticedWritten)}
	for i := range m.parts {
		p, given := &m.parts[i], &m.Partitions[i]
		p.q = load{1 / m.total[replicas], float64(given.Size) / m.total[stored], given.Written / m.total[written]}
		// Among equal partitions the first would always win, and one topic would end up on one broker: a hash of up to 1 % breaks the tie.
		tie := float64(uint32(i)*2654435761>>16) / (100 << 16)
		p.cost = math.Sqrt(p.q[replicas]*p.q[replicas]+p.q[stored]*p.q[stored]+p.q[written]*p.q[written]) * (1 + tie)
		for _, on := range p.slots {
			for r, q := range p.q {
				m.brokers[on.broker].has[r] += q
			}
		}
	}
}

// change adds a replica to what the broker has, or with the sign -1 takes one away.
func (b *broker) change(q load, sign float64) {
	for r := range q {
		b.has[r] += sign * q[r]
		if b.fair[r] > 0 {
			b.u[r] += sign * q[r] / b.fair[r]
		}
	}
}

// replace moves the replica at a position of a partition, or with the position -1 adds one.
func (m *model) replace(i int32, position int, to *broker) {
	p, size := &m.parts[i], m.Partitions[i].Size
	arrived := replicaSlot{broker: to.at, dir: to.roomiest()}
	to.dirs[arrived.dir].arriving += size
	to.parts = append(to.parts, i)
	to.change(p.q, 1)
	m.topics.count(i, to, 1)
	if position < 0 {
		p.slots = append(p.slots, arrived)
		return
	}
	from := &m.brokers[p.slots[position].broker]
	from.dirs[p.slots[position].dir].leaving += size
	from.change(p.q, -1)
	m.topics.count(i, from, -1)
	p.slots[position] = arrived
	if p.leader == from.at {
		p.leader = -1
	}
	m.expectLeader(p)
}

// step is a replica of a partition that goes to another broker. A position of -1 adds a replica.
type step struct {
	position int
	to       *broker
}

// reassign plans a move, and counts it as done.
func (m *model) reassign(i int32, why Why, steps ...step) {
	p, given := &m.parts[i], &m.Partitions[i]
	move := Move{Index: int(i), At: given.At, Bytes: given.Size * int64(len(steps)), Why: why}
	for _, s := range steps {
		move.Adding = append(move.Adding, s.to.ID)
		if s.position >= 0 {
			move.Removing = append(move.Removing, m.brokers[p.slots[s.position].broker].ID)
		}
		m.replace(i, s.position, s.to)
	}
	m.plan(move)
}

func (m *model) plan(move Move) {
	p := &m.parts[move.Index]
	move.Replicas = m.ids(p)
	m.moves = append(m.moves, move)
	m.turn++
	if !m.whole {
		p.fixed = Moving
	}
}

func (m *model) ids(p *partition) []int32 {
	ids := make([]int32, len(p.slots))
	for i, on := range p.slots {
		ids[i] = m.brokers[on.broker].ID
	}
	return ids
}

func (m *model) wait(i int32, b *broker, why Why) {
	w := Wait{Index: int(i), Broker: b.ID, Why: why}
	if i >= 0 {
		w.At = m.Partitions[i].At
	}
	m.waits = append(m.waits, w)
}

// largestFirst sorts partitions, and drops those that occur twice.
func (m *model) largestFirst(parts []int32) []int32 {
	slices.SortFunc(parts, func(a, b int32) int {
		if c := cmp.Compare(m.Partitions[b].Size, m.Partitions[a].Size); c != 0 {
			return c
		}
		return cmp.Compare(a, b)
	})
	return slices.Compact(parts)
}

// lookahead is how many moves a decision plans for one reason. It bounds the time of a decision.
const lookahead = 256

// enough reports whether a step of the decision, which began when there were this many moves, has planned as many as it may.
func (m *model) enough(began, maxMoves int) bool { return !m.whole && len(m.moves)-began >= maxMoves }
