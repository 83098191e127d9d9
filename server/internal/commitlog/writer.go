package commitlog

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// A log has one writer at a time, for one leader epoch: either the leader, or the fetcher that follows another leader. SetWriter
// selects it. SetWriter only stores a number, so that a change of role never waits for a write. Every append and truncation compares
// that number with its own after it has locked Log.mu. So once a writer of a newer epoch has held mu, no writer of an older epoch can
// change the log.

// ErrWriterFenced says that the caller is no longer the log's leader or follower in its epoch. Nothing was changed.
var ErrWriterFenced = kafka.NotLeaderOrFollower.Errorf("the log has another writer")

// writerRole encodes a role in a leader epoch: twice the epoch for a follower, and one more for the leader.
type writerRole int64

// anyWriter is the writer of a log until SetWriter is called: every caller may write.
const anyWriter writerRole = math.MinInt64

func leaderOf(epoch int32) writerRole   { return 2*writerRole(epoch) + 1 }
func followerIn(epoch int32) writerRole { return 2 * writerRole(epoch) }

// SetWriter sets the leader epoch and the role that may append and truncate from now on. A write that is already in progress
// completes in its old role.
func (l *Log) SetWriter(epoch int32, leads bool) {
	w := followerIn(epoch)
	if leads {
		w = leaderOf(epoch)
	}
	l.writer.Store(int64(w))
}

// mayWrite returns ErrWriterFenced unless w is the log's current writer. The caller holds mu.
func (l *Log) mayWrite(w writerRole) error {
	if now := writerRole(l.writer.Load()); now != w && now != anyWriter && w != anyWriter {
		return ErrWriterFenced
	}
	return nil
}

// Bounds returns the log start offset and the log end offset. It waits for a write that is in progress. So after SetWriter was called
// for a new leader epoch, no write of the previous epoch can change the log once Bounds has returned.
func (l *Log) Bounds() (start, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start.Load(), l.end.Load()
}

// BeginEpoch records that this node's leader epoch begins at the log end offset, unless the epoch has begun already. It returns the
// epoch's start offset.
func (l *Log) BeginEpoch(epoch int32) (start int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.mayWrite(leaderOf(epoch)); err != nil {
		return -1, err
	}
	h, err := l.writable()
	if err != nil {
		return -1, err
	}
	if h.epochs.latest() < epoch {
		l.assignEpoch(h, epoch, l.end.Load())
	}
	return h.epochs.entries[len(h.epochs.entries)-1].Start, nil
}

// Follower is the handle through which the fetcher of one leader epoch changes a log. Its methods return ErrWriterFenced once SetWriter has
// selected another epoch or role.
type Follower struct {
	log       *Log
	writer    writerRole
	mayBuffer bool
}

// Follow returns the Follower for the fetcher of a leader epoch.
func (l *Log) Follow(epoch int32) Follower { return Follower{log: l, writer: followerIn(epoch)} }

// WithBuffering returns a copy of f whose appends may be buffered in memory if mayBuffer is true (see AppendOptions.MayBuffer).
func (f Follower) WithBuffering(mayBuffer bool) Follower {
	f.mayBuffer = mayBuffer
	return f
}

// Append appends batches that were fetched from the leader, as Log.AppendFollower does, if f is still the log's writer.
func (f Follower) Append(records []byte, now time.Time) (AppendInfo, error) {
	return f.log.appendFollower(records, f.writer, f.mayBuffer, now)
}

// TruncateTo truncates the log at offset, as Log.TruncateTo does, if f is still the log's writer.
func (f Follower) TruncateTo(offset int64) error {
	return f.log.handles.RetryOnFDLimit(func() error { return f.log.truncateTo(offset, f.writer) })
}

// RestartAt removes all records and makes the log begin at offset, if f is still the log's writer.
func (f Follower) RestartAt(offset int64) error {
	return f.log.truncateFully(offset, f.writer)
}
