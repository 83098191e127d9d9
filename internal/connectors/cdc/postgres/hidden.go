package postgres

import (
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// This file remembers the tables that give no records because of an exclusion, or whose rows are masked under the name of an ancestor.
// If such a table gets a captured name, its changes are dropped until a listing has classified it: see capture.Snapshots.Silence.
// A dropped table stays in the set while there is space, because the WAL may still have its changes.

// oidSet is an immutable set. It has the differences between its sorted OIDs as varints, because it may have all tables of a database.
type oidSet []byte

// maxHidden and maxLeaving limit the space that Hidden and Leaving take in the offset.
const maxHidden, maxLeaving = 50_000, 500

func oidSetOf(oids []uint32) (s oidSet) {
	var last uint32
	for _, oid := range slices.Sorted(slices.Values(oids)) {
		s, last = binary.AppendUvarint(s, uint64(oid-last)), oid
	}
	return s
}

func (s oidSet) all() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for oid, rest := uint32(0), s; ; {
			step, n := binary.Uvarint(rest)
			oid += uint32(step)
			if n <= 0 || !yield(oid) {
				return
			}
			rest = rest[n:]
		}
	}
}

func (s oidSet) has(oid uint32) bool {
	for other := range s.all() {
		if other >= oid {
			return other == oid
		}
	}
	return false
}

// newlyHidden is a hidden table that was still captured in the previous listing. Without it: 1. a captured table changes, 2. it gets an excluded
// name, 3. the task reads that change after the listing, and drops it. Its JSON is part of stored offsets.
type newlyHidden struct {
	Table uint32 `json:"oid"`
	Next  uint32 `json:"xid"` // the first transaction after the listing
}

func (l newlyHidden) covers(xid uint32) bool { return int32(xid-l.Next) < 0 }

// knows reports whether the last listing has captured a table under its own name.
func (s *state) knows(oid uint32) bool {
	return hasSorted(s.Tables, oid) || slices.Contains(s.Unstreamed, oid)
}

// hides reports whether a change in a transaction is one of a hidden table.
func (s *state) hides(oid, xid uint32) bool {
	return s.Hidden.has(oid) && !slices.ContainsFunc(s.Leaving, func(l newlyHidden) bool { return l.Table == oid && l.covers(xid) })
}

// noteHidden silences the held tables that were hidden, and renews the set of hidden tables. silenced are the tables that were silenced
// before holdNewTables. It must be called after holdNewTables and before state.join.
func (s *session) noteHidden(silenced []uint32) {
	hidden, all, frame := map[uint32]bool{}, s.listing.byOID(), s.format.frame
	for _, oid := range slices.Concat(slices.Collect(s.at.Hidden.all()), silenced) {
		hidden[oid] = true
	}
	hiding := s.listing.where(func(t *listedTable) bool {
		return t.partitioned && (frame.ExcludesTable(t.schema, t.name) || slices.ContainsFunc(t.sightings, func(c observedColumn) bool {
			return frame.ProtectsAny(c.name) || frame.ProtectsAny(s.at.Protected.namesOf(c, frame)...)
		}))
	}).byOID()
	s.at.Leaving = slices.DeleteFunc(slices.Clone(s.at.Leaving), func(l newlyHidden) bool { return s.at.xid != 0 && !l.covers(s.at.xid) })
	var names capture.NameSet
	for _, t := range s.listing {
		switch {
		case s.byOID[t.oid] != nil:
			if hidden[t.oid] || s.at.moved && s.at.SilencedNames.Has(t.nameHash()) {
				s.at.Silence(t.oid)
			}
			if s.at.IsSilenced(t.oid) {
				names = names.With(t.nameHash())
			}
			delete(hidden, t.oid)
		case !hidden[t.oid] && (t.below(hiding) || frame.ExcludesTable(t.schema, t.name)):
			hidden[t.oid] = true
			if s.at.knows(t.oid) {
				s.at.Leaving = append(s.at.Leaving, newlyHidden{t.oid, t.next})
			}
		}
	}
	if len(hidden) > maxHidden {
		maps.DeleteFunc(hidden, func(oid uint32, _ bool) bool { return all[oid] == nil })
	}
	oids := slices.Sorted(maps.Keys(hidden))
	s.at.Hidden, s.at.SilencedNames = oidSetOf(oids[:min(len(oids), maxHidden)]), names
	s.at.Leaving = s.at.Leaving[max(0, len(s.at.Leaving)-maxLeaving):]
}

// isHidden implements stream.isHidden. It lists the tables first if the last listing cannot have classified this one.
func (f *walReader) isHidden(d *definition) (bool, error) {
	if f.withholdsCopy(d) && f.byOID[d.oid] == nil {
		return true, nil
	}
	xid := f.stream.from.xid
	belowExcluded := slices.ContainsFunc(d.ancestors, func(r relation) bool {
		return f.format.frame.ExcludesTable(r.schema, r.name) && !f.at.ExcludedRoots[r.oid]
	})
	if !belowExcluded && !f.at.hides(d.oid, xid) {
		return false, nil
	}
	asListed := func(t *listedTable) bool { return t.relation == d.relation && len(t.ancestors) == len(d.ancestors) }
	if !slices.ContainsFunc(f.listing, asListed) {
		if err := f.refreshNow(); err != nil {
			return false, err
		}
	}
	// A table that has had the name of a published one is its predecessor or its replacement.
	hasName := func(t *listedTable) bool {
		return t.oid != d.oid && t.schema == d.schema && t.name == d.name && f.byOID[t.oid] != nil && !f.at.IsHeld(t.oid)
	}
	return f.at.hides(d.oid, xid) && !slices.ContainsFunc(f.listing, hasName), nil
}
