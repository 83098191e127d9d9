package main

import (
	"bufio"
	"bytes"
	"context"
	_ "embed"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"io"
	"iter"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/pprof"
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
	"github.com/millrace-io/millrace/streams"
)

//go:embed Streams.java
var kafkaStreams []byte

// Settings of both applications, ours and that of Kafka Streams.
const (
	commitEvery   = 100 * time.Millisecond
	cacheBytes    = 10 << 20
	streamThreads = 1
)

// window is how far apart two records of the join may be; Streams.java has the same.
const window = time.Minute

var streamsTopologies = map[string]func(b *streams.Builder, from, to string){
	"word-count": func(b *streams.Builder, from, to string) {
		words := streams.FlatMapValues(streams.StreamFrom[string, string](b, from+"lines"), func(line string) iter.Seq[string] { return strings.SplitSeq(line, " ") })
		streams.GroupBy(words, func(_, word string) string { return word }).Count(streams.Store("counts")).ToStream().To(to)
	},
	"join": func(b *streams.Builder, from, to string) {
		orders, payments := streams.StreamFrom[string, string](b, from+"orders"), streams.StreamFrom[string, string](b, from+"payments")
		streams.Join(orders, payments, streams.Within(window).Grace(window), func(order, payment string) string { return order + " " + payment }).To(to)
	},
}

// runStreams runs the application that each line on standard input names, in place of the last one: its topology, its id, what the names of its
// inputs begin with, and its output. An empty line only ends the last one. The arguments are the broker, a directory for state, and the settings
// processing.guarantee, commit.interval.ms, statestore.cache.max.bytes and num.stream.threads of Kafka Streams. STREAMS_PROFILE is a directory for a CPU
// profile of each.
func runStreams(args []string) {
	var numbers [3]int
	for i := range numbers {
		var err error
		if numbers[i], err = strconv.Atoi(args[3+i]); err != nil {
			log.Fatal(err)
		}
	}
	c := streams.Config{Brokers: args[:1], StateDir: args[1], Commit: time.Duration(numbers[0]) * time.Millisecond, Cache: numbers[1], Threads: numbers[2],
		Client: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}}
	if args[2] == "at_least_once" {
		c.Guarantee = streams.AtLeastOnce
	}
	end := func() {}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		end()
		end = func() {}
		words := strings.Fields(in.Text())
		if len(words) == 0 {
			continue
		}
		c.ApplicationID = words[1]
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		if dir := os.Getenv("STREAMS_PROFILE"); dir != "" {
			file, err := os.Create(filepath.Join(dir, words[1]))
			if err == nil {
				err = pprof.StartCPUProfile(file)
			}
			if err != nil {
				log.Fatal(err)
			}
		}
		go func() {
			defer close(ended)
			defer pprof.StopCPUProfile()
			if err := streams.Run(ctx, func(b *streams.Builder) { streamsTopologies[words[0]](b, words[2], words[3]) }, c); err != nil {
				log.Fatal(err)
			}
		}()
		end = func() {
			cancel()
			<-ended
			fmt.Println("ended", words[1])
		}
	}
}

// streamer is a process that runs applications of one side.
type streamer struct {
	*process.Process
	name               string
	lines              io.Writer
	speed, cpu, memory []float64
}

func startStreamer(b *testing.B, java bool, addr, guarantee string) *streamer {
	dir := b.TempDir()
	settings := []string{addr, dir, guarantee, fmt.Sprint(commitEvery.Milliseconds()), fmt.Sprint(cacheBytes), fmt.Sprint(streamThreads)}
	s, cmd := &streamer{name: "Millrace"}, self(b, append([]string{"streams"}, settings...)...)
	if java {
		program := filepath.Join(dir, "Streams.java")
		if err := os.WriteFile(program, kafkaStreams, 0o644); err != nil {
			b.Fatal(err)
		}
		s.name = "Kafka Streams"
		cmd = exec.Command("java", append([]string{"-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", oracle.ClassPath(b, "streams"), program}, settings...)...)
	}
	lines, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	s.lines, s.Process = lines, process.Start(b, s.name, cmd)
	return s
}

// run has an application take all records of its inputs, and returns a digest of what it wrote.
func (s *streamer) run(b *testing.B, client *kgo.Client, topology, id, from string, records int) string {
	admin, output := kadm.NewClient(client), id+"-results"
	if err := makeTopic(b.Context(), admin, output, 4, 1); err != nil {
		b.Fatal(err)
	}
	began, before := time.Now(), cpuSeconds(b, s.Pid())
	fmt.Fprintln(s.lines, topology, id, from, output)
	deadline := began.Add(30 * time.Minute)
	await := func(what string, f func() bool) {
		for ; !f(); time.Sleep(50 * time.Millisecond) { // neither a group nor a process has an event for this
			if s.Exited() || time.Now().After(deadline) {
				b.Fatalf("%s, %s: %s did not come\n%s", s.name, id, what, s.Output())
			}
		}
	}
	await("the end of the inputs", func() bool {
		lag, err := admin.Lag(b.Context(), id)
		return err == nil && lag[id].State == "Stable" && len(lag[id].Lag) > 0 && lag[id].Lag.Total() == 0
	})
	millions := float64(records) / 1e6
	s.speed = append(s.speed, float64(records)/time.Since(began).Seconds())
	s.cpu = append(s.cpu, (cpuSeconds(b, s.Pid())-before)/millions)
	s.memory = append(s.memory, peak(b, s.Pid())/1e6)
	fmt.Fprintln(s.lines)
	await("the end of the application", func() bool { return strings.Contains(s.Output(), "ended "+id+"\n") })
	digest := digestOf(b, client, output, topology == "word-count")
	topics, err := admin.ListTopics(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	own := slices.DeleteFunc(topics.Names(), func(topic string) bool { return !strings.HasPrefix(topic, id+"-") })
	if _, err := admin.DeleteTopics(b.Context(), own...); err != nil {
		b.Fatal(err)
	}
	return digest
}

// cpuSeconds is what a process has used, to 10 ms. Unlike cpuTime it has the threads that ended: a JVM ends compilers that have nothing to do.
func cpuSeconds(b *testing.B, pid int) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		b.Fatal(err)
	}
	fields, ticks := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])), 0.0
	for _, field := range fields[11:13] { // utime and stime, 14 and 15 in proc(5)
		n, err := strconv.ParseFloat(field, 64)
		if err != nil {
			b.Fatal(err)
		}
		ticks += n
	}
	return ticks / 100
}

// peak is the most memory that a process had.
func peak(b *testing.B, pid int) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kilobytes float64
	if _, err := fmt.Sscan(rest, &kilobytes); err != nil {
		b.Fatalf("VmHWM of process %d: %v", pid, err)
	}
	return kilobytes * 1024
}

var seed = maphash.MakeSeed()

// digestOf sums up the records of a topic, in whatever order they are: all, or the last of each key.
func digestOf(b *testing.B, client *kgo.Client, topic string, last bool) string {
	ends, err := kadm.NewClient(client).ListEndOffsets(b.Context(), topic)
	if err != nil {
		b.Fatal(err)
	}
	reader, err := kgo.NewClient(append(client.Opts(), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())...)
	if err != nil {
		b.Fatal(err)
	}
	defer reader.Close()
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	sum, count, byKey := uint64(0), 0, map[string]uint64{}
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	defer cancel()
	for len(left) > 0 {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			b.Fatalf("reading %s: %v", topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			if r.Attrs.IsControl() {
				return
			}
			var h maphash.Hash
			h.SetSeed(seed)
			h.Write(binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp.UnixMilli())))
			h.Write(r.Key)
			h.WriteByte(0)
			h.Write(r.Value)
			if count++; last {
				byKey[string(r.Key)] = h.Sum64()
			} else {
				sum += h.Sum64()
			}
		})
	}
	if last {
		for _, h := range byKey {
			sum += h
		}
		count = len(byKey)
	}
	return fmt.Sprintf("%d results %016x", count, sum)
}

// fillStreams writes the inputs: lines of ten words, of which few are frequent; or orders and payments of 100,000 customers, one of each per
// millisecond.
func fillStreams(b *testing.B, client *kgo.Client, topology, from string, records int) {
	topics := map[string][]string{"word-count": {"lines"}, "join": {"orders", "payments"}}[topology]
	for _, topic := range topics {
		if err := makeTopic(b.Context(), kadm.NewClient(client), from+topic, 4, 1); err != nil {
			b.Fatal(err)
		}
	}
	dice := rand.New(rand.NewPCG(1, 2))
	words := rand.NewZipf(dice, 1.1, 1, 50_000)
	began := time.Now().Add(-time.Duration(records) * time.Millisecond)
	for i := range records {
		r := &kgo.Record{Topic: from + topics[i%len(topics)], Key: strconv.AppendInt(nil, int64(i), 10), Timestamp: began.Add(time.Duration(i/len(topics)) * time.Millisecond)}
		if topology == "join" {
			r.Key, r.Value = fmt.Appendf(nil, "customer %d", dice.IntN(100_000)), fmt.Appendf(nil, "%020d", i)
		} else {
			for range 10 {
				r.Value = append(strconv.AppendUint(append(r.Value, "word"...), words.Uint64(), 10), ' ')
			}
			r.Value = r.Value[:len(r.Value)-1]
		}
		client.Produce(b.Context(), r, failOnError(b))
	}
	if err := client.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkStreams runs a word count and a join of two streams as applications of package streams and of Kafka Streams, which take turns on one node,
// with the same inputs and settings, and compares their results. Both have run on a quarter as many records before. STREAMS_RECORDS is how many there are,
// STREAMS_GUARANTEE at_least_once or exactly_once_v2.
func BenchmarkStreams(b *testing.B) {
	records, rounds, guarantee := number(b, "STREAMS_RECORDS", 100_000), number(b, "ROUNDS", 5), os.Getenv("STREAMS_GUARANTEE")
	switch guarantee {
	case "":
		guarantee = "at_least_once"
	case "at_least_once", "exactly_once_v2":
	default:
		b.Fatalf("STREAMS_GUARANTEE is %q; it takes at_least_once or exactly_once_v2", guarantee)
	}
	for _, topology := range []string{"word-count", "join"} {
		b.Run(topology, func(b *testing.B) {
			n := node.Start(b, roomy(map[string]string{"log.durability": "cache"}))
			client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ProducerLinger(20*time.Millisecond), kgo.MaxBufferedRecords(100_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
			if err != nil {
				b.Fatal(err)
			}
			defer client.Close()
			fillStreams(b, client, topology, "warm-", max(records/4, 1))
			fillStreams(b, client, topology, "all-", records)
			sides := []*streamer{startStreamer(b, false, n.Addr, guarantee)}
			if os.Getenv("KAFKA") != "no" {
				sides = append(sides, startStreamer(b, true, n.Addr, guarantee))
			}
			for i, s := range sides {
				s.run(b, client, topology, fmt.Sprint(topology, "-warm-", i), "warm-", records)
				s.speed, s.cpu, s.memory = nil, nil, nil
			}
			results := ""
			for round := range rounds {
				for i := range sides {
					at := (i + round) % len(sides)
					digest := sides[at].run(b, client, topology, fmt.Sprintf("%s-%d-%d", topology, round, at), "all-", records)
					if results == "" {
						results = digest
					} else if digest != results {
						b.Errorf("round %d: %s comes to %s, the first run to %s", round, sides[at].name, digest, results)
					}
				}
			}
			fmt.Printf("         %s of %d records, %s: %s\n", topology, records, guarantee, results)
			for _, s := range sides {
				fmt.Printf("         %-14s %9.0f records/s  %6.2f CPU s per million records  %5.0f MB\n", s.name, middle(s.speed), middle(s.cpu), middle(s.memory))
			}
		})
	}
}
