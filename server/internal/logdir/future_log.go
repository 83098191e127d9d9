package logdir

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// FutureLog is a copy of a log that is being moved into this directory from another one on the same broker (KIP-113). The copy grows
// in <topic>-<partition>.<id>-future until Finish gives it the partition's name. A crash before that leaves a partial copy, which the
// next start deletes. A crash after it leaves two complete logs, and Load keeps the one with the newer records.
//
// One goroutine drives a FutureLog. It must end it with Discard or Abandon, unless the log that Finish returns takes over.
type FutureLog struct {
	dir        *Dir
	from       *Log
	readFailed func(error) error
	name       string
	log        atomic.Pointer[commitlog.Log]
	buf        []byte
	unsynced   commitlog.BulkBytes
	// firstDirty (the cleaner checkpoint) and clean (from CompactionBasis.Clean) say how far the original was compacted when copying
	// began. Later progress of the cleaner does not apply to the copy, whose first part still has the records that those passes
	// remove.
	firstDirty, clean int64
}

// futureLogs tracks the incomplete future logs in a directory.
type futureLogs struct {
	mu sync.Mutex
	// growing are the names of the subdirectories that are being written.
	growing map[string]bool
	// interrupted has the partitions whose move was interrupted by the last shutdown or crash, or by the shutdown in progress.
	interrupted []kafka.TopicPartition
}

func (c *futureLogs) setGrowing(name string, growing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.growing == nil {
		c.growing = map[string]bool{}
	}
	if c.growing[name] = true; !growing {
		delete(c.growing, name)
	}
}

// interrupt records that the move into the subdirectory name was interrupted. It returns false if that move is still in progress.
func (c *futureLogs) interrupt(name string, tp kafka.TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.growing[name] {
		return false
	}
	c.interrupted = append(c.interrupted, tp)
	return true
}

func (c *futureLogs) anyInterrupted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.interrupted) > 0
}

// TakeInterruptedMoves returns, once, the partitions that were being copied into the directory when the node last stopped.
func (d *Dir) TakeInterruptedMoves() []kafka.TopicPartition {
	d.futureLogs.mu.Lock()
	defer d.futureLogs.mu.Unlock()
	interrupted := d.futureLogs.interrupted
	d.futureLogs.interrupted = nil
	return interrupted
}

// copyStepBytes is how many bytes FutureLog.Step reads at a time.
const copyStepBytes = 1 << 20

// BeginCopy creates an empty future log in this directory as a copy of the given log. The function readFailed handles the errors
// from reading that log.
func (d *Dir) BeginCopy(from *Log, readFailed func(error) error) (*FutureLog, error) {
	c := &FutureLog{dir: d, from: from, readFailed: readFailed, name: commitlog.FutureDirName(from.name), buf: make([]byte, copyStepBytes)}
	c.firstDirty = from.FirstDirty()
	c.clean = max(from.Basis().Clean, from.log.StartOffset())
	d.futureLogs.setGrowing(c.name, true)
	log, err := d.create(from, c.name, *from.owner.LogConfig())
	if err != nil {
		d.futureLogs.setGrowing(c.name, false)
		return nil, c.check(err)
	}
	c.log.Store(log)
	return c, nil
}

// Records returns the commit log of the copy. Any goroutine may call it.
func (c *FutureLog) Records() *commitlog.Log { return c.log.Load() }

// check handles an error from the target disk, by marking the directory as full or offline, and returns the error. err may be nil.
func (c *FutureLog) check(err error) error {
	switch {
	case err == nil:
	case isFull(err):
		c.dir.space.markFull(err)
	case IsDiskFailure(err):
		c.dir.Fail(err)
	}
	return err
}

// Step copies some batches, and returns their size. It returns 0 when the copy has caught up.
func (c *FutureLog) Step() (int, error) {
	from, to := c.from.log, c.Records()
	if start := from.StartOffset(); start > to.EndOffset() {
		if err := c.check(to.TruncateFullyAndStartAt(start)); err != nil {
			return 0, err
		}
	}
	slice, err := from.Read(to.EndOffset(), len(c.buf), from.EndOffset(), true)
	if err != nil {
		if kafka.CodeOf(err) == kafka.OffsetOutOfRange { // retention has just deleted these records
			return 0, nil
		}
		return 0, c.readFailed(err)
	}
	if slice.Range == nil {
		return 0, nil
	}
	n := slice.Range.Len()
	if n > len(c.buf) {
		c.buf = make([]byte, n)
	}
	_, err = slice.Range.ReadAt(c.buf[:n], 0)
	slice.Range.Release()
	if err != nil {
		return 0, c.readFailed(err)
	}
	if err := c.dir.CheckFreeSpace(n); err != nil {
		return 0, err
	}
	if err := c.check(appendCopied(to, c.buf[:n])); err != nil || !c.unsynced.Add(n) {
		return n, err
	}
	return n, c.Flush()
}

// appendCopied appends batches to a future log. If DeleteRecords has put the log start offset inside the first batch, that batch
// begins before the start. The empty log is then restarted at the batch, and its start offset is restored after the append.
func appendCopied(log *commitlog.Log, batches []byte) error {
	_, err := log.AppendFollower(batches, time.Now())
	if !errors.Is(err, commitlog.ErrUnexpectedOffset) || log.StartOffset() != log.EndOffset() {
		return err
	}
	start := log.StartOffset()
	first, _, torn := record.Next(batches)
	if torn != nil {
		return err
	}
	if err := log.TruncateFullyAndStartAt(first.BaseOffset()); err != nil {
		return err
	}
	if _, err := log.AppendFollower(batches, time.Now()); err != nil {
		return err
	}
	return log.AdvanceStart(start)
}

// Flush fsyncs what was copied so far, which shortens Finish.
func (c *FutureLog) Flush() error { return c.check(flushOne(c.Records())) }

// Finish makes the copy durable under the partition's name, adds it to the checkpoints, and returns it ready for Attach. The
// original must not change meanwhile.
func (c *FutureLog) Finish() (*Log, error) {
	d, from, future := c.dir, c.from, c.Records()
	next := d.NewLog(from.name, from.id)
	if start := from.log.StartOffset(); start > future.StartOffset() {
		if err := future.AdvanceStart(start); err != nil {
			return nil, c.check(err)
		}
	}
	s := StrayState{High: from.highWatermark(), FirstDirty: c.firstDirty, Basis: from.Basis()}
	s.Basis.Clean = min(s.Basis.Clean, c.clean)
	if s.Basis.Purged > s.Basis.Clean {
		return nil, fmt.Errorf("compaction has removed tombstones of %s that its copy may need; move it again", from.name)
	}
	err := next.adopt(future, s, *from.owner.LogConfig(), func() error {
		err := errStopping
		// Queued, so that it follows the removal of a replica that has just left this directory.
		d.Queue(func() { err = d.fs.Rename(d.File(c.name), d.File(next.name.String())) }).Wait()
		return err
	})
	if err == nil {
		err = errors.Join(d.saveRecoveryPointsNow(next), d.saveHighWatermarksNow(next))
	}
	if next.log != nil {
		d.futureLogs.setGrowing(c.name, false)
		c.log.Store(next.log)
	}
	if err != nil {
		return nil, c.check(err)
	}
	return next, nil
}

// Discard deletes the future log, whether or not Finish was called.
func (c *FutureLog) Discard() {
	d := c.dir
	defer d.futureLogs.setGrowing(c.name, false)
	d.dropFromCheckpoints(c.from.name) // Finish may have saved its offsets
	if d.Offline() {
		return
	}
	log := c.Records()
	var renamed string
	err := d.WithReserve(func() (err error) {
		renamed, err = log.Delete(time.Now())
		return err
	})
	if isFull(err) {
		err = d.erase(log, c.name)
	}
	switch {
	case err != nil && log.Dir() != d.File(c.name): // it has the partition's name, so a new log would get its segments
		d.Fail(fmt.Errorf("delete the copy of %s: %w", c.from.name, err))
	case renamed != "":
		d.sync.dirChanged()
		d.host.Discard(renamed, 0)
	}
}

// Abandon closes the future log because the broker is stopping. The next start finds it, and TakeInterruptedMoves then reports it.
func (c *FutureLog) Abandon() {
	c.dir.futureLogs.setGrowing(c.name, false)
	c.dir.futureLogs.interrupt(c.name, c.from.name)
	c.Records().Close(time.Now())
}
