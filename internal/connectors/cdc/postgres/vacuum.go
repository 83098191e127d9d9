package postgres

import (
	"fmt"
	"slices"
)

// TRUNCATE, VACUUM FULL and CLUSTER all give a partition a new file, and the catalog does not say which it was. But only the last two keep
// rows that were committed before the former listing.

// oldRowQuery reads only the first rows, which are the oldest after VACUUM FULL.
const oldRowQuery = `SELECT EXISTS (SELECT FROM (SELECT xmin FROM ONLY %s LIMIT 1000) r WHERE age(xmin) > age($1::int8::text::xid))`

// findVacuumed marks the partitions that have a new file and still have their rows. It must precede position.migrate.
func (s *session) findVacuumed(tables listing) {
	if s.at.Horizon == 0 || !slices.ContainsFunc(tables, func(t *listedTable) bool { return t.outline != nil && t.outline.leaves != nil }) {
		return
	}
	stored, _ := parseShapes(s.at.shapes) // parsePosition has checked them
	all := tables.byOID()
	for _, former := range stored {
		t := all[former.OID]
		if t == nil || t.outline == nil || !t.outline.truncatedSince(former) {
			continue
		}
		for i, file := range former.files {
			if leaf := t.outline.leaves[i]; file != 0 && file != t.outline.files[i] {
				if leaf.vacuumed = s.hasOldRow(leaf); !leaf.vacuumed {
					break
				}
			}
		}
	}
}

// hasOldRow returns false if the partition is locked, or if the user may not read it.
func (s *session) hasOldRow(partition *listedTable) (has bool) {
	tx, err := s.db.Begin(s.ctx)
	if err != nil {
		return false
	}
	defer tx.Rollback(s.ctx)
	if _, err := tx.Exec(s.ctx, "SET LOCAL lock_timeout = '100ms'"); err != nil {
		return false
	}
	return tx.QueryRow(s.ctx, fmt.Sprintf(oldRowQuery, partition.quoted()), int64(s.at.Horizon)).Scan(&has) == nil && has
}
