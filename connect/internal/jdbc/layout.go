package jdbc

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// layout is what the source knows about the columns of a table or query. It is read again for each poll, because tables change.
type layout struct {
	from    string          // what follows FROM
	notNull map[string]bool // by column
	zone    zone

	id        string // the incrementing column; "": the mode has none
	numericID bool
	nanID     bool // its type has NaN and Infinity

	times                  []string      // the columns with the time of the last change; none: the mode has none
	localTimes, zonedTimes bool          // whether one of them is a TIMESTAMP, a TIMESTAMPTZ
	rounding               time.Duration // the coarsest precision among them
}

// describe reads the layout of a table, and checks that it has the columns that the mode needs.
func (s *source) describe(t *table) (*layout, error) {
	l := &layout{from: t.quoted(), zone: s.zone, notNull: map[string]bool{}}
	if t.isQuery() {
		l.from = "(" + strings.TrimRight(queryOf(s.c), "; \t\r\n") + "\n) AS query" // the line feed ends a comment
	}
	if t.isQuery() && mode.Get(s.c) == "bulk" {
		return l, nil
	}
	described, err := s.conn.PgConn().Prepare(s.ctx, "", "SELECT * FROM "+l.from, nil)
	if err != nil {
		return nil, err
	}
	var constrained bool // views and queries have no NOT NULL
	if !t.isQuery() {
		var names []string
		err := s.conn.QueryRow(s.ctx, `SELECT relkind IN ('r', 'p'), ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnotnull)
			FROM pg_class c WHERE oid = $1::text::regclass`, l.from).Scan(&constrained, &names)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			l.notNull[name] = true
		}
	}
	if usesID(s.c) {
		if err := s.describeID(t, l, described.Fields); err != nil {
			return nil, err
		}
	}
	if usesTime(s.c) {
		if err := s.describeTimes(t, l, described.Fields); err != nil {
			return nil, err
		}
	}
	if constrained {
		return l, s.checkNulls(t, l)
	}
	return l, nil
}

func (s *source) findColumn(fields []pgconn.FieldDescription, name string) (pgconn.FieldDescription, error) {
	for _, spelling := range spellings(name, quoting.Get(s.c) == "never") {
		if at := slices.IndexFunc(fields, func(f pgconn.FieldDescription) bool { return f.Name == spelling }); at >= 0 {
			return fields[at], nil
		}
	}
	return pgconn.FieldDescription{}, errorf(fatal, "there is no column %q", name)
}

func (s *source) describeID(t *table, l *layout, fields []pgconn.FieldDescription) (err error) {
	if t.id == "" {
		if t.id, err = s.serialColumn(t); err != nil {
			return err
		}
	}
	f, err := s.findColumn(fields, t.id)
	if err != nil {
		return err
	}
	l.id = f.Name
	switch f.DataTypeOID {
	case pgtype.NumericOID, pgtype.Float4OID, pgtype.Float8OID:
		l.numericID, l.nanID = true, true
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.OIDOID:
		l.numericID = true
	}
	if t.layout != nil || t.isQuery() || usesTime(s.c) {
		return nil
	}
	var cached bool
	err = s.conn.QueryRow(s.ctx, `SELECT EXISTS (SELECT FROM pg_sequence q JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = q.seqrelid
		WHERE q.seqcache > 1 AND d.refobjid = $1::text::regclass AND d.refobjsubid = $2::int)`, l.from, int(f.TableAttributeNumber)).Scan(&cached)
	if cached {
		s.warnOnce(t, "the sequence gives each session a block of ids, so rows can be missed; use ALTER SEQUENCE with CACHE 1", "column", l.id)
	}
	return err
}

// serialColumn finds the column that takes its values from a sequence.
func (s *source) serialColumn(t *table) (name string, err error) {
	err = s.conn.QueryRow(s.ctx, `SELECT a.attname::text FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		WHERE a.attrelid = $1::text::regclass AND a.attnum > 0 AND NOT a.attisdropped AND (a.attidentity <> '' OR pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%')
		ORDER BY a.attnum LIMIT 1`, t.quoted()).Scan(&name)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", errorf(fatal, "there is no serial or identity column; set incrementing.column.name")
	}
	return name, err
}

func (s *source) describeTimes(t *table, l *layout, fields []pgconn.FieldDescription) error {
	for _, name := range t.times {
		f, err := s.findColumn(fields, name)
		if err != nil {
			return err
		}
		switch f.DataTypeOID {
		case pgtype.TimestampOID:
			l.localTimes = true
		case pgtype.TimestamptzOID:
			l.zonedTimes = true
		default:
			return errorf(fatal, "the column %q is not a TIMESTAMP or TIMESTAMPTZ", name)
		}
		if f.TypeModifier >= 0 { // the digits of the second
			unit := time.Second
			for range f.TypeModifier {
				unit /= 10
			}
			l.rounding = max(l.rounding, unit)
		}
		l.times = append(l.times, f.Name)
	}
	return nil
}

// checkNulls reports columns that allow rows without a position. The source never reads such rows.
func (s *source) checkNulls(t *table, l *layout) error {
	noID, noTime := l.id != "" && !l.notNull[l.id], len(l.times) > 0 && !slices.ContainsFunc(l.times, func(name string) bool { return l.notNull[name] })
	columns := l.id
	if noTime {
		columns = strings.Join(l.times, ", ")
	}
	switch {
	case (noID || noTime) && nonNull.Get(s.c):
		return errorf(fatal, "the column %s allows null, and validate.non.null is true; make it NOT NULL", columns)
	case (noTime || noID && len(l.times) == 0) && !nonNull.IsSet(s.c):
		s.warnOnce(t, "the column allows null, and rows with null in it are not read; make it NOT NULL, or set validate.non.null=false", "column", columns)
	}
	return nil
}
