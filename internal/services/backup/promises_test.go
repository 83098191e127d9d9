package backup

import (
	"cmp"
	"maps"
	"slices"
)

// restored is a point as it was read from the store.
type restored struct {
	exact   bool
	cuts    map[string]restoredLog
	offsets map[string]int
}

type restoredLog struct {
	start, end int
	entries    []entry
	truth      []entry // the source's log when the end was read
	stale      bool    // the point warns that deleted keys may return
}

// brokenPromise names the first promise that a point breaks. Open transactions count as aborted, as after a promotion.
func brokenPromise(w *world, p *restored) string {
	if broken := brokenLog(p); broken != "" {
		return broken
	}
	return cmp.Or(brokenTransaction(w, p), brokenPosition(w, p))
}

func brokenLog(p *restored) string {
	for _, name := range slices.Sorted(maps.Keys(p.cuts)) {
		c := p.cuts[name]
		got := c.entries
		for _, e := range got {
			if e.off >= len(c.truth) || c.truth[e.off].serial != e.serial {
				return "another record at an offset"
			}
		}
		if name != "table" && len(got) != max(0, c.end-c.start) {
			return "records are missing"
		}
		if name == "table" && !c.stale {
			have, want := table(got), table(c.truth[:c.end])
			for key := range 6 {
				if want[key] == 0 && have[key] != 0 {
					return "a deleted key is back"
				} else if want[key] != have[key] {
					return "a key is lost or old"
				}
			}
		}
	}
	return ""
}

func brokenTransaction(w *world, p *restored) string {
	end := func(part *modelLog) int { return p.cuts[part.name].end }
	committed := func(t *txn, part *modelLog) bool { // within the restored log
		off := t.wrote[part]
		for _, e := range part.history[min(off, end(part)):end(part)] {
			if e.pid == part.history[off].pid && e.kind != dataEntry {
				return e.kind == commitEntry
			}
		}
		return false
	}
	for _, t := range w.txns {
		n := 0
		for part := range t.wrote {
			if committed(t, part) {
				n++
			}
		}
		done := t.from != nil && t.commits && p.offsets[t.group] >= t.upTo
		switch {
		case done && n < len(t.wrote):
			return "offset committed, output lost"
		case p.exact && n > 0 && n < len(t.wrote):
			return "part of a transaction"
		case p.exact && n > 0 && t.from != nil && !done:
			return "output kept, input read again"
		}
		for group, part := range w.reads {
			if off, ok := t.wrote[part]; ok && t.commits && off < p.offsets[group] && !committed(t, part) {
				return "a group has read what is aborted"
			}
		}
	}
	return ""
}

func brokenPosition(w *world, p *restored) string {
	for _, group := range []string{"g2", "g3", "plain"} {
		if c := p.cuts[w.reads[group].name]; p.offsets[group] > c.end {
			return "offset beyond the end"
		} else if p.offsets[group] < c.start {
			return "unread records are purged"
		}
	}
	if n := p.offsets["plain"]; n > 0 && w.plainOut[n-1] > p.cuts["plain"].end {
		return "offset committed, output lost"
	}
	last := func(name string) (e entry) {
		if c := p.cuts[name]; c.end > 0 {
			e = c.truth[c.end-1]
		}
		return e
	}
	if last("positions").key > p.cuts["source"].end {
		return "a connector skips records"
	}
	if last("source").schema > p.cuts["schemas"].end {
		return "a record without its schema"
	}
	return ""
}

func table(log []entry) map[int]int {
	values := map[int]int{}
	for _, e := range log {
		if values[e.key] = e.serial; e.tombstone {
			delete(values, e.key)
		}
	}
	return values
}
