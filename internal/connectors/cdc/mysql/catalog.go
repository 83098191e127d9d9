package mysql

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// listedTable is a table in a catalog listing.
type listedTable struct {
	relation
	rows    int64 // an estimate
	created int64 // in seconds; 0 on MariaDB
}

// selection chooses the tables of a listing.
type selection func(relation) bool

// tables returns the selected tables that the user may see, without views and sequences.
func (wanted selection) tables(ctx context.Context, k *mywire.Conn) ([]listedTable, error) {
	return wanted.list(ctx, k, "table_rows")
}

// names leaves out the estimates, for which the server may open each table.
func (wanted selection) names(ctx context.Context, k *mywire.Conn) ([]listedTable, error) {
	return wanted.list(ctx, k, "0")
}

// list reads the names first, because MariaDB opens a table or its definition for any other column of information_schema.
func (wanted selection) list(ctx context.Context, k *mywire.Conn, estimate string) (all []listedTable, err error) {
	names, err := k.All(ctx, `SELECT table_schema, table_name FROM information_schema.tables
		WHERE table_schema NOT IN ('`+strings.Join(systemDatabases, "', '")+`') ORDER BY 1, 2`)
	if err != nil {
		return nil, err
	}
	var tables []relation
	for _, row := range names {
		if r := (relation{row[0], row[1]}); wanted(r) {
			tables = append(tables, r)
		}
	}
	created := "FLOOR(UNIX_TIMESTAMP(create_time))"
	if k.MariaDB() {
		created = "0"
	}
	rows, err := queryAbout(ctx, k, tables, "SELECT table_schema, table_name, "+estimate+", "+created+
		" FROM information_schema.tables WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')")
	for _, row := range rows {
		t := listedTable{relation: relation{row[0], row[1]}}
		t.rows, _ = strconv.ParseInt(row[2], 10, 64) // NULL counts as 0
		t.created, _ = strconv.ParseInt(row[3], 10, 64)
		all = append(all, t)
	}
	return all, err
}

// queryAbout restricts a query of information_schema to some tables. It must select their database and name first, and end in a condition.
func queryAbout(ctx context.Context, k *mywire.Conn, tables []relation, query string) (all [][]string, _ error) {
	const maxNames = 1000
	for len(tables) > 0 {
		database, requested := tables[0].Database, map[relation]bool{}
		var names []string
		for ; len(tables) > 0 && tables[0].Database == database && len(names) < maxNames; tables = tables[1:] {
			requested[tables[0]] = true
			names = append(names, mywire.String(tables[0].Name))
		}
		if len(names) > 1 {
			// If all names differ only in letter case or accents, MariaDB reduces the list to the first and looks up only that table's file.
			// The empty name, which no table has, prevents that.
			names = append(names, "''")
		}
		rows, err := k.All(ctx, fmt.Sprintf("%s AND table_schema = %s AND table_name IN (%s) ORDER BY 2",
			query, mywire.String(database), strings.Join(names, ", ")))
		if err != nil {
			return nil, err
		}
		otherCase := func(row []string) bool { return !requested[relation{row[0], row[1]}] }
		all = append(all, slices.DeleteFunc(rows, otherCase)...)
	}
	return all, nil
}

// outlines returns the columns and keys of many tables with two queries. They lack defaults and the order of a key, and DDL may have
// come between their rows, so no record is made from them.
func outlines(ctx context.Context, k *mywire.Conn, tables []relation) (map[relation]*definition, error) {
	rows, err := queryAbout(ctx, k, tables, `SELECT table_schema, table_name, column_name, column_type, character_set_name, collation_name,
		column_key FROM information_schema.columns WHERE true`)
	if err != nil {
		return nil, err
	}
	versioned, err := queryAbout(ctx, k, tables,
		"SELECT table_schema, table_name FROM information_schema.tables WHERE table_type LIKE '%VERSIONED'")
	if err != nil {
		return nil, err
	}
	all := map[relation]*definition{}
	for _, r := range tables {
		all[r] = &definition{relation: r, mariaDB: k.MariaDB()}
	}
	for _, row := range rows {
		d := all[relation{row[0], row[1]}]
		if row[6] == "PRI" {
			d.key = append(d.key, len(d.columns))
			d.descending = append(d.descending, false)
		}
		declared := mytypes.Declaration{Name: row[2], Type: row[3], Charset: row[4], Collation: row[5], MariaDB: d.mariaDB}
		d.columns = append(d.columns, declared.Attribute())
	}
	for _, row := range versioned {
		all[relation{row[0], row[1]}].versioned = true
	}
	return all, nil
}

const (
	noDatabase       = 1049 // an error of the server
	describeAttempts = 8
)

// describe returns the present definition of a table, or nil if there is no such table. RENAME TABLE also takes views and sequences.
func describe(ctx context.Context, k *mywire.Conn, r relation) (*definition, error) {
	d, err := readDefinition(ctx, k, r)
	switch errorNumber(err) {
	case noTable, noDatabase:
		return nil, nil
	case tableDenied:
		err = fmt.Errorf("%w; grant SELECT on the table, or leave it out of the lists", err)
	case lockTimedOut:
		err = fmt.Errorf("%w: %w", errLocked, err)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the definition of %s: %w", r, err)
	}
	return d, nil
}

// tryColumns fails unless the user may read all columns. The catalog hides the others, so copied rows would lack them.
func (r relation) tryColumns(ctx context.Context, k *mywire.Conn) (struct{}, error) {
	return struct{}{}, k.Exec(ctx, "SELECT * FROM "+r.quoted()+" LIMIT 0")
}

// readDefinition holds no lock between its queries, so it repeats them until no DDL has come between. SHOW INDEX also reports why
// information_schema lacks a table: it is gone, locked or forbidden.
func readDefinition(ctx context.Context, k *mywire.Conn, r relation) (*definition, error) {
	if !k.MariaDB() {
		if err := k.Exec(ctx, "/*!80030 SET show_gipk_in_create_table_and_information_schema = ON */"); err != nil {
			return nil, err
		}
	}
	kinds, err := k.All(ctx, "SELECT table_type FROM information_schema.tables WHERE "+r.condition())
	if err != nil || slices.ContainsFunc(kinds, func(row []string) bool { return row[0] == "VIEW" || row[0] == "SEQUENCE" }) {
		return nil, err
	}
	var before *definition
	for range describeAttempts {
		indexes, err := k.All(ctx, "SHOW INDEX FROM "+r.quoted())
		if err != nil {
			return nil, err
		}
		d := &definition{relation: r, mariaDB: k.MariaDB()}
		primary, err := d.readColumns(ctx, k)
		if err != nil {
			return nil, err
		}
		d.takeKey(primary, indexes)
		if d.columns != nil && reflect.DeepEqual(d, before) {
			return d, nil
		}
		before = d
	}
	return nil, errChanged
}

// condition selects a table in information_schema.
func (r relation) condition() string {
	return "table_schema = " + mywire.String(r.Database) + " AND table_name = " + mywire.String(r.Name)
}

// readColumns also returns the columns that the server marks as those of the key.
func (d *definition) readColumns(ctx context.Context, k *mywire.Conn) (primary []int, err error) {
	var created string
	if d.mariaDB {
		rows, err := k.All(ctx, "SELECT table_type FROM information_schema.tables WHERE "+d.condition())
		if err != nil {
			return nil, err
		}
		d.versioned = slices.Contains(slices.Concat(rows...), "SYSTEM VERSIONED")
	} else if row, err := k.One(ctx, "SHOW CREATE TABLE "+d.quoted()); err == nil {
		created = row[1]
	} else if errorNumber(err) != tableDenied { // the user may have rights only to some columns
		return nil, err
	}
	err = k.Each(ctx, `SELECT column_name, column_type, character_set_name, collation_name, is_nullable, column_default, extra, column_key
		FROM information_schema.columns WHERE `+d.condition()+" ORDER BY ordinal_position", func(row [][]byte) error {
		if string(row[7]) == "PRI" {
			primary = append(primary, len(d.columns))
		}
		d.columns = append(d.columns, mytypes.Declaration{
			Name: string(row[0]), Type: string(row[1]), Charset: string(row[2]), Collation: string(row[3]), Nullable: string(row[4]) == "YES",
			Default: row[5], Extra: string(row[6]), MariaDB: d.mariaDB, Table: created,
		}.Attribute())
		return nil
	})
	return primary, err
}

// takeKey finds the first unique index that has just the columns of primary, in the rows of SHOW INDEX. Without such columns it takes
// the first unique index of NOT NULL columns that has a prefix, as Debezium does.
func (d *definition) takeKey(primary []int, parts [][]string) {
	const nonUnique, name, column, direction, prefix = 1, 2, 4, 5, 7
	for len(parts) > 0 {
		first, keyed := parts[0], *d
		for ; len(parts) > 0 && parts[0][name] == first[name]; parts = parts[1:] {
			part := parts[0]
			keyed.key = append(keyed.key, d.index(part[column]))
			keyed.descending = append(keyed.descending, part[direction] == "D")
			keyed.unordered = keyed.unordered || part[direction] == "" || part[prefix] != ""
			keyed.prefixKey = keyed.prefixKey || primary == nil && part[prefix] != ""
		}
		nullable := slices.ContainsFunc(keyed.key, func(at int) bool { return at < 0 || d.columns[at].Nullable })
		if first[nonUnique] == "0" && (keyed.prefixKey && !nullable || slices.Equal(slices.Sorted(slices.Values(keyed.key)), primary)) {
			*d = keyed
			d.unordered = d.unordered || slices.ContainsFunc(d.key, func(at int) bool { return !d.columns[at].Sortable(d.mariaDB) })
			return
		}
	}
}
