package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// catalog queries the system catalogs over one connection.
type catalog struct {
	ctx     context.Context // ends with the use of the connection
	db      *pgx.Conn
	wire    *pgwire.Reader
	server  server
	c       connect.Config
	builtin map[uint32]*pgtypes.Type
}

// server has the server's properties, which a connection reads at its start.
type server struct {
	major   int
	standby bool
}

// publishesGenerated reports whether a publication can have generated columns. It then must have those of a replica identity.
func (s server) publishesGenerated() bool { return s.major >= 18 }

func (k *catalog) close() { hangUp(k.db.PgConn()) }

// The queries of this file take no lock of a table. pg_publication_tables, pg_partition_tree and pg_get_expr with a table would.
// Columns that older servers lack are read through to_jsonb.
//
// A row of the catalog has the transaction (xmin) and the command (cmin) that wrote it, and so tells a table's past:
//
//	CREATE TABLE         writes the rows of the system columns, which never change
//	RENAME, SET SCHEMA   write the row of the table's type, or that of its schema
//	SET LOGGED           gives the table another file
//	ATTACH PARTITION     writes pg_inherits and the rows of the columns in one command; PARTITION OF writes the columns first
//	DETACH PARTITION     writes the rows of all columns
//	ALTER PUBLICATION    writes a new row for a table or a schema that it adds, and for a table whose filter or columns it changes
const listQuery = `
WITH publications AS MATERIALIZED (SELECT oid AS id, pubname = $1 AS own, puballtables, pubviaroot, pubupdate OR pubdelete AS changes,
    to_jsonb(u)->>'pubgencols' = 's' AS generated FROM pg_publication u),
  members AS MATERIALIZED (SELECT u.*, prrelid, m.xmin, nullif(to_jsonb(m)->'prattrs', 'null') AS list, to_jsonb(m)->>'prqual' AS filter
    FROM pg_publication_rel m JOIN publications u ON id = prpubid WHERE NOT to_jsonb(m) @> '{"prexcept": true}'),
  exceptions AS MATERIALIZED (SELECT prrelid FROM pg_publication_rel m JOIN publications ON id = prpubid
    WHERE own AND to_jsonb(m) @> '{"prexcept": true}'),
  schemas AS MATERIALIZED (SELECT * FROM (%s) s(publication, schema, xmin) JOIN publications ON id = publication),
  generated AS MATERIALIZED (SELECT attrelid, array_agg(attname::text) FILTER (WHERE attgenerated = 's') AS stored,
    bool_or(attgenerated = 'v') AS virtual FROM pg_attribute WHERE $2 AND attgenerated <> '' AND NOT attisdropped GROUP BY attrelid)
SELECT c.oid, n.nspname, c.relname, c.relkind = 'p',
  ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid) WHERE c.relispartition AND relid <> c.oid),
  ARRAY(SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid AND NOT c.relispartition), c.relpersistence = 'p',
  CASE c.relreplident WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL'
    ELSE coalesce((SELECT 'USING INDEX "' || replace(relname, '"', '""') || '"' FROM pg_class WHERE oid = r.indexrelid), 'NOTHING') END,
  coalesce(k.indimmediate, false),
  coalesce(NOT (k.indkey::int2[])[:k.indnkeyatts - 1] <@ (r.indkey::int2[])[:r.indnkeyatts - 1], false),
  coalesce(has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT'), false),
  pg_has_role(c.relowner, 'USAGE'), row_security_active(c.oid), greatest(c.reltuples, 0)::int8,
  m.prrelid IS NOT NULL, s.schema IS NOT NULL, coalesce(s.xmin, m.xmin, '0'),
  (SELECT array_agg(attname::text) FROM pg_attribute WHERE attrelid = k.indrelid AND attnum = ANY((k.indkey::int2[])[:k.indnkeyatts - 1])),
  (SELECT array_agg(attname::text) FROM pg_attribute WHERE attrelid = r.indrelid AND attnum = ANY((r.indkey::int2[])[:r.indnkeyatts - 1])),
  (SELECT array_agg(attname::text) FROM pg_attribute WHERE m.list IS NOT NULL AND attrelid = c.oid AND m.list @> to_jsonb(attnum)),
  (SELECT array_agg(attname::text) FROM pg_attribute WHERE m.filter IS NOT NULL AND s.schema IS NULL AND attrelid = c.oid
    AND m.filter LIKE '%%:varattno ' || attnum || ' %%'),
  g.stored, coalesce(g.virtual, false),
  c.oid IN (SELECT prrelid FROM members WHERE NOT own AND changes AND list IS NOT NULL) OR g.attrelid IS NOT NULL AND EXISTS (
    SELECT FROM publications u WHERE NOT own AND changes AND (g.virtual OR NOT generated) AND (puballtables
      OR id IN (SELECT id FROM schemas WHERE schema = n.oid)
      OR id IN (SELECT id FROM members WHERE prrelid = c.oid OR prrelid IN (SELECT relid FROM pg_partition_ancestors(c.oid))))),
  c.oid IN (SELECT prrelid FROM members WHERE NOT own AND changes) OR n.oid IN (SELECT schema FROM schemas WHERE NOT own AND changes)
    OR EXISTS (SELECT FROM publications WHERE NOT own AND changes AND puballtables),
  c.oid IN (SELECT prrelid FROM members WHERE NOT own AND changes AND (list IS NOT NULL OR filter IS NOT NULL)),
  coalesce((SELECT puballtables FROM publications WHERE own), false), coalesce((SELECT pubviaroot FROM publications WHERE own), false),
  c.relfilenode NOT IN (0, c.oid), EXISTS (SELECT FROM pg_type y WHERE y.oid = c.reltype AND (
    NOT (y.xmin = created.xmin AND y.cmin = created.cmin) OR
    (age(n.xmin) & 4294967295, created.cmin::text::int8) < (age(created.xmin) & 4294967295, n.cmin::text::int8))),
  coalesce((SELECT i.xmin FROM pg_inherits i WHERE c.relispartition AND i.inhrelid = c.oid AND (i.xmin <> created.xmin OR
    NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.xmin = i.xmin
      AND a.cmin::text::int8 < i.cmin::text::int8))), '0'),
  c.relfilenode, ARRAY(SELECT '"' || replace(x.relname, '"', '""') || '"' FROM pg_index JOIN pg_class x ON x.oid = indexrelid
    JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY((indkey::int2[])[:indnkeyatts - 1])
    WHERE g.stored IS NOT NULL AND indrelid = c.oid AND indisunique AND attgenerated = 's'),
  coalesce(created.xmin, '0'), coalesce((SELECT y.xmin FROM pg_type y WHERE y.oid = c.reltype), '0'), n.xmin,
  NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.xmin = created.xmin),
  (SELECT txid_snapshot_xmin(txid_current_snapshot()) %% 4294967296), (SELECT txid_snapshot_xmax(txid_current_snapshot()) %% 4294967296),
  c.oid IN (TABLE exceptions)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_attribute created ON created.attrelid = c.oid AND created.attname = 'cmin'
  LEFT JOIN pg_index k ON k.indrelid = c.oid AND k.indisprimary
  LEFT JOIN pg_index r ON r.indrelid = c.oid AND r.indisreplident AND c.relreplident = 'i'
  LEFT JOIN members m ON m.own AND m.prrelid = c.oid LEFT JOIN schemas s ON s.own AND s.schema = n.oid
  LEFT JOIN generated g ON g.attrelid = c.oid
WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
ORDER BY n.nspname, c.relname`

// list lists the tables with their outlines.
func (k *catalog) list(frame *envelope.Frame) (listing, error) {
	tables, err := k.listTables(frame)
	if err == nil && capture.MigrationMode.Get(k.c) != "ignore" {
		err = k.readOutlines(tables, frame)
	}
	if err == nil && frame.HidesColumns() {
		err = k.readSightings(tables)
	}
	if err == nil && frame.Excludes() {
		err = k.readColumnNames(tables)
	}
	return tables, err
}

func (k *catalog) listTables(frame *envelope.Frame) (listing, error) {
	schemas := "SELECT pnpubid, pnnspid, xmin FROM pg_publication_namespace"
	if k.server.major < 15 {
		schemas = "SELECT NULL::oid, NULL::oid, NULL::xid"
	}
	var allTables, viaRoot bool
	rows, _ := k.db.Query(k.ctx, fmt.Sprintf(listQuery, schemas), // the rows have the error
		publicationName.Get(k.c), k.server.publishesGenerated())
	tables, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*listedTable, error) {
		t := &listedTable{}
		err := row.Scan(&t.oid, &t.schema, &t.name, &t.partitioned, &t.ancestors, &t.parents, &t.logged, &t.identity, &t.keyed, &t.keyLost,
			&t.readable, &t.owned, &t.restricted, &t.estimate, &t.member, &t.inSchema, &t.addedBy,
			&t.primary, &t.indexed, &t.shown, &t.filtered, &t.stored, &t.virtual, &t.narrowedElsewhere, &t.publishedElsewhere, &t.limitedElsewhere,
			&allTables, &viaRoot, &t.rewritten, &t.renamed, &t.attachedBy, &t.file, &t.storedIndexes,
			&t.createdBy, &t.typeWrittenBy, &t.schemaWrittenBy, &t.redefined, &t.horizon, &t.next, &t.excepted)
		t.captured, t.signals = frame.Captures(t.schema, t.name), t.String() == capture.SignalTable.Get(k.c)
		t.excluded = len(t.ancestors) > 0 && frame.ExcludesTable(t.schema, t.name)
		if t.captured {
			t.topic, t.ownKey = frame.TopicOf(t.schema, t.name), frame.ChoosesKey(t.schema, t.name)
		}
		return t, err
	})
	listing(tables).markPublished(allTables, viaRoot)
	var foreign listing
	if err == nil && slices.ContainsFunc(tables, func(t *listedTable) bool { return t.partitioned }) {
		foreign, err = k.listForeignPartitions(frame)
	}
	slices.Concat(listing(tables), foreign).markPartitions()
	return tables, err
}

// listForeignPartitions lists the foreign tables that are partitions. They cannot be captured, but a snapshot of an ancestor reads them.
func (k *catalog) listForeignPartitions(frame *envelope.Frame) (listing, error) {
	rows, _ := k.db.Query(k.ctx, `SELECT c.oid, nspname, relname, ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid) WHERE relid <> c.oid)
		FROM pg_foreign_table JOIN pg_class c ON c.oid = ftrelid JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relispartition ORDER BY nspname, relname`) // the rows have the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (*listedTable, error) {
		t := &listedTable{}
		err := row.Scan(&t.oid, &t.schema, &t.name, &t.ancestors)
		t.excluded = frame.ExcludesTable(t.schema, t.name)
		return t, err
	})
}

// columnsQuery has a generated column if the log has it.
const columnsQuery = `
SELECT attnum, attname, atttypid, atttypmod, attnotnull, CASE attgenerated WHEN '' THEN coalesce(pg_get_expr(adbin, 0), '') ELSE '' END,
  coalesce(getdatabaseencoding() = 'UTF8' AND (collname IN ('C', 'POSIX') OR collname = 'default' AND (
    SELECT datcollate IN ('C', 'POSIX') AND coalesce(to_jsonb(d)->>'datlocprovider', 'c') = 'c'
    FROM pg_database d WHERE datname = current_database())), false),
  coalesce(NOT has_column_privilege(attrelid, attnum, 'SELECT'), false)
FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum LEFT JOIN pg_collation o ON o.oid = attcollation
WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped AND (attgenerated = '' OR attgenerated = 's' AND EXISTS (
  SELECT FROM pg_publication u LEFT JOIN pg_publication_rel m ON prpubid = u.oid AND prrelid = $1
  WHERE pubname = $2 AND (to_jsonb(u)->>'pubgencols' = 's' OR to_jsonb(m)->'prattrs' @> to_jsonb(attnum))))
ORDER BY attnum`

const keysQuery = `
WITH keys AS (SELECT indisprimary, indisreplident, indimmediate, ARRAY(
    SELECT attname::text FROM unnest(indkey) WITH ORDINALITY k(number, place) JOIN pg_attribute ON attrelid = indrelid AND attnum = number
    WHERE place <= indnkeyatts ORDER BY place) AS names
  FROM pg_index WHERE indrelid = $1 AND (indisprimary OR indisreplident))
SELECT (SELECT names FROM keys WHERE indisprimary), (SELECT names FROM keys WHERE indimmediate ORDER BY indisreplident DESC LIMIT 1),
  EXISTS (SELECT FROM pg_class WHERE oid = $1 AND relkind = 'p'), EXISTS (SELECT FROM pg_class WHERE oid = $1 AND relispartition),
  (SELECT count(*) FROM pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped)`

// operatorsQuery finds the schema of the operators that compare a type as ORDER BY does.
const operatorsQuery = `
SELECT nspname, has_schema_privilege(n.oid, 'USAGE')
FROM pg_opclass JOIN pg_am m ON m.oid = opcmethod JOIN pg_amop ON amopfamily = opcfamily AND amoplefttype = $1 AND amoprighttype = $1
  JOIN pg_operator o ON o.oid = amopopr JOIN pg_namespace n ON n.oid = oprnamespace
WHERE opcintype = $1 AND opcdefault AND amname = 'btree' AND amopstrategy = 5`

// define reads the definition of a table. That of a dropped table is empty.
func (k *catalog) define(r relation) (d definition, err error) {
	d.relation = r
	rows, _ := k.db.Query(k.ctx, columnsQuery, r.oid, publicationName.Get(k.c))
	d.columns, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (c column, err error) {
		c.Type = &pgtypes.Type{}
		err = row.Scan(&c.number, &c.Name, &c.Type.OID, &c.Modifier, &c.NotNull, &c.Default, &c.bytewise, &c.denied)
		return c, err
	})
	for i := 0; err == nil && i < len(d.columns); i++ {
		d.columns[i].Type, err = k.typeOf(d.columns[i].Type.OID)
	}
	var all int
	var partition bool
	if err == nil {
		err = k.db.QueryRow(k.ctx, keysQuery, r.oid).Scan(&d.primary, &d.identity, &d.partitioned, &partition, &all)
	}
	d.fullConflicts = k.server.publishesGenerated() && all > len(d.columns)
	if err == nil {
		err = k.findOperators(&d)
	}
	if err == nil && partition {
		d.ancestors, err = k.ancestorsOf(r.oid)
	}
	if err != nil {
		return d, fmt.Errorf("reading the columns of %s: %w", r, err)
	}
	return d, nil
}

func (k *catalog) ancestorsOf(partition uint32) ([]relation, error) {
	rows, _ := k.db.Query(k.ctx, `SELECT c.oid, nspname, relname FROM pg_partition_ancestors($1::oid) JOIN pg_class c ON c.oid = relid
		JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid <> $1::oid`, partition) // the rows have the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (r relation, err error) {
		err = row.Scan(&r.oid, &r.schema, &r.name)
		return r, err
	})
}

// findOperators finds those of the key's types. SQL looks operators up in the search path, and silently compares a citext as text
// if the path lacks the extension's schema.
func (k *catalog) findOperators(d *definition) error {
	d.operators = map[string]string{}
	for _, c := range d.columns {
		oid := baseOf(c.Type).OID
		if oid < firstUserOID || !slices.Contains(d.identity, c.Name) {
			continue
		}
		var schema string
		var usable bool
		switch err := k.db.QueryRow(k.ctx, operatorsQuery, oid).Scan(&schema, &usable); {
		case errors.Is(err, pgx.ErrNoRows): // an enumeration, a range or an array, whose operators are built in
		case err != nil:
			return err
		case usable:
			d.operators[c.Name] = schema
		default:
			d.unordered = true
		}
	}
	return nil
}

// column returns a column of the log or of a query, with what the catalog knows if the table still has such a column.
func (k *catalog) column(now *definition, name string, typeOID uint32, modifier int32) (c column, err error) {
	if at := now.index(name); at >= 0 && now.columns[at].Type.OID == typeOID && now.columns[at].Modifier == modifier {
		return now.columns[at], nil
	}
	c.Name, c.Modifier = name, modifier
	c.Type, err = k.typeOf(typeOID)
	return c, err
}

// partitionTree is SQL that lists the table $1 and its partitions as tree(id).
const partitionTree = `
WITH RECURSIVE tree(id) AS (SELECT $1::oid UNION ALL
  SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id JOIN pg_class c ON c.oid = inhrelid WHERE relispartition)`

// fullQuery tells whether all partitions of a table log whole old rows, and returns $2 if it has none. The log names the replica
// identity of the table, but each partition has its own.
const fullQuery = partitionTree + `
SELECT coalesce(bool_and(relreplident = 'f'), $2) FROM tree JOIN pg_class ON oid = id WHERE id <> $1 AND relkind = 'r'`

// described implements describer. The table may have changed again since the log described it; then the log is right.
func (k *catalog) described(m *pglogrepl.RelationMessage, xid uint32) (definition, error) {
	if err := k.awaitVisible(xid); err != nil {
		return definition{}, err
	}
	now, err := k.define(relation{m.RelationID, m.Namespace, m.RelationName})
	if err != nil {
		return now, err
	}
	d := definition{relation: now.relation, full: m.ReplicaIdentity == 'f', partitioned: now.partitioned, fullConflicts: now.fullConflicts,
		operators: now.operators, unordered: now.unordered, ancestors: now.ancestors}
	var flagged []string
	for _, sent := range m.Columns {
		c, err := k.column(&now, sent.Name, sent.DataType, sent.TypeModifier)
		if err != nil {
			return d, err
		}
		if sent.Flags&1 != 0 && !d.full {
			flagged, c.NotNull = append(flagged, sent.Name), true
		}
		c.denied = false // the WAL has every column
		d.columns = append(d.columns, c)
	}
	d.primary, d.identity = d.formerNames(&now, now.primary), d.formerNames(&now, now.identity)
	if flagged != nil && !slices.Equal(slices.Sorted(slices.Values(flagged)), slices.Sorted(slices.Values(d.identity))) {
		d.identity = flagged
		if m.ReplicaIdentity == 'd' {
			d.primary = flagged
		}
	}
	keyed := d.recordKey() != nil || len(now.columns) == 0 // a dropped table may have had a key
	for _, key := range []*[]string{&d.primary, &d.identity} {
		if slices.ContainsFunc(*key, func(name string) bool { return d.index(name) < 0 }) {
			*key = nil
		}
	}
	d.keyUnknown = keyed && d.recordKey() == nil
	if hasOwnKeys(k.c) { // no other key depends on the answer, and a table may have thousands of partitions
		err = k.db.QueryRow(k.ctx, fullQuery, d.oid, d.full).Scan(&d.full)
	}
	return d, err
}

// view returns the current view, and then the end of the log: see logEnd.
func (k *catalog) view(which string) (v pgSnapshot, end lsn, err error) {
	err = k.db.QueryRow(k.ctx, `SELECT txid_snapshot_xmax(s) % 4294967296, ARRAY(SELECT txid_snapshot_xip(s) % 4294967296), `+
		logEnd(which)+`::text FROM txid_current_snapshot() s`).Scan(&v.Xmax, &v.Running, &end)
	return v, end, err
}

// awaitVisible waits until the catalog has the DDL of a transaction. The server sends a transaction before queries see it.
func (k *catalog) awaitVisible(xid uint32) error {
	if visible, err := k.becomesVisible(xid, quietLimit); visible || err != nil {
		return err
	}
	return connect.Retry(fmt.Errorf("transaction %d waits for a synchronous standby; synchronous_standby_names must not match this connector", xid))
}

// becomesVisible reports whether queries see a transaction within a timeout.
func (k *catalog) becomesVisible(xid uint32, timeout time.Duration) (bool, error) {
	pauses := retry.Between(time.Millisecond, 100*time.Millisecond)
	for deadline := time.Now().Add(timeout); ; _ = retry.Sleep(k.ctx, pauses.Next()) { // after the end of ctx the next query fails
		v, _, err := k.view("flush")
		if visible := err == nil && v.sees(transactionID{xid: xid}); visible || err != nil || time.Now().After(deadline) {
			return visible, err
		}
	}
}

// firstUserOID is the first OID of objects that can change.
const firstUserOID = 16384

// typeOf implements describer. The values of a type that was dropped since are kept as text.
func (k *catalog) typeOf(oid uint32) (*pgtypes.Type, error) {
	if t := k.builtin[oid]; t != nil {
		return t, nil
	}
	t := &pgtypes.Type{OID: oid}
	var element, base uint32
	err := k.db.QueryRow(k.ctx, `SELECT typname, CASE typcategory WHEN 'A' THEN typelem ELSE 0 END, typbasetype, typtypmod, typtype = 'e',
		ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = $1 ORDER BY enumsortorder) FROM pg_type WHERE oid = $1`, oid).
		Scan(&t.Name, &element, &base, &t.Modifier, &t.Enum, &t.Labels)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return &pgtypes.Type{OID: pgtype.TextOID, Name: "text", Modifier: -1}, nil
	case base != 0:
		t.Base, err = k.typeOf(base)
	case element != 0:
		t.Element, err = k.typeOf(element)
	}
	if err == nil && oid < firstUserOID {
		k.builtin[oid] = t
	}
	return t, err
}

// logEnd is SQL for the end of the log. On a primary, which is "insert" or "flush".
func logEnd(which string) string {
	return "(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_" + which + "_lsn() END)"
}

// writers returns the open transactions that may have changed a table: all, or those among some.
func (k *catalog) writers(table uint32, among []string) (open []string, err error) {
	if k.server.standby {
		return k.writersOfPrimary(among)
	}
	err = k.db.QueryRow(k.ctx, partitionTree+`SELECT array_agg(DISTINCT virtualtransaction) FROM pg_locks
		WHERE mode = 'RowExclusiveLock' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND relation IN (TABLE tree) AND ($2::text[] IS NULL OR virtualtransaction = ANY($2))`, table, among).Scan(&open)
	return open, err
}

// writersOfPrimary implements writers on a standby. A standby cannot see the primary's locks, so the caller waits for all open
// transactions. The result is one transaction id while any earlier transaction is open, and otherwise nil.
func (k *catalog) writersOfPrimary(among []string) ([]string, error) {
	var oldest, next uint32
	err := k.db.QueryRow(k.ctx, `SELECT txid_snapshot_xmin(txid_current_snapshot()) % 4294967296, 
		(3 + age('3'::xid)::int8) & 4294967295`).Scan(&oldest, &next)
	if len(among) > 0 {
		first, _ := strconv.ParseUint(among[0], 10, 32) // this function has written it
		next = uint32(first)
	}
	if err != nil || int32(oldest-next) >= 0 {
		return nil, err
	}
	return []string{fmt.Sprint(next)}, nil
}
