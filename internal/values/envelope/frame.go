// Package envelope makes Debezium's records from the rows of any database: topics, keys, values and headers.
//
//	topic  prefix.schema.table
//	key    the columns of the primary key
//	value  {before, after, source, transaction, op, ts_ms, ts_us, ts_ns}
//
// The methods that make records append them to dst, and leave their positions to the caller.
package envelope

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// The values of the field op.
const (
	opRead     = "r"
	opCreate   = "c"
	opUpdate   = "u"
	opDelete   = "d"
	opTruncate = "t"
	opMessage  = "m"
)

var (
	optionalString = connect.StringSchema.Optional()
	optionalInt64  = connect.Int64Schema.Optional()

	heartbeatKey   = Struct("io.debezium.connector.common.ServerNameKey", Field("serverName", connect.StringSchema))
	heartbeatValue = Struct("io.debezium.connector.common.Heartbeat", Field("ts_ms", connect.Int64Schema))
)

// Struct returns version 1 of one of Debezium's named structs.
func Struct(name string, fields ...connect.Field) *connect.Schema {
	return connect.StructOf(name, fields...).WithVersion(1)
}

// Field returns a field of a struct.
func Field(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }

// Frame holds the settings and the state that the change events of all tables of a connector share. One goroutine at a time may make
// records with it and its writers.
type Frame struct {
	// SharesTopic takes the schema and the name of a table, and reports whether another table is routed to its topic. It may be nil.
	SharesTopic func(schema, table string) bool
	// HiddenColumns returns the columns that the connector's transforms mask or remove in the records of a topic. It may be nil.
	HiddenColumns func(topic string) []string
	// Inheritance lets copies of hidden columns be hidden too. It may be nil.
	Inheritance Inheritance

	placeholder []connect.Header // the result of placeholderHeader
	// ReportLoss gets each column that has had an ErrZeroDate. It may be nil.
	ReportLoss func(connect.Loss)
	// LogsCascades is set for a MySQL server whose binlog has the changes that foreign keys make.
	LogsCascades bool

	log                              *slog.Logger
	dialect                          *Dialect
	prefix, delimiter                string
	heartbeatTopic, transactionTopic string
	source                           *connect.Schema
	headers                          []connect.Header // shared by the records of all tables

	schemas, tables, messages filter
	included, published       Patterns // columns
	excluded                  columnPatterns
	typedColumns, typedTypes  Patterns
	collations                bool
	keyRules                  []keyRule
	masks                     []mask
	schemaNames, fieldNames   adjustment

	skipped                                         []string
	tombstones, skipUnchanged, transactions, strict bool
	namesSinkProgress                               bool // table.include.list has the name SinkProgressTable

	open    transaction
	message messageSchemas
}

// New reads the keys of a dialect. source is the schema of the "source" field of change events.
func New(c connect.Config, d *Dialect, source *connect.Schema, log *slog.Logger) (f *Frame, err error) {
	r := patternReader{c: c}
	f = &Frame{
		log: log, dialect: d, prefix: TopicPrefix.Get(c), delimiter: topicDelimiter.Get(c), source: source,
		schemas: r.filter(d.schemas), tables: r.filter(tableLists), messages: r.filter(messageLists),
		included: r.patterns(columnLists.include), excluded: columnPatterns{Patterns: r.patterns(columnLists.exclude)},
		published:    r.patterns(PublishedColumns),
		typedColumns: r.patterns(typedColumns), typedTypes: r.patterns(typedTypes), collations: collations.Get(c),
		schemaNames: adjustment(schemaNames.Get(c)), fieldNames: adjustment(fieldNames.Get(c)),
		skipped: skippedOps.Get(c), tombstones: tombstones.Get(c), skipUnchanged: skipUnchanged.Get(c),
		transactions: transactions.Get(c), strict: failureMode.Get(c) == "fail", placeholder: placeholderHeader(c),
		namesSinkProgress: strings.Contains(listOf(tableLists.include, c), SinkProgressTable),
	}
	if r.err != nil {
		return nil, r.err
	}
	if f.prefix == "" {
		return nil, connect.KeyError{Key: prefixKey, Err: fmt.Errorf("the configuration %q is required, and has no default value", prefixKey)}
	}
	f.heartbeatTopic = cmp.Or(heartbeatName.Get(c), f.topic(heartbeatPrefix.Get(c), f.prefix))
	f.transactionTopic = f.topic(f.prefix, transactionTopic.Get(c))
	if contextHeaders.Get(c) {
		f.headers = []connect.Header{
			{Key: "__debezium.context.connectorLogicalName", Value: connect.String(f.prefix)},
			{Key: "__debezium.context.taskId", Value: connect.String("0")},
			{Key: "__debezium.context.connectorName", Value: connect.String(d.Name)},
			{Key: "__debezium.context.runId", Value: connect.String(randomUUID())},
		}
	}
	if f.keyRules, err = parseKeyRules(listOf(KeyColumns, c)); err != nil {
		return nil, err
	}
	if f.masks, err = parseMasks(c); err != nil {
		return nil, err
	}
	return f, nil
}

func randomUUID() string {
	var id [16]byte
	rand.Read(id[:])
	return UUID(id, 4)
}

// UUID returns the text of a UUID of this version.
func UUID(id [16]byte, version byte) string {
	id[6], id[8] = id[6]&0x0F|version<<4, id[8]&0x3F|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

func (f *Frame) topic(parts ...string) string { return topicName(strings.Join(parts, f.delimiter)) }

// TopicOf returns the topic of a table.
func (f *Frame) TopicOf(schema, table string) string { return f.topic(f.prefix, schema, table) }

// SinkProgressTable is the table in which the JDBC sink stores its positions. They mean nothing in another database, so it is captured
// only if table.include.list has its name.
const SinkProgressTable = "millrace_sink_progress"

// Captures reports whether the lists of schemas and tables let a table pass. If an expression is too costly to decide, the table
// passes, and [Frame.Table] returns the error.
func (f *Frame) Captures(schema, table string) bool {
	ok, _ := f.captures(schema, table)
	return ok
}

func (f *Frame) captures(schema, table string) (bool, error) {
	if table == SinkProgressTable && !f.namesSinkProgress {
		return false, nil
	}
	if ok, err := f.schemas.passes(schema); !ok || err != nil {
		return ok, err
	}
	return f.tables.passes(schema + "." + table)
}

// Rank returns the index of the first entry of table.include.list that matches a table, or -1. A snapshot copies tables in this order.
func (f *Frame) Rank(schema, table string) int {
	return slices.IndexFunc(f.tables.include, func(e *javaregex.Expression) bool { ok, _ := e.Match(schema + "." + table); return ok })
}

// CapturesSchema is Captures for the lists of schemas alone.
func (f *Frame) CapturesSchema(schema string) bool {
	ok, _ := f.schemas.passes(schema)
	return ok
}

// CapturesColumn is Captures for the lists of columns. For a column of the key, see Writer.KeyError.
func (f *Frame) CapturesColumn(schema, table, column string) bool {
	ok, _ := f.capturesColumn(schema+"."+table+"."+column, false)
	return ok
}

// capturesColumn is filter.passes for the lists of columns.
func (f *Frame) capturesColumn(name string, inKey bool) (bool, error) {
	if included, err := (filter{include: f.included}).passes(name); !included || err != nil {
		return included, err
	}
	excluded, err := f.excluded.forKey(inKey).Match(name)
	return !excluded, err
}

// CapturesMessage is Captures for the prefix of a message.
func (f *Frame) CapturesMessage(prefix string) bool {
	ok, _ := f.messages.passes(prefix)
	return ok
}

func record(topic string, key, value connect.Datum, headers []connect.Header) connect.SourceRecord {
	return connect.SourceRecord{Record: connect.Record{Topic: topic, Key: key, Value: value, Headers: headers}}
}

// Heartbeat appends a record of the heartbeat topic.
func (f *Frame) Heartbeat(dst []connect.SourceRecord, now time.Time) []connect.SourceRecord {
	key := connect.Struct(heartbeatKey, connect.StringValue(f.prefix))
	r := record(f.heartbeatTopic, key, connect.Struct(heartbeatValue, connect.Int64Value(now.UnixMilli())), nil)
	r.Partition = new(int32)
	return append(dst, r)
}

// NoticeTopics returns the topics of a connector that have no rows: those of schema changes, heartbeats, transactions and messages.
func (f *Frame) NoticeTopics() []string {
	return []string{f.prefix, f.heartbeatTopic, f.transactionTopic, f.topic(f.prefix, "message")}
}
