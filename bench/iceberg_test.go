package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/node"
)

// BenchmarkIceberg has our sink and Apache's write the same plain JSON to a table in a directory, with the same settings. Each gets
// ICEBERG_ROWS rows to warm up, and then as many that are measured.
func BenchmarkIceberg(b *testing.B) {
	rows, n := bound(b, "ICEBERG_ROWS", 300_000), node.Start(b, nil)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	check(b, err)
	defer client.Close()
	plugins := b.TempDir()
	check(b, os.Symlink(files.ApacheIcebergSink(b), filepath.Join(plugins, "iceberg")))
	var speed, memory [2]float64
	for i, name := range []string{"millrace", "apache"} {
		_, err := kadm.NewClient(client).CreateTopics(b.Context(), 1, 1, nil, name, "control-iceberg")
		check(b, err)
		var properties []string
		if name == "apache" {
			properties = []string{"plugin.path=" + plugins, "plugin.discovery=hybrid_warn"}
		}
		w, lake := startWorker(b, name == "apache", n, name, properties...), b.TempDir()
		w.configure(name, map[string]string{
			"connector.class": "org.apache.iceberg.connect.IcebergSinkConnector", "topics": name, "iceberg.tables": "db.orders",
			"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
			"iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": "file://" + lake, "iceberg.tables.auto-create-enabled": "true",
			"iceberg.control.commit.interval-ms": "5000",
		})
		for round := range 2 {
			before := cpuSeconds(b, w.Pid())
			produceOrders(b, client, name, round*rows, rows)
			table := filepath.Join(lake, "db", "orders")
			for deadline := time.Now().Add(20 * time.Minute); tableRows(table) != (round+1)*rows; time.Sleep(200 * time.Millisecond) {
				if _, status := w.call("GET", "/connectors/"+name+"/status", nil); time.Now().After(deadline) || strings.Contains(string(status), "FAILED") {
					b.Fatalf("the table of %s is incomplete: %s\n%s", name, status, w.Output())
				}
			}
			speed[i] = float64(rows) / (cpuSeconds(b, w.Pid()) - before)
		}
		memory[i] = peak(b, w.Pid())
		b.ReportMetric(speed[i], name+"-rows/cpu-s")
		b.ReportMetric(memory[i]/1e6, name+"-MB")
		w.Kill()
	}
	b.ReportMetric(speed[0]/speed[1], "speed-ratio")
	b.ReportMetric(memory[0]/memory[1], "memory-ratio")
}

func produceOrders(b *testing.B, client *kgo.Client, topic string, first, count int) {
	dice := rand.New(rand.NewPCG(1, uint64(first)))
	var sent kgo.FirstErrPromise
	for id := first; id < first+count; id++ {
		value := fmt.Appendf(nil, `{"id":%d,"customer":"customer-%d","status":%q,"quantity":%d,"price":%d.%02d,"gift":%t,`+
			`"at":%q,"address":{"town":"town-%d","zip":%d}}`,
			id, dice.IntN(1e5), []string{"open", "paid", "sent"}[dice.IntN(3)], dice.IntN(9), dice.IntN(500), dice.IntN(100), dice.IntN(9) == 0,
			time.Unix(1781517600+int64(id), 0).UTC().Format(time.RFC3339), dice.IntN(500), dice.IntN(1e5))
		client.Produce(b.Context(), &kgo.Record{Topic: topic, Value: value}, sent.Promise())
	}
	check(b, sent.Err())
}

// tableRows returns the rows of the last snapshot of a table without a catalog, and 0 while it cannot be read.
func tableRows(dir string) int {
	version, _ := os.ReadFile(filepath.Join(dir, "metadata", "version-hint.text"))
	text, _ := os.ReadFile(filepath.Join(dir, "metadata", "v"+strings.TrimSpace(string(version))+".metadata.json"))
	var table struct {
		Snapshots []struct{ Summary map[string]string }
	}
	if json.Unmarshal(text, &table) != nil || len(table.Snapshots) == 0 {
		return 0
	}
	rows, _ := strconv.Atoi(table.Snapshots[len(table.Snapshots)-1].Summary["total-records"])
	return rows
}
