// Package decode finds out what the bytes of a key or a value are, and makes JSON of those that have a schema. It serves SQL, the console
// and the commands. The first of these that fits decides:
//
//  1. the schema that the reader has named with Use
//  2. the schema that the header __key_schema_id or __value_schema_id names
//  3. Connect's JSON with a schema
//  4. text
//  5. the schema whose id stands in front
//  6. an integer, for 4 or 8 bytes
package decode

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// Style is the JSON that a decoder writes.
type Style int

const (
	// ForConditions has numbers as numbers, times as texts of ISO 8601 in UTC, and the fields of Protobuf that are zero.
	ForConditions Style = iota
	// ForPeople is the JSON of serde's DecodePlain, from which the record can be written again.
	ForPeople
	// AvroJSON is ForPeople with Avro's own JSON.
	AvroJSON
)

// Part is the key or the value of a record.
type Part int

// The parts.
const (
	KeyPart Part = iota
	ValuePart
)

// Header returns the name of the header in which Confluent's serializers can write the schema of a part.
func (p Part) Header() string { return [...]string{"__key_schema_id", "__value_schema_id"}[p] }

// Connect is the language of Connect's JSON with a schema.
const Connect format.Type = "CONNECT"

// Opened is a decoded key or value.
type Opened struct {
	plan.Datum
	Language format.Type // of the schema by which the bytes were decoded; otherwise ""
	ID       int         // of that schema; 0 if the record has named none
	Name     string      // the full name of the record, message or struct, or the title of a JSON Schema; it may be empty
	// Warning says why bytes that may have a schema were not decoded. Unlike Err, it is also set if they can be text or a number.
	Warning error
}

// NewAccount returns the account of a row or a record that may take this many bytes; 0 for no limit.
func NewAccount(ctx context.Context, bytes int64) work.Account {
	return work.Account{Bytes: bytes, Pool: work.Process().Records, Free: footprint.FreeBytes, Context: ctx}
}

// Decoder decodes the keys and values of one reader. One goroutine uses it at a time. Set its fields before the first call.
type Decoder struct {
	// Account bounds the memory for one key or value: the decoded form, and its JSON.
	Account   work.Account
	Style     Style
	Envelopes Envelopes
	KeepParts bool          // a decimal, a date or a time that is stored as a struct stays an object; see Parts
	ByGUID    Finder        // the ParseGUID of a serde.Registry; nil for none
	Timeout   time.Duration // of a request to the registry; 0 for a few seconds
	// Source is the source of a statement for which ReadRow decodes. It may also be set later, but must not change after its first use.
	Source *plan.Source
	// History, unless nil, finds the fields that the older Avro values of Topic get.
	History History
	// Topic is that of the next record, in which an id may stand for another schema; see serde.ForTopic.
	Topic string

	row      []plan.Value // of ReadRow
	opened   Opened       // its result
	isForRow bool         // ReadRow is running
	texts    []byte       // those of the row that the record does not have as they are
	extends  bool         // the part that is being read gets the fields of History

	supplement []byte // of the part that is being read; see supplementOf
	part       Part   // that is being read
	written    int    // bytes of the JSON that are charged
	ctx        context.Context
	lookup     Lookup
	named      [2]*schema // by Part
	schemas    map[reference]*schema
	last       *schema // that find has returned
	recent     []recentSchema
	unknown    map[reference]error // the registry does not have them
	away       error
	awayAt     time.Time
	unsure     bool // an integer was guessed because the registry was away
}

// New returns a decoder. Without a lookup, records with schemas are binary.
func New(ctx context.Context, lookup Lookup) *Decoder {
	return &Decoder{Account: NewAccount(ctx, footprint.RecordBytes), ctx: ctx, lookup: lookup,
		schemas: make(map[reference]*schema), unknown: make(map[reference]error)}
}

// Open is Read for the value of a record without headers.
func (d *Decoder) Open(b []byte) plan.Datum { return d.Read(ValuePart, b, nil).Datum }

// Read decodes the key or the value of a record with these headers. Text is not copied.
func (d *Decoder) Read(part Part, b []byte, headers []record.RecordHeader) (o Opened) {
	d.read(&o, part, b, headers)
	return o
}

// read and the functions below it write into an empty Opened, because returning one through each of them costs more than a short record.
func (d *Decoder) read(o *Opened, part Part, b []byte, headers []record.RecordHeader) {
	d.supplement, d.extends = supplementOf(part, headers), part == ValuePart && d.History != nil && !hasCDCHeader(headers)
	d.readStored(o, part, b, headers)
	d.supplement, d.extends = nil, false
}

// ReadStored is Read without the logical types and nulls that ProtobufConverter states in a header. So a key has the same text in records
// with and without that header.
func (d *Decoder) ReadStored(part Part, b []byte, headers []record.RecordHeader) (o Opened) {
	d.readStored(&o, part, b, headers)
	return o
}

func (d *Decoder) readStored(o *Opened, part Part, b []byte, headers []record.RecordHeader) {
	if b == nil {
		return
	}
	d.part = part
	err := d.byDeclared(o, part, b, headers)
	if o.Language == "" {
		d.guess(o, b)
	}
	if err == nil || o.Language != "" {
		return
	}
	if o.Form != plan.Plain || !braced(b) {
		o.Datum = plan.Datum{Bytes: b, Form: plan.Binary, Err: err}
	}
	o.Warning = err
}

// Notes returns sentences about guesses that may be wrong, and that no Err has reported.
func (d *Decoder) Notes() []string {
	if !d.unsure {
		return d.missedDefaults()
	}
	return append(d.missedDefaults(), "The schema registry cannot be asked, so keys or values of 8 bytes were read as integers. "+
		"If they have a schema, the result is wrong.")
}

// Outage returns the error of a registry that could not be asked, or nil. Records that were read since may have been misread.
func (d *Decoder) Outage() error {
	if d.away != nil && errors.Is(d.away, errAway) {
		return d.away
	}
	return nil
}

// ForgetGuesses drops what the records so far have shown of bytes that only look like the id of a schema. Those records then cause no
// note, and do not keep the decoder from asking for the schemas of others.
func (d *Decoder) ForgetGuesses() {
	if d.unsure = false; len(d.unknown) >= maxUnknown {
		clear(d.unknown)
		d.away = nil
	}
}

func braced(b []byte) bool { return len(b) > 0 && b[0] == '{' && b[len(b)-1] == '}' }

// guess decodes bytes that say by themselves what they are.
func (d *Decoder) guess(o *Opened, b []byte) {
	if len(b) == 0 || d.Style == ForConditions && braced(b) && len(b) != 4 && len(b) != 8 || Textual(b) {
		d.text(o, b)
		return
	}
	err := d.byPrefix(o, b)
	switch {
	case o.Language != "":
	case errors.Is(err, serde.ErrMirroredID): // it has a schema, even if it is as long as an integer
		o.Datum = plan.Datum{Bytes: b, Form: plan.Binary, Err: err}
	case len(b) == 4:
		o.Datum = plan.Datum{Bytes: strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10), Form: plan.Guessed}
	case len(b) == 8:
		o.Datum = plan.Datum{Bytes: strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(b)), 10), Form: plan.Guessed}
		d.unsure = d.unsure || errors.Is(err, errAway)
	case errors.Is(err, errUnknown):
		o.Datum = plan.Datum{Bytes: b, Form: plan.Binary}
	default:
		o.Datum = plan.Datum{Bytes: b, Form: plan.Binary, Err: err}
	}
	o.Warning = err
}

func (d *Decoder) text(o *Opened, b []byte) {
	if o.Bytes = b; d.Envelopes == Wrapped {
		return
	}
	if err := d.unwrap(o, b); err != nil {
		o.Err = fmt.Errorf("decoding it by the schema that it has: %w", err)
		o.Warning = o.Err
	}
}

// Textual reports whether bytes are text: they have no control characters but tabs and line ends, and most of them are UTF-8.
//
// Valid UTF-8 may also contain ESC, which begins the colour codes of a log line. That does not hold for 4 or 8 bytes, which are more
// likely to be an integer.
func Textual(b []byte) bool {
	const escape = 0x1b
	hasEscape := false
	for _, c := range b {
		if c < ' ' && c != '\t' && c != '\n' && c != '\r' || c == 0x7f {
			if c != escape {
				return false
			}
			hasEscape = true
		}
	}
	if hasEscape {
		return len(b) != 4 && len(b) != 8 && utf8.Valid(b)
	}
	if utf8.Valid(b) {
		return true
	}
	broken := 0
	for rest := b; len(rest) > 0; {
		c, size := utf8.DecodeRune(rest)
		if rest = rest[size:]; c == utf8.RuneError && size == 1 {
			broken++
		}
	}
	return 5*broken <= 2*len(b) // Grüße in Latin-1 has two of five
}

// affords charges what the JSON has grown by, with as much space for the slice, and reports whether it may grow further.
func (d *Decoder) affords(json []byte) bool {
	grown := len(json) - d.written
	d.written = len(json)
	return d.Account.Take(2 * grown)
}
