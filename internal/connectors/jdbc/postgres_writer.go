package jdbc

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
)

// postgresWriter implements writer, the sink's session, for PostgreSQL.
type postgresWriter struct {
	*sink
	postgresSession
	parameters []string // $1, $2 and so on
	texts      argumentBlock
}

func (a *postgresAddress) writer(s *sink) writer {
	return &postgresWriter{sink: s, postgresSession: postgresSession{address: a}}
}

func (s *postgresWriter) dial(ctx context.Context) (err error) {
	s.conn, err = s.address.dial(ctx, s.c, sinkApplication)
	return err
}

func (s *postgresWriter) respells(name string) bool { return s.fold || len(name) >= maxName }

// normal applies quote.sql.identifiers to a name.
func (s *sink) normal(name string) string {
	if s.fold {
		return folded(name)
	}
	return name
}

const columnsQuery = `
SELECT c.oid, c.relkind::text, coalesce(a.attname::text, ''), coalesce(t.typoutput = 'array_out'::regproc, false),
	coalesce(coalesce(e.typoutput, t.typoutput) IN ('json_out'::regproc, 'jsonb_out'::regproc), false), coalesce(t.typcategory = 'D', false),
	coalesce(format_type(nullif(t.typbasetype, 0), t.typtypmod), format_type(a.atttypid, a.atttypmod), ''),
	coalesce(a.attnotnull, false), coalesce(a.atthasdef OR a.attidentity <> '', false),
	EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p' AND a.attnum = ANY(conkey)),
	coalesce(col_description(c.oid, a.attnum) = '` + managedComment + `', false),
	coalesce(a.attidentity = 'a', false), coalesce(to_jsonb(a)->>'attgenerated' <> '', false),
	(SELECT count(*) > 1 FROM pg_index WHERE indrelid = c.oid AND (indisunique OR indisexclusion))
FROM pg_class c LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
	LEFT JOIN pg_type t ON t.oid = a.atttypid LEFT JOIN pg_type e ON e.oid = t.typelem
WHERE c.oid = to_regclass($1) AND c.relkind IN ('r', 'p', 'v', 'm', 'f')`

// lookUp tries the spellings of a name.
func (s *postgresWriter) lookUp(ctx context.Context, name string) (*target, error) {
	t := &target{columns: map[string]columnType{}, fields: map[string]string{}}
	for _, written := range slices.Compact([]string{name, s.normal(name)}) {
		path := strings.Split(written, ".")
		schema, table := path[:len(path)-1:len(path)-1], path[len(path)-1]
		for _, spelling := range spellings(table, false) {
			t.name = quoted(append(schema, spelling)...)
			rows, err := s.conn.Query(ctx, columnsQuery, t.name)
			if err != nil {
				return nil, err
			}
			var oid uint32
			var kind, column string
			var c columnType
			add := func() error {
				c.family = postgresFamily(c.declared)
				t.columns[column] = c.withPostgresScale()
				return nil
			}
			into := []any{&oid, &kind, &column, &c.array, &c.json, &c.time, &c.declared, &c.notNull, &c.hasDefault, &c.primary, &c.managed,
				&c.identity, &c.generated, &t.secondKey}
			if _, err := pgx.ForEachRow(rows, into, add); err != nil {
				return nil, err
			}
			if t.kind = tableTypes[kind]; t.kind != "" {
				t.id, t.exact = fmt.Sprint(oid), written == name && spelling == table
				return t, s.describeMoney(ctx, t)
			}
		}
		t.name = quoted(append(schema, shortened(table))...)
		t.id, t.exact = t.name, written == name
	}
	return t, nil
}

var (
	postgresScale  = regexp.MustCompile(`^(?:numeric\(\d+,|timestamp\(|time\(|interval[a-z ]*\()(-?\d+)\)`)
	postgresLength = regexp.MustCompile(`^character(?: varying)?\((\d+)\)`)
)

func (c columnType) withPostgresScale() columnType {
	if m := postgresScale.FindStringSubmatch(c.declared); m != nil {
		c.scale, _ = strconv.Atoi(m[1])
		c.rounds = true
	} else if c.time || c.holdsTimes() || c.family == duration {
		c.scale, c.rounds = 6, true
	} else if m := postgresLength.FindStringSubmatch(c.declared); m != nil {
		c.length, _ = strconv.Atoi(m[1])
	}
	if m := intervalLastUnit.FindStringSubmatch(c.declared); m != nil {
		c.lastUnit = m[1]
	}
	return c
}

func (s *postgresWriter) column(t *target, name string) (string, bool) {
	if _, ok := t.columns[name]; ok {
		return name, true
	}
	for _, spelling := range spellings(name, s.fold) {
		if _, ok := t.columns[spelling]; ok {
			return spelling, true
		}
	}
	return "", false
}

func (s *postgresWriter) newColumn(f field, _ int) (name, kind string) {
	if beyondDay(f) {
		f.logical = "INTERVAL"
	}
	return shortened(s.normal(f.name)), sqlType(f)
}

func (s *postgresWriter) definition(t *target, parts []string) string {
	if t.kind == "" {
		return "CREATE TABLE IF NOT EXISTS " + t.name + " (" + strings.Join(parts, ", ") + ")"
	}
	return "ALTER TABLE " + t.name + " ADD COLUMN IF NOT EXISTS " + strings.Join(parts, ", ADD COLUMN IF NOT EXISTS ")
}

// define can lose a race, because IF NOT EXISTS does not see a table that another task is creating.
func (s *postgresWriter) define(ctx context.Context, sql string) (raced bool, err error) {
	_, err = s.conn.Exec(ctx, sql)
	return slices.Contains([]string{"23505", "42P07", "42710", "42703"}, sqlState(err)), err
}

func (s *postgresWriter) term(st *statement, f field, column string) (string, error) {
	t := st.table
	if len(f.name) >= maxName {
		if other := t.fields[column]; other != "" && other != s.normal(f.name) {
			return "", fmt.Errorf("the fields %q and %q both map to the column %s, because PostgreSQL keeps %d bytes of a name",
				other, f.name, quoted(column), maxName)
		}
		if t.fields[column] == "" && isTruncation(column, f.name) {
			s.t.ReportLoss(possibleColumnCollision(st.row, s.normal(f.name), column))
		}
		t.fields[column] = s.normal(f.name)
	}
	c := t.columns[column]
	if c.isVector() {
		f.asPgvector(c)
	}
	if err := s.encoder.admit(&f, &c); err != nil {
		return "", err
	}
	arg, err := s.argument(st, &f, column, &c)
	if err != nil {
		return "", err
	}
	if st.args == nil && st.plan != nil {
		st.args = make([][]byte, 0, len(st.plan.columns))
	}
	st.args = append(st.args, arg)
	return s.parameter(len(st.args)), nil
}

// argument returns the text of a field that has been admitted to its column, or nil for null.
func (s *postgresWriter) argument(st *statement, f *field, column string, c *columnType) ([]byte, error) {
	if f.isPlainNumber() && !c.mayRoundNumbers() {
		return s.texts.number(f.value), nil
	}
	text := s.encoder.argument(f, c)
	if f.value.Type() == connect.TypeBoolean && (c.family == bitString || (c.managed && c.declared != "text")) { // it may be a number by now
		text = "0"
		if f.value.Bool() {
			text = "1"
		}
	}
	if s.mapper.events != nil && c.refusesNUL(text) {
		return nil, errNUL
	}
	text, err := s.checkRounding(st, f, column, c, text)
	if err != nil || f.value.IsNull() {
		return nil, err
	}
	if c.isMoney() {
		text = c.moneyText(text)
	}
	return s.texts.text(text), nil
}

// parameter returns $n.
func (s *postgresWriter) parameter(n int) string {
	for len(s.parameters) < n {
		s.parameters = append(s.parameters, "$"+strconv.Itoa(len(s.parameters)+1))
	}
	return s.parameters[n-1]
}

var errNUL = errors.New("PostgreSQL cannot store a NUL character in text or jsonb. " + skipAdvice)

func (c columnType) refusesNUL(text string) bool {
	const escaped = `\u0000`
	return strings.IndexByte(text, 0) >= 0 ||
		c.declared == "jsonb" && strings.Contains(text, escaped) && strings.Contains(strings.ReplaceAll(text, `\\`, ""), escaped)
}

func (s *postgresWriter) onConflict(_ *target, keys, others []string, _ string) (string, error) {
	clause := " ON CONFLICT (" + strings.Join(keys, ", ") + ") DO "
	if len(others) == 0 {
		return clause + "NOTHING", nil
	}
	return clause + "UPDATE SET " + joinEach(others, ", ", func(name string) string { return name + " = EXCLUDED." + name }), nil
}

func (s *postgresWriter) transact(ctx context.Context, f func() error) error {
	return pgx.BeginFunc(ctx, s.conn, func(pgx.Tx) error { return f() })
}

// noArbiter has the SQLSTATEs of an upsert into a table without a fitting constraint.
var noArbiter = []string{"42P10", "42809"}

func (s *postgresWriter) send(ctx context.Context, all []*statement) error {
	joined, err := s.join(ctx, all)
	if err != nil {
		return err
	}
	err = s.run(ctx, joined, nil)
	if sqlState(err) == cardinalityViolation && len(joined) < len(all) { // keys with different texts can be equal, so write splits the rows
		return errorf(badRecord, "%w", err)
	}
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok && s.mode == "upsert" && slices.Contains(noArbiter, serverErr.Code) &&
		strings.Contains(serverErr.Message, "ON CONFLICT") {
		return fmt.Errorf("%w. insert.mode=upsert needs a primary key or a unique index on exactly the key's columns, and PostgreSQL "+
			"accepts none that has WITHOUT OVERLAPS; give the table a plain primary key on those columns instead", err)
	}
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok && len(all) == 1 {
		if columns := refusedColumns(all[0], serverErr); len(columns) > 0 {
			err = fmt.Errorf("the column %s: %w", strings.Join(columns, " or "), err)
		}
	}
	return err
}

// queue puts statements into a pipeline, and prepares them again. One that is kept would keep the types of its parameters: after a
// DATE column has become a TIMESTAMP, it would still cut off the time.
func (s *postgresWriter) queue(ctx context.Context, all []*statement) *pgconn.Pipeline {
	pipeline, names, limit := s.conn.PgConn().StartPipeline(ctx), map[string]string{}, 256
	if s.address.DefaultQueryExecMode != pgx.QueryExecModeCacheStatement {
		limit = 1 // the first has no name
	}
	var sql string
	for i, st := range all {
		if i == 0 || st.head != all[i-1].head || st.tuple != all[i-1].tuple || st.tail != all[i-1].tail {
			sql = st.sql()
		}
		name, prepared := names[sql]
		if !prepared {
			if len(names) == limit {
				clear(names)
			}
			if len(names) > 0 {
				name = "millrace_" + strconv.Itoa(len(names))
				pipeline.SendDeallocate(name)
			}
			pipeline.SendPrepare(name, sql, nil)
			names[sql] = name
		}
		pipeline.SendQueryPrepared(name, st.args, nil, nil)
	}
	return pipeline
}

// run sends statements in one pipeline, and sets their field matched.
func (s *postgresWriter) run(ctx context.Context, all []*statement, onRow func([][]byte)) error {
	pipeline := s.queue(ctx, all)
	defer pipeline.Close()
	if err := pipeline.Sync(); err != nil {
		return err
	}
	for {
		result, err := pipeline.GetResults()
		switch result := result.(type) {
		case nil: // an error, or the end
			return err
		case *pgconn.ResultReader:
			for onRow != nil && result.NextRow() {
				onRow(result.Values())
			}
			tag, err := result.Close()
			if err != nil {
				return err
			}
			all[0].matched = tag.RowsAffected()
			all = all[1:]
		}
	}
}

var refusedParameter = regexp.MustCompile(`portal parameter \$(\d+)`)

// refusedColumns returns the columns that an error about a value may mean. PostgreSQL names only the parameter or the type.
func refusedColumns(st *statement, serverErr *pgconn.PgError) (names []string) {
	parameter := refusedParameter.FindStringSubmatch(serverErr.Where)
	if st.plan == nil {
		return nil
	}
	for i, name := range st.plan.columns {
		declared := st.table.columns[name].declared
		tooLarge := serverErr.Code == "22001" && strings.HasSuffix(serverErr.Message, declared) ||
			serverErr.Code == "22003" && strings.HasPrefix(declared, "numeric(")
		if parameter == nil && tooLarge || parameter != nil && parameter[1] == strconv.Itoa(i+1) {
			names = append(names, quoted(name))
		}
	}
	return names
}
