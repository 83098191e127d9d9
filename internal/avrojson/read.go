package avrojson

import (
	"bytes"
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

	"github.com/millrace-io/millrace/internal/work"
)

// Encode appends the record that a JSON text describes, and charges the account for it. It takes Avro's own JSON too, except where
// people mean something else by it: a decimal in quotes that reads as a number, null for a float that cannot be null, and a
// number that is too large for its float. It refuses half a surrogate pair.
func (s *Schema) Encode(dst, text []byte, account *work.Account) ([]byte, error) {
	return s.encodeWith(reader{Schema: s}, dst, text, account)
}

// EncodeRow is Encode for a row of a table, which never has the raw bytes of a decimal, or a date as days since 1970.
func (s *Schema) EncodeRow(dst, text []byte, account *work.Account) ([]byte, error) {
	return s.encodeWith(reader{Schema: s, row: true}, dst, text, account)
}

func (s *Schema) encodeWith(r reader, dst, text []byte, account *work.Account) ([]byte, error) {
	if !s.cost.ReserveJSON(account, text) {
		return nil, account.Err()
	}
	if HasHalfPair(text) {
		return nil, ErrHalfPair
	}
	if s.logical || s.objects || bytes.Contains(text, []byte("null")) || s.float && mayOverflow(text) {
		if !s.cost.ReserveJSON(account, text) { // it is parsed twice
			return nil, account.Err()
		}
		var err error
		if text, err = s.rewrite(r, text); err != nil {
			return nil, err
		}
	}
	return s.encode(dst, text, account)
}

// EncodeAvro is Encode for a text that is in Avro's own JSON.
func (s *Schema) EncodeAvro(dst, text []byte, account *work.Account) ([]byte, error) {
	if !s.cost.ReserveJSON(account, text) {
		return nil, account.Err()
	}
	return s.encode(dst, text, account)
}

// tagBytes is the memory of the map in which package avro keeps a value with its tag.
const tagBytes = 368

func (s *Schema) encode(dst, text []byte, account *work.Account) ([]byte, error) {
	options := []avro.Opt{avro.RejectUnknownKeys()}
	if s.mixed { // without its tag, a value would be encoded as the first branch of its union that can take it
		if !account.Take(tagBytes * bytes.Count(text, []byte(","))) {
			return nil, account.Err()
		}
		options = append(options, avro.TaggedUnions())
	}
	var v any
	if err := s.schema.DecodeJSON(text, &v, options...); err != nil {
		return nil, err
	}
	return s.schema.AppendEncode(dst, v)
}

// rewrite turns a text into Avro's JSON. It leaves a value that does not fit its type for package avro to refuse.
func (s *Schema) rewrite(r reader, text []byte) ([]byte, error) {
	var v any
	if !json.Valid(text) {
		if s.decimal { // package avro reads a bare NaN, and then no decimal would be checked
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
		return nil, fmt.Errorf("%s: %w", r.place(), err)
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
	row     bool // of a table
	changed bool
	failed  []string // the path to the value that was refused, from the value upwards
}

func (r *reader) place() string {
	if len(r.failed) == 0 {
		return "the record"
	}
	slices.Reverse(r.failed)
	return strings.TrimPrefix(strings.Join(r.failed, ""), ".")
}

func (r *reader) value(n *avro.SchemaNode, v any) (_ any, err error) {
	switch v := v.(type) {
	case nil:
		if isFloat(n) {
			return nil, fmt.Errorf("a %s cannot be null, unless its type is a union with null", n.Type)
		}
	case json.Number:
		if r.row && !mixed(n) && r.branch(n, isDate) != &none { // in a table it is 20261224, or a spreadsheet's days since 1900
			return nil, fmt.Errorf(`%.40s is a number, and the field is a date; write it as "2026-12-24"`, v)
		}
		if r.float && mayOverflow(v) {
			return r.large(n, v)
		}
	case string:
		return r.text(n, v)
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

// mayOverflow reports whether a text may have a number above 3.4e38, the greatest float: one with an exponent, or with 39 digits.
func mayOverflow[T ~string | ~[]byte](text T) bool {
	digits := 0
	for i := range len(text) {
		switch c := text[i]; {
		case '0' <= c && c <= '9':
			if digits++; digits == 39 {
				return true
			}
		case digits > 0 && (c == 'e' || c == 'E'):
			return true
		default:
			digits = 0
		}
	}
	return false
}

// large refuses a number that package avro would store as an infinity. In a union it selects a double that holds it.
func (r *reader) large(n *avro.SchemaNode, v json.Number) (any, error) {
	overflows := func(bits int) bool {
		_, err := strconv.ParseFloat(string(v), bits)
		return err != nil
	}
	of := r.branch(n, func(n *avro.SchemaNode) bool { return isFloat(n) || isDecimal(n) })
	switch {
	case !isFloat(of), !overflows(32), of.Type == "double" && !overflows(64):
		return v, nil
	case !overflows(64) && r.branch(n, func(n *avro.SchemaNode) bool { return n.Type == "double" }) != &none:
		r.changed = true
		return map[string]json.Number{"double": v}, nil
	}
	return nil, fmt.Errorf("%.40s is too large for a %s", v, of.Type)
}

// memberTypes returns the types of the members of an object, which is a tagged branch of a union, a record or a map.
// It also returns that record or map, or &none.
func (r *reader) memberTypes(n *avro.SchemaNode, v map[string]any) (func(name string) *avro.SchemaNode, *avro.SchemaNode) {
	if len(n.Branches) > 0 && len(v) == 1 {
		tagged := r.branch(n, func(n *avro.SchemaNode) bool {
			return slices.ContainsFunc(tagsOf(n), func(name string) bool {
				member, has := v[name]
				_, nested := member.(map[string]any)
				return has && (nested || !isObject(n))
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

// number matches what people write for an amount, with separators and spaces, and what they write for a missing one.
var number = regexp.MustCompile(`^ *[-+]?[0-9.,]*[0-9][0-9.,]*([eE][-+]?[0-9]+)? *$|^(?i:|-|n/a|nan|null|none)$|` +
	`^` + marks + `[0-9]([0-9.,' \x{a0}]*[0-9])?` + marks + `$`)

// marks stand around an amount.
const marks = `([-+()%$£¥¢\s\x{a0}]|[A-Z]{3})*`

var uuid = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// ErrQuotedDecimal is the error of a decimal in quotes that reads as a number.
var ErrQuotedDecimal = errors.New("is ambiguous: in Avro's JSON a decimal in quotes is raw bytes. Write the number without quotes")

// uuid returns the bytes of a UUID as a string of Avro's JSON.
func (r *reader) uuid(text string) (json.RawMessage, error) {
	r.changed = true
	id, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	return appendBytes(nil, id), err
}

// textBranch returns the first type that Avro's JSON writes as a string.
func (s *Schema) textBranch(n *avro.SchemaNode, text string) *avro.SchemaNode {
	return s.branch(n, func(n *avro.SchemaNode) bool {
		return isText(n) || n.Type == "enum" && slices.Contains(n.Symbols, text)
	})
}

func (r *reader) text(n *avro.SchemaNode, text string) (any, error) {
	of := r.textBranch(n, text)
	if isDecimal(of) && r.row {
		return nil, fmt.Errorf("%.40q is text, and the field is a decimal; its column may have only numbers", text)
	}
	if isDecimal(of) && number.MatchString(text) {
		return nil, fmt.Errorf("%.40q %w", text, ErrQuotedDecimal)
	}
	if of.Type == "fixed" && logicalType(of) == "uuid" && uuid.MatchString(text) {
		return r.uuid(text)
	}
	if of != &none {
		return text, nil
	}
	var stored int64
	var refusal error
	of = r.branch(n, func(n *avro.SchemaNode) bool {
		if !isTime(n) {
			return false
		}
		stored, refusal = readTime(n, text)
		return refusal == nil
	})
	switch {
	case of == &none && refusal != nil && r.branch(n, isFloat) == &none: // a float takes "NaN"
		return nil, fmt.Errorf("%.40q %w", text, refusal)
	case of == &none:
		return text, nil
	}
	r.changed = true
	v := json.Number(strconv.FormatInt(stored, 10))
	if mixed(n) {
		return map[string]json.Number{tag(of): v}, nil
	}
	return v, nil
}
