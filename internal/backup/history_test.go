package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/restore"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// valued is a steady source whose records have a value.
type valued struct {
	steady
	value []byte
}

func (v *valued) fetch(_ context.Context, copies []*logCopy, _ int) []fetched {
	f, o := fetched{answered: true, first: true, high: v.end}, record.NewBuilderOptions()
	for o.BaseOffset, o.LeaderEpoch = copies[0].Next, 0; o.BaseOffset < v.end; o.BaseOffset++ {
		b := record.NewBuilder(o)
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: v.value})
		f.batches = b.Build(f.batches)
	}
	return slices.Repeat([]fetched{f}, len(copies))
}

// distant is a store that takes 30 ms for a read, and 200 ms for each page of a listing.
type distant struct{ *memory }

func (d distant) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	time.Sleep(30 * time.Millisecond)
	return d.memory.Get(ctx, ref, position, length)
}

func (d distant) List(ctx context.Context, prefix string) ([]store.Object, error) {
	all, err := d.memory.List(ctx, prefix)
	time.Sleep(time.Duration(1+len(all)/1000) * 200 * time.Millisecond)
	return all, err
}

// BenchmarkFourteenDays restores a topic of 1 GB that has some records in each of 120,960 points. It needs 5 GB of memory.
func BenchmarkFourteenDays(b *testing.B) {
	const points, partitions = int(14 * day / DefaultEvery), 6
	m, ctx := newMemory(), b.Context()
	m.now = m.now.Add(-14 * day)
	source := &valued{steady{partitions: partitions, policy: "delete"}, make([]byte, 1e9/points/partitions)}
	w, point := source.start(b, m)
	w.source = source
	for range points {
		point()
	}
	for b.Loop() {
		client, began, cpu, step := kafkatest.Start(b).Client(), time.Now(), testrun.CPU(), ""
		m.requests = 0
		o := restore.Options{Backup: must(format.Open(ctx, distant{m})), Client: client, Request: restore.Request{Topics: []string{"t"}}}
		o.Progress = func(p restore.Progress) {
			if p.Step != step {
				step = p.Step
				b.Logf("%v: %s", time.Since(began).Round(time.Second), step)
			}
		}
		r := must(restore.Prepare(ctx, o))
		succeeds(b, r.Run(ctx))
		r.Close()
		b.ReportMetric(float64(m.requests), "requests")
		b.ReportMetric((testrun.CPU() - cpu).Seconds(), "CPU-s")
		ends := must(kadm.NewClient(client).ListEndOffsets(ctx, "t"))["t"]
		for p := range int32(partitions) {
			same(b, ends[p].Offset >= int64(points), true)
		}
	}
}
