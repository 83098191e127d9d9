package task

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Release 0.7.0 stored an entry in KeySchemas for each table of a sink that hides columns. The entry's name is the result of layoutKey, and its
// value has the following kinds of lines, of which only the last is still read:
//
//	TIMESTAMP
//	TYPE COLUMN
//	withheld COLUMN
const withheldPrefix = "withheld "

// WithheldIn returns the withheld columns of a stored entry.
func WithheldIn(entry string) (names []string) {
	for line := range strings.SplitSeq(entry, "\n") {
		if name, is := strings.CutPrefix(line, withheldPrefix); is {
			names = append(names, name)
		}
	}
	return names
}

// withConfirmed returns an entry in which a column is no longer withheld.
func withConfirmed(entry, name string) string {
	lines := slices.DeleteFunc(strings.Split(entry, "\n"), func(line string) bool { return line == withheldPrefix+name })
	return strings.Join(lines, "\n")
}

// rowSchema returns the schema of the rows of a change event, or else the schema itself.
func rowSchema(s *connect.Schema) *connect.Schema {
	if at := s.FieldIndex("after"); at >= 0 && s.Fields()[at].Schema.Type() == connect.TypeStruct {
		return rowSchema(s.Fields()[at].Schema)
	}
	return s
}

// tableOf returns the source table of a record. It identifies an unwrapped row by the fields and headers that ExtractNewRecordState and
// ByLogicalTableRouter add.
func tableOf(r *connect.Record) envelope.Origin {
	if table := envelope.OriginOf(r.Value.Value); table[2] != "" {
		return table
	}
	added := func(names ...string) string {
		for _, name := range names {
			if field, has := r.Value.Field(name); has {
				return field.Str()
			}
			if at := slices.IndexFunc(r.Headers, func(h connect.Header) bool { return h.Key == name }); at >= 0 {
				return r.Headers[at].Value.Str()
			}
		}
		return ""
	}
	routed, _ := r.Key.Field("__dbz__physicalTableIdentifier")
	return envelope.Origin{added("__db", "__source_db"), added("__schema", "__source_schema"),
		cmp.Or(routed.Str(), added("__table", "__source_table"))}
}

// layoutKey names the entry of a record's table. The name for a whole change event does not depend on the converter.
func layoutKey(r *connect.Record, table envelope.Origin) string {
	schema := ""
	if envelope.OriginOf(r.Value.Value)[2] == "" {
		schema = rowSchema(r.Value.Schema).Name()
	}
	return fmt.Sprint(r.Topic, " ", plainName(schema), " ", table)
}

// plainName replaces the characters that a converter may replace.
func plainName(schema string) string {
	return strings.Map(func(c rune) rune {
		if c == '.' || unicode.IsLetter(c) || unicode.IsDigit(c) {
			return c
		}
		return '_'
	}, schema)
}
