package backup

import (
	"math/rand"
	"slices"
	"strconv"
)

// This file is a seeded Kafka with its applications. It takes a random number of steps before each answer, and within an answer.

type kind int

const (
	dataEntry kind = iota
	commitEntry
	abortEntry
)

type entry struct {
	off, epoch int
	kind       kind
	pid        int // 0: no transaction
	key        int
	tombstone  bool
	schema     int
	serial     int // differs for all entries
	cleanedAt  int // when the cleaner first kept this tombstone
	stable     int // the last stable offset after this entry
}

type modelLog struct {
	name             string
	id, epoch, start int
	history          []entry // by offset, with all that was deleted
	removed          map[int]bool
	open             map[int]int // the first offset of each open transaction
	// A deposed leader still answers for an older epoch, with the end that it had.
	deposed                  bool
	deposedEpoch, deposedEnd int
}

// A txn is known to the checks only: with transaction.version 1 no log names it.
type txn struct {
	wrote   map[*modelLog]int // offset of its record
	from    *modelLog         // its input, if any
	group   string
	upTo    int
	commits bool
}

type state int

const (
	idle state = iota
	ongoing
	prepareCommit
	prepareAbort
)

type producer struct {
	pid     int
	state   state
	hidden  bool // its coordinator moves: no broker lists it
	from    *modelLog
	to      func() []*modelLog
	txn     *txn
	slow    int         // when its next marker can arrive
	pending []*modelLog // records to write, then markers; nil stands for __consumer_offsets
}

const deleteRetention = 150

type world struct {
	rnd         *rand.Rand
	now, serial int
	pace        int // steps between two answers, at most
	parts       []*modelLog
	ins         []*modelLog
	producers   []*producer
	txns        []*txn
	offsets     map[string]int // each group reads one partition
	reads       map[string]*modelLog
	late        map[string]int // offsets of completed transactions that the group coordinator has yet to apply; nil but at Kafka 3
	txnEpoch    int            // the leader epochs of __transaction_state, summed
	holdUntil   int
	plainOut    []int // for each offset of in0: how long plain is after that was processed
	sourceSent  bool
}

func (w *world) add(name string) *modelLog {
	w.serial++
	p := &modelLog{name: name, id: w.serial, removed: map[int]bool{}, open: map[int]int{}}
	w.parts = append(w.parts, p)
	return p
}

func (w *world) part(name string) *modelLog {
	return w.parts[slices.IndexFunc(w.parts, func(p *modelLog) bool { return p.name == name })]
}

// newWorld has two transactional feeders, two exactly-once stages (in0 → mid → out, changelog), an at-least-once stage
// (in0 → plain), a source connector with schemas, a table with tombstones, and a topic that loses records or is made anew.
func newWorld(seed int64) *world {
	w := &world{rnd: rand.New(rand.NewSource(seed)), offsets: map[string]int{}, reads: map[string]*modelLog{}}
	w.pace = []int{1, 1, 1, 2, 6}[seed%5]
	for _, name := range []string{"in0", "in1", "mid", "out", "changelog", "plain", "source", "positions", "schemas", "table", "misc"} {
		w.add(name)
	}
	fixed := func(names ...string) func() []*modelLog {
		return func() (all []*modelLog) {
			for _, n := range names {
				all = append(all, w.part(n))
			}
			return all
		}
	}
	w.ins = fixed("in0", "in1")()
	w.producers = []*producer{
		{pid: 1, to: func() []*modelLog {
			return slices.Compact([]*modelLog{w.ins[0], w.ins[w.rnd.Intn(len(w.ins))], w.ins[len(w.ins)-1]})
		}},
		{pid: 4, to: fixed("in0", "in1")},
		{pid: 2, from: w.part("in0"), to: fixed("mid")},
		{pid: 3, from: w.part("mid"), to: fixed("out", "changelog")},
	}
	if seed%4 == 1 { // Kafka 3: no hold, and offsets are applied after the marker is acknowledged
		w.late = map[string]int{}
	}
	w.reads = map[string]*modelLog{"g2": w.part("in0"), "g3": w.part("mid"), "plain": w.part("in0")}
	return w
}

func (w *world) append(p *modelLog, e entry) int {
	w.serial++
	e.off, e.epoch, e.serial = len(p.history), p.epoch, w.serial
	if e.stable = e.off + 1; e.kind != dataEntry {
		delete(p.open, e.pid)
	} else if e.pid != 0 {
		p.open[e.pid] = e.off
	}
	for _, off := range p.open {
		e.stable = min(e.stable, off)
	}
	p.history = append(p.history, e)
	return e.off
}

// stable is the last stable offset of a log.
func stable(log []entry) int {
	if len(log) == 0 {
		return 0
	}
	return log[len(log)-1].stable
}

func (w *world) run(steps int) {
	for range steps {
		w.step()
	}
}

func (w *world) tick() {
	if w.rnd.Intn(150) == 0 { // a pause
		w.run(w.rnd.Intn(120))
	}
	w.run(w.rnd.Intn(w.pace+1) * w.rnd.Intn(2))
}

func (w *world) step() {
	w.now++
	if group := []string{"g2", "g3"}[w.now%2]; w.late[group] > 0 && w.rnd.Intn(6) == 0 {
		w.offsets[group] = w.late[group]
		delete(w.late, group)
	}
	switch n := w.rnd.Intn(1000); {
	case n < 450:
		w.transact(w.producers[w.rnd.Intn(len(w.producers))])
	case n < 520: // at least once: write, and commit later
		if len(w.plainOut) < stable(w.ins[0].history) {
			w.plainOut = append(w.plainOut, w.append(w.part("plain"), entry{})+1)
		}
	case n < 570:
		w.offsets["plain"] = len(w.plainOut)
	case n < 670: // the connector writes a record, and then its position
		if w.sourceSent = !w.sourceSent; w.sourceSent {
			w.append(w.part("source"), entry{schema: len(w.part("schemas").history)})
		} else {
			w.append(w.part("positions"), entry{key: len(w.part("source").history)})
		}
	case n < 690:
		w.append(w.part("schemas"), entry{})
	case n < 760:
		w.append(w.part("table"), entry{key: w.rnd.Intn(6), tombstone: w.rnd.Intn(3) == 0})
	case n < 775:
		w.compact(w.part("table"))
	case n < 800: // Kafka Streams purges its repartition topic
		w.part("mid").start = w.offsets["g3"]
	case n < 870:
		w.append(w.part("misc"), entry{})
	case n < 872: // an unclean election
		p := w.part("misc")
		p.history, p.deposed = slices.Clone(p.history[:max(0, len(p.history)-w.rnd.Intn(4))]), false
		p.epoch++
	case n < 873: // deleted and made anew
		w.serial++
		*w.part("misc") = modelLog{name: "misc", id: w.serial}
	case n < 875 && len(w.ins) < 6:
		w.ins = append(w.ins, w.add("in"+strconv.Itoa(len(w.ins))))
	case n == 876:
		if p := w.parts[w.rnd.Intn(len(w.parts))]; !p.deposed && p.name != "misc" {
			p.deposed, p.deposedEpoch, p.deposedEnd = true, p.epoch, len(p.history)
			p.epoch++
		}
	case n < 950:
		w.parts[w.rnd.Intn(len(w.parts))].deposed = false
	case n < 953:
		w.producers[w.rnd.Intn(len(w.producers))].hidden = true
		w.txnEpoch++
	default:
		w.producers[w.rnd.Intn(len(w.producers))].hidden = false
	}
}

// transact takes one step: a record, the decision, one marker, or the completion.
func (w *world) transact(p *producer) {
	t := p.txn
	switch {
	case p.state == idle && !p.hidden:
		t = &txn{wrote: map[*modelLog]int{}, from: p.from, group: "g" + strconv.Itoa(p.pid)}
		if p.from != nil {
			if t.upTo = stable(p.from.history); t.upTo == w.offsets[t.group] || w.late[t.group] > 0 {
				return
			}
		}
		p.txn, p.state, p.pending = t, ongoing, p.to()
		w.txns = append(w.txns, t)
	case p.state == ongoing && len(p.pending) > 0:
		t.wrote[p.pending[0]] = w.append(p.pending[0], entry{pid: p.pid})
		p.pending = p.pending[1:]
	case p.hidden || p.state == ongoing && w.now < w.holdUntil:
	case p.state == ongoing:
		if p.state, t.commits = prepareAbort, w.rnd.Intn(5) > 0; t.commits {
			p.state = prepareCommit
		}
		for _, part := range w.parts {
			if _, ok := t.wrote[part]; ok {
				p.pending = append(p.pending, part)
			}
		}
		if p.from != nil {
			p.pending = append(p.pending, nil)
		}
		w.rnd.Shuffle(len(p.pending), func(i, j int) { p.pending[i], p.pending[j] = p.pending[j], p.pending[i] })
	case len(p.pending) == 0:
		p.state = idle
	case w.now < p.slow:
	default:
		if w.rnd.Intn(8) == 0 {
			p.slow = w.now + w.rnd.Intn(40)
		}
		switch part := p.pending[0]; {
		case part != nil && t.commits:
			w.append(part, entry{kind: commitEntry, pid: p.pid})
		case part != nil:
			w.append(part, entry{kind: abortEntry, pid: p.pid})
		case t.commits && w.late != nil:
			w.late[t.group] = t.upTo
		case t.commits:
			w.offsets[t.group] = t.upTo
		}
		if w.rnd.Intn(20) > 0 { // or else the marker is sent twice
			p.pending = p.pending[1:]
		}
	}
}

func (w *world) compact(p *modelLog) {
	upTo, last := len(p.history)-1, map[int]int{} // the last record is in the active segment
	for _, e := range p.history[:max(0, upTo)] {
		last[e.key] = e.off
	}
	for i := 0; i < upTo; i++ {
		switch e := &p.history[i]; {
		case last[e.key] != i || e.cleanedAt > 0 && w.now-e.cleanedAt > deleteRetention:
			p.removed[i] = true
		case e.tombstone && e.cleanedAt == 0:
			e.cleanedAt = w.now
		}
	}
}

// What a client can ask.

type incarnation struct{ id, epoch int }

// metadata asks one broker, which may be a deposed leader, or all of them.
func (w *world) metadata(all bool) map[string]incarnation {
	w.tick()
	m := map[string]incarnation{}
	for _, p := range w.parts {
		if m[p.name] = (incarnation{p.id, p.epoch}); p.deposed && !all {
			m[p.name] = incarnation{p.id, p.deposedEpoch}
		}
	}
	return m
}

// log is what the leader of an epoch has. Like ListOffsets, it goes by the topic's name.
func (w *world) log(name string, epoch int) (log []entry, ok bool) {
	p := w.part(name)
	if p.deposed && epoch == p.deposedEpoch {
		return p.history[:p.deposedEnd], true
	}
	return p.history, epoch == p.epoch
}

// probe asks each coordinator for an id that does not exist, and reports whether all have loaded their state.
func (w *world) probe() bool {
	w.tick()
	return !slices.ContainsFunc(w.producers, func(p *producer) bool { return p.hidden })
}

func (w *world) listTransactions() map[int]state {
	list := map[int]state{}
	for _, p := range w.producers {
		if w.tick(); !p.hidden {
			list[p.pid] = p.state
		}
	}
	return list
}

// offsetFetch also says whether require_stable would have given UNSTABLE_OFFSET_COMMIT.
func (w *world) offsetFetch() (offsets map[string]int, unstable bool) {
	offsets = map[string]int{}
	for _, group := range []string{"g2", "g3", "plain"} {
		w.tick()
		offsets[group], unstable = w.offsets[group], unstable || w.late[group] > 0
	}
	return offsets, unstable
}

// hold delays decisions, and returns when no commit is under way. It may end early: no rule relies on it.
func (w *world) hold() {
	w.holdUntil = w.now + w.rnd.Intn(200)
	for w.now < w.holdUntil && slices.ContainsFunc(w.producers, func(p *producer) bool { return p.state == prepareCommit }) {
		w.step()
	}
}
