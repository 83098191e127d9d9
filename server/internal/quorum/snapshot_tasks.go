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

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// appliedBatch describes the last batch that was passed to the state machine. A snapshot of the state machine ends after this batch.
type appliedBatch struct {
	end       int64 // the offset after the batch
	epoch     int32
	timestamp int64  // in Unix milliseconds
	index     uint64 // its Raft index
}

// snapshotState is the part of a Node that takes snapshots of the state machine, deletes old ones, and fetches those of other nodes.
type snapshotState struct {
	applied appliedBatch // only the applier goroutine uses it
	covered atomic.Int64 // the end offset of the newest snapshot

	uncoveredBytes atomic.Int64 // bytes of log that no snapshot covers
	due            atomic.Bool  // SnapshotMaxInterval has passed
	failedBytes    atomic.Int64 // bytes of log that a failed snapshot should have covered
	taking         atomic.Bool
	writing        sync.WaitGroup

	snapshotAt   atomic.Int64 // when the newest snapshot was written, or else when the node started, in Unix milliseconds
	snapshotSize atomic.Int64 // the size of that snapshot in bytes

	timers []*time.Timer

	fetching chan struct{} // a semaphore that is held while a snapshot is fetched; see getSnapshot
	// foreignSnapshot is the last fetched snapshot that diverged from this log, or nil. It is not fetched again. fetching guards it.
	foreignSnapshot *SnapshotInstall
}

// startTimers starts the timers for periodic snapshots and for retention.
func (n *Node) startTimers() {
	if n.o.Config.SnapshotMaxInterval > 0 {
		n.every(n.o.Config.SnapshotMaxInterval, func() { n.due.Store(true); n.commits.push(applierEvent{}) })
	}
	n.every(retainInterval, n.housekeep)
}

// housekeep retries a failed snapshot, and queues a job for the writer that restores the disk reserve and applies retention.
func (n *Node) housekeep() {
	if size := n.failedBytes.Swap(0); size > 0 {
		n.uncoveredBytes.Add(size)
		n.commits.push(applierEvent{})
	}
	n.writes.push(writerJob{run: func() error {
		n.store.reserve.restoreIfPossible()
		if err := n.store.Retain(time.Now()); !vfs.IsOutOfFiles(err) { // without a file descriptor, the next call retries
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

// maybeSnapshot takes a snapshot if one is due by size or by age. It runs on the applier goroutine.
func (n *Node) maybeSnapshot() {
	due := n.due.Swap(false)
	if size := n.uncoveredBytes.Load(); size > 0 && (due || size >= n.o.Config.SnapshotMaxBytes) {
		n.takeSnapshot()
	}
}

// takeSnapshot captures the state of the state machine, and writes it to a snapshot file in the background. It does nothing while
// another snapshot is being written.
func (n *Node) takeSnapshot() {
	if !n.taking.CompareAndSwap(false, true) {
		return
	}
	last, records := n.o.StateMachine.Snapshot()
	covered := n.applied
	if last+1 != covered.end {
		// A metadata transaction is open, so the state machine's state may belong to an offset at which no batch ends. The snapshot
		// is retried after the next batch.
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
	if covered.end <= n.covered.Load() { // the log has only had control batches since the last snapshot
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
			n.failedBytes.Add(size) // the next call of housekeep retries
			// Verdict: harmless.
			n.log.Error("writing a snapshot of the metadata failed; the node retries. Check the disk of metadata.log.dir and its free "+
				"space", logged.MetadataSnapshotNotWritten, "in", retainInterval, "err", err)
			return
		}
		n.snapshotAt.Store(time.Now().UnixMilli())
		if info, err := n.store.fs.Stat(path.Join(n.store.dir, id.String())); err == nil {
			n.snapshotSize.Store(info.Size())
		}
		n.log.Debug("snapshot of the metadata", "file", id.String(), "log bytes since the last", size, "took", time.Since(began))
		n.mu.Lock()
		if id.end > n.newestSnapshot.ID.end { // otherwise a newer snapshot of the leader was installed meanwhile
			n.newestSnapshot = SnapshotPosition{id, covered.index}
			n.step.Snapshotted(n.newestSnapshot)
		}
		n.mu.Unlock()
		n.housekeep()
	})
}

// SnapshotStats returns the age and the size of the newest snapshot that this process has written. If it has written none, the age
// is the time since the node started.
func (n *Node) SnapshotStats() (age time.Duration, bytes int64) {
	return time.Since(time.UnixMilli(n.snapshotAt.Load())), n.snapshotSize.Load()
}

// installTimeout limits the time to fetch a whole snapshot from another voter, and chunkTimeout limits the time for one chunk of at
// most 1 MiB. The shorter limit lets the node soon give up on a voter that hangs, and try another.
const (
	installTimeout = time.Minute
	chunkTimeout   = 5 * time.Second
)

// install fetches a snapshot from another voter into the log's directory, and reports the result to the Step.
func (n *Node) install(i SnapshotInstall) {
	head, err := n.fetchSnapshot(i)
	switch {
	case errors.As(err, new(historyError)): // the Step logs this error
	case err != nil:
		// Verdict: harmless.
		n.log.Warn("fetching a snapshot of the metadata failed; the node retries",
			logged.MetadataSnapshotNotFetched, "from", i.From, "snapshot", i.ID.String(), "err", err)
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

// getSnapshot fetches and validates a snapshot, and allows only one such fetch at a time. A voter that has had no
// leader for a while fetches by itself, and the next leader may meanwhile offer it the same snapshot. Both fetches
// would then write to the same file.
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

// acceptAnySnapshot is the validation for a node without metadata, which has no log that a snapshot could diverge from.
func acceptAnySnapshot(SnapshotHead) error { return nil }

// fetchSnapshot fetches a snapshot of another controller into a directory, and returns it with the Raft index that its sender gives it.
func fetchSnapshot(ctx context.Context, fsys vfs.FS, dir string, call CallFunc, me int32, i SnapshotInstall,
	validate func(SnapshotHead) error) (*snapshotContent, uint64, error) {
	index, err := downloadSnapshot(ctx, fsys, dir, call, me, i)
	content, err := finalizeSnapshot(fsys, dir, i.ID, validate, err)
	return content, index, err
}

// downloadSnapshot stores a snapshot of another controller under its temporary name, and returns the Raft index that its sender gives it.
func downloadSnapshot(ctx context.Context, fsys vfs.FS, dir string, call CallFunc, me int32, i SnapshotInstall) (uint64, error) {
	partial := path.Join(dir, i.ID.String()+".part")
	f, err := fsys.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return 0, err
	}
	index, err := copySnapshot(ctx, call, me, i, f)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return index, err
}

// copySnapshot downloads a snapshot into a file with successive FetchSnapshot requests (KIP-630). It returns the
// sender's Raft index for it.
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

// finalizeSnapshot validates a downloaded snapshot, and renames it from its temporary name to its final one. err is the error of the
// download, if any. If the download or the validation has failed, the temporary file is deleted.
func finalizeSnapshot(fsys vfs.FS, dir string, id SnapshotID, validate func(SnapshotHead) error, err error) (content *snapshotContent, _ error) {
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
