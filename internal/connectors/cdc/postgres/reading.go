package postgres

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// errStale says that DDL has changed a table after the transaction took its MVCC snapshot. A table that was rewritten looks empty then.
var errStale = connect.Retry(errors.New("the table was altered while it was about to be read"))

// beginReading begins a transaction that reads tables. It uses the MVCC snapshot (the "view") that a new slot has exported, or else the
// current one. limits are statements that set the transaction's timeouts. It returns the view, and the end of the WAL after the view was
// taken: see logEnd.
func (k *catalog) beginReading(exported, which, limits string) (v pgSnapshot, end lsn, err error) {
	var replayed lsn // before the view is taken
	if k.server.standby {
		err = k.db.QueryRow(k.ctx, "SELECT (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE '0/0' END)::text").Scan(&replayed)
		if err != nil {
			return v, 0, err
		}
	}
	sql := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;"
	if exported != "" {
		sql += "SET TRANSACTION SNAPSHOT " + literal(exported) + ";"
		replayed = min(replayed, 1) // the slot sends nothing that its own view sees
	}
	// Row-level security must fail the query, not hide rows. A sort would be repeated in each run.
	if _, err = k.db.Exec(k.ctx, sql+"SET LOCAL row_security = off; SET LOCAL enable_sort = off;"+limits); err != nil {
		return v, 0, err
	}
	v, end, err = k.view(which)
	v.Replayed = replayed
	return v, end, err
}

// literal quotes text for a replication command, or text without a backslash for SQL.
func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// only returns the SQL that names a table without its inheritance children, because the WAL has their changes under their own names.
func (t *listedTable) only() string {
	if t.partitioned {
		return t.quoted()
	}
	return "ONLY " + t.quoted()
}

// lock locks a table against DDL, and returns its definition with the columns and the row filter that the publication has.
func (k *catalog) lock(t *listedTable) (d definition, err error) {
	var fresh bool
	var shown []string
	if _, err = k.db.Exec(k.ctx, "SELECT FROM "+t.only()+" LIMIT 0"); err == nil {
		// The catalog's tables show the state of the view, and its functions the present state.
		err = k.db.QueryRow(k.ctx, `SELECT $2::text::regclass::oid = $1 AND NOT EXISTS (
				SELECT FROM (SELECT $1::oid UNION SELECT relid::oid FROM pg_partition_tree($1::oid)) t(id) LEFT JOIN pg_class ON oid = id
				WHERE relfilenode IS DISTINCT FROM coalesce(pg_relation_filenode(id), 0)),
			(SELECT array_agg(attname::text) FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid
				JOIN pg_attribute ON attrelid = prrelid AND to_jsonb(r)->'prattrs' @> to_jsonb(attnum) WHERE prrelid = $1 AND pubname = $3)`,
			t.oid, t.quoted(), publicationName.Get(k.c)).Scan(&fresh, &shown)
	}
	if sqlState(err) == noTable || err == nil && !fresh {
		return d, errStale
	}
	if err == nil {
		d, err = k.define(t.relation)
	}
	d.columns = slices.DeleteFunc(d.columns, func(c column) bool { return shown != nil && !slices.Contains(shown, c.Name) })
	if err == nil && t.published && t.member && !t.inSchema && k.server.major >= 15 {
		err = k.db.QueryRow(k.ctx, `SELECT coalesce((SELECT pg_get_expr(prqual, prrelid) FROM pg_publication_rel
			JOIN pg_publication p ON p.oid = prpubid WHERE prrelid = $1 AND pubname = $2), '')`, t.oid, publicationName.Get(k.c)).Scan(&d.condition)
	}
	// A comparison of rows has one operator for all columns, so only the search path can name those of several schemas.
	for _, schema := range d.operators {
		if err == nil {
			_, err = k.db.Exec(k.ctx, `SELECT set_config('search_path',
				concat_ws(', ', nullif(btrim(current_setting('search_path')), ''), $1::text), true)`, quote(schema))
		}
	}
	return d, err
}

// checkPartitions returns errStale if a partitioned table has a partition that its listing lacks. That partition may make the table held,
// so a snapshot must not publish rows before the next listing. The table's lock does not block ATTACH PARTITION, and a query also reads
// the partitions that were attached after its view was taken. The check must therefore follow the start of the query.
func (k *catalog) checkPartitions(t *listedTable) error {
	known := slices.Collect(maps.Keys(t.partitions.byOID()))
	var unlisted bool
	err := k.db.QueryRow(k.ctx, `SELECT EXISTS (SELECT relid::oid FROM pg_partition_tree($1::oid) WHERE level > 0
		EXCEPT SELECT unnest($2::oid[]))`, t.oid, known).Scan(&unlisted)
	if err == nil && unlisted {
		return errStale
	}
	return err
}

// overridden returns the definition of the rows of a user's query. They have no order.
func (k *catalog) overridden(now definition, query string) (definition, error) {
	d := definition{relation: now.relation, primary: now.recordKey(), ancestors: now.ancestors}
	result, err := k.db.PgConn().Prepare(k.ctx, "", query, nil)
	if err != nil {
		return d, err
	}
	for _, f := range result.Fields {
		if at := now.index(f.Name); at >= 0 && f.TableOID == now.oid && now.columns[at].Type.Base != nil { // a result names a domain's base
			f.DataTypeOID, f.TypeModifier = now.columns[at].Type.OID, now.columns[at].Modifier
		}
		c, err := k.column(&now, f.Name, f.DataTypeOID, f.TypeModifier)
		if err != nil {
			return d, err
		}
		d.columns = append(d.columns, c)
	}
	return d, nil
}

// restrict adds a condition to a user's query, if there are both.
func restrict(query, condition string) string {
	if query == "" || condition == "" {
		return query
	}
	return "SELECT * FROM (" + strings.TrimSuffix(query, ";") + "\n) chosen WHERE " + condition
}

// keyRange has the keys above an exclusive lower bound, up to an inclusive upper bound. Either may be nil.
type keyRange struct{ after, upTo []string }

func (r keyRange) parameters() []string { return slices.Concat(r.after, r.upTo) }

// keyList returns the columns of a table's key for SQL.
func (t *table) keyList() string {
	var names []string
	for _, at := range t.key {
		names = append(names, quote(t.columns[at].Name))
	}
	return strings.Join(names, ", ")
}

// clauses returns the end of a query for the rows in a range, in their order. Empty conditions are left out.
func (r keyRange) clauses(t *table, from *listedTable, conditions ...string) string {
	query, parameters := " FROM "+from.only()+" WHERE true", 0
	for _, condition := range conditions {
		if condition != "" {
			query += " AND (" + condition + "\n)"
		}
	}
	bound := func(operator string, key []string) {
		var placeholders []string
		for range key {
			parameters++
			placeholders = append(placeholders, fmt.Sprint("$", parameters))
		}
		if key != nil {
			query += " AND (" + t.keyList() + ") " + operator + " (" + strings.Join(placeholders, ", ") + ")"
		}
	}
	bound(">", r.after)
	bound("<=", r.upTo)
	if t.key != nil {
		query += " ORDER BY " + t.keyList()
	}
	return query
}

// selectRows returns the query for the rows in a range, whose parameters it takes. filter is a condition, or "".
func selectRows(t *table, from *listedTable, keys keyRange, filter string) string {
	var columns []string
	for i, c := range t.columns {
		switch {
		case t.writer.Uses(i) || slices.Contains(t.key, i) || t.writer.Compares(i) && !c.denied:
			columns = append(columns, quote(c.Name))
		case t.writer.Misses(i): // IS NULL would look into a composite value
			columns = append(columns, "nullif(num_nonnulls("+quote(c.Name)+"), 0)")
		default:
			columns = append(columns, "NULL") // the user may lack the right to read it
		}
	}
	return "SELECT " + strings.Join(columns, ", ") + keys.clauses(t, from, t.condition, filter)
}

// nthKey returns the nth key of a range, whatever the filters say, or nil if it has fewer.
func (k *catalog) nthKey(t *table, from *listedTable, keys keyRange, n int) (key []string, err error) {
	rows := k.rows(fmt.Sprintf("SELECT %s%s OFFSET %d LIMIT 1", t.keyList(), keys.clauses(t, from), n-1), keys.parameters())
	for rows.NextRow() {
		for _, text := range rows.Values() {
			key = append(key, string(text))
		}
	}
	_, err = rows.Close()
	return key, err
}

// rows sends a query. Its values come as text, as those of the log do.
func (k *catalog) rows(query string, texts []string) *pgconn.ResultReader {
	var parameters [][]byte
	for _, text := range texts {
		parameters = append(parameters, []byte(text))
	}
	return k.db.PgConn().ExecParams(k.ctx, query, parameters, nil, nil, nil)
}

// keptRow is a copy of a row of a query.
type keptRow struct {
	cells []envelope.Cell
	text  []byte
}

// set replaces the row, and reuses its memory.
func (r *keptRow) set(values [][]byte) {
	size := 1 // an empty value must not become nil
	for _, v := range values {
		size += len(v)
	}
	if cap(r.text) > 2*batchBytes { // the reservation of a large row ends with its batch
		r.text = nil
	}
	r.cells, r.text = slices.Grow(r.cells[:0], len(values)+1), slices.Grow(r.text[:0], size)
	for _, v := range values {
		if v != nil {
			r.text = append(r.text, v...)
			v = r.text[len(r.text)-len(v):]
		}
		r.cells = append(r.cells, envelope.Cell{Text: v})
	}
}
