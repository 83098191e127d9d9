package mysql

import (
	"log/slog"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// format has the settings that shape records.
type format struct {
	dialect       *envelope.Dialect
	frame         *envelope.Frame
	log           *slog.Logger
	types         *mytypes.Mapping
	schema        *connect.Schema // of the field source
	prefix        string
	schemaChanges bool
	protected     *protections     // of the position, or empty for code that makes no records
	lineage       *capture.Lineage // of the task; nil in any other format
}

func newFormat(c connect.Config, log *slog.Logger) (f *format, err error) {
	f = &format{dialect: envelope.MySQL, log: log, prefix: envelope.TopicPrefix.Get(c), schemaChanges: schemaChanges.Get(c)}
	f.protected = new(protections)
	if ofMariaDB(c) {
		f.dialect = envelope.MariaDB
	}
	text, number, field := connect.StringSchema, connect.Int64Schema, envelope.Field
	f.schema = f.dialect.Source(field("table", text.Optional()), field("server_id", number), field("gtid", text.Optional()),
		field("file", text), field("pos", number), field("row", connect.Int32Schema), field("thread", number.Optional()),
		field("query", text.Optional()))
	if f.types, err = mytypes.New(c); err != nil {
		return nil, err
	}
	f.frame, err = capture.NewFrame(c, f.dialect, f.schema, log)
	return f, err
}

// quietFrame is for code that needs only the filters.
func quietFrame(c connect.Config) (*envelope.Frame, error) {
	f, err := newFormat(c, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return f.frame, nil
}

// systemDatabases are never captured.
var systemDatabases = []string{"information_schema", "mysql", "performance_schema", "sys"}

func (f *format) capturesDatabase(name string) bool {
	return !slices.Contains(systemDatabases, name) && f.frame.CapturesSchema(name)
}

func (f *format) captures(r relation) bool {
	return !slices.Contains(systemDatabases, r.Database) && f.frame.Captures(r.Database, r.Name)
}

// sourceInfo has the values of a change event's source block. A zero gtid, thread or query is written as null.
type sourceInfo struct {
	time       time.Time
	serverID   uint32
	gtid, file string
	pos        uint64
	row        int // in its event
	thread     uint32
	query      string
}

// source returns the source block of a change event. marker is the value of source.snapshot, or "" for a change from the binlog.
func (f *format) source(r relation, marker string, p sourceInfo) connect.Value {
	text, number, nonEmpty := connect.StringValue, connect.Int64Value, envelope.NonEmpty
	return connect.StructValue(f.schema, text(version), text(f.dialect.Name), text(f.prefix), number(p.time.UnixMilli()), envelope.Snapshot(marker),
		text(r.Database), connect.Value{}, number(p.time.UnixMicro()), number(p.time.UnixNano()), nonEmpty(r.Name),
		number(int64(p.serverID)), nonEmpty(p.gtid), text(p.file), number(int64(p.pos)), connect.Int32Value(int32(p.row)),
		envelope.NonZero(int64(p.thread)), nonEmpty(p.query))
}

// schemaChange appends the record of a statement of DDL, if the user wants those. r.Name is "" unless it concerns a table.
func (f *format) schemaChange(dst []connect.SourceRecord, r relation, ddl string, p sourceInfo, now time.Time) []connect.SourceRecord {
	if !f.schemaChanges {
		return dst
	}
	return f.frame.SchemaChange(dst, r.Database, ddl, f.source(r, "", p), now)
}
