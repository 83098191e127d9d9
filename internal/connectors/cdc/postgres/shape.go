package postgres

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// shape is a summary of a table's definition. The WAL has no DDL, so the task finds schema changes by comparing shapes.
// Offsets have them in base64, with big-endian numbers:
//
//	shapeHead (42 bytes) │ Width times: shapeColumn (6 bytes) │ keyNames (KeyBytes) │ Partitions.Length times: file (2 bytes)
type shape struct {
	shapeHead
	columns  []shapeColumn // by attnum, from 1
	keyNames []byte        // the columns of the primary key, separated by zeros
	files    []uint16      // by partition: the low bits of its relfilenode, or 0 if it is unlogged
}

type shapeHead struct {
	Name, OID uint32
	Key       uint32 // a hash of the attnums of the primary key
	// File is the relfilenode, and Writers a hash of the transactions that wrote the rows of pg_attribute. ALTER COLUMN TYPE … USING
	// changes both, even if the type stays. VACUUM FULL and SET NOT NULL each change one.
	File, Writers      uint32
	Labels, Partitions prefix // of the table's enum types and of its partitions, by OID
	Width, KeyBytes    uint16
	KeyWriters         uint16 // like Writers, for the columns of the primary key
}

// shapeColumn is zero for a column that is dropped or not captured.
type shapeColumn struct {
	Name uint32
	Type uint16 // the low bits of its OID
}

// prefix is the summary of a list that may grow at its end.
type prefix struct{ Length, Hash uint32 }

func prefixOf(list []string) prefix { return prefix{uint32(len(list)), capture.HashName(list...)} }

func (p prefix) begins(list []string) bool {
	return int(p.Length) <= len(list) && prefixOf(list[:p.Length]) == p
}

func (s shape) appendTo(dst []byte) []byte {
	dst, _ = binary.Append(dst, binary.BigEndian, s.shapeHead) // the types have fixed sizes
	dst, _ = binary.Append(dst, binary.BigEndian, s.columns)
	dst, _ = binary.Append(append(dst, s.keyNames...), binary.BigEndian, s.files)
	return dst
}

func parseShapes(text string) (all []shape, err error) {
	packed, err := base64.StdEncoding.DecodeString(text)
	for r := bytes.NewReader(packed); err == nil && r.Len() > 0; {
		var s shape
		if err = binary.Read(r, binary.BigEndian, &s.shapeHead); err == nil {
			s.columns = make([]shapeColumn, s.Width)
			s.keyNames = make([]byte, s.KeyBytes)
			s.files = make([]uint16, min(s.Partitions.Length, uint32(len(packed)))) // a length beyond the input fails below
			err = cmp.Or(binary.Read(r, binary.BigEndian, s.columns), binary.Read(r, binary.BigEndian, s.keyNames), binary.Read(r, binary.BigEndian, s.files))
		}
		all = append(all, s)
	}
	return all, err
}

// detailedShape is the present shape of a table, with the details that are not stored.
type detailedShape struct {
	shape
	names              []string // by column
	filled             []bool   // by column: rows that are older than the column may have a value in it
	labels, partitions []string
	leaves             listing // the partitions, in the order of files
	key                []int16 // the attnums of the primary key
}

// outlineQuery counts varchar as text, because that change keeps all values. Only the partitions of a table have atthasmissing.
const outlineQuery = `
WITH inherited AS MATERIALIZED (SELECT relid::oid, attname FROM pg_attribute, pg_partition_ancestors(attrelid) WHERE atthasmissing)
SELECT c.oid, c.relfilenode, a.names, a.types, a.filled, coalesce(a.writers, ''),
  (SELECT (indkey::int2[])[:indnkeyatts - 1] FROM pg_index WHERE indrelid = c.oid AND indisprimary),
  ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = ANY(a.types || ARRAY(
    SELECT greatest(typelem, typbasetype) FROM pg_type WHERE oid = ANY(a.types))) ORDER BY oid)
FROM pg_class c, LATERAL (SELECT array_agg(attname::text ORDER BY attnum) AS names,
    array_agg(CASE atttypid WHEN 'varchar'::regtype THEN 'text'::regtype::oid ELSE atttypid END ORDER BY attnum) AS types,
    array_agg(atthasmissing OR atthasdef OR attnotnull OR (c.oid, attname) IN (TABLE inherited) ORDER BY attnum) AS filled,
    string_agg(xmin::text, ' ' ORDER BY attnum) AS writers
  FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0) a
WHERE c.oid = ANY($1)`

// readOutlines gives each streamed table its outline, unless it has been dropped since the listing.
func (k *catalog) readOutlines(tables listing, frame *envelope.Frame) error {
	streamed := tables.streamed().byOID()
	leaves := map[uint32]listing{}
	for _, t := range tables.where(func(t *listedTable) bool { return !t.partitioned }) {
		for _, above := range t.ancestors {
			leaves[above] = append(leaves[above], t)
		}
	}
	rows, _ := k.db.Query(k.ctx, outlineQuery, slices.Collect(maps.Keys(streamed))) // the rows have the error
	defer rows.Close()
	for rows.Next() {
		var o detailedShape
		var names []string
		var types []uint32
		var writers string
		if err := rows.Scan(&o.OID, &o.File, &names, &types, &o.filled, &writers, &o.key, &o.labels); err != nil {
			return err
		}
		t := streamed[o.OID]
		o.columns = make([]shapeColumn, len(names))
		for i, name := range names {
			if types[i] != 0 && frame.CapturesColumn(t.schema, t.name, name) {
				o.columns[i] = shapeColumn{capture.HashName(t.schema, t.name, name), uint16(types[i])}
			}
		}
		slices.SortFunc(leaves[t.oid], func(a, b *listedTable) int { return cmp.Compare(a.oid, b.oid) })
		o.leaves = leaves[t.oid]
		for _, leaf := range o.leaves {
			o.partitions = append(o.partitions, fmt.Sprint(leaf.oid))
			o.files = append(o.files, 0)
			if leaf.logged {
				o.files[len(o.files)-1] = uint16(leaf.file)
			}
			o.File = cmp.Or(o.File, leaf.file) // a partitioned table has no file
		}
		o.Name, o.Key, o.Writers = capture.HashName(t.schema, t.name), capture.HashName(fmt.Sprint(o.key)), capture.HashName(writers)
		o.Labels, o.Partitions, o.Width = prefixOf(o.labels), prefixOf(o.partitions), uint16(len(names))
		var keyNames, keyWriters []string
		for _, attnum := range o.key {
			keyWriters = append(keyWriters, strings.Fields(writers)[attnum-1])
			keyNames = append(keyNames, names[attnum-1])
		}
		o.keyNames = []byte(strings.Join(keyNames, "\x00"))
		o.KeyBytes = uint16(len(o.keyNames))
		o.KeyWriters = uint16(capture.HashName(keyWriters...))
		o.names = names
		t.outline = &o
	}
	return rows.Err()
}
