//go:build linux

package mirror

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var (
	onlyRows = flag.String("rows", "catch-up,hot,offsets,new-topic,promote,thin", "the rows that TestDistance measures")
	scale    = flag.Float64("scale", 1, "the factor for the backlogs of TestDistance")
)

const (
	recordBytes    = 10_000
	thinMegabits   = 10
	thinPartitions = 50

	provenanceMode = "provenance.header.enable=true\nB->A.enabled=true"
	connectorMode  = "replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy"

	// mirrorMakerTuning lets the kernel size the socket buffers, and gives a partition as much of a fetch as Millrace does.
	mirrorMakerTuning = `
plugin.discovery=service_load
A.consumer.receive.buffer.bytes=-1
A.consumer.max.partition.fetch.bytes=25165824
A.consumer.max.poll.records=2000
B.producer.send.buffer.bytes=-1
B.producer.batch.size=500000
B.producer.buffer.memory=268435456`
)

// TestDistance measures two regions that are 100 ms apart, with 1,000 partitions and 200 active groups. It logs each figure in a
// line that contains "result", and fails only without progress.
//
// -run selects the subtests, and -rows the measurements within them. The thin lines need little CPU, so they run in parallel:
//
//	DISTANCE=1 go test ./mirror -run TestDistance -v -parallel 4
//	DISTANCE=1 go test ./mirror -run TestDistance/provenance-beside-source -v -rows hot,promote -scale 0.2
func TestDistance(t *testing.T) {
	testrun.NeedsVariable(t, "DISTANCE")
	millrace := node.Binary(t)
	run := func(name string, rows []string, measure func(*regions)) {
		if !slices.ContainsFunc(rows, selected) {
			return
		}
		t.Run(name, func(t *testing.T) {
			if rows[0] == "thin" {
				t.Parallel()
			}
			if name == "MirrorMaker" && !apart.Inside() {
				t.Setenv("CLASSPATH", oracle.ClassPath(t, "connect"))
			}
			if apart.Run(t) {
				measure(startRegions(t))
			}
		})
	}
	run("link", []string{"catch-up", "hot"}, func(r *regions) {
		create := func() *process.Process {
			r.command(r.b, "link", "create", "a", "--from", r.a.addr, "--topics", ".*", "--groups", ".*", "-b", r.b.addr)
			return r.b.node
		}
		r.throughput(create, selected("catch-up"), selected("hot"))
	})
	run("MirrorMaker", []string{"catch-up"}, func(r *regions) {
		file := r.file(connectorMode + mirrorMakerTuning)
		start := func() *process.Process {
			return r.start(r.b, "java", "-Xmx1g", "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "B")
		}
		r.throughput(start, true, false)
	})
	for _, mode := range []struct{ name, properties string }{{"connector", connectorMode}, {"provenance", provenanceMode}} {
		mirror := func(r *regions, in region) func() *process.Process {
			return func() *process.Process {
				return r.start(in, millrace, "mirror", "run", r.file(mode.properties), "--clusters", "B")
			}
		}
		run(mode.name+"-beside-target", []string{"catch-up", "hot", "offsets", "new-topic", "promote"}, func(r *regions) {
			r.throughput(mirror(r, r.b), selected("catch-up"), selected("hot"))
			r.operate(r.b, mode.properties)
		})
		run(mode.name+"-beside-source", []string{"hot", "offsets", "new-topic", "promote"}, func(r *regions) {
			r.throughput(mirror(r, r.a), false, selected("hot"))
			r.operate(r.a, mode.properties)
		})
		run("thin-"+mode.name, []string{"thin"}, func(r *regions) {
			r.connect(thinMegabits)
			r.throughput(mirror(r, r.b), false, false)
			r.thin(func(bytes int64) {
				r.await("the backlog", func() bool { return r.size(r.b, thinPartitions, "thin") >= bytes })
			})
		})
	}
	run("thin-sink", []string{"thin"}, func(r *regions) { r.thin(r.sink) })
	run("thin-consume", []string{"thin"}, func(r *regions) {
		r.thin(func(bytes int64) {
			offsets := r.command(r.b, "consume", "thin", "--registry", "off", "--format", `%o\n`, "-b", r.a.addr)
			if got := int64(strings.Count(offsets, "\n")); got != bytes/recordBytes {
				r.Errorf("consume printed %d records, want %d", got, bytes/recordBytes)
			}
		})
	})
}

func selected(row string) bool { return slices.Contains(strings.Split(*onlyRows, ","), row) }

func (r *regions) result(row, format string, args ...any) {
	r.Helper()
	r.Logf("result %s %s: %s", strings.TrimPrefix(r.Name(), "TestDistance/"), row, fmt.Sprintf(format, args...))
}

// records returns the number of records in a backlog of so many megabytes at the full scale.
func records(megabytes float64) int { return int(megabytes * *scale * 1e6 / recordBytes) }

// throughput starts a link or a mirror, and waits until it has copied the 1,000 partitions. With catchUp they have a backlog.
// With hot, one partition then gets a backlog. start returns the process that copies, whose peak memory is reported.
func (r *regions) throughput(start func() *process.Process, catchUp, hot bool) {
	topics := loadTopics()
	if catchUp {
		for _, topic := range topics {
			r.write(topic, loadPartitions, records(6), recordBytes)
		}
	}
	var stream float64
	if catchUp || hot {
		stream = r.stream()
	}
	began := time.Now()
	copier := start()
	rate := r.copyRate(loadPartitions, topics...)
	if catchUp {
		r.result("catch-up", "%.1f MB/s, %.2f of a TCP stream's %.1f MB/s; %.0f s since the start; peak memory %d MiB",
			rate, rate/stream, stream, time.Since(began).Seconds(), copier.PeakMemory()>>20)
	}
	if hot {
		r.write("hot", 1, records(300), recordBytes)
		rate = r.copyRate(1, "hot")
		r.result("hot", "%.1f MB/s, %.2f of a TCP stream's %.1f MB/s; peak memory %d MiB", rate, rate/stream, stream, copier.PeakMemory()>>20)
	}
}

// copyRate waits until B has caught up in some topics, and returns the MB/s after the first quarter.
func (r *regions) copyRate(partitions int, topics ...string) float64 {
	total := r.size(r.a, partitions, topics...)
	ends, err := r.a.admin.ListEndOffsets(r.Context(), topics...)
	r.must(err)
	var first int64
	r.await("the first quarter", func() bool {
		first = r.size(r.b, partitions, topics...)
		return first >= total/4
	})
	took := r.await("the backlog", func() bool { return r.reached(ends) })
	return float64(r.size(r.b, partitions, topics...)-first) / 1e6 / took.Seconds()
}

// thin writes a backlog, and measures how long receive takes on a thin line. That includes the start of its process.
func (r *regions) thin(receive func(bytes int64)) {
	r.connect(thinMegabits)
	bytes := int64(records(50)) * recordBytes
	began := time.Now()
	r.write("thin", thinPartitions, records(50), recordBytes)
	receive(bytes)
	megabits := float64(bytes) * 8 / 1e6 / time.Since(began).Seconds()
	r.result("thin", "%.1f Mbit/s, %.2f of the line", megabits, megabits/thinMegabits)
}

// sink runs a sink connector in B, until it has written the backlog to a file.
func (r *regions) sink(backlog int64) {
	output := r.save("")
	r.start(r.b, node.Binary(r), "connect-standalone",
		r.save(fmt.Sprintf("bootstrap.servers=%s\nkey.converter=StringConverter\nvalue.converter=StringConverter\noffset.storage.file.filename=%s/offsets\n",
			r.a.addr, r.TempDir())),
		r.save("name=sink\nconnector.class=FileStreamSink\ntopics=thin\nfile="+output))
	file, err := os.Open(output)
	r.must(err)
	defer file.Close()
	var lines int64
	r.await("the backlog", func() bool {
		more, err := io.ReadAll(file)
		r.must(err)
		lines += int64(bytes.Count(more, []byte("\n")))
		return lines >= backlog/recordBytes
	})
}

// operate measures a running mirror, and ends with a promotion from the region in which it runs.
func (r *regions) operate(in region, mode string) {
	if !slices.ContainsFunc([]string{"offsets", "new-topic", "promote"}, selected) {
		return
	}
	if mode == provenanceMode { // a group's offset in B passes only records that the flow back has seen
		other := r.a
		if in == r.a {
			other = r.b
		}
		r.start(other, node.Binary(r), "mirror", "run", r.file(mode), "--clusters", "A")
	}
	if selected("offsets") {
		r.offsetAge()
	}
	if selected("new-topic") {
		r.addTopic()
	}
	if selected("promote") {
		r.groups.stop()
		r.must(r.groups.commit())
		began := time.Now()
		r.command(in, "mirror", "promote", r.file(mode), "B")
		r.result("promote", "%.0f s", time.Since(began).Seconds())
		if age, behind := r.groups.age(); behind {
			r.Errorf("after the promotion, B lacks a commit that is %s old", age)
		}
	}
}

// offsetAge watches the groups for two intervals, once B has the commits that were made during the catch-up. Those had to wait
// for their records.
func (r *regions) offsetAge() {
	began := time.Now()
	r.await("the first offsets", func() bool {
		age, _ := r.groups.age()
		return age < time.Since(began)
	})
	var oldest time.Duration
	for end := time.Now().Add(21 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		age, _ := r.groups.age()
		oldest = max(oldest, age)
	}
	r.result("offsets", "the oldest commit that was not synchronized was %.0f s old, with an interval of 10 s", oldest.Seconds())
}

// addTopic sends single records through another topic until a new topic has arrived.
func (r *regions) addTopic() {
	var pause time.Duration
	r.create("new", 1)
	r.write("new", 1, 1, 1)
	r.await("the new topic", func() bool {
		arrived := r.stableOffset("new") > 0 // before the last record, which then sees the end of a pause
		before := r.stableOffset("t0")
		r.must(r.a.client.ProduceSync(r.Context(), &kgo.Record{Topic: "t0"}).FirstErr())
		pause = max(pause, r.await("a record", func() bool { return r.stableOffset("t0") > before }))
		return arrived
	})
	r.result("new-topic", "a record of another topic waited at most %.1f s", pause.Seconds())
}
