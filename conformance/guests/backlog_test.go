//go:build linux

package guests

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	topic = "events"
	// partitions is so high that Kafka's default fetch sizes let a single response hold the larger backlog.
	partitions  = 40
	recordBytes = 4000
	maxPeak     = 512 << 20
	timeout     = 5 * time.Minute
)

func TestEveryReaderStaysWithinBounds(t *testing.T) {
	testrun.NeedsLong(t)
	t.Setenv("GOMEMLIMIT", "off") // neither the variable nor a container may help
	t.Setenv("GOGC", "")
	for _, megabytes := range []int{100, 1000} {
		t.Run(fmt.Sprintf("%dMB", megabytes), func(t *testing.T) {
			source, records := node.Start(t, nil).Addr, megabytes*1_000_000/recordBytes
			(&scene{T: t, source: source, records: records}).fill()
			for _, reader := range readers {
				t.Run(reader.name, func(t *testing.T) {
					s := &scene{T: t, source: source, records: records, group: strings.ReplaceAll(reader.name, " ", "-")}
					reader.read(s)
					t.Logf("peak: %d MiB", s.peak>>20)
					if s.peak == 0 || s.peak > maxPeak {
						t.Errorf("the peak memory is %d MiB", s.peak>>20)
					}
				})
			}
		})
	}
}

// scene is the run of one reader.
type scene struct {
	*testing.T
	source  string // the address of the cluster with the backlog
	records int
	group   string // a name that no other reader uses
	peak    int64
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) client(address string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.MetadataMinAge(10*time.Millisecond))...)
	s.must(err)
	s.Cleanup(client.Close)
	return client
}

// fill writes the backlog, and checks its ratio of compression.
func (s *scene) fill() {
	var stored batchBytes
	producer := s.client(s.source, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithHooks(&stored))
	_, err := kadm.NewClient(producer).CreateTopic(s.Context(), partitions, 1, nil, topic)
	s.must(err)
	batch := make([]*kgo.Record, 125)
	for n := range s.records / len(batch) {
		for i := range batch {
			id := ""
			for range 7 {
				id += rand.Text()
			}
			value := fmt.Appendf(nil, `{"id":"%s","text":"%s"}`, id, strings.Repeat("x", recordBytes-len(id)-19))
			batch[i] = &kgo.Record{Topic: topic, Partition: int32(n % partitions), Value: value}
		}
		s.must(producer.ProduceSync(s.Context(), batch...).FirstErr())
	}
	if ratio := int64(s.records) * recordBytes / stored.Load(); ratio < 27 || ratio > 33 {
		s.Fatalf("the backlog is compressed %d to 1", ratio)
	}
}

func (s *scene) save(format string, args ...any) string {
	file := filepath.Join(s.TempDir(), "file.properties")
	s.must(os.WriteFile(file, fmt.Appendf(nil, format, args...), 0o600))
	return file
}

// start runs millrace, and discards its standard output.
func (s *scene) start(args ...string) *process.Process {
	return process.Start(s, args[0], exec.Command("sh", append([]string{"-c", `exec "$0" "$@" >/dev/null`, node.Binary(s)}, args...)...))
}

// watch notes the peak memory of a process until done reports true.
func (s *scene) watch(p *process.Process, done func() bool) {
	s.Helper()
	testrun.Await(s, timeout, "the end of the backlog", func() bool {
		exited := p.Exited()
		finished := done()
		s.peak = max(s.peak, p.PeakMemory())
		if exited && !finished {
			s.Fatalf("%s has exited", p.Name)
		}
		return finished
	})
}

// finish watches a process that exits with 0 once it has read the backlog.
func (s *scene) finish(p *process.Process) {
	s.Helper()
	s.watch(p, p.Exited)
	s.must(p.Await(s, timeout))
}

// hasAll returns a condition: a topic has as many offsets as the backlog.
func (s *scene) hasAll(address, name string) func() bool {
	admin := kadm.NewClient(s.client(address))
	return func() bool {
		ends, _ := admin.ListEndOffsets(s.Context(), name) // the topic may not exist yet
		total := 0
		ends.Each(func(end kadm.ListedOffset) { total += int(end.Offset) })
		return total >= s.records
	}
}

// committedAll returns a condition: a group has committed the whole backlog.
func (s *scene) committedAll(group string) func() bool {
	admin := kadm.NewClient(s.client(s.source))
	return func() bool {
		offsets, _ := admin.FetchOffsets(s.Context(), group) // the group may not exist yet
		total := 0
		offsets.Each(func(o kadm.OffsetResponse) { total += int(o.At) })
		return total == s.records
	}
}
