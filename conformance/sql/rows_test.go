package sql

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/registry/serde"
)

// tables makes a table of each topic from the JSON that PostgreSQL has read itself. latest_prices has the rows of table(prices).
// The orders in Avro and in Protobuf have the types of their schemas.
const tables = `
create table orders as select key, value, rowtime, rowpartition, rowoffset, o.* from records left join jsonb_to_record(value) as o(id numeric,
	customer numeric, region text, amount numeric, qty numeric, paid boolean, note text, created timestamptz, ratio float8, big numeric,
	address jsonb, tags jsonb) on true where topic = 'orders';
create table orders_avro as select * from orders;
alter table orders_avro alter id type bigint, alter customer type int, alter qty type int;
create table orders_proto as select * from orders_avro;
alter table orders_proto alter customer type bigint, alter amount type float8;
create table customers as select key, c.* from records, jsonb_to_record(value) as c(id numeric, name text, region text, vip boolean, credit numeric)
	where topic = 'customers';
create table prices as select key, value, rowtime, rowpartition, rowoffset, (value->>'price')::numeric as price, value->>'currency' as currency
	from records where topic = 'prices';
create table latest_prices as select * from (select distinct on (key) * from prices order by key, rowoffset desc) last where value is not null;`

const orderAvro = `{"type": "record", "name": "Order", "namespace": "shop", "fields": [
	{"name": "id", "type": "long"}, {"name": "customer", "type": ["null", "int"]}, {"name": "region", "type": ["null", "string"]},
	{"name": "amount", "type": ["null", {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}]},
	{"name": "qty", "type": ["null", "int"]}, {"name": "paid", "type": ["null", "boolean"]}, {"name": "note", "type": ["null", "string"]},
	{"name": "created", "type": ["null", {"type": "long", "logicalType": "timestamp-millis"}]}, {"name": "ratio", "type": ["null", "double"]},
	{"name": "big", "type": ["null", {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 0}]},
	{"name": "address", "type": ["null", {"type": "record", "name": "Address", "fields": [{"name": "city", "type": "string"}, {"name": "zip", "type": "int"}]}]},
	{"name": "tags", "type": {"type": "array", "items": "string"}}]}`

const orderProto = `syntax = "proto3";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message Order {
	int64 id = 1; google.protobuf.Int64Value customer = 2; optional string region = 3; optional double amount = 4; optional int32 qty = 5;
	optional bool paid = 6; optional string note = 7; google.protobuf.Timestamp created = 8; optional double ratio = 9; optional uint64 big = 10;
	Address address = 11; repeated string tags = 12;
	message Address { string city = 1; int32 zip = 2; }
}`

func oneOf[T any](dice *rand.Rand, all ...T) T { return all[dice.IntN(len(all))] }

var regions = []string{"eu", "us", "apac", "latam"}

// order returns the fields of an order as Avro's writer takes them. A tenth of them is null.
func order(dice *rand.Rand, id int) map[string]any {
	o := map[string]any{
		"customer": 1 + dice.IntN(30), "region": oneOf(dice, regions...), "qty": dice.IntN(6), "paid": dice.IntN(3) > 0,
		"amount":  big.NewRat(oneOf(dice, dice.Int64N(100_000)-2000, dice.Int64N(100_000), 50*dice.Int64N(20)), 100),
		"note":    oneOf(dice, "gift wrap", "Gift", "RUSH order", "", " 100% wool ", "Käse und Brot", `say "hi"`, "line\nbreak", "eu only", "a_b\\c"),
		"created": time.Date(2025, 10, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(dice.Int64N(100*86400_000)) * time.Millisecond),
		"ratio":   dice.Float64(), "big": new(big.Rat).SetUint64(dice.Uint64()),
		"address": map[string]any{"city": oneOf(dice, "Köln", "Oslo", "Lima"), "zip": dice.IntN(100_000)},
	}
	for _, field := range []string{"customer", "region", "qty", "paid", "amount", "note", "created", "ratio", "big", "address"} {
		if dice.IntN(10) == 0 {
			o[field] = nil
		}
	}
	o["id"], o["tags"] = id, []string{"red", "sale", "new"}[dice.IntN(2):1+dice.IntN(3)]
	return o
}

// orderJSON writes an order as JSON. Half of the fields that are null are left out.
func orderJSON(t *testing.T, dice *rand.Rand, o map[string]any) []byte {
	o = maps.Clone(o)
	if n, is := o["amount"].(*big.Rat); is {
		o["amount"] = json.Number(n.FloatString(2))
	}
	if n, is := o["big"].(*big.Rat); is {
		o["big"] = json.Number(n.FloatString(0))
	}
	if f, is := o["ratio"].(float64); is {
		o["ratio"] = json.Number(strconv.FormatFloat(f, 'e', -1, 64))
	}
	if dice.IntN(2) == 0 {
		maps.DeleteFunc(o, func(_ string, v any) bool { return v == nil })
	}
	return must(json.Marshal(o))(t)
}

// must returns a function that fails the test if there was an error.
func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// fill writes the same rows to the topics and to the tables. The orders are in three topics, one for each format.
func fill(t *testing.T, client *kgo.Client, registry *serde.Registry, db *pgx.Conn) {
	ctx, dice := t.Context(), rand.New(rand.NewPCG(1, 1))
	avro := must(registry.Serde(ctx, serde.Schema{Type: serde.Avro, Text: orderAvro}))(t)
	proto := must(registry.Serde(ctx, serde.Schema{Type: serde.Protobuf, Text: orderProto}))(t)
	forever := "-1"
	must(kadm.NewClient(client).CreateTopics(ctx, 3, 1, map[string]*string{"retention.ms": &forever}, "orders", "orders_avro", "orders_proto", "customers", "prices"))(t)
	var records []*kgo.Record
	add := func(topic string, partition, hours int, key string, value []byte) {
		at := time.Date(2026, 1, 1, hours, 0, 0, 0, time.UTC)
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(partition), Timestamp: at, Key: []byte(key), Value: value})
	}
	for id := 1; id <= 200; id++ {
		o, partition, hours, key := order(dice, id), dice.IntN(3), id, fmt.Sprint("order-", id)
		if id%9 == 0 {
			hours -= dice.IntN(id) // it comes late
		}
		text := orderJSON(t, dice, o)
		add("orders", partition, hours, key, text)
		add("orders_avro", partition, hours, key, must(avro.Encode(ctx, "orders_avro", o))(t))
		add("orders_proto", partition, hours, key, must(proto.EncodeJSON(ctx, "orders_proto", text))(t))
	}
	for id := 4; id <= 35; id++ {
		add("customers", id%3, id, strconv.Itoa(id), fmt.Appendf(nil, `{"id": %d, "name": "customer %d", "region": %s, "vip": %v, "credit": %d}`,
			id, id%29, oneOf(dice, `"eu"`, `"us"`, `"mars"`, "null"), id%4 == 0, dice.IntN(1000)))
	}
	for i := range 120 {
		item, value := dice.IntN(20), fmt.Appendf(nil, `{"price": %d.%02d, "currency": %q}`, dice.IntN(100), dice.IntN(100), oneOf(dice, "EUR", "USD"))
		if dice.IntN(5) == 0 {
			value = nil
		}
		add("prices", item%3, i, fmt.Sprint("item-", item), value)
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var rows [][]any
	for _, r := range records {
		if len(r.Value) == 0 || r.Value[0] == '{' {
			rows = append(rows, []any{r.Topic, string(r.Key), r.Value, r.Timestamp, r.Partition, r.Offset})
		}
	}
	must(db.Exec(ctx, "create table records (topic text, key text, value jsonb, rowtime timestamptz, rowpartition int, rowoffset bigint)"))(t)
	must(db.CopyFrom(ctx, []string{"records"}, []string{"topic", "key", "value", "rowtime", "rowpartition", "rowoffset"}, pgx.CopyFromRows(rows)))(t)
	must(db.Exec(ctx, tables))(t)
}
