package postgres

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture/pgtypes"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// describer is what the pure code asks of the catalog.
type describer interface {
	// described completes what the log says about a table in a transaction.
	described(m *pglogrepl.RelationMessage, xid uint32) (definition, error)
	typeOf(oid uint32) (*pgtypes.Type, error)
}

// format has the settings that shape records.
type format struct {
	frame            *envelope.Frame
	log              *slog.Logger
	types            *pgtypes.Mapping
	catalog          describer       // of the current session
	schema           *connect.Schema // of the field source
	prefix, database string
	ownKeys          bool // message.key.columns is set
}

func newFormat(c connect.Config, log *slog.Logger) (f *format, err error) {
	f = &format{types: pgtypes.New(c), schema: sourceSchema(), prefix: envelope.TopicPrefix.Get(c), database: database.Get(c), ownKeys: hasOwnKeys(c)}
	f.log = log
	f.frame, err = envelope.New(c, "postgresql", f.schema, log)
	return f, err
}

// quietFrame is for code that needs only the filters.
func quietFrame(c connect.Config) (*envelope.Frame, error) {
	return envelope.New(c, "postgresql", sourceSchema(), slog.New(slog.DiscardHandler))
}

func sourceSchema() *connect.Schema {
	text, number := connect.StringSchema, connect.Int64Schema
	marker := text.Optional().Named("io.debezium.data.Enum").WithVersion(1).WithDefault(connect.StringValue("false")).
		WithParam("allowed", "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental")
	field := func(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }
	return connect.StructOf("io.debezium.connector.postgresql.Source",
		field("version", text), field("connector", text), field("name", text), field("ts_ms", number), field("snapshot", marker),
		field("db", text), field("sequence", text.Optional()), field("ts_us", number.Optional()), field("ts_ns", number.Optional()),
		field("schema", text), field("table", text), field("txId", number.Optional()), field("lsn", number.Optional()),
		field("xmin", number.Optional()), field("origin", text.Optional()), field("origin_lsn", number.Optional()),
	).WithVersion(1)
}

// provenance says where a record comes from. A zero is written as null.
type provenance struct {
	time       time.Time
	xid        uint32
	commit, at lsn // the end of the transaction before, and the place of the change
	origin     string
	originAt   lsn
}

// source returns the field source of a record. marker is its field snapshot, and "" for a change.
func (f *format) source(r relation, marker string, p provenance) connect.Value {
	text, number := connect.StringValue, connect.Int64Value
	optional := func(n int64) connect.Value {
		if n == 0 {
			return connect.Value{}
		}
		return number(n)
	}
	nonEmpty := func(s string) connect.Value {
		if s == "" {
			return connect.Value{}
		}
		return text(s)
	}
	sequence := appendLSN(append(make([]byte, 0, 48), '['), p.commit)
	sequence = append(appendLSN(append(sequence, ','), p.at), ']')
	return connect.StructValue(f.schema, text(version), text("postgresql"), text(f.prefix), number(p.time.UnixMilli()), nonEmpty(marker),
		text(f.database), text(string(sequence)), number(p.time.UnixMicro()), number(p.time.UnixNano()), text(r.schema), text(r.name),
		optional(int64(p.xid)), optional(int64(p.at)), connect.Value{}, nonEmpty(p.origin), optional(int64(p.originAt)))
}

func appendLSN(dst []byte, at lsn) []byte {
	if at == 0 {
		return append(dst, "null"...)
	}
	return append(strconv.AppendUint(append(dst, '"'), uint64(at), 10), '"')
}
