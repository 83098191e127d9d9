package convert

import (
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

var orderWithState = connect.StructOf("shop.Order",
	connect.Field{Name: "state", Schema: connect.StringSchema.Optional().WithDefault(connect.StringValue("new"))})

// stateAfter writes and reads an order whose state is null, and returns the state as JSON.
func stateAfter(t *testing.T, class connect.ConverterClass, use connect.Use, settings ...string) string {
	t.Helper()
	url, _ := fakeRegistry(t)
	c, err := class.New(connect.Config{}.With("schema.registry.url", url).With(settings...), use)
	if err != nil {
		t.Fatal(err)
	}
	data, err := c.Encode(nil, "t", nil, connect.Struct(orderWithState))
	if err != nil {
		t.Fatal(err)
	}
	d, err := c.Decode("t", nil, data)
	if err != nil {
		t.Fatal(err)
	}
	return string(d.StructFields()[0].AppendJSON(nil))
}

func TestANullStaysNullInAValueAndKeysGetTheDefault(t *testing.T) {
	for _, class := range All {
		if !slices.Contains(class.Config, connect.Setting(keepNull)) && !slices.Contains(class.Config, connect.Setting(replaceNull)) {
			continue // it reads no structs
		}
		for use, want := range map[connect.Use]string{connect.ForValue: "null", connect.ForKey: `"new"`} {
			if got := stateAfter(t, class, use, "optional.for.nullables", "true"); got != want {
				t.Errorf("%s for the use %v: %s, want %s", class.Class, use, got, want)
			}
		}
		got := stateAfter(t, class, connect.ForKey, "optional.for.nullables", "true",
			"ignore.default.for.nullables", "true", "replace.null.with.default", "false")
		if got != "null" {
			t.Errorf("%s ignores its setting in a key: %s", class.Class, got)
		}
	}
}

func TestANullInAPlainProtobufField(t *testing.T) {
	if got := stateAfter(t, Protobuf, connect.ForValue); got != `"new"` {
		t.Errorf("by default: %s", got)
	}
	if got := stateAfter(t, Protobuf, connect.ForValue, "ignore.default.for.nullables", "true"); got != `""` {
		t.Errorf("with ignore.default.for.nullables: %s", got)
	}
}

func TestAnAbsentOrRequiredFieldGetsItsDefault(t *testing.T) {
	const record = `{"schema":{"type":"struct","fields":[{"field":"explicit","type":"int32","optional":true,"default":1},` +
		`{"field":"absent","type":"int32","optional":true,"default":2},{"field":"required","type":"int32","optional":false,"default":3}]},` +
		`"payload":{"explicit":null,"required":null}}`
	for setting, want := range map[string]string{
		"":      `{"explicit":null,"absent":2,"required":3}`,
		"false": `{"explicit":null,"absent":2,"required":3}`,
		"true":  `{"explicit":1,"absent":2,"required":3}`,
	} {
		c := converter(t, JSON)
		if setting != "" {
			c = converter(t, JSON, "replace.null.with.default", setting)
		}
		d, err := c.Decode("t", nil, []byte(record))
		if got := string(d.AppendJSON(nil)); err != nil || got != want {
			t.Errorf("with %q: %s, %v; want %s", setting, got, err, want)
		}
	}
}
