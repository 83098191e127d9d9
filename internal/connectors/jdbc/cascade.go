package jdbc

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Kafka does not order the records of two tables' topics relative to each other. So the deletion of a row can arrive after rows that belong
// to its successor with the same key, and a foreign key with ON DELETE CASCADE would remove those for good. The sink therefore defers
// a deletion that would change rows of another of its tables (deferral.go). A copy of a MySQL database is exempt: it needs its cascades, because the
// binlog lacks their changes.

var allowCascades = connect.Optional("delete.cascade.enabled", false,
	"Whether a deletion may change rows of another table of this sink through a foreign key. With false it waits until those rows "+
		"are gone, unless the record is from a MySQL or MariaDB server that does not log cascades. Only Millrace has this key.")

// foreignKey is a constraint by which a deletion changes the rows of another table, its child.
type foreignKey struct {
	name                string
	child               target // with only its name and id
	table               string // the child's name without quotes and schema
	columns, referenced string // quoted, between commas
	deletes             bool   // ON DELETE CASCADE, and not SET NULL or SET DEFAULT
}

// cascade is a chain of foreign keys from a table to another table of the sink.
type cascade []foreignKey

// cascades caches the chains that begin at one table, with the time at which they were read.
type cascades struct {
	all  []cascade
	read time.Time
}

// cascadesKept is how long it may take until the sink notices a new foreign key.
const cascadesKept = time.Minute

// blockingKey returns the foreign key by which a deletion would change rows of another table of the sink, or nil. It first locks the rows
// that it will delete, so that no other task adds a reference to them meanwhile.
func (s *sink) blockingKey(ctx context.Context, deletion *statement) (*foreignKey, error) {
	finds := func(query string) (bool, error) {
		rows, err := s.db.selectAll(ctx, []*statement{{table: deletion.table, head: query, args: deletion.args}})
		return len(rows) > 0, err
	}
	deleted := " FROM " + deletion.table.name + deletion.tail
	if deletion.row.action == remove {
		if found, err := finds("SELECT 1" + deleted + " FOR UPDATE"); !found {
			return nil, err
		}
	}
	for _, chain := range deletion.cascades {
		rows := deleted
		for _, key := range chain {
			rows = " FROM " + key.child.name + " WHERE (" + key.columns + ") IN (SELECT " + key.referenced + rows + ")"
		}
		switch found, err := finds("SELECT 1" + rows + " LIMIT 1"); {
		case err != nil:
			return nil, err
		case found:
			return &chain[len(chain)-1], nil
		}
	}
	return nil, nil
}

// cascadesOf returns the chains by which a deletion from a table reaches another table of the sink.
func (s *sink) cascadesOf(ctx context.Context, t *target) (_ []cascade, err error) {
	if time.Since(t.cascades.read) > cascadesKept {
		if t.cascades.all, err = s.followKeys(ctx, t, nil, map[string]bool{t.id: true}); err != nil {
			return nil, err
		}
		t.cascades.read = time.Now()
	}
	return t.cascades.all, nil
}

// followKeys continues a chain that ends at a table. visited has the ids of the chain's tables.
func (s *sink) followKeys(ctx context.Context, t *target, chain cascade, visited map[string]bool) (found []cascade, _ error) {
	keys, err := s.db.references(ctx, t)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if visited[key.child.id] {
			continue
		}
		longer := append(slices.Clip(chain), key)
		switch written, err := s.writes(ctx, key); {
		case err != nil:
			return nil, err
		case written:
			found = append(found, longer)
		case key.deletes:
			visited[key.child.id] = true
			further, err := s.followKeys(ctx, &key.child, longer, visited)
			if err != nil {
				return nil, err
			}
			delete(visited, key.child.id)
			found = append(found, further...)
		}
	}
	return found, nil
}

// writes reports whether the sink has written the child of a foreign key, or a subscribed topic leads to it.
func (s *sink) writes(ctx context.Context, key foreignKey) (bool, error) {
	if s.collisions.claims[key.child.id] != "" {
		return true, nil
	}
	routes, err := s.subscription().Routes(ctx)
	if err != nil {
		return false, connect.Retry(err)
	}
	for topic, routed := range routes {
		switch name := withSourceOf(topic, s.mapper.tableOf(routed)); {
		case !mayName(name, key.table):
		case strings.Contains(name, AnyName):
			return true, nil
		default:
			t, err := s.db.lookUp(ctx, name)
			if err != nil && classify(err) == transient {
				return false, err
			}
			if err == nil && t.id == key.child.id { // after another error the sink could not write that topic either
				return true, nil
			}
		}
	}
	return false, nil
}

const referencesQuery = `
SELECT conname, conrelid, conrelid::regclass, (SELECT relname FROM pg_class WHERE oid = conrelid), confdeltype,
	(SELECT string_agg(quote_ident(attname), ', ' ORDER BY place) FROM unnest(conkey) WITH ORDINALITY k(number, place)
		JOIN pg_attribute ON attrelid = conrelid AND attnum = number),
	(SELECT string_agg(quote_ident(attname), ', ' ORDER BY place) FROM unnest(confkey) WITH ORDINALITY k(number, place)
		JOIN pg_attribute ON attrelid = confrelid AND attnum = number)
FROM pg_constraint WHERE contype = 'f' AND confrelid = $1::oid AND confdeltype IN ('c', 'n', 'd')
	AND current_setting('session_replication_role') <> 'replica'`

func (s *postgresWriter) references(ctx context.Context, t *target) (keys []foreignKey, _ error) {
	rows, err := s.selectAll(ctx, []*statement{{table: t, head: referencesQuery, args: [][]byte{[]byte(t.id)}}})
	for _, r := range rows {
		keys = append(keys, foreignKey{name: r[0], child: target{id: r[1], name: r[2]}, table: r[3], deletes: r[4] == "c",
			columns: r[5], referenced: r[6]})
	}
	return keys, err
}

// serverKeys has the foreign keys of a whole MySQL server, by the id of the table that they refer to. Reading them scans the server's
// catalog, so all tables that ask within serverKeysKept share one result.
type serverKeys struct {
	byParent map[string][]foreignKey
	read     time.Time
}

const serverKeysKept = 5 * time.Second

func (s *mysqlWriter) references(ctx context.Context, t *target) ([]foreignKey, error) {
	if time.Since(s.foreignKeys.read) > serverKeysKept {
		byParent, err := s.readForeignKeys(ctx)
		if err != nil {
			return nil, err
		}
		s.foreignKeys = serverKeys{byParent, time.Now()}
	}
	return s.foreignKeys.byParent[t.id], nil
}

func (s *mysqlWriter) readForeignKeys(ctx context.Context) (map[string][]foreignKey, error) {
	names := func(column string) string {
		return "GROUP_CONCAT(CONCAT('`', REPLACE(" + column + ", '`', '``'), '`') ORDER BY ordinal_position)"
	}
	rows, err := s.conn.All(ctx, "SELECT k.constraint_name, k.table_schema, k.table_name, delete_rule, "+names("column_name")+", "+
		names("referenced_column_name")+", k.referenced_table_schema, k.referenced_table_name"+`
		FROM information_schema.key_column_usage k JOIN information_schema.referential_constraints r
			ON r.constraint_schema = k.constraint_schema AND r.constraint_name = k.constraint_name AND r.table_name = k.table_name
		WHERE delete_rule IN ('CASCADE', 'SET NULL') AND @@foreign_key_checks AND k.referenced_table_name IS NOT NULL
		GROUP BY 1, 2, 3, 4, 7, 8`)
	byParent := map[string][]foreignKey{}
	for _, r := range rows {
		parent, child := s.idOf(r[6], r[7]), target{id: s.idOf(r[1], r[2]), name: s.quote(r[1], r[2])}
		byParent[parent] = append(byParent[parent],
			foreignKey{name: r[0], child: child, table: r[2], deletes: r[3] == "CASCADE", columns: r[4], referenced: r[5]})
	}
	return byParent, err
}

// idOf returns the target.id of a table that exists.
func (s *mysqlWriter) idOf(database, table string) string {
	if s.anyCase {
		return strings.ToLower(s.quote(database, table))
	}
	return s.quote(database, table)
}
