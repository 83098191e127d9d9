package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A replica moves to another log directory of its broker (KIP-113) as a copy that takes the original's place:
//
//  1. The copy grows in a directory of its own, <topic>-<partition>.<id>-future, while the original serves.
//  2. When it has nearly caught up, appends are paused. The copy gets the rest, and is flushed and closed.
//  3. Its directory gets the partition's name. From here on a crash finds two whole logs. Load takes the one that has more, which is
//     the copy as soon as something is appended to it.
//  4. The copy becomes the partition, with the original's role, and the original's directory is deleted.
//
// A crash before step 3 leaves a partial copy, which a start deletes; then the move begins anew.

// dirMoves are the replicas on their way to other directories.
type dirMoves struct {
	mu  sync.Mutex
	all map[kafka.TopicIDPartition]*dirMove
	// requested are the directories for replicas that are not here yet.
	requested map[kafka.TopicPartition]*logDir
}

// dirMove is one of them.
type dirMove struct {
	partition *Partition
	to        *logDir
	copy      atomic.Pointer[logdir.FutureLog]
	stale     atomic.Bool // the original was cut: what was copied may be wrong
	cancel    context.CancelFunc
	done      chan struct{}
	// swapped is closed when the waiting appends may continue. It is nil while none has to wait. Guarded by dirMoves.mu.
	swapped chan struct{}
	// slowSwaps counts the swaps that took longer than swapTimeout. Only run touches it.
	slowSwaps int
}

// errMoved means that the partition has moved to another log directory, and must be looked up again.
var errMoved = kafka.NotLeaderOrFollower.Errorf("the partition has moved to another log directory")

const (
	// maxSwapLag is the lag of a copy, in bytes, below which appends are paused to finish it.
	maxSwapLag = 128 << 10
	// drainTimeout is how long a move pauses appends while earlier ones are answered. If that is not enough, appends continue for swapPause
	// before the next attempt.
	drainTimeout = time.Second
	swapPause    = 500 * time.Millisecond
	// swapTimeout is the longest that appends wait for a swap. If the target disk takes longer, the copy is made again, and after
	// maxSlowSwaps such attempts the move fails.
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

// moveTo begins a move, or ends one that goes elsewhere.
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

// of returns the move of a partition, nil for none.
func (m *dirMoves) of(p *Partition) *dirMove {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x := m.all[p.key()]; x != nil && x.partition == p {
		return x
	}
	return nil
}

// swapping returns a channel that is closed when appends to the partition may continue, or nil if they need not wait.
func (m *dirMoves) swapping(p *Partition) chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x := m.all[p.key()]; x != nil && x.partition == p {
		return x.swapped
	}
	return nil
}

// awaitSwap waits until the copy of a partition that has moved can be looked up.
func (m *dirMoves) awaitSwap(p *Partition) {
	if over := m.swapping(p); over != nil {
		<-over
	}
}

// takeRequested returns the directory that MoveReplica chose for a replica before it existed, or nil.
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
		for _, tp := range to.TakeInterrupted() {
			if p, err := m.find(tp.Topic, kafka.TopicID{}, tp.Partition); err == nil && p.disk.Online() && p.dir != to && m.moveTo(p, to) == nil {
				m.log.Info("restarting an interrupted move to another log directory", "partition", tp, "to", to.Path)
			}
		}
	}
}

// run copies and swaps until the move is done, cancelled, or has failed.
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
	case m.ctx.Err() != nil: // the broker stops; the next start sees the partial copy
		if c := x.copy.Load(); c != nil {
			c.Abandon()
		}
		return
	case ctx.Err() == nil && !p.currentRole().removed:
		m.log.Error("a replica could not be moved to another log directory, and stays where it is; fix the cause, and request the move "+
			"again", "partition", p.tp(), "to", x.to.Path, "err", err)
	}
	if err != nil {
		x.discard()
	}
}

// discard ends the copy. If the original has gone offline, the copy may be all that is left, and is kept.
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

// errRestartCopy says that the copy is of no use, and errBusy that the partition cannot be swapped now.
var (
	errRestartCopy = errors.New("the current log was truncated while it was copied")
	errBusy        = errors.New("some produce requests are still pending")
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

// copyAll makes the copy, and swaps once it has nearly caught up.
func (x *dirMove) copyAll(ctx context.Context) error {
	x.stale.Store(false)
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
		if err = c.Flush(); err == nil { // so that appends wait for little
			err = x.swap(c)
		}
		if !errors.Is(err, errBusy) {
			return err
		}
		select {
		case <-time.After(swapPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// step is FutureLog.Step, as long as the original is still the log that the copy began with.
func (x *dirMove) step(c *logdir.FutureLog) (int, error) {
	switch {
	case x.partition.currentRole().removed:
		return 0, errors.New("the replica is gone")
	case x.stale.Load():
		return 0, errRestartCopy
	}
	return c.Step()
}

// swap puts the copy in the place of the original.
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
		return errBusy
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
	swapped = !x.stale.Load() && !x.to.Offline() && p.replaceBy(x.to, copied, role, wake)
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

// blockAppends pauses appends. resume lets them continue, on the copy if it has taken over and otherwise on the original. Only its first call
// counts.
func (x *dirMove) blockAppends() (held *role, resume func(swapped bool)) {
	p, m := x.partition, x.partition.dir.manager
	over := make(chan struct{})
	set := func(to chan struct{}) {
		m.moves.mu.Lock()
		x.swapped = to
		m.moves.mu.Unlock()
	}
	set(over)
	p.mu.Lock()
	held = p.role.Load()
	p.log.SetWriter(kafka.NoEpoch, false)
	p.mu.Unlock()
	p.log.BeginEpoch(held.epoch) // fails, but only after an append in progress has ended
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

// drainAcks waits briefly until everything in the log is committed and acknowledged. A follower has no appends to wait for.
func (p *Partition) drainAcks(r *role) bool {
	p.disk.QueueSync()
	p.dir.StartSync()
	for begun := time.Now(); r.leading; time.Sleep(time.Millisecond) {
		p.waitMu.Lock()
		waits := p.waiting != nil && p.waiting.acks.head != nil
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

// replaceBy makes a new replica with the copied log take this one's place, role and Lead. It does nothing and returns false if the role has
// changed, or if a change of the ISR is pending, whose answer would be lost. The caller holds shape.
func (p *Partition) replaceBy(to *logDir, copied *logdir.Log, r *role, wake *wakeList) bool {
	m := p.dir.manager
	p.mu.Lock()
	if p.role.Load() != r || p.leaderState != nil && p.leaderState.Proposing() {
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
	p.changed() // the Lead moves on without idle followers
	if lead != nil {
		m.trackLeader(p, false)
	}

	next := newPartition(p.topic, p.index)
	next.assignLog(to, copied)
	next.attach()
	next.log.InheritVerifications(p.log)
	next.markGeneration(p.generation)
	next.mu.Lock()
	next.role.Store(r)
	next.leaderState = lead
	next.ackedAlone.Store(next.log.EndOffset()) // an acknowledgement may still be under way
	next.unverified.Store(p.unverified.Load())
	next.uncompared.Store(p.uncompared.Load())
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
