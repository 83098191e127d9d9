package backup_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/kafkatest"
)

// distant is a store that takes 30 ms for a read, and 200 ms for each page of a listing.
type distant struct{ *backup.Memory }

func (d distant) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	time.Sleep(30 * time.Millisecond)
	return d.Memory.Get(ctx, ref, position, length)
}

func (d distant) List(ctx context.Context, prefix string) ([]store.Object, error) {
	all, err := d.Memory.List(ctx, prefix)
	time.Sleep(time.Duration(1+len(all)/1000) * 200 * time.Millisecond)
	return all, err
}

// BenchmarkFourteenDays restores a topic of 1 GB that has some records in each of 120,960 points. It needs 5 GB of memory.
func BenchmarkFourteenDays(b *testing.B) {
	const points, partitions = int(14 * 24 * time.Hour / backup.DefaultEvery), 6
	m, ctx := backup.History(b, points, partitions, 1e9/points/partitions), b.Context()
	for b.Loop() {
		client, began, cpu, step := kafkatest.Start(b).Client(), time.Now(), testrun.CPU(), ""
		before := m.Requests()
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
		b.ReportMetric(float64(m.Requests()-before), "requests")
		b.ReportMetric((testrun.CPU() - cpu).Seconds(), "CPU-s")
		ends := must(kadm.NewClient(client).ListEndOffsets(ctx, "t"))["t"]
		for p := range int32(partitions) {
			backup.Same(b, ends[p].Offset >= int64(points), true)
		}
	}
}
