package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A replica moves to another log directory of its broker (KIP-113) as a copy, Kafka's "future log", that then replaces the original:
//
//  1. The copy grows in a directory of its own, <topic>-<partition>.<id>-future, while the original serves requests.
//  2. When the copy has nearly caught up, appends are paused. The copy gets the remaining records, and is flushed and closed.
//  3. Its directory is renamed to the partition's name. From here on, a restart after a crash finds two complete logs. Load takes the
//     longer one, which is the copy as soon as something is appended to it.
//  4. The copy becomes the partition, with the original's role, and the original's directory is deleted.
//
// Steps 2 to 4 are called the swap. A crash before step 3 leaves a partial copy. The next start deletes it, and begins the move
// again.

// dirMoves tracks the replicas that are moving to another log directory of this broker. mu guards both maps.
type dirMoves struct {
	mu  sync.Mutex
	all map[kafka.TopicIDPartition]*dirMove
	// requested has the directories that MoveReplica has named for replicas that are not on this broker yet.
	requested map[kafka.TopicPartition]*logDir
}

// dirMove is the move of one replica to another log directory.
type dirMove struct {
	partition         *Partition
	to                *logDir
	copy              atomic.Pointer[logdir.FutureLog]
	originalTruncated atomic.Bool // the original was truncated, so what was copied may be wrong
	cancel            context.CancelFunc
	done              chan struct{}
	// swapDone is not nil during the swap, the last phase of the move, which pauses appends while the copy replaces the original. The
	// channel is closed when the appends may continue. Guarded by dirMoves.mu.
	swapDone chan struct{}
	// slowSwaps counts the swaps that took longer than swapTimeout. Only the goroutine of run uses it.
	slowSwaps int
}

// errMoved means that the partition has moved to another log directory, and must be looked up again.
var errMoved = kafka.NotLeaderOrFollower.Errorf("the partition has moved to another log directory")

const (
	// maxSwapLag is the lag of a copy, in bytes, below which appends are paused to finish it.
	maxSwapLag = 128 << 10
	// drainTimeout is how long a swap, which replaces the original log by its copy, pauses appends while it waits for earlier ones to
	// be acknowledged. If that is not enough, appends continue for swapPause before the next attempt.
	drainTimeout = time.Second
	swapPause    = 500 * time.Millisecond
	// swapTimeout is the longest time for which a swap pauses appends. If the target disk takes longer, the copy is made again, and
	// after maxSlowSwaps such attempts the move fails.
	swapTimeout  = 5 * time.Second
	maxSlowSwaps = 3
)

// MoveReplica moves a replica to another log directory of this broker. Naming its current directory cancels a move in progress.
// REPLICA_NOT_AVAILABLE means that there is no replica yet; when it comes, it is created in that directory.
func (m *Manager) MoveReplica(topic string, partition int32, dir string) error {
	tp := kafka.TopicPartition{Topic: topic, Partition: partition}
	if commitlog.FutureDirName(tp) == "" {
		return kafka.InvalidTopicException.Errorf("the name of topic %s is too long to be moved", topic)
	}
	var to *logDir
	for _, d := range m.dirs {
		if vfs.SamePath(d.Path, dir) {
			to = d
		}
	}
	switch {
	case to == nil:
		return kafka.LogDirNotFound.Errorf("%s is no log directory of this broker", dir)
	case to.Offline():
		return kafka.KafkaStorageError.Errorf("the log directory %s is offline", dir)
	}
	p, err := m.find(topic, kafka.TopicID{}, partition)
	switch {
	case kafka.CodeOf(err) == kafka.NotLeaderOrFollower:
		m.moves.mu.Lock()
		defer m.moves.mu.Unlock()
		if m.moves.requested == nil {
			m.moves.requested = map[kafka.TopicPartition]*logDir{}
		}
		m.moves.requested[tp] = to
		return kafka.ReplicaNotAvailable.Errorf("there is no replica of %s on this broker", tp)
	case err != nil:
		return err
	case !p.disk.Online():
		return p.disk.OfflineError()
	}
	return m.moveTo(p, to)
}

// moveTo begins to move a replica to a log directory. It first cancels a move of that replica to any other directory.
func (m *Manager) moveTo(p *Partition, to *logDir) error {
	m.moves.mu.Lock()
	old := m.moves.all[p.key()]
	m.moves.mu.Unlock()
	if old != nil {
		if old.to == to && old.partition == p {
			return nil
		}
		old.cancel()
		<-old.done
	}
	if to == p.dir {
		return nil
	}
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if m.closed {
		return kafka.ReplicaNotAvailable.Errorf("the broker is stopping")
	}
	ctx, cancel := context.WithCancel(m.ctx)
	x := &dirMove{partition: p, to: to, cancel: cancel, done: make(chan struct{})}
	m.moves.mu.Lock()
	defer m.moves.mu.Unlock()
	if m.moves.all == nil {
		m.moves.all = map[kafka.TopicIDPartition]*dirMove{}
	}
	if m.moves.all[p.key()] != nil { // a concurrent request was first
		cancel()
		return kafka.ReplicaNotAvailable.Errorf("%s is being moved by another request", p.tp())
	}
	m.moves.all[p.key()] = x
	m.work.Go(func() { x.run(ctx) })
	return nil
}

// moveOf returns the move of a replica to another log directory, or nil if it is not moving.
func (m *dirMoves) moveOf(p *Partition) *dirMove {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x := m.all[p.key()]; x != nil && x.partition == p {
		return x
	}
	return nil
}

// swapInProgress returns a channel that is closed when appends to the partition may continue, or nil if they need not wait.
func (m *dirMoves) swapInProgress(p *Partition) chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x := m.all[p.key()]; x != nil && x.partition == p {
		return x.swapDone
	}
	return nil
}

// awaitSwap waits while a moving partition's copy is replacing the original log. If that succeeds, a lookup then finds the replica in
// its new log directory.
func (m *dirMoves) awaitSwap(p *Partition) {
	if over := m.swapInProgress(p); over != nil {
		<-over
	}
}

// takeRequested returns and forgets the directory that MoveReplica chose for a replica before it existed. It returns nil if there is
// none, or if that directory is offline.
func (m *dirMoves) takeRequested(tp kafka.TopicPartition) *logDir {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.requested[tp]
	delete(m.requested, tp)
	if d != nil && d.Offline() {
		return nil
	}
	return d
}

// resumeMoves restarts the moves that the last stop interrupted.
func (m *Manager) resumeMoves() {
	for _, to := range m.dirs {
		for _, tp := range to.TakeInterruptedMoves() {
			if p, err := m.find(tp.Topic, kafka.TopicID{}, tp.Partition); err == nil && p.disk.Online() && p.dir != to && m.moveTo(p, to) == nil {
				m.log.Info("restarting an interrupted move to another log directory", "partition", tp, "to", to.Path)
			}
		}
	}
}

// run performs the move to another log directory, until the move has completed, has failed or is cancelled.
func (x *dirMove) run(ctx context.Context) {
	m, p := x.partition.dir.manager, x.partition
	defer close(x.done)
	defer func() {
		m.moves.mu.Lock()
		delete(m.moves.all, p.key())
		m.moves.mu.Unlock()
	}()
	begun := time.Now()
	err := x.move(ctx)
	switch {
	case err == nil:
		m.log.Info("a replica has moved to another log directory", "partition", p.tp(), "from", p.dir.Path, "to", x.to.Path, "took", time.Since(begun).Round(time.Millisecond))
	case m.ctx.Err() != nil: // the broker is stopping; the next start finds the partial copy and resumes the move
		if c := x.copy.Load(); c != nil {
			c.Abandon()
		}
		return
	case ctx.Err() == nil && !p.currentRole().removed:
		// Verdict: harmless.
		m.log.Error("a replica could not be moved to another log directory, and stays where it is; fix the cause, and request the move "+
			"again", logged.ReplicaNotMoved, "partition", p.tp(), "to", x.to.Path, "err", err)
	}
	if err != nil {
		x.discard()
	}
}

// discard deletes the copy. If the original log has gone offline, the copy may be all that is left, so the copy is kept in a stray
// directory instead.
func (x *dirMove) discard() {
	original := x.partition.disk
	switch c := x.copy.Swap(nil); {
	case c == nil:
	case !original.Online() && !original.Removed():
		c.KeepAsStray()
	default:
		c.Discard()
	}
}

// errRestartCopy means that the copy must be discarded and made again. errAppendsPending means that the copy cannot replace the
// original yet because appends are still pending, so the swap is retried.
var (
	errRestartCopy    = errors.New("the current log was truncated while it was copied")
	errAppendsPending = errors.New("some produce requests are still pending")
)

func (x *dirMove) move(ctx context.Context) error {
	for {
		err := x.copyAll(ctx)
		if !errors.Is(err, errRestartCopy) {
			return err
		}
		x.discard()
	}
}

// copyAll copies the log to the target directory. Once the copy has nearly caught up, the copy replaces the original.
func (x *dirMove) copyAll(ctx context.Context) error {
	x.originalTruncated.Store(false)
	c, err := x.to.BeginCopy(x.partition.disk, x.partition.readFailed)
	if err != nil {
		return err
	}
	x.copy.Store(c)
	throttle := &x.to.manager.throttles.directories
	for {
		n, err := x.step(c)
		if err != nil {
			return err
		}
		if n >= maxSwapLag {
			if err := throttle.Wait(ctx, n); err != nil {
				return err
			}
			continue
		}
		throttle.Count(n, time.Now())
		if err = c.Flush(); err == nil { // flush before the swap, so that appends are paused only briefly
			err = x.swap(c)
		}
		if !errors.Is(err, errAppendsPending) {
			return err
		}
		select {
		case <-time.After(swapPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// step copies the next records and returns their size. It fails if the original log was removed or truncated since the copy began.
func (x *dirMove) step(c *logdir.FutureLog) (int, error) {
	switch {
	case x.partition.currentRole().removed:
		return 0, errors.New("the replica is gone")
	case x.originalTruncated.Load():
		return 0, errRestartCopy
	}
	return c.Step()
}

// swap pauses appends, finishes the copy, and replaces the original log by it.
func (x *dirMove) swap(c *logdir.FutureLog) error {
	p, m := x.partition, x.partition.dir.manager
	role, resume := x.blockAppends()
	swapped := false
	defer func() { resume(swapped) }()
	late := time.AfterFunc(swapTimeout, func() { resume(false) })
	defer late.Stop()

	for {
		n, err := x.step(c)
		if err != nil {
			return err
		}
		if n == 0 {
			break
		}
		m.throttles.directories.Count(n, time.Now())
	}
	if !p.drainAcks(role) || c.Records().EndOffset() != p.log.EndOffset() {
		return errAppendsPending
	}
	copied, err := c.Finish()
	if err != nil {
		return err
	}
	if !late.Stop() {
		if x.slowSwaps++; x.slowSwaps == maxSlowSwaps {
			return fmt.Errorf("the target disk is too slow: it took more than %v to finish the copy, %d times; ask for the move again when the disk is less busy", swapTimeout, maxSlowSwaps)
		}
		return errRestartCopy
	}
	wake := newWakeList()
	m.replicaSetMu.Lock()
	swapped = !x.originalTruncated.Load() && !x.to.Offline() && p.replaceBy(x.to, copied, role, wake)
	m.replicaSetMu.Unlock()
	m.completeAsync(wake)
	if !swapped { // the role has changed
		return errRestartCopy
	}
	if m.cluster != nil {
		m.cluster.AssignDirectory(p.key(), x.to.ID)
	}
	return nil
}

// blockAppends pauses appends to the replica, and returns its role at that moment. The returned function resume lets the appends
// continue: on the future log if that log has replaced the original, and otherwise on the original. Only the first call of resume has
// an effect.
func (x *dirMove) blockAppends() (held *role, resume func(swapped bool)) {
	p, m := x.partition, x.partition.dir.manager
	over := make(chan struct{})
	set := func(to chan struct{}) {
		m.moves.mu.Lock()
		x.swapDone = to
		m.moves.mu.Unlock()
	}
	set(over)
	p.mu.Lock()
	held = p.role.Load()
	p.log.SetWriter(kafka.NoEpoch, false)
	p.mu.Unlock()
	p.log.BeginEpoch(held.epoch) // this call fails, but first waits for an append in progress to finish
	var once sync.Once
	return held, func(swapped bool) {
		once.Do(func() {
			p.mu.Lock()
			if !swapped && p.role.Load() == held {
				p.log.SetWriter(held.epoch, held.leading)
			}
			p.mu.Unlock()
			set(nil)
			close(over)
		})
	}
}

// drainAcks waits for up to drainTimeout until all records in the log are committed and acknowledged, and reports whether they are.
// Below min.insync.replicas it only waits for the acknowledgements. A follower has no appends to wait for.
func (p *Partition) drainAcks(r *role) bool {
	p.disk.QueueSync()
	p.dir.StartSync()
	for begun := time.Now(); r.leading; time.Sleep(time.Millisecond) {
		p.waitMu.Lock()
		waits := p.waiting != nil && p.waiting.hasAppends()
		p.waitMu.Unlock()
		if !waits && (p.highWatermark.Load() >= p.log.EndOffset() || r.underMinISR(p.topic.settings.Load())) {
			return true
		}
		if time.Since(begun) > drainTimeout || p.role.Load() != r {
			return false
		}
	}
	return true
}

// replaceBy completes a move to another log directory. It replaces this Partition by a new one that has the copied log, and the same
// role and leaderState. It does nothing and returns false if the role has changed, or if an ISR change is pending, whose response
// would be lost. The caller holds replicaSetMu.
func (p *Partition) replaceBy(to *logDir, copied *logdir.Log, r *role, wake *wakeList) bool {
	m := p.dir.manager
	p.mu.Lock()
	if p.role.Load() != r || p.leaderState != nil && p.leaderState.HasPendingISRChange() {
		p.mu.Unlock()
		return false
	}
	lead := p.leaderState
	gone := *r
	gone.leading, gone.removed, gone.moved = false, true, true
	p.leaderState = nil
	p.role.Store(&gone)
	p.updateTiering(&gone, true)
	p.mu.Unlock()
	p.activateInFetchSessions() // activate the partition in all sessions, so that the transferred leaderState has no idle followers
	if lead != nil {
		m.trackLeader(p, false)
	}

	next := newPartition(p.topic, p.index)
	next.assignLog(to, copied)
	next.attach()
	next.log.InheritVerifications(p.log)
	next.markGeneration(p.linkGeneration)
	next.mu.Lock()
	next.role.Store(r)
	next.leaderState = lead
	next.ackedWithoutISREnd.Store(next.log.EndOffset()) // an acknowledgement of the old replica may still be in flight
	// Carry over whether the log may be an older copy of the disk (unverified_leader.go), and whether the log must still be compared
	// with the leader's (restored_history.go).
	next.unverified.Store(p.unverified.Load())
	next.lastBatchUnchecked.Store(p.lastBatchUnchecked.Load())
	next.unverifiedLeader.Store(p.unverifiedLeader.Load())
	next.log.SetWriter(r.epoch, r.leading)
	next.updateTiering(r, true)
	next.mu.Unlock()
	if lead != nil {
		m.trackLeader(next, true)
	}
	p.topic.put(p.index, next)
	m.follow(p, &gone)
	m.follow(next, r)
	p.updateLinkLeader(&gone)
	next.updateLinkLeader(r)
	p.failWaiters(errMoved, wake)
	m.deleteLog(p)
	return true
}
