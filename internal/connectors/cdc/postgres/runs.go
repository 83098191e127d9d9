package postgres

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/values/envelope"
)

// transactionID names a transaction of the log.
type transactionID struct {
	xid    uint32
	commit lsn // where its commit begins
}

// pgSnapshot says which transactions are visible to a query, like PostgreSQL's type pg_snapshot.
type pgSnapshot struct {
	Xmax    uint32   `json:"xmax"` // this one and later ones had not ended
	Running []uint32 `json:"running,omitempty"`
	// Replayed is set on a standby, whose pg_snapshot lists no running transactions. A standby makes transactions visible in the order
	// of the log, so the query sees all that commit before this LSN. It may see a few more.
	Replayed lsn `json:"replayed,omitempty"`
}

// sees compares modulo 2³², as the server does. A slot keeps the transactions that it has yet to send within 2³¹ of the newest.
func (v pgSnapshot) sees(x transactionID) bool {
	if v.Replayed != 0 {
		return x.commit < v.Replayed
	}
	return int32(x.xid-v.Xmax) < 0 && !slices.Contains(v.Running, x.xid)
}

func (v pgSnapshot) seesAll(all []transactionID) bool {
	return !slices.ContainsFunc(all, func(x transactionID) bool { return !v.sees(x) })
}

// runs records which transaction (a "run") of a snapshot has read which keys, so that the stream leaves out the changes that the snapshot
// already has. A "view" is the MVCC snapshot of a run.
//
//	slot created ─┬──────────── the log, kept by the slot ────────────▸
//	 run 0        │ view 0   keys up to 4711
//	 run 1        │          view 1   keys up to 9000
//	 run 2        │                   view 2   the other keys
//
// A change is left out if the view of its key sees it. To decide by an older view, or by none, is always safe: the key's last changes
// are written once more, in order. To decide by a newer view than that of a written row would lose the row's deletion.
type runs struct {
	Views  []pgSnapshot      `json:"views,omitempty"`
	Tables map[uint32]ranges `json:"tables,omitempty"`
	// Whole has, by run and sorted, the tables for which a single view covers all keys. They are not in Tables, which takes six times the space.
	Whole map[int][]uint32 `json:"whole,omitempty"`
	// End lies after the commit of each transaction that a view sees.
	End lsn `json:"end,omitempty"`
	// Open is false once Kafka may have rows that no range accounts for. Later runs are not recorded then.
	Open bool `json:"open,omitempty"`
}

// ranges are the parts of one table, in the order of their keys and of their runs.
type ranges struct {
	Order string `json:"order,omitempty"`
	Parts []part `json:"parts"`
}

type part struct {
	Run  int      `json:"run"`
	Last []string `json:"last,omitempty"` // nil: all further keys
}

func (r *runs) valid() bool {
	for run := range r.Whole {
		if run < 0 || run >= len(r.Views) {
			return false
		}
	}
	for _, table := range r.Tables {
		if len(table.Parts) == 0 || slices.ContainsFunc(table.Parts, func(p part) bool { return p.Run < 0 || p.Run >= len(r.Views) }) {
			return false
		}
	}
	return true
}

// begin notes a new run.
func (r *runs) begin(v pgSnapshot, end lsn) {
	if r.Open {
		r.Views, r.End = append(r.Views, v), end
	}
}

// enter notes that the current run reads a table: its keys after a given one, or all of them if that is nil.
func (r *runs) enter(t *table, after []string) {
	if _, whole := r.wholeRun(t.oid); whole || !r.Open {
		return
	}
	if r.Tables == nil {
		r.Tables = map[uint32]ranges{}
	}
	own, again := r.Tables[t.oid]
	switch {
	case !again:
		r.compact()
		own = ranges{t.order, []part{{Run: len(r.Views) - 1}}}
	case after != nil && t.compare != nil && own.Order == t.order:
		own.Parts[len(own.Parts)-1].Last = after
		own.Parts = append(own.Parts, part{Run: len(r.Views) - 1})
	default: // the oldest view holds for all keys from now on
		own = ranges{Parts: []part{{Run: own.Parts[0].Run}}}
	}
	r.Tables[t.oid] = own
}

// compact moves the tables of one part to Whole.
func (r *runs) compact() {
	if r.Whole == nil {
		r.Whole = map[int][]uint32{}
	}
	for oid, own := range r.Tables {
		if len(own.Parts) == 1 {
			run := own.Parts[0].Run
			at, _ := slices.BinarySearch(r.Whole[run], oid)
			r.Whole[run] = slices.Insert(r.Whole[run], at, oid)
			delete(r.Tables, oid)
		}
	}
}

func (r *runs) wholeRun(oid uint32) (run int, found bool) {
	for run, tables := range r.Whole {
		if _, found := slices.BinarySearch(tables, oid); found {
			return run, true
		}
	}
	return 0, false
}

// forget makes the stream write all further changes of a table.
func (r *runs) forget(oid uint32) {
	delete(r.Tables, oid)
	if run, whole := r.wholeRun(oid); whole {
		r.Whole[run] = slices.DeleteFunc(r.Whole[run], func(other uint32) bool { return other == oid })
	}
}

// has reports whether the snapshot has the change that a transaction made to a row, or to all rows if row is nil.
func (r *runs) has(t *table, row []envelope.Cell, x transactionID) bool {
	own, copied := r.Tables[t.oid]
	if !copied {
		run, whole := r.wholeRun(t.oid)
		return whole && r.Views[run].sees(x)
	}
	at := 0
	if len(own.Parts) > 1 && row != nil && t.compare != nil && own.Order == t.order {
		key := t.keyOf(row)
		for at < len(own.Parts)-1 && t.compare.keys(key, own.Parts[at].Last) > 0 {
			at++
		}
	}
	return r.Views[own.Parts[at].Run].sees(x)
}

// ordering compares the text of keys as the server compares their values, column by column.
type ordering []func(a, b string) int

func (o ordering) keys(a, b []string) int {
	for i := range min(len(o), len(a), len(b)) {
		if c := o[i](a[i], b[i]); c != 0 {
			return c
		}
	}
	return 0
}

func compareIntegers(a, b string) int {
	x, _ := strconv.ParseInt(a, 10, 64)
	y, _ := strconv.ParseInt(b, 10, 64)
	return cmp.Compare(x, y)
}

// compareTimes is for dates and timestamps in ISO style and UTC. After the year, their text sorts as their values do.
func compareTimes(a, b string) int {
	split := func(text string) (year int, rest string) {
		digits, rest, _ := strings.Cut(text, "-")
		year, _ = strconv.Atoi(digits)
		switch {
		case text == "infinity":
			year = 1 << 30
		case text == "-infinity":
			year = -1 << 30
		case strings.HasSuffix(text, " BC"):
			year = -year
		}
		return year, rest
	}
	yearA, restA := split(a)
	yearB, restB := split(b)
	return cmp.Or(cmp.Compare(yearA, yearB), strings.Compare(restA, restB))
}
