package task

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// headersGrowth limits how much all headers of a record may grow together when they are decoded. A converter sees only one header at a time.
const headersGrowth = 16 << 20

var (
	errHeadersGrew = fmt.Errorf("the record costs too much: its headers take more than %s when decoded", amount.Bytes(headersGrowth))
	errNoMemory    = errors.New("a large record waits for memory that other sinks have; look for sinks that are paused or cannot write")
)

// growth accounts for the memory by which a sink's decoded records exceed their fetched size. It borrows those bytes from a pool until Put has
// returned. While the pool is empty, batches are smaller, and only a record that alone grows beyond footprint.FreeBytes waits.
type growth struct {
	pool     *work.Pool
	borrowed atomic.Int64 // for all batches; the reader owns the other fields

	grown, loan int          // bytes that the reader's current batch has grown by, and has borrowed
	awaited     work.Account // has the memory that the last record of that batch has waited for
}

// covers borrows enough for the current batch to grow by more bytes, and reports whether the pool had that much.
func (g *growth) covers(more int) bool {
	need := g.grown + more - footprint.FreeBytes - g.loan
	if need <= 0 {
		return true
	}
	if need = max(need, footprint.FreeBytes/4); !g.pool.TryAcquire(int64(need)) {
		return false
	}
	g.loan += need
	g.borrowed.Add(int64(need))
	return true
}

// add counts a record of the batch, and reports whether another may follow.
func (g *growth) add(in *kgo.Record, weight int) bool {
	g.grown += grownBy(in, weight)
	return !g.awaited.Borrows() && g.covers(0)
}

func grownBy(in *kgo.Record, weight int) int { return max(0, weight-len(in.Key)-len(in.Value)) }

// handOver ends the current batch. Its first record carries the borrowed amount, which is released after Put.
func (g *growth) handOver(batch []sinkRecord) {
	if len(batch) > 0 {
		batch[0].loan = int64(g.loan)
	} else {
		g.release(int64(g.loan))
	}
	g.grown, g.loan = 0, 0
}

func (g *growth) release(loan int64) {
	if loan > 0 {
		g.borrowed.Add(-loan)
		g.pool.Release(loan)
	}
}

// close is called when the reader and the loop have ended.
func (g *growth) close() {
	g.release(g.borrowed.Load())
	g.awaited.Reset()
}

// decodeWithin decodes a record, and returns its weight. A record that has to wait for memory is dropped meanwhile, and decoded again.
// Before that wait, drain passes the earlier records through Put.
func (r *sink) decodeWithin(ctx context.Context, in *kgo.Record, out *connect.SinkRecord, drain func()) (weight int, err error) {
	if err := r.decode(ctx, in, out); err != nil {
		return 0, err
	}
	g, weight := &r.growth, weigh(&out.Record)
	more := grownBy(in, weight)
	if more <= footprint.FreeBytes || g.covers(more) {
		return weight, nil
	}
	out.Key, out.Value, out.Headers = connect.Datum{}, connect.Datum{}, nil
	drain()
	if err := r.awaitMemory(ctx, more); err != nil {
		return 0, err
	}
	return weight, r.decode(ctx, in, out)
}

// awaitMemory leaves the queue of the pool now and then to try again. The record at its head may be too large for what is free, and then
// waits as long as the sink that has overdrawn the pool cannot write.
func (r *sink) awaitMemory(ctx context.Context, more int) error {
	defer r.Health.record.note(nil)
	for g := &r.growth; ctx.Err() == nil; {
		turn, cancel := context.WithTimeout(ctx, stallShown)
		g.awaited = work.Account{Pool: g.pool, Context: turn}
		taken := g.awaited.Take(more)
		if cancel(); taken || g.covers(more) {
			return nil
		}
		r.Health.record.note(errNoMemory)
	}
	return ctx.Err()
}
