package capture

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
)

// warmChanges is how many changes a worker captures before it is measured, so that the JVM has compiled its code.
const warmChanges = 400_000

// BenchmarkChanges captures insertions, 100 to a transaction, as JSON without schemas. It reports the CPU time and the peak memory of
// the worker alone. The JVM has all its compilers, and the heap and collector of Kafka's connect-distributed.sh.
func BenchmarkChanges(b *testing.B) { benchmarkBoth(b, debezium(b), benchmarkChanges) }

func benchmarkBoth(b *testing.B, jvm []string, run func(b *testing.B, jvm []string)) {
	b.Run("millrace", func(b *testing.B) { run(b, nil) })
	b.Run("debezium", func(b *testing.B) {
		run(b, append(jvm, "-XX:TieredStopAtLevel=4", "-XX:-UseSerialGC", "-XX:+UseG1GC", "-Xms256m", "-Xmx2g"))
	})
}

func benchmarkChanges(b *testing.B, jvm []string) {
	db, c := newDatabase(b, connect.StartPostgres(b)), startCluster(b)
	db.exec(`CREATE TABLE orders (id bigserial PRIMARY KEY, customer int, region text, amount numeric(10,2), at timestamptz, note text)`)
	w := c.workerIn(jvm)
	w.create("orders", db.settings())
	w.await("orders", "the stream", func() bool { return db.streams(db.name()) })
	w.measure(b, "orders", c.endOf(db.name()+".public.orders"), func(changes int64) {
		db.exec(fmt.Sprintf(`DO $$ BEGIN FOR i IN 1..%d LOOP
			INSERT INTO orders (customer, region, amount, at, note)
				SELECT i + n, 'eu', n * 1.25, clock_timestamp(), md5((i * 100 + n)::text) FROM generate_series(1, 100) n;
			COMMIT; END LOOP; END $$`, changes/100))
	})
}

// measure reports the cost of the changes that write makes. end returns how many records the connector has written.
func (w *worker) measure(b *testing.B, name string, end func() int64, write func(changes int64)) {
	total := int64(0)
	capture := func(changes int64) {
		write(changes)
		for goal := total + changes; total < goal; { // in steps, so that a slow machine exceeds no timeout
			total = min(total+50_000, goal)
			w.await(name, "the records", func() bool { return end() >= total })
		}
	}
	capture(warmChanges)
	before := w.cpuSeconds()
	for b.Loop() {
		capture(300_000)
	}
	b.ReportMetric(float64(total-warmChanges)/(w.cpuSeconds()-before), "changes/CPU-s")
	b.ReportMetric(w.procNumber("status", "VmHWM:", 0)*1024/1e6, "MB")
	b.ReportMetric(w.procNumber("status", "RssFile:", 0)*1024/1e6, "file-MB") // resident pages of the program, at the end
}

// endOf returns a function that asks for the end offset of a topic, which need not exist yet.
func (c *cluster) endOf(topic string) func() int64 {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addr))
	check(c.t, err)
	c.t.Cleanup(client.Close)
	return func() int64 {
		ends, _ := kadm.NewClient(client).ListEndOffsets(c.t.Context(), topic)
		return ends[topic][0].Offset
	}
}

// cpuSeconds adds utime and stime, which count hundredths.
func (w *worker) cpuSeconds() float64 {
	return (w.procNumber("stat", ")", 11) + w.procNumber("stat", ")", 12)) / 100
}

// procNumber returns a field that follows a text in one of Linux's files about the worker's process.
func (w *worker) procNumber(file, after string, field int) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", w.Pid(), file))
	check(w.t, err)
	_, rest, _ := strings.Cut(string(text), after)
	n, err := strconv.ParseFloat(strings.Fields(rest)[field], 64)
	check(w.t, err)
	return n
}
