package sql

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/query"
)

const partitions = 4

// load writes records of 300 bytes of JSON, each with an id of its own, to the topic big.
func load(b *testing.B, m mill, records int) *kgo.Client {
	client, cache := m.client(b, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(20*time.Millisecond)), "cache"
	must(kadm.NewClient(client).CreateTopics(b.Context(), partitions, 1, map[string]*string{"durability": &cache}, "big"))(b)
	for i := range records {
		value := fmt.Appendf(make([]byte, 0, 300), `{"id":%d,"customer":"customer-%05d","created":"2026-01-05T04:00:00Z","paid":%v,"qty":%d,`+
			`"address":{"street":"Mill Lane 7","city":"Oslo","zip":"0150"},"tags":["red","sale"],"region":%q,"amount":%d.%02d,"note":"`,
			i, i%50_000, i%3 == 0, i%7, regions[i%4], i%1000, i%100)
		value = append(append(value, strings.Repeat("x", 298-len(value))...), `"}`...)
		client.Produce(b.Context(), &kgo.Record{Topic: "big", Partition: int32(i / 1000 % partitions), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	must(0, client.Flush(b.Context()))(b)
	return client
}

func cpu() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// fetchAll fetches the topic, and looks only at the headers of its batches.
func fetchAll(b *testing.B, client *kgo.Client) {
	topic := scan.Topic{Client: client, Detail: must(scan.Describe(b.Context(), client, "big"))(b), Committed: true}
	for _, r := range must(topic.Ranges(b.Context(), topic.Detail.Partitions.Numbers()))(b) {
		for r.From < r.To {
			rest := must(topic.Fetch(b.Context(), []scan.PartitionRequest{{Partition: r.Partition, Offset: r.From, Bytes: scan.MaxChunk}}))(b)[0].Batches
			for batch, rest, err := record.Next(rest); batch != nil && err == nil; batch, rest, err = record.Next(rest) {
				r.From = batch.NextOffset()
			}
		}
	}
}

// BenchmarkLargeTopic needs 3 GB of disk. SQL_RECORDS sets another number of records than 10 million.
//
//	go test ./sql -run '^$' -bench LargeTopic -benchtime 1x
func BenchmarkLargeTopic(b *testing.B) {
	m, records := up(b), setting(b, "SQL_RECORDS", 10_000_000)
	client := load(b, m, records)

	// The CPU time of this process for a record. The broker is another process.
	b.Run("FilterAndCount", func(b *testing.B) {
		var fetch, all time.Duration
		for b.Loop() {
			began := cpu()
			fetchAll(b, client)
			fetched := cpu()
			q := must(query.Prepare(b.Context(), query.Config{Client: client}, "select count(*) from big where region = 'eu' and amount > 500"))(b)
			if a := must(q.Collect(b.Context()))(b); a.Read != int64(records) || a.Rows[0][0].String() != fmt.Sprint(records/1000*124) {
				b.Fatalf("the answer is %+v", a)
			}
			fetch, all = fetch+fetched-began, all+cpu()-fetched
		}
		b.ReportMetric(float64(fetch)/float64(b.N*records), "fetch-ns/record")
		b.ReportMetric(float64(all-fetch)/float64(b.N*records), "beyond-ns/record")
	})

	// The largest resident size of the command with a group for each record, and what a query without groups has of that.
	b.Run("AGroupForEachRecord", func(b *testing.B) {
		run := func(statement string) (state *exec.Cmd, mib float64) {
			cmd := exec.Command(node.Binary(b), "sql", statement, "-b", m.kafka, "--budget", "time=none")
			_ = cmd.Run() // the exit code is looked at
			return cmd, float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) / 1024
		}
		for b.Loop() {
			_, idle := run("select count(*) from big where rowoffset < 1")
			cmd, most := run("select id, count(*), sum(amount) from big group by id")
			if code := cmd.ProcessState.ExitCode(); code != 3 || most-idle > 256 {
				b.Errorf("it exits with %d and takes %.0f MiB more; want 3, within the budget of 256 MiB", code, most-idle)
			}
			b.ReportMetric(idle, "idle-MiB")
			b.ReportMetric(most, "MiB")
		}
	})
}

// BenchmarkProducerBesideQueries compares the latency of a producer on a quiet node with that beside eight queries at once in the node's
// console, and with that beside another process that only keeps one processor busy. The three alternate. It needs a quiet machine, and
// takes a minute and a half.
//
//	go test ./sql -run '^$' -bench ProducerBesideQueries -benchtime 1x
func BenchmarkProducerBesideQueries(b *testing.B) {
	m := up(b)
	must(kadm.NewClient(load(b, m, 500_000)).CreateTopics(b.Context(), 1, 1, nil, "live"))(b)
	producer, phase := m.client(b, kgo.ProducerLinger(0)), time.Duration(setting(b, "SQL_SECONDS", 5))*time.Second
	produce := func(length time.Duration) (all []time.Duration) {
		pace := time.NewTicker(2 * time.Millisecond)
		defer pace.Stop()
		for until := time.Now().Add(length); time.Now().Before(until); <-pace.C {
			began := time.Now()
			must(0, producer.ProduceSync(b.Context(), &kgo.Record{Topic: "live", Value: make([]byte, 300)}).FirstErr())(b)
			all = append(all, time.Since(began))
		}
		return all
	}
	produce(time.Second)
	var quiet, busy, loop []time.Duration
	var read atomic.Int64
	for b.Loop() {
		for range 5 {
			quiet = append(quiet, produce(phase)...)
			ctx, stop := context.WithCancel(b.Context())
			var users sync.WaitGroup
			for range 8 {
				users.Go(func() { askUntil(ctx, b, m, &read) })
			}
			busy = append(busy, produce(phase)...)
			stop()
			users.Wait()
			spin := exec.CommandContext(b.Context(), "sh", "-c", "while :; do :; done")
			must(0, spin.Start())(b)
			loop = append(loop, produce(phase)...)
			must(0, spin.Process.Kill())(b)
			_ = spin.Wait() // it was killed
		}
	}
	if read.Load() == 0 {
		b.Error("no query was answered, so the figures mean nothing")
	}
	p99 := func(all []time.Duration) float64 {
		return slices.Sorted(slices.Values(all))[len(all)*99/100].Seconds() * 1000
	}
	b.ReportMetric(p99(quiet), "quiet-p99-ms")
	b.ReportMetric(p99(busy), "busy-p99-ms")
	b.ReportMetric(p99(loop), "loop-p99-ms")
	b.ReportMetric(p99(busy)/p99(quiet), "times")
	b.ReportMetric(float64(read.Load()), "records-answered")
}

func askUntil(ctx context.Context, b *testing.B, m mill, read *atomic.Int64) {
	const body = `{"statement": "select region, count(*), sum(amount) from big where qty > 2 and rowoffset < 25000 group by region"}`
	for ctx.Err() == nil {
		request := must(http.NewRequestWithContext(ctx, "POST", "http://"+m.console+"/api/sql", strings.NewReader(body)))(b)
		request.Header.Set("Content-Type", "application/json")
		var answer struct{ Read int64 }
		response, err := http.DefaultClient.Do(request)
		if err == nil {
			if err = json.NewDecoder(response.Body).Decode(&answer); response.StatusCode != http.StatusOK {
				err = fmt.Errorf("the console answers %s", response.Status)
			}
			response.Body.Close()
		}
		if read.Add(answer.Read); err != nil && ctx.Err() == nil {
			b.Error(err)
			return
		}
	}
}
