package query_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/format"
)

// orderLayout is a way to arrange the fields of an order. In its JSON and its schema, %s stands for those that the statements read.
type orderLayout struct {
	name, path, json, schema string
	rest                     []byte // the Avro of the fields that follow
}

func orderLayouts() []orderLayout {
	wide := orderLayout{name: "wide", json: "%s", schema: "%s"}
	for i := range 22 {
		wide.json += fmt.Sprintf(`,"n%d":1000,"s%[1]d":"a text"`, i)
		wide.schema += fmt.Sprintf(`,{"name":"n%d","type":"long"},{"name":"s%[1]d","type":"string"}`, i)
		wide.rest = append(wide.rest, "\xd0\x0f\x0ca text"...)
	}
	return []orderLayout{{name: "flat", json: "%s", schema: "%s"}, wide, {"nested", "d.", `"d":{%s},"tags":["red","sale"]`,
		`{"name":"d","type":{"type":"record","name":"D","fields":[%s]}},{"name":"tags","type":{"type":"array","items":"string"}}`,
		[]byte("\x04\x06red\x08sale\x00")}}
}

// order returns a record as JSON and as Avro with the schema id 1.
func (l orderLayout) order(id int) map[string][]byte {
	customer, cents, status := id*7919%10_000, id*104_729%1_000_000, []string{"open", "paid", "sent"}[id%3]
	fields := fmt.Sprintf(`"id":%d,"customer":%d,"amount":%d.%02d,"status":%q,"created":"2026-01-01 00:00:00"`, id, customer, cents/100, cents%100, status)
	avro := binary.AppendVarint(binary.AppendVarint([]byte{0, 0, 0, 0, 1}, int64(id)), int64(customer))
	avro = append(append(binary.BigEndian.AppendUint32(append(avro, 8), uint32(cents)), 8), status...)
	return map[string][]byte{"JSON": fmt.Appendf(nil, "{"+l.json+"}", fields), "Avro": append(binary.AppendVarint(avro, 1767225600e6), l.rest...)}
}

// BenchmarkStatements reports the CPU time for a record, with that of the broker. The statement scan reads no field.
func BenchmarkStatements(b *testing.B) {
	const orders = 200_000
	const fields = `{"name":"id","type":"long"},{"name":"customer","type":"long"},
		{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}},{"name":"status","type":"string"},
		{"name":"created","type":{"type":"long","logicalType":"timestamp-micros"}}`
	cluster := kafkatest.Start(b)
	client := cluster.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func(b *testing.B, topic string, count int, value func(id int) []byte) {
		cluster.CreateTopic(topic, 1)
		records := make([]*kgo.Record, count)
		for id := range records {
			records[id] = &kgo.Record{Topic: topic, Value: value(id)}
		}
		for part := range slices.Chunk(records, 5000) {
			if err := client.ProduceSync(b.Context(), part...).FirstErr(); err != nil {
				b.Fatal(err)
			}
		}
	}
	write(b, "customers", 10_000, func(id int) []byte { return fmt.Appendf(nil, `{"id":%d,"region":"r%d"}`, id, id%20) })
	for _, l := range orderLayouts() {
		cfg := query.Config{Client: client, Schemas: func(context.Context, int) (format.Parsed, error) {
			return avroformat.Parse(`{"type":"record","name":"Order","fields":[`+fmt.Sprintf(l.schema, fields)+`]}`, nil, avroformat.Options{})
		}}
		for _, language := range []string{"JSON", "Avro"} {
			b.Run(l.name+"/"+language, func(b *testing.B) {
				topic := l.name + language
				write(b, topic, orders, func(id int) []byte { return l.order(id)[language] })
				for _, c := range [][2]string{
					{"scan", "select count(*) from @"},
					{"filter", "select count(*) from @ where $status = 'paid' and $amount > 9000"},
					{"group", "select $customer, sum($amount), count(*) from @ group by 1"},
					{"join", "select c.region, sum($amount) from @ join customers c on c.id = $customer group by 1"},
					{"top", "select $id, $amount from @ order by 2 desc, 1 limit 10"},
				} {
					statement := strings.NewReplacer("@", topic+" o", "$", "o."+l.path).Replace(c[1])
					b.Run(c[0], func(b *testing.B) { measure(b, cfg, statement, orders) })
				}
			})
		}
	}
}

func measure(b *testing.B, cfg query.Config, statement string, records int) {
	began := testrun.CPU()
	for b.Loop() {
		q, err := query.Prepare(b.Context(), cfg, statement)
		if err != nil {
			b.Fatal(err)
		}
		if a, err := q.Collect(b.Context()); err != nil || len(a.Incomplete)+len(a.Notes) > 0 || a.Read < int64(records) {
			b.Fatalf("%+v, %v", a, err)
		}
	}
	b.ReportMetric(float64(testrun.CPU()-began)/float64(b.N*records), "cpu-ns/record")
}
