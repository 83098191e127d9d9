package avro

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
	twmb "github.com/twmb/avro"
)

func parse(t testing.TB, text string, references ...format.Source) *Schema {
	t.Helper()
	s, err := Parse(text, references, Options{})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

// The texts on the right are what Schema.toString() of Avro's Java library prints.
func TestCanonical(t *testing.T) {
	for _, c := range []struct{ name, given, canonical, normal string }{
		{"primitive", `"string"`, `"string"`, ""},
		{"without quotes", "int\n", `"int"`, ""},
		{"object of a primitive", `{ "type" : "string" }`, `"string"`, ""},
		{"properties", `{"type":"string","avro.java.string":"String"}`, `{"type":"string","avro.java.string":"String"}`, ""},
		{"keys in their order", `{"namespace":"n","fields":[{"default":null,"type":["null","string"],"name":"f"}],"name":"R","doc":"d","type":"record"}`,
			`{"type":"record","name":"R","namespace":"n","doc":"d","fields":[{"name":"f","type":["null","string"],"default":null}]}`, ""},
		{"full name", `{"type":"record","name":"a.b.R","fields":[{"name":"next","type":["null","a.b.R"]}]}`,
			`{"type":"record","name":"R","namespace":"a.b","fields":[{"name":"next","type":["null","R"]}]}`, ""},
		{"decimal", `{"type":"bytes","scale":0,"x":1,"precision":4,"logicalType":"decimal"}`, `{"type":"bytes","scale":0,"x":1,"precision":4,"logicalType":"decimal"}`,
			`{"type":"bytes","logicalType":"decimal","precision":4,"x":1}`},
		{"numbers of Java", `{"type":"record","name":"R","fields":[{"name":"f","type":"double","default":1e7},{"name":"g","type":"double","default":0.00015},{"name":"h","type":"double","default":2.50}]}`,
			`{"type":"record","name":"R","fields":[{"name":"f","type":"double","default":1.0E7},{"name":"g","type":"double","default":1.5E-4},{"name":"h","type":"double","default":2.5}]}`, ""},
		{"as people save it", "\ufeff// a comment\r\n{\"type\":\"enum\", /* two */ \"name\":\"E\",\r\n\"id\":7,\"symbols\":[\"B\",\"A\"],\"aliases\":[\"Z\",\"Y\"],\"default\":\"A\"}\r\n",
			`{"type":"enum","name":"E","symbols":["B","A"],"default":"A","id":7,"aliases":["Z","Y"]}`, `{"type":"enum","name":"E","symbols":["B","A"],"default":"A","id":7,"aliases":["Y","Z"]}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := parse(t, c.given)
			if got := s.Canonical(); got != c.canonical {
				t.Errorf("canonical\n%s, want\n%s", got, c.canonical)
			}
			if c.normal != "" && s.Normal() != c.normal {
				t.Errorf("normal\n%s, want\n%s", s.Normal(), c.normal)
			}
			if again := parse(t, s.Canonical()); again.Canonical() != s.Canonical() {
				t.Errorf("read again it is %s", again.Canonical())
			}
		})
	}
}

func TestReferences(t *testing.T) {
	address := format.Source{Name: "n.Address", Text: `{"type":"record","name":"Address","namespace":"n","fields":[{"name":"city","type":"string"}]}`}
	s := parse(t, `{"type":"record","name":"User","namespace":"n","fields":[{"name":"home","type":"Address"}]}`, address)
	if want := `{"type":"record","name":"User","namespace":"n","fields":[{"name":"home","type":"Address"}]}`; s.Canonical() != want {
		t.Errorf("canonical %s, want %s", s.Canonical(), want)
	}
	if want := `"type":{"type":"record","name":"Address","fields":[{"name":"city","type":"string"}]}`; !strings.Contains(s.Format("resolved"), want) {
		t.Errorf("resolved %s has no %s", s.Format("resolved"), want)
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"type\":\"record\",\"name\":\"R\",\"fields\":[\n{\"name\":\"f\",\"type\":\"String\"}]}":    `line 3: there is no type "String"; did you mean "string"?`,
		"{\n\"type\":\"record\",\"name\":\"R\",\n\"fields\":[{\"name\":\"f\" \"type\":\"string\"}]}":    `line 3: a comma or '}' is missing before '"'`,
		"{\"type\":\"record\",\"name\":\"R\",\"fields\":[\r\n{\"name\":\"f\",\"type\":\"n.Missing\"}]}": `line 2: there is no type "n.Missing"`,
		`["int","int"]`: "the union has int twice",
		`{"type":"enum","name":"E","symbols":["A","A"]}`: `twice`,
		strings.Repeat(`{"type":"array","items":`, 2000): "nested more than",
	} {
		if _, err := Parse(text, nil, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: error %v, want %s", text, err, want)
		}
	}
	bad := `{"type":"record","name":"R","fields":[{"name":"f","type":"int","default":"x"}]}`
	parse(t, bad)
	if _, err := Parse(bad, nil, Options{Strict: true}); err == nil {
		t.Error("a default of another type is accepted where schemas are checked strictly")
	}
}

// A default that contains itself is no value, and one that stands for very many is looked at once.
func TestDefaultsOfRecordsInRecords(t *testing.T) {
	const endless = `{"type":"record","name":"R","fields":[{"name":"f","type":"R","default":{}}]}`
	if _, err := Parse(`{"type":"record","name":"O","fields":[{"name":"r","type":`+endless+`},{"name":"q","type":"R","default":{}}]}`, nil, Options{Strict: true}); err == nil || !strings.Contains(err.Error(), "the default {} of the field q is no R") {
		t.Errorf("a default that contains itself: %v", err)
	}
	b := `{"type":"record","name":"O","fields":[{"name":"f0","type":{"type":"record","name":"R0","fields":[]}}`
	for i := range 200 { // the last default has 2^200 records
		b += fmt.Sprintf(`,{"name":"f%d","type":{"type":"record","name":"R%d","fields":[{"name":"a","type":"R%d","default":{}},{"name":"b","type":"R%d","default":{}}]}}`, i+1, i+1, i, i)
	}
	if _, err := Parse(b+`]}`, nil, Options{Strict: true}); err != nil {
		t.Error(err)
	}
}

// A union of many records is compared in steps that grow with its size: with its square they would not suffice.
func TestLargeUnions(t *testing.T) {
	union := func(prefix string, n, fields int) *Schema {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, `,{"type":"record","name":"%s%d","fields":[{"name":"f","type":"int"}`, prefix, i)
			for k := range fields {
				fmt.Fprintf(&b, `,{"name":"g%d","type":"int"}`, k)
			}
			b.WriteString(`]}`)
		}
		return parse(t, `["null"`+b.String()+`]`)
	}
	for _, n := range []int{40, 5000} {
		if found := union("A", n, 0).Differences(union("A", n, 1), false); len(found) > 0 {
			t.Errorf("%d records with a field less: %.200v", n, found)
		}
		found := union("A", n, 0).Differences(union("B", n, 0), false)
		if len(found) != n || found[0].Kind != "MISSING_UNION_BRANCH" || found[n-1].Path != fmt.Sprintf("/%d", n) {
			t.Errorf("%d renamed records: %.200v", n, found)
		}
		if n < 100 {
			c := &twin{seen: make(map[[2]*node][]format.Difference)}
			if want := c.compare(union("A", n, 0).root, union("B", n, 0).root, ""); !slices.Equal(found, want) {
				t.Errorf("got  %v\nwant %v", found, want)
			}
		}
	}
}

// What cannot be compared within the steps is refused, and an ended context ends a comparison.
func TestComparisonsEnd(t *testing.T) {
	testrun.NeedsWhole(t)
	spaces := func(kind string) *Schema { // one name in many namespaces, so that each record has to be compared with each
		var b strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&b, `,{"type":"record","name":"n%d.R","fields":[{"name":"f","type":"%s"}]}`, i, kind)
		}
		return parse(t, `["null"`+b.String()+`]`)
	}
	reader, writer := spaces("int"), spaces("string")
	if found := reader.Differences(writer, false); len(found) != 1 || found[0].Kind != "TOO_COMPLEX" {
		t.Errorf("found %.200v", found)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := reader.Compare(ctx, writer, false); !errors.Is(err, context.Canceled) {
		t.Errorf("after the client has left: %v", err)
	}
}

func TestDifferences(t *testing.T) {
	record := func(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }
	for _, c := range []struct{ reader, writer, kind, path string }{
		{`"long"`, `"int"`, "", ""},
		{`"int"`, `"long"`, "TYPE_MISMATCH", "/"},
		{record(`{"name":"a","type":"int"},{"name":"b","type":"int"}`), record(`{"name":"a","type":"int"}`), "READER_FIELD_MISSING_DEFAULT_VALUE", "/fields/1"},
		{record(`{"name":"b","type":"int","default":1}`), record(`{"name":"a","type":"int"}`), "", ""},
		{record(`{"name":"b","type":"int","aliases":["a"]}`), record(`{"name":"a","type":"int"}`), "", ""},
		{`{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, "MISSING_ENUM_SYMBOLS", "/symbols"},
		{`{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, "", ""},
		{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"F","size":2}`, "FIXED_SIZE_MISMATCH", "/size"},
		{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"n.F","size":1}`, "", ""},
		{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"G","size":1}`, "NAME_MISMATCH", "/name"},
		{`["null","int"]`, `"int"`, "", ""},
		{`"int"`, `["null","int"]`, "TYPE_MISMATCH", "/"},
		{`["int"]`, `["null","int"]`, "MISSING_UNION_BRANCH", "/0"},
		{record(`{"name":"next","type":["null","R"]}`), record(`{"name":"next","type":["null","R"]}`), "", ""},
	} {
		found := parse(t, c.reader).Differences(parse(t, c.writer), false)
		switch {
		case c.kind == "" && len(found) > 0:
			t.Errorf("%s from %s: %v", c.reader, c.writer, found)
		case c.kind != "" && (len(found) == 0 || found[0].Kind != c.kind || found[0].Path != c.path):
			t.Errorf("%s from %s: %v, want %s at %s", c.reader, c.writer, found, c.kind, c.path)
		}
	}
}

// generated writes a random schema; a few words only, so that pairs often get along.
func generated(r *rand.Rand, depth int, defined *int) string {
	kinds := []string{"int", "long", "float", "double", "string", "bytes", "boolean"}
	switch n := r.IntN(12); {
	case depth == 0 || n < 5:
		return `"` + kinds[r.IntN(len(kinds))] + `"`
	case n < 6:
		return `{"type":"array","items":` + generated(r, depth-1, defined) + `}`
	case n < 7:
		return `{"type":"map","values":` + generated(r, depth-1, defined) + `}`
	case n < 8:
		return `["null",` + generated(r, 0, defined) + `]`
	case n < 9:
		*defined++
		return fmt.Sprintf(`{"type":"enum","name":"E%d","symbols":[%s]}`, *defined, strings.Join([]string{`"A"`, `"B"`, `"C"`}[:1+r.IntN(3)], ","))
	}
	*defined++
	b := fmt.Sprintf(`{"type":"record","name":"R%d","fields":[`, *defined)
	for i := range 1 + r.IntN(3) {
		if i > 0 {
			b += ","
		}
		b += fmt.Sprintf(`{"name":"f%d","type":`, i)
		if r.IntN(3) == 0 {
			b += `["null","int"],"default":null}`
		} else {
			field := generated(r, depth-1, defined)
			if strings.HasPrefix(field, "[") { // without a default Java's library wants the writer to have it, and twmb takes null
				field += `,"default":null`
			}
			b += field + `}`
		}
	}
	return b + `]}`
}

// Another implementation of the same rules judges pairs of schemas as ours does.
func TestVerdictsAtRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(17, 1))
	compatible := 0
	for range 4000 {
		texts := [2]string{}
		for i := range texts {
			defined := 0
			texts[i] = generated(r, 2, &defined)
		}
		differences := parse(t, texts[0]).Differences(parse(t, texts[1]), false)
		reader, err := twmb.Parse(texts[0])
		if err != nil {
			t.Fatal(texts[0], err)
		}
		writer, err := twmb.Parse(texts[1])
		if err != nil {
			t.Fatal(texts[1], err)
		}
		theirs := twmb.CheckCompatibility(writer, reader)
		if (theirs == nil) != (len(differences) == 0) {
			t.Fatalf("reader %s\nwriter %s\nours %v\ntwmb %v", texts[0], texts[1], differences, theirs)
		}
		if theirs == nil {
			compatible++
		}
	}
	if compatible < 200 {
		t.Errorf("only %d pairs get along: the test shows little", compatible)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"type":"record","name":"R","fields":[{"name":"f","type":["null","R"],"default":null}]}`)
	f.Add("\ufeff[\"null\", /* c */ {\"type\":\"fixed\",\"name\":\"a.F\",\"size\":\"3\"}]")
	f.Add(`{"type":"enum","name":"E","symbols":["\u0041"],"default":"A","x":[1.5,{"b":-0e1}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text, nil, Options{})
		if err != nil {
			return
		}
		for _, text := range []string{s.Canonical(), s.Normal()} {
			again, err := Parse(text, nil, Options{})
			if err != nil {
				t.Fatalf("%s is not read again: %v", text, err)
			}
			if len(again.Differences(s, false)) > 0 || again.Canonical() != parse(t, again.Canonical()).Canonical() {
				t.Fatalf("%s means something else", text)
			}
		}
	})
}
