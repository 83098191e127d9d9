package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
)

// A month has no fixed number of microseconds, so Debezium's default for intervals alters such a value, and sinks stop at its record. Most
// interval columns never have a month, so only a value that the validation finds refuses a connector.
const (
	intervalModeKey = "interval.handling.mode"
	// maxIntervalRows and intervalTimeout bound the search, in each column and in all.
	maxIntervalRows = 10_000
	intervalTimeout = 5 * time.Second
)

// checkIntervals refuses a captured column that has an interval with months, unless the user has chosen its representation. A search that
// fails refuses nothing. Its timeout closes the connection, so it must be the last check that uses it.
func (k *catalog) checkIntervals(s serverInfo) error {
	f, err := quietFormat(k.c)
	if _, chosen := k.c.Lookup(intervalModeKey); err != nil || chosen { // checkTypes reports the error
		return nil
	}
	ctx, cancel := context.WithTimeout(k.ctx, intervalTimeout)
	defer cancel()
	type column struct {
		Table uint32
		Name  string
	}
	tables := s.withTopics(k.c).copyable().byOID()
	rows, _ := k.db.Query(ctx, `SELECT attrelid, attname FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
		WHERE attrelid = ANY($1) AND attnum > 0 AND NOT attisdropped
		AND ARRAY[t.oid, t.typbasetype] && ARRAY['interval'::regtype::oid, 'interval[]'::regtype::oid]
		ORDER BY attrelid, attnum`, slices.Collect(maps.Keys(tables)))
	columns, _ := pgx.CollectRows(rows, pgx.RowToStructByPos[column])
	for _, c := range columns {
		t := tables[c.Table]
		hides := func(r relation) bool { return f.frame.ProtectsAny(r.String() + "." + c.Name) }
		if !f.frame.CapturesColumn(t.schema, t.name, c.Name) || t.shown != nil && !slices.Contains(t.shown, c.Name) ||
			slices.ContainsFunc(t.above, hides) {
			continue
		}
		var found bool // the session's IntervalStyle spells the units
		query := fmt.Sprintf("SELECT EXISTS (SELECT FROM (SELECT %s AS v FROM %s LIMIT %d) sample WHERE v::text ~ 'year|mon')",
			quote(c.Name), t.quoted(), maxIntervalRows)
		if err := k.db.QueryRow(ctx, query).Scan(&found); err == nil && found {
			return connect.KeyError{Key: intervalModeKey, Err: fmt.Errorf("the column %s.%s has an interval with months, which microseconds "+
				"cannot express, so sinks would stop at it. Set %s=string to keep the months, or numeric to count each as 30.4375 days",
				t, c.Name, intervalModeKey)}
		}
	}
	return nil
}
