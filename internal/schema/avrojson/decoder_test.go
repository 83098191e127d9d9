package avrojson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/system/work"
)

func schemaOf(t testing.TB, text string) *Schema {
	t.Helper()
	parsed, err := avroformat.Parse(text, nil, avroformat.Options{})
	if err != nil {
		t.Fatal(text, err)
	}
	return New(parsed, avro.MustParse(text))
}

func libraryJSON(schema *avro.Schema, record []byte, options ...avro.Opt) ([]byte, error) {
	var v any
	rest, err := schema.Decode(record, &v, options...)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the record", len(rest))
	}
	if err != nil {
		return nil, err
	}
	return schema.EncodeJSON(v, options...)
}

// unordered returns the next value with the members of each object sorted.
func unordered(d *json.Decoder) string {
	token, _ := d.Token()
	var parts []string
	for (token == json.Delim('{') || token == json.Delim('[')) && d.More() {
		part := unordered(d)
		if token == json.Delim('{') {
			part += ":" + unordered(d)
		}
		parts = append(parts, part)
	}
	if _, nested := token.(json.Delim); nested {
		d.Token()
	}
	if token == json.Delim('{') {
		slices.Sort(parts)
	}
	return fmt.Sprintf("%#v%s", token, parts)
}

// sameJSON allows another order if the schema has a map, since the library writes its members at random.
func sameJSON(schema string, a, b []byte) bool {
	canonical := func(text []byte) string {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		return unordered(d) + string(slices.Sorted(slices.Values(text)))
	}
	return bytes.Equal(a, b) || strings.Contains(schema, `"map"`) && canonical(a) == canonical(b)
}

// libraryLimit matches the errors of records that only the library refuses: a time beyond time.Duration, thousands of nulls, an int that
// is padded to more than five bytes, and a decimal with too many digits or too large a scale.
var libraryLimit = regexp.MustCompile(`overflows time.Duration|zero-byte items|overflows 32 bits|exceeds schema precision|byte limit|big-decimal scale`)

func costly(err error) bool {
	_, exhausted := errors.AsType[*work.Exhausted](err)
	return exhausted
}

func compareWithLibrary(t *testing.T, s *Schema, schema string, record []byte) {
	t.Helper()
	// Avro's JSON has the plain bytes of a fixed decimal, but the library refuses those that exceed the precision.
	library := avro.MustParse(strings.ReplaceAll(schema, `"logicalType":"decimal","precision":9,`, ""))
	account := func() *work.Account { return &work.Account{Bytes: 4 << 20} }
	compare := func(form string, ours func([]byte, *work.Account) ([]byte, error), options ...avro.Opt) (valid bool) {
		got, err := ours(record, account())
		want, refusal := libraryJSON(library, record, options...)
		switch {
		case refusal != nil && (err != nil || libraryLimit.MatchString(refusal.Error())):
		case costly(err):
		case err != nil || refusal != nil || !sameJSON(schema, got, want):
			t.Fatalf("%s: %q of %s is\n%s, %v; the library has\n%s, %v", form, record, schema, got, err, want, refusal)
		default:
			return true
		}
		return false
	}
	valid := compare("tagged", s.Tagged, avro.TaggedUnions())
	// Without tags, the library may write a value as another branch, or take the key of a map for a tag.
	if !s.mixed && !bytes.Contains(record, []byte("null")) && !bytes.Contains(record, []byte("map")) {
		compare("untagged", s.Avro)
	}
	plain, err := s.Plain(record, account())
	if valid && !json.Valid(plain) && !costly(err) {
		t.Fatalf("plain: %q of %s is %s, %v", record, schema, plain, err)
	}
}

func TestRecordsAreReadAsTheLibraryReadsThem(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for i := range testrun.Size(200, 1000) {
		sample := samples.Avro(dice, i%2 == 0)
		s := schemaOf(t, sample.Text)
		for range 8 {
			compareWithLibrary(t, s, sample.Text, samples.Damage(dice, sample.Append(nil)))
		}
	}
}

func TestPlainJSONDescribesItsRecord(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range testrun.Size(300, 2000) {
		sample := samples.Avro(dice, false)
		s, record := schemaOf(t, sample.Text), sample.Append(nil)
		want, err := libraryJSON(s.schema, record, avro.TaggedUnions())
		if err != nil {
			continue
		}
		plain, err := s.Plain(record, new(work.Account))
		again, encoding := s.Encode(nil, plain, new(work.Account))
		if got, _ := libraryJSON(s.schema, again, avro.TaggedUnions()); !sameJSON(sample.Text, got, want) {
			t.Fatalf("%s of %s is written as %s, %v, and that is read as %s, %v", want, sample.Text, plain, err, got, encoding)
		}
	}
}

func FuzzDecoder(f *testing.F) {
	dice := rand.New(rand.NewPCG(1, 0))
	var texts []string
	var schemas []*Schema
	for i := range 64 {
		sample := samples.Avro(dice, i%2 == 0)
		texts, schemas = append(texts, sample.Text), append(schemas, schemaOf(f, sample.Text))
		f.Add(uint8(i), sample.Append(nil))
	}
	f.Fuzz(func(t *testing.T, pick uint8, record []byte) {
		i := int(pick) % len(schemas)
		compareWithLibrary(t, schemas[i], texts[i], record)
	})
}

func TestAvrosJSONHasTheValueThatIsStored(t *testing.T) {
	for _, c := range []struct{ schema, record, want string }{
		{`[` + date + `,` + millis + `]`, "\x02\x02", `1`},
		{money, "\x0c\x01\x00\x00\x00\x00\x00", `"\u0001\u0000\u0000\u0000\u0000\u0000"`}, // beyond its precision
		{`["string",` + money + `]`, "\x02\x02\x7b", `"{"`},
		{`["null",{"type":"map","values":["null","int"]}]`, "\x02\x02\x08null\x00\x00", `{"null":null}`},
	} {
		if got, err := schemaOf(t, c.schema).Avro([]byte(c.record), new(work.Account)); string(got) != c.want {
			t.Errorf("%q of %s is %s, %v; want %s", c.record, c.schema, got, err, c.want)
		}
	}
}

func TestBadRecordsAreRefusedWithTheirCause(t *testing.T) {
	const nested = `{"type":"record","name":"R","fields":[{"name":"f","type":{"type":"array","items":"R"}}]}`
	for _, c := range []struct{ schema, record, want string }{
		{record(`"string"`), "\x04a", "the field f: the record ends too early"},
		{record(money), "\x82\x80\x04" + strings.Repeat("\x01", 32769), "a decimal has 32769 bytes"},
		{annotated("bytes", "big-decimal"), "\x0a\x02\x01\x82\x80\x08", "has the scale 65537"},
		{nested, strings.Repeat("\x02", 600), "nested more than 1000 deep"},
	} {
		if _, err := schemaOf(t, c.schema).Plain([]byte(c.record), new(work.Account)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: the error is %v; want %s", c.schema, err, c.want)
		}
	}
}

// JSON of over a megabyte is written in a second pass, in which maps are sorted and tags are inserted as in the first.
func TestALargeRecordHasTheSameJSON(t *testing.T) {
	s := schemaOf(t, `["string",{"type":"map","values":["bytes","string"]}]`)
	long := strings.Repeat("x", 700_000)
	want := `{"a":{"string":"` + long + `"},"b":"` + long + `","c":"` + long + `"}`
	entry := func(key, branch string) string { return "\x02" + key + branch + "\xc0\xb9\x55" + long }
	account := new(work.Account)
	got, err := s.Plain([]byte("\x02\x06"+entry("c", "\x00")+entry("a", "\x02")+entry("b", "\x00")+"\x00"), account)
	if string(got) != want || account.Used() > 2*int64(len(want))+1000 {
		t.Errorf("%d bytes of JSON, want %d; %d are charged, and the error is %v", len(got), len(want), account.Used(), err)
	}
}
