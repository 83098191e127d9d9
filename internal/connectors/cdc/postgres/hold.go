package postgres

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// This file finds the tables that arrive by a detach, or by a rename from a name that was not captured: see capture.Snapshots.Hold.
// The WAL has no DDL, so the evidence is what the last listing has captured, and which transactions have written the catalog since then.

// lineage is what the catalog shows of a table's past.
type lineage struct {
	createdBy, typeWrittenBy, schemaWrittenBy uint32 // transactions
	// redefined says that later transactions have written all its columns, as DETACH PARTITION does.
	redefined bool
	// All transactions before horizon had ended at the time of the listing, and none from next on.
	horizon, next uint32
}

// since reports whether a transaction may have ended after an earlier listing. It may have if that listing's horizon is unknown.
func (l lineage) since(horizon, xid uint32) bool { return horizon == 0 || xid-horizon < l.next-horizon }

// captureReason is the reason why a table that the last listing did not capture is captured now. A higher value is a stronger reason to hold the
// table.
type captureReason int

const (
	declared  captureReason = iota // it is new, or the user has changed the lists
	uncertain                      // it is new, or was renamed or detached soon after its creation
	renamed                        // from a name that was not captured
	detached
)

// captureReasonOf returns why t is captured now. known has the tables that the last listing has captured, and sameLists says whether that
// listing used the current include and exclude lists.
func (s *state) captureReasonOf(t *listedTable, known map[uint32]bool, sameLists bool) captureReason {
	_, wasPartition := slices.BinarySearch(s.Partitions, t.oid)
	mayBeRenamed := t.renamed && (t.since(s.Horizon, t.typeWrittenBy) || t.since(s.Horizon, t.schemaWrittenBy))
	switch isNew := t.since(s.Horizon, t.createdBy); {
	case wasPartition && slices.ContainsFunc(t.ancestors, func(oid uint32) bool { return known[oid] }):
		return declared // the publication no longer has it under its root
	case wasPartition:
		return detached
	case s.Horizon == 0 && !t.published: // an offset of an earlier release does not say whether it was captured
		return declared
	case isNew && (mayBeRenamed || t.redefined && len(t.ancestors) == 0):
		return uncertain
	case !isNew && (mayBeRenamed || sameLists):
		return renamed
	}
	return declared
}

// receivers returns the streamed tables to which a partition of another streamed table has moved since the last listing, by DETACH and
// ATTACH. A partition that returns to its own table does not count. It must precede position.migrate.
func (p *position) receivers(tables listing) map[uint32]captureReason {
	all, streamed := tables.byOID(), tables.streamed().byOID()
	leaves := tables.where(func(t *listedTable) bool { return hasSorted(p.Partitions, t.oid) || !t.logged && !t.partitioned })
	slices.SortFunc(leaves, func(a, b *listedTable) int { return cmp.Compare(a.oid, b.oid) })
	existed := map[uint32][]string{} // by table: those of its partitions that the last listing had, as in outline.partitions
	found := map[uint32]captureReason{}
	for _, leaf := range leaves {
		at := slices.IndexFunc(leaf.ancestors, func(oid uint32) bool { return streamed[oid] != nil })
		if at < 0 {
			continue
		}
		root := leaf.ancestors[at]
		existed[root] = append(existed[root], fmt.Sprint(leaf.oid))
		wasAttached := func(oid uint32) bool {
			t := all[oid]
			return t != nil && t.attachedBy != 0 && !hasSorted(p.Admissions, t.attachedBy) && slices.Contains(t.ancestors, root)
		}
		if leaf.logged && (wasAttached(leaf.oid) || slices.ContainsFunc(leaf.ancestors, wasAttached)) {
			found[root] = detached
		}
	}
	stored, _ := parseShapes(p.shapes) // parsePosition has checked them
	for root := range found {
		at := slices.IndexFunc(stored, func(s shape) bool { return s.OID == root })
		switch {
		case !hasSorted(p.Tables, root): // it had no partitions at the last listing
		case at < 0 || stored[at].Partitions == prefixOf(existed[root]):
			delete(found, root)
		case int(stored[at].Partitions.Length) > len(existed[root]): // it has also lost some, and the offset does not say which
			found[root] = uncertain
		}
	}
	return found
}

func (r relation) nameHash() uint32 { return capture.HashName(r.schema, r.name) }

// holdNewTables holds the tables that need it, and returns them. It must precede state.join. previous has the tables of the last listing,
// and is nil when a session begins. receivers is the result of position.receivers.
func (s *session) holdNewTables(migrations []migration, previous map[uint32]*listedTable, receivers map[uint32]captureReason) (held listing) {
	known, succeeds := map[uint32]bool{}, map[uint32]bool{}
	for _, oid := range slices.Concat(s.at.Tables, s.at.Unstreamed) {
		known[oid] = true
	}
	for _, t := range previous {
		succeeds[t.nameHash()] = true
	}
	for _, m := range migrations {
		if slices.Contains(m.causes, capture.ReplacedTable) {
			succeeds[m.table.nameHash()] = true
		}
	}
	all, sameLists := s.listing.byOID(), s.at.Filter == filterOf(s.c, s.publication)
	s.at.ForgetHeld(func(oid uint32) bool { return all[oid] == nil })
	hosts := s.passHoldsToRoots(all)
	revealing := s.revealingTables(all, known, sameLists, receivers)
	arrivesHeld := func(t *listedTable) bool {
		how, replaces := receivers[t.oid], false
		if !known[t.oid] {
			how = max(how, s.at.captureReasonOf(t, known, sameLists))
			replaces = succeeds[t.nameHash()] && !s.at.HeldNames.Has(t.nameHash())
		}
		return (how == renamed || how == detached || how == uncertain && s.format.frame.Excludes()) &&
			!replaces && !capture.SpellsOut(s.c, t.String())
	}
	for _, t := range s.listing.copyable() {
		var holds bool
		switch {
		case s.at.moved: // the other cluster has other transactions, and perhaps other OIDs
			holds = s.at.HeldNames.Has(t.nameHash()) && !s.at.IsHeld(t.oid)
		case hosts[t.oid], revealing[t.oid]:
			holds = true
		case s.at.IsHeld(t.oid):
			holds = !known[t.oid] // it returns to the lists
		default:
			holds = s.at.Filter != 0 && arrivesHeld(t)
		}
		switch {
		case holds:
			s.at.Hold(t.oid, t.nameHash())
			held = append(held, t)
		case s.at.IsHeld(t.oid):
			s.at.HeldNames = s.at.HeldNames.With(t.nameHash()) // it may have been renamed
		default:
			s.at.HeldNames = s.at.HeldNames.Without(t.nameHash())
		}
	}
	return held
}

// passHoldsToRoots returns the captured tables to which a held table was attached. Their snapshots would have its rows.
func (s *session) passHoldsToRoots(all map[uint32]*listedTable) map[uint32]bool {
	hosts := map[uint32]bool{}
	s.at.ForgetHeld(func(oid uint32) bool {
		at := slices.IndexFunc(all[oid].ancestors, func(above uint32) bool { return s.byOID[above] != nil && all[above].published })
		if at >= 0 {
			hosts[all[oid].ancestors[at]] = true
		}
		return at >= 0
	})
	return hosts
}

// noteCaptured completes state.join with what captureReasonOf needs at the next listing.
func (s *state) noteCaptured(tables listing) {
	s.Unstreamed = nil
	for _, t := range tables.copyable() {
		if _, streamed := slices.BinarySearch(s.Tables, t.oid); !streamed {
			s.Unstreamed = append(s.Unstreamed, t.oid)
		}
	}
	if len(tables) > 0 {
		s.Horizon = tables[0].horizon
	}
}
