package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/bench/load"
	"github.com/millrace-io/millrace/conformance/process"
)

//go:embed PerfTools.java
var perfTools []byte

// javaTools has Kafka's performance tools as workloads. All contenders share their JVM, which is paused between runs.
type javaTools struct {
	jvm     *process.Process
	input   io.Writer
	runs    int
	payload string             // a file with the value, because generating random values would limit the producer
	rates   map[string]float64 // records per second in each contender's last run
}

// start starts the JVM unless it is running.
func (j *javaTools) start(b *testing.B, c *contender) {
	if j.jvm != nil && !j.jvm.Exited() {
		return
	}
	dir := b.TempDir()
	source := filepath.Join(dir, "PerfTools.java")
	*j = javaTools{payload: filepath.Join(dir, "payload"), rates: map[string]float64{}}
	check(b, os.WriteFile(source, perfTools, 0o644))
	check(b, os.WriteFile(j.payload, bytes.Repeat([]byte("x"), recordBytes), 0o644))
	command := pinned(c.clientCore, javaCommand(b, "tools", "-Xms1g -Xmx1g -XX:+UseSerialGC", source))
	cmd := exec.Command(command[0], command[1:]...)
	var err error
	j.input, err = cmd.StdinPipe()
	check(b, err)
	j.jvm = process.Start(b, "Kafka's tools", cmd)
}

// run runs a tool on a contender's topic, and returns the last line of its output.
func (j *javaTools) run(b *testing.B, c *contender, class string, records int, more ...string) string {
	j.runs++
	check(b, j.jvm.Signal(syscall.SIGCONT))
	words := append([]string{class, "--bootstrap-server", c.addr, "--topic", c.name, "--num-records", fmt.Sprint(records)}, more...)
	_, err := fmt.Fprintln(j.input, strings.Join(words, "\t"))
	check(b, err)
	end := fmt.Sprintf("\nend %d.", j.runs)
	j.jvm.AwaitOutput(b, end, 2*time.Minute)
	check(b, j.jvm.Signal(syscall.SIGSTOP))
	out, _, _ := strings.Cut(j.jvm.Output(), end)
	return out[strings.LastIndexByte(out, '\n')+1:]
}

// producer is the workload of the producer tool with further options.
func (j *javaTools) producer(options ...string) workload {
	return func(b *testing.B, c *contender, d time.Duration) load.Figures { return j.produce(b, c, d, options) }
}

// produce sends as many records as the contender's last run would have sent in the time, because the tool takes no duration.
func (j *javaTools) produce(b *testing.B, c *contender, d time.Duration, options []string) load.Figures {
	j.start(b, c)
	records := int(cmp.Or(j.rates[c.name], 50_000) * d.Seconds())
	before := processCPU(b, j.jvm.Pid())
	summary := j.run(b, c, "ProducerPerformance", records, append([]string{"--throughput", "-1", "--payload-file", j.payload}, options...)...)
	var sent int
	var rate float64
	if _, err := fmt.Sscanf(summary, "%d records sent, %f records/sec", &sent, &rate); err != nil || sent != records {
		b.Fatalf("the producer of %d records printed %q", records, summary)
	}
	j.rates[c.name] = rate
	f := j.figures(b, float64(sent), float64(sent)/rate, before)
	latency := producerP99.FindStringSubmatch(summary)
	if latency == nil {
		b.Fatalf("the producer printed no p99: %q", summary)
	}
	millis, err := strconv.ParseFloat(latency[1], 64)
	check(b, err)
	f.P99 = 1000 * millis
	return f
}

// producerP99 finds the tool's p99 latency. At full speed, that is mostly the wait in the producer's own buffer.
var producerP99 = regexp.MustCompile(`(\d+) ms 99th`)

// consume reads the backlog with one new group after another. The time to join a group does not count.
func (j *javaTools) consume(b *testing.B, c *contender, d time.Duration) load.Figures {
	const recordsColumn, fetchMillisColumn = 4, 7
	j.start(b, c)
	records, before := backlogRecords*int(eightPartitions.partitions), processCPU(b, j.jvm.Pid())
	var total, seconds float64
	for began := time.Now(); time.Since(began) < d; {
		// When the consumer closes, it waits for its last fetch, which finds no records.
		summary := j.run(b, c, "ConsumerPerformance", records, "--group", fmt.Sprint("group", j.runs),
			"--command-property", "fetch.max.wait.ms=10")
		columns := strings.Split(summary, ", ")
		if len(columns) <= fetchMillisColumn {
			b.Fatalf("the consumer printed %q", summary)
		}
		var read, millis float64
		if _, err := fmt.Sscan(columns[recordsColumn]+" "+columns[fetchMillisColumn], &read, &millis); err != nil || int(read) < records {
			b.Fatalf("the consumer of %d records printed %q", records, summary)
		}
		total += read
		seconds += millis / 1000
	}
	return j.figures(b, total, seconds, before)
}

func (j *javaTools) figures(b *testing.B, records, seconds float64, cpuBefore time.Duration) load.Figures {
	megabytes, cpu := records*recordBytes/1e6, processCPU(b, j.jvm.Pid())-cpuBefore
	return load.Figures{Seconds: seconds, MBps: megabytes / seconds, Client: cpu.Seconds() * 1000 / megabytes}
}

// processCPU includes the threads that have exited, as a producer's does at the end of each run.
func processCPU(b *testing.B, pid int) time.Duration {
	const user, system, tick = 13, 14, 10 * time.Millisecond
	stat := fmt.Sprintf("/proc/%d/stat", pid)
	return time.Duration(wordOf(b, stat, user)+wordOf(b, stat, system)) * tick
}
