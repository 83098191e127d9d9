package jdbc

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
)

// tableTypes are JDBC's names for the values of pg_class.relkind.
var tableTypes = map[string]string{"r": "TABLE", "p": "PARTITIONED TABLE", "v": "VIEW", "m": "MATERIALIZED VIEW", "f": "FOREIGN TABLE"}

// catalogQuery lists parents for partitions, and for children by inheritance that add no column.
const catalogQuery = `
SELECT n.nspname::text, c.relname::text, c.relkind::text, c.oid,
	ARRAY(SELECT i.inhparent FROM pg_inherits i WHERE i.inhrelid = c.oid AND NOT EXISTS (
		SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
		AND NOT EXISTS (SELECT FROM pg_attribute p WHERE p.attrelid = i.inhparent AND p.attname = a.attname))),
	n.nspname LIKE $1 AND current_database() LIKE $2
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND c.relpersistence <> 't' ORDER BY 1, 2`

func (a *postgresAddress) catalog(ctx context.Context, c connect.Config) ([]catalogEntry, error) {
	conn, err := a.dial(ctx, c, sourceApplication)
	if err != nil {
		return nil, connect.Retry(err)
	}
	defer (&postgresSession{a, conn}).disconnect()
	rows, err := conn.Query(ctx, catalogQuery, cmp.Or(schemaPattern.Get(c), "%"), cmp.Or(catalogPattern.Get(c), "%"))
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (e catalogEntry, err error) {
		err = row.Scan(&e.Schema, &e.Name, &e.kind, &e.oid, &e.parents, &e.visible)
		if e.kind = tableTypes[e.kind]; e.Schema == "pg_catalog" || e.Schema == "information_schema" {
			e.kind = "SYSTEM " + e.kind
		}
		return e, err
	})
}

func (a *postgresAddress) partition(r relation, find func(connect.Fields) *connect.Partition) *connect.Partition {
	return partitionOf(a.Database, r, find)
}

// postgresReader implements reader, the source's session, for PostgreSQL.
type postgresReader struct {
	*source
	postgresSession
	standby  bool
	xidsOnly bool // the locks of writers can't be seen
	// serverZone is the time zone of a new session, if that is not UTC all year, and the mode needs a db.timezone that is not set.
	serverZone string
}

func (a *postgresAddress) reader(s *source) reader {
	return &postgresReader{source: s, postgresSession: postgresSession{address: a}}
}

func (s *postgresReader) dial(ctx context.Context) error {
	config, err := s.address.login(s.c, sourceApplication)
	if err != nil {
		return err
	}
	pgwire.Attach(&config.Config).OnLarge = s.intake.onLarge
	if s.conn, err = pgx.ConnectConfig(ctx, config); err != nil {
		return err
	}
	// The texts of values depend on the first four.
	set := "SET datestyle TO 'ISO'; SET bytea_output TO 'hex'; SET extra_float_digits TO 3; SET timezone TO '" + strings.ReplaceAll(s.zone.setting, "'", "''") + "'"
	if level := isolation.Get(s.c); level != "DEFAULT" {
		set += "; SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL " + strings.ReplaceAll(level, "_", " ")
	}
	if err = s.readServerZone(ctx); err == nil {
		_, err = s.conn.Exec(ctx, set)
	}
	if err == nil {
		err = s.conn.QueryRow(ctx, "SELECT pg_is_in_recovery()").Scan(&s.standby)
		s.xidsOnly = s.standby
	}
	if err != nil {
		_ = s.disconnect()
	}
	return err
}

// readServerZone must run before the session gets its own time zone.
func (s *postgresReader) readServerZone(ctx context.Context) error {
	if !usesTime(s.c) || timezone.IsSet(s.c) {
		return nil
	}
	return s.conn.QueryRow(ctx, `SELECT CASE WHEN extract(timezone FROM now()) = 0 AND extract(timezone FROM now() + interval '6 months') = 0
		THEN '' ELSE current_setting('TimeZone') END`).Scan(&s.serverZone)
}

func (s *postgresReader) now() (now time.Time, err error) {
	err = s.conn.QueryRow(s.ctx, "SELECT now()").Scan(&now)
	return now, err
}

func (s *postgresReader) inspect(t *table, l *layout) ([]resultColumn, error) {
	described, err := s.conn.PgConn().Prepare(s.ctx, "", "SELECT * FROM "+l.from, nil)
	if err != nil {
		return nil, err
	}
	if !t.isQuery() {
		var names []string
		// From PostgreSQL 18 on, attnotnull is also true for NOT NULL … NOT VALID, under which old rows keep their nulls.
		err = s.conn.QueryRow(s.ctx, `SELECT relkind IN ('r', 'p'),
			ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnotnull AND NOT EXISTS (
				SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND NOT convalidated AND attnum = ANY (conkey))),
			ARRAY(SELECT attname::text FROM pg_attribute JOIN pg_index ON indrelid = attrelid AND attnum = ANY (indkey)
				WHERE attrelid = c.oid AND indisprimary)
			FROM pg_class c WHERE oid = $1::text::regclass`, l.from).Scan(&l.constrained, &names, &l.key)
		for _, name := range names {
			l.notNull[name] = true
		}
	}
	return s.resultColumns(described.Fields), err
}

// origin includes the file of the column's sequence, which changes at TRUNCATE … RESTART IDENTITY.
func (s *postgresReader) origin(_ *table, l *layout) (origin string, _ error) {
	column := l.id
	if len(l.times) > 0 {
		column = l.times[0]
	}
	described, err := s.conn.PgConn().Prepare(s.ctx, "", "SELECT "+s.quote(column)+" FROM "+l.from, nil)
	if err != nil {
		return "", err
	}
	f := described.Fields[0]
	if f.TableOID == 0 {
		return queryOrigin(l), nil
	}
	err = s.conn.QueryRow(s.ctx, `SELECT concat_ws(' ', current_database(), $1::oid, (SELECT max(relfilenode) FROM pg_depend JOIN pg_class c ON c.oid = objid
		WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = $1 AND refobjsubid = $2 AND relkind = 'S'))`,
		f.TableOID, int32(f.TableAttributeNumber)).Scan(&origin)
	return origin, err
}

// hasRestartedIDs returns false, because the origin has the file of the column's sequence.
func (s *postgresReader) hasRestartedIDs(*table, *layout) (bool, error) { return false, nil }

var postgresOrders = map[uint32]orderKind{
	pgtype.NumericOID: byFloat, pgtype.Float4OID: byFloat, pgtype.Float8OID: byFloat,
	pgtype.Int2OID: byNumber, pgtype.Int4OID: byNumber, pgtype.Int8OID: byNumber, pgtype.OIDOID: byNumber,
	pgtype.TimestampOID: byLocalTime, pgtype.TimestamptzOID: byMoment,
}

func (s *postgresReader) resultColumns(fields []pgconn.FieldDescription) (all []resultColumn) {
	for _, f := range fields {
		schema := s.decoder.schema(f.DataTypeOID, f.TypeModifier)
		all = append(all, resultColumn{name: f.Name, schema: schema, order: postgresOrders[f.DataTypeOID], digits: int(f.TypeModifier),
			decode:     func(text string) (connect.Value, error) { return s.decoder.value(f.DataTypeOID, schema, text) },
			whyNull:    "a NUMERIC is NaN, which a decimal or an integer can't represent; it is sent as null, and sinks stop at it",
			nullIsLoss: true})
	}
	return all
}

func (s *postgresReader) spellings(name string, _ []resultColumn) []string {
	return spellings(name, quoting.Get(s.c) == "never")
}

// serialColumn finds the column that takes its values from a sequence.
func (s *postgresReader) serialColumn(t *table) (name string, err error) {
	err = s.conn.QueryRow(s.ctx, `SELECT a.attname::text FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		WHERE a.attrelid = $1::text::regclass AND a.attnum > 0 AND NOT a.attisdropped AND (a.attidentity <> '' OR pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%')
		ORDER BY a.attnum LIMIT 1`, t.quoted()).Scan(&name)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", errorf(fatal, "there is no serial or identity column; set incrementing.column.name")
	}
	return name, err
}

// checkTimeDefaults also finds the column that a query passes through.
func (s *postgresReader) checkTimeDefaults(_ *table, l *layout) error {
	if s.serverZone == "" {
		return nil
	}
	described, err := s.conn.PgConn().Prepare(s.ctx, "", "SELECT * FROM "+l.from, nil)
	if err != nil {
		return err
	}
	for _, f := range described.Fields {
		if f.DataTypeOID != pgtype.TimestampOID || !slices.Contains(l.times, f.Name) {
			continue
		}
		var expression string
		err := s.conn.QueryRow(s.ctx, `SELECT coalesce((SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = $1 AND adnum = $2), '')`,
			f.TableOID, int16(f.TableAttributeNumber)).Scan(&expression)
		if err != nil {
			return err
		}
		if writesLocalTime(expression) {
			return localDefault(f.Name, "is "+s.serverZone)
		}
	}
	return nil
}

func (s *postgresReader) serverOffsetAt(t time.Time) (time.Duration, error) {
	if s.serverZone == "" {
		return 0, nil
	}
	var seconds int64
	err := s.conn.QueryRow(s.ctx, "SELECT extract(epoch FROM (t AT TIME ZONE $2::text) - (t AT TIME ZONE 'UTC'))::bigint FROM to_timestamp($1::bigint) t",
		t.Unix(), s.serverZone).Scan(&seconds)
	return time.Duration(seconds) * time.Second, err
}

func (s *postgresReader) checkOrder(t *table, l *layout) error {
	if s.standby {
		err := s.hidesTransactions(t, "the server is a standby, which shows a transaction only after its first write", "Read from the primary")
		if err != nil {
			return err
		}
	}
	if t.layout != nil || t.isQuery() || l.id == "" || len(l.times) > 0 {
		return nil
	}
	var cached bool
	err := s.conn.QueryRow(s.ctx, `SELECT EXISTS (SELECT FROM pg_sequence q JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = q.seqrelid
		WHERE q.seqcache > 1 AND d.refobjid = $1::text::regclass AND
		d.refobjsubid = (SELECT attnum FROM pg_attribute WHERE attrelid = d.refobjid AND attname = $2::text))`, l.from, l.id).Scan(&cached)
	if cached {
		return s.mayMissRows(t, "the sequence of the column "+l.id+" gives each session a block of ids",
			"Use ALTER SEQUENCE with CACHE 1, or a mode with a timestamp")
	}
	return err
}

// idTerm leaves the type to the database, which takes it from the column.
func (s *postgresReader) idTerm(q *selection, text string) string {
	q.args = append(q.args, []byte(text))
	return "$" + strconv.Itoa(len(q.args))
}

func (s *postgresReader) timeTerm(q *selection, text string) string { return s.idTerm(q, text) }

func (s *postgresReader) textTerm(column string) string { return s.quote(column) + "::text" }

// query begins a read-only transaction if the address has readOnly. The cursor ends it.
func (s *postgresReader) query(_ *table, sql string, args [][]byte) (cursor, error) {
	if s.address.readOnly {
		if _, err := s.conn.Exec(s.ctx, "BEGIN READ ONLY"); err != nil {
			return nil, err
		}
	}
	return postgresCursor{s, s.conn.PgConn().ExecParams(s.ctx, sql, args, nil, nil, nil)}, nil
}

type postgresCursor struct {
	s    *postgresReader
	rows *pgconn.ResultReader
}

func (c postgresCursor) columns() []resultColumn {
	return c.s.resultColumns(c.rows.FieldDescriptions())
}

func (c postgresCursor) next() ([][]byte, error) {
	if c.rows.NextRow() && len(c.rows.Values()) > 0 {
		return c.rows.Values(), nil
	}
	_, err := c.rows.Close()
	if err == nil && c.s.address.readOnly && c.s.conn.PgConn().TxStatus() != 'I' {
		_, err = c.s.conn.Exec(c.s.ctx, "COMMIT")
	}
	return nil, err
}
