package task

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

type schemasInMemory map[string]string

func (m schemasInMemory) Load(name string) string { return m[name] }

func (m schemasInMemory) Store(_ context.Context, name, digest string) error {
	m[name] = digest
	return nil
}

// A record is its timestamp and a letter for each column. The sink hides s and t, and must stop at a record that ends with "!".
func TestWhichRecordsLookLikeARenameOfAHiddenColumn(t *testing.T) {
	for name, records := range map[string]string{
		"a rename":                 "1as 2ab!",
		"a rename at once":         "1as 1ab!",
		"a hidden new name":        "1as 2at",
		"a drop, then an addition": "1as 2a 3ab",
		"a lagging partition":      "1as 2a 3ab 1as 3ab",
		"a replay":                 "3as 1ab 2a 3as",
		"a rename after a replay":  "3as 1ab 4ab!",
	} {
		r := &sink{Sink: &Sink{KeySchemas: schemasInMemory{}}, hidden: []hiddenFields{{names: []string{"s", "t"}}}}
		for text := range strings.FieldsSeq(records) {
			columns, stops := strings.CutSuffix(text[1:], "!")
			var fields []connect.Field
			for _, column := range columns {
				fields = append(fields, envelope.Field(string(column), connect.StringSchema))
			}
			record := connect.Record{Time: time.Unix(int64(text[0]), 0), Value: connect.Datum{Schema: connect.StructOf("t.Value", fields...)}}
			if err := r.checkHiddenFields(t.Context(), &record); (err != nil) != stops {
				t.Errorf("%s: record %s: %v", name, text, err)
			}
		}
	}
}
