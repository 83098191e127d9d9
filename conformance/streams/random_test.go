package streams

import (
	_ "embed"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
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

//go:embed RandomTopologies.java
var randomTopologies []byte

const (
	batchSize        = 25 // topologies in one application, since starting an application costs more than running a topology
	outputPartitions = 3
)

// TestRandomTopologies runs random topologies in package streams and in Kafka Streams, on one node and with the same input. Both must
// refuse the same ones, and write the same results to the same partitions. The generator avoids the intended differences, which
// docs/use/streams.md lists. With TOPOLOGIES it obeys SEED. ONLY=t7,t12 selects some of the topologies.
func TestRandomTopologies(t *testing.T) {
	count, seed := 2*batchSize, uint64(1)
	if os.Getenv("TOPOLOGIES") != "" {
		seed = testrun.Seed(t)
	}
	count = number(t, "TOPOLOGIES", count)
	dir := t.TempDir()
	source := filepath.Join(dir, "RandomTopologies.java")
	if err := os.WriteFile(source, randomTopologies, 0o644); err != nil {
		t.Fatal(err)
	}
	command := exec.Command("java", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", oracle.ClassPath(t, "streams"), source, dir)
	lines, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	java := process.Start(t, "Kafka Streams", command)
	batches := [][]*program{{{term: term{text: "to stream spread.1.keyless.1 spread"}, name: "spread", dice: rand.New(rand.NewPCG(seed, 0))}}}
	var all []*program
	for n := range count {
		all = append(all, generate(fmt.Sprint("t", n), rand.New(rand.NewPCG(seed, uint64(n)))))
	}
	if only := os.Getenv("ONLY"); only != "" {
		batches = nil
		all = slices.DeleteFunc(all, func(p *program) bool { return !slices.Contains(strings.Split(only, ","), p.name) })
		if len(all) == 0 {
			t.Fatalf("ONLY=%s names none of the %d topologies", only, count)
		}
	}
	for _, programs := range slices.AppendSeq(batches, slices.Chunk(all, batchSize)) {
		t.Run(programs[0].name, func(t *testing.T) {
			broker := node.Start(t, map[string]string{"transaction.state.log.num.partitions": "1", "offsets.topic.num.partitions": "1",
				"group.initial.rebalance.delay.ms": "0", "log.durability": "cache"})
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(20*time.Millisecond))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			batch{t, broker.Addr, client, java, lines}.compare(programs)
		})
	}
}

// batch is a node on which both libraries run some programs.
type batch struct {
	*testing.T
	address string
	client  *kgo.Client
	java    *process.Process
	lines   io.Writer
}

// load creates the topics of the programs, and fills their sources. It returns the outputs.
func (b batch) load(programs []*program) (outputs []string) {
	var records []*kgo.Record
	topics := map[int][]string{}
	for _, p := range programs {
		outputs = append(outputs, "go-"+p.name, "java-"+p.name)
		for _, found := range sourceName.FindAllStringSubmatch(p.text, -1) {
			number, _ := strconv.Atoi(found[1])
			partitions, _ := strconv.Atoi(found[3])
			topics[partitions] = append(topics[partitions], found[0])
			records = append(records, p.records(found[0], found[2], number, partitions)...)
		}
	}
	topics[outputPartitions] = append(topics[outputPartitions], outputs...)
	for partitions, names := range topics {
		if _, err := kadm.NewClient(b.client).CreateTopics(b.Context(), int32(partitions), 1, nil, names...); err != nil {
			b.Fatal(err)
		}
	}
	if err := b.client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	return outputs
}

func textOf(programs []*program) string {
	var texts []string
	for _, p := range programs {
		texts = append(texts, p.text)
	}
	return strings.Join(texts, " ")
}

// startGo runs programs until the test ends, and returns the error if the application does not become ready.
func (b batch) startGo(programs []*program) error {
	app := streams.New(interpret(textOf(programs)), streams.Config{ApplicationID: "go", Brokers: []string{b.address}, UpstreamIdle: time.Millisecond,
		Client: []kgo.Opt{kgo.TransactionTimeout(time.Minute), kgo.SessionTimeout(time.Minute)}, Logger: slog.New(slog.DiscardHandler),
		OnError: func(f streams.Failure) streams.Action {
			if string(f.Value) != "bad" {
				b.Errorf("%s: %v", f.Topic, f.Err)
			}
			return streams.Skip
		}})
	ended := make(chan error, 1)
	go func() { ended <- app.Run(b.Context()) }()
	if err := app.WaitReady(b.Context()); err != nil {
		return err
	}
	b.Cleanup(func() {
		if err := <-ended; err != nil {
			b.Error(err)
		}
	})
	return nil
}

// startJava runs programs until the test ends, and returns the application id.
func (b batch) startJava(programs ...*program) string {
	id := "java" + programs[0].name
	fmt.Fprintln(b.lines, id, b.address, textOf(programs))
	b.Cleanup(func() {
		fmt.Fprintln(b.lines, id)
		testrun.Await(b.T, 2*time.Minute, "the end of "+id, func() bool { return strings.Contains(b.java.Output(), "closed "+id+".") })
	})
	return id
}

// verdict waits until Kafka Streams has committed an offset or failed, and returns the failure.
func (b batch) verdict(id string) (failure string) {
	testrun.Await(b.T, 5*time.Minute, "the start of "+id, func() bool {
		time.Sleep(200 * time.Millisecond) // neither a group nor a process has an event for this
		if b.java.Exited() {
			b.Fatal(b.java.Output())
		}
		failure = regexp.MustCompile("failed " + id + ": .*").FindString(b.java.Output())
		committed, _ := kadm.NewClient(b.client).FetchOffsets(b.Context(), id)
		return failure != "" || len(committed) > 0
	})
	return failure
}

func (b batch) compare(programs []*program) {
	// Kafka Streams checks the partitions of a join only in an application that has a repartition topic.
	extra := &program{term: term{text: "to repartition stream extra.1.usual.1 extra"}, name: "extra", dice: programs[0].dice}
	outputs, refused := b.load(append(programs, extra)), map[string]*program{}
	for err := b.startGo(programs); err != nil; err = b.startGo(programs) {
		at := slices.IndexFunc(programs, func(p *program) bool { return strings.Contains(err.Error(), "topics "+p.name+".") })
		if at < 0 {
			b.Fatal(err)
		}
		refused[b.startJava(programs[at], extra)] = programs[at]
		programs = slices.Delete(programs, at, at+1)
	}
	id := b.startJava(programs...)
	for id, p := range refused {
		if failure := b.verdict(id); failure == "" && p.suppressed() && unequalSources(p.term) {
			b.Logf("Kafka Streams does not check the partitions behind Suppress: %s", p.text)
		} else if !strings.Contains(failure, "not co-partitioned") {
			b.Errorf("only package streams refuses the partitions of: %s\n%s", p.text, failure)
		}
	}
	if failure := b.verdict(id); failure != "" {
		b.Fatalf("%s\n%s", failure, textOf(programs))
	}
	consumed(b.T, kadm.NewClient(b.client), []string{"go", id})
	found, compared := written(b.T, b.address, outputs), 0
	for _, p := range programs {
		ours, theirs := p.outcome(found["go-"+p.name]), p.outcome(found["java-"+p.name])
		compared += min(len(theirs), 1)
		if !slices.Equal(ours, theirs) {
			b.Errorf("%s\n%d results instead of %d\nonly ours: %q\nonly theirs: %q", p.text, len(ours), len(theirs), firstMissing(ours, theirs), firstMissing(theirs, ours))
		}
	}
	b.Logf("%d topologies ran, %d had results, and %d were refused", len(programs), compared, len(refused))
	if compared < len(programs)/2 {
		b.Error("too few topologies have results")
	}
}

// outcome returns what must be equal in an output, as sorted lines.
func (p *program) outcome(records []*kgo.Record) (lines []string) {
	last, used := map[string]string{}, map[int32]bool{}
	for _, r := range records {
		if r.Key == nil {
			used[r.Partition] = true
			r.Partition = -1
		}
		line := fmt.Sprintf("%x in %d: %x", r.Key, r.Partition, r.Value)
		switch {
		case p.certainty != sameLastValues:
			lines = append(lines, fmt.Sprint(line, " at ", r.Timestamp.UnixMilli()))
		case r.Value == nil:
			delete(last, string(r.Key))
		default:
			last[string(r.Key)] = line
		}
	}
	if strings.Contains(p.text, ".keyless.") {
		lines = append(lines, fmt.Sprint(len(used), " partitions have records without a key"))
	}
	lines = slices.AppendSeq(lines, maps.Values(last))
	slices.Sort(lines)
	return lines
}

// firstMissing returns some lines that are not among the sorted others.
func firstMissing(lines, others []string) (missing []string) {
	for _, line := range lines {
		if _, found := slices.BinarySearch(others, line); !found && len(missing) < 4 {
			missing = append(missing, line)
		}
	}
	return missing
}
