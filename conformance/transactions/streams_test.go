package transactions

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestStreamsWordCount runs the word count of Kafka Streams with exactly_once_v2, and kills it and the node meanwhile: of
// each word every count is written once, in order.
func TestStreamsWordCount(t *testing.T) {
	lines, seed := number(t, "TXN_LINES", 300), int(testrun.Seed(t))
	t.Logf("TXN_LINES=%d", lines)
	dice := rand.New(rand.NewPCG(uint64(seed), 5))
	n := node.StartNodes(t, map[string]string{"transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000"})
	client := connect(t, n.Addr)
	createTopics(t, client, 2, "streams-plaintext-input", "streams-wordcount-output")
	dir := t.TempDir()
	properties := filepath.Join(dir, "streams.properties")
	settings := fmt.Sprintf("bootstrap.servers=%s\nprocessing.guarantee=exactly_once_v2\ncommit.interval.ms=100\nstate.dir=%s\nsession.timeout.ms=6000\nheartbeat.interval.ms=1000\nproducer.transaction.timeout.ms=10000\n", n.Addr, filepath.Join(dir, "state"))
	if err := os.WriteFile(properties, []byte(settings), 0o644); err != nil {
		t.Fatal(err)
	}
	start := func() *process.Process {
		return process.Start(t, "the word count", exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
			"-cp", oracle.ClassPath(t, "streams"), "org.apache.kafka.streams.examples.wordcount.WordCountDemo", properties))
	}
	count := start()
	words := strings.Fields("a mill race carries water to the wheel and the wheel turns the mill")
	wanted, total := map[string]int64{}, 0
	for i := range lines {
		var line []string
		for range 1 + dice.IntN(5) {
			word := words[dice.IntN(len(words))]
			line = append(line, word)
			wanted[word]++
			total++
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "streams-plaintext-input", Value: []byte(strings.Join(line, " "))}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		switch i {
		case lines / 3:
			awaitCounts(t, n.Addr, 1, nil)
			count.Kill()
			count = start()
		case 2 * lines / 3:
			n.Kill()
			n.Restart(t)
		}
		time.Sleep(10 * time.Millisecond) // the pace of the input
	}
	last := awaitCounts(t, n.Addr, total, func() {
		if count.Exited() {
			count = start()
		}
	})
	for word, want := range wanted {
		if last[word] != want {
			t.Errorf("%q was counted %d times of %d", word, last[word], want)
		}
	}
	n.Verify(t)
}

// awaitCounts reads committed counts until there are enough, and looks whether more come then. Those of each word must rise by one.
func awaitCounts(t *testing.T, addr string, enough int, meanwhile func()) map[string]int64 {
	t.Helper()
	client := connect(t, addr, kgo.ConsumeTopics("streams-wordcount-output"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	last, total := map[string]int64{}, 0
	deadline := time.Now().Add(patience)
	for time.Now().Before(deadline) {
		if meanwhile != nil {
			meanwhile()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			word, n := string(r.Key), int64(binary.BigEndian.Uint64(r.Value))
			if n != last[word]+1 {
				t.Errorf("%q was counted to %d after %d", word, n, last[word])
			}
			last[word] = n
			total++
		})
		cancel()
		if total >= enough {
			if meanwhile == nil {
				return last
			}
			if time.Until(deadline) > 4*time.Second {
				deadline = time.Now().Add(4 * time.Second)
			}
		}
	}
	if total < enough {
		t.Errorf("%d counts of %d came", total, enough)
	}
	return last
}
