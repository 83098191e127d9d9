package streams

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

// partitions is how many each topic has.
const partitions = 2

func placed(key string) int32 {
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: []byte(key)}, partitions))
}

// load writes the records to the two topics that begin with from. Several tasks write to one repartition topic, and no cluster
// promises in which order. So that one order is right, a record stays in its partition when it gets the key that its value has;
// and no record of one topic has the time of one in the other.
func load(t *testing.T, client *kgo.Client, from string, records []input, dice *rand.Rand) {
	for i, r := range records {
		place, value := int32(i%partitions), r.value
		if r.key != nil {
			place = placed(string(r.key))
		}
		for v := uint64(0); value != nil && placed(other("", int64(binary.BigEndian.Uint64(value)))) != place; v++ {
			value = binary.BigEndian.AppendUint64(nil, dice.Uint64N(1000))
		}
		at := r.at*2 + int64(r.topic[0]-'a')
		client.Produce(t.Context(), &kgo.Record{Topic: from + r.topic, Partition: place, Key: r.key, Value: value, Timestamp: time.UnixMilli(at)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("writing to %s%s: %v", from, r.topic, err)
			}
		})
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestCluster runs the same topologies as applications of Kafka Streams and of ours, on one node, with the same records, and compares
// the topics that they write: of joins all records, of the rest the last value per key and window.
//
// One topology is left to TestJudge: without a cache, Kafka Streams takes from a group the zero that a new window began with. So is one
// output, whose two inputs meet in an order that no cluster promises.
func TestCluster(t *testing.T) {
	n, seed := number(t, "CLUSTER_RECORDS", 1000), int(testrun.Seed(t))
	t.Logf("CLUSTER_RECORDS=%d", n)
	dice := rand.New(rand.NewPCG(uint64(seed), 4))
	// The records are of 1970.
	broker := node.Start(t, map[string]string{"transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4", "log.retention.ms": "-1"})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	create := func(topics ...string) {
		if _, err := admin.CreateTopics(t.Context(), partitions, 1, nil, topics...); err != nil {
			t.Fatal(err)
		}
	}
	create("mixed-a", "mixed-b", "apart-a", "apart-b")
	records := inputs(dice, n)
	load(t, client, "mixed-", records, dice)
	for i := range records {
		if records[i].topic == "a" {
			records[i].at += 10_000_000
		}
	}
	load(t, client, "apart-", records, dice)

	dir := t.TempDir()
	program := filepath.Join(dir, "Judge.java")
	if err := os.WriteFile(program, judge, 0o644); err != nil {
		t.Fatal(err)
	}
	command := []string{"-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", oracle.ClassPath(t, "streams"), program, "run", broker.Addr, filepath.Join(dir, "java")}
	ctx, cancel := context.WithCancel(t.Context())
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(topologies)), func(name string) bool { return name == "windows grouped again" })
	ended, start, outputs, topics, groups := make(chan error, len(names)), []func(){}, []output{}, []string{}, []string{}
	for i, name := range names {
		id, from, idle := fmt.Sprint(i), "mixed-", time.Duration(0)
		switch name {
		case "stream-table": // the stream that gets new keys comes late, and must find a table that is complete
			from = "apart-"
		case "stream-stream outer": // the stream that is there at once must wait for that which gets new keys
			idle = 10 * time.Second
		}
		define := func(b *streams.Builder) { topologies[name](b, from, "out-go-"+id+"-") }
		top, err := streams.Build(define)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`topic: out-go-\d+-(\w+)`).FindAllStringSubmatch(top.String(), -1) {
			o := output{name + ": " + found[1], "out-go-" + id + "-" + found[1], "out-java-" + id + "-" + found[1]}
			if topics = append(topics, o.ours, o.theirs); o.name != "aggregates: cogrouped" {
				outputs = append(outputs, o)
			}
		}
		groups = append(groups, "go-"+id, "java-"+id)
		command = append(command, name, "java-"+id, from, "out-java-"+id+"-", fmt.Sprint(idle.Milliseconds()))
		start = append(start, func() {
			ended <- streams.Run(ctx, define, streams.Config{ApplicationID: "go-" + id, Brokers: []string{broker.Addr}, StateDir: filepath.Join(dir, "go"), Idle: idle})
		})
	}
	create(topics...)
	for _, run := range start {
		go run()
	}
	process.Start(t, "Kafka Streams", exec.Command("java", command...))
	defer func() {
		cancel()
		for range names {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}()
	consumed(t, admin, groups)
	found := written(t, broker.Addr, topics)
	for _, o := range outputs {
		ours, theirs := results(o, found[o.ours]), results(o, found[o.theirs])
		if len(theirs) == 0 {
			t.Errorf("%s: Kafka Streams wrote nothing", o.name)
		}
		lines, different := maps.Clone(theirs), 0
		maps.Copy(lines, ours)
		for _, line := range slices.Sorted(maps.Keys(lines)) {
			if ours[line] != theirs[line] {
				if different++; different <= 5 {
					t.Errorf("%s: %d times instead of %d: %s", o.name, ours[line], theirs[line], line)
				}
			}
		}
		if different > 5 {
			t.Errorf("%s: %d records differ", o.name, different)
		}
	}
}

// output is a topic of a topology, as each of the two applications names it.
type output struct{ name, ours, theirs string }

// results are the records of a topic that must be the same, with how often each is there.
func results(o output, all []*kgo.Record) map[string]int {
	join := strings.HasPrefix(o.name, "stream-") || strings.HasPrefix(o.name, "table-table: ") && o.name != "table-table: counts"
	lines, last := map[string]int{}, map[string]string{}
	for _, r := range all {
		if r.Key == nil {
			r.Partition = -1 // any will do
		}
		line := fmt.Sprintf("partition %d, %q -> %x", r.Partition, r.Key, r.Value)
		// A foreign-key join takes its time from the side that arrives last, and no cluster promises which. TestJudge compares it.
		if !strings.HasPrefix(o.name, "foreign key") {
			line += fmt.Sprint(", time ", r.Timestamp.UnixMilli())
		}
		if join {
			lines[line]++
		} else if last[string(r.Key)] = line; r.Value == nil {
			delete(last, string(r.Key))
		}
	}
	for _, line := range last {
		lines[line]++
	}
	return lines
}

// consumed waits until the groups have taken every record, also of their repartition topics.
func consumed(t *testing.T, admin *kadm.Client, groups []string) {
	t.Helper()
	began, deadline := time.Now(), time.Now().Add(3*time.Minute)
	for still := 0; still < 5; { // records may be on their way through so many topics
		time.Sleep(400 * time.Millisecond) // groups have no event for others
		lags, err := admin.Lag(t.Context(), slices.Clone(groups)...)
		still++
		var waiting []string
		if err != nil { // the topic of the groups is new
			still, waiting = 0, []string{err.Error()}
		}
		for _, g := range lags.Sorted() {
			if g.Error() != nil || g.State != "Stable" || g.Lag.Total() > 0 {
				still = 0
				waiting = append(waiting, fmt.Sprint(g.Group, " ", g.State, " ", g.Lag.Total(), " ", g.Error()))
			}
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "after %v these groups have records left: %s", time.Since(began), strings.Join(waiting, ", "))
		}
	}
	t.Logf("all records are taken after %v", time.Since(began))
}

// written returns what counts in the topics.
func written(t *testing.T, addr string, topics []string) map[string][]*kgo.Record {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), topics...)
	if err != nil {
		t.Fatal(err)
	}
	left, all := map[string]int64{}, map[string][]*kgo.Record{}
	place := func(topic string, partition int32) string { return fmt.Sprint(topic, " ", partition) }
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[place(o.Topic, o.Partition)] = o.Offset
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			testrun.TimedOut(t, "reading results: %d partitions are left", len(left))
		}
		if err := fetches.Err(); err != nil {
			t.Fatalf("reading results: %v", err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if at := place(r.Topic, r.Partition); r.Offset+1 >= left[at] {
				delete(left, at)
			}
			if !r.Attrs.IsControl() {
				all[r.Topic] = append(all[r.Topic], r)
			}
		})
	}
	return all
}
