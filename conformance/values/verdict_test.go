package values

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/registry/format"
)

// A verdict is explained in the package comment. A greater one is worse.
type verdict int

const (
	exact verdict = iota
	plain
	reported // judge gives it for the nearest value; it becomes wrong unless there is a finding
	refused
	wrong
)

var verdictNames = []string{"exact", "plain", "reported", "refused", "wrong"}

func (v verdict) String() string { return verdictNames[v] }

func verdictIf(holds bool, v verdict) verdict {
	if holds {
		return v
	}
	return wrong
}

// An arrival is what a reader has for the field v.
type arrival struct {
	value   *format.Node  // nil if the field is absent
	unit    time.Duration // of a number, if the target declares it as a time
	refusal string
}

func (a arrival) String() string {
	if a.value == nil {
		return cmp.Or(a.refusal, "nothing")
	}
	return a.value.String()
}

func textNode(text string) *format.Node { return &format.Node{Kind: format.String, Text: text} }

// javaContainer matches how Java prints a list, a map or a struct with one member.
var javaContainer = regexp.MustCompile(`(?s)^(?:\[(.*)\]|(?:Struct)?\{[\w.]+=(.*)\})$`)

// sole returns the only member of a container that is not null, or nil. The container may be a string with its JSON or Java's text.
func sole(n *format.Node) *format.Node {
	if n.Kind == format.String {
		if parsed, err := format.ParseJSON(n.Text); err == nil && parsed.Items != nil {
			n = parsed
		} else if m := javaContainer.FindStringSubmatch(n.Text); m != nil {
			return textNode(m[1] + m[2])
		}
	}
	members := slices.DeleteFunc(slices.Clone(n.Items), func(member *format.Node) bool { return member.Kind == format.Null })
	if len(members) != 1 {
		return nil
	}
	return members[0]
}

// judge compares what has arrived with a sample. It knows the lossless forms of each kind, and nothing of what Millrace does.
func judge(s sample, a arrival) verdict {
	n := a.value
	switch isNull := n == nil || n.Kind == format.Null; {
	case a.refusal != "":
		return refused
	case isNull || s.shape == asNull:
		return verdictIf(isNull && s.shape == asNull, exact)
	case s.shape == bare:
		return s.judgeValue(n, a.unit)
	case s.shape == inUnion && s.judgeValue(n, a.unit) != wrong:
		return s.judgeValue(n, a.unit)
	}
	if n = sole(n); n == nil {
		return wrong
	}
	if entry := n.Get("value"); s.shape == inMap && n.Get("key") != nil && entry != nil { // a map as a list of entries
		n = entry
	}
	return s.judgeValue(n, a.unit)
}

var javaField = regexp.MustCompile(`(?:^Struct\{|,)([a-z]+)=`)

// asObject returns a struct that has arrived as its JSON or as Java's text, and otherwise n.
func asObject(n *format.Node) *format.Node {
	if parsed, err := format.ParseJSON(n.Text); err == nil && parsed.Kind == format.Object {
		return parsed
	}
	if !strings.HasPrefix(n.Text, "Struct{") {
		return n
	}
	object := &format.Node{Kind: format.Object}
	values := javaField.Split(strings.TrimSuffix(n.Text, "}"), -1)[1:]
	for i, m := range javaField.FindAllStringSubmatch(n.Text, -1) {
		object.Keys, object.Items = append(object.Keys, m[1]), append(object.Items, textNode(values[i]))
	}
	return object
}

// member returns the text of a member, and "0" for one that Protobuf's JSON has left out.
func member(n *format.Node, name string) string {
	if m := n.Get(name); m != nil {
		return m.Text
	}
	return "0"
}

var decimalText = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][-+]?\d{1,3})?$`)

// numberOf returns nil for a text that is no number.
func numberOf(text string) *big.Rat {
	if !decimalText.MatchString(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(text)
	return n
}

func equal(a, b *big.Rat) bool { return a != nil && b != nil && a.Cmp(b) == 0 }

// bytesOf returns the bytes that a text may stand for.
func bytesOf(text string) [][]byte {
	forms := [][]byte{[]byte(text)}
	if b, err := base64.StdEncoding.DecodeString(text); err == nil {
		forms = append(forms, b)
	}
	if b, err := hex.DecodeString(strings.TrimPrefix(strings.TrimPrefix(text, `\x`), "0x")); err == nil {
		forms = append(forms, b)
	}
	var characters []byte
	for _, c := range text {
		if characters = append(characters, byte(c)); c > 0xff {
			return forms
		}
	}
	return append(forms, characters)
}

func hasBytes(text string, want []byte) bool {
	return slices.ContainsFunc(bytesOf(text), func(b []byte) bool { return bytes.Equal(b, want) })
}

var mariaDBTime = regexp.MustCompile(`^(-?)(\d+):(\d\d):([\d.]+)$`)

func (s sample) judgeValue(n *format.Node, unit time.Duration) verdict {
	switch {
	case s.IsTemporal():
		return s.judgeTime(asObject(n), unit)
	case s.Kind == logical.Duration:
		months, seconds := durationOf(mariaDBTime.ReplaceAllString(n.Text, "PT${1}${2}H${1}${3}M${1}${4}S"))
		wantMonths, want := durationOf(s.literal)
		if equal(months, wantMonths) && equal(seconds, want) {
			return exact
		}
		return verdictIf(s.Unit != 0 && equal(numberOf(n.Text), s.count(s.Unit)), plain)
	case s.Kind == logical.Decimal, strings.Contains(s.base, "int"):
		return s.judgeNumber(asObject(n))
	case s.base == "float", s.base == "double":
		bits := map[string]int{"float": 32, "double": 64}[s.base]
		want, _ := strconv.ParseFloat(s.literal, bits)
		got, err := strconv.ParseFloat(n.Text, bits)
		if err == nil && got == want && math.Signbit(got) != math.Signbit(want) { // MariaDB has no -0, which equals 0
			return plain
		}
		return verdictIf(err == nil && (math.Float64bits(got) == math.Float64bits(want) || math.IsNaN(got) && math.IsNaN(want)), exact)
	case s.Kind == logical.JSON:
		want, _ := format.ParseJSON(s.literal)
		return verdictIf(asObject(n).String() == want.String(), exact)
	case s.Kind == logical.Bits:
		if n.Kind == format.String && n.Text == s.literal {
			return exact
		}
		packed := s.carriedBytes() // the schema has the length, so the high bytes may be left out if they are 0
		return verdictIf(s.base == "bytes" && (hasBytes(n.Text, packed) || hasBytes(n.Text, bytes.TrimRight(packed, "\x00"))), plain)
	case s.Kind == logical.Point, s.Kind == logical.Geometry:
		object := asObject(n)
		return verdictIf(n.Text == "(1.5,-2.25)" || hasBytes(member(object, "wkb"), s.carriedBytes()), exact)
	case s.base == "bytes":
		return verdictIf(hasBytes(n.Text, s.carriedBytes()), exact)
	case s.base == "boolean" && n.Kind == format.Number: // MariaDB's
		return verdictIf(n.Text == map[string]string{"false": "0", "true": "1"}[s.literal], exact)
	}
	return verdictIf(n.Kind != format.Number && n.Items == nil && n.Text == s.literal, exact)
}

func (s sample) judgeNumber(n *format.Node) verdict {
	want, got := numberOf(s.literal), numberOf(n.Text)
	if equal(got, want) {
		return exact
	}
	// The unscaled bytes have the scale that stands beside them, or that of the schema. PostgreSQL's CDC gives a negative scale as it is.
	_, scale := s.decimal()
	text := n.Text
	if n.Kind == format.Object {
		text = member(n, "value")
		scale, _ = strconv.Atoi(member(n, "scale"))
	}
	for _, b := range bytesOf(text) {
		if len(b) == 0 || n.Kind == format.Number || s.Kind != logical.Decimal && s.base != "uint64" {
			continue
		}
		unscaled := new(big.Int).SetBytes(b)
		if b[0] >= 0x80 {
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
		if equal(numberOf(fmt.Sprintf("%se%d", unscaled, -scale)), want) {
			return plain
		}
	}
	if got == nil {
		return wrong
	}
	wantDouble, _ := want.Float64()
	gotDouble, _ := got.Float64()
	return verdictIf(gotDouble == wantDouble, reported)
}

func (s sample) judgeTime(n *format.Node, unit time.Duration) verdict {
	got, best := secondsOf(n.Text), exact
	switch count := numberOf(n.Text); {
	case count != nil:
		if unit == 0 { // only the unit of the writer's schema gives the number a meaning
			unit, best = s.Unit, plain
		}
		got = count.Mul(count, big.NewRat(int64(unit), int64(time.Second)))
	case n.Get("year") != nil:
		got = secondsOf(fmt.Sprintf("%04s-%02s-%02s", member(n, "year"), member(n, "month"), member(n, "day")))
	case n.Get("hours") != nil:
		got = weighted([]string{member(n, "hours"), member(n, "minutes"), member(n, "seconds"), member(n, "nanos") + "e-9"}, 3600, 60, 1, 1)
	}
	if got == nil {
		return wrong
	}
	difference := got.Sub(got, s.seconds())
	difference.Abs(difference)
	if s.Kind == logical.Time && s.Zoned && equal(difference, big.NewRat(86400, 1)) { // in another zone it is on the next day
		return best
	}
	if difference.Sign() == 0 {
		return best
	}
	return verdictIf(s.Kind != logical.Date && difference.Cmp(big.NewRat(1, 1000)) < 0, reported)
}

// The matrix proves nothing if judge accepts a value that differs.
func TestTheJudgeSeesAChangedDigit(t *testing.T) {
	lastDigit := regexp.MustCompile(`[0-9A-Za-z][^0-9A-Za-z]*$`)
	for _, s := range allSamples(t) {
		if !s.fits(s.Unit) {
			continue
		}
		arrive := func(value string) verdict {
			row, err := format.ParseJSON(s.row(value))
			if err != nil {
				return wrong
			}
			return judge(s, arrival{value: row.Get("v")})
		}
		value := s.carried(avroNotation)
		if got := arrive(value); got > plain {
			t.Errorf("%s: its own value %s is %v", s.name, value, got)
		}
		changed := lastDigit.ReplaceAllStringFunc(value, func(end string) string { return string(end[0]^2) + end[1:] })
		if s.base == "struct" { // its last digits are those of the SRID
			changed = strings.NewReplacer(`"wkb":"`, `"wkb":"1`, `"value":"`, `"value":"1`).Replace(value)
		}
		if got := arrive(changed); got <= plain && changed != value && s.shape != asNull {
			t.Errorf("%s: %s is %v for %s", s.name, changed, got, value)
		}
	}
}
