package jdbc

import (
	"errors"
	"maps"
	"slices"
	"time"
)

const (
	// startMargin is how old a time must be before the source reads it. PostgreSQL takes the time of now() just before it lists the transaction.
	startMargin = 100 * time.Millisecond

	firstWarning, laterWarnings = 5 * time.Second, time.Minute
)

// transaction is an open transaction of another session.
type transaction struct {
	ID        string // unique while the server runs
	Owner     string // for the log
	Successor bool   // it may continue another entry: a prepared transaction continues a session's, and in MySQL a transaction a statement
	Relevant  bool   // it may have taken an id or a time for a row
}

// fence holds back the rows up to a bound until the transactions that were open when the bound was read have ended. See the package comment.
type fence struct {
	bound         position
	began, warnAt time.Time
	awaited       map[string]transaction // nil before the first list
	nextXID       int64                  // where locks can't be seen: the first transaction id that is not awaited; 0 before the first list
}

func newFence(bound position, now time.Time) *fence {
	return &fence{bound: bound, began: now, warnAt: now.Add(firstWarning)}
}

// blockers takes the transactions that are open now, and returns those that the fence still waits for. Later transactions don't count, so a
// busy database cannot block the source forever.
func (f *fence) blockers(open []transaction) (out []transaction) {
	first := f.awaited == nil
	before := f.awaited
	f.awaited = map[string]transaction{}
	for _, t := range open {
		if _, awaited := before[t.ID]; awaited || first && t.Relevant {
			f.awaited[t.ID] = t
			delete(before, t.ID)
		}
	}
	// An entry can end without a commit, as by PREPARE TRANSACTION, and nothing links it to its heir. So any heir may continue it.
	ended := slices.ContainsFunc(slices.Collect(maps.Values(before)), func(t transaction) bool { return !t.Successor })
	for _, t := range open {
		if t.Successor && ended {
			f.awaited[t.ID] = t
		}
		if _, awaited := f.awaited[t.ID]; awaited {
			out = append(out, t)
		}
	}
	return out
}

// passFence reports whether the rows up to the bound of a table's fence may be read.
func (s *source) passFence(t *table) (bool, error) {
	f, now := t.fence, time.Now()
	waited, limit := now.Sub(f.began), maxWait.Get(s.c)
	all, open, err := s.db.blockers(t)
	if errors.Is(err, errNotYet) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	maps.DeleteFunc(s.abandoned, func(id string, _ bool) bool {
		return !slices.ContainsFunc(all, func(o transaction) bool { return o.ID == id })
	})
	open = slices.DeleteFunc(open, func(o transaction) bool { return s.abandoned[o.ID] })
	switch {
	case len(open) == 0:
		return true, nil
	case limit > 0 && waited >= limit:
		for _, o := range open {
			s.abandoned[o.ID] = true
			// Verdict: setting transaction.wait.max.ms: The default waits for the transaction.
			s.warn(t, "a transaction in the source database has been open for longer than transaction.wait.max.ms. The connector no "+
				"longer waits for the transaction, so the rows that it commits may be missed", "transaction", o.Owner)
		}
		return true, nil
	case !now.Before(f.warnAt):
		f.warnAt = now.Add(laterWarnings)
		// Verdict: harmless.
		s.warn(t, "new rows are held back by an open transaction in the source database, which may still commit earlier rows (lower "+
			"ids or timestamps); end it, or set transaction.wait.max.ms",
			"transaction", open[0].Owner, "others", len(open)-1, "waited", waited.Round(time.Second))
	}
	t.next = now.Add(min(waited/8, 5*time.Second))
	return false, nil
}
