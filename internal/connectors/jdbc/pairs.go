package jdbc

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// This file has what a worker asks the databases before it accepts a source and a sink that belong together. A database that does not
// answer refuses nothing.

const pairTimeout = 10 * time.Second

var missingCascade = connect.Optional(MissingCascadeKey, "fail",
	"For a table of MySQL or MariaDB whose rows a foreign key deletes or changes without change events: fail refuses a new sink that "+
		"deletes, unless its table has such a key too; ignore accepts that the old rows stay. Only Millrace has this key.",
	connect.AnyCase("fail", "ignore"))

// MissingCascadeKey is the setting that accepts a table without its cascade.
const MissingCascadeKey = "missing.cascade.handling.mode"

// LacksCascade returns the table of a topic if that is known to lack a foreign key with an action, or does not exist yet.
func (f Feed) LacksCascade(ctx context.Context, topic string) string {
	table := f.tableOf(topic)
	if parts := strings.Split(topic, "."); len(parts) >= 3 { // MySQL's topics have the database in the place of the schema
		table = withSourceOf(topic, strings.ReplaceAll(f.formatOf(topic), "${source.db}", parts[len(parts)-2]))
	}
	if missingCascade.Get(f.Config) == "ignore" || strings.Contains(table, AnyName) {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, pairTimeout)
	defer cancel()
	s, t := f.open(ctx, table)
	if s == nil {
		return ""
	}
	defer s.Close()
	if t.kind == "" {
		return table
	}
	if has, err := s.db.hasCascade(ctx, t); has || err != nil {
		return ""
	}
	return table
}

func (s *postgresWriter) hasCascade(ctx context.Context, t *target) (bool, error) {
	const query = `SELECT 1 FROM pg_constraint WHERE contype = 'f' AND conrelid = $1::oid
		AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd'))`
	rows, err := s.selectAll(ctx, []*statement{{table: t, head: query, args: [][]byte{[]byte(t.id)}}})
	return len(rows) > 0, err
}

func (s *mysqlWriter) hasCascade(ctx context.Context, t *target) (bool, error) {
	row, err := s.conn.One(ctx, "SHOW CREATE TABLE "+t.name)
	return err == nil && (strings.Contains(row[1], "TE CASCADE") || strings.Contains(row[1], "TE SET NULL")), err // DELETE or UPDATE
}

// Clash is a topic that gets the rows of several tables of a source, because they have the same name in different schemas.
type Clash struct {
	Topic    string
	Table    string   // the first of them
	Integers []string // its columns with an integer type
}

// Clashes takes the configuration of a Source, and returns those of its topics that matter to the caller.
func Clashes(ctx context.Context, c connect.Config, matters func(topic string) bool) (all []Clash) {
	d, err := parseAddress(address.Get(c))
	if err != nil || queryOf(c) != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pairTimeout)
	defer cancel()
	tables, _ := findTables(ctx, c)
	byTopic := map[string][]relation{}
	for _, r := range tables {
		byTopic[prefix.Get(c)+r.Name] = append(byTopic[prefix.Get(c)+r.Name], r)
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if len(byTopic[topic]) < 2 || !matters(topic) {
			continue
		}
		clash := Clash{Topic: topic, Table: byTopic[topic][0].String()}
		clash.Integers, _ = d.integerColumns(ctx, c, byTopic[topic][0])
		all = append(all, clash)
	}
	return all
}

const integerColumnsQuery = `SELECT column_name FROM information_schema.columns
	WHERE data_type IN ('tinyint', 'smallint', 'mediumint', 'int', 'integer', 'bigint')`

func (a *postgresAddress) integerColumns(ctx context.Context, c connect.Config, r relation) ([]string, error) {
	conn, err := a.dial(ctx, c, sourceApplication)
	if err != nil {
		return nil, err
	}
	defer (&postgresSession{a, conn}).disconnect()
	rows, _ := conn.Query(ctx, integerColumnsQuery+" AND table_schema = $1 AND table_name = $2", r.Schema, r.Name) // the rows have the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

func (a *mysqlAddress) integerColumns(ctx context.Context, c connect.Config, r relation) ([]string, error) {
	m := mysqlSession{address: a, local: time.UTC}
	if err := m.login(ctx, c, sourceApplication, mysqlReading); err != nil {
		return nil, err
	}
	defer m.disconnect()
	rows, err := m.conn.All(ctx, integerColumnsQuery+" AND table_schema = "+mywire.String(r.Schema)+" AND table_name = "+mywire.String(r.Name))
	return slices.Concat(rows...), err
}

// KeyFields returns the fields that a sink's primary key is told to have, and whether it takes them from the keys of records.
func (f Feed) KeyFields() (fields []string, ofKey bool) {
	if f.Class == debeziumClass {
		return primaryFields.Get(f.Config), primaryMode.Get(f.Config) == "record_key"
	}
	return keyFields.Get(f.Config), keyMode.Get(f.Config) == "record_key"
}
