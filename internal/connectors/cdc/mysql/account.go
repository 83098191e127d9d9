package mysql

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
)

// pendingTables has the captured tables of a catalog listing whose origin is not known yet. They join the captured tables when the stream
// reaches mark, unless the binlog before it shows where they come from. They are not stored, since the next session finds them again.
type pendingTables struct {
	tables []relation
	mark   binlog.Position // the end of the log after the listing
	// gone matches the tables that the stream has forgotten since the next listing began. That listing may still have them.
	gone []func(tableHash) bool
}

// adopt updates the position for the current include and exclude lists. captured has the tables of the catalog that these lists select.
func (p *position) adopt(current lists, captured []relation) {
	visible := tableSet{}.with(captured...)
	switch {
	case p.Lists == nil:
		p.accounted = visible
	case *p.Lists != current: // a hash does not tell whether a hidden table has left the lists, so it leaves too
		p.accounted = tableSet{}.with(slices.DeleteFunc(slices.Clone(captured), func(r relation) bool { return !p.accounted.has(r) })...)
		p.FormerLists = cmp.Or(p.FormerLists, p.Lists)
		p.Partial = nil // they count the rows of other tables, so their transactions are repeated
		for i := range p.Prepared {
			p.Prepared[i].Empty = false
		}
	}
	p.Lists = &current
	p.Divergences = slices.DeleteFunc(p.Divergences, func(d divergence) bool { return !visible.has(d.Table) && !p.accounted.has(d.Table) })
}

// observe makes those captured tables of a listing pending that the position does not account for yet.
func (s *stream) observe(captured []relation, mark binlog.Position) error {
	s.pending = pendingTables{mark: mark, tables: slices.DeleteFunc(slices.Clone(captured), func(r relation) bool {
		return s.accounted.has(r) || slices.ContainsFunc(s.pending.gone, func(is func(tableHash) bool) bool { return is(r.hash()) })
	})}
	if len(s.pending.tables) == 0 {
		s.FormerLists = nil
	}
	return s.joinPending()
}

// joinPending adds the pending tables to the captured ones if the stream has reached their mark.
func (s *stream) joinPending() error {
	if len(s.pending.tables) == 0 || s.mode.Streams && s.read.Compare(s.pending.mark) < 0 {
		return nil
	}
	return s.ifItFits(func() error {
		s.holdUnannounced(s.pending.tables)
		s.FormerLists = nil
		return s.join(s.pending.tables)
	})
}

// join plans the snapshots of tables that have become captured, and may have rows.
func (s *stream) join(tables []relation) error {
	if len(tables) == 0 {
		return nil
	}
	jobs, err := jobsFor(s.config, tables)
	if !s.mode.Copies {
		jobs = nil
	}
	if rest := withoutJobs(tables, jobs); len(rest) > 0 {
		// Verdict: setting snapshot.mode: The user has chosen which tables get a snapshot, and what follows a gap.
		s.outside.Warn("tables were added to the capture, but snapshot.mode or snapshot.include.collection.list excludes their "+
			"snapshot: their topics may lack earlier changes", "tables", capture.Names(rest))
	}
	jobs = slices.DeleteFunc(jobs, func(j job) bool { return s.Withholds(j.Table) })
	s.Snapshot = capture.Enqueue(s.Snapshot, jobs...)
	for _, r := range tables {
		resent := capture.Resnapshots(s.config, s.mode, r.String()) && !s.IsHeld(r) && !s.HasDivergence(r, capture.ExposedColumn)
		err = cmp.Or(err, s.succeed(r, resent))
	}
	s.account(tables...)
	return err
}

// givesUp reports whether a job that has failed is needless. The server also denies the name of no table, such as the temporary one of a
// swap, and that job would hold up all others. A table that is not accounted for joins when a listing shows it.
func (s *stream) givesUp(j job, err error) bool {
	return errorNumber(err) == tableDenied && s.mode.Copies && !s.accounted.has(j.Table)
}

func (s *stream) account(tables ...relation) {
	s.accounted = s.accounted.with(tables...)
	s.pending.tables = slices.DeleteFunc(s.pending.tables, s.accounted.has)
}

func (s *stream) forget(is func(tableHash) bool) {
	s.accounted = s.accounted.without(is)
	if len(s.pending.tables) == 0 { // otherwise no listing is under way
		s.pending.gone = append(s.pending.gone, is)
	}
	s.pending.tables = slices.DeleteFunc(s.pending.tables, func(r relation) bool { return is(r.hash()) })
}

// conditional matches each CREATE TABLE IF NOT EXISTS, whatever comments it has. MySQL logs that for a table that has rows too.
var conditional = regexp.MustCompile(`(?is)IF\b.*NOT\b.*EXISTS\b`)

// created takes the CREATE TABLE of a captured table.
func (s *stream) created(e *binlog.Event, r relation, unlogged bool) error {
	if s.Retired.Has(r.hash().short()) {
		if err := s.noteSuccessor(r); err != nil {
			return err
		}
	}
	if !s.server.mariaDB && conditional.Match(e.SQL) {
		if !s.accounted.has(r) {
			s.Announced = s.Announced.With(r.hash().short())
			s.holdCopies(r)
		}
		return s.succeed(r, !s.frame.SkipsInsertions())
	}
	return s.ifItFits(func() error {
		s.account(r)
		s.releaseTable(r)
		s.Divergences = slices.DeleteFunc(s.Divergences, func(d divergence) bool { return d.Table == r && d.Cause == capture.HeldTable })
		s.holdCopies(r)
		return s.succeed(r, !unlogged && !s.frame.SkipsInsertions())
	})
}

// renamed takes the renames of a statement. A table that a migration swaps stays as it is, accounted for or not.
func (s *stream) renamed(e *binlog.Event, renames []statement.Rename) error {
	left, arrived := moves(renames)
	s.abandon(e, left...)
	for i, r := range arrived {
		if !s.captures(r) {
			continue
		}
		if err := s.noteRenamedTable(r, left[i]); err != nil {
			return err
		}
	}
	err := s.join(slices.DeleteFunc(arrived, func(r relation) bool { return !s.captures(r) }))
	for _, r := range renames {
		if r.From == r.To {
			continue
		}
		if !swapped(renames, r.From) {
			s.forget(relationOf(r.From).hash().is)
		}
		if to := relationOf(r.To); !swapped(renames, r.To) && s.captures(to) {
			s.account(to)
		} else if s.captures(to) { // the tool's ALTER TABLE has named another table
			err = cmp.Or(err, s.noteSuccessor(to))
			s.divergedBy(to, capture.AlteredRows, s.swap(e, relationOf(r.From), to))
			s.resnapshot(to)
		}
	}
	return err
}
