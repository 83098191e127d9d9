package backup_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/metrics"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const perTopic = 10

// load is a cluster with many partitions and groups, whose producers commit every 100 ms.
type load struct {
	connection
	topics  []string
	commits atomic.Int64
}

func startLoad(b *testing.B) *load {
	l, ctx := &load{connection: plain(node.StartNodes(b, nil).Addr)}, b.Context()
	admin := must(kadm.NewOptClient(l.with()...))
	defer admin.Close()
	for i := range max(bound("BACKUP_PARTITIONS", 1000)/perTopic, 1) {
		l.topics = append(l.topics, fmt.Sprint("t", i))
	}
	for some := range slices.Chunk(l.topics, 100) {
		check(must(admin.CreateTopics(ctx, perTopic, -1, nil, some...)).Error())
	}
	l.createGroups(b, admin)
	producers := bound("BACKUP_PRODUCERS", 20)
	for p := range producers {
		c := must(kgo.NewClient(l.with(kgo.TransactionalID(fmt.Sprint("p", p)), kgo.DefaultProduceTopic(l.topic(p)))...))
		b.Cleanup(c.Close)
		repeat(b, func(ctx context.Context) {
			err := cmp.Or(c.BeginTransaction(), c.ProduceSync(ctx, kgo.KeyStringRecord("a", ""), kgo.KeyStringRecord("b", "")).FirstErr(),
				retry.Sleep(ctx, 100*time.Millisecond))
			if c.EndTransaction(ctx, err == nil) == nil && err == nil {
				l.commits.Add(1)
			}
		})
	}
	testrun.Await(b, patience, "the producers", func() bool { return l.commits.Load() > 20*int64(producers) })
	return l
}

// createGroups gives each group the offsets of one topic. It sends the commits together, because each waits for its replication.
func (l *load) createGroups(b *testing.B, admin *kadm.Client) {
	left := map[string]kadm.Offsets{}
	for g := range bound("BACKUP_GROUPS", 100) {
		var offsets kadm.Offsets
		for p := range int32(perTopic) {
			offsets.AddOffset(l.topic(g), p, 0, -1)
		}
		left[fmt.Sprint("g", g)] = offsets
	}
	testrun.Await(b, patience, "the groups", func() bool {
		done := make(chan string, len(left))
		var committing sync.WaitGroup
		for group, offsets := range left {
			committing.Go(func() {
				if admin.CommitAllOffsets(b.Context(), group, offsets) == nil {
					done <- group
				}
			})
		}
		committing.Wait()
		for range len(done) {
			delete(left, <-done)
		}
		return len(left) == 0
	})
}

func (l *load) topic(n int) string { return l.topics[n%len(l.topics)] }

// backUp starts a backup into a directory. The channel gets each point when it is stored.
func (l *load) backUp(b *testing.B, figures *backup.Metrics) (_ <-chan backup.Progress, stop func()) {
	points := make(chan backup.Progress, 1000)
	o := backup.Options{Client: l.connection, Store: must(store.Open(b.TempDir())), Metrics: figures,
		OnPoint: func(p backup.Progress) { points <- p }}
	return points, repeat(b, func(ctx context.Context) { check(backup.Run(ctx, o)) })
}

// commitRate returns the commits per second while a function runs.
func (l *load) commitRate(during func()) float64 {
	began, before := time.Now(), l.commits.Load()
	during()
	return float64(l.commits.Load()-before) / time.Since(began).Seconds()
}

// watchHolds collects the values of the metric of the last hold. Its result stops that, and returns them sorted, in milliseconds.
func watchHolds(b *testing.B, figures *backup.Metrics) func() []float64 {
	metric, holds := regexp.MustCompile(`\nmillrace_backup_hold_seconds (\S+)`), []float64(nil)
	stop := every(b, 10*time.Millisecond, func(context.Context) {
		var page strings.Builder
		metrics.Write(&page, figures.Families()...)
		holds = append(holds, 1000*must(strconv.ParseFloat(metric.FindStringSubmatch(page.String())[1], 64)))
	})
	return func() []float64 {
		stop()
		return slices.Sorted(slices.Values(slices.Compact(holds)[1:])) // the first value is from before
	}
}

// BenchmarkHold reports how long commits are held, how many points are exact, and the commits with and without a backup.
func BenchmarkHold(b *testing.B) {
	l, figures := startLoad(b), new(backup.Metrics)
	alone := func() { _ = retry.Sleep(b.Context(), backup.DefaultEvery) }
	before := l.commitRate(alone)
	points, stop := l.backUp(b, figures)
	<-points
	kinds, watched := map[format.Kind]float64{}, watchHolds(b, figures)
	during := l.commitRate(func() {
		for b.Loop() {
			kinds[(<-points).Kind]++
		}
	})
	if holds := watched(); len(holds) > 0 {
		b.ReportMetric(float64(len(holds)), "holds")
		b.ReportMetric(holds[len(holds)/2], "median-hold-ms")
		b.ReportMetric(holds[len(holds)*99/100], "p99-hold-ms")
	}
	stop()
	b.ReportMetric(100*kinds[format.Exact]/float64(b.N), "%exact")
	b.ReportMetric(during, "commits/s")
	b.ReportMetric(before, "commits/s-before")
	b.ReportMetric(l.commitRate(alone), "commits/s-after")
}

// write writes random records to all partitions in turn, and counts the acknowledged bytes.
func (l *load) write(b *testing.B, bytesPerSecond int) *atomic.Int64 {
	client := must(kgo.NewClient(l.with(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...))
	b.Cleanup(client.Close)
	value, written, began, n := make([]byte, 10_000), new(atomic.Int64), time.Now(), 0
	must(rand.Read(value))
	every(b, 200*time.Millisecond, func(ctx context.Context) {
		for due := int(time.Since(began).Seconds()*float64(bytesPerSecond)) / len(value); n < due; n++ {
			client.Produce(ctx, &kgo.Record{Topic: l.topic(n / perTopic), Partition: int32(n % perTopic), Value: value},
				func(_ *kgo.Record, err error) {
					if err == nil {
						written.Add(int64(len(value)))
					}
				})
		}
	})
	return written
}

// BenchmarkRecoveryPoint reports the share of the time in which the newest exact point in the store is under 15 seconds old.
func BenchmarkRecoveryPoint(b *testing.B) {
	const goal = 15 * time.Second
	l := startLoad(b)
	points, _ := l.backUp(b, new(backup.Metrics))
	newest := <-points
	for newest.Kind != format.Exact {
		newest = <-points
	}
	written, last := l.write(b, bound("BACKUP_MB", 1)*1e6), time.Now()
	var late, oldest time.Duration
	for b.Loop() {
		p := <-points
		age := time.Since(newest.Time)
		late, oldest, last = late+min(max(age-goal, 0), time.Since(last)), max(oldest, age), time.Now()
		if p.Kind == format.Exact {
			newest = p
		} else {
			b.Logf("point %d is %s: %v", p.Number, p.Kind, p.Reasons)
		}
	}
	b.ReportMetric(100-100*late.Seconds()/b.Elapsed().Seconds(), "%under-15s")
	b.ReportMetric(oldest.Seconds(), "max-age-s")
	b.ReportMetric(float64(written.Load())/1e6/b.Elapsed().Seconds(), "MB/s")
}
