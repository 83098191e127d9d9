package mysql

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// contents has the value of each key of shop.t. No value is used twice.
type contents map[int]int

// past is what an application has done to shop.t.
type past struct {
	*rand.Rand
	transactions [][]string
	states       []contents // before each transaction, and after the last
	changes      []string   // the records that the log must give
	value        int
}

// work is what a transaction has done so far.
type work struct {
	rows    contents
	changes []string
}

func (w work) clone() work { return work{maps.Clone(w.rows), slices.Clone(w.changes)} }

// write changes one of the keys that are even, or one of those that are odd.
func (p *past) write(w *work, parity int) string {
	p.value++
	id, other := 2*p.IntN(6)+parity, 2*p.IntN(6)+parity
	old, row := fmt.Sprint(id, "=", w.rows[id]), fmt.Sprint(id, "=", p.value)
	switch dice := p.IntN(4); {
	case w.rows[id] == 0:
		old, w.rows[id], w.changes = "-", p.value, append(w.changes, "c "+row)
	case dice == 0:
		row, w.changes = "-", append(w.changes, "d "+old)
		delete(w.rows, id)
	case dice == 1 && w.rows[other] == 0:
		row = fmt.Sprint(other, "=", p.value)
		w.rows[other], w.changes = p.value, append(w.changes, "d "+old, "c "+row)
		delete(w.rows, id)
	default:
		w.rows[id], w.changes = p.value, append(w.changes, "u "+row)
	}
	return "t " + old + " " + row
}

// statements returns the inside of a transaction.
func (p *past) statements(parity int) (lines []string, w work) {
	w.rows = maps.Clone(p.states[len(p.states)-1])
	var saved []work
	for range 1 + p.IntN(8) {
		switch dice := p.IntN(6); {
		case dice == 0:
			lines, saved = append(lines, fmt.Sprint("SAVEPOINT s", len(saved))), append(saved, w.clone())
		case dice == 1 && len(saved) > 0:
			to := p.IntN(len(saved))
			lines, w, saved = append(lines, fmt.Sprint("ROLLBACK TO s", to)), saved[to].clone(), saved[:to+1]
		default:
			lines = append(lines, p.write(&w, parity))
		}
	}
	return lines, w
}

// finish adds a transaction. Unless w is nil, it commits that work on the keys of a parity.
func (p *past) finish(w *work, parity int, lines ...string) {
	state := maps.Clone(p.states[len(p.states)-1])
	if w != nil {
		maps.DeleteFunc(state, func(id, _ int) bool { return id%2 == parity })
		maps.DeleteFunc(w.rows, func(id, _ int) bool { return id%2 != parity })
		maps.Copy(state, w.rows)
		p.changes = append(p.changes, w.changes...)
	}
	p.transactions, p.states = append(p.transactions, lines), append(p.states, state)
}

// newPast makes transactions. Those of XA have the odd keys, which stands for their locks, and all have the same XID.
func newPast(r *rand.Rand) *past {
	const xid = "X'61',X'',1"
	p := &past{Rand: r, states: []contents{{}}, value: 100}
	for id := range 10 {
		p.states[0][id] = id + 1
	}
	var pending *work
	for range 10 {
		switch dice := r.IntN(20); {
		case dice < 6 && pending == nil:
			lines, w := p.statements(1)
			pending = &w
			p.finish(nil, 0, slices.Concat([]string{"XA START " + xid}, lines, []string{"XA END " + xid, "PREPARE"})...)
		case dice < 2:
			pending = nil
			p.finish(nil, 0, "XA ROLLBACK "+xid)
		case dice < 9 && pending != nil:
			p.finish(pending, 1, "XA COMMIT "+xid)
			pending = nil
		case dice == 9 && pending == nil:
			p.finish(&work{changes: []string{"t"}}, 0, "TRUNCATE t")
			clear(p.states[len(p.states)-1])
		case dice == 10:
			p.finish(nil, 0, "ALTER TABLE t COMMENT 'x'")
		default:
			lines, w := p.statements(0)
			p.finish(&w, 0, slices.Concat([]string{"BEGIN"}, lines, []string{"COMMIT"})...)
		}
	}
	return p
}

// paperServer has logged a past. ends has the end of its log in each state.
type paperServer struct {
	*paperLog
	ends []binlog.Position
}

func (p *past) on(s server) paperServer {
	l := newPaperLog(s, 1+p.IntN(3))
	ends := []binlog.Position{l.end}
	for i, lines := range p.transactions {
		if p.IntN(4) == 0 {
			l.rotate()
		}
		l.log(i+1, lines...)
		ends = append(ends, l.end)
	}
	return paperServer{l, ends}
}

// moment is what survives a task. Queries see fewer transactions than the server has logged and sent.
type moment struct {
	offset          connect.Fields
	topic           []string
	logged, visible int
}

// trial is one task, whose steps take turns with those of the server and of the copier.
type trial struct {
	*bench
	past            *past
	ends            []binlog.Position
	logged, visible int

	reading *window
	last    int // the last key that the copier has read
	chunks  []*chunk
}

// resume runs a task from a moment to the end, and returns a moment for each position that it could have handed over.
func (p *past) resume(c connect.Config, s paperServer, from moment) (moments []moment) {
	t := &trial{bench: newBench(c, s.paperLog, from.offset), past: p, ends: s.ends, logged: from.logged, visible: from.visible}
	t.topic, t.horizon, t.limit = slices.Clone(from.topic), s.ends[from.logged], []int{0, 1200, heldBytes}[p.IntN(3)]
	t.handed = func() {
		m := moment{t.offset(), t.topic, t.logged, t.visible}
		if n := len(moments) - 1; n < 0 || len(m.topic) > len(moments[n].topic) || !maps.Equal(m.offset, moments[n].offset) {
			moments = append(moments, m)
		}
	}
	if t.Log.Server != s.server.id {
		t.leaveFile()
	}
	events := s.from(t.at)
	if gtids := t.resumeAfter(); gtids != nil {
		events = s.after(gtids)
	}
	for steps := 0; len(events) > 0 || t.queue() != nil; steps++ {
		switch dice := p.IntN(20); {
		case steps > 100_000:
			panic("the task stands still")
		case dice < 2:
			t.logged = min(t.logged+1, len(p.transactions))
		case dice < 4:
			t.visible = min(t.visible+1, t.logged)
		case dice < 8:
			t.copyStep()
		case len(events) > 0 && endOf(&events[0]).Compare(s.ends[t.logged]) <= 0:
			sure(0, t.give(events[0]))
			events = events[1:]
		}
	}
	return moments
}

func (t *trial) copyStep() {
	w := t.currentWindow(t.horizon)
	if w != t.reading {
		t.reading, t.chunks, t.last = w, nil, -1
		if w != nil && w.job.After != nil {
			t.last = sure(strconv.Atoi(w.job.After[0]))
		}
	}
	switch {
	case w == nil:
	case t.past.IntN(20) == 0:
		t.window = nil
	case len(t.chunks) > 0 && t.due(t.chunks[0]):
		sure(t.merge(t.chunks[0]))
		t.chunks = t.chunks[1:]
		sure(0, t.flush())
	case len(t.chunks) < 3 && t.sees(w.fence):
		t.readChunk()
	}
}

func (t *trial) sees(f fence) bool {
	if f.gtids != nil && !t.server.mariaDB {
		return !f.gtids.Has(binlog.GTID{Source: sourceUUID, Number: uint64(t.visible + 1)})
	}
	return t.ends[t.visible].Compare(f.at) >= 0
}

func (t *trial) readChunk() {
	c, rows := &chunk{definition: sure(t.definition(t.reading.job.Table, nil)), mark: t.ends[t.logged]}, t.past.states[t.visible]
	for _, id := range slices.Sorted(maps.Keys(rows)) {
		if id > t.last && len(c.rows) < 2 {
			c.add([][]byte{fmt.Append(nil, id), fmt.Append(nil, rows[id])})
			c.after, t.last = []string{strconv.Itoa(id)}, id
		}
	}
	c.last, t.chunks = len(c.rows) < 2, append(t.chunks, c)
}

// classifyError checks that a topic has each change once and in order, that each copied row is current at its place, and that none is missing.
func (p *past) classifyError(topic []string) error {
	table, sink := maps.Clone(p.states[0]), contents{}
	var changes []string
	for _, line := range topic {
		var op string
		var id, value int
		_, _ = fmt.Sscanf(line, "%s %d=%d", &op, &id, &value) // a truncation has no row
		switch op {
		case "r":
			sink[id] = value
			if table[id] != value {
				return fmt.Errorf("the record %q comes when the value is %d", line, table[id])
			}
			continue
		case "t":
			table, sink = contents{}, contents{}
		case "d":
			delete(table, id)
			delete(sink, id)
		default:
			table[id], sink[id] = value, value
		}
		changes = append(changes, line)
	}
	if want := p.states[len(p.states)-1]; !slices.Equal(changes, p.changes) || !maps.Equal(sink, want) {
		return fmt.Errorf("want the changes %q and the rows %v", p.changes, want)
	}
	return nil
}

// A task begins at every position that another has handed over, with GTIDs also on a replica, and a third at one of its positions.
func TestRestartsAndFailoversAtEveryPosition(t *testing.T) {
	c, seeds := benchConfig(), testrun.Size[uint64](12, 45)
	if testrun.Long() {
		seeds = 600
	}
	for seed := range seeds {
		p := newPast(rand.New(rand.NewPCG(seed, 0)))
		s := server{id: 1, mariaDB: seed%3 == 0, gtids: seed%3 < 2}
		servers := []paperServer{p.on(s)}
		first := position{at: servers[0].ends[0]}
		first.Snapshot = []job{{Table: relation{"shop", "t"}}}
		s.id++
		if s.gtids {
			servers, first.gtids = append(servers, p.on(s)), &binlog.GTIDSet{}
		}
		run := func(from moment) []moment {
			moments := p.resume(c, servers[p.IntN(len(servers))], from)
			topic := moments[len(moments)-1].topic
			if err := p.classifyError(topic); err != nil {
				t.Fatalf("seed %d, from %s: %v\nlog:   %q\ntopic: %q", seed, from.offset.JSON(), err, p.transactions, topic)
			}
			return moments
		}
		for _, m := range run(moment{offset: first.fields()}) {
			later := run(m)
			run(later[p.IntN(len(later))])
		}
	}
}
