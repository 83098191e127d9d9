package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/millrace-io/millrace/bench/load"
)

const (
	memoryLimit = 2 << 30 // of each broker, with its page cache

	sustainedMBps     = 30
	sustainedWarmup   = 30 * time.Second
	sustainedInterval = 10 * time.Second

	restartPartitions = 2000
	restartMegabytes  = 2.5 // in each partition
)

// longPart measures what short rounds hide. Its brokers have default segments and checkpoints, and far less memory than data.
func (r *comparison) longPart() part {
	return part{"long", []string{onDisk, kafkaDefault}, startWithLimitedMemory, []row{
		{"sustained run", r.sustainedRun},
		{"cold restart", r.coldRestart},
	}}
}

func sustainedDuration(b *testing.B) time.Duration {
	return time.Duration(number(b, "SUSTAINED", 600)) * time.Second
}

func startWithLimitedMemory(b *testing.B, names []string) (who []*contender) {
	megabytes := max(sustainedMBps*(sustainedWarmup+sustainedDuration(b)).Seconds(), restartPartitions*restartMegabytes*float64(len(names)))
	v := newVolumes(b)
	device, dir := v.addUnlimited("data", v.writtenImage("data", int(1.3*megabytes)<<20), 256<<20)
	for _, name := range names {
		s := system{name: name, dirs: []string{filepath.Join(dir, name)}, brokerCore: "0", clientCore: "1"}
		s.memoryGroup = v.addMemoryGroup(name, memoryLimit)
		who = append(who, startContender(b, s, []string{device}))
	}
	return who
}

// sustainedRun reports the latency of producers at a fixed rate, while one consumer follows the end and another replays from the start.
func (r *comparison) sustainedRun(b *testing.B, name string, who []*contender) {
	var timelines []timeline
	for _, c := range who {
		c.createOwnTopic(b, topicSpec{partitions: eightPartitions.partitions}, 0)
		var run sustained
		s := r.take(b, name, c, run.workload, sustainedDuration(b))
		deleteOwnTopics(b, []*contender{c})
		t := timeline{contender: c.name}
		for i, interval := range run.producers.Intervals {
			if i < len(run.stolen) {
				r.table("Intervals of the sustained run: "+titles[c.name], "second", p99, "p99.9 ms", stolen).
					add(float64(i+1)*sustainedInterval.Seconds(), interval.P99/1000, interval.P999/1000, run.stolen[i])
			}
			t.p99 = append(t.p99, interval.P99/1000)
			t.p999 = append(t.p999, interval.P999/1000)
		}
		timelines = append(timelines, t)
		usual, worst := middle(slices.Clone(t.p99)), slices.Max(t.p99)
		r.table("The sustained run", "", "MB/s: producers; follower; replay", "p99 ms: median; worst", "p99.9 ms: median; worst",
			"longest ms", brokerCores, memory).add(titles[c.name],
			fmt.Sprintf("%.1f; %.1f; %.1f", s[throughput], run.follower.MBps, run.replayMBps),
			fmt.Sprintf("%.1f; %.1f", usual, worst), fmt.Sprintf("%.1f; %.1f", middle(slices.Clone(t.p999)), slices.Max(t.p999)),
			run.producers.Max/1000, s[brokerCores], s[memory])
		if c.name == onDisk {
			r.goalAtMost("worst p99 against the median p99", name, worst/usual, 3)
		}
	}
	title := fmt.Sprintf("Produce latency at %d MB/s, with two consumers and %d GiB of memory", sustainedMBps, memoryLimit>>30)
	check(b, os.WriteFile(filepath.Join(r.dir, "sustained.svg"), drawTimeline(title, sustainedInterval, timelines), 0o644))
}

// sustained is what the clients of a sustained run have achieved.
type sustained struct {
	producers, follower load.Figures
	replayMBps          float64
	stolen              series // in each interval
}

func (s *sustained) workload(b *testing.B, c *contender, d time.Duration) load.Figures {
	const recordsPerSecond = sustainedMBps * 1_000_000 / recordBytes
	topic := " -topic " + c.name
	end := time.Now().Add(sustainedWarmup + d)
	var clients errgroup.Group
	clients.Go(func() (err error) {
		flags := fmt.Sprint(rawProducers, "-batch-bytes 16384 -inflight 10000 -rate ", recordsPerSecond, " -warmup ", sustainedWarmup)
		s.producers, err = c.generate(b, flags+" -interval "+sustainedInterval.String()+topic, d)
		return err
	})
	clients.Go(func() (err error) {
		s.follower, err = c.generate(b, "-mode consume -raw -follow"+topic, time.Until(end))
		return err
	})
	clients.Go(func() error { // each pass ends at the records that the topic had when it began
		time.Sleep(sustainedWarmup)
		for time.Until(end) > time.Second {
			pass, err := c.generate(b, fmt.Sprint("-mode consume -raw -fetch-bytes 8388608 -rate ", 2*recordsPerSecond, topic), time.Until(end))
			if err != nil {
				return err
			}
			s.replayMBps += pass.MBps * pass.Seconds / d.Seconds()
		}
		return nil
	})
	time.Sleep(sustainedWarmup)
	for range d / sustainedInterval {
		before := stolenTime(b)
		time.Sleep(sustainedInterval)
		s.stolen = append(s.stolen, 100*(stolenTime(b)-before)/sustainedInterval.Seconds())
	}
	check(b, clients.Wait())
	return s.producers
}

// coldRestart measures the time from the start of a stopped broker, with an empty page cache, until each partition has taken a write.
func (r *comparison) coldRestart(b *testing.B, name string, who []*contender) {
	fill := generated("-mode produce -raw -idempotent -clients 4 -batch-bytes 64000 -batches 8")
	for _, c := range who {
		c.createOwnTopic(b, topicSpec{partitions: restartPartitions}, 0)
		for megabytes := 0.0; megabytes < restartPartitions*restartMegabytes; {
			c.resume(b)
			f := fill(b, c, 2*time.Second)
			megabytes += f.MBps * f.Seconds
			c.pause(b)
		}
	}
	seconds, read := map[string]series{}, map[string]series{}
	for round := range r.rounds {
		for _, c := range inTurn(who, round) {
			took, megabytes := c.restartCold(b)
			fmt.Printf("%4.0f s  %s, %s: %.1f s, %.0f MB read\n", time.Since(r.began).Seconds(), name, c.name, took.Seconds(), megabytes)
			seconds[c.name] = append(seconds[c.name], took.Seconds())
			read[c.name] = append(read[c.name], megabytes)
		}
	}
	for _, c := range who {
		r.table(fmt.Sprintf("A cold restart with %d partitions", restartPartitions), "", "seconds", "MB read from the volume").
			add(titles[c.name], seconds[c.name], read[c.name])
	}
	if len(who) == 2 {
		r.goalAtMost("time against Kafka", name, middle(seconds[onDisk])/middle(seconds[kafkaDefault]), 0.5)
	}
}

func (c *contender) restartCold(b *testing.B) (took time.Duration, megabytesRead float64) {
	c.resume(b)
	c.nodes[0].Stop(b, 5*time.Minute) // a JVM exits with 143 after a clean shutdown
	c.nodes = nil
	c.flush(b)
	check(b, os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0))
	var records []*kgo.Record
	for p := range int32(restartPartitions) {
		records = append(records, &kgo.Record{Partition: p, Value: make([]byte, recordBytes)})
	}
	const retry = 50 * time.Millisecond
	before := c.usage(b)
	c.startNodes(b)
	c.nodes[0].AwaitPort(b, c.addr, 3*time.Minute)
	c.produce(b, c.name, records, kgo.MetadataMinAge(retry), kgo.UnknownTopicRetries(-1), kgo.RetryBackoffFn(func(int) time.Duration { return retry }))
	after := c.usage(b)
	c.pause(b)
	return after.at.Sub(before.at), after.read - before.read
}
