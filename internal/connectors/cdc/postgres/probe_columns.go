package postgres

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// checkHiding refuses the masks and exclusions that the task could apply only by withholding more than they name.
func (k *catalog) checkHiding(s serverInfo) (all []error) {
	f, err := quietFormat(k.c)
	if err != nil || !f.frame.Excludes() {
		return []error{err}
	}
	tables := s.withTopics(k.c).copyable()
	if f.frame.HidesColumns() {
		if err := k.readSightings(s.tables); err != nil {
			return []error{err}
		}
	}
	all = f.frame.CheckHiding(s.tables.sightedNames())
	if s.viaRoot(k.c) {
		roots := tables.where(func(t *listedTable) bool { return t.partitioned })
		for _, text := range partitionSettings(roots, roots.hiddenInPartitions(f.frame)) {
			all = append(all, keyError(viaRoot, "%s", text))
		}
	}
	const maxRefused = 10
	for _, t := range tables {
		masked := func(c observedColumn) bool {
			mayBeKey := f.ownKeys || slices.Contains(t.primary, t.columnOf(c)) || slices.Contains(t.indexed, t.columnOf(c))
			names := append([]string{c.name}, c.inAncestors...)
			return mayBeKey && (f.frame.Hides(names...) || f.frame.ExcludesColumn(names...))
		}
		if len(all) < maxRefused && slices.ContainsFunc(t.sightings, masked) {
			if err := k.checkKey(f, t); err != nil {
				all = append(all, keyError(envelope.KeyColumns, "%v", err))
			}
		}
	}
	return all
}

// sightedNames returns the columns of readSightings.
func (l listing) sightedNames() (names []string) {
	for _, t := range l {
		for _, c := range t.sightings {
			names = append(names, c.name)
		}
	}
	return names
}

// describeHiding implements connect.Source.Describe.
func describeHiding(ctx context.Context, c connect.Config) ([]string, error) {
	frame, err := quietFrame(c)
	if err != nil || !frame.HasProtections() {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	k, err := dial(ctx, c)
	if err != nil {
		return nil, err
	}
	defer k.close()
	tables, err := k.listTables(frame)
	if err == nil {
		err = k.readSightings(tables)
	}
	if err != nil {
		return nil, err
	}
	return frame.DescribeHiding(tables.sightedNames()), nil
}

func (k *catalog) checkKey(f *format, from *listedTable) error {
	d, err := k.define(from.relation)
	if err != nil {
		return err
	}
	t, err := f.table(d)
	if err != nil {
		return err
	}
	return t.writer.KeyRefusal()
}

// checkTypes refuses the captured columns that records would lack because of their types, unless the user has chosen that.
func (k *catalog) checkTypes(s serverInfo) error {
	f, err := quietFormat(k.c)
	if err != nil || pgtypes.UnknownTypes.IsSet(k.c) {
		return err
	}
	type typed struct {
		Table, Type uint32
		Name        string
	}
	tables := s.withTopics(k.c).copyable().byOID()
	rows, _ := k.db.Query(k.ctx, `SELECT attrelid, atttypid, attname FROM pg_attribute
		WHERE attrelid = ANY($1) AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attrelid, attnum`,
		slices.Collect(maps.Keys(tables))) // the rows have the error
	columns, err := pgx.CollectRows(rows, pgx.RowToStructByPos[typed])
	if err != nil {
		return err
	}
	known := map[uint32]bool{}
	var unknown []string
	for _, c := range columns {
		if _, requested := known[c.Type]; !requested {
			kind, err := k.typeOf(c.Type)
			if err != nil {
				return err
			}
			known[c.Type] = f.types.Column(pgtypes.Attribute{Type: kind, Modifier: -1}).Schema != nil
		}
		t := tables[c.Table]
		hiddenAbove := func(r relation) bool { return f.frame.ProtectsAny(r.String() + "." + c.Name) }
		if !known[c.Type] && f.frame.CapturesColumn(t.schema, t.name, c.Name) && (t.shown == nil || slices.Contains(t.shown, c.Name)) &&
			!slices.ContainsFunc(t.above, hiddenAbove) {
			unknown = append(unknown, t.String()+"."+c.Name)
		}
	}
	if unknown == nil {
		return nil
	}
	return keyError(pgtypes.UnknownTypes, "the connector does not know the types of the columns %.1000s. Set include.unknown.datatypes=true "+
		"to capture them as bytes. To leave them out, add them to column.exclude.list, or set it to false", strings.Join(unknown, ", "))
}
