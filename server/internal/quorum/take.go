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

// applied is the last batch that the state machine was given: where a snapshot of its state may end.
type applied struct {
	end   int64 // the offset after it
	epoch int32
	stamp int64  // ms
	index uint64 // of Raft
}

// snapshots is the part of a Node that takes snapshots of the state machine, deletes old ones, and fetches those of other nodes.
type snapshots struct {
	applied applied      // belongs to the applier
	covered atomic.Int64 // the end of the newest snapshot

	since   atomic.Int64 // bytes of log that no snapshot covers
	due     atomic.Bool  // a snapshot is wanted because of its age
	failed  atomic.Int64 // bytes of log that a snapshot was to cover which could not be written
	taking  atomic.Bool
	writing sync.WaitGroup

	snapshotAt   atomic.Int64 // when the newest one was written, ms; of the start while there was none
	snapshotSize atomic.Int64 // its bytes

	timers []*time.Timer

	fetching chan struct{} // holds a token while a snapshot is fetched: see getSnapshot
	// foreign is the last snapshot that was of another history, or nil. It belongs to the holder of that token.
	foreign *Install
}

// startTimers starts the timers for periodic snapshots and for retention.
func (n *Node) startTimers() {
	if n.o.Config.SnapshotMaxInterval > 0 {
		n.every(n.o.Config.SnapshotMaxInterval, func() { n.due.Store(true); n.commits.push(event{}) })
	}
	n.every(retainInterval, n.look)
}

// look applies retention, and retries a snapshot that failed.
func (n *Node) look() {
	if size := n.failed.Swap(0); size > 0 {
		n.since.Add(size)
		n.commits.push(event{})
	}
	n.writes.push(job{run: func() error {
		n.store.room.look()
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

// lookSnapshot takes a snapshot when one is due. It runs on the applier.
func (n *Node) lookSnapshot() {
	due := n.due.Swap(false)
	if size := n.since.Load(); size > 0 && (due || size >= n.o.Config.SnapshotMaxBytes) {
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
	size, head := n.since.Swap(0), Head{Timestamp: covered.stamp, Electors: n.electors}
	if n.KRaftVersion() >= 1 {
		head.Voters = n.voters.Load()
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
			n.commits.push(event{}) // the next one may be due
		}()
		began := time.Now()
		id := SnapshotID{end: covered.end, epoch: covered.epoch}
		if err := n.store.WriteSnapshot(SnapshotPosition{id, covered.index}, head, records); err != nil {
			n.covered.Store(-1)
			n.failed.Add(size) // and so the next look at retention is the next try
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
		if id.end > n.newest.ID.end { // else one of the leader's has come meanwhile, and the log begins behind that
			n.newest = SnapshotPosition{id, covered.index}
			n.step.Snapshotted(n.newest)
		}
		n.mu.Unlock()
		n.look()
	})
}

// SnapshotStats says how old the newest snapshot of this process is (or the process, while it has written none) and how
// large.
func (n *Node) SnapshotStats() (age time.Duration, bytes int64) {
	return time.Since(time.UnixMilli(n.snapshotAt.Load())), n.snapshotSize.Load()
}

// installWithin bounds the fetch of a snapshot from another voter, pieceWithin that of a piece of at most 1 MiB. So the node soon
// abandons a voter that hangs, and asks another.
const (
	installWithin = time.Minute
	pieceWithin   = 5 * time.Second
)

// install fetches a snapshot of another voter and puts it in place.
func (n *Node) install(i Install) {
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
	n.poke()
}

func (n *Node) fetchSnapshot(i Install) (Head, error) {
	if n.o.Ask == nil {
		return Head{}, fmt.Errorf("cannot fetch the snapshot from node %d", i.From)
	}
	ctx, cancel := context.WithTimeout(n.ctx, installWithin)
	defer cancel()
	content, _, err := n.getSnapshot(ctx, i)
	if err != nil {
		return Head{}, err
	}
	return content.head(), nil
}

// getSnapshot fetches one snapshot at a time. A voter that has heard of no leader for a while fetches by itself, and the next leader may offer
// it the same snapshot meanwhile: both would write one file.
func (n *Node) getSnapshot(ctx context.Context, i Install) (*snapshotContent, uint64, error) {
	select {
	case n.fetching <- struct{}{}:
		defer func() { <-n.fetching }()
	case <-ctx.Done():
		return nil, 0, context.Cause(ctx)
	}
	if n.foreign != nil && *n.foreign == i {
		return nil, 0, forked(i.From)
	}
	return fetchSnapshot(ctx, n.store.fs, n.store.dir, n.o.Ask, n.o.NodeID, i, func(head Head) error {
		n.mu.Lock()
		defer n.mu.Unlock()
		err := n.step.Vet(i, head)
		if err != nil {
			n.foreign = &i
		}
		return err
	})
}

// anyHead accepts a snapshot for a node without metadata.
func anyHead(Head) error { return nil }

// fetchSnapshot fetches a snapshot of another controller into a directory, and returns it with the Raft index that its sender gives it.
func fetchSnapshot(ctx context.Context, fsys vfs.FS, dir string, ask Ask, me int32, i Install,
	vet func(Head) error) (*snapshotContent, uint64, error) {
	partial := path.Join(dir, i.ID.String()+".part")
	f, err := fsys.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return nil, 0, err
	}
	index, err := copySnapshot(ctx, ask, me, i, f)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	content, err := placeSnapshot(fsys, dir, i.ID, vet, err)
	return content, index, err
}

// copySnapshot fetches a snapshot piece by piece (KIP-630).
func copySnapshot(ctx context.Context, ask Ask, me int32, i Install, to vfs.File) (index uint64, err error) {
	for position := int64(0); ; {
		request := wire.NewFetchSnapshotRequest()
		request.ReplicaID = me
		partition := wire.FetchSnapshotRequestPartitions{Position: position, CurrentLeaderEpoch: kafka.NoEpoch}
		partition.SnapshotID.EndOffset, partition.SnapshotID.Epoch = i.ID.end, i.ID.epoch
		request.Topics = []wire.FetchSnapshotRequestTopics{{Name: kafka.MetadataTopic, Partitions: []wire.FetchSnapshotRequestPartitions{partition}}}
		within, cancel := context.WithTimeout(ctx, pieceWithin)
		answer, err := ask(within, i.From, request)
		cancel()
		if err != nil {
			return 0, err
		}
		r, ok := answer.(*wire.FetchSnapshotResponse)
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
func placeSnapshot(fsys vfs.FS, dir string, id SnapshotID, vet func(Head) error, err error) (content *snapshotContent, _ error) {
	partial := id.String() + ".part"
	if err == nil {
		content, err = readSnapshot(fsys, dir, partial)
	}
	if err == nil {
		err = vet(content.head())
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
