// Package decode finds out what the bytes of a key or a value are, and makes JSON of those that have a schema.
//
// The JSON is for conditions, unlike that of registry/serde, which follows the rules of each format: numbers are numbers, times are texts of
// ISO 8601 with one width, and a field of Protobuf that is zero is there.
package decode

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/footprint"
	"github.com/millrace-io/millrace/internal/work"
	"github.com/millrace-io/millrace/registry/format"
	avroformat "github.com/millrace-io/millrace/registry/format/avro"
	"github.com/millrace-io/millrace/registry/format/protobuf"
	"github.com/millrace-io/millrace/sql/plan"
)

// Lookup returns the schema of an id. It is the ParseID of a serde.Registry.
type Lookup func(ctx context.Context, id int) (format.Parsed, error)

const (
	lookupTimeout = 4 * time.Second
	// unknownMost is how many ids the registry may not know before it is asked no more: binary data only seems to have them.
	unknownMost = 20
	// idMost is the greatest id that is taken for one without the word of the registry.
	idMost = 1<<24 - 1
	// awayPause is how long a registry that has failed is not asked again.
	awayPause = 10 * time.Second
)

// codec appends the JSON of what follows the id in a record.
type codec func(dst, payload []byte) ([]byte, error)

// NewAccount returns the account of a row or a record that may take so many bytes; 0 for no limit.
func NewAccount(ctx context.Context, bytes int64) work.Account {
	return work.Account{Bytes: bytes, Pool: work.Process().Records, Free: footprint.FreeBytes, Context: ctx}
}

// Decoder decodes the keys and values of one reader. One goroutine uses it at a time.
type Decoder struct {
	// Account bounds the memory for one key or value: the decoded form, and its JSON.
	Account work.Account

	written int // bytes of the JSON that are charged
	ctx     context.Context
	lookup  Lookup
	codecs  map[uint32]codec // nil for an id that the registry does not know
	unknown int
	away    error
	awayAt  time.Time
}

// New returns a decoder. Without a lookup, records with schemas are binary.
func New(ctx context.Context, lookup Lookup) *Decoder {
	return &Decoder{Account: NewAccount(ctx, footprint.RecordBytes), ctx: ctx, lookup: lookup, codecs: make(map[uint32]codec)}
}

// Open decodes a key or a value. Text is not copied.
func (d *Decoder) Open(b []byte) plan.Datum {
	if len(b) == 0 || b[0] == '{' && len(b) != 4 && len(b) != 8 && b[len(b)-1] == '}' || Textual(b) {
		return plan.Datum{Bytes: b}
	}
	json, err := d.bySchema(b)
	switch {
	case json != nil:
		return plan.Datum{Bytes: json, Form: plan.Schema}
	case len(b) == 4:
		return plan.Datum{Bytes: strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10), Form: plan.Guessed}
	case len(b) == 8:
		return plan.Datum{Bytes: strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(b)), 10), Form: plan.Guessed}
	}
	return plan.Datum{Bytes: b, Form: plan.Binary, Err: err}
}

// Textual reports whether bytes are text: they have no control characters but tabs and line ends, and most of them are UTF-8.
func Textual(b []byte) bool {
	for _, c := range b {
		if c < ' ' && c != '\t' && c != '\n' && c != '\r' || c == 0x7f {
			return false
		}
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

// bySchema decodes bytes that begin with a zero and the id of a schema. Of other bytes it returns neither JSON nor an error.
func (d *Decoder) bySchema(b []byte) ([]byte, error) {
	if d.lookup == nil || len(b) < 5 || b[0] != 0 {
		return nil, nil
	}
	id := binary.BigEndian.Uint32(b[1:])
	c, err := d.codec(id)
	if c == nil {
		if id > idMost {
			err = nil
		}
		return nil, err
	}
	defer d.Account.Reset()
	d.written = 0
	json, err := c(make([]byte, 0, 2*len(b)+64), b[5:])
	if d.Account.Err() != nil {
		return nil, fmt.Errorf("decoding it by its schema %d: %w", id, d.Account.Err())
	}
	if err != nil {
		return nil, fmt.Errorf("it does not fit its schema %d: %w", id, err)
	}
	return json, nil
}

func (d *Decoder) codec(id uint32) (codec, error) {
	c, asked := d.codecs[id]
	switch {
	case asked || id == 0 || id > math.MaxInt32:
		return c, nil
	case d.away != nil && (d.unknown >= unknownMost || time.Since(d.awayAt) < awayPause):
		return nil, d.away
	}
	ctx, cancel := context.WithTimeout(d.ctx, lookupTimeout)
	defer cancel()
	parsed, err := d.lookup(ctx, int(id))
	if refusal, answered := errors.AsType[*sr.ResponseError](err); answered && refusal.StatusCode == http.StatusNotFound {
		if d.codecs[id], d.unknown = nil, d.unknown+1; d.unknown >= unknownMost {
			d.away = fmt.Errorf("its schema was not looked up, since the registry did not know %d others", unknownMost)
		}
		return nil, nil
	}
	if err != nil {
		d.away, d.awayAt = fmt.Errorf("the schema registry cannot be asked: %w", err), time.Now()
		return nil, d.away
	}
	d.codecs[id] = d.codecOf(parsed)
	return d.codecs[id], nil
}

// affords charges what the JSON has grown by, with as much room for the slice, and reports whether it may grow further.
func (d *Decoder) affords(json []byte) bool {
	grown := len(json) - d.written
	d.written = len(json)
	return d.Account.Take(2 * grown)
}

func (d *Decoder) codecOf(parsed format.Parsed) codec {
	switch schema := parsed.(type) {
	case *avroformat.Schema:
		return d.avroCodec(schema)
	case *protobuf.Schema:
		return d.protobufCodec(schema)
	}
	return func(dst, payload []byte) ([]byte, error) {
		if len(payload) == 3 && !json.Valid(payload) { // a number of 8 bytes can begin like the id of a schema
			return nil, errors.New("it is no JSON")
		}
		return append(dst, payload...), nil
	}
}

func appendBytes(b, bytes []byte) []byte { return fmt.Appendf(b, `"\\x%x"`, bytes) }

// comma begins the next member or element.
func comma(b []byte) []byte {
	if last := b[len(b)-1]; last == '{' || last == '[' {
		return b
	}
	return append(b, ',')
}

func appendName(b []byte, name string) []byte { return append(plan.AppendQuoted(comma(b), name), ':') }
