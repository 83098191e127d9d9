package avrojson

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/internal/system/work"
)

// compareWithoutShortcuts encodes a text again through a map, and with a rewrite if it has a null. It reports whether the text is valid.
func compareWithoutShortcuts(t *testing.T, s *Schema, schema string, text []byte) (valid bool) {
	t.Helper()
	slow := *s
	slow.flat, slow.logical = false, s.logical || bytes.Contains(text, []byte("null"))
	for _, in := range []input{readable, tableRow, avroJSON, exactAvroJSON} {
		got, err := s.encodeWith(in, nil, text, new(work.Account))
		want, refusal := slow.encodeWith(in, nil, text, new(work.Account))
		if !s.flat && err == nil && refusal == nil { // the entries of a map are written in any order
			got, _ = s.Tagged(got, new(work.Account))
			want, _ = s.Tagged(want, new(work.Account))
		}
		if !bytes.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(refusal) {
			t.Fatalf("%s in form %d of %s is\n%q, %v; want\n%q, %v", text, in, schema, got, err, want, refusal)
		}
		valid = valid || err == nil
	}
	return valid
}

func TestShortcutsChangeNoRecordAndNoError(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	const defaults = `{"type":"record","name":"R","fields":[{"name":"f0","type":"double","default":1.5,"aliases":["f1"]},
		{"name":"f2","type":["null","float"],"default":null},{"name":"f3","type":"bytes","default":"\u00ff"},{"name":"f4","type":["string","null"]}]}`
	flat, refused := 0, 0
	for i := range 600 {
		sample := samples.Avro(dice, i%4 == 0)
		if i%20 == 0 {
			sample.Text = defaults
		}
		s := schemaOf(t, sample.Text)
		for range 10 {
			text := []byte(`{"f2":0.5,"f3":"ab","f4":null}`)
			if sample.Text != defaults {
				text, _ = []func([]byte, *work.Account) ([]byte, error){s.Plain, s.Avro, s.Tagged}[dice.IntN(3)](sample.Append(nil), new(work.Account))
			}
			if !compareWithoutShortcuts(t, s, sample.Text, samples.AlterJSON(dice, text)) {
				refused++
			} else if s.flat {
				flat++
			}
		}
	}
	if flat < 200 || refused < 200 {
		t.Errorf("only %d flat records were written, and %d texts refused", flat, refused)
	}
}
