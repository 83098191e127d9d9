package validate

import (
	"errors"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/registry/format"
)

// An Avro record is valid if it is exactly one value of its type. Avro's libraries disagree about a boolean other than 0 and 1, and about an
// int beyond 32 bits, so both are violations. Of the logical types, UUIDs and times of day have values that readers refuse.

type avroKind uint8

const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroTime
	avroFixed // also a float and a double
	avroBytes
	avroRaw // the whole schema is bytes, which Confluent's serializers write without their length
	avroString
	avroUUID
	avroEnum
	avroUnion
	avroArray
	avroMap
	avroRecord
)

var avroKinds = map[string]avroKind{
	"null": avroNull, "boolean": avroBoolean, "int": avroInt, "long": avroLong, "float": avroFixed, "double": avroFixed, "fixed": avroFixed,
	"bytes": avroBytes, "string": avroString, "enum": avroEnum, "union": avroUnion, "array": avroArray, "map": avroMap,
	"record": avroRecord, "error": avroRecord,
}

type avroType struct {
	kind  avroKind
	size  int64       // the bytes of a fixed, the symbols of an enum, or the units in a day of a time
	parts []*avroType // the fields of a record, the branches of a union, or the one type of the items
	names []string    // of the fields
}

// The cursor's own errors for these would show the number.
var (
	errBoolean = errors.New("a boolean is neither 0 nor 1")
	errInt     = errors.New("the number is too large for an int")
	errTime    = errors.New("the time is not within a day")
	errSymbol  = errors.New("the enum has no such symbol")
	errBranch  = errors.New("the union has no such branch")
	errUTF8    = errors.New("the string is not valid UTF-8")
	errUUID    = errors.New("the string is not a UUID")
)

func compileAvro(text string, references []format.Source) (_ *avroType, expansion int64, _ error) {
	parsed, err := avro.Parse(text, references, avro.Options{})
	if err != nil {
		return nil, 0, err
	}
	if parsed.Root().Kind() == "bytes" {
		return &avroType{kind: avroRaw}, 0, nil
	}
	return avroTypes{}.compile(parsed.Root()), parsed.Expansion(), nil
}

// avroTypes has the types that are compiled or being compiled, since a record may contain itself.
type avroTypes map[avro.Type]*avroType

func (known avroTypes) compile(from avro.Type) *avroType {
	if t := known[from]; t != nil {
		return t
	}
	t := &avroType{kind: avroKinds[from.Kind()]}
	known[from] = t
	switch from.Kind() {
	case "float":
		t.size = 4
	case "double":
		t.size = 8
	case "fixed":
		t.size = int64(from.Size())
	case "enum":
		t.size = int64(len(from.Symbols()))
	case "int", "long", "string":
		t.addMeaning(from)
	case "array", "map":
		t.parts = []*avroType{known.compile(from.Items())}
	case "union":
		for _, branch := range from.Branches() {
			t.parts = append(t.parts, known.compile(branch))
		}
	case "record", "error":
		for name, field := range from.Fields() {
			t.names, t.parts = append(t.names, name), append(t.parts, known.compile(field))
		}
	}
	return t
}

func (t *avroType) addMeaning(from avro.Type) {
	if from.ConnectName() != "" { // the times of PostgreSQL and MySQL may be 24:00 or later
		return
	}
	switch from.Meaning().Avro {
	case "uuid":
		t.kind = avroUUID
	case "time-millis":
		t.kind, t.size = avroTime, (24 * time.Hour).Milliseconds()
	case "time-micros":
		t.kind, t.size = avroTime, (24 * time.Hour).Microseconds()
	}
}

func (v *Validator) validateAvro(t *avroType, payload []byte) *Violation {
	if t.kind == avroRaw {
		return nil
	}
	v.cursor.Reset(payload)
	v.avroValue(t)
	if err := v.cursor.Finish(); err != nil {
		return v.path.violation(err.Error())
	}
	v.cursor.Reset(nil)
	return nil
}

func (v *Validator) avroValue(t *avroType) {
	c := &v.cursor
	switch t.kind {
	case avroBoolean:
		if b := c.Fixed(1); b != nil && b[0] > 1 {
			c.Fail(errBoolean)
		}
	case avroInt:
		if n := c.Long(); n != int64(int32(n)) {
			c.Fail(errInt)
		}
	case avroLong:
		c.Long()
	case avroTime:
		if uint64(c.Long()) >= uint64(t.size) {
			c.Fail(errTime)
		}
	case avroFixed:
		c.Fixed(t.size)
	case avroBytes:
		c.Bytes()
	case avroString:
		if !utf8.Valid(c.Bytes()) {
			c.Fail(errUTF8)
		}
	case avroUUID:
		if !isUUID(c.Bytes()) {
			c.Fail(errUUID)
		}
	case avroEnum:
		if uint64(c.Long()) >= uint64(t.size) {
			c.Fail(errSymbol)
		}
	case avroUnion:
		if i := c.Long(); uint64(i) >= uint64(len(t.parts)) {
			c.Fail(errBranch)
		} else if !c.Failed() {
			v.avroValue(t.parts[i])
		}
	case avroArray, avroMap:
		v.avroItems(t)
	case avroRecord:
		v.avroFields(t)
	}
}

// stepsPerValue is the work of visiting one value, in each language.
const stepsPerValue = 4

// avroProceeds charges the values that are about to be read. A null has no bytes, so the size of a record does not bound them.
func (v *Validator) avroProceeds(values int64) bool {
	if !v.account.Step(stepsPerValue * int(values)) {
		v.cursor.Fail(v.account.Err())
	}
	return !v.cursor.Failed()
}

func (v *Validator) avroFields(t *avroType) {
	c := &v.cursor
	if !c.Enter(len(t.parts)) || !v.avroProceeds(int64(len(t.parts))) {
		return
	}
	for i, field := range t.parts {
		if v.avroValue(field); c.Failed() {
			v.path.inField(t.names[i])
			return
		}
	}
	c.Leave()
}

func (v *Validator) avroItems(t *avroType) {
	c, index := &v.cursor, 0
	c.Enter(0) // after an error there is no block
	for count := c.Block(); count > 0; count = c.Block() {
		for ; count > 0 && v.avroProceeds(1); count-- {
			if t.kind == avroMap && !utf8.Valid(c.Bytes()) {
				c.Fail(errUTF8)
			}
			if !c.Failed() {
				v.avroValue(t.parts[0])
			}
			switch {
			case !c.Failed():
				index++
			case t.kind == avroMap:
				v.path.inField(anyName)
			default:
				v.path.inItem(index)
			}
		}
	}
	c.Leave()
}

// isUUID accepts 32 hexadecimal digits, with or without hyphens.
func isUUID(text []byte) bool {
	digits := 0
	for _, c := range text {
		if hexDigits[c] {
			digits++
		} else if c != '-' {
			return false
		}
	}
	return digits == 32
}

var hexDigits = func() (is [256]bool) {
	for _, c := range "0123456789abcdefABCDEF" {
		is[c] = true
	}
	return is
}()
