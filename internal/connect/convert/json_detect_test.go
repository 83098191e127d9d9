package convert

import "testing"

func TestOnlyAnObjectWithAValidSchemaIsDetectedAsAnEnvelope(t *testing.T) {
	c := withSchema(t, JSON, "", map[string]string{"schemas.enable": "false", "schemas.detect": "true"})
	const date = `{"type":"int32","name":"org.apache.kafka.connect.data.Date"}`
	for text, want := range map[string]string{
		`{"schema":` + date + `,"payload":20619}`:    "20619",
		` { "payload":20619, "schema":` + date + `}`: "20619",
		`{"schema":null,"payload":{"a":1}}`:          `{"a":1}`,
		`{"schema":"public","payload":1}`:            "",
		`{"schema":{"type":"table"},"payload":1}`:    "",
		`{"schema":{"name":"v2"},"payload":1}`:       "",
		`{"schema":` + date + `,"payload":1,"id":2}`: "",
		`{"payload":1}`: "",
		`[{"schema":` + date + `,"payload":20619}]`: "",
	} {
		if want == "" {
			want = text
		}
		for range 2 { // the converter remembers the last schema
			d, err := c.Decode("t", nil, []byte(text))
			if err != nil || d.Text() != want || (d.Schema != nil) != (want == "20619") {
				t.Errorf("%s is read as %s with the schema %v: %v", text, d.Text(), d.Schema, err)
			}
		}
	}
}
