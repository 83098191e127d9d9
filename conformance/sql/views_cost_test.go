package sql

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

func avroText(b []byte, text string) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

// loadEvents writes an Avro change event with Debezium's envelope for each of some rows. row appends the columns behind the id.
func loadEvents(b *testing.B, m mill, topic, columns string, rows int, row func(dst []byte, id int) []byte) {
	var source []string
	var rest []byte // the source and the fields behind it
	for _, name := range strings.Fields("version connector name snapshot db sequence schema table") {
		source, rest = append(source, fmt.Sprintf(`{"name":%q,"type":"string"}`, name)), avroText(rest, "postgresql")
	}
	for _, name := range strings.Fields("ts_ms ts_us ts_ns txId lsn") {
		source, rest = append(source, fmt.Sprintf(`{"name":%q,"type":"long"}`, name)), binary.AppendVarint(rest, time.Now().UnixMicro())
	}
	rest = binary.AppendVarint(avroText(rest, "c"), time.Now().UnixMilli())
	registry := must(sr.NewClient(sr.URLs("http://" + m.registry)))(b)
	prefix := func(subject, schema string) []byte {
		return binary.BigEndian.AppendUint32([]byte{0}, uint32(must(registry.CreateSchema(b.Context(), subject, sr.Schema{Schema: schema}))(b).ID))
	}
	const id = `{"name":"id","type":"long"}`
	keyPrefix := prefix(topic+"-key", `{"type":"record","name":"Key","fields":[`+id+`]}`)
	valuePrefix := prefix(topic+"-value", fmt.Sprintf(`{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[%s,%s]}]}, {"name":"after","type":["null","Value"]},
		{"name":"source","type":{"type":"record","name":"Source","fields":[%s]}}, {"name":"op","type":"string"}, {"name":"ts_ms","type":"long"}]}`,
		id, columns, strings.Join(source, ",")))
	client := m.client(b, kgo.ProducerLinger(20*time.Millisecond))
	must(kadm.NewClient(client).CreateTopic(b.Context(), 1, 1, map[string]*string{"durability": new("cache")}, topic))(b)
	for i := range rows {
		key := binary.AppendVarint(append([]byte{}, keyPrefix...), int64(i))
		value := append(append(make([]byte, 0, 200), valuePrefix...), 0, 2) // no before, and an after
		value = append(row(binary.AppendVarint(value, int64(i)), i), rest...)
		client.Produce(b.Context(), &kgo.Record{Topic: topic, Key: key, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	must(0, client.Flush(b.Context()))(b)
}

// cpuSeconds returns the user and the system time of a process, which Linux counts in hundredths.
func cpuSeconds(b *testing.B, pid int) float64 {
	_, stat, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))(b)), ") ")
	fields := strings.Fields(stat)
	return float64(must(strconv.Atoi(fields[11]))(b)+must(strconv.Atoi(fields[12]))(b)) / 100
}

// BenchmarkViewRefresh measures a worker during the first refresh of a view over a million orders, or over SQL_RECORDS. The view Join
// has 8 rows, and Rows has one for each order.
//
//	go test ./sql -run '^$' -bench ViewRefresh -benchtime 1x
func BenchmarkViewRefresh(b *testing.B) {
	const customers = 10_000
	m, orders := up(b), setting(b, "SQL_RECORDS", 1_000_000)
	loadEvents(b, m, "customers", `{"name":"name","type":"string"},{"name":"region","type":"string"}`, customers, func(dst []byte, id int) []byte {
		return avroText(avroText(dst, fmt.Sprint("customer ", id)), fmt.Sprint("region ", id%8))
	})
	loadEvents(b, m, "orders", `{"name":"customer_id","type":"long"},{"name":"status","type":"string"},
		{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},
		{"name":"created","type":{"type":"long","logicalType":"timestamp-micros"}}`, orders, func(dst []byte, id int) []byte {
		dst = avroText(binary.AppendVarint(dst, int64(id%customers)), []string{"paid", "paid", "new"}[id%3])
		return binary.AppendVarint(binary.BigEndian.AppendUint16(append(dst, 4), uint16(200+id%9973)), 1_767_000_000_000_000+int64(id))
	})
	for _, c := range []struct{ name, spec string }{
		{"Join", `key: [region], columns: {region: text, total: "numeric(18,2)"}, query: "select c.region, sum(o.amount) as total
			from captured(orders) o join captured(customers) c on c.id = o.customer_id where o.status = 'paid' group by 1"`},
		{"Rows", `key: [id], columns: {id: bigint, amount: "numeric(18,2)"}, query: "select id, amount from captured(orders)"`},
	} {
		b.Run(c.name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				name := fmt.Sprint(c.name, i)
				w := m.newWorker(b, "workers-"+name, fmt.Sprint("memory.budget.bytes=", 1<<30))
				m.run(b, w, fmt.Sprintf("{apiVersion: millrace.io/v1, kind: MaterializedView, metadata: {name: %s}, "+
					"spec: {every: 1h, format: avro, %s}}", name, c.spec), "apply", "-f", "-")
				var s view.Status
				for ; s.Refresh == nil; time.Sleep(2 * time.Second) {
					must(0, json.Unmarshal([]byte(m.run(b, w, "", "view", "status", name, "-o", "json")), &s))(b)
					if s.State == "blocked" || s.State == "failed" {
						b.Fatal(s.Problems)
					}
				}
				b.ReportMetric(cpuSeconds(b, w.Pid()), "cpu-s")
				b.ReportMetric(float64(s.Refresh.TookMs)/1000, "query-s")
				b.ReportMetric(float64(s.Refresh.Memory>>20), "reserved-MiB")
				b.ReportMetric(float64(w.PeakMemory()>>20), "resident-MiB")
				w.Kill()
			}
		})
	}
}
