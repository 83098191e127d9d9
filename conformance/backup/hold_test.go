package backup_test

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/backup"
	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/metrics"
	"github.com/millrace-io/millrace/internal/retry"
	"github.com/millrace-io/millrace/internal/testrun"
)

// BenchmarkHold reports how long commits are held, and how many points are exact, while producers commit every 100 ms.
func BenchmarkHold(b *testing.B) {
	const perTopic = 10
	source, ctx := plain(node.StartNodes(b, nil).Addr), b.Context()
	admin := must(kadm.NewOptClient(source.with()...))
	defer admin.Close()
	names := make([]string, max(bound("BACKUP_PARTITIONS", 1000)/perTopic, 1))
	for i := range names {
		names[i] = fmt.Sprint("t", i)
	}
	for some := range slices.Chunk(names, 100) {
		check(must(admin.CreateTopics(ctx, perTopic, -1, nil, some...)).Error())
	}
	for g := range bound("BACKUP_GROUPS", 100) {
		var offsets kadm.Offsets
		for p := range int32(perTopic) {
			offsets.AddOffset(names[g%len(names)], p, 0, -1)
		}
		testrun.Await(b, patience, "a commit", func() bool { return admin.CommitAllOffsets(ctx, fmt.Sprint("g", g), offsets) == nil })
	}
	var commits atomic.Int64
	producers := bound("BACKUP_PRODUCERS", 20)
	for p := range producers {
		c := must(kgo.NewClient(source.with(kgo.TransactionalID(fmt.Sprint("p", p)), kgo.DefaultProduceTopic(names[p%len(names)]))...))
		b.Cleanup(c.Close)
		repeat(b, func(ctx context.Context) {
			err := cmp.Or(c.BeginTransaction(), c.ProduceSync(ctx, kgo.KeyStringRecord("a", ""), kgo.KeyStringRecord("b", "")).FirstErr(),
				retry.Sleep(ctx, 95*time.Millisecond))
			if c.EndTransaction(ctx, err == nil) == nil && err == nil {
				commits.Add(1)
			}
		})
	}
	testrun.Await(b, patience, "the producers", func() bool { return commits.Load() > 20*int64(producers) })

	points, figures := make(chan format.Kind, 1000), new(backup.Metrics)
	o := backup.Options{Client: source, Store: must(store.Open(b.TempDir())), Metrics: figures,
		OnPoint: func(p backup.Progress) { points <- p.Kind }}
	repeat(b, func(ctx context.Context) { check(backup.Run(ctx, o)) })
	<-points
	commits.Store(0)
	var holds []float64
	kinds := map[format.Kind]float64{}
	for b.Loop() {
		kinds[<-points]++
		var page strings.Builder
		metrics.Write(&page, figures.Families()...)
		seconds := regexp.MustCompile(`(?m)^millrace_backup_hold_seconds (\S+)`).FindStringSubmatch(page.String())[1]
		holds = append(holds, 1000*must(strconv.ParseFloat(seconds, 64)))
	}
	slices.Sort(holds)
	b.ReportMetric(holds[len(holds)/2], "median-hold-ms")
	b.ReportMetric(holds[len(holds)-1], "max-hold-ms")
	b.ReportMetric(100*kinds[format.Exact]/float64(len(holds)), "%exact")
	b.ReportMetric(float64(commits.Load())/b.Elapsed().Seconds(), "commits/s")
}
