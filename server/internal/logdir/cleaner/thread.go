package cleaner

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// thread compacts one log after another.
type thread struct {
	config   Config
	keys     *commitlog.KeyMap
	capacity int64 // of keys
}

// keysFor returns an offset map for up to maxKeys keys, within this thread's share of log.cleaner.dedupe.buffer.size.
func (t *thread) keysFor(maxKeys int64) *commitlog.KeyMap {
	bytes := t.config.DedupeBytes / int64(max(1, t.config.Threads))
	maxKeys = min(maxKeys, int64(float64(bytes)/commitlog.KeyBytes))
	if t.keys == nil || t.capacity < maxKeys {
		t.keys = nil // free the old one first
		t.keys, t.capacity = commitlog.NewKeyMap(bytes, t.config.LoadFactor, maxKeys), maxKeys
	}
	return t.keys
}

// clean compacts a log once. If an operator has requested compaction with the topic setting compaction.requested.ms, it repeats that
// while the log needs compaction and the request is not satisfied.
func (t *thread) clean(j *job) {
	owner, wall := j.log.Owner(), j.cleaner.o.Wall
	for !j.paused() {
		err := t.pass(j)
		j.endOffset = -1 // makes the next scan measure the log again
		if err != nil {
			s := &State{}
			if old := j.state.Load(); old != nil { // nil if the topic is no longer compacted
				*s = *old
			}
			j.failed(s, err, wall())
			j.state.Store(s)
			if j.rescanAt > 0 {
				j.endOffset, j.highWatermark = j.log.Records().EndOffset(), owner.HighWatermark()
			}
			return
		}
		s := j.measure(owner.LogConfig(), wall())
		s.Err, s.FailedAt = nil, time.Time{}
		j.state.Store(s)
		if requested := owner.LogConfig().CompactionRequested; !s.due || requested == 0 || requested == j.satisfiedRequest {
			return
		}
	}
}

func (t *thread) pass(j *job) error {
	l, log, d := j.log, j.log.Records(), j.log.Dir()
	l.Touch()
	begun := time.Now()
	if s := j.state.Load(); s != nil {
		j.done.Store(0)
		j.total.Store(s.Clean + 2*s.Dirty) // the dirty part is read twice
	}
	generation := log.TruncationGeneration() // read first: a truncation lowers FirstDirty, and then changes the generation
	first := l.FirstDirty()
	// The compaction basis records what compaction has removed from the log. It is saved before this pass removes anything.
	c := &basisUpdater{log: l, generation: generation, clean: max(first, log.StartOffset()), now: j.cleaner.o.Wall()}
	c.extraRetention, c.replacing = j.cleaner.o.ExtraTombstoneRetention(l), &j.replacing
	c.replacing.refresh(l.Basis(), generation)
	c.mayPurge = c.clean >= c.replacing.below
	stable, err := log.LastStable(l.Owner().HighWatermark())
	if err != nil {
		j.total.Store(0)
		return err
	}
	done, err := log.Clean(d.Context(), commitlog.CleanOptions{
		FirstDirty: first, Limit: stable, Now: c.now, Keys: t.keysFor,
		MayPurge: c.mayPurgeBatch, BeforeReplace: c.recordRemovals,
		BufferBytes: int(max(t.config.BufferBytes/int64(max(1, t.config.Threads))/2, 4<<10)),
		Limiter:     j.cleaner, CheckSpace: func(bytes int64) error { return d.CheckFreeSpace(int(bytes)) },
		PrepareRewrite: func() (func(), error) { return l.PrepareRewrite(logdir.KeepAllRecords) }, Progress: j.advance,
	})
	j.total.Store(0)
	j.cleaner.count(&done, time.Since(begun))
	l.UnlinkLater()
	if err == nil && done.FirstDirty != first {
		err = c.finish(done.FirstDirty)
	}
	if err != nil {
		return err
	}
	level := slog.LevelDebug
	if done.Read >= loggedBytes {
		level = slog.LevelInfo
	}
	d.Logger().Log(d.Context(), level, "compacted a log", "partition", l.Name(), "up_to", done.FirstDirty, "bytes_before", done.Before, "bytes_after", done.After, "records_dropped", done.Dropped, "took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// advance counts bytes that the running pass has processed.
func (j *job) advance(bytes int64) {
	j.done.Add(bytes)
	j.progress.Add(bytes)
	j.cleaner.progress.Add(bytes)
}

// Wait implements commitlog.Limiter: it limits what all threads read and write together.
func (c *Cleaner) Wait(ctx context.Context, n int) error {
	rate := int64(quota.NoLimit)
	if limit := c.o.Config().BytesPerSecond; limit > 0 && limit < quota.NoLimit {
		rate = int64(limit)
	}
	c.throttle.SetRate(rate)
	return c.throttle.Wait(ctx, n)
}
