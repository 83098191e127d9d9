package mysql

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
)

// This file finds the tables that arrive by a detach, or by a rename from a name that was not captured: see capture.Snapshots.Hold.

func (s *stream) holdTable(r relation)    { s.Hold(r, r.hash().short()) }
func (s *stream) releaseTable(r relation) { s.Release(r, r.hash().short()) }

// noteHolds must be called for each statement, because a hold also follows its table through names that are not captured.
func (s *stream) noteHolds(st statement.Statement) error {
	switch st.Kind {
	case statement.DropTable:
		s.ForgetHeld(func(r relation) bool {
			return slices.Contains(st.Tables, statement.Name{Database: r.Database, Table: r.Name})
		})
	case statement.DropDatabase:
		s.ForgetHeld(func(r relation) bool { return r.Database == st.Database })
	}
	if st.Move != statement.NoMove {
		if err := s.noteMove(st.Move, relationOf(st.Tables[0]), relationOf(st.Partner)); err != nil {
			return err
		}
	}
	silenced := s.Silenced // a tool for migrations swaps a table with its copy in one statement
	for i, r := range st.Renames {
		from, to := relationOf(r.From), relationOf(r.To)
		if from == to {
			continue
		}
		vacated := slices.ContainsFunc(st.Renames[:i], func(earlier statement.Rename) bool { return earlier.From == r.To })
		wasHeld := s.HeldNames.Has(to.hash().short())
		migrates := r.Migrates() || from.isTruncatedCopyOf(to)
		inherited := migrates && (wasHeld || s.frame.ExcludesTable(to.Database, to.Name) || from.mayBeTruncated()) // see holdCopies
		if s.IsHeld(from) && !inherited || !s.captures(from) && s.arrivesHeld(to, vacated) || wasHeld && migrates {
			s.holdTable(to)
			if s.isHidden(from) && !inherited || migrates && slices.Contains(silenced, to) {
				s.Silence(to)
			}
		} else {
			s.releaseTable(to)
		}
		s.ForgetHeld(func(held relation) bool { return held == from })
		s.Divergences = slices.DeleteFunc(s.Divergences, func(d divergence) bool {
			return d.Cause == capture.HeldTable && (d.Table == from || d.Table == to && !(s.IsHeld(to) && s.captures(to)))
		})
	}
	return nil
}

// isHidden reports whether the user has excluded a table, under this name or a former one.
func (s *stream) isHidden(r relation) bool {
	return s.frame.ExcludesTable(r.Database, r.Name) || s.IsSilenced(r)
}

// holdCopies holds and silences the tables into which gh-ost or pt-online-schema-change copies the rows of an excluded or held table.
// It is called for tables that position.accounted lacks, so that a snapshot releases a user's table that merely has such a name.
// A truncated name does not tell which settings match the original, so it counts if anything is hidden.
func (s *stream) holdCopies(tables ...relation) {
	withheld := func(r relation) bool { return s.isHidden(r) || s.IsHeld(r) }
	for _, r := range tables {
		unknown := r.mayBeTruncated() && (s.frame.Excludes() || len(s.Held) > 0)
		if (unknown || slices.ContainsFunc(r.possibleOriginals(), withheld)) && !capture.SpellsOut(s.config, r.String()) {
			s.holdTable(r)
			s.Silence(r)
		}
	}
}

// possibleOriginals returns the tables that a tool for migrations may have named this one after. The tools add one underscore or
// several, and the table's own name may begin with one.
func (r relation) possibleOriginals() (all []relation) {
	if !shadow.MatchString(r.Name) {
		return nil
	}
	name := r.Name[:strings.LastIndexByte(r.Name, '_')]
	for strings.HasPrefix(name, "_") {
		name = name[1:]
		all = append(all, relation{r.Database, name}, relation{r.Database, cutoverTime.ReplaceAllString(name, "")})
	}
	return all
}

// mayBeTruncated reports whether a tool for migrations may have truncated the name of a copy to MySQL's limit. gh-ost shortens the table's name
// and keeps its suffix, and pt-online-schema-change truncates the end.
func (r relation) mayBeTruncated() bool {
	const limit = 64
	return strings.HasPrefix(r.Name, "_") && (len(r.Name) == limit || utf8.RuneCountInString(r.Name) == limit)
}

// isTruncatedCopyOf reports whether a name is what such a tool leaves of the name of its copy of a table.
func (r relation) isTruncatedCopyOf(table relation) bool {
	stem := strings.TrimLeft(strings.TrimSuffix(r.Name, "_gho"), "_")
	return r.mayBeTruncated() && r.Database == table.Database && strings.HasPrefix(strings.TrimLeft(table.Name, "_")+"_new", stem)
}

// cutoverTime matches what gh-ost's --timestamp-old-table adds to a name.
var cutoverTime = regexp.MustCompile(`_\d{14}$`)

// arrivesHeld reports whether a table that gets a name by a rename or a detach is held. vacated says that the same statement has renamed
// the table which had that name.
func (s *stream) arrivesHeld(r relation, vacated bool) bool {
	name := r.hash().short()
	replaces := (vacated || s.Retired.Has(name)) && !s.HeldNames.Has(name)
	return s.captures(r) && !replaces && !capture.SpellsOut(s.config, r.String())
}

// noteMove holds a detached partition, and a table that gets the rows of a held, excluded or masked one.
func (s *stream) noteMove(move statement.Move, partitioned, partner relation) error {
	holdsPartitioned := move != statement.Detach && s.IsHeld(partner)
	holdsPartner := move != statement.Attach && s.IsHeld(partitioned) || move == statement.Detach && s.arrivesHeld(partner, false)
	var err error
	silencesPartner := holdsPartner && move == statement.Detach && s.IsSilenced(partitioned)
	if holdsPartner && move == statement.Detach && !silencesPartner {
		if silencesPartner, err = s.reveals(partitioned, partner); err != nil {
			return err
		}
	}
	if !holdsPartitioned && move != statement.Detach {
		if holdsPartitioned, err = s.reveals(partner, partitioned); err != nil {
			return err
		}
	}
	if !holdsPartner && move == statement.Exchange {
		if holdsPartner, err = s.reveals(partitioned, partner); err != nil {
			return err
		}
	}
	if holdsPartitioned {
		s.holdTable(partitioned)
	}
	if holdsPartner {
		s.holdTable(partner)
	}
	if silencesPartner {
		s.Silence(partner)
	}
	if move == statement.Attach {
		s.ForgetHeld(func(held relation) bool { return held == partner })
	}
	s.Divergences = slices.DeleteFunc(s.Divergences, func(d divergence) bool {
		return d.Cause == capture.HeldTable && (d.Table == partitioned || d.Table == partner) && !(s.IsHeld(d.Table) && s.captures(d.Table))
	})
	return nil
}

// reveals reports whether rows leave the reach of an exclusion or a mask when they move between two tables, which have the same columns.
// A receiver that the include list lacks counts too, because it can pass the rows on.
func (s *stream) reveals(donor, receiver relation) (bool, error) {
	switch {
	case s.frame.ExcludesTable(receiver.Database, receiver.Name):
		return false, nil
	case s.frame.ExcludesTable(donor.Database, donor.Name):
		return true, nil
	case !s.frame.HidesColumns():
		return false, nil
	}
	hides := func(r relation, column string) bool {
		return s.protects(r, column, true) || s.captures(r) && !s.frame.CapturesColumn(r.Database, r.Name, column)
	}
	for _, r := range []relation{receiver, donor} {
		d, err := s.outside.definition(r, nil)
		if err != nil {
			return false, err
		}
		if d == nil {
			continue
		}
		for _, c := range d.columns {
			if hides(donor, c.Name) && !hides(receiver, c.Name) {
				return true, nil
			}
		}
		return false, nil
	}
	return true, nil // the catalog has neither table, so the columns are unknown
}

// mayBeRenamed reports whether a table that the binlog has not announced must be held. It may have been renamed with sql_log_bin=0,
// or during a gap. The connector cannot tell that from a new table, or from one on which its user has got a permission.
func (s *stream) mayBeRenamed(r relation) bool {
	name := r.hash().short()
	replaces := s.Retired.Has(name) && !s.HeldNames.Has(name)
	return s.Lists != nil && s.frame.Excludes() && !s.accounted.has(r) && !s.Announced.Has(name) && !replaces &&
		s.Lists.capture(r) && (s.FormerLists == nil || s.FormerLists.capture(r)) && !capture.SpellsOut(s.config, r.String())
}

// holdUnannounced takes tables that the catalog has, before they are accounted for.
func (s *stream) holdUnannounced(tables []relation) {
	for _, r := range tables {
		if s.mayBeRenamed(r) {
			s.holdTable(r)
		} else if !s.IsHeld(r) {
			s.releaseTable(r) // a predecessor may have been held
		}
		if !s.accounted.has(r) {
			s.holdCopies(r)
		}
		s.Announced = s.Announced.Without(r.hash().short())
	}
}
