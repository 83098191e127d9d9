package validate

import (
	"encoding/binary"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/registry/format"
)

// A Protobuf record is valid if Protobuf's libraries parse it, and it has its required fields. So it may have fields that the schema lacks,
// and a field with another wire type counts as one of those. The content of an extension and of an Any is not checked.

// maxMessageDepth is how deep the libraries for Java, C++ and Python let messages be nested, counting the outermost.
const maxMessageDepth = 101

type protobufFile struct {
	parsed *protobuf.Schema
	schema *protoread.Schema
	first  *protoread.Message // nil if the file has no message
	// checked has, by protoread.Message.Index, the fields that can be invalid although their message is in the wire format.
	checked [][]protobufField
}

type protobufField struct {
	*protoread.Field
	required bool
	utf8     bool // it is a string that must be valid, and that the reader does not check
	closed   bool // it is an enum whose unknown numbers do not set the field
}

var errRequired = errors.New(reasonRequired)

const reasonRequired = "it is required, but missing"

func compileProtobuf(text string, references []format.Source) (_ *protobufFile, expansion int64, _ error) {
	parsed, err := protobuf.Parse(text, references)
	if err != nil {
		return nil, 0, err
	}
	parsed.SetCounting(protobuf.SkipsMaps)
	file := &protobufFile{parsed: parsed, schema: protoread.Compile(parsed)}
	file.first, _ = file.schema.At(nil)
	for _, m := range file.schema.Messages {
		var checked []protobufField
		for i := range m.Fields {
			d := m.Fields[i].Descriptor
			f := protobufField{Field: &m.Fields[i], required: d.Cardinality() == protoreflect.Required, utf8: verifiesUTF8(d),
				closed: d.Enum() != nil && d.Enum().IsClosed()}
			if f.required || f.Message != nil || f.Kind == protoreflect.StringKind || f.List && f.Kind != protoreflect.BytesKind {
				checked = append(checked, f)
			}
		}
		file.checked = append(file.checked, checked)
	}
	return file, parsed.Expansion(), nil
}

// verifiesUTF8 reports whether a field of a file with an edition is a string that must be valid.
func verifiesUTF8(d protoreflect.FieldDescriptor) bool {
	if d.Kind() != protoreflect.StringKind || d.Syntax() != protoreflect.Editions {
		return false
	}
	feature := new(descriptorpb.FeatureSet).ProtoReflect().Descriptor().Fields().ByName("utf8_validation")
	value, err := protoutil.ResolveFeature(d, feature)
	return err == nil && value.Enum() == descriptorpb.FeatureSet_VERIFY.Number()
}

func (v *Validator) validateProtobuf(file *protobufFile, value Value) *Violation {
	var index []int
	payload, complete := value.Payload, true
	if !value.InHeader {
		index, payload, complete = cutIndex(payload)
	} else if len(value.Index) > 0 {
		index, _, complete = cutIndex(value.Index)
	}
	if !complete {
		return &Violation{Reason: "no message index follows the schema id"}
	}
	found := &noMessage
	for _, m := range file.messagesAt(index) {
		if m == nil {
			continue
		}
		v.path = v.path[:0]
		v.reader.Begin(&v.account, maxMessageDepth)
		v.protobufMessage(file, m, protoread.Value{Bytes: payload})
		err := v.reader.Finish()
		if err == nil {
			return nil
		}
		found = v.path.violation(err.Error())
	}
	return found
}

var noMessage = Violation{Reason: "the schema has no message at the record's message index"}

// cutIndex reads a message index: its length and its numbers, as zigzag varints. The empty index stands for the first message.
func cutIndex(b []byte) (index []int, rest []byte, complete bool) {
	count, size := binary.Varint(b)
	if size <= 0 || count < 0 || count > format.MaxDepth {
		return nil, nil, false
	}
	for b = b[size:]; count > 0; count-- {
		n, size := binary.Varint(b)
		if size <= 0 || n != int64(int32(n)) {
			return nil, nil, false
		}
		index, b = append(index, int(n)), b[size:]
	}
	return index, b, true
}

// messagesAt returns the messages that an index may mean, or nil in their place. Some producers count the entry types of maps as nested
// messages and others do not, and a record does not say which.
func (f *protobufFile) messagesAt(index []int) (found [2]*protoread.Message) {
	if len(index) == 0 {
		return [2]*protoread.Message{f.first}
	}
	if m, err := f.schema.At(index); err == nil && !m.Descriptor.IsMapEntry() {
		found[0] = m
	}
	if other, err := f.parsed.Resolve(index); err == nil && !slices.Equal(other, index) {
		found[1], _ = f.schema.At(other)
	}
	return found
}

func (v *Validator) protobufMessage(file *protobufFile, m *protoread.Message, value protoread.Value) {
	r := &v.reader
	v.account.Step(4*stepsPerValue + len(value.Bytes)/2) // if that fails, so does Open
	o := r.Open(m, value)
	checked := file.checked[m.Index]
	for i := 0; i < len(checked) && !r.Failed(); i++ {
		f := &checked[i]
		switch has := r.Has(&o, f.Field); {
		case f.required && (!has || f.closed && !v.hasSymbol(&o, f)):
			r.Fail(errRequired)
		case !has:
		case f.List || f.Map || f.utf8:
			v.protobufItems(file, &o, f)
		default:
			if single, _ := r.Get(&o, f.Field); f.Message != nil && !r.Failed() {
				v.protobufMessage(file, f.Message, single)
			}
		}
		if r.Failed() && !m.Descriptor.IsMapEntry() {
			v.path.inField(string(f.Descriptor.Name()))
		}
	}
	r.Close(&o)
}

// hasSymbol reports whether any occurrence of an enum is one of its values.
func (v *Validator) hasSymbol(o *protoread.Opened, f *protobufField) bool {
	for items := v.reader.Items(o, f.Field); v.reader.Next(&items); {
		if _, known := f.Symbol(items.Value); known {
			return true
		}
	}
	return false
}

// protobufItems checks each occurrence of a field.
func (v *Validator) protobufItems(file *protobufFile, o *protoread.Opened, f *protobufField) {
	r, index := &v.reader, 0
	for items := r.Items(o, f.Field); r.Next(&items) && v.account.Step(stepsPerValue); index++ {
		if f.Message != nil {
			v.protobufMessage(file, f.Message, items.Value)
		} else if f.utf8 && !utf8.Valid(items.Value.Bytes) {
			r.Fail(errUTF8)
		}
		if r.Failed() {
			break
		}
	}
	if r.Failed() && f.Map {
		v.path.inField(anyName)
	} else if r.Failed() && f.List {
		v.path.inItem(index)
	}
}
