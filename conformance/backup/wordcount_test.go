package backup_test

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

const (
	linePartitions = 3
	// Each partition of the input ends with a line of so many words, which reach all partitions of the later topics.
	lastWords, lastPrefix = 20, "last-"
)

// wordCount is a JVM that runs instances of Kafka Streams with exactly_once_v2, on any clusters. They count the words of the topic
// lines into count.words, through a repartition topic and a store with a changelog.
//
// A line has a word of its own, which shows a lost or doubled record, and a frequent word, which shows a wrong store.
type wordCount struct {
	jvm          *process.Process
	commands     io.Writer
	acknowledged sync.Map // the time, by a line's own word
	stopFeed     func()
}

// startWordCount starts the instance "source", and writes a line at an interval. The instance commits at the same interval.
func startWordCount(t *testing.T, address string, interval time.Duration, settings ...string) *wordCount {
	for _, topic := range []string{"lines", "count.words"} {
		millrace(t, "", fmt.Sprintf("topic create %s --partitions %d -b %s", topic, linePartitions, address))
	}
	cmd := exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", oracle.ClassPath(t, "streams"),
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "../streamsgroups/App.java", address, t.TempDir())
	w := &wordCount{commands: must(cmd.StdinPipe())}
	w.jvm = process.Start(t, "Kafka Streams", cmd)
	w.start(t, "source", strings.Join(append(settings, fmt.Sprint("commit.interval.ms=", interval.Milliseconds())), " "))

	client, n := must(kgo.NewClient(plain(address).with(kgo.DefaultProduceTopic("lines"))...)), 0
	t.Cleanup(client.Close)
	stop := every(t, interval, func(context.Context) {
		n++
		own := strconv.Itoa(n)
		client.Produce(t.Context(), kgo.KeyStringRecord(own, fmt.Sprint(own, " frequent-", n%7)), func(_ *kgo.Record, err error) {
			if err == nil {
				w.acknowledged.Store(own, time.Now())
			}
		})
	})
	w.stopFeed = func() {
		stop()
		check(client.Flush(t.Context()))
	}
	return w
}

// start starts an instance with an empty state directory.
func (w *wordCount) start(t *testing.T, instance, setting string) {
	w.run(t, instance, "count words "+setting)
}

// run is start for any application: its id, its topology and its settings.
func (w *wordCount) run(t *testing.T, instance, application string) {
	must(fmt.Fprintln(w.commands, "start", instance, application))
	w.jvm.AwaitOutput(t, instance+" state RUNNING", patience)
}

func (w *wordCount) stop(t *testing.T, instance string) {
	must(fmt.Fprintln(w.commands, "stop", instance))
	w.jvm.AwaitOutput(t, instance+" closed", patience)
}

// finish lets an instance process all its input, stops it, and holds the output to the promise of a kind of point.
// The input must have every line that was acknowledged before a time.
func (w *wordCount) finish(t *testing.T, instance, address string, kind format.Kind, since time.Time) {
	defer w.stop(t, instance)
	plain(address).writeLastLines(t)
	in, out, count := map[string]int{}, map[string]int{}, map[string]int{}
	var missing, lost, doubled, miscounted int
	plain(address).readWords(t, "lines", func(r *kgo.Record) []byte { return r.Value }, func(word string, _ *kgo.Record) { in[word]++ })
	plain(address).readWords(t, "count.words", func(r *kgo.Record) []byte { return r.Key }, func(word string, r *kgo.Record) {
		out[word], count[word] = out[word]+1, must(strconv.Atoi(string(r.Value)))
		if count[word] != out[word] || in[word] == 0 {
			miscounted++
		}
	})
	for word, at := range w.acknowledged.Range {
		if at.(time.Time).Before(since) && in[word.(string)] != 1 {
			missing++
		}
	}
	for word, n := range in {
		lost, doubled = lost+max(n-out[word], n-count[word], 0), doubled+max(out[word]-n, 0)
	}
	t.Logf("%d different words; %d missing in the input, %d lost, %d doubled, %d miscounted", len(in), missing, lost, doubled, miscounted)
	if missing+lost > 0 || kind == format.Exact && doubled+miscounted > 0 {
		t.Errorf("the output of %s is not %s", instance, kind)
	}
}

func (c connection) writeLastLines(t *testing.T) {
	client := must(kgo.NewClient(c.with(kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	defer client.Close()
	for p := range int32(linePartitions) {
		line := &kgo.Record{Topic: "lines", Partition: p}
		for i := range lastWords {
			line.Value = fmt.Appendf(line.Value, "%s%d-%d ", lastPrefix, p, i)
		}
		check(client.ProduceSync(t.Context(), line).FirstErr())
	}
}

// readWords passes on the words in a field of a topic's committed records, until it has seen those of the last lines.
func (c connection) readWords(t *testing.T, topic string, field func(*kgo.Record) []byte, use func(string, *kgo.Record)) {
	client := must(kgo.NewClient(c.with(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for left := linePartitions * lastWords; left > 0; {
		if ctx.Err() != nil {
			t.Fatalf("%s lacks %d of the last words", topic, left)
		}
		for r := range client.PollFetches(ctx).RecordsAll() {
			for word := range strings.FieldsSeq(string(field(r))) {
				use(word, r)
				if strings.HasPrefix(word, lastPrefix) {
					left--
				}
			}
		}
	}
}
