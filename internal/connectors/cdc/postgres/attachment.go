package postgres

import (
	"slices"
	"strings"
)

// This file finds the tables that gain rows through an attached partition, where those are rows that the settings have excluded or masked
// in another table.

// revealingTables returns the streamed tables that have received such rows since the last listing. It must precede state.join.
// known has the tables that the last listing has captured, and receivers is the result of position.receivers.
func (s *session) revealingTables(all map[uint32]*listedTable, known map[uint32]bool, sameLists bool, receivers map[uint32]captureReason) map[uint32]bool {
	found := map[uint32]bool{}
	if s.at.Filter == 0 || !s.format.frame.Excludes() {
		return found
	}
	streamed := s.listing.streamed().byOID()
	for _, t := range s.listing {
		at := slices.IndexFunc(t.ancestors, func(oid uint32) bool { return streamed[oid] != nil })
		if at < 0 {
			continue
		}
		root := streamed[t.ancestors[at]]
		attached := func(oid uint32) bool { return all[oid] != nil && s.at.broughtRows(all[oid], root) }
		if found[root.oid] || !attached(t.oid) && !slices.ContainsFunc(t.ancestors[:at], attached) {
			continue
		}
		wasPartition := hasSorted(s.at.Partitions, t.oid)
		hasShape := root.outline != nil && !slices.Contains(s.unwatched, root)
		switch {
		case wasPartition && hasShape && receivers[root.oid] == declared: // it has returned to its own table
		case wasPartition:
			found[root.oid] = s.revealsPartition(root, all)
		case s.format.frame.ExcludesTable(t.schema, t.name):
			found[root.oid] = true
		case t.captured && t.logged && !known[t.oid] && s.at.captureReasonOf(t, known, sameLists) != declared:
			found[root.oid] = true // it may have had a name that was not captured, or have been a partition of such a table
		default:
			found[root.oid] = s.revealsTable(root, t) || !known[t.oid] && s.revealsPartition(root, all)
		}
	}
	return found
}

func hasSorted(sorted []uint32, n uint32) bool {
	_, found := slices.BinarySearch(sorted, n)
	return found
}

// broughtRows reports whether a table was attached below root since the last listing, after it had existed on its own.
func (s *state) broughtRows(t, root *listedTable) bool {
	if t.attachedBy == 0 || t.attachedBy == t.createdBy || hasSorted(s.Admissions, t.attachedBy) {
		return false
	}
	return hasSorted(s.Tables, root.oid) || s.Horizon != 0 && t.since(s.Horizon, t.attachedBy)
}

// columnNames is empty unless readSightings has read the table.
func (t *listedTable) columnNames() (names []string) {
	for _, c := range t.sightings {
		names = append(names, strings.TrimPrefix(c.name, t.String()+"."))
	}
	slices.Sort(names)
	return names
}

// has reports whether a column of the table with an OID is protected, also if that table has been dropped.
func (all protections) has(table uint32, column string) bool {
	return slices.ContainsFunc(all, func(p protectedColumn) bool { return p.Table == table && strings.HasSuffix(p.lastName(), "."+column) })
}

func (s *session) protects(t *listedTable, column string) bool {
	inherits := slices.ContainsFunc(t.above, func(r relation) bool { return s.format.frame.ProtectsAny(r.String() + "." + column) })
	return inherits || s.format.frame.Protects(t.String()+"."+column, true) || s.at.Protected.has(t.oid, column)
}

// clearColumns returns the columns that the records of a table have without a mask.
func (s *session) clearColumns(t *listedTable) []string {
	return slices.DeleteFunc(t.columnNames(), func(column string) bool {
		return s.protects(t, column) || !s.format.frame.CapturesColumn(t.schema, t.name, column)
	})
}

// revealsTable reports whether root publishes a column that the settings hide in donor.
func (s *session) revealsTable(root, donor *listedTable) bool {
	return len(s.revealedColumns(root, donor, hasSorted(s.at.Tables, donor.oid))) > 0
}

// revealedColumns returns the columns that the records of t have, and that the settings hide in donor. column.include.list counts only if
// donor has a topic: it need not name the columns of other tables.
func (s *session) revealedColumns(t, donor *listedTable, hasTopic bool) []string {
	return slices.DeleteFunc(s.clearColumns(t), func(column string) bool {
		return !s.protects(donor, column) && (!hasTopic || s.format.frame.CapturesColumn(donor.schema, donor.name, column))
	})
}

// revealsPartition is revealsTable for each table from which a partition may have come, because the catalog does not say which it was.
// Those are the partitioned tables with the same columns, and the tables that were dropped since the last listing.
func (s *session) revealsPartition(root *listedTable, all map[uint32]*listedTable) bool {
	columns := root.columnNames()
	published := s.clearColumns(root)
	return slices.ContainsFunc(s.at.Tables, func(oid uint32) bool {
		donor := all[oid]
		if donor == nil {
			return slices.ContainsFunc(published, func(column string) bool { return s.at.Protected.has(oid, column) })
		}
		return donor.partitioned && slices.Equal(donor.columnNames(), columns) && s.revealsTable(root, donor)
	})
}
