package postgres

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// describer has the catalog queries that the code without I/O needs.
type describer interface {
	// described completes what the log says about a table in a transaction.
	described(m *pglogrepl.RelationMessage, xid uint32) (definition, error)
	typeOf(oid uint32) (*pgtypes.Type, error)
}

// format has the settings that shape records.
type format struct {
	config           connect.Config
	frame            *envelope.Frame
	log              *slog.Logger
	types            *pgtypes.Mapping
	catalog          describer       // of the current session
	schema           *connect.Schema // of the field source
	prefix, database string
	protected        protections // those of the position
	ownKeys          bool        // message.key.columns is set

	hiddenInPartitions map[uint32]columnNames // of the last listing
}

func newFormat(c connect.Config, log *slog.Logger) (f *format, err error) {
	f = &format{types: pgtypes.New(c), schema: sourceSchema(), prefix: envelope.TopicPrefix.Get(c), database: database.Get(c), ownKeys: hasOwnKeys(c)}
	f.config, f.log = c, log
	f.frame, err = capture.NewFrame(c, envelope.PostgreSQL, f.schema, log)
	return f, err
}

// quietFrame is for code that needs only the filters.
func quietFrame(c connect.Config) (*envelope.Frame, error) {
	return capture.NewFrame(c, envelope.PostgreSQL, sourceSchema(), slog.New(slog.DiscardHandler))
}

func sourceSchema() *connect.Schema {
	text, number, field := connect.StringSchema, connect.Int64Schema.Optional(), envelope.Field
	return envelope.PostgreSQL.Source(field("schema", text), field("table", text), field("txId", number), field("lsn", number),
		field("xmin", number), field("origin", text.Optional()), field("origin_lsn", number))
}

// sourceInfo has the values of a change event's source block. A zero is written as null.
type sourceInfo struct {
	time       time.Time
	xid        uint32
	commit, at lsn // the end of the transaction before, and the LSN of the change
	origin     string
	originAt   lsn
}

// source returns the source block of a change event. marker is the value of source.snapshot, or "" for a change from the WAL.
func (f *format) source(r relation, marker string, p sourceInfo) connect.Value {
	text, number := connect.StringValue, connect.Int64Value
	optional, nonEmpty := envelope.NonZero, envelope.NonEmpty
	sequence := appendLSN(append(make([]byte, 0, 48), '['), p.commit)
	sequence = append(appendLSN(append(sequence, ','), p.at), ']')
	return connect.StructValue(f.schema, text(version), text("postgresql"), text(f.prefix), number(p.time.UnixMilli()), envelope.Snapshot(marker),
		text(f.database), text(string(sequence)), number(p.time.UnixMicro()), number(p.time.UnixNano()), text(r.schema), text(r.name),
		optional(int64(p.xid)), optional(int64(p.at)), connect.Value{}, nonEmpty(p.origin), optional(int64(p.originAt)))
}

func appendLSN(dst []byte, at lsn) []byte {
	if at == 0 {
		return append(dst, "null"...)
	}
	return append(strconv.AppendUint(append(dst, '"'), uint64(at), 10), '"')
}
