package console

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

// The text of a record does not show all of it: not the branch of an Avro union, and no Protobuf field that the schema lacks. An edited
// copy is therefore a three-way merge of
//
//	original   the stored bytes
//	unedited   the original's text, encoded again
//	edited     the user's text, encoded
//
// Wherever edited equals unedited, the copy takes the original.

// schemaPrefix is the length of the magic byte and the schema id in front of a key or a value.
const schemaPrefix = 5

// keepUnedited merges into an edited key or value all that the original has but its text does not show. schema is the id of the edited one's
// schema.
func (c *Console) keepUnedited(ctx context.Context, part decode.Part, schema *int, original, edited []byte) ([]byte, error) {
	if schema == nil || len(edited) < schemaPrefix || !bytes.HasPrefix(original, edited[:schemaPrefix]) {
		return edited, nil
	}
	open := func(b []byte) content { return newDecoder(ctx, c.decoder(), "", 0).open(part, b, nil, automatic) }
	before, after := open(original), open(edited)
	if before.schema == nil || before.message != after.message || before.format != "avro" && before.format != "protobuf" {
		return edited, nil
	}
	unedited, err := c.registry.schemas.EncodePlainMessage(ctx, *schema, before.message, before.text)
	if err != nil || bytes.Equal(unedited, original) { // the user has corrected what cannot be encoded, or the text shows everything
		return edited, nil
	}
	var merged []byte
	if before.format == "avro" {
		merged, err = c.mergeAvro(ctx, *schema, original, unedited, edited)
	} else {
		header := edited[:len(edited)-len(protobufBody(edited))]
		merged = slices.Concat(header, mergeMessage(protobufBody(original), protobufBody(unedited), protobufBody(edited)))
	}
	if err != nil || !sameJSON(open(merged).text, after.text) {
		return nil, errInvalid.with("The original has parts that its text does not show, such as the branches of unions or fields that the " +
			"schema lacks, and this edit cannot keep them. Use Produce to write a new record without them.")
	}
	return merged, nil
}

func (c *Console) mergeAvro(ctx context.Context, id int, original, unedited, edited []byte) ([]byte, error) {
	texts := [3]json.RawMessage{original, unedited, edited}
	for i, part := range texts { // as JSON that names the branch of each union
		var err error
		if texts[i], err = c.registry.schemas.DecodeJava(ctx, part); err != nil {
			return nil, err
		}
	}
	return c.registry.schemas.EncodeJSON(ctx, id, mergeJSON(texts[0], texts[1], texts[2]))
}

// sameJSON compares two texts, whatever the order of their members.
func sameJSON(a, b []byte) bool {
	var values [2]any
	for i, text := range [][]byte{a, b} {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if d.Decode(&values[i]) != nil {
			return false
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}

// parsedAs reads the three versions of a value, and reports whether all have that type.
func parsedAs[T any](original, unedited, edited json.RawMessage) (o, u, e T, ok bool) {
	ok = json.Unmarshal(original, &o) == nil && json.Unmarshal(unedited, &u) == nil && json.Unmarshal(edited, &e) == nil
	return o, u, e, ok && string(edited) != "null"
}

func mergeJSON(original, unedited, edited json.RawMessage) json.RawMessage {
	switch {
	case sameJSON(unedited, edited):
		return original
	case sameJSON(original, unedited):
		return edited
	}
	merged := edited
	if o, u, e, ok := parsedAs[[]json.RawMessage](original, unedited, edited); ok && len(o) == len(u) {
		merged, _ = json.Marshal(mergeList(o, u, e, mergeJSON)) // all parts are valid JSON
	}
	if o, u, e, ok := parsedAs[map[string]json.RawMessage](original, unedited, edited); ok {
		members := map[string]json.RawMessage{}
		for name, value := range e {
			stored := name
			if len(o) == 1 && u[name] != nil { // the original may have another branch of a union
				stored = slices.Collect(maps.Keys(o))[0]
			}
			if o[stored] != nil && u[name] != nil {
				value = mergeJSON(o[stored], u[name], value)
			}
			members[stored] = value
		}
		merged, _ = json.Marshal(members)
	}
	return merged
}

// mergeList merges the elements of a list, of which original and unedited have equally many. An element that the user has left as it
// was is found wherever it has moved. The edited ones are paired with the remaining originals in their order, if they are equally many.
func mergeList[T ~[]byte](original, unedited, edited []T, merge func(original, unedited, edited T) T) []T {
	indexes := map[string][]int{}
	for i, element := range unedited {
		indexes[string(element)] = append(indexes[string(element)], i)
	}
	merged, kept := slices.Clone(edited), make([]bool, len(unedited))
	var changed, remaining []int
	for i, element := range edited {
		if at := indexes[string(element)]; len(at) > 0 {
			merged[i], kept[at[0]], indexes[string(element)] = original[at[0]], true, at[1:]
		} else {
			changed = append(changed, i)
		}
	}
	for i := range unedited {
		if !kept[i] {
			remaining = append(remaining, i)
		}
	}
	for n := 0; len(changed) == len(remaining) && n < len(changed); n++ {
		merged[changed[n]] = merge(original[remaining[n]], unedited[remaining[n]], edited[changed[n]])
	}
	return merged
}

// protobufBody returns what follows the schema id and the indexes of the message, in a part that has been decoded.
func protobufBody(b []byte) []byte {
	indexes, size := binary.Varint(b[schemaPrefix:])
	b = b[schemaPrefix+size:]
	for range indexes {
		_, size = binary.Varint(b)
		b = b[size:]
	}
	return b
}

// fieldsOf splits a message into its encoded fields, tags included. It returns nil for bytes that are no message.
func fieldsOf(message []byte) map[protowire.Number][][]byte {
	fields := map[protowire.Number][][]byte{}
	for len(message) > 0 {
		number, _, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		fields[number], message = append(fields[number], message[:size]), message[size:]
	}
	return fields
}

func mergeMessage(original, unedited, edited []byte) (merged []byte) {
	o, u, e := fieldsOf(original), fieldsOf(unedited), fieldsOf(edited)
	if o == nil || u == nil || e == nil {
		return edited
	}
	numbers := slices.AppendSeq(slices.Collect(maps.Keys(o)), maps.Keys(e))
	slices.Sort(numbers)
	for _, n := range slices.Compact(numbers) {
		fields := e[n]
		switch {
		case slices.EqualFunc(u[n], e[n], bytes.Equal):
			fields = o[n]
		case len(o[n]) == len(u[n]) && len(slices.Concat(o[n]...)) > len(slices.Concat(u[n]...)): // a nested message has lost fields
			fields = mergeList(o[n], u[n], e[n], mergeField)
		}
		merged = append(merged, slices.Concat(fields...)...)
	}
	return merged
}

// mergeField merges a field that is a message.
func mergeField(original, unedited, edited []byte) []byte {
	if bytes.Equal(original, unedited) {
		return edited
	}
	var number protowire.Number
	messages := [3][]byte{original, unedited, edited}
	for i, field := range messages {
		n, kind, size := protowire.ConsumeTag(field)
		if kind != protowire.BytesType {
			return edited
		}
		number = n
		messages[i], _ = protowire.ConsumeBytes(field[size:])
	}
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), mergeMessage(messages[0], messages[1], messages[2]))
}
