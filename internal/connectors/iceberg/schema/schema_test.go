package schema

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"math/big"
	"strings"
	"testing"
)

// fields reads columns such as "id:int! note:string", where ! marks a required one.
func fields(text string) (all []Field) {
	for column := range strings.FieldsSeq(text) {
		column, required := strings.CutSuffix(column, "!")
		name, typeName, _ := strings.Cut(column, ":")
		t, _ := parsePrimitive(typeName)
		all = append(all, Field{Name: name, Type: t, Required: required})
	}
	return all
}

func nested(name string, kind Kind, parts ...Field) []Field {
	return []Field{{Name: name, Type: Type{Kind: kind, Fields: parts}}}
}

func describe(all []Field) string {
	var parts []string
	for _, f := range all {
		text := f.Type.String()
		if f.Type.IsNested() {
			text = "<" + describe(f.Type.Fields) + ">"
		}
		if f.Required {
			text += "!"
		}
		parts = append(parts, fmt.Sprint(f.ID, ".", f.Name, ":", text))
	}
	return strings.Join(parts, " ")
}

func TestUnion(t *testing.T) {
	for name, c := range map[string]struct {
		have, want  []Field
		identifiers []int
		foldCase    bool
		result      string // "": no change
	}{
		"equal": {have: fields("a:int! b:string"), want: fields("b:string a:int!")},
		"added": {have: fields("a:int"), want: fields("b:long!"), result: "1.a:int 11.b:long"},
		"widened": {
			have: fields("a:int! b:float c:decimal(4,2)"), want: fields("a:long! b:double c:decimal(9,2)"),
			result: "1.a:long! 2.b:double 3.c:decimal(9, 2)",
		},
		"narrower":     {have: fields("a:long b:double c:decimal(9,2)"), want: fields("a:int b:float c:decimal(4,2)")},
		"incompatible": {have: fields("a:int b:decimal(4,2) c:variant"), want: fields("a:double b:decimal(9,3) c:string")},
		"vanished":     {have: fields("a:int! b:int!"), want: fields("b:int"), result: "1.a:int 2.b:int"},
		"identifier":   {have: fields("a:int! b:int"), want: fields("b:int"), identifiers: []int{1}},
		"other case":   {have: fields("a:int"), want: fields("A:int"), result: "1.a:int 11.A:int"},
		"folded case":  {have: fields("a:int"), want: fields("A:long b:int B:long"), foldCase: true, result: "1.a:long 11.b:long"},
		"in a list": {
			have:   nested("l", List, nested("", Struct, fields("a:int")...)...),
			want:   nested("l", List, nested("", Struct, append(fields("a:long"), nested("m", Map, fields("k:int v:int!")...)...)...)...),
			result: "1.l:<2.element:<3.a:long 11.m:<12.key:int! 13.value:int!>>>",
		},
		"the key of a map": {
			have: nested("m", Map, fields("k:int v:int")...), want: nested("m", Map, fields("k:long v:long")...),
			result: "1.m:<2.key:int! 3.value:long>",
		},
	} {
		s := &Schema{Fields: new(evolution).numbered(c.have), IdentifierFieldIDs: c.identifiers}
		before := describe(s.Fields)
		next, last, err := s.Union(c.want, 10, c.foldCase) // the ids up to 10 have belonged to dropped columns
		if err != nil || (next == s) != (c.result == "") || next != s && describe(next.Fields) != c.result || last != max(10, next.LastID()) {
			t.Errorf("%s: %s with the last id %d, %v; want %q", name, describe(next.Fields), last, err, c.result)
		}
		if describe(s.Fields) != before {
			t.Errorf("%s: the old schema has changed", name)
		}
	}
}

func TestNewRefusesWhatNoFileCanHold(t *testing.T) {
	for _, bad := range [][]Field{nil, fields("a:int a:long"), fields(":int"), fields("a:variant"), nested("s", Struct), nested("l", List),
		{{Name: "d", Type: Type{Kind: Decimal, Precision: 39}}}} {
		if _, err := New(bad); err == nil {
			t.Errorf("%q is accepted", describe(bad))
		}
	}
}

func TestDecimals(t *testing.T) {
	for precision := 1; precision <= MaxPrecision; precision++ {
		largest := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(precision)), nil)
		if want := largest.Sub(largest, big.NewInt(1)).BitLen()/8 + 1; DecimalSize(precision) != want {
			t.Errorf("%d digits take %d bytes, want %d", precision, DecimalSize(precision), want)
		}
	}
	ascending := [][]byte{{0xff, 0x7f}, {0x80}, {0xff}, {0}, {0x7f}, {0, 0x80}}
	for i, value := range ascending {
		if got := TrimDecimal(PadDecimal(value, 5)); !bytes.Equal(got, value) || i > 0 && Compare(Type{Kind: Decimal}, ascending[i-1], value) >= 0 {
			t.Errorf("%x becomes %x, or is out of order", value, got)
		}
	}
}

func FuzzSchema(f *testing.F) {
	f.Add([]byte(`{"type":"struct","schema-id":1,"fields":[{"id":1,"name":"m","required":false,"initial-default":{},"type":{"type":"map",
		"key-id":2,"key":"decimal(9,2)","value-id":3,"value-required":true,
"value":{"type":"list","element-id":4,"element-required":false,"element":"fixed[2]"}}}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		ParseType(string(text))
		var s, again Schema
		if json.Unmarshal(text, &s) != nil {
			return
		}
		s.Union(s.Fields, s.LastID(), true)
		written, err := json.Marshal(&s)
		if err != nil || json.Unmarshal(written, &again) != nil || describe(again.Fields) != describe(s.Fields) {
			t.Errorf("%s is written as %s, %v", text, written, err)
		}
	})
}
