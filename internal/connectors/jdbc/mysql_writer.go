package jdbc

import (
	"context"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// mysqlWriter implements writer, the sink's session, for MySQL and MariaDB.
type mysqlWriter struct {
	*sink
	mysqlSession
	keyCollation string // compares bytes, so that keys which differ in Kafka differ in the table
	packet       []byte
	foreignKeys  serverKeys
}

func (a *mysqlAddress) writer(s *sink) writer {
	return &mysqlWriter{sink: s, mysqlSession: mysqlSession{address: a, writes: true}}
}

func (s *mysqlWriter) dial(ctx context.Context) error {
	s.local = s.encoder.zone
	modes := "STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION" // other modes truncate values to fit
	if s.mapper.mode != "none" {
		modes += ",NO_AUTO_VALUE_ON_ZERO"
	}
	if err := s.login(ctx, s.c, sinkApplication, "sql_mode = '"+modes+"'"); err != nil {
		return err
	}
	best, err := s.conn.One(ctx, `SELECT collation_name FROM information_schema.collations
		WHERE collation_name IN ('utf8mb4_0900_bin', 'utf8mb4_nopad_bin', 'utf8mb4_bin') ORDER BY LENGTH(collation_name) DESC`)
	if err == nil {
		err = s.avoidGapLocks(ctx)
	}
	if err != nil {
		_ = s.disconnect()
		return err
	}
	s.keyCollation = best[0]
	return nil
}

// avoidGapLocks sets READ COMMITTED. In REPEATABLE READ the deletion of a missing row, as by each tombstone, locks the gap between
// two rows, so tasks with different keys deadlock. Statement-based binary logging does not allow READ COMMITTED.
func (s *mysqlWriter) avoidGapLocks(ctx context.Context) error {
	if strings.Contains(strings.ToLower(s.address.Parameter("sessionVariables")), "_isolation") {
		return nil
	}
	statements, err := s.conn.All(ctx, "SHOW VARIABLES WHERE Variable_name = 'binlog_format' AND Value = 'STATEMENT'")
	if err != nil || len(statements) > 0 {
		return err
	}
	return s.conn.Exec(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
}

func (s *mysqlWriter) lookUp(ctx context.Context, name string) (*target, error) {
	database, table, qualified := strings.Cut(name, ".")
	if !qualified {
		database, table = s.address.database(), name
	}
	if database == "" || strings.Contains(table, ".") || utf8.RuneCountInString(table) > 64 {
		return nil, errorf(fatal, "%q is neither DATABASE.TABLE nor a table in the database of connection.url, of at most 64 characters; "+
			"set table.name.format, or rename topics with the RegexRouter transform", name)
	}
	similar, err := s.conn.All(ctx, mysqlTables+" AND table_schema = "+mywire.String(database)+
		" AND LOWER(table_name) = LOWER("+mywire.String(table)+")")
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(similar, func(r []string) bool { return r[1] == table || s.anyCase && strings.EqualFold(r[1], table) })
	if at < 0 && s.fold {
		at = slices.IndexFunc(similar, func(r []string) bool { return r[1] == folded(table) })
	}
	if at < 0 && len(similar) > 0 && !autoCreate.Get(s.c) {
		return nil, errorf(fatal, "there is no table %s, but there is %s; set table.name.format", name, similar[0][1])
	}
	t := &target{name: s.quote(database, table), id: s.quote(database, table), exact: true, columns: map[string]columnType{}}
	if s.anyCase {
		t.id, t.exact = strings.ToLower(t.id), name == strings.ToLower(name)
	}
	if at < 0 {
		return t, nil
	}
	t.name, t.kind = s.quote(database, similar[at][1]), similar[at][2]
	t.exact = similar[at][0] == database && similar[at][1] == table
	if !s.anyCase {
		t.id = t.name
	}
	engines, err := s.conn.All(ctx, "SELECT 1 FROM information_schema.tables JOIN information_schema.engines USING (engine)"+
		" WHERE transactions = 'NO' AND table_schema = "+mywire.String(similar[at][0])+" AND table_name = "+mywire.String(similar[at][1]))
	if err != nil {
		return nil, err
	}
	t.noRollback = len(engines) > 0
	return t, s.describe(ctx, t)
}

func (s *mysqlWriter) respells(string) bool { return s.fold || s.anyCase }

// describe reads the columns, under their names in lower case, and the unique indexes.
func (s *mysqlWriter) describe(ctx context.Context, t *target) error {
	columns, err := s.showColumns(ctx, t.name)
	if err != nil {
		return err
	}
	for _, c := range columns {
		t.columns[strings.ToLower(c.name)] = c.columnType
	}
	parts, err := s.conn.All(ctx, "SHOW INDEX FROM "+t.name+" WHERE Non_unique = 0")
	byName := map[string][]string{}
	for _, r := range parts {
		index, column := r[2], r[4]
		byName[index] = append(byName[index], s.quote(strings.ToLower(column)))
	}
	t.unique = slices.Collect(maps.Values(byName))
	t.secondKey = len(t.unique) > 1
	return err
}

func (s *mysqlWriter) column(t *target, name string) (string, bool) {
	name = strings.ToLower(name)
	_, ok := t.columns[name]
	return name, ok
}

func (s *mysqlWriter) definition(t *target, parts []string) string {
	if t.kind == "" {
		return "CREATE TABLE IF NOT EXISTS " + t.name + " (" + strings.Join(parts, ", ") + ")"
	}
	return "ALTER TABLE " + t.name + " ADD COLUMN " + strings.Join(parts, ", ADD COLUMN ")
}

func (s *mysqlWriter) define(ctx context.Context, sql string) (raced bool, err error) {
	const duplicateColumn = 1060
	err = s.conn.Exec(ctx, sql)
	return mysqlCode(err) == duplicateColumn, err
}

// onConflict guards against ON DUPLICATE KEY acting on any unique index, where it would overwrite the row of another key. A statement
// cannot raise an error, so the guard adds 1 to the largest integer if the keys differ.
func (s *mysqlWriter) onConflict(t *target, keys, others []string, guard string) (string, error) {
	withinKey := func(index []string) bool {
		return !slices.ContainsFunc(index, func(column string) bool { return !slices.Contains(keys, column) })
	}
	if t.kind == "TABLE" && !slices.ContainsFunc(t.unique, withinKey) {
		return "", errorf(fatal, "the table %s has no primary key or unique index on %s, which insert.mode=upsert needs; add one",
			t.name, strings.Join(keys, ", "))
	}
	same := joinEach(keys, " AND ", func(name string) string { return name + " <=> VALUES(" + name + ")" })
	clause := " ON DUPLICATE KEY UPDATE " + keys[0] + " = IF(" + largestInteger + " + (NOT (" + same + "))" + guard + ", " + keys[0] + ", NULL)"
	return clause + joinEach(others, "", func(name string) string { return ", " + name + " = VALUES(" + name + ")" }), nil
}

const largestInteger = "18446744073709551615"

func (s *mysqlWriter) transact(ctx context.Context, f func() error) error {
	if err := s.conn.Exec(ctx, "BEGIN"); err != nil {
		return err
	}
	if err := f(); err != nil {
		if s.conn.Exec(ctx, "ROLLBACK") != nil {
			_ = s.disconnect()
		}
		return err
	}
	return s.conn.Exec(ctx, "COMMIT")
}

func (s *mysqlWriter) send(ctx context.Context, all []*statement) error {
	const outOfRange, framing = 1690, 16
	for len(all) > 0 {
		leaders, rest := s.pack(all, min(1<<20, s.maxPacket-framing))
		if len(s.packet) > s.maxPacket-framing {
			return errorf(badRecord, "the row takes %d bytes; raise the server's max_allowed_packet of %d", len(s.packet), s.maxPacket)
		}
		result, err := s.conn.ExecContext(ctx, string(s.packet), nil)
		if mysqlCode(err) == outOfRange && strings.Contains(err.Error(), collationMark) {
			return collationError(leaders)
		}
		if mysqlCode(err) == outOfRange && strings.Contains(err.Error(), largestInteger) {
			return errorf(badRecord, "a row with another key has the same value in a unique index")
		}
		if err != nil {
			return err
		}
		counts := result.(mysql.Result).AllRowsAffected()
		if len(counts) != len(leaders) {
			return errorf(fatal, "the server has answered %d of %d statements", len(counts), len(leaders))
		}
		for i, st := range leaders {
			st.matched = counts[i]
		}
		all = rest
	}
	return nil
}

// pack fills the packet with at least one statement, and returns those that do not fit. It joins neighbouring INSERTs of one shape.
// leaders are the statements that it has not joined to an earlier one.
func (s *mysqlWriter) pack(all []*statement, limit int) (leaders, rest []*statement) {
	leaders = append(leaders, all[0])
	s.packet = append(s.packet[:0], all[0].sql()...)
	for i, st := range all[1:] {
		switch before := all[i]; {
		case len(s.packet)+len(st.head)+len(st.tuple)+len(st.tail)+len(st.guard) >= limit:
			return leaders, all[i+1:]
		case st.tuple != "" && st.head == before.head && st.tail == before.tail:
			s.packet = append(s.packet[:len(s.packet)-len(st.tail)], ',')
		default:
			s.packet = append(append(s.packet, ';'), st.head...)
			leaders = append(leaders, st)
		}
		s.packet = append(append(append(s.packet, st.tuple...), st.tail...), st.guard...)
	}
	return leaders, nil
}
