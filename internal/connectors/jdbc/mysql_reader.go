package jdbc

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// mysqlReading lets a result wait for a slow worker, and lets a position be a zero date. Other modes stay, for the user's query.
const mysqlReading = `net_write_timeout = 86400, sql_mode = TRIM(BOTH ',' FROM
	REPLACE(REPLACE(REPLACE(CONCAT(@@sql_mode, ','), 'NO_ZERO_DATE,', ''), 'NO_ZERO_IN_DATE,', ''), 'TRADITIONAL,', ''))`

// catalog lists tables, and treats each MySQL database as a schema. A table outside the database of the address is visible only if a
// setting names its database.
func (a *mysqlAddress) catalog(ctx context.Context, c connect.Config) (all []catalogEntry, err error) {
	m := mysqlSession{address: a, local: time.UTC}
	if err := m.login(ctx, c, sourceApplication, mysqlReading); err != nil {
		return nil, connect.Retry(err)
	}
	defer m.disconnect()
	like := func(key *connect.Key[string]) string {
		return " AND table_schema LIKE " + mywire.String(cmp.Or(key.Get(c), "%"))
	}
	rows, err := m.conn.All(ctx, mysqlTables+like(catalogPattern)+like(schemaPattern)+" ORDER BY 1, 2")
	everywhere := a.database() == "" || catalogPattern.Get(c) != "" || schemaPattern.Get(c) != ""
	named, patterns := whitelist.Get(c), includeList.Get(c)
	for i, r := range rows {
		e := catalogEntry{relation: relation{r[0], r[1]}, kind: r[2], oid: uint32(i)}
		begins := func(pattern string) bool {
			return strings.HasPrefix(strings.ReplaceAll(pattern, `\.`, "."), e.Schema+".")
		}
		e.visible = everywhere || e.Schema == a.database() || m.anyCase && strings.EqualFold(e.Schema, a.database()) ||
			slices.Contains(named, e.String()) || slices.ContainsFunc(patterns, begins)
		all = append(all, e)
	}
	return all, err
}

// partition names a table DATABASE.TABLE, as Confluent's source does, unless its offset is stored under a longer name.
func (a *mysqlAddress) partition(r relation, find func(connect.Fields) *connect.Partition) *connect.Partition {
	if p := partitionOf(a.database(), r, find); p.Stored() != nil {
		return p
	}
	return find(connect.Fields{"protocol": "1", "table": r.String()})
}

// mysqlReader implements reader, the source's session, for MySQL and MariaDB.
type mysqlReader struct {
	*source
	mysqlSession
	activity mysqlActivity
	spaces   map[*table]innoDBTable
	declared map[*table][]mysqlColumn // as of the last poll
}

func (a *mysqlAddress) reader(s *source) reader {
	session := mysqlSession{address: a, reserve: s.intake.expect}
	return &mysqlReader{source: s, mysqlSession: session, declared: map[*table][]mysqlColumn{}}
}

func (s *mysqlReader) dial(ctx context.Context) error {
	s.local, s.activity = s.zone.Location, mysqlActivity{}
	if err := s.login(ctx, s.c, sourceApplication, mysqlReading); err != nil {
		return err
	}
	level := strings.NewReplacer("DEFAULT", "REPEATABLE READ", "_", " ").Replace(isolation.Get(s.c))
	err := s.conn.Exec(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL "+level)
	if err == nil && mode.Get(s.c) != "bulk" && maxWait.Get(s.c) != 0 {
		err = s.checkProcessRight()
	}
	if err != nil {
		_ = s.disconnect()
	}
	return err
}

func (s *mysqlReader) now() (time.Time, error) {
	row, err := s.conn.One(s.ctx, "SELECT UTC_TIMESTAMP(6)")
	if err != nil {
		return time.Time{}, err
	}
	return parseTime(row[0], time.UTC)
}

func (s *mysqlReader) inspect(t *table, l *layout) (_ []resultColumn, err error) {
	if !t.isQuery() {
		if s.declared[t], err = s.showColumns(s.ctx, l.from); err != nil {
			return nil, err
		}
		l.constrained = true // MySQL knows it of views too
	}
	for _, c := range s.declared[t] {
		l.notNull[c.name] = c.notNull
		if c.primary {
			l.key = append(l.key, c.name)
		}
		if c.invisible && s.orders(t, c) {
			l.columns += ", " + s.quote(c.name)
		}
	}
	rows, err := s.query(t, "SELECT "+l.columns+" FROM "+l.from+" LIMIT 0", nil)
	if err != nil {
		return nil, err
	}
	_, err = rows.next()
	return rows.columns(), err
}

// orders reports whether a column gives the position of a row.
func (s *mysqlReader) orders(t *table, c mysqlColumn) bool {
	named := func(name string) bool { return strings.EqualFold(name, c.name) }
	return usesID(s.c) && (named(t.id) || t.id == "" && c.serial) || usesTime(s.c) && slices.ContainsFunc(t.times, named)
}

func (s *mysqlReader) spellings(name string, among []resultColumn) (all []string) {
	for _, c := range among {
		if strings.EqualFold(c.name, name) {
			all = append(all, c.name)
		}
	}
	return all
}

func (s *mysqlReader) serialColumn(t *table) (string, error) {
	for _, c := range s.declared[t] {
		if c.serial {
			return c.name, nil
		}
	}
	return "", errorf(fatal, "there is no AUTO_INCREMENT column; set incrementing.column.name")
}

func (s *mysqlReader) checkTimeDefaults(t *table, l *layout) error {
	for _, c := range s.declared[t] {
		if s.serverOffset != 0 && c.declared == "datetime" && c.localDefault && slices.Contains(l.times, c.name) {
			return localDefault(c.name, "has the offset "+(time.Duration(s.serverOffset)*time.Second).String())
		}
	}
	return nil
}

func (s *mysqlReader) serverOffsetAt(t time.Time) (time.Duration, error) {
	utc := mywire.String(t.UTC().Format(time.DateTime))
	row, err := s.conn.One(s.ctx, "SELECT COALESCE(TIMESTAMPDIFF(SECOND, "+utc+", CONVERT_TZ("+utc+", '+00:00', @@global.time_zone)), 0)")
	if err != nil {
		return 0, err
	}
	return time.ParseDuration(row[0] + "s")
}

func (s *mysqlReader) checkOrder(t *table, l *layout) error {
	l.nullsFirst = l.id != "" && len(l.times) > 0 && !l.notNull[l.id]
	if l.momentID { // its text changes with the session's offset
		return errorf(fatal, "the TIMESTAMP %q cannot be the incrementing column; use mode=timestamp", l.id)
	}
	if l.localTimes && l.zonedTimes && s.local != time.UTC {
		return errorf(fatal, "the timestamp columns are a DATETIME and a TIMESTAMP, which have one order only in UTC; "+
			"name columns of one type")
	}
	if l.localTimes && s.serverOffset != s.offset && timezone.IsSet(s.c) {
		// Verdict: setting db.timezone: The user has named the zone of the values.
		s.warnOnce(t, "the server's time zone is not db.timezone; "+
			"if the DATETIME columns have the server's time, set db.timezone to that zone",
			"server's offset", time.Duration(s.serverOffset)*time.Second)
	}
	if s.replica {
		return s.hidesTransactions(t, "the server is read-only, and a replica does not show the primary's open transactions", "Read from the primary")
	}
	return nil
}

// idTerm writes a number without quotes: MySQL would compare a text with it as a float.
func (s *mysqlReader) idTerm(q *selection, text string) string {
	if q.numericID && plainNumber.MatchString(text) {
		return text
	}
	return mywire.String(text)
}

func (s *mysqlReader) timeTerm(q *selection, text string) string {
	if t, err := parseTime(text, time.UTC); err == nil {
		text = s.timeText(t.Truncate(time.Microsecond), q.zonedTimes)
	}
	return mywire.String(text)
}

func (s *mysqlReader) textTerm(column string) string { return "HEX(" + s.quote(column) + ")" }

// query prepares its statement, because only the binary protocol has all digits of a FLOAT.
func (s *mysqlReader) query(t *table, sql string, _ [][]byte) (cursor, error) {
	prepared, err := s.conn.PrepareContext(s.ctx, sql)
	if err != nil {
		return nil, err
	}
	if prepared.NumInput() > 0 {
		return nil, errorf(fatal, "the query has a parameter; remove the question mark")
	}
	rows, err := prepared.(driver.StmtQueryContext).QueryContext(s.ctx, nil)
	if err != nil {
		return nil, err
	}
	n := len(rows.Columns())
	c := &mysqlCursor{prepared: prepared, rows: rows, offset: s.offsetText(), values: make([]driver.Value, n), row: make([][]byte, n)}
	for i, name := range rows.Columns() {
		kind := rows.(driver.RowsColumnTypeDatabaseTypeName).ColumnTypeDatabaseTypeName(i)
		precision, scale, _ := rows.(driver.RowsColumnTypePrecisionScale).ColumnTypePrecisionScale(i)
		c.described = append(c.described, s.resultColumn(t, name, kind, int(precision), int(scale)))
	}
	return c, nil
}

type mysqlCursor struct {
	prepared  driver.Stmt
	rows      driver.Rows
	described []resultColumn
	offset    string // of the session; it follows the text of a TIMESTAMP
	values    []driver.Value
	row       [][]byte
}

func (c *mysqlCursor) columns() []resultColumn { return c.described }

func (c *mysqlCursor) next() ([][]byte, error) {
	if err := c.rows.Next(c.values); err == io.EOF {
		return nil, errors.Join(c.rows.Close(), c.prepared.Close())
	} else if err != nil {
		return nil, err
	}
	for i, v := range c.values {
		if cap(c.row[i]) >= mywire.Large { // it is no longer reserved
			c.row[i] = nil
		}
		text := mywire.AppendValue(c.row[i][:0], v)
		switch {
		case v == nil:
			text = nil
		case text == nil:
			text = []byte{}
		case c.described[i].order == byMoment && !isZeroDate(string(text)):
			text = append(text, c.offset...)
		}
		c.row[i] = text
	}
	return c.row, nil
}
