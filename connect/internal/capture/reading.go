package capture

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// errStale says that DDL has changed a table after the view of the transaction was taken. A table that was rewritten looks empty then.
var errStale = connect.Retry(errors.New("the table was altered while it was about to be read"))

// beginReading begins a transaction for copying, with a view that a new slot has exported or else with the current one.
// It returns the view, and then the end of the log: see logEnd.
func (k *catalog) beginReading(exported, which string) (v view, end lsn, err error) {
	sql := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;"
	if exported != "" {
		sql += "SET TRANSACTION SNAPSHOT " + literal(exported) + ";"
	}
	// Row-level security must fail the query, not hide rows. A sort would be repeated in each run.
	sql += "SET LOCAL statement_timeout = 0; SET LOCAL row_security = off; SET LOCAL enable_sort = off"
	if _, err = k.db.Exec(k.ctx, sql); err != nil {
		return v, 0, err
	}
	return k.view(which)
}

// literal quotes text for a replication command, or text without a backslash for SQL.
func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// only names a table without those that inherit from it, whose changes the log has under their own names.
func (t *listed) only() string {
	if t.partitioned {
		return t.quoted()
	}
	return "ONLY " + t.quoted()
}

// lock locks a table against DDL, and returns its definition with the columns that the publication has.
func (k *catalog) lock(t *listed) (d definition, err error) {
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
	return d, err
}

// overridden returns the definition of the rows of a user's query. They have no order.
func (k *catalog) overridden(now definition, query string) (definition, error) {
	d := definition{relation: now.relation, primary: now.recordKey()}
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

// resume makes the job begin again if its key does not fit the table.
func (j *job) resume(t *table) {
	if t.key == nil || j.Order != t.order || len(j.After) != len(t.key) {
		j.Order, j.After, j.Rows = t.order, nil, 0
	}
}

// selectRows returns the query for the rows after a key, whose values are its parameters. filter is a condition, or "".
func selectRows(t *table, from *listed, after []string, filter string) string {
	var columns, key, parameters []string
	for i, c := range t.columns {
		if t.writer.Uses(i) || slices.Contains(t.key, i) {
			columns = append(columns, quote(c.Name))
		} else {
			columns = append(columns, "NULL") // the user may lack the right to read it
		}
	}
	for i, at := range t.key {
		key, parameters = append(key, quote(t.columns[at].Name)), append(parameters, fmt.Sprintf("$%d", i+1))
	}
	query := "SELECT " + strings.Join(columns, ", ") + " FROM " + from.only() + " WHERE true"
	for _, condition := range []string{from.condition, filter} {
		if condition != "" {
			query += " AND (" + condition + "\n)"
		}
	}
	if after != nil {
		query += " AND (" + strings.Join(key, ", ") + ") > (" + strings.Join(parameters, ", ") + ")"
	}
	if key != nil {
		query += " ORDER BY " + strings.Join(key, ", ")
	}
	return query
}

// rows sends a query. Its values come as text, as those of the log do.
func (k *catalog) rows(query string, after []string) *pgconn.ResultReader {
	var parameters [][]byte
	for _, text := range after {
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
	r.cells, r.text = slices.Grow(r.cells[:0], len(values)+1), slices.Grow(r.text[:0], size)
	for _, v := range values {
		if v != nil {
			r.text = append(r.text, v...)
			v = r.text[len(r.text)-len(v):]
		}
		r.cells = append(r.cells, envelope.Cell{Text: v})
	}
}
