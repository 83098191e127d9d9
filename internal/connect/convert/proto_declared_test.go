package convert

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

func TestAnUnsetProto2FieldIsNullAndItsSchemaHasTheDefault(t *testing.T) {
	const schema = `syntax = "proto2"; message Line { enum Unit { PIECE = 0; BOX = 1; }
		optional int32 quantity = 1 [default = 1]; optional bool active = 2 [default = true]; optional string currency = 3 [default = "EUR"];
		optional Unit unit = 4 [default = BOX]; optional uint64 stock = 5 [default = 7]; optional float rate = 6 [default = 0.5]; }`
	c := withSchema(t, Protobuf, schema, nil)
	d, err := c.Decode("t", nil, []byte(firstID+"\x00"))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"1", "true", "EUR", "BOX", "7", "0.5"} {
		f := connect.Datum{Schema: d.Schema.Fields()[i].Schema, Value: d.StructFields()[i]}
		if !f.IsNull() || f.OrDefault().Text() != want {
			t.Errorf("field %d is %s with the default %s, want null and %s", i, f.Value, f.OrDefault(), want)
		}
	}
	c = withSchema(t, Protobuf, schema, nil)
	c.(*protoConverter).options.defaults = true
	const want = `{"quantity":1,"active":true,"currency":"EUR","unit":"BOX","stock":7,"rate":0.5}`
	if d, err = c.Decode("t", nil, []byte(firstID+"\x00")); err != nil || d.Text() != want {
		t.Errorf("with ignore.default.for.nullables=false the record is %s: %v", d.Text(), err)
	}
}

func TestADeclaredProtobufValueIsNotDroppedSilently(t *testing.T) {
	const schema = `syntax = "proto2"; message Parcel { optional int32 id = 1; optional int64 amount = 2; extensions 100 to 199; }
		extend Parcel { optional string note = 100; }`
	for field, stops := range map[string]bool{"\xa2\x06\x01x": true, "\x12\x0512.50": true, "\x18\x01": false, "\xaa\x06\x01x": false} {
		c, record := withSchema(t, Protobuf, schema, nil).(*protoConverter), []byte(firstID+"\x00\x08\x01"+field)
		if _, err := c.Decode("t", nil, record); errors.Is(err, connect.ErrFatal) != stops || !stops && err != nil {
			t.Errorf("%q: %v", field, err)
		}
		reported := false
		c.strict = false
		c.OnLoss(func(connect.Loss) { reported = true })
		if d, err := c.Decode("t", nil, record); err != nil || reported != stops || d.Text() != `{"id":1,"amount":null}` {
			t.Errorf("%q with the setting: %s, %v, and a finding is %t", field, d.Text(), err, reported)
		}
	}
}

func TestEdition2024IsReadAsTheRegistryPrintsIt(t *testing.T) {
	const schema = `edition = "2024"; message Order { string item = 1; repeated int32 sizes = 2; int32 count = 3; }`
	parsed, err := protobuf.Parse(schema, nil)
	if err != nil {
		t.Fatal(err)
	}
	printed := parsed.Variants(false)[0]
	d, err := withSchema(t, Protobuf, printed, nil).Decode("t", nil, []byte(firstID+"\x00\x0a\x03tea\x12\x02\x01\x02"))
	if err != nil || d.Text() != `{"item":"tea","sizes":[1,2],"count":null}` || !strings.HasPrefix(printed, `edition = "2024";`) {
		t.Errorf("%s reads %s: %v", printed, d.Text(), err)
	}
}
