package decode

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/internal/kafka/record"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// rowReader runs a statement over single records.
type rowReader struct {
	*Decoder
	plan *plan.Plan
	row  []plan.Value
}

// newRowReader gives the columns the types of a sampled value.
func newRowReader(t testing.TB, d *Decoder, statement string, sampled plan.Datum) rowReader {
	t.Helper()
	s, err := syntax.Parse(statement)
	if err != nil {
		t.Fatal(err)
	}
	if s.From[0].Captured {
		declared := plan.RowOf(sampled.Declared)
		sampled = sampled.After()
		sampled.Declared = declared
	}
	shape := new(plan.Shape)
	shape.Add(&plan.Record{Value: sampled})
	p, err := plan.Resolve(s, func(syntax.Table) (*plan.Shape, error) { return shape, nil }, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	d.Source = p.Sources[0]
	return rowReader{d, p, make([]plan.Value, p.Width)}
}

// outputs returns the columns of the statement with all that their values have.
func (r rowReader) outputs(value plan.Datum) (string, error) {
	if r.Source.Captured && value.Form != plan.Filled {
		value = value.After()
	}
	if err := r.Source.Fill(r.row, &plan.Record{Value: value}); err != nil || value.Bytes == nil {
		return "no row", err
	}
	var all []string
	for _, eval := range r.plan.Outputs {
		v, err := eval(r.row)
		all = append(all, fmt.Sprintf("%v %x %v", v, plan.AppendPacked(nil, []plan.Value{v}, []int{0}), err))
	}
	return strings.Join(all, "\n"), nil
}

// compare checks that a record gives the same row as its JSON does, and reports whether it has given one.
func (r rowReader) compare(t testing.TB, b []byte, headers []record.RecordHeader) bool {
	t.Helper()
	want, wantErr := r.outputs(r.Read(ValuePart, b, headers).Datum)
	direct := r.ReadRow(b, headers, r.row)
	got, err := r.outputs(direct.Datum)
	if text := fmt.Sprint(direct.Warning); wantErr != nil || strings.Contains(text, "another wire type") || strings.Contains(text, "the extension") {
		return false // a field that the statement skips may be invalid, and only a statement needs all values of Protobuf
	}
	if err != nil || got != want {
		t.Fatalf("%q gives\n%s\n%v; its JSON gives\n%s", b, got, err, want)
	}
	return direct.Form == plan.Filled
}

const avroStatement = `select f0, "f0", f1.f0, f1->>'f1', f2, f3.f1, f3.f0, f3 is null, f4.f0.f0, f4.f1, f5, f6.f0, f6.f2, f7, missing from t`

// avroReader returns a reader of a random schema, and a generator of its records. By the seed, the columns have the types of that schema,
// those of another one, or none.
func avroReader(t testing.TB, seed uint64) (rowReader, func() []byte) {
	dice := rand.New(rand.NewPCG(seed, 0))
	random := func() (*Decoder, func() []byte) {
		of := samples.Avro(dice, true)
		schema, err := avroformat.Parse(of.Text, nil, avroformat.Options{})
		return decoderOf(t, schema, err), func() []byte { return of.Append([]byte(avroPrefix)) }
	}
	d, next := random()
	other, nextOther := random()
	sampled := []plan.Datum{d.Open(next()), d.Open(next()), other.Open(nextOther()), {}}[seed%4]
	return newRowReader(t, d, avroStatement, sampled), next
}

// protobufReader is avroReader for one of the sample schemas.
func protobufReader(t testing.TB, seed uint64) (rowReader, func() []byte) {
	dice := rand.New(rand.NewPCG(seed, 0))
	schema, err := protobuf.Parse(samples.Protobuf[seed%uint64(len(samples.Protobuf))], nil)
	d, message := decoderOf(t, schema, err), schema.File().Messages().Get(0)
	names := []string{"missing"}
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		if names = append(names, fmt.Sprintf("value.%q", f.Name())); seed%4 == 0 && f.Message() != nil && !f.IsList() && f.Message().Fields().Len() > 0 {
			names[len(names)-1] += fmt.Sprintf(".%q", f.Message().Fields().Get(0).Name())
		}
	}
	sampled := []plan.Datum{d.Open([]byte(protobufPrefix)), {}}[seed%2]
	return newRowReader(t, d, "select "+strings.Join(names, ", ")+" from t", sampled), func() []byte {
		return append([]byte(protobufPrefix), samples.ProtobufRecord(dice, message)...)
	}
}

func TestARowHasTheValuesOfTheJSON(t *testing.T) {
	first := testrun.Seed(t)
	dice := rand.New(rand.NewPCG(first, 1))
	for name, c := range map[string]struct {
		reader           func(testing.TB, uint64) (rowReader, func() []byte)
		schemas, records int
	}{"Avro": {avroReader, testrun.Size(200, 4000), 5}, "Protobuf": {protobufReader, 20, testrun.Size(30, 1000)}} {
		rows := 0
		for i := range uint64(c.schemas) {
			r, next := c.reader(t, first+i)
			for range c.records {
				if r.compare(t, next(), nil) {
					rows++
				}
				r.compare(t, samples.Damage(dice, next()), nil)
			}
		}
		if rows < c.schemas*c.records/4 {
			t.Errorf("%s: only %d records were decoded into a row", name, rows)
		}
	}
}

func FuzzRow(f *testing.F) {
	reader := func(t testing.TB, seed uint64) (rowReader, func() []byte) {
		if seed%2 == 0 {
			return avroReader(t, seed/2)
		}
		return protobufReader(t, seed/2)
	}
	for seed := range uint64(20) {
		_, next := reader(f, seed)
		f.Add(seed, next())
	}
	f.Fuzz(func(t *testing.T, seed uint64, b []byte) {
		r, _ := reader(t, seed)
		r.compare(t, b, nil)
	})
}

func TestAChangeEventIsDecodedIntoItsRow(t *testing.T) {
	avroSchema, err := avroformat.Parse(`{"type":"record","name":"Envelope","fields":[{"name":"before","type":["null",
		{"type":"record","name":"Value","fields":[{"name":"n","type":"int"}]}]},{"name":"after","type":["null","Value"]},
		{"name":"op","type":"string"}]}`, nil, avroformat.Options{})
	ofAvro := decoderOf(t, avroSchema, err)
	protobufSchema, err := protobuf.Parse(`syntax = "proto3"; message Envelope { Value before = 1; Value after = 2; string op = 3;
		message Value { int32 n = 1; } }`, nil)
	for d, records := range map[*Decoder][3]string{ // an update from 1 to 7, a deletion, and an insertion without a row
		ofAvro: {avroPrefix + "\x02\x02\x02\x0e\x02u", avroPrefix + "\x02\x02\x00\x02d", avroPrefix + "\x00\x00\x02c"},
		decoderOf(t, protobufSchema, err): {protobufPrefix + "\x0a\x02\x08\x01\x12\x02\x08\x07\x1a\x01u",
			protobufPrefix + "\x0a\x02\x08\x01\x1a\x01d", protobufPrefix + "\x1a\x01c"},
	} {
		r := newRowReader(t, d, "select n / 2 from captured(t)", d.Open([]byte(records[0])))
		for i, want := range []string{"3 ", "no row", "its value is no change event"} {
			value := d.ReadRow([]byte(records[i]), nil, r.row).Datum
			got, err := r.outputs(value)
			if got = fmt.Sprint(cmp.Or[any](err, got)); !strings.HasPrefix(got, want) || i == 0 && value.Form != plan.Filled {
				t.Errorf("%q gives %s in the form %d, want %s", records[i], got, value.Form, want)
			}
		}
	}
}

func TestARowHasOnlyTheMembersThatAStatementNames(t *testing.T) {
	schema, err := avroformat.Parse(`{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"map","values":"string"}},
		{"name":"b","type":["null","R"]}]}`, nil, avroformat.Options{})
	b := []byte(avroPrefix + "\x02\x02k\x02v\x00\x02\x00\x00")
	for statement, want := range map[string]string{
		"select b.a from t":        `[{} {}]`,
		"select b->>'b' from t":    `[{"b":null}]`,
		"select b->>'b', b from t": `[{"a":{},"b":null}]`,
	} {
		d := decoderOf(t, schema, err)
		r := newRowReader(t, d, statement, d.Open(b))
		if got := d.ReadRow(b, nil, r.row); got.Form != plan.Filled || fmt.Sprint(r.row) != want {
			t.Errorf("%s has the row %v, %v; want %s", statement, r.row, got.Err, want)
		}
	}
}
