package decode

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/kafka/record"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/supplement"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// Lookup returns the schema of an id. It is the ParseID of a serde.Registry.
type Lookup func(ctx context.Context, id int) (format.Parsed, error)

// Finder returns the schema of a GUID, or of a name.
type Finder func(ctx context.Context, name string) (format.Parsed, error)

const (
	lookupTimeout  = 4 * time.Second
	historyTimeout = 20 * time.Second // for all later versions of a schema
	// maxUnknown is the number of unknown ids after which the registry is no longer asked, because binary data may only appear to have ids.
	maxUnknown = 20
	// maxSchemas is how many compiled schemas a decoder keeps.
	maxSchemas = 1000
	// maxId is the greatest number that is assumed to be a schema id without confirmation from the registry.
	maxId = 1<<24 - 1
	// awayPause is how long a registry that has failed is not asked again.
	awayPause = 10 * time.Second
)

// codec returns the JSON of a record without its prefix. The index leads to a message of Protobuf.
type codec func(index []int, payload []byte) ([]byte, error)

// schema is a schema that is ready for records.
type schema struct {
	name     string // for messages
	id       int    // 0 if it was not found by its id
	language format.Type
	codec    codec
	row      rowCodec // of Avro and Protobuf, in the style ForConditions
	root     plan.Declaration
	index    []int // of the message that Use has named

	avro      *avroformat.Schema // nil for other languages
	extended  *schema            // see Decoder.extended; nil until a value has needed it
	noHistory error              // why that lacks the fields of later versions

	supplements *supplements // of Protobuf, in the style ForConditions

	typeName string                           // see Opened.Name
	file     *protoread.Schema                // of Protobuf, whose records each name their message
	resolve  func(index []int) ([]int, error) // of Protobuf: see protobuf.Schema.Resolve
}

func (s *schema) typeNameAt(index []int) string {
	if s.file != nil {
		if message, err := s.file.At(index); err == nil {
			return string(message.Descriptor.FullName())
		}
	}
	return s.typeName
}

// reference is how a record names its schema: by an id, or by a GUID.
type reference struct {
	id    int
	guid  string
	topic string
}

func (r reference) String() string { return cmp.Or(r.guid, fmt.Sprint(r.id)) }

var (
	errUnknown = errors.New("the registry has no schema")
	errAway    = errors.New("the schema registry cannot be asked")
	errZero    = fmt.Errorf("%w 0", errUnknown)
	wireFormat sr.ConfluentHeader
)

// Use makes the decoder read the key or value of each record with a given schema, and expect no schema id before it. The name may end with
// # and the name of a Protobuf message; find gets the name without that suffix.
func (d *Decoder) Use(part Part, name string, find Finder) error {
	source, message := subjects.SplitMessage(name)
	parsed, err := find(d.ctx, source)
	if err != nil {
		return err
	}
	s := d.schemaOf(parsed, name)
	if file, is := parsed.(*protobuf.Schema); is {
		s.index, err = file.MessageIndex(message)
	} else if message != "" {
		err = errors.New("only a schema of Protobuf has messages")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	d.named[part] = s
	return nil
}

// byDeclared decodes bytes by the schema that Use or a header names. If there is none, it does nothing.
func (d *Decoder) byDeclared(o *Opened, part Part, b []byte, headers []record.RecordHeader) error {
	if s := d.named[part]; s != nil {
		return d.decodeBare(o, s, s.index, b)
	}
	var named []byte
	for _, h := range headers {
		if string(h.Key) == part.Header() {
			named = h.Value
		}
	}
	if named == nil {
		return nil
	}
	id, guid, rest, err := wireFormat.DecodeIDOrGUID(named)
	if err != nil {
		return nil
	}
	s, err := d.find(reference{id, guid, d.Topic})
	if s == nil {
		return err
	}
	index := []int{0}
	if s.language == format.Protobuf && len(rest) > 0 {
		if index, _, err = wireFormat.DecodeIndex(rest, format.MaxDepth); err != nil {
			return fmt.Errorf("its header %s names no message: %w", part.Header(), err)
		}
		if index, err = s.resolve(index); err != nil {
			return err
		}
	}
	return d.decodeBare(o, d.extended(s, reference{id: id, guid: guid}), index, b)
}

// decodeBare is decode for bytes that should have no id in front. JSON with an id gets neither a result nor an error; the other languages
// refuse an id themselves.
func (d *Decoder) decodeBare(o *Opened, s *schema, index []int, b []byte) error {
	if s.language == format.JSON && len(b) > 0 && b[0] == 0 {
		return nil
	}
	return d.decode(o, s, index, b)
}

// byPrefix decodes bytes that begin with a zero and the id of a schema. For other bytes it does nothing.
func (d *Decoder) byPrefix(o *Opened, b []byte) error {
	id, payload, err := wireFormat.DecodeID(b)
	switch {
	case err != nil || id < 0 || id > math.MaxInt32:
		return nil
	case id == 0:
		return errZero
	}
	s, err := d.find(reference{id: id, topic: d.Topic})
	if s == nil {
		if id > maxId {
			err = nil
		}
		return err
	}
	var index []int
	switch {
	case s.language == format.Protobuf:
		index, payload, err = wireFormat.DecodeIndex(payload, format.MaxDepth)
	case s.language == format.JSON && len(payload) == 3 && !json.Valid(payload): // a number of 8 bytes can begin like the id of a schema
		err = errors.New("it is not valid JSON")
	}
	if err != nil {
		return fmt.Errorf("it does not fit its schema %d: %w", id, err)
	}
	if s.language == format.Protobuf {
		if index, err = s.resolve(index); err != nil {
			return err
		}
	}
	return d.decode(o, d.extended(s, reference{id: id}), index, payload)
}

func (d *Decoder) decode(o *Opened, s *schema, index []int, payload []byte) error {
	var err error
	d.written, o.Language = 0, s.language
	hasFields := d.isForRow && s.row != nil && !d.Source.NeedsWhole
	if hasFields {
		hasFields, err = s.row(&d.opened.Datum, index, payload) // That is o, which would otherwise escape to the heap in Read.
	}
	if !hasFields && err == nil {
		o.Form = plan.Schema
		o.Bytes, err = d.json(s, index, payload)
	}
	exhausted := d.Account.Err()
	d.Account.Reset()
	switch {
	case exhausted != nil:
		err = fmt.Errorf("decoding it by its schema %s: %w", s.name, exhausted)
	case err != nil:
		err = fmt.Errorf("it does not fit its schema %s: %w", s.name, err)
	default:
		o.Declared, o.ID, o.Name = s.root, s.id, s.typeNameAt(index)
		return nil
	}
	*o = Opened{}
	return err
}

func (d *Decoder) json(s *schema, index []int, payload []byte) ([]byte, error) {
	json, err := s.codec(index, payload)
	if err == nil && s.supplements != nil {
		var types *supplement.Mark
		json, types = s.supplements.apply(d, s.typeNameAt(index), payload, json)
		s.declareMessage(index, types, d.supplement != nil)
	}
	return json, err
}

// find returns a schema of the registry. Without a registry it returns neither a schema nor an error.
func (d *Decoder) find(r reference) (*schema, error) {
	if d.last != nil && d.last.id == r.id && r.guid == "" && r.id != 0 {
		return d.last, nil
	}
	s := d.schemas[r]
	switch d.last = s; {
	case s != nil, r.guid == "" && d.lookup == nil, r.guid != "" && d.ByGUID == nil:
		return s, nil
	case d.unknown[r] != nil:
		return nil, d.unknown[r]
	case d.away != nil && (len(d.unknown) >= maxUnknown || time.Since(d.awayAt) < awayPause):
		return nil, d.away
	}
	parsed, err := d.fetch(r)
	if errors.Is(err, serde.ErrMirroredID) {
		d.unknown[r] = err
		return nil, err
	}
	if refusal, isRegistryError := errors.AsType[*sr.ResponseError](err); isRegistryError && refusal.StatusCode == http.StatusNotFound {
		d.unknown[r] = fmt.Errorf("%w %v", errUnknown, r)
		if len(d.unknown) >= maxUnknown {
			d.away = fmt.Errorf("its schema was not looked up, since the registry did not know %d others", maxUnknown)
		}
		return nil, d.unknown[r]
	}
	if err != nil {
		d.away, d.awayAt = fmt.Errorf("%w: %w", errAway, err), time.Now()
		return nil, d.away
	}
	s = d.schemaOf(parsed, r.String())
	if len(d.schemas) >= maxSchemas {
		clear(d.schemas)
	}
	s.id, d.schemas[r] = r.id, s
	return s, nil
}

func (d *Decoder) fetch(r reference) (format.Parsed, error) {
	ctx, cancel := context.WithTimeout(d.ctx, cmp.Or(d.Timeout, lookupTimeout))
	defer cancel()
	if r.guid != "" {
		return d.ByGUID(ctx, r.guid)
	}
	return d.lookup(serde.ForTopic(ctx, r.topic, d.part == KeyPart), r.id)
}

func (d *Decoder) schemaOf(parsed format.Parsed, name string) *schema {
	s := &schema{name: name, language: format.JSON}
	switch parsed := parsed.(type) {
	case *avroformat.Schema:
		s.language, s.typeName, s.root, s.avro = format.Avro, parsed.Name(), avroType{parsed.Root()}, parsed
	case *protobuf.Schema:
		s.language, s.file, s.resolve = format.Protobuf, protoread.Compile(parsed), parsed.Resolve
	case *jsonschema.Schema:
		s.typeName = parsed.Title()
	}
	switch {
	case d.Style != ForConditions:
		s.codec = d.textCodec(parsed)
	case s.language == format.Avro:
		s.codec, s.row = d.avroCodec(s.avro), d.avroRowCodec(s.avro)
	case s.language == format.Protobuf:
		s.codec, s.row = d.protobufCodecs(s)
	default:
		root := connectTypeOf(parsed)
		if s.codec = d.jsonCodec(root); root != nil {
			s.root = root
		}
	}
	if file, is := parsed.(*protobuf.Schema); is && d.Style == ForConditions {
		s.supplements = newSupplements(file)
	}
	return s
}

// textCodec writes the JSON that registry/serde reads back.
func (d *Decoder) textCodec(parsed format.Parsed) codec {
	bare, err := serde.NewBare(parsed)
	return func(index []int, payload []byte) ([]byte, error) {
		switch {
		case err != nil:
			return nil, err
		case d.Style == AvroJSON:
			return bare.DecodeJSON(d.ctx, index, payload)
		}
		return bare.DecodePlain(d.ctx, index, payload)
	}
}
