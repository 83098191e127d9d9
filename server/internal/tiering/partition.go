package tiering

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// Partition is a partition that this node leads in one leader epoch, and what object storage has of it.
type Partition struct {
	tiers    *Tiers
	replica  Replica
	name     kafka.TopicPartition
	location Location
	log      *commitlog.Log
	epoch    int32
	stored   *tier.Partition
	ctx      context.Context // ends with the leadership
	end      context.CancelFunc

	initialEnd int64 // see tier.Local

	busy bool // a round is under way or waits for its turn; guarded by tiers.mu

	mu      sync.Mutex
	readers []func() // called once it is known what object storage has

	failed atomic.Bool // the last request to object storage has failed

	settled atomic.Bool // it is known where an empty log begins

	pause time.Duration // after load has failed; only load touches it
	quiet idleState     // only rounds touch it
	alone bool          // the objects of earlier eras are deleted; only rounds touch it

	sourceStart atomic.Int64 // see FollowStart

	// The size and the number of the closed segments that are not uploaded yet.
	lagBytes, lagSegments atomic.Int64
}

// Lead starts tiering for a leader epoch. It does not wait for object storage.
func (s *Tiers) Lead(r Replica, at Location, log *commitlog.Log, epoch int32) *Partition {
	t := &Partition{tiers: s, replica: r, name: at.Name, location: at, log: log, epoch: epoch}
	t.stored = s.tier.Partition(at.Name, at.ID, at.Era)
	t.stored.StartMoved = r.StartMoved
	if r.Replicated() {
		t.initialEnd = log.EndOffset()
	}
	t.ctx, t.end = context.WithCancel(s.ctx)
	s.mu.Lock()
	s.led[t] = struct{}{}
	s.mu.Unlock()
	return t
}

// Load asks object storage what it has, in the background. Call it once the replica's readers can find t.
func (t *Partition) Load() { t.tiers.do(&t.tiers.loads, t.load) }

// End stops tiering, because the leader epoch is over or the topic is no longer tiered.
func (t *Partition) End() {
	t.end()
	t.tiers.mu.Lock()
	defer t.tiers.mu.Unlock()
	delete(t.tiers.led, t)
}

// Epoch returns the leader epoch.
func (t *Partition) Epoch() int32 { return t.epoch }

// Period returns how often tiered storage had been turned on again when t began.
func (t *Partition) Period() int64 { return t.location.Period }

// Holes returns the offsets that object storage lacks. Those that the source of a copy has deleted are left out.
func (t *Partition) Holes() []tier.Hole {
	return slices.DeleteFunc(t.stored.Holes(), func(h tier.Hole) bool { return h.To <= t.sourceStart.Load() })
}

// Loaded reports whether it is known what object storage has.
func (t *Partition) Loaded() bool { return t.stored.Loaded() }

// Settled reports whether, beyond that, an empty local log has been made to begin after it.
func (t *Partition) Settled() bool { return t.settled.Load() }

// EpochAt returns the leader epoch of a record in object storage, or -1.
func (t *Partition) EpochAt(offset int64) int32 { return t.stored.EpochAt(offset) }

// FollowStart has object storage delete what the source of a copy has deleted. It does not wait. Its calls must not overlap.
func (t *Partition) FollowStart(start int64) {
	if start > t.sourceStart.Load() {
		t.sourceStart.Store(start)
		t.replica.StartMoved()
		t.Round()
	}
}

// restore makes an empty log continue after the records in object storage.
func (t *Partition) restore(at int64) error {
	restored, err := t.replica.Restore(t.epoch, at)
	if err != nil {
		return logError{err}
	}
	if restored {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		t.tiers.log.Warn("a partition has lost its local log. The leader restarts the log after the last offset in tiered storage. "+
			"Records that had not been uploaded are lost", logged.LocalLogLost,
			"partition", t.name, "epoch", t.epoch, "from", t.stored.Start(), "at", at)
	}
	return nil
}

// load asks object storage what it has, and retries until it knows.
func (t *Partition) load() {
	s := t.tiers
	if t.ctx.Err() != nil {
		return
	}
	err := t.firstLoad()
	if local := (logError{}); errors.As(err, &local) {
		t.logFailed(local.error)
	} else {
		t.report("find out what object storage has", err)
	}
	if err != nil {
		t.pause = retry.Longer(t.pause, firstTierPause, longestTierPause)
		s.later(t.pause, &s.loads, t.load)
		return
	}
	t.pause = 0
	t.settled.Store(true)
	t.mu.Lock()
	readers := t.readers
	t.readers = nil
	t.mu.Unlock()
	for _, ready := range readers {
		ready()
	}
	t.replica.Loaded()
	t.Round()
	s.arm()
}

func (t *Partition) firstLoad() error {
	ours, err := t.local()
	if err != nil {
		return err
	}
	if err := t.stored.Load(t.ctx, ours); err != nil {
		return err
	}
	if ours.End > 0 {
		return t.checkEpoch(ours.End)
	}
	if t.Copied() == 0 {
		return nil
	}
	if t.epoch > 0 && t.log.EndOffset() == 0 {
		// Records of an earlier epoch cannot continue the stored ones: the next leader would take those for another branch.
		if err := t.checkEpoch(0); err != nil || t.ctx.Err() != nil {
			return err
		}
		if err := t.restore(t.Copied()); err != nil || t.log.StartOffset() > 0 {
			return err
		}
	}
	// The log was empty, and new records take these offsets. The objects no longer match it.
	if ours, err = t.begun(); err != nil {
		return err
	}
	return t.stored.Load(t.ctx, ours)
}

// checkEpoch ends the leadership if its epoch was used before. New records would otherwise count as those that the objects have.
func (t *Partition) checkEpoch(end int64) error {
	latest, err := t.stored.ReusedEpoch(t.ctx, t.epoch, end)
	if latest >= 0 {
		t.replica.Outgrown(t.epoch, latest)
	}
	return err
}

// local describes the local log.
func (t *Partition) local() (tier.Local, error) {
	ours := tier.Local{LeaderEpoch: t.epoch, InitialEnd: t.initialEnd, BatchAt: t.batchAt}
	ours.Start, ours.End = t.log.Bounds()
	history, err := t.log.EpochHistory()
	if err != nil {
		return ours, logError{err}
	}
	for _, e := range history {
		// No record confirms an epoch at the end of a log. After a crash, that of an empty log may be from an outdated file.
		if e.Start >= ours.End && e.Epoch != t.epoch {
			continue
		}
		ours.Epochs = append(ours.Epochs, tier.Epoch{Epoch: e.Epoch, Start: e.Start})
	}
	return ours, nil
}

// begun is local for a log that takes appends. If that is empty, all objects contradict it.
func (t *Partition) begun() (tier.Local, error) {
	ours, err := t.local()
	if ours.End == 0 {
		ours.End, ours.Epochs = 1, []tier.Epoch{{Epoch: math.MaxInt32}}
	}
	return ours, err
}

// advanceStart deletes the records below an offset in object storage.
func (t *Partition) advanceStart(ctx context.Context, offset int64) error {
	ours, err := t.local()
	if err != nil {
		return err
	}
	return t.stored.AdvanceStart(ctx, offset, ours.EpochAt(offset-1))
}

// batchAt reads the batch of the local log that has an offset. It returns none for a damaged one: object storage may have its only
// sound bytes.
func (t *Partition) batchAt(offset int64) ([]byte, error) {
	s, err := t.log.Read(offset, 0, t.log.EndOffset(), true)
	if kafka.CodeOf(err) == kafka.CorruptMessage {
		_ = t.replica.ReadFailed(err) // the replica acts on the damage
		return nil, nil
	}
	if err != nil {
		return nil, logError{err}
	}
	if s.Range == nil {
		return nil, nil
	}
	defer s.Range.Release()
	batch := make([]byte, s.Range.Len())
	if n, err := s.Range.ReadAt(batch, 0); n < len(batch) {
		return nil, logError{err}
	}
	if _, _, damage := record.SplitChecked(batch); damage != nil {
		batch = nil
	}
	return batch, nil
}

// How long a partition is left alone after object storage has failed, at first and at most.
const (
	firstTierPause   = 100 * time.Millisecond
	longestTierPause = 30 * time.Second
)

// maxReaders is how many waiting readers a partition remembers. Object storage may be down for long, and the others retry.
const maxReaders = 1000

// whenLoaded arranges that ready is called once it is known what object storage has. It returns false if that is known already.
func (t *Partition) whenLoaded(ready func()) bool {
	if t.stored.Loaded() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stored.Loaded() {
		return false
	}
	if ready != nil && len(t.readers) < maxReaders {
		t.readers = append(t.readers, ready)
	}
	return true
}

// Round schedules copying and expiry for the partition, unless they are scheduled or running.
func (t *Partition) Round() {
	s := t.tiers
	s.mu.Lock()
	busy := t.busy
	t.busy = true
	s.mu.Unlock()
	if busy {
		return
	}
	s.do(&s.copies, func() {
		t.round()
		s.mu.Lock()
		t.busy = false
		s.mu.Unlock()
	})
}

// report notes how object storage has answered, and logs when it begins to fail.
func (t *Partition) report(doing string, err error) {
	s := t.tiers
	if t.ctx.Err() != nil { // the leadership has ended
		return
	}
	t.failed.Store(err != nil)
	if err == nil {
		return
	}
	t.replica.Counts().CopyErrors.Add(1)
	if s.failing.CompareAndSwap(false, true) {
		// Verdict: harmless.
		s.log.Error("object storage fails, so segments are not uploaded and local disk usage grows; produce requests and local reads "+
			"continue. Check the store and its credentials", logged.HasOwnFinding, "partition", t.name, "doing", doing, "err", err)
	}
}
