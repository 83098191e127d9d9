package streams

import (
	"bufio"
	"bytes"
	_ "embed"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

//go:embed Judge.java
var judge []byte

func number(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s=%s is not a number", name, text)
	}
	return n
}

type input struct {
	topic      string
	key, value []byte
	at         int64
}

// inputs are records of few keys on two topics, with late ones, equal times, tombstones and missing keys.
func inputs(dice *rand.Rand, n int) []input {
	all, now := make([]input, n), int64(0)
	for i := range all {
		if dice.IntN(4) > 0 {
			now += dice.Int64N(400)
		}
		r := input{topic: string(rune('a' + dice.IntN(2))), at: now, key: fmt.Append(nil, "k", dice.IntN(16)), value: binary.BigEndian.AppendUint64(nil, dice.Uint64N(1000))}
		if dice.IntN(6) == 0 {
			r.at = max(0, now-dice.Int64N(20_000))
		}
		if dice.IntN(100) == 0 {
			r.at = max(0, now-dice.Int64N(300_000))
		}
		if dice.IntN(12) == 0 {
			r.value = nil
		}
		if dice.IntN(50) == 0 {
			r.key = nil
		}
		all[i] = r
	}
	return all
}

func sized(dst, b []byte) []byte {
	if b == nil {
		return binary.BigEndian.AppendUint32(dst, 1<<32-1)
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
}

// reader reads what Judge.java prints; the first error stays.
type reader struct {
	*bufio.Reader
	err error
}

func (r *reader) number(size int) int64 {
	var b [8]byte
	if r.err == nil {
		_, r.err = io.ReadFull(r, b[8-size:])
	}
	if size == 4 {
		return int64(int32(binary.BigEndian.Uint32(b[4:])))
	}
	return int64(binary.BigEndian.Uint64(b[:]))
}

func (r *reader) bytes() []byte {
	size := r.number(4)
	if size < 0 || r.err != nil {
		return nil
	}
	b := make([]byte, size)
	_, r.err = io.ReadFull(r, b)
	return b
}

// next returns what was written after one input, by topic.
func (r *reader) next() (map[string][]streams.Output, error) {
	out := map[string][]streams.Output{}
	for {
		topic := r.bytes()
		if topic == nil || r.err != nil {
			return out, r.err
		}
		o := streams.Output{Time: r.number(8), Key: r.bytes(), Value: r.bytes()}
		for range r.number(4) {
			o.Headers = append(o.Headers, streams.Header{Key: string(r.bytes()), Value: r.bytes()})
		}
		name := strings.TrimPrefix(string(topic), "app-")
		out[name] = append(out[name], o)
	}
}

func show(all []streams.Output) string {
	var lines []string
	for _, o := range all {
		lines = append(lines, fmt.Sprintf("%d %q -> %x %q", o.Time, o.Key, o.Value, o.Headers))
	}
	return strings.Join(lines, "\n")
}

// comparable makes two lists equal where Kafka Streams leaves something open: the changelog of a suppression has the
// keys of a commit in the order of a hash map, and the producer's time.
func comparable(topic string, all []streams.Output) []streams.Output {
	if strings.Contains(topic, "SUPPRESS") {
		for i := range all {
			all[i].Time = -1
		}
		slices.SortFunc(all, func(a, b streams.Output) int { return bytes.Compare(a.Key, b.Key) })
	}
	return all
}

// TestJudge gives the same records to Kafka Streams' TopologyTestDriver and to ours. After each record both must have
// written the same to every topic: outputs, changelogs and repartition topics.
func TestJudge(t *testing.T) {
	n, seed := number(t, "JUDGE_RECORDS", 1500), int(testrun.Seed(t))
	t.Logf("JUDGE_RECORDS=%d", n)
	dir := t.TempDir()
	program, file := filepath.Join(dir, "Judge.java"), filepath.Join(dir, "records")
	records := inputs(rand.New(rand.NewPCG(uint64(seed), 1)), n)
	var text []byte
	for _, r := range records {
		text = binary.BigEndian.AppendUint64(append(text, r.topic[0]), uint64(r.at))
		text = sized(sized(text, r.key), r.value)
	}
	for name, content := range map[string][]byte{program: judge, file: text} {
		if err := os.WriteFile(name, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var names []string
	for name := range topologies {
		names = append(names, name)
	}
	slices.Sort(names)
	java := exec.CommandContext(t.Context(), "java", append([]string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", oracle.ClassPath(t, "streams"), program, file, filepath.Join(dir, "state")}, names...)...)
	var problems bytes.Buffer
	java.Stderr = &problems
	pipe, err := java.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := java.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		java.Process.Kill()
		java.Wait()
		if t.Failed() {
			t.Logf("Java printed:\n%s", problems.String())
		}
	}()
	theirs := &reader{Reader: bufio.NewReaderSize(pipe, 1<<16)}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			compare(t, func(b *streams.Builder) { topologies[name](b, "", "") }, records, theirs)
		})
	}
}

// compare feeds the records to our driver, and reads what Kafka Streams made of them.
func compare(t *testing.T, define func(*streams.Builder), records []input, theirs *reader) {
	ours, err := streams.NewDriver(define)
	if err != nil {
		t.Fatal(err)
	}
	read, compared := map[string]int{"a": 0, "b": 0}, 0
	for i, r := range records {
		want, err := theirs.next()
		if err != nil {
			t.Fatalf("record %d: Kafka Streams ended: %v", i, err)
		}
		if t.Failed() {
			continue // the next topology begins behind the last record
		}
		if err := ours.Put(r.topic, r.key, r.value, r.at); err != nil {
			t.Errorf("record %d: %v", i, err)
			continue
		}
		got := map[string][]streams.Output{}
		for _, topic := range ours.Topics() {
			if topic == "a" || topic == "b" {
				continue
			}
			if fresh := ours.Read(topic, read[topic]); len(fresh) > 0 {
				got[topic], read[topic] = fresh, read[topic]+len(fresh)
			}
		}
		for topic := range want {
			if got[topic] == nil {
				got[topic] = nil
			}
		}
		for topic := range got {
			w, g := show(comparable(topic, want[topic])), show(comparable(topic, got[topic]))
			if compared += len(want[topic]); w != g {
				t.Errorf("record %d: %s %d %q -> %x: topic %s has\n%s\nwant\n%s", i, r.topic, r.at, r.key, r.value, topic, g, w)
			}
		}
	}
	if compared < len(records)/10 && !t.Failed() {
		t.Errorf("only %d records were compared", compared)
	}
}
