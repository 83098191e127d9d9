package quorum

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"path"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// maxBatch is the maximum size of a batch in the metadata log, in bytes.
const maxBatch = 8 << 20

// StoreOptions are the location and the settings of a Store.
type StoreOptions struct {
	FS          vfs.FS
	Dir         string // metadata.log.dir
	NodeID      int32
	DirectoryID kafka.DirectoryID
	Log         *slog.Logger
	Config      Config
	// Now is the clock for the segments; nil means time.Now.
	Now         func() time.Time
	PlantedBugs PlantedBugs
}

// Store keeps the metadata log, its snapshots and Raft's persistent state on the disk. It makes no decisions of consensus, and only
// one goroutine may write to it.
type Store struct {
	o       StoreOptions
	log     *slog.Logger
	fs      vfs.FS
	dir     string
	handles *segment.Handles
	reserve diskReserve

	commitLog *commitlog.Log
	stateFile vfs.File // the file that stores state
	state     raftState
	voted     electionState
	// retryWrite runs a write that must succeed. It determines whether the write waits for free space; see diskReserve.retryWrite.
	retryWrite func(write func() error) error
}

// OpenStore opens the metadata log, and returns the state that Raft starts from: the newest readable snapshot, the batches after
// it, and the vote. The caller supplies the voters of the configuration.
func OpenStore(o StoreOptions) (*Store, RecoveredState, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	s := &Store{o: o, log: o.Log, dir: Dir(o.Dir), handles: segment.NewHandles(o.FS, 16)}
	s.handles.OnDescriptorShortage(func(err error) {
		// Verdict: harmless.
		s.log.Error("no file descriptor is left: changes of the metadata wait until the process closes other files or connections. "+
			"Raise the open file limit (ulimit -n)", logged.MetadataFileDescriptorsExhausted, "dir", s.dir, "err", err)
	})
	s.fs = s.handles.FS()
	s.reserve = diskReserve{fs: s.fs, dir: s.dir, log: s.log}
	s.retryWrite = func(write func() error) error { return s.reserve.retryWrite(nil, write) }
	var found RecoveredState
	content, err := s.open()
	if err == nil {
		found, err = s.readRecovered(content)
	}
	if err != nil {
		s.Close()
		return nil, RecoveredState{}, fmt.Errorf("metadata log in %s: %w", s.dir, err)
	}
	return s, found, nil
}

func (s *Store) open() (*snapshotContent, error) {
	content, err := newestSnapshot(s.fs, s.o.Dir)
	if err != nil {
		return nil, err
	}
	if content == nil {
		return nil, errors.New("there is no snapshot to begin with: the directory is not formatted; run `millrace storage format`")
	}
	if content.skippedErr != nil {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		s.log.Error("the newest metadata snapshot is unreadable; loading an older snapshot and replaying the log. Check the disk",
			logged.MetadataSnapshotUnreadable, "snapshot", content.id.String(), "err", content.skippedErr)
	}
	if err := s.reserve.prepare(); err != nil {
		return nil, err
	}
	if s.voted, err = readElection(s.fs, s.dir); err != nil {
		return nil, err
	}
	var known bool
	if s.stateFile, s.state, known, err = openRaftState(s.fs, s.dir); err != nil {
		return nil, err
	}
	if err := s.openLog(content, known); err != nil {
		return nil, err
	}
	return content, nil
}

// openLog opens the log and reconciles it with the newest snapshot. known says whether the Raft state file was valid. A tail that a
// crash has torn was never committed, so it can be discarded.
func (s *Store) openLog(content *snapshotContent, known bool) error {
	config := commitlog.DefaultConfig()
	config.Delete, config.Compact, config.RetentionMs, config.RetentionBytes = false, false, -1, -1
	config.MaxMessageBytes = maxBatch + 1<<20
	config.SegmentBytes, config.SegmentMs, config.FileDeleteDelay = s.o.Config.SegmentBytes, max(s.o.Config.SegmentTime.Milliseconds(), 1), 0
	options := commitlog.Options{FS: s.fs, Dir: s.dir, Partition: kafka.TopicPartition{Topic: kafka.MetadataTopic}, TopicID: kafka.MetadataTopicID, Config: config,
		Handles: s.handles, Log: s.log, StartOffset: -1}
	if known {
		options.DurableFloor = s.state.floor
	}
	var err error
	if s.commitLog, err = commitlog.Open(options, s.o.Now()); err != nil {
		return err
	}
	if err := s.commitLog.KnownDamage(); err != nil { // unlike a partition, the metadata is of no use without one of its batches
		return err
	}
	afterSnapshot := raftState{offset: content.id.end, index: content.index + 1, floor: content.id.end, committed: content.id.end}
	if known && content.index == 0 && s.state.offset == content.id.end { // Join has stored the index that the snapshot lacks
		afterSnapshot.index = s.state.index
	}
	epochInLog, err := s.commitLog.EpochAt(content.id.end - 1)
	if err != nil {
		return err
	}
	switch start, end := s.commitLog.StartOffset(), content.id.end; {
	case start > end:
		return fmt.Errorf("the log begins at offset %d, but the newest snapshot that can be read is %s: the records between them are lost; restore the snapshots from a copy of the directory", start, content.id)
	case s.commitLog.EndOffset() < end:
		// The log ends before the snapshot, as after an import, so it restarts after the snapshot.
		if s.commitLog.EndOffset() > start {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			s.log.Warn("the metadata log ends before its newest snapshot; truncating it fully to the snapshot's end offset",
				"log end", s.commitLog.EndOffset(), "snapshot", content.id.String())
		}
		known = true
		if err := s.resetLog(afterSnapshot); err != nil {
			return err
		}
	case end > start && epochInLog >= 0 && epochInLog != content.id.epoch:
		// The node crashed after it had installed the leader's snapshot, and before it had emptied the log. The divergent part of
		// the log was never committed.
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		s.log.Warn("the metadata log diverges from its newest snapshot; truncating it fully to the snapshot's end offset",
			"snapshot", content.id.String(), "epoch in the log", epochInLog)
		known = true
		if err := s.resetLog(afterSnapshot); err != nil {
			return err
		}
	}
	if !known || s.state.offset < s.commitLog.StartOffset() || s.state.offset > content.id.end {
		s.state = raftState{offset: s.commitLog.StartOffset(), index: 1, floor: content.id.end, committed: content.id.end}
		if content.index > 0 {
			s.state.offset, s.state.index = content.id.end, content.index+1
		}
	}
	if s.state.committed = max(s.state.committed, content.id.end); s.o.PlantedBugs.has(TrustsItsTail) {
		s.state.committed = s.commitLog.EndOffset()
	}
	return nil
}

// eachBatch calls f for each batch from an offset to the end of the log. The batch is valid only during the call.
func (s *Store) eachBatch(from int64, f func(record.Batch) error) error {
	var buf []byte
	for end := s.commitLog.EndOffset(); from < end; {
		slice, err := s.commitLog.Read(from, 1<<20, end, true)
		if err != nil {
			return err
		}
		if slice.Range == nil {
			return fmt.Errorf("nothing can be read at offset %d of %d", from, end)
		}
		buf = append(buf[:0], make([]byte, slice.Range.Len())...)
		got, err := slice.Range.ReadAt(buf, 0)
		slice.Range.Release()
		if got < len(buf) {
			return fmt.Errorf("read %d of %d bytes at offset %d: %w", got, len(buf), from, err)
		}
		for rest := buf; len(rest) > 0; {
			b, behind, err := record.Next(rest)
			if err != nil {
				return err
			}
			if err := f(b); err != nil {
				return err
			}
			from, rest = b.NextOffset(), behind
		}
	}
	return nil
}

// readRecovered reads the batches after a snapshot, assigns their Raft indexes, and returns the state that Raft starts from.
func (s *Store) readRecovered(content *snapshotContent) (RecoveredState, error) {
	f := RecoveredState{content: content, Head: content.head(), End: s.commitLog.EndOffset(),
		Vote: Vote{Epoch: max(s.voted.LeaderEpoch, content.id.epoch, 0), For: kafka.NoNode}}
	if s.state.index == 1 {
		// Raft accepts no snapshot at index 0, but needs a snapshot to learn the voters. So the first batch of a cluster has index 2.
		s.state.index++
	}
	index := s.state.index // of the next batch
	f.Snapshot = SnapshotPosition{content.id, index - 1}
	if f.Head.Electors == nil {
		f.Head.Electors = readElectors(s.fs, s.dir)
	}
	err := s.eachBatch(s.state.offset, func(b record.Batch) error {
		if err := b.CheckCRC(); err != nil {
			return err
		}
		if b.NextOffset() <= content.id.end { // the snapshot covers this batch
			f.Snapshot.Index = index
			var named SnapshotHead
			if named.Apply(b) == nil && named.Electors != nil {
				f.Head.Electors = named.Electors
			}
		} else {
			e := Entry{index, append(record.Batch(nil), b...)}
			f.Entries = append(f.Entries, e)
			if b.NextOffset() <= s.state.committed {
				f.Applied = e
			}
		}
		f.Vote.Epoch = max(f.Vote.Epoch, b.LeaderEpoch())
		index++
		return nil
	})
	if f.Vote.Epoch == s.voted.LeaderEpoch {
		f.Vote.For = s.voted.VotedID
	}
	return f, err
}

// Write applies several writes in order, and makes their batches durable with one fsync of the log.
func (s *Store) Write(writes ...Write) error {
	dirty := false
	for _, w := range writes {
		if w.Vote != nil { // the vote must be durable before any batch of its epoch
			if err := s.vote(*w.Vote); err != nil {
				return err
			}
		}
		if w.Snapshot != nil {
			if err := s.restartAfter(*w.Snapshot); err != nil {
				return err
			}
		}
		for i, e := range w.Entries {
			if i == 0 && e.Batch.BaseOffset() < s.commitLog.EndOffset() {
				if err := s.truncate(e.Batch.BaseOffset()); err != nil {
					return err
				}
			}
			if e.Batch.BaseOffset() != s.commitLog.EndOffset() {
				return fmt.Errorf("a batch of offset %d was to be appended at %d", e.Batch.BaseOffset(), s.commitLog.EndOffset())
			}
			if err := s.retryWrite(func() error {
				_, err := s.commitLog.AppendFollower(e.Batch, s.o.Now())
				return err
			}); err != nil {
				return err
			}
			dirty = true
		}
		s.state.committed = max(s.state.committed, w.Committed)
	}
	if !dirty {
		return nil
	}
	if flush, any := s.commitLog.BeginFlush(); any {
		var err error
		if !s.o.PlantedBugs.has(SyncsNothing) {
			err = s.handles.RetryOnFDLimit(flush.Sync)
		}
		s.commitLog.EndFlush(flush, err)
		if err != nil {
			return err
		}
	}
	s.state.floor = s.commitLog.EndOffset()
	return s.retryWrite(s.writeState)
}

// writeState overwrites the Raft state file in place, without an fsync. A caller that needs the state to be durable before its next
// step must fsync stateFile itself.
func (s *Store) writeState() error {
	state := s.state
	state.committed = min(state.committed, state.floor)
	_, err := s.stateFile.WriteAt(state.append(nil), 0)
	return err
}

func (s *Store) vote(v Vote) error {
	if s.o.PlantedBugs.has(ForgetsVotes) {
		return nil
	}
	e := electionState{LeaderID: kafka.NoNode, LeaderEpoch: v.Epoch, VotedID: v.For, VotedDirectoryID: kafka.UUID{}.String(), DataVersion: 1}
	if v.For == s.o.NodeID {
		e.LeaderID, e.VotedDirectoryID = v.For, s.o.DirectoryID.String()
	}
	if err := s.retryWrite(func() error { return writeElection(s.fs, s.dir, e) }); err != nil {
		return err
	}
	s.voted = e
	return nil
}

// truncate removes the batches that a new leader has replaced. It first lowers the durable floor, the offset up to which the log is
// known to be fsynced. Recovery treats a bad batch above that offset as a torn tail, but one below it as corruption.
func (s *Store) truncate(to int64) error {
	if to < s.state.committed {
		return fmt.Errorf("cannot truncate the metadata log to offset %d, because it is committed up to %d", to, s.state.committed)
	}
	if !s.o.PlantedBugs.has(KeepsFloors) {
		s.state.floor = min(s.state.floor, to)
	}
	if err := s.retryWrite(s.writeState); err != nil {
		return err
	}
	if err := s.stateFile.Sync(); err != nil {
		return err
	}
	return s.commitLog.TruncateTo(to)
}

// restartAfter empties the log, so that it continues after a snapshot that is already in the directory.
func (s *Store) restartAfter(p SnapshotPosition) error {
	return s.resetLog(raftState{offset: p.ID.end, index: p.Index + 1, floor: p.ID.end, committed: p.ID.end})
}

// resetLog empties the log, so that it continues at state.offset. The durable floor must never be above the end of
// the log, and a crash can leave any part of the old segments. So the durable floor is first set to zero, and is
// raised again once the directory has been fsynced.
func (s *Store) resetLog(state raftState) error {
	durable := func(state raftState) error {
		s.state = state
		if err := s.retryWrite(s.writeState); err != nil {
			return err
		}
		return s.stateFile.Sync()
	}
	before := s.state
	before.floor = 0
	if err := durable(before); err != nil {
		return err
	}
	if err := s.commitLog.TruncateFullyAndStartAt(state.offset); err != nil {
		return err
	}
	if err := s.retryWrite(func() error { return s.fs.SyncDir(s.dir) }); err != nil {
		return err
	}
	return durable(state)
}

// WriteSnapshot writes a snapshot of the state machine into the log's directory.
func (s *Store) WriteSnapshot(p SnapshotPosition, head SnapshotHead, records iter.Seq[[]byte]) error {
	return writeSnapshot(s.fs, s.dir, p, head, records)
}

// Snapshot returns the content of a snapshot file.
func (s *Store) Snapshot(id SnapshotID) ([]byte, error) {
	return vfs.ReadFile(s.fs, path.Join(s.dir, id.String()))
}

// StoreReceivedSnapshot stores a snapshot from another voter in the log's directory, unless validate returns an error.
func (s *Store) StoreReceivedSnapshot(id SnapshotID, file []byte, validate func(SnapshotHead) error) (SnapshotHead, error) {
	content, err := finalizeSnapshot(s.fs, s.dir, id, validate, vfs.WriteFileAtomic(s.fs, path.Join(s.dir, id.String()+".part"), file))
	if err != nil {
		return SnapshotHead{}, err
	}
	return content.head(), nil
}

// Read returns about maxBytes of batches between the offsets from (inclusive) and below (exclusive), or nil at the end of the log.
// Any goroutine may call it.
func (s *Store) Read(from, below int64, maxBytes int) ([]byte, error) {
	slice, err := s.commitLog.Read(from, maxBytes, below, true)
	if err != nil || slice.Range == nil {
		return nil, err
	}
	defer slice.Range.Release()
	b := make([]byte, slice.Range.Len())
	if got, err := slice.Range.ReadAt(b, 0); got < len(b) {
		return nil, fmt.Errorf("read %d of %d bytes at offset %d: %w", got, len(b), from, err)
	}
	return b, nil
}

// Close closes the files.
func (s *Store) Close() error {
	var errs []error
	if s.commitLog != nil {
		if _, err := s.commitLog.Close(s.o.Now()); commitlog.IsFull(err) {
			// Only index entries are missing, which the next start rebuilds.
			// Verdict: harmless.
			s.log.Warn("the disk of the metadata log is full, so the node could not write the log's indexes during shutdown. The next "+
				"start rebuilds the indexes. Free some space on that disk",
				"dir", s.dir, "err", err)
		} else {
			errs = append(errs, err)
		}
	}
	if s.stateFile != nil {
		errs = append(errs, s.stateFile.Sync(), s.stateFile.Close())
	}
	return errors.Join(errs...)
}
