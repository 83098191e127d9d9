package commitlog

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// A log has one writer at a time: the leader, or the fetcher that follows another leader, of one leader epoch. SetWriter says
// which. It only stores a number, so that a change of role never waits for a write; every change of the log's end compares it
// after it has got Log.mu. So once an append or a truncation of a newer epoch has had mu, none of an older epoch comes any more.

// ErrWriter says that the caller's role has ended: nothing was changed.
var ErrWriter = kafka.NotLeaderOrFollower.Errorf("the log has another writer")

// writerRole is a role in a leader epoch: twice the epoch, and one more for its leader.
type writerRole int64

// anyWriter is the writer of a log until SetWriter is called: every caller may write.
const anyWriter writerRole = math.MinInt64

func leaderOf(epoch int32) writerRole   { return 2*writerRole(epoch) + 1 }
func followerIn(epoch int32) writerRole { return 2 * writerRole(epoch) }

// SetWriter says in which role the log's end may change from now on. A write that is under way ends as it began.
func (l *Log) SetWriter(epoch int32, leads bool) {
	w := followerIn(epoch)
	if leads {
		w = leaderOf(epoch)
	}
	l.writer.Store(int64(w))
}

// mayWrite returns ErrWriter unless w is the log's writer. mu is held.
func (l *Log) mayWrite(w writerRole) error {
	if now := writerRole(l.writer.Load()); now != w && now != anyWriter && w != anyWriter {
		return ErrWriter
	}
	return nil
}

// Bounds returns the offsets of the first record and of the next one to come. It waits for a write that is under way: once SetWriter was called
// for a new leader epoch, none comes after it that began in the one before.
func (l *Log) Bounds() (start, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start.Load(), l.end.Load()
}

// BeginEpoch notes that this node leads from the log's end on, unless the epoch has begun already, and returns where it began.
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

// Follower is a log as the fetcher of one leader epoch changes it. Its methods return ErrWriter when the epoch is over.
type Follower struct {
	log    *Log
	writer writerRole
	hold   bool
}

// Follow returns the log for the fetcher of a leader epoch.
func (l *Log) Follow(epoch int32) Follower { return Follower{log: l, writer: followerIn(epoch)} }

// Holding returns a follower whose appends have that value of AppendOptions.Hold.
func (f Follower) Holding(hold bool) Follower {
	f.hold = hold
	return f
}

// Append is Log.AppendFollower.
func (f Follower) Append(records []byte, now time.Time) (AppendInfo, error) {
	return f.log.appendFollower(records, f.writer, f.hold, now)
}

// TruncateTo is Log.TruncateTo.
func (f Follower) TruncateTo(offset int64) error {
	return f.log.handles.RetryOnFDLimit(func() error { return f.log.truncateTo(offset, f.writer) })
}

// RestartAt is Log.TruncateFullyAndStartAt.
func (f Follower) RestartAt(offset int64) error {
	return f.log.truncateFully(offset, f.writer)
}
