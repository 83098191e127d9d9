package jdbc

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// eventRules are the settings that only Debezium's class has.
type eventRules struct {
	truncate         bool
	include, exclude []string
	zone             *time.Location
	truncateChosen   bool // truncate.enabled is set, so a skipped truncation is intended
}

const skippedTruncation = "as truncate.enabled is false"

var errNoSchema = errors.New("the record has no schema, so its decimals and times cannot be read; " +
	"give the source and the sink JsonConverter with schemas.enable=true, or AvroConverter, for keys and values")

const skipAdvice = "Set unwritable.record.handling.mode=skip to continue, with a finding about this table"

var errKeylessEvent = fmt.Errorf("%w. %s", errNoKey, skipAdvice)

// eventRow maps a change event, a tombstone, or a row that a transform has taken out of its event.
func (w *rowMapper) eventRow(r connect.SinkRecord) (out row, err error) {
	out = row{table: w.tableOf(r.Topic), action: ignore}
	tombstone, op := r.Value.IsNull(), envelope.Operation(r.Value.Value)
	switch {
	case !tombstone && r.Value.Type() != connect.TypeStruct, w.mode == "record_key" && r.Key.Type() == connect.TypeMap:
		return out, errNoSchema
	case !tombstone && isNotice(r.Value.StructSchema().Name()):
		return out, nil
	case (tombstone || op == "d") && !w.remove:
		out.skipped = "as delete.enabled is false"
		return out, nil
	case op == "t" && !w.events.truncate:
		out.skipped = skippedTruncation
		out.table, _ = withSource(out.table, r.Value.Value) // only for the finding
		return out, nil
	case tombstone && strings.Contains(w.table, "${source."): // the deletion before it has named the table
		return out, nil
	}
	if out.table, err = withSource(out.table, r.Value.Value); err != nil {
		return out, err
	}
	switch op {
	case "":
	case "t":
		out.action = removeAll
		return out, nil
	case "d":
		r.Value = connect.Datum{}
	case "c", "r", "u":
		after, _ := r.Value.Field("after")
		r.Value = connect.Datum{Value: after}
		if after.Type() != connect.TypeStruct {
			return out, errors.New("the change event has no row in its field after")
		}
	default:
		return out, fmt.Errorf("the change event has the unknown operation %.20q", op)
	}
	if out, err = w.flatRow(&r, out.table); errors.Is(err, errNoKey) {
		return out, errKeylessEvent
	} else if err != nil {
		return out, err
	}
	out.rekeyed = out.rekeyed || op == "c" // a row that moves to another partition comes without the header
	err = w.events.convert(&out, r.Topic)
	return out, err
}

// isNotice reports whether a schema is one of Debezium's that describes no row.
func isNotice(name string) bool {
	notices := []string{"SchemaChangeValue", "Heartbeat", "TransactionMetadataValue", "MessageValue"}
	return strings.HasPrefix(name, "io.debezium.connector.") && slices.Contains(notices, name[strings.LastIndexByte(name, '.')+1:])
}

var sourceField = regexp.MustCompile(`\$\{source\.\w+\}`)

// withSource replaces ${source.FIELD} in the name of a table.
func withSource(table string, event connect.Value) (_ string, err error) {
	if !strings.Contains(table, "${") {
		return table, nil
	}
	source, _ := event.Field("source")
	table = sourceField.ReplaceAllStringFunc(table, func(reference string) string {
		v, _ := source.Field(reference[len("${source.") : len(reference)-1])
		if v.IsNull() {
			err = fmt.Errorf("the record has no value for %s of collection.name.format", reference)
			return reference
		}
		return strings.ReplaceAll(v.String(), ".", "_")
	})
	return table, err
}

// convert drops the fields that the lists leave out, and rewrites those of logical types.
func (e *eventRules) convert(r *row, topic string) error {
	listed := func(list []string, f field) bool {
		return len(list) > 0 && (slices.Contains(list, f.name) || slices.Contains(list, topic+":"+f.name))
	}
	limited := slices.ContainsFunc(e.include, func(entry string) bool {
		of, _, qualified := strings.Cut(entry, ":")
		return !qualified || of == topic
	})
	r.fields = slices.DeleteFunc(r.fields, func(f field) bool {
		return !f.key && (listed(e.exclude, f) || limited && !listed(e.include, f))
	})
	for i := range r.fields {
		if err := r.fields[i].convertLogical(e.zone); err != nil {
			return fmt.Errorf("the column %q: %w", r.fields[i].name, err)
		}
	}
	return nil
}
