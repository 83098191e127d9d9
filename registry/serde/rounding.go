package serde

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/avrojson"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// EncodeExactJSON is [Registry.EncodeJSON] that refuses a number which a float or a double of Avro or Protobuf would round. It also refuses
// a string such as "12.50" for an Avro decimal, whose characters would become the raw bytes of another number.
func (r *Registry) EncodeExactJSON(ctx context.Context, id int, text []byte) ([]byte, error) {
	return r.encodeText(ctx, id, text, func(c codec) codec {
		if avro, ok := c.(*avroCodec); ok {
			return exactAvro{avro}
		}
		return plain(c)
	})
}

// exactAvro refuses the numbers that Avro's JSON would round.
type exactAvro struct{ *avroCodec }

func (c exactAvro) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	if avrojson.HasHalfPair(text) {
		return nil, nil, avrojson.ErrHalfPair
	}
	record, err := c.json.EncodeExactAvro(dst, text, a)
	return record, nil, orTooCostly(a, err)
}

// plainProtobuf refuses the numbers that Protobuf's JSON would round.
type plainProtobuf struct{ *protobufCodec }

func (c plainProtobuf) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	record, index, err := c.protobufCodec.fromJSON(a, dst, text)
	if bits := c.input().floatBits; err != nil || bits == 0 || !avrojson.MayRound(text, bits) {
		return record, index, err
	}
	if !a.Take(footprint.JSON(text)) {
		return nil, nil, tooCostly(a)
	}
	tree, err := format.ParseJSON(string(text))
	if err == nil {
		err = c.checkMessage(c.input().descriptor(c.written), tree)
	}
	if err != nil {
		return nil, nil, err
	}
	return record, index, nil
}

// checkMessage checks the floats and doubles of a message whose JSON is valid.
func (c plainProtobuf) checkMessage(m protoreflect.MessageDescriptor, n *format.Node) error {
	switch m.FullName() {
	case "google.protobuf.Struct", "google.protobuf.ListValue", "google.protobuf.Value":
		return checkDoubles(n)
	case "google.protobuf.FloatValue", "google.protobuf.DoubleValue":
		return c.checkValue(m.Fields().Get(0), n)
	case "google.protobuf.Any":
		return c.checkAny(n)
	}
	for i, name := range n.Keys {
		f := m.Fields().ByJSONName(name)
		if f == nil {
			f = m.Fields().ByTextName(name)
		}
		if f == nil {
			extension, err := c.input().types.FindExtensionByName(protoreflect.FullName(strings.Trim(name, "[]")))
			if err != nil {
				continue // the @type of an Any
			}
			f = extension.TypeDescriptor()
		}
		values := n.Items[i : i+1]
		if f.IsList() || f.IsMap() {
			values = n.Items[i].Items
		}
		if f.IsMap() {
			f = f.MapValue()
		}
		for _, value := range values {
			if err := c.checkValue(f, value); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func (c plainProtobuf) checkAny(n *format.Node) error {
	url := n.Get("@type")
	if url == nil {
		return nil
	}
	packed, err := c.input().types.FindMessageByURL(url.Text)
	if err != nil {
		return err
	}
	if value := n.Get("value"); value != nil && packed.Descriptor().FullName().Parent() == "google.protobuf" {
		n = value
	}
	return c.checkMessage(packed.Descriptor(), n)
}

func (c plainProtobuf) checkValue(f protoreflect.FieldDescriptor, n *format.Node) error {
	switch {
	case f.Message() != nil:
		return c.checkMessage(f.Message(), n)
	case !strings.ContainsAny(n.Text, "0123456789"): // null, "NaN" or "Infinity"; a number may have quotes too
		return nil
	case f.Kind() == protoreflect.FloatKind:
		return avrojson.CheckFloat(n.Text, 32)
	case f.Kind() == protoreflect.DoubleKind:
		return avrojson.CheckFloat(n.Text, 64)
	}
	return nil
}

// checkDoubles checks JSON whose numbers are all stored as doubles.
func checkDoubles(n *format.Node) error {
	if n.Kind == format.Number {
		return avrojson.CheckFloat(n.Text, 64)
	}
	for _, item := range n.Items {
		if err := checkDoubles(item); err != nil {
			return err
		}
	}
	return nil
}
