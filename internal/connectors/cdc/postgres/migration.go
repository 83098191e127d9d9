package postgres

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// migration is what has happened to a table between two listings.
type migration struct {
	table   *listedTable
	former  shape // zero if no table had its name
	earlier shape // of the same table under any name; zero if it is new
	causes  []capture.Cause
	// altered and removed are the breaks of the causes AlteredRows and RemovedRows.
	altered, removed capture.Break
}

// retypedKey says that a column of the primary key has another type, so new records may not replace the former ones. It is never stored.
const retypedKey capture.Cause = "retyped key"

// migrate replaces the shapes by those of a listing, and returns the differences. It must precede state.join.
// unwatched are the tables whose shapes do not fit into the offset.
func (p *position) migrate(tables listing) (found []migration, unwatched listing) {
	const maxBytes, bytesPerTable = 200_000, 45 // the latter for the rest of the offset during a snapshot
	stored, _ := parseShapes(p.shapes)          // parsePosition has checked them
	all := tables.byOID()
	byName, byOID := map[uint32]shape{}, map[uint32]shape{}
	for _, s := range stored {
		byName[s.Name], byOID[s.OID] = s, s
		if t := all[s.OID]; (t == nil || t.outline == nil) && len(s.keyNames) > 0 {
			p.FormerKeys = append(p.FormerKeys, formerKey{s.OID, string(s.keyNames)})
		}
	}
	p.FormerKeys = p.FormerKeys[max(0, len(p.FormerKeys)-maxFormerKeys):]
	lostPartition := slices.ContainsFunc(p.Partitions, func(oid uint32) bool { return all[oid] == nil || len(all[oid].ancestors) == 0 })
	watched := tables.where(func(t *listedTable) bool { return t.outline != nil })
	capacity := min(maxBytes, (capture.OffsetBytes-bytesPerTable*(len(watched)+len(p.Partitions)))*3/4-len(p.Hidden))
	var packed []byte
	for _, t := range watched {
		now, m := t.outline, migration{table: t}
		former, known := byName[now.Name]
		m.former = former
		m.earlier = byOID[now.OID]
		switch {
		case known && former.OID == now.OID && !slices.Contains(p.RenamedTables, now.OID):
			m.altered = p.alteration(former, now)
			m.causes = p.compare(former, now)
			if slices.Contains(m.causes, capture.RemovedRows) {
				m.removed.Kinds = completeness.Removed
			}
			if kind := now.lossOfPartition(former, lostPartition); kind != 0 {
				m.causes = append(m.causes, capture.RemovedRows)
				m.removed.Kinds |= kind
			}
		case known || p.Retired.Has(now.Name):
			m.causes = []capture.Cause{capture.ReplacedTable}
			m.removed.Kinds = completeness.Removed | completeness.Missing
			p.Retired = p.Retired.Without(now.Name)
		case m.earlier.OID != 0: // it was renamed, and its new topic lacks the rows
			m.causes = []capture.Cause{capture.AlteredRows}
			m.altered.Kinds = completeness.Missing
		}
		if m.causes != nil {
			found = append(found, m)
		}
		delete(byName, now.Name)
		if len(packed) < capacity {
			packed = now.appendTo(packed)
		} else {
			unwatched = append(unwatched, t)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		p.Retired = p.Retired.With(name)
	}
	p.shapes = base64.StdEncoding.EncodeToString(packed)
	p.RenamedTables, p.StrayNames = nil, nil
	return found, unwatched
}

// truncatedSince reports whether some partitions have new files, but not all. The WAL has no event for the TRUNCATE of a partition
// that is published under its root. VACUUM FULL of a partition looks the same, unless findVacuumed has marked it.
func (o *detailedShape) truncatedSince(former shape) bool {
	if !former.Partitions.begins(o.partitions) {
		return false
	}
	var kept, replaced bool
	for i, file := range former.files {
		if file != 0 {
			isKept := file == o.files[i] || o.leaves != nil && o.leaves[i].vacuumed
			kept, replaced = kept || isKept, replaced || !isKept
		}
	}
	return kept && replaced
}

// formerKey is the primary key of a table that is no longer streamed. Its JSON is part of stored offsets.
type formerKey struct {
	OID   uint32 `json:"oid"`
	Names string `json:"key"` // as shape.keyNames
}

const maxFormerKeys = 200

// recallKey gives a definition whose key the catalog no longer has the key that the table had at the last listing, or else that of its
// successor.
func (p *position) recallKey(d *definition) {
	var candidates []string
	for _, k := range slices.Backward(p.FormerKeys) {
		if k.OID == d.oid {
			candidates = append(candidates, k.Names)
		}
	}
	stored, _ := parseShapes(p.shapes) // parsePosition has checked them
	for _, s := range stored {
		if s.Name == capture.HashName(d.schema, d.name) {
			candidates = append(candidates, string(s.keyNames))
		}
	}
	for _, text := range candidates {
		if names := strings.Split(text, "\x00"); !slices.ContainsFunc(names, func(name string) bool { return d.index(name) < 0 }) {
			d.primary, d.keyUnknown = names, false
			return
		}
	}
}

// compare returns what DDL has done to the rows of a table, and retires the names of its former columns.
func (p *position) compare(former shape, now *detailedShape) (causes []capture.Cause) {
	altered := former.File != now.File && former.Writers != now.Writers || !former.Labels.begins(now.labels) || p.hadOtherColumn(now.shape)
	for i, c := range now.columns {
		switch {
		case i >= len(former.columns):
			altered = altered || c.Name != 0 && (now.filled[i] || p.Retired.Has(c.Name))
			if c.Name != 0 && !altered && !slices.Contains(p.StrayNames, unlistedName{now.OID, c.Name}) {
				p.Unsent = p.Unsent.With(c.Name)
			}
		case c != former.columns[i]:
			altered = altered || c.Name != 0
			p.Retired = p.Retired.With(former.columns[i].Name)
		case now.filled[i] && p.Unsent.Has(c.Name):
			altered = true
			p.Unsent = p.Unsent.Without(c.Name)
		}
	}
	if former.Key != now.Key {
		return []capture.Cause{capture.AlteredKey}
	}
	rewrittenKey := former.File != now.File && former.KeyWriters != now.KeyWriters // as by USING id + 100
	for _, attnum := range now.key {
		was, is := former.columns[attnum-1], now.columns[attnum-1]
		if was.Name != 0 && is.Name != 0 && was.Type != is.Type && (!was.isInteger() || !is.isInteger()) && former.File != now.File {
			return []capture.Cause{retypedKey}
		}
		rewrittenKey = rewrittenKey && was == is
	}
	if altered {
		causes = append(causes, capture.AlteredRows)
	}
	if rewrittenKey {
		causes = append(causes, capture.RemovedRows)
	}
	return causes
}

func (c shapeColumn) isInteger() bool {
	return c.Type == pgtype.Int2OID || c.Type == pgtype.Int4OID || c.Type == pgtype.Int8OID
}

// noteSent takes the definition of the next changes. Sinks create a column that has no default with NULL in the old rows.
func (s *stream) noteSent(d *definition) {
	for _, c := range d.columns {
		if c.Default == "" {
			s.at.Unsent = s.at.Unsent.Without(capture.HashName(d.schema, d.name, c.Name))
		}
	}
}

// decodeRow is table.decode for the main row of a record. A value that the row lacks leaves a divergence.
func (o *output) decodeRow(t *table, cells []envelope.Cell) (envelope.Row, error) {
	row, err := t.decode(cells)
	if err == nil {
		o.at.NoteLoss(t.format.config, t.oid, t.writer)
	}
	return row, err
}

// followMigration adds the divergences and the job that a migration calls for.
func (s *session) followMigration(m migration) {
	automatic := capture.Resnapshots(s.c, s.mode, m.table.String()) && s.at.fits()
	truncates := automatic && s.format.frame.EmptiesReplaced()
	due := false
	for _, cause := range m.causes {
		if cause == retypedKey && truncates {
			cause = capture.ReplacedTable
		} else if cause == retypedKey {
			cause = capture.AlteredKey
		}
		due = due || cause == capture.AlteredRows || cause == capture.ReplacedTable
		if cause == capture.ReplacedTable && !truncates {
			cause = capture.RemovedRows
		}
		switch cause {
		case capture.AlteredRows:
			s.at.DivergedBy(s.c, m.table.oid, cause, s.at.commit, m.altered)
		case capture.RemovedRows:
			s.at.DivergedBy(s.c, m.table.oid, cause, s.at.commit, m.removed)
		default:
			s.at.Diverged(s.c, m.table.oid, cause, s.at.commit)
		}
	}
	if due && automatic {
		s.at.Resnapshot(m.table.oid)
	}
}

// truncateReplaced writes a truncate event in place of the first chunk of a table that has replaced another. The stream has reached the
// chunk's mark, so no change of the former table follows. The chunk is read again, because the event also removes rows newer than it.
func (f *walReader) truncateReplaced(t *table, from sourceInfo) error {
	f.records = t.writer.Truncate(f.records, f.format.source(t.relation, "", from), time.Now())
	f.at.ClearDivergences(t.oid)
	f.at.DivergedBy(f.c, t.oid, capture.AlteredRows, f.at.commit, capture.Break{Kinds: completeness.Missing})
	f.at.Incremental[0].Automatic = false // the sinks are empty now, so the job must not be dropped
	f.stream.window.drop()
	return f.sendBatch()
}

// beginBlocking notes the start of a blocking snapshot of a whole table, which cannot be ordered after a truncate event.
func (p *position) beginBlocking(table relation) {
	for i, d := range p.Divergences {
		if d.Table == table.oid && d.Cause == capture.ReplacedTable {
			p.Divergences[i].Cause = capture.RemovedRows
		}
	}
	p.CopyBegun(table.oid, table.nameHash())
}
