package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// valued is a steady source whose records have a value.
type valued struct {
	steady
	value []byte
}

func (v *valued) fetch(_ context.Context, copies []*logCopy, _ int) []fetched {
	f, o := fetched{responded: true, first: true, high: v.end}, record.NewBuilderOptions()
	for o.BaseOffset, o.LeaderEpoch = copies[0].Next, 0; o.BaseOffset < v.end; o.BaseOffset++ {
		b := record.NewBuilder(o)
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: v.value})
		f.batches = b.Build(f.batches)
	}
	return slices.Repeat([]fetched{f}, len(copies))
}

// History returns a backup that ends now. Each point adds a record to each partition of the topic t.
func History(t testing.TB, points, partitions, valueBytes int) *Memory {
	m, source := newMemory(), &valued{steady{partitions: partitions, policy: "delete"}, make([]byte, valueBytes)}
	m.now = m.now.Add(-time.Duration(points) * DefaultEvery)
	w, point := source.start(t, m)
	w.source = source
	for range points {
		point()
	}
	return m
}

// Requests returns how many requests the store has had.
func (m *memory) Requests() int { return m.requests }
