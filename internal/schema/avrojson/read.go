package avrojson

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/system/work"
)

// input is a form of JSON that describes a record.
type input int

const (
	readable      input = iota // what people write
	tableRow                   // the same, from the cells of a table
	avroJSON                   // Avro's own
	exactAvroJSON              // the same, but a number is never rounded
	avroDecimals               // the same, of which only the strings for decimals are checked
)

func (in input) isAvro() bool { return in >= avroJSON }

// Encode appends the record that a JSON text describes, and charges the account for it. It stores what the text says, or refuses it.
// So it takes Avro's own JSON too, except for the raw bytes of a decimal or a UUID, and for a number that its float would round.
// It refuses half a surrogate pair.
func (s *Schema) Encode(dst, text []byte, account *work.Account) ([]byte, error) {
	return s.encodeWith(readable, dst, text, account)
}

// EncodeRow is Encode for a row of a table, which never has a date as days since 1970.
func (s *Schema) EncodeRow(dst, text []byte, account *work.Account) ([]byte, error) {
	return s.encodeWith(tableRow, dst, text, account)
}

// EncodeAvro is Encode for a text that is in Avro's own JSON. It rounds a number to its float or double, as Avro does.
func (s *Schema) EncodeAvro(dst, text []byte, account *work.Account) ([]byte, error) {
	return s.encodeWith(avroJSON, dst, text, account)
}

// EncodeExactAvro is EncodeAvro that refuses a number which its float or double would round, and a number in quotes for a decimal
// (see QuotedNumberError).
func (s *Schema) EncodeExactAvro(dst, text []byte, account *work.Account) ([]byte, error) {
	record, err := s.encodeWith(exactAvroJSON, dst, text, account)
	if !s.decimal || !hasQuotedNumber(text) {
		return record, err
	}
	if _, refusal := s.rewrite(avroDecimals, text, account); errors.Is(refusal, errRawNumber) {
		return nil, &QuotedNumberError{refusal, err}
	}
	return record, cmp.Or(err, account.Err())
}

// needsRewrite reports whether package avro might misinterpret a JSON text, so that the text must be rewritten before it is encoded.
func (s *Schema) needsRewrite(in input, text []byte) bool {
	if in.isAvro() {
		return s.numbers || s.float && (mayOverflow(text) || in == exactAvroJSON && MayRound(text, s.floatBits))
	}
	return s.numbers || s.logical || s.objects || s.float && MayRound(text, s.floatBits) || s.mixed && bytes.Contains(text, []byte("null"))
}

func (s *Schema) encodeWith(in input, dst, text []byte, account *work.Account) ([]byte, error) {
	if !s.cost.ReserveJSON(account, text) {
		return nil, account.Err()
	}
	if !in.isAvro() && HasHalfPair(text) {
		return nil, ErrHalfPair
	}
	var err error
	rewritten := s.needsRewrite(in, text)
	if rewritten {
		if text, err = s.rewrite(in, text, account); err != nil {
			return nil, err
		}
	}
	mayHideNull := !rewritten && s.float && bytes.Contains(text, []byte("null")) // package avro reads a float's null as NaN
	if record, done := s.encodeFlat(dst, text, mayHideNull); done {
		return record, nil
	}
	v, err := s.decodeJSON(text, account)
	if mayHideNull && (err == nil && hasNaN(v) || err != nil && !in.isAvro()) {
		_, refusal := s.rewrite(in, text, account)
		err = cmp.Or(refusal, err)
	}
	if err != nil {
		return nil, err
	}
	return s.schema.AppendEncode(dst, v)
}

// encodeFlat encodes a record of a flat schema without building a map. It leaves a doubtful text to the caller, because the errors of
// package avro would name the type ArrayRecord.
func (s *Schema) encodeFlat(dst, text []byte, mayHideNull bool) (record []byte, done bool) {
	if !s.flat {
		return nil, false
	}
	var row avro.ArrayRecord
	if s.schema.DecodeJSON(text, &row, avro.RejectUnknownKeys()) != nil || mayHideNull && hasNaN([]any(row)) {
		return nil, false
	}
	record, err := s.schema.AppendEncode(dst, &row)
	return record, err == nil
}

// tagBytes is the memory of the map in which package avro keeps a value with its tag.
const tagBytes = 368

func (s *Schema) decodeJSON(text []byte, account *work.Account) (any, error) {
	options := []avro.Opt{avro.RejectUnknownKeys()}
	if s.mixed { // without its tag, a value would be encoded as the first branch of its union that can take it
		if !account.Take(tagBytes * bytes.Count(text, []byte(","))) {
			return nil, account.Err()
		}
		options = append(options, avro.TaggedUnions())
	}
	var v any
	err := s.schema.DecodeJSON(text, &v, options...)
	return v, err
}

// rewrite turns a text into Avro's JSON. It leaves a value that does not fit its type for package avro to refuse.
func (s *Schema) rewrite(in input, text []byte, account *work.Account) ([]byte, error) {
	if !s.cost.ReserveJSON(account, text) { // it is parsed twice
		return nil, account.Err()
	}
	r := reader{Schema: s, input: in}
	var v any
	if !json.Valid(text) {
		if s.numbers || s.decimal && !in.isAvro() { // package avro reads a bare NaN, and then these would not be checked
			return nil, json.Unmarshal(text, &v)
		}
		return text, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	v, err := r.value(s.root, v)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.location(), err)
	}
	if !r.changed {
		return text, nil
	}
	if !utf8.Valid(text) { // package json has replaced those bytes, so package avro would not see them
		return nil, errors.New("it is not valid UTF-8")
	}
	return json.Marshal(v)
}

// reader rewrites the values of one text.
type reader struct {
	*Schema
	input   input
	changed bool
	failed  []string // the path to the value that was refused, from the value upwards
}

func (r *reader) location() string {
	if len(r.failed) == 0 {
		return "the record"
	}
	slices.Reverse(r.failed)
	return strings.TrimPrefix(strings.Join(r.failed, ""), ".")
}

func (r *reader) value(n *avro.SchemaNode, v any) (_ any, err error) {
	switch v := v.(type) {
	case nil:
		if isFloat(n) || isDecimal(n) {
			return nil, fmt.Errorf("a %s cannot be null, unless its type is a union with null", cmp.Or(logicalType(n), n.Type))
		}
	case json.Number:
		if r.input != avroDecimals {
			return r.number(n, v)
		}
	case string:
		if !r.input.isAvro() {
			return r.text(n, v)
		}
		if r.input == avroDecimals {
			return v, r.checkRawDecimal(n, v)
		}
	case []any:
		items := r.branch(n, isArray).Items
		for i := 0; i < len(v) && items != nil; i++ {
			if v[i], err = r.value(items, v[i]); err != nil {
				r.failed = append(r.failed, fmt.Sprintf("[%d]", i))
				return nil, err
			}
		}
	case map[string]any:
		typeOf, of := r.memberTypes(n, v)
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if v[name], err = r.value(typeOf(name), v[name]); err != nil {
				r.failed = append(r.failed, "."+name)
				return nil, err
			}
		}
		if of != &none && of != r.branch(n, isObject) { // package avro tries only the first record or map of a union
			r.changed = true
			return map[string]any{tag(of): v}, nil
		}
	}
	return v, nil
}

// memberTypes returns the types of the members of an object, which is a tagged branch of a union, a record or a map.
// It also returns that record or map, or &none.
func (r *reader) memberTypes(n *avro.SchemaNode, v map[string]any) (func(name string) *avro.SchemaNode, *avro.SchemaNode) {
	if len(n.Branches) > 0 && len(v) == 1 {
		tagged := r.branch(n, func(n *avro.SchemaNode) bool {
			return slices.ContainsFunc(tagsOf(n), func(name string) bool {
				member, has := v[name]
				_, nested := member.(map[string]any)
				return has && name != "" && (nested || !isObject(n)) // most types have no name, and a map may have an empty key
			})
		})
		if tagged != &none {
			return func(string) *avro.SchemaNode { return tagged }, &none
		}
	}
	of := r.objectBranch(n, v)
	if isMap(of) {
		return func(string) *avro.SchemaNode { return of.Values }, of
	}
	fields := make(map[string]*avro.SchemaNode, len(v))
	for i := range of.Fields {
		for _, name := range append([]string{of.Fields[i].Name}, of.Fields[i].Aliases...) {
			if _, has := v[name]; has {
				fields[name] = &of.Fields[i].Type
			}
		}
	}
	return func(name string) *avro.SchemaNode {
		if field := fields[name]; field != nil {
			return field
		}
		return &none
	}, of
}

// hasFields reports whether an object has only fields of a record, and all that have no default.
func hasFields(record *avro.SchemaNode, v map[string]any) bool {
	found := 0
	for i := range record.Fields {
		if _, has := v[record.Fields[i].Name]; has {
			found++
		} else if !record.Fields[i].HasDefault {
			return false
		}
	}
	return found == len(v)
}

var uuid = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// ErrQuotedDecimal is the error of text for a decimal, which Avro's JSON would take for its raw bytes.
var ErrQuotedDecimal = errors.New("is text, and the field is a decimal; write a number without quotes")

// isoDuration matches a duration in ISO 8601, whose characters Avro's JSON would take for the 12 bytes of a duration.
var isoDuration = regexp.MustCompile(`^P([0-9]+[YMWD])*(T([0-9.]+[HMS])+)?$`)

// finerThanNanos matches a time with digits that package time drops.
var finerThanNanos = regexp.MustCompile(`[.,][0-9]{9}0*[1-9]`)

// textBranch returns the first type that Avro's JSON writes as a string.
func (s *Schema) textBranch(n *avro.SchemaNode, text string) *avro.SchemaNode {
	return s.branch(n, func(n *avro.SchemaNode) bool {
		return isText(n) || n.Type == "enum" && slices.Contains(n.Symbols, text)
	})
}

// storesText reports whether a type stores a text as what it says.
func storesText(n *avro.SchemaNode, text string) bool {
	switch {
	case n.Type == "enum":
		return slices.Contains(n.Symbols, text)
	case !isText(n), isDecimal(n), logicalType(n) == "duration" && isoDuration.MatchString(text):
		return false
	case n.Type == "fixed" && logicalType(n) == "uuid":
		return uuid.MatchString(text)
	case n.Type == "fixed" && utf8.RuneCountInString(text) != n.Size:
		return false
	}
	return n.Type == "string" || !strings.ContainsFunc(text, func(c rune) bool { return c > 0xff })
}

// text selects the branch of a string: a type that stores text, or else a time, or else a float, which takes "NaN".
func (r *reader) text(n *avro.SchemaNode, text string) (any, error) {
	var v any = text
	of := r.branch(n, func(n *avro.SchemaNode) bool { return storesText(n, text) })
	if of.Type == "fixed" && logicalType(of) == "uuid" {
		id, _ := hex.DecodeString(strings.ReplaceAll(text, "-", "")) // storesText has checked it
		v, r.changed = json.RawMessage(appendBytes(nil, id)), true
	} else if of != &none && of == r.textBranch(n, text) {
		return text, nil
	}
	var refusal error
	if of == &none {
		of = r.branch(n, func(n *avro.SchemaNode) bool {
			if !isTime(n) {
				return false
			}
			var stored int64
			if stored, refusal = readTime(n, text); refusal == nil && len(text) > len("00:00:00.000000000") && finerThanNanos.MatchString(text) {
				refusal = fmt.Errorf("is more precise than %s", n.LogicalType)
			}
			if refusal == nil {
				v, r.changed = json.Number(strconv.FormatInt(stored, 10)), true
			}
			return refusal == nil
		})
	}
	if of == &none && floatWord.MatchString(text) {
		of = r.branch(n, isFloat)
	}
	if of == &none {
		return text, r.refuseText(n, text, refusal)
	}
	if mixed(n) {
		r.changed = true
		return map[string]any{tag(of): v}, nil
	}
	return v, nil
}

// refuseText says why no branch takes a text. It returns nil where package avro says that.
func (r *reader) refuseText(n *avro.SchemaNode, text string, asTime error) error {
	has := func(name string) bool {
		return r.branch(n, func(n *avro.SchemaNode) bool { return logicalType(n) == name }) != &none
	}
	switch decimal := r.branch(n, isDecimal) != &none; {
	case asTime != nil:
		return fmt.Errorf("%.40q %w", text, asTime)
	case decimal && r.input == tableRow:
		return fmt.Errorf("%.40q is text, and the field is a decimal; its column may have only numbers", text)
	case decimal:
		return fmt.Errorf("%.40q %w", text, ErrQuotedDecimal)
	case has("uuid"):
		return fmt.Errorf(`%.40q is no UUID; write it as "123e4567-e89b-12d3-a456-426614174000"`, text)
	case has("duration"):
		return fmt.Errorf("%.40q is no duration, which is written as its 12 raw bytes", text)
	}
	return nil
}
