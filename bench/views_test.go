package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/clickstream"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

const (
	// javaCommitInterval is the longest that can give a result within about a second. A view commits four times as often.
	javaCommitInterval = time.Second
	latencyRun         = 10 * time.Second
	quietRun           = 20 * time.Second
	// openEvents is how many of the last events may be in rows that Flink has not written yet, because it waits for its watermark.
	openEvents = int(3 * time.Hour / clickstream.Spacing)
)

// BenchmarkViews runs the five jobs of conformance/clickstream as views, in Kafka Streams and in Flink SQL, all exactly once and over the
// same records. Each has processed VIEW_EVENTS events before as many again are measured, and their results must be equal.
// A view then goes on to ten times that history, takes events at half of its rate, and is left without input.
//
// VIEW_PROFILES is the number of users. WHO selects among views, streams and flink. VIEW_PHASES selects among history, latency and quiet.
func BenchmarkViews(b *testing.B) {
	events, who := number(b, "VIEW_EVENTS", 500_000), pattern(b, "WHO", "")
	for _, job := range clickstream.Jobs {
		b.Run(job.Name, func(b *testing.B) {
			var want *rowsDigest
			for _, engine := range []string{"views", "streams", "flink"} {
				if !who.MatchString(engine) {
					continue
				}
				b.Run(engine, func(b *testing.B) {
					r := startJob(b, job, engine, events)
					r.feed(events)
					cost := r.feed(events)
					b.ReportMetric(cost.perCPUSecond, "records/cpu-s")
					b.ReportMetric(cost.megabytes, "MB")
					want = r.compare(want)
					if engine == "views" {
						r.measureView(events, cost)
					}
					b.ReportMetric(0, "ns/op")
				})
			}
		})
	}
}

// jobRun is one engine that runs a job, with a broker of its own.
type jobRun struct {
	b         *testing.B
	job       clickstream.Job
	brokers   string
	generator *clickstream.Generator
	engine    *process.Process
	caughtUp  func() bool // it has committed the results of all events
}

func startJob(b *testing.B, job clickstream.Job, engine string, events int) *jobRun {
	n := node.Start(b, roomy(map[string]string{"log.durability": "cache"}))
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.MaxBufferedRecords(100_000))
	check(b, err)
	b.Cleanup(client.Close)
	const maxLiveEvents = 20_000_000 // no event may lie in the future
	start := time.Now().Add(-time.Duration(20*events+maxLiveEvents) * clickstream.Spacing).Truncate(24 * time.Hour)
	r := &jobRun{b: b, job: job, brokers: n.Addr}
	r.generator, err = clickstream.NewGenerator(b.Context(), client, 1, number(b, "VIEW_PROFILES", 200_000), start, clickstream.Spacing)
	check(b, err)
	check(b, r.generator.WriteProfiles(b.Context()))
	check(b, r.generator.WriteEvents(b.Context(), 1000)) // from which a view infers the types
	if engine == "views" {
		r.startView(n)
	} else {
		r.startJava(engine, kadm.NewClient(client))
	}
	r.await()
	return r
}

func (r *jobRun) startView(n *node.Node) {
	w := startWorker(r.b, false, n, "workers")
	w.configure(r.job.Name, r.job.Props())
	get := func(_ context.Context, path string, into any) error {
		if code, text := w.call(http.MethodGet, path, nil); code != http.StatusOK || json.Unmarshal(text, into) != nil {
			return fmt.Errorf("%s: %d %s", path, code, text)
		}
		return nil
	}
	r.engine, r.caughtUp = w.Process, func() bool {
		read, _ := r.job.Read(r.b.Context(), get) // the next call tries again
		var sum int64
		for _, offset := range read {
			sum += offset
		}
		return sum == int64(r.generator.Written())
	}
}

func (r *jobRun) startJava(engine string, admin *kadm.Client) {
	_, err := admin.CreateTopic(r.b.Context(), clickstream.Partitions, 1, nil, r.job.Name)
	check(r.b, err)
	var program, classPath string
	if engine == "flink" {
		pom, err := os.ReadFile("testdata/views/pom.xml")
		check(r.b, err)
		program, classPath = "testdata/views/FlinkJobs.java", maven.Jars(r.b, "flink-sql", pom)+"/*"
	} else {
		program, classPath = "testdata/views/StreamsJobs.java", oracle.ClassPath(r.b, "streams")
	}
	r.engine = process.Start(r.b, engine, exec.Command("java", "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", classPath, program, r.job.Name, r.brokers, r.b.TempDir(), fmt.Sprint(javaCommitInterval.Milliseconds())))
	r.caughtUp = func() bool {
		lags, err := admin.Lag(r.b.Context(), r.job.Name)
		lag := lags[r.job.Name].Lag
		return err == nil && len(lag[clickstream.Events]) == clickstream.Partitions && lag.Total() == 0 &&
			!slices.ContainsFunc(lag.Sorted(), func(l kadm.GroupMemberLag) bool { return l.Err != nil })
	}
}

func (r *jobRun) await() {
	for deadline := time.Now().Add(20 * time.Minute); !r.caughtUp(); time.Sleep(250 * time.Millisecond) {
		if r.engine.Exited() || time.Now().After(deadline) {
			r.b.Fatalf("%s has not caught up\n%s", r.engine.Name, r.engine.Output())
		}
	}
}

// jobCost is what an engine has needed for some events.
type jobCost struct {
	perCPUSecond float64
	megabytes    float64 // the peak of its resident memory meanwhile
}

// feed writes events at full speed, and waits for their results.
func (r *jobRun) feed(events int) jobCost {
	pid := r.engine.Pid()
	check(r.b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)) // resets the peak
	before := cpuSeconds(r.b, pid)
	check(r.b, r.generator.WriteEvents(r.b.Context(), events))
	r.await()
	return jobCost{float64(events) / (cpuSeconds(r.b, pid) - before), peak(r.b, pid) / 1e6}
}

// rowsDigest has the number of some rows, and the sums of their numeric columns.
type rowsDigest struct {
	Rows, ID, UID, Clicks, Cents int64
}

// compare fails unless the job's rows have a digest, which is nil for the first engine. It returns the digest for the next.
func (r *jobRun) compare(want *rowsDigest) *rowsDigest {
	waitsForWatermark := r.job.Name == "sessions" || r.job.Name == "fraud"
	for attempt := 0; ; attempt++ {
		var got rowsDigest
		check(r.b, r.job.EachRow(r.b.Context(), r.brokers, func(text []byte) {
			var row rowsDigest
			check(r.b, json.Unmarshal(text, &row))
			if !waitsForWatermark || row.ID < int64(r.generator.Written()-openEvents) {
				got = rowsDigest{got.Rows + 1, got.ID + row.ID, got.UID + row.UID, got.Clicks + row.Clicks, got.Cents + row.Cents}
			}
		}))
		switch {
		case want == nil && got.Rows > 0, want != nil && got == *want:
			r.b.Logf("the rows are %+v", got)
			return &got
		case attempt == 3:
			r.b.Errorf("the rows are %+v, and those of the first engine %+v", got, want)
			return want
		}
		time.Sleep(2 * javaCommitInterval) // Flink commits offsets and results separately
	}
}

func (r *jobRun) measureView(events int, first jobCost) {
	phases := pattern(r.b, "VIEW_PHASES", "")
	if phases.MatchString("history") {
		r.feed(8 * events)
		later := r.feed(events)
		r.b.ReportMetric(first.perCPUSecond/later.perCPUSecond, "cpu-ratio-at-10x")
		r.b.ReportMetric(later.megabytes/first.megabytes, "memory-ratio-at-10x")
	}
	if phases.MatchString("latency") {
		r.b.ReportMetric(r.latency(first.perCPUSecond/2).Seconds()*1000, "p99-ms")
	}
	if phases.MatchString("quiet") {
		time.Sleep(2 * time.Second) // for the last commit
		before := cpuTime(r.b, r.engine.Pid())
		time.Sleep(quietRun)
		r.b.ReportMetric(100*float64(cpuTime(r.b, r.engine.Pid())-before)/float64(quietRun), "quiet-%-of-core")
	}
}

// latency writes events at a rate, and returns the p99 of the time from their acknowledgement to a committed result.
func (r *jobRun) latency(perSecond float64) time.Duration {
	reader, err := kgo.NewClient(kgo.SeedBrokers(r.brokers), kgo.ConsumeTopics(r.job.Name), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.FetchMaxWait(100*time.Millisecond))
	check(r.b, err)
	defer reader.Close()
	d := &delays{first: r.generator.Written()}
	r.generator.Acknowledged = d.acknowledged
	ctx, stop := context.WithCancel(r.b.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	reading.Go(func() {
		for ctx.Err() == nil {
			fetches, arrived := reader.PollFetches(ctx), time.Now()
			for record := range fetches.RecordsAll() {
				var row struct{ ID int }
				if json.Unmarshal(clickstream.Row(record.Value), &row) == nil {
					d.arrived(row.ID, arrived)
				}
			}
		}
	})
	for began := time.Now(); time.Since(began) < latencyRun; time.Sleep(10 * time.Millisecond) {
		due := int(min(time.Since(began), latencyRun).Seconds()*perSecond) - (r.generator.Written() - d.first)
		check(r.b, r.generator.WriteEvents(r.b.Context(), min(due, int(perSecond))))
	}
	r.b.ReportMetric(float64(r.generator.Written()-d.first)/latencyRun.Seconds(), "p99-at-records/s")
	r.await()
	stop()
	reading.Wait()
	if len(d.all) == 0 {
		r.b.Fatal("no result has arrived")
	}
	slices.Sort(d.all)
	return d.all[len(d.all)*99/100]
}

// delays measures how long events wait for their results. Not each event shows in a row. A view reads a partition in order, so a row with
// an event's id also answers the earlier events of that partition.
type delays struct {
	mu         sync.Mutex
	first      int     // the id of the first event
	partitions []int32 // by id, from first on
	waiting    [clickstream.Partitions][]waitingEvent
	all        []time.Duration
}

type waitingEvent struct {
	id    int
	since time.Time
}

func (d *delays) acknowledged(id int, partition int32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.partitions) <= id-d.first {
		d.partitions = append(d.partitions, -1)
	}
	d.partitions[id-d.first], d.waiting[partition] = partition, append(d.waiting[partition], waitingEvent{id, time.Now()})
}

func (d *delays) arrived(id int, at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id < d.first || id-d.first >= len(d.partitions) || d.partitions[id-d.first] < 0 {
		return
	}
	for waiting := &d.waiting[d.partitions[id-d.first]]; len(*waiting) > 0 && (*waiting)[0].id <= id; *waiting = (*waiting)[1:] {
		d.all = append(d.all, at.Sub((*waiting)[0].since))
	}
}
