package cdc_test

import (
	"fmt"
	"math/big"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/cdc"
)

// Each converter writes a row, and then the snapshot that follows a migration, which widens the key and the price and adds a column.
func TestEveryFormatGivesTheSameRows(t *testing.T) {
	type key struct {
		ID int64 `json:"id"`
	}
	type row struct {
		Price cdc.Decimal `json:"price"`
		At    time.Time   `json:"at"`
		Day   time.Time   `json:"day"`
		Bytes []byte      `json:"bytes"`
		JSON  string      `json:"json"`
		Added *string     `json:"added" cdc:"optional"`
	}
	server, err := registry.New(registry.Config{Kafka: kafkatest.Start(t, kafkatest.InMemory()).KafkaOpts(), URL: "http://registry.test:80"})
	checkFailure(t, err, "")
	checkFailure(t, server.Start(t.Context()), "")
	t.Cleanup(func() { server.Close() })
	listener := httptest.NewServer(server.Handler())
	t.Cleanup(listener.Close)
	schemas, err := serde.Open(listener.URL)
	checkFailure(t, err, "")

	for name, class := range map[string]connect.ConverterClass{
		"json": convert.JSON, "avro": convert.Avro, "protobuf": convert.Protobuf, "json-schema": convert.JSONSchema,
	} {
		t.Run(name, func(t *testing.T) {
			settings := map[string]string{}
			if name != "json" {
				settings = map[string]string{"schema.registry.url": listener.URL, "subject.compatibility.fallback": "NONE"}
			}
			encode := func(use connect.Use, d connect.Datum) []byte {
				config, err := class.Config.Parse(settings)
				checkFailure(t, err, "")
				converter, err := class.New(config, use)
				checkFailure(t, err, "")
				data, err := converter.Encode(nil, name, new([]connect.RawHeader), d)
				checkFailure(t, err, "")
				return data
			}
			d := driverOf(t, both[key, row](schemas))
			for _, migrated := range []bool{false, true} {
				k, v := rowEvent(migrated, name == "protobuf")
				checkFailure(t, d.Put("notes", encode(connect.ForKey, k), encode(connect.ForValue, v), 1), "")
			}
			const same = `{"price":12.5,"at":"2023-11-14T22:13:20.001Z","day":"1970-01-03T00:00:00Z","bytes":"AP8=","json":"{\"a\":1}","added":`
			table, inserts := d.Read("table", 0), d.Read("inserts", 0)
			if len(table) != 2 || string(table[1].Key) != `{"id":1}` || string(table[1].Value) != same+`"new"}` {
				t.Errorf("the table gets %s", shown(table))
			}
			if len(inserts) != 1 || string(inserts[0].Value) != same+"null}" || inserts[0].Time != 5 {
				t.Errorf("the inserts are %s", shown(inserts))
			}
		})
	}
}

// rowEvent uses Kafka's types of time if the format does not keep the names of Debezium's.
func rowEvent(migrated, kafkaTimes bool) (key, value connect.Datum) {
	field := func(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }
	op, id, price, unscaled := "c", connect.Int32(1), connect.Decimal(2), int64(1250)
	if migrated {
		op, id, price, unscaled = "r", connect.Int64(1), connect.Decimal(3), 12500
	}
	fields := []connect.Field{field("price", price), field("at", connect.Int64Schema.Named(logical.MicroTimestamp.Name)),
		field("day", connect.Int32Schema.Named(logical.DebeziumDate.Name)), field("bytes", connect.BytesSchema),
		field("json", connect.StringSchema.Named(logical.DebeziumJSON.Name))}
	values := []connect.Value{connect.DecimalValue(big.NewInt(unscaled)), connect.Int64Value(1_700_000_000_001_000), connect.Int32Value(2),
		connect.BytesValue([]byte{0, 255}), connect.StringValue(`{"a":1}`)}
	if kafkaTimes {
		fields[1].Schema, fields[2].Schema, values[1] = connect.TimestampSchema, connect.DateSchema, connect.Int64Value(1_700_000_000_001)
	}
	if migrated {
		fields, values = append(fields, field("added", connect.StringSchema)), append(values, connect.StringValue("new"))
	}
	after := connect.StructOf("shop.Value", fields...).Optional()
	source := connect.StructOf("shop.Source", field("ts_ms", connect.Int64Schema), field("lsn", connect.Int64Schema.Optional()))
	event := connect.StructOf("shop.Envelope", field("before", after), field("after", after), field("source", source), field("op", connect.StringSchema))
	return connect.Struct(connect.StructOf("shop.Key", field("id", id.Schema)), id.Value),
		connect.Struct(event, connect.Value{}, connect.StructValue(after, values...),
			connect.StructValue(source, connect.Int64Value(5), connect.Int64Value(9)), connect.StringValue(op))
}

func shown(records []streams.Output) (all []string) {
	for _, r := range records {
		all = append(all, fmt.Sprintf("%s=%s at %d", r.Key, r.Value, r.Time))
	}
	return all
}
