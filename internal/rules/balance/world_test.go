package balance

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// world is a simulated cluster: brokers with disks, replicas that take time to copy, reports that come late, and a controller that may be
// replaced. All of it follows from one seed.
type world struct {
	rng     *rand.Rand
	now     time.Time
	mode    Mode
	racks   int
	brokers []*simBroker // by id
	parts   []simPartition
	decider *Decider
	bug     bug
	users   []kafka.TopicIDPartition // cancelled since the last decision

	// What the invariants need of this controller's term.
	cancelled map[int]time.Time
	evened    []ownMove

	moved Work
	leads int
}

type simBroker struct {
	Broker          // Dirs are those of its last report
	disk    int64   // the size of each directory
	other   []int64 // by directory: bytes that are no logs
	used    []int64 // by directory: logs
	claimed []int64 // by directory: logs, once all have arrived
	down    time.Time
	reports bool // in this minute
}

type simPartition struct {
	size     int64
	written  float64
	swing    float64 // the phase of its daily swing
	leader   int32
	replicas []simReplica
	target   []int32 // of its reassignment
}

type simReplica struct {
	Replica // Dir and Size are those of its broker's last report
	dir     int16
	size    int64
}

const simRate = 64 << 20

// newWorld makes a cluster whose disks are filled to about a level.
func newWorld(seed uint64, brokers, partitions int, level float64) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 2)), now: time.Unix(1e9, 0)}
	w.mode, w.racks = Needed+Mode(w.rng.IntN(2)), 1+w.rng.IntN(5)
	w.parts = make([]simPartition, partitions)
	skew, bytes := w.rng.Float64(), int64(0)
	for i := range w.parts {
		scale := math.Exp(skew * w.rng.NormFloat64())
		w.parts[i] = simPartition{size: int64(2 * gb * scale), written: 200e3 * scale * math.Exp(skew*w.rng.NormFloat64()/2), swing: w.rng.Float64()}
		bytes += 3 * w.parts[i].size
	}
	var all []Broker
	for range brokers {
		all = append(all, w.addBroker(int64(float64(bytes)/level)/int64(brokers)).Broker)
	}
	for i := range w.parts {
		p := &w.parts[i]
		for _, id := range spreadOver(w.rng, all, []int{1, 2, 3, 3, 3, 3, 3, 3}[w.rng.IntN(8)]) {
			p.replicas = append(p.replicas, simReplica{Replica{Broker: id}, w.brokers[id].claim(p.size), p.size})
		}
		p.leader = p.replicas[0].Broker
	}
	w.newController()
	return w
}

// addBroker adds one with disks of this size in all, or of up to twice that.
func (w *world) addBroker(room int64) *simBroker {
	id, dirs := len(w.brokers), 1+w.rng.IntN(2)
	b := &simBroker{Broker: Broker{ID: int32(id), Rack: fmt.Sprint("rack", id%w.racks), Rate: simRate}, reports: true,
		disk: room * int64(2+w.rng.IntN(3)) / 2 / int64(dirs), other: make([]int64, dirs), used: make([]int64, dirs), claimed: make([]int64, dirs)}
	w.brokers = append(w.brokers, b)
	return b
}

// claim puts a new replica into the directory with the most room.
func (b *simBroker) claim(size int64) (in int16) {
	for i := range b.claimed {
		if b.claimed[i]+b.other[i] < b.claimed[in]+b.other[in] {
			in = int16(i)
		}
	}
	b.claimed[in] += size
	return in
}

func (w *world) newController() {
	w.decider, w.cancelled, w.evened, w.users = &Decider{bug: w.bug}, make(map[int]time.Time), nil, nil
}

// disturb lets one thing happen to the cluster.
func (w *world) disturb() {
	b := w.brokers[w.rng.IntN(len(w.brokers))]
	switch w.rng.IntN(9) {
	case 0, 1:
		w.addBroker(b.disk * int64(len(b.used)) * 2 / 3).State = Fill
	case 2:
		if b.down.IsZero() {
			b.down = w.now
		}
	case 3:
		for _, b := range w.brokers {
			b.reports, b.down = b.reports || !b.down.IsZero(), time.Time{}
		}
	case 4:
		if CheckDrain(w.cluster(), b.ID) == nil && b.State != Drain {
			b.State = Drain
			clear(w.cancelled) // a drain may override them
		}
	case 5:
		w.newController()
	case 6:
		b.other[0], b.reports = max(b.disk*int64(80+w.rng.IntN(15))/100-b.used[0], 0), true
	case 7:
		if b.State == Open && w.rng.IntN(3) == 0 {
			b.State = Hold
		}
	case 8:
		if i := slices.IndexFunc(w.parts, func(p simPartition) bool { return p.target != nil }); i >= 0 {
			w.cancel(i)
			w.users, w.cancelled[i] = append(w.users, partitionAt(i)), w.now
		}
	}
}

// partitionAt names a partition. The topics have 16, 16, 32, 64, … partitions.
func partitionAt(i int) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: kafka.TopicID{byte(bits.Len(uint(i / 16)))}, Partition: int32(i)}
}

// pass lets time go by: replicas copy, leaders fail over, and some brokers report.
func (w *world) pass(elapsed time.Duration) {
	w.now = w.now.Add(elapsed)
	intake := make([]int64, len(w.brokers))
	for i, b := range w.brokers {
		switch intake[i] = simRate * int64(elapsed.Seconds()); {
		case b.down.IsZero():
			b.Presence = Up
		case w.now.Sub(b.down) < GoneAfter:
			b.Presence = Away
		default:
			b.Presence = Gone
		}
		b.reports = b.reports || b.Presence == Up && w.rng.IntN(3) > 0
		clear(b.used)
		clear(b.claimed)
	}
	for i := range w.parts {
		p := &w.parts[i]
		w.replicate(p, intake)
		for j := range p.replicas {
			r := &p.replicas[j]
			b := w.brokers[r.Broker]
			b.used[r.dir], b.claimed[r.dir] = b.used[r.dir]+r.size, b.claimed[r.dir]+p.size
			if b.reports {
				r.Dir, r.Size = r.dir, r.size
			}
		}
	}
	for _, b := range w.brokers {
		if b.reports {
			b.Dirs, b.reports = nil, false
			for i, used := range b.used {
				b.Dirs = append(b.Dirs, Dir{Total: b.disk, Free: b.disk - used - b.other[i], Logs: used})
			}
		}
	}
}

func (w *world) replicate(p *simPartition, intake []int64) {
	complete := p.target != nil
	for j := range p.replicas {
		r := &p.replicas[j]
		switch {
		case w.brokers[r.Broker].Presence != Up:
			r.Behind = true
		case !r.Adding || !r.Behind:
			r.size, r.Behind = p.size, false
		case p.leader >= 0:
			n := max(min(p.size-r.size, intake[r.Broker]), 0)
			r.size, intake[r.Broker] = r.size+n, intake[r.Broker]-n
			r.Behind = r.size < p.size
		}
		complete = complete && (r.Removing || !r.Behind)
	}
	if complete {
		p.reorder(p.target)
	}
	p.elect()
}

func (p *simPartition) elect() {
	p.leader = kafka.NoNode
	if j := slices.IndexFunc(p.replicas, func(r simReplica) bool { return !r.Behind }); j >= 0 {
		p.leader = p.replicas[j].Broker
	}
}

// reorder ends a reassignment with these replicas.
func (p *simPartition) reorder(ids []int32) {
	var replicas []simReplica
	for _, id := range ids {
		r := p.replicas[slices.IndexFunc(p.replicas, func(r simReplica) bool { return r.Broker == id })]
		r.Adding, r.Removing = false, false
		replicas = append(replicas, r)
	}
	p.replicas, p.target = replicas, nil
	p.elect()
}

func (w *world) cancel(i int) {
	var old []int32
	for _, r := range w.parts[i].replicas {
		if !r.Adding {
			old = append(old, r.Broker)
		}
	}
	w.parts[i].reorder(old)
}

// drift changes every partition's size and rate a little, by up to a part.
func (w *world) drift(part float64) {
	for i := range w.parts {
		p, by := &w.parts[i], 1+part*(2*w.rng.Float64()-1)
		p.size, p.written = int64(float64(p.size)*by), p.written*by
	}
}

// cluster returns what the controller knows.
func (w *world) cluster() Cluster {
	c := Cluster{Mode: w.mode, Partitions: make([]Partition, len(w.parts)), Cancelled: w.users}
	for _, b := range w.brokers {
		c.Brokers = append(c.Brokers, b.Broker)
	}
	replicas, hour := make([]Replica, 0, 4*len(w.parts)), float64(w.now.Unix()%86400)/86400
	for i, p := range w.parts {
		first := len(replicas)
		for _, r := range p.replicas {
			replicas = append(replicas, r.Replica)
		}
		c.Partitions[i] = Partition{At: partitionAt(i), Replicas: replicas[first:], Leader: p.leader, Size: p.size, Written: p.written,
			Served: 3 * p.written * (1 + 0.6*math.Sin(2*math.Pi*(hour+p.swing/8)))}
	}
	return c
}

// step lets time pass, asks the decider, and carries its moves out. It returns the first invariant that is broken.
func (w *world) step(elapsed time.Duration) (Decision, error) {
	w.pass(elapsed)
	c := w.cluster()
	decision := w.decider.Decide(c, w.now)
	w.users = nil
	var honest *model
	if len(decision.Moves) > 0 {
		honest = newModel(&c, 0)
	}
	for _, move := range decision.Moves {
		if err := w.carryOut(move, honest); err != nil {
			return decision, fmt.Errorf("%w: %+v (%s)", err, move, move.Why)
		}
	}
	for _, id := range decision.Filled {
		w.brokers[id].State = Open
	}
	return decision, nil
}

func (w *world) carryOut(move Move, honest *model) error {
	p := &w.parts[move.Index]
	if err := w.check(move, honest); err != nil {
		return err
	}
	switch move.Kind {
	case Cancel:
		w.cancel(move.Index)
	case Lead:
		p.reorder(move.Replicas)
		w.leads++
	case Reassign:
		p.target = move.Replicas
		for j := range p.replicas {
			p.replicas[j].Removing = !slices.Contains(move.Replicas, p.replicas[j].Broker)
		}
		for _, id := range move.Adding {
			in := w.brokers[id].claim(p.size)
			p.replicas = append(p.replicas, simReplica{Replica: Replica{Broker: id, Dir: NoDir, Behind: true, Adding: true}, dir: in})
			if err := w.brokers[id].checkRoom(in, move.Why.Reason); err != nil {
				return err
			}
		}
		w.moved.add(move)
	}
	return nil
}
