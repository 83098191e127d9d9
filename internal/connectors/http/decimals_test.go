package http

import (
	"math/big"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

func TestADecimalIsANumberWithItsScale(t *testing.T) {
	price, v := connect.Decimal(2), connect.DecimalValue(big.NewInt(1999))
	row := connect.Struct(connect.StructOf("Order",
		connect.Field{Name: "price", Schema: price}, connect.Field{Name: "cents", Schema: connect.Decimal(0)},
		connect.Field{Name: "list", Schema: connect.ArrayOf(price.Optional())},
		connect.Field{Name: "named", Schema: connect.MapOf(connect.StringSchema, price)},
		connect.Field{Name: "pairs", Schema: connect.MapOf(price, connect.BytesSchema)}),
		v, v, connect.ArrayValue(v, connect.Value{}), connect.MapValue(connect.Entry{Key: connect.StringValue("a"), Value: v}),
		connect.MapValue(connect.Entry{Key: v, Value: v}))
	for format, want := range map[string]string{
		"":       `POST /t/19.99/19.99 {"price":19.99,"cents":1999,"list":[19.99,null],"named":{"a":19.99},"pairs":[[19.99,"B88="]]}`,
		"BASE64": `POST /t/%07%CF/%07%CF {"price":"B88=","cents":"B88=","list":["B88=",null],"named":{"a":"B88="},"pairs":[["B88=","B88="]]}`,
	} {
		server := serve(t, nil)
		settings := props(server)
		settings["http.api.url"] += "/${named.a}"
		if format != "" {
			settings["json.decimal.format"] = format
		}
		record := connect.Record{Topic: "t", Key: connect.Datum{Schema: price, Value: v}, Value: row}
		connecttest.NewSink(t, Sink, settings).Put(connect.SinkRecord{Record: record})
		if got := server.requests(); !slices.Equal(got, []string{want}) {
			t.Errorf("with the format %q the service gets %s", format, got)
		}
	}
}
