package streams

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func TestEachColumnGetsATypeThatReadsAllItsEvents(t *testing.T) {
	field := func(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }
	key := []connect.Field{field("order_id", connect.Int32Schema), field("orderID", connect.StringSchema)}
	old := []connect.Field{
		field("price", connect.Decimal(2).Optional()), field("day", connect.Int32Schema.Named(logical.DebeziumDate.Name)),
		field("opens", connect.Int64Schema.Named(logical.MicroTime.Name)), field("2fa", connect.BoolSchema),
		field("photo", connect.BytesSchema.Optional()), field("weights", connect.ArrayOf(connect.Float32Schema.Optional())),
		field("labels", connect.MapOf(connect.StringSchema, connect.StringSchema)), field("a,b", connect.StringSchema),
	}
	source, err := goFile("shop", []goTable{{
		topic: "shop.public.order_lines", key: connect.StructOf("Key", key...),
		oldestRow: connect.StructOf("Value", append([]connect.Field{field("filled", connect.StringSchema.Optional())}, old...)...),
		row:       connect.StructOf("Value", append(old, field("filled", connect.StringSchema), field("added", connect.StringSchema))...),
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`package shop import ( "encoding/json" "time" "github.com/millrace-io/millrace/streams/cdc" )`,
		"type OrderLinesKey struct { OrderID int64 `json:\"order_id\"` OrderID_ string `json:\"orderID\"` }",
		"Price *cdc.Decimal", "Day time.Time", "Opens string", "X2fa bool", "Photo []byte", "Weights []*float64", "Labels json.RawMessage",
		`cannot name the column "a,b"`, "Filled *string `json:\"filled\"`", "Added *string `json:\"added\" cdc:\"optional\"`",
	} {
		if !strings.Contains(strings.Join(strings.Fields(source), " "), want) {
			t.Errorf("the file lacks %s:\n%s", want, source)
		}
	}
}
