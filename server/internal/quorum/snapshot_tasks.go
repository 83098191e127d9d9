package quorum

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// appliedBatch is the last batch that the state machine was given: where a snapshot of its state may end.
type appliedBatch struct {
	end       int64 // the offset after it
	epoch     int32
	timestamp int64  // ms
	index     uint64 // of Raft
}

// snapshotState is the part of a Node that takes snapshots of the state machine, deletes old ones, and fetches those of other nodes.
type snapshotState struct {
	applied appliedBatch // belongs to the applier
	covered atomic.Int64 // the end of the newest snapshot

	uncoveredBytes atomic.Int64 // bytes of log that no snapshot covers
	due            atomic.Bool  // a snapshot is wanted because of its age
	failedBytes    atomic.Int64 // bytes of log that a snapshot was to cover which could not be written
	taking         atomic.Bool
	writing        sync.WaitGroup

	snapshotAt   atomic.Int64 // when the newest one was written, ms; of the start while there was none
	snapshotSize atomic.Int64 // its bytes

	timers []*time.Timer

	fetching chan struct{} // holds a token while a snapshot is fetched: see getSnapshot
	// foreignSnapshot is the last snapshot that was of another history, or nil. It belongs to the holder of that token.
	foreignSnapshot *SnapshotInstall
}

// startTimers starts the timers for periodic snapshots and for retention.
func (n *Node) startTimers() {
	if n.o.Config.SnapshotMaxInterval > 0 {
		n.every(n.o.Config.SnapshotMaxInterval, func() { n.due.Store(true); n.commits.push(applierEvent{}) })
	}
	n.every(retainInterval, n.housekeep)
}

// housekeep applies retention, and retries a snapshot that failed.
func (n *Node) housekeep() {
	if size := n.failedBytes.Swap(0); size > 0 {
		n.uncoveredBytes.Add(size)
		n.commits.push(applierEvent{})
	}
	n.writes.push(writerJob{run: func() error {
		n.store.reserve.restoreIfPossible()
		if err := n.store.Retain(time.Now()); !vfs.IsOutOfFiles(err) { // else the next look does it
			return err
		}
		return nil
	}})
}

func (n *Node) every(interval time.Duration, f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(interval, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.stopping || n.failure != nil {
			return
		}
		f()
		timer.Reset(interval)
	})
	n.timers = append(n.timers, timer)
}

func (n *Node) stopTimers() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, timer := range n.timers {
		timer.Stop()
	}
}

// maybeSnapshot takes a snapshot when one is due. It runs on the applier.
func (n *Node) maybeSnapshot() {
	due := n.due.Swap(false)
	if size := n.uncoveredBytes.Load(); size > 0 && (due || size >= n.o.Config.SnapshotMaxBytes) {
		n.takeSnapshot()
	}
}

// takeSnapshot writes the state machine's state beside normal work.
func (n *Node) takeSnapshot() {
	if !n.taking.CompareAndSwap(false, true) {
		return
	}
	last, records := n.o.StateMachine.Snapshot()
	covered := n.applied
	if last+1 != covered.end {
		// A metadata transaction is open: the state is that of an offset where no batch ends, perhaps. The next
		// batch tries again.
		n.taking.Store(false)
		return
	}
	size, head := n.uncoveredBytes.Swap(0), SnapshotHead{Timestamp: covered.timestamp, Electors: n.electors}
	if n.KRaftVersion() >= 1 {
		head.Voters = n.appliedVoters.Load()
	}
	n.mu.Lock()
	head.EpochStarts = n.step.EpochStarts(covered.end)
	n.mu.Unlock()
	if covered.end <= n.covered.Load() { // there was nothing but changes of leader
		n.taking.Store(false)
		return
	}
	n.covered.Store(covered.end)
	n.writing.Go(func() {
		defer func() {
			n.taking.Store(false)
			n.commits.push(applierEvent{}) // the next one may be due
		}()
		began := time.Now()
		id := SnapshotID{end: covered.end, epoch: covered.epoch}
		if err := n.store.WriteSnapshot(SnapshotPosition{id, covered.index}, head, records); err != nil {
			n.covered.Store(-1)
			n.failedBytes.Add(size) // and so the next look at retention is the next try
			n.log.Error("writing a snapshot of the metadata failed; the node retries. Check the disk of metadata.log.dir and its free "+
				"space", "in", retainInterval, "err", err)
			return
		}
		n.snapshotAt.Store(time.Now().UnixMilli())
		if info, err := n.store.fs.Stat(path.Join(n.store.dir, id.String())); err == nil {
			n.snapshotSize.Store(info.Size())
		}
		n.log.Debug("snapshot of the metadata", "file", id.String(), "log bytes since the last", size, "took", time.Since(began))
		n.mu.Lock()
		if id.end > n.newestSnapshot.ID.end { // else one of the leader's has come meanwhile, and the log begins behind that
			n.newestSnapshot = SnapshotPosition{id, covered.index}
			n.step.Snapshotted(n.newestSnapshot)
		}
		n.mu.Unlock()
		n.housekeep()
	})
}

// SnapshotStats says how old the newest snapshot of this process is (or the process, while it has written none) and how
// large.
func (n *Node) SnapshotStats() (age time.Duration, bytes int64) {
	return time.Since(time.UnixMilli(n.snapshotAt.Load())), n.snapshotSize.Load()
}

// installTimeout bounds the fetch of a snapshot from another voter, chunkTimeout that of a piece of at most 1 MiB. So the node soon
// abandons a voter that hangs, and asks another.
const (
	installTimeout = time.Minute
	chunkTimeout   = 5 * time.Second
)

// install fetches a snapshot of another voter and puts it in place.
func (n *Node) install(i SnapshotInstall) {
	head, err := n.fetchSnapshot(i)
	switch {
	case errors.As(err, new(historyError)): // the step says why
	case err != nil:
		n.log.Warn("fetching a snapshot of the metadata failed; the node retries", "from", i.From, "snapshot", i.ID.String(), "err", err)
	default:
		n.log.Info("fetched a snapshot of the metadata", "from", i.From, "snapshot", i.ID.String())
	}
	n.mu.Lock()
	n.step.Installed(i.ID, head, err)
	n.mu.Unlock()
	n.wakeStepper()
}

func (n *Node) fetchSnapshot(i SnapshotInstall) (SnapshotHead, error) {
	if n.o.Call == nil {
		return SnapshotHead{}, fmt.Errorf("cannot fetch the snapshot from node %d", i.From)
	}
	ctx, cancel := context.WithTimeout(n.ctx, installTimeout)
	defer cancel()
	content, _, err := n.getSnapshot(ctx, i)
	if err != nil {
		return SnapshotHead{}, err
	}
	return content.head(), nil
}

// getSnapshot fetches one snapshot at a time. A voter that has heard of no leader for a while fetches by itself, and the next leader may offer
// it the same snapshot meanwhile: both would write one file.
func (n *Node) getSnapshot(ctx context.Context, i SnapshotInstall) (*snapshotContent, uint64, error) {
	select {
	case n.fetching <- struct{}{}:
		defer func() { <-n.fetching }()
	case <-ctx.Done():
		return nil, 0, context.Cause(ctx)
	}
	if n.foreignSnapshot != nil && *n.foreignSnapshot == i {
		return nil, 0, forkError(i.From)
	}
	return fetchSnapshot(ctx, n.store.fs, n.store.dir, n.o.Call, n.o.NodeID, i, func(head SnapshotHead) error {
		n.mu.Lock()
		defer n.mu.Unlock()
		err := n.step.ValidateSnapshot(i, head)
		if err != nil {
			n.foreignSnapshot = &i
		}
		return err
	})
}

// acceptAnySnapshot accepts a snapshot for a node without metadata.
func acceptAnySnapshot(SnapshotHead) error { return nil }

// fetchSnapshot fetches a snapshot of another controller into a directory, and returns it with the Raft index that its sender gives it.
func fetchSnapshot(ctx context.Context, fsys vfs.FS, dir string, call CallFunc, me int32, i SnapshotInstall,
	validate func(SnapshotHead) error) (*snapshotContent, uint64, error) {
	partial := path.Join(dir, i.ID.String()+".part")
	f, err := fsys.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return nil, 0, err
	}
	index, err := copySnapshot(ctx, call, me, i, f)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	content, err := placeSnapshot(fsys, dir, i.ID, validate, err)
	return content, index, err
}

// copySnapshot fetches a snapshot piece by piece (KIP-630).
func copySnapshot(ctx context.Context, call CallFunc, me int32, i SnapshotInstall, to vfs.File) (index uint64, err error) {
	for position := int64(0); ; {
		request := wire.NewFetchSnapshotRequest()
		request.ReplicaID = me
		partition := wire.FetchSnapshotRequestPartitions{Position: position, CurrentLeaderEpoch: kafka.NoEpoch}
		partition.SnapshotID.EndOffset, partition.SnapshotID.Epoch = i.ID.end, i.ID.epoch
		request.Topics = []wire.FetchSnapshotRequestTopics{{Name: kafka.MetadataTopic, Partitions: []wire.FetchSnapshotRequestPartitions{partition}}}
		within, cancel := context.WithTimeout(ctx, chunkTimeout)
		response, err := call(within, i.From, request)
		cancel()
		if err != nil {
			return 0, err
		}
		r, ok := response.(*wire.FetchSnapshotResponse)
		if ok && r.ErrorCode != kafka.None {
			return 0, r.ErrorCode
		}
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return 0, errors.New("the response lacks the __cluster_metadata partition")
		}
		piece := r.Topics[0].Partitions[0]
		if piece.ErrorCode != kafka.None {
			return 0, piece.ErrorCode
		}
		if len(piece.UnalignedRecords) == 0 && position < piece.Size {
			return 0, fmt.Errorf("received no snapshot data at position %d of %d", position, piece.Size)
		}
		if _, err := to.WriteAt(piece.UnalignedRecords, position); err != nil {
			return 0, err
		}
		if position += int64(len(piece.UnalignedRecords)); position >= piece.Size {
			return uint64(max(piece.RaftIndex, 0)), nil
		}
	}
}

// placeSnapshot checks a snapshot that was fetched, and gives it its name. err is why it is not whole already.
func placeSnapshot(fsys vfs.FS, dir string, id SnapshotID, validate func(SnapshotHead) error, err error) (content *snapshotContent, _ error) {
	partial := id.String() + ".part"
	if err == nil {
		content, err = readSnapshot(fsys, dir, partial)
	}
	if err == nil {
		err = validate(content.head())
	}
	if err != nil {
		fsys.Remove(path.Join(dir, partial))
		return nil, err
	}
	content.id = id
	if err := fsys.Rename(path.Join(dir, partial), path.Join(dir, id.String())); err != nil {
		return nil, err
	}
	return content, fsys.SyncDir(dir)
}
