package envelope

import (
	"time"

	"github.com/millrace-io/millrace/connect"
)

var (
	transactionID    = Field("id", connect.StringSchema)
	transactionBlock = Struct("event.block", transactionID,
		Field("total_order", connect.Int64Schema), Field("data_collection_order", connect.Int64Schema)).Optional()
	transactionTable = Struct("event.collection",
		Field("data_collection", connect.StringSchema), Field("event_count", connect.Int64Schema)).Optional()
	transactionKey   = Struct("io.debezium.connector.common.TransactionMetadataKey", transactionID)
	transactionValue = Struct("io.debezium.connector.common.TransactionMetadataValue",
		Field("status", connect.StringSchema), transactionID, Field("event_count", optionalInt64),
		Field("data_collections", connect.ArrayOf(transactionTable).Optional()), Field("ts_ms", connect.Int64Schema))
)

// transaction counts the changes between Begin and End.
type transaction struct {
	id     string
	total  int64
	tables []string         // in the order of their first changes
	counts map[string]int64 // by table; nil outside a transaction
}

// count counts a change, and returns its field transaction.
func (t *transaction) count(table string) connect.Value {
	if t.counts == nil {
		return connect.Value{}
	}
	t.total++
	if t.counts[table]++; t.counts[table] == 1 {
		t.tables = append(t.tables, table)
	}
	return connect.StructValue(transactionBlock, connect.StringValue(t.id), connect.Int64Value(t.total), connect.Int64Value(t.counts[table]))
}

// Transactions reports whether provide.transaction.metadata is set. Without it, Begin and End append nothing.
func (f *Frame) Transactions() bool { return f.transactions }

// Begin appends the record that opens a transaction, which was committed at the given time.
func (f *Frame) Begin(dst []connect.SourceRecord, id string, at time.Time) []connect.SourceRecord {
	if !f.transactions {
		return dst
	}
	f.open = transaction{id: id, counts: map[string]int64{}}
	return append(dst, f.boundary("BEGIN", id, connect.Value{}, connect.Value{}, at))
}

// Identify sets the transaction's id for the next changes. It is for a database whose ids include the position of the change.
func (f *Frame) Identify(id string) { f.open.id = id }

// End appends the record that closes a transaction, with the number of changes of each table.
func (f *Frame) End(dst []connect.SourceRecord, id string, at time.Time) []connect.SourceRecord {
	if !f.transactions {
		return dst
	}
	t := f.open
	f.open = transaction{}
	counts, tables := make([]connect.Entry, len(t.tables)), make([]connect.Value, len(t.tables))
	for i, name := range t.tables {
		counts[i] = connect.Entry{Key: connect.StringValue(name), Value: connect.Int64Value(t.counts[name])}
	}
	for i, e := range connect.HashOrder(counts) {
		tables[i] = connect.StructValue(transactionTable, e.Key, e.Value)
	}
	return append(dst, f.boundary("END", id, connect.Int64Value(t.total), connect.ArrayValue(tables...), at))
}

func (f *Frame) boundary(status, id string, total, tables connect.Value, at time.Time) connect.SourceRecord {
	name := connect.StringValue(id)
	value := connect.Struct(transactionValue, connect.StringValue(status), name, total, tables, connect.Int64Value(at.UnixMilli()))
	return record(f.transactionTopic, connect.Struct(transactionKey, name), value, nil)
}
