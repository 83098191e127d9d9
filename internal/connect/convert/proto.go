package convert

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/values/weight"
	"github.com/millrace-io/millrace/registry/format"
)

// Protobuf writes records in Protobuf, with schemas in a registry.
var Protobuf = connect.ConverterClass{
	Class: "io.confluent.connect.protobuf.ProtobufConverter", Version: version,
	Doc: "Protobuf, with the schema in a schema registry.", Config: slices.Concat(registryKeys, protoKeys),
	New: func(c connect.Config, use connect.Use) (connect.Converter, error) {
		r, err := newRegistered(c, use, func(p format.Parsed) (*protoFile, error) {
			s, ok := p.(*protobuf.Schema)
			if !ok {
				return nil, fmt.Errorf("it is no schema of Protobuf")
			}
			return &protoFile{schema: protoread.Compile(s), resolve: s.Resolve}, nil
		})
		return &protoConverter{schemas: r, options: protoOptions{protoFullNames.Get(c), protoScrub.Get(c), protoOptional.Get(c), protoWrap.Get(c), protoRaw.Get(c),
			protoInts.Get(c), protoSums.Get(c), protoEmpty.Get(c), protoIndex.Get(c), protoFlat.Get(c),
			keepsNull(c, use), keepNull.IsSet(c) && keepNull.Get(c), protoHeaders.Get(c), protoTypeNames.Get(c), protoSigned.Get(c),
			!keepNull.Get(c), false}, strict: protoStrict.Get(c)}, err
	},
}

var (
	protoFullNames = connect.Optional("enhanced.protobuf.schema.support", false, "Whether the names of what is read have their package.")
	protoScrub     = connect.Optional("scrub.invalid.names", false, "Whether names that Protobuf does not allow are changed. Otherwise they are refused.")
	protoWrap      = connect.Optional("wrapper.for.nullables", false, "Whether fields that may be null are written as messages such as google.protobuf.StringValue.")
	protoRaw       = connect.Optional("wrapper.for.raw.primitives", true, "Whether a record that is a message such as google.protobuf.StringValue is read as its plain value.")
	protoInts      = connect.Optional("int.for.enums", false, "Whether the values of enumerations are read as their numbers.")
	protoSums      = connect.Optional("generalized.sum.type.support", false, "Whether enumerations and unions (oneof) have the same parameters as those of Avro and JSON Schema.")
	protoEmpty     = connect.Optional("generate.struct.for.nulls", false, "Whether a message that is missing is read as one with the defaults of its fields.")
	protoIndex     = connect.Optional("generate.index.for.unions", true, "Whether the name of a union ends with its index in the message.")
	protoFlat      = connect.Optional("flatten.unions", false, "Whether the fields of a union are read as fields of the message.")

	protoOptional = connect.Optional("optional.for.nullables", false, "Whether fields that may be null are written with the word optional. "+
		"Otherwise Confluent's clients read a null as 0 or an empty text.")
	protoHeaders = connect.Optional("field.headers.enable", true, "Whether a header carries the logical types and the nulls for which "+
		"Protobuf has no place. Otherwise a source does not write it, and a sink ignores it. Only Millrace has this key.")
	protoTypeNames = connect.Optional("field.headers.schema.names", false, "Whether a field's schema is named after the logical type in "+
		"that header, and the keys of maps are required. Parquet and Avro files then have the types that AvroConverter gives them, such as "+
		"dates instead of integers. Only Millrace has this key.")
	protoSigned = connect.Optional("uint64.as.signed", false, "Whether a uint64 or fixed64 from 2^63 on is read as the negative int64 with "+
		"the same bits, as Confluent's converter does. Otherwise it keeps its digits, or fails the task of a sink that cannot write them. "+
		"Only Millrace has this key.")
	protoStrict = connect.Optional("protobuf.fail.unreadable.fields", true, "Whether a record fails the task if it has a declared extension, or "+
		"a field with another wire type than its schema says. Otherwise that value is dropped with a finding. Only Millrace has this key.")

	protoKeys = connect.ConfigDef{protoFullNames, protoScrub, protoOptional, protoWrap, protoRaw, protoInts, protoSums, protoEmpty, protoIndex, protoFlat,
		protoHeaders, protoTypeNames, protoSigned, protoStrict,
		connect.Optional(protobuf.CountingKey, false, "Whether the producers of the topics count maps in the index of a nested message. "+
			"Confluent's Java library does not. If the key is not set, a record whose type depends on that fails the task.", connect.NullDefault()),
		connect.Refused("optional.for.proto2, skip.known.types", "Remove the key.", "true"),
		connect.Refused("reference.lookup.only", "Set auto.register.schemas=false.", "false"),
		connect.Ignored("reference.subject.name.strategy", "The schemas that are written import only types that every registry knows."),
		connect.Ignored("derive.type, specific.protobuf.key.type, specific.protobuf.value.type", "It selects Java classes."),
	}
)

// What enumerations and unions have in all languages, with generalized.sum.type.support.
const (
	sumEnum  = "org.apache.kafka.connect.data.Enum"
	sumUnion = "org.apache.kafka.connect.data.Union"
)

// protoSpace begins the names by which Confluent's converter keeps what only Protobuf has.
const protoSpace = "io.confluent.connect.protobuf."

// ProtobufTag is the parameter of a schema that has the number of its field.
const ProtobufTag = protoSpace + "Tag"

type protoOptions struct {
	fullNames, scrub, optional, wrap, raw bool
	intEnums, sums, empty, index, flat    bool
	keepNull                              bool // in a field that can hold a null
	omitNull                              bool // a null in any other field is left out, and so is read as zero
	supplement, typeNames                 bool // see package supplement, and protoRestorer
	signed                                bool // an unsigned integer from 2^63 on may become negative
	defaults                              bool // an unset field of proto2 is its declared default instead of null
	nullItems                             bool // the supplement marks a null in an array, which is refused otherwise; Encode sets it
}

type protoConverter struct {
	schemas *registered[*protoFile]
	options protoOptions
	strict  bool // protobuf.fail.unreadable.fields
	Losses

	unsigned *atomic.Bool // see CarryUnsigned; nil makes such a number an error
}

// CarryUnsigned lets Decode return a connect.Uint64Value from 2^63 on, and sets seen when it does. The caller must keep such a value from
// code that would take it for a negative number.
func (c *protoConverter) CarryUnsigned(seen *atomic.Bool) { c.unsigned = seen }

// protoFile is a Protobuf schema of the registry. Each record names one of its message types.
type protoFile struct {
	schema   *protoread.Schema
	resolve  func(index []int) ([]int, error)
	messages sync.Map              // *protoRoot by *protoread.Message
	bytes    atomic.Int64          // of their schemas
	weigh    func(*connect.Schema) // counts a schema among those of all files
}

// protoRoot is the message type of some records, with its equivalent in Connect.
type protoRoot struct {
	schema   *connect.Schema
	value    protoValue
	restorer *protoRestorer
}

var errUnsignedOverflow = errors.New("the record has a uint64 or fixed64 of 2^63 or more, which Connect's int64 cannot hold. Set " +
	"value.converter.uint64.as.signed=true (or key.converter.uint64.as.signed) to get the negative number with the same bits, " +
	"and add 2^64 where you read it")

// maxProtoPath is how deep in a file a message of a record may be.
const maxProtoPath = 32

func (c *protoConverter) Decode(topic string, h *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	d, err := byHeaderOrPrefix(c.schemas.idHeader(h), data, func(header, data []byte) (connect.Datum, error) {
		return c.read(topic, header, c.supplementOf(h), data)
	})
	if err == nil {
		c.removeSupplement(h)
	}
	return d, err
}

func (c *protoConverter) read(topic string, idHeader, supplement, data []byte) (connect.Datum, error) {
	if data == nil {
		return connect.Datum{}, nil
	}
	file, rest, err := c.schemas.written(topic, idHeader, data)
	if err != nil {
		return connect.Datum{}, err
	}
	var header sr.ConfluentHeader
	path, rest, err := header.DecodeIndex(rest, maxProtoPath)
	if err != nil {
		return connect.Datum{}, fmt.Errorf("the place of the message in its schema: %w", err)
	}
	if path, err = file.resolve(path); err != nil { // the record is right, and the setting is missing or wrong
		return connect.Datum{}, connect.Fatal(fmt.Errorf("%w (in a connector, the setting begins with key.converter. or value.converter.)", err))
	}
	root, err := file.message(path, c.options)
	if err != nil {
		return connect.Datum{}, err
	}
	v, caveats, err := root.value.convert(len(data), rest)
	if err != nil {
		return connect.Datum{}, err
	}
	if err := c.checkSkipped(topic, caveats.skipped); err != nil {
		return connect.Datum{}, err
	}
	if caveats.unsigned {
		if c.unsigned == nil {
			return connect.Datum{}, connect.Fatal(errUnsignedOverflow)
		}
		c.unsigned.Store(true)
	}
	return root.restorer.restore(connect.Datum{Schema: root.schema, Value: v}, supplement, rest), nil
}

// checkSkipped takes the result of protoread.Reader.Skipped. A field that the schema does not declare is no loss: that is how Protobuf
// evolves.
func (c *protoConverter) checkSkipped(topic string, f protoreflect.FieldDescriptor) error {
	if f == nil {
		return nil
	}
	problem := fmt.Sprintf("a value in the field %s with another wire type than the schema says", f.FullName())
	if f.IsExtension() {
		problem = fmt.Sprintf("the extension %s, for which Connect's schema has no field", f.FullName())
	}
	if c.strict {
		return connect.Fatal(fmt.Errorf("the record has %s. To drop such values, set value.converter.%s=false (or key.converter.%[2]s)",
			problem, protoStrict.Info().Name))
	}
	// Verdict: setting protobuf.fail.unreadable.fields: The default fails the task.
	c.Lose(topic, undeclared, "have "+problem+", which the converter has dropped.")
	return nil
}

func (f *protoFile) message(path []int, options protoOptions) (_ *protoRoot, err error) {
	at, err := f.schema.At(path)
	if err != nil || at.Descriptor.IsMapEntry() {
		return nil, fmt.Errorf("the schema has no message at %v", path)
	}
	if root, found := f.messages.Load(at); found {
		return root.(*protoRoot), nil
	}
	r := &protoReader{options, newMeter(0), map[protoreflect.FullName]bool{}}
	defer r.close(&err)
	s, err := r.root(at.Descriptor)
	if err != nil {
		return nil, err
	}
	f.weigh(s)
	if size := int64(weight.OfSchema(s)); f.bytes.Add(size) > cacheBytes {
		f.messages.Clear()
		f.bytes.Store(size)
	}
	root, _ := f.messages.LoadOrStore(at, &protoRoot{s, options.messageValue(s, at), newProtoRestorer(at.Descriptor, options)})
	return root.(*protoRoot), nil
}

// NeedsSchemas implements task.SchemaNeeder.
func (*protoConverter) NeedsSchemas() bool { return true }

func (c *protoConverter) Encode(dst []byte, topic string, h *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.Schema == nil {
		if d.IsNull() {
			return nil, nil
		}
		return nil, errNoSchema
	}
	if d.IsNull() {
		return nil, nil // as Confluent's converter does, whatever the schema says
	}
	options := c.options
	options.supplement = options.supplement && h != nil
	options.nullItems = options.supplement && c.schemas.use != connect.ForKey
	w := d.Schema.Cached(options, func() any { return newProtoWriter(d.Schema, options) }).(*protoWriter)
	if w.err != nil {
		return nil, w.err
	}
	id, err := c.schemas.id(topic, w.name, d.Schema, func() (sr.Schema, error) { return sr.Schema{Schema: w.text, Type: sr.TypeProtobuf}, nil })
	if err != nil {
		return nil, err
	}
	c.checkDoubles(topic, d)
	if w.plainLoss != "" {
		// Verdict: setting field.headers.enable: By default a header carries the logical types.
		c.Lose(topic, "logical type", w.plainLoss)
	}
	var header sr.ConfluentHeader
	if dst, err = header.AppendEncode(dst, id, []int{w.index}); err != nil {
		return nil, err
	}
	start := len(dst)
	if w.scalar != nil {
		dst, err = w.scalar.append(dst, d.Value)
	} else {
		dst, err = w.message.append(dst, d.Value)
	}
	if err == nil && options.supplement {
		c.addSupplement(topic, h, w, d, dst[start:])
	}
	return dst, err
}
