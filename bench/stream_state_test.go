package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/streams"
)

// A statefulJob reads the topic "in", whose keys are all different. It calls done once for each record, and writes to the topic "out".
type statefulJob struct {
	name   string
	define func(b *streams.Builder, done func())
}

var statefulJobs = []statefulJob{
	{"count", func(b *streams.Builder, done func()) {
		finish(groupedInput(b).Count(streams.Store("counts")).ToStream(), done)
	}},
	{"table join", func(b *streams.Builder, done func()) {
		customers := streams.TableFrom[string, string](b, "table", streams.Store("customers"))
		finish(streams.JoinTable(streams.StreamFrom[string, string](b, "in"), customers, func(order, _ string) string { return order }), done)
	}},
	{"tumbling windows", func(b *streams.Builder, done func()) {
		finish(streams.Window(groupedInput(b), streams.Tumbling(time.Minute)).Count(streams.Store("windows")).ToStream(), done)
	}},
	{"session windows", func(b *streams.Builder, done func()) {
		finish(streams.CountSessions(streams.Session(groupedInput(b), streams.Inactivity(time.Minute)), streams.Store("sessions")).ToStream(), done)
	}},
}

func groupedInput(b *streams.Builder) streams.Group[string, string, string] {
	return streams.StreamFrom[string, string](b, "in").GroupByKey()
}

func finish[K, V any](results streams.Stream[K, V], done func()) {
	results.Peek(func(K, V) { done() }).To("out")
}

// BenchmarkStreamState runs stateful applications with default settings on STREAMS_RECORDS records with random keys, with their state
// in memory and on disk. It reports the CPU time for each record, and its ratio to that of a client that only copies the records.
// The join reads as many records for its table, which count too. A restore is a second start of the count, without its state.
func BenchmarkStreamState(b *testing.B) {
	records := number(b, "STREAMS_RECORDS", 1_000_000)
	n := node.Start(b, roomy(map[string]string{"log.durability": "cache", "group.initial.rebalance.delay.ms": "0"}))
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	check(b, err)
	defer client.Close()
	for _, topic := range []string{"table", "in", "out"} {
		check(b, makeTopic(b.Context(), kadm.NewClient(client), topic, 4, 1))
	}
	began := time.Now().Add(-2 * time.Duration(records) * time.Millisecond)
	fillWithRandomKeys(b, client, "table", records, began)
	fillWithRandomKeys(b, client, "in", records, began.Add(time.Duration(records)*time.Millisecond))

	secondsOf := func(work func()) float64 {
		before := cpuSeconds(b, os.Getpid())
		work()
		return cpuSeconds(b, os.Getpid()) - before
	}
	copying := secondsOf(func() { copyRecords(b, n.Addr, records) })
	report := func(b *testing.B, seconds float64) {
		b.ReportMetric(1e9*seconds/float64(records), "ns/op")
		b.ReportMetric(seconds/copying, "copies")
	}
	for i, job := range statefulJobs {
		for _, place := range []string{"memory", "disk"} {
			b.Run(job.name+"/"+place, func(b *testing.B) {
				c := streams.Config{ApplicationID: fmt.Sprint("job-", i, "-", place), Brokers: []string{n.Addr}, Logger: slog.New(slog.DiscardHandler)}
				if place == "disk" {
					c.StateDir = b.TempDir()
				}
				seconds := secondsOf(func() { runJob(b, job, c, records) })
				if job.name == "table join" {
					seconds /= 2
				}
				report(b, seconds)
				if job.name == "count" && place == "memory" {
					b.ReportMetric(secondsOf(func() { restoreJob(b, job, c) })/copying, "copies/restore")
				}
			})
		}
	}
}

// fillWithRandomKeys writes records of 100 bytes, one for each millisecond. Each call writes the same keys.
func fillWithRandomKeys(b *testing.B, client *kgo.Client, topic string, records int, began time.Time) {
	dice, value := rand.New(rand.NewPCG(1, 2)), []byte(strings.Repeat("0123456789", 10))
	for i := range records {
		r := &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "%016x", dice.Uint64()), Value: value, Timestamp: began.Add(time.Duration(i) * time.Millisecond)}
		client.Produce(b.Context(), r, failOnError(b))
	}
	check(b, client.Flush(b.Context()))
}

func failOnError(b *testing.B) func(*kgo.Record, error) {
	return func(_ *kgo.Record, err error) {
		if err != nil {
			b.Error(err)
		}
	}
}

func copyRecords(b *testing.B, addr string, records int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("in"))
	check(b, err)
	defer client.Close()
	written := failOnError(b)
	for records > 0 {
		fetches := client.PollFetches(b.Context())
		check(b, fetches.Err())
		records -= fetches.NumRecords()
		fetches.EachRecord(func(r *kgo.Record) {
			client.Produce(b.Context(), &kgo.Record{Topic: "out", Key: r.Key, Value: r.Value}, written)
		})
	}
	check(b, client.Flush(b.Context()))
}

func runJob(b *testing.B, job statefulJob, c streams.Config, records int) {
	ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
	defer cancel()
	done := func() {
		if records--; records == 0 {
			cancel()
		}
	}
	check(b, streams.Run(ctx, func(builder *streams.Builder) { job.define(builder, done) }, c))
	if records != 0 {
		b.Fatalf("%d records have no result", records)
	}
}

func restoreJob(b *testing.B, job statefulJob, c streams.Config) {
	ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
	defer cancel()
	app, ended := streams.New(func(builder *streams.Builder) { job.define(builder, func() {}) }, c), make(chan error)
	go func() { ended <- app.Run(ctx) }()
	check(b, app.WaitReady(ctx))
	cancel()
	check(b, <-ended)
}
