package postgres

import (
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/internal/connect/capture"
	"github.com/millrace-io/millrace/internal/connect/capture/pgtypes"
)

// largeQuery lists, by name and type, the columns that an update may lack in the log. Their tables have values out of line (TOAST),
// by the statistics, which need no lock. Numbers and bit strings are hardly ever that large.
const largeQuery = `
SELECT attname, atttypid, array_agg(c.oid)
FROM pg_class c JOIN pg_class toast ON toast.oid = c.reltoastrelid JOIN pg_attribute ON attrelid = c.oid JOIN pg_type y ON y.oid = atttypid
WHERE c.relreplident <> 'f' AND (toast.relpages > 0 OR pg_stat_get_tuples_inserted(toast.oid) > 0)
  AND attstorage <> 'p' AND attgenerated = '' AND typcategory NOT IN ('N', 'V')
GROUP BY attname, atttypid`

type largeColumn struct {
	Name   string
	Type   uint32
	Tables []uint32
}

// erasable names the captured columns whose unchanged values may become null or empty, which no sink can tell from a change.
func (k *catalog) erasable(s survey) (all capture.Findings, err error) {
	if reselect.Get(k.c) {
		return nil, nil
	}
	tables := s.tables
	frame, err := quietFrame(k.c)
	if err != nil {
		return nil, err
	}
	rows, _ := k.db.Query(k.ctx, largeQuery) // the rows have the error
	columns, err := pgx.CollectRows(rows, pgx.RowToStructByPos[largeColumn])
	if err != nil {
		return nil, err
	}
	types, streamedAs := pgtypes.New(k.c), tables.streamedAs()
	found, names := map[uint32]bool{}, map[string]bool{}
	for _, c := range columns {
		kind, err := k.typeOf(c.Type)
		if err != nil {
			return nil, err
		}
		if form := types.Column(pgtypes.Attribute{Type: kind, Modifier: -1}); form.Schema == nil || !form.Unavailable.IsNull() {
			continue
		}
		for _, oid := range c.Tables {
			if t := streamedAs[oid]; t != nil && frame.CapturesColumn(t.schema, t.name, c.Name) {
				found[oid], names[c.Name] = true, true
			}
		}
	}
	erased := tables.where(func(t *listed) bool { return found[t.oid] })
	all.Add(len(erased) > 0, "Updates of %s can erase a large value in sinks: in some columns (%.200s), an unchanged value has no "+
		"placeholder, and becomes null or empty. %s Or set reselect.unavailable.values=true.",
		erased, strings.Join(slices.Sorted(maps.Keys(names)), ", "), s.fullAdvice(erased))
	return all, nil
}

// streamedAs returns, by the OID of a table or a partition, the streamed table under whose name its changes come.
func (l listing) streamedAs() map[uint32]*listed {
	all := l.streamed().byOID()
	for _, t := range l {
		for _, oid := range t.ancestors {
			if all[oid] != nil {
				all[t.oid] = all[oid]
			}
		}
	}
	return all
}
