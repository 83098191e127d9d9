package faults_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/clients"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// library is a client library with the settings that differ from its defaults.
type library struct {
	name     string
	driver   string    // of package clients; franz-go has none, and runs in this process
	settings []string  // of a driver
	options  []kgo.Opt // of franz-go
}

var defaultLibraries = []library{
	{name: "librdkafka", driver: "confluent-kafka"},
	{name: "Java", driver: "java"},
	{name: "franz-go"},
}

// installDrivers must precede apart.Run.
func installDrivers(t *testing.T) {
	for _, l := range defaultLibraries {
		if l.driver != "" {
			clients.Command(t, l.driver)
		}
	}
}

// application is a producer and a group on the topic with its library's name. The command "steady" of package clients describes it.
type application struct {
	library

	mu          sync.Mutex
	acked, read []progress // by partition
	errors      []string   // since the last experience
}

// progress says when each record was first acknowledged or read. A record's key is the time at which it was sent.
type progress map[int64]time.Time

func (l library) start(t *testing.T, seeds []string, partitions int, group string) *application {
	a := &application{library: l}
	for range partitions {
		a.acked = append(a.acked, progress{})
		a.read = append(a.read, progress{})
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	if l.driver == "" {
		running.Go(func() { a.produce(t.Context(), seeds) })
		for range partitions {
			running.Go(func() { a.consume(t.Context(), seeds, group) })
		}
		return a
	}
	line := append(clients.Command(t, l.driver, "steady", strings.Join(seeds, ","), l.name, fmt.Sprint(partitions), group), l.settings...)
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	log := &strings.Builder{}
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	require(t, err)
	require(t, cmd.Start())
	running.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			a.report(lines.Text())
		}
		if err := cmd.Wait(); t.Context().Err() == nil {
			t.Errorf("%s has exited: %v", l.name, err)
		}
		if t.Failed() {
			fmt.Fprintf(os.Stderr, "the log of %s:\n%s", l.name, log)
		}
	})
	return a
}

func (a *application) report(line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var event string
	var partition int
	var key int64
	if _, err := fmt.Sscan(line, &event, &partition, &key); err != nil || event == "error" {
		a.errors = append(a.errors, line)
		return
	}
	p := a.read[partition]
	if event == "acked" {
		p = a.acked[partition]
	}
	if p[key].IsZero() {
		p[key] = time.Now()
	}
}

func (a *application) reportRecord(event string, r *kgo.Record, err error) {
	if err != nil {
		a.report(fmt.Sprint("error ", err))
		return
	}
	a.report(fmt.Sprintf("%s %d %s", event, r.Partition, r.Key))
}

func (a *application) client(ctx context.Context, seeds []string, more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(a.options, more, []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.WithContext(ctx)})...)
	if err != nil {
		panic(err) // the options contradict each other
	}
	return client
}

func (a *application) produce(ctx context.Context, seeds []string) {
	client := a.client(ctx, seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	value := make([]byte, 2000)
	rand.Read(value) // it must exceed the MTU after compression
	for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		for p := range a.acked {
			record := &kgo.Record{Topic: a.name, Partition: int32(p), Key: fmt.Append(nil, time.Now().UnixMilli()), Value: value}
			client.Produce(ctx, record, func(r *kgo.Record, err error) { a.reportRecord("acked", r, err) })
		}
	}
}

func (a *application) consume(ctx context.Context, seeds []string, group string) {
	client := a.client(ctx, seeds, kgo.ConsumerGroup(group), kgo.ConsumeTopics(a.name))
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { a.reportRecord("read", nil, err) })
		fetches.EachRecord(func(r *kgo.Record) { a.reportRecord("read", r, nil) })
	}
}

// hasPassed reports whether every partition has acknowledged and delivered a record that was sent after a time.
func (a *application) hasPassed(moment time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.ContainsFunc(slices.Concat(a.acked, a.read), func(p progress) bool {
		return len(p) == 0 || slices.Max(slices.Collect(maps.Keys(p))) <= moment.UnixMilli()
	})
}

func (a *application) awaitProgress(t *testing.T, moment time.Time) {
	t.Helper()
	for ; !a.hasPassed(moment); time.Sleep(200 * time.Millisecond) {
		if time.Since(moment) > setupTimeout {
			testrun.TimedOut(t, "%s does not write and read every partition: %v", a.name, a.since(moment))
		}
	}
}

// experience is what an application has seen during a failure.
type experience struct {
	writeOutage, readOutage time.Duration // the longest time without progress on some partition
	medianLatency           time.Duration // of the acknowledgements
	errors                  []string
}

func (e experience) String() string {
	return fmt.Sprintf("no write for %.1f s, no read for %.1f s, median latency %d ms, errors %q",
		e.writeOutage.Seconds(), e.readOutage.Seconds(), e.medianLatency.Milliseconds(), e.errors[:min(3, len(e.errors))])
}

func (a *application) since(start time.Time) experience {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := experience{errors: slices.Compact(a.errors)}
	a.errors = nil
	var latencies []time.Duration
	for p := range a.acked {
		e.writeOutage = max(e.writeOutage, a.acked[p].longestGap(start, time.Now()))
		e.readOutage = max(e.readOutage, a.read[p].longestGap(start, time.Now()))
		for key, acked := range a.acked[p] {
			if sent := time.UnixMilli(key); sent.After(start) {
				latencies = append(latencies, acked.Sub(sent))
			}
		}
	}
	if len(latencies) > 0 {
		slices.Sort(latencies)
		e.medianLatency = latencies[len(latencies)/2]
	}
	return e
}

func (p progress) longestGap(from, to time.Time) (longest time.Duration) {
	for _, at := range append(slices.SortedFunc(maps.Values(p), time.Time.Compare), to) {
		if at.After(from) {
			longest = max(longest, at.Sub(from))
			from = at
		}
	}
	return longest
}

// requireNoLoss requires that the group reads each record that has been acknowledged so far, and that a new consumer does too.
func (a *application) requireNoLoss(t *testing.T, seeds ...string) {
	if lost := a.lostRecords(t, seeds...); lost > 0 {
		t.Errorf("%s has lost %d acknowledged records", a.name, lost)
	}
}

// lostRecords counts and logs the acknowledged records that the group has skipped, or that a new consumer does not get.
func (a *application) lostRecords(t *testing.T, seeds ...string) int {
	type record struct {
		partition int32
		key       string
	}
	now, missing, lost := time.Now(), map[record]bool{}, map[record]bool{}
	a.awaitProgress(t, now)
	a.mu.Lock()
	for p := range a.acked {
		for key, acked := range a.acked[p] {
			missing[record{int32(p), fmt.Sprint(key)}] = true
			if acked.Before(now) && a.read[p][key].IsZero() {
				t.Logf("the group of %s has skipped the acknowledged record %d of partition %d", a.name, key, p)
				lost[record{int32(p), fmt.Sprint(key)}] = true
			}
		}
	}
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := a.client(ctx, seeds, kgo.ConsumeTopics(a.name))
	defer client.Close()
	for len(missing) > 0 && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(missing, record{r.Partition, string(r.Key)}) })
	}
	if len(missing) > 0 {
		t.Logf("a new consumer at %s misses %d acknowledged records of %s", seeds, len(missing), a.name)
	}
	maps.Copy(lost, missing)
	return len(lost)
}

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
