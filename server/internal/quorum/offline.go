package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// This file reads and creates the metadata log of a node that is not running, for offline tools.

// StoredState is the position and the voters of a stopped node's metadata log, without the metadata records.
type StoredState struct {
	EndOffset int64 // the offset after the last complete batch
	Epoch     int32 // of that batch
	Timestamp int64 // of that batch, in Unix milliseconds
	// KRaftVersion and Voters describe a quorum that stores its voters in the log (version 1). With version 0, the voters are in the
	// configuration. Leader is the last LeaderChange record after the snapshot, or nil.
	KRaftVersion int16
	Voters       *wire.VotersRecord
	Leader       *wire.LeaderChangeMessage
}

// ErrNoMetadata says that a directory holds no metadata log.
var ErrNoMetadata = errors.New("no metadata log")

// ReadStored replays the newest snapshot and the following batches of a stopped node's metadata log into a state machine. It
// modifies no files. A torn batch at the end of the log was never committed, and is skipped.
func ReadStored(fsys vfs.FS, metadataLogDir string, machine StateMachine) (*StoredState, error) {
	content, err := newestSnapshot(fsys, metadataLogDir)
	if err != nil {
		return nil, err
	}
	if content == nil {
		return nil, fmt.Errorf("%s has %w: there is no snapshot", Dir(metadataLogDir), ErrNoMetadata)
	}
	s := &StoredState{EndOffset: content.id.end, Epoch: content.id.epoch, Timestamp: content.timestamp, KRaftVersion: content.kraft, Voters: content.voters}
	if err := machine.Restore(s.EndOffset, s.Epoch, s.Timestamp, content.each()); err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", content.id, err)
	}
	segments, err := segmentsOf(fsys, Dir(metadataLogDir))
	if err != nil {
		return nil, err
	}
	var d record.Decompressor
	for i, name := range segments {
		err := commitlog.ScanFile(fsys, name, func(h segment.Batch, bytes []byte) error {
			if h.NextOffset() <= s.EndOffset {
				return nil
			}
			if err := segment.CheckCRC(bytes); err != nil {
				return &commitlog.BadBatch{File: name, Position: h.Position, Cause: err}
			}
			if h.BaseOffset != s.EndOffset {
				return fmt.Errorf("%s: the log continues at offset %d; expected offset %d", name, h.BaseOffset, s.EndOffset)
			}
			b := record.Batch(bytes)
			s.EndOffset, s.Epoch, s.Timestamp = b.NextOffset(), b.LeaderEpoch(), b.MaxTimestamp()
			if b.Control() {
				return s.applyControl(b, &d)
			}
			values, err := valuesOf(b, &d)
			if err != nil {
				return err
			}
			return machine.Apply(b.BaseOffset(), b.LeaderEpoch(), b.MaxTimestamp(), values)
		})
		var bad *commitlog.BadBatch
		if errors.As(err, &bad) && i == len(segments)-1 {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read the metadata log: %w", err)
		}
	}
	return s, nil
}

// segmentsOf lists the segments of a metadata log in order.
func segmentsOf(fsys vfs.FS, dir string) (names []string, err error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if _, kind, state, ok := segment.ParseFileName(e.Name()); ok && kind == segment.LogSuffix && state == "" {
			names = append(names, path.Join(dir, e.Name()))
		}
	}
	slices.Sort(names)
	return names, nil
}

// applyControl updates s with the LeaderChange, KRaftVersion and Voters records of a control batch.
func (s *StoredState) applyControl(b record.Batch, d *record.Decompressor) error {
	for r, err := range b.Records(d) {
		if err != nil {
			return err
		}
		t, err := record.ParseControlKey(r.Key)
		if err != nil {
			return err
		}
		switch t {
		case record.ControlLeaderChange:
			m := wire.NewLeaderChangeMessage()
			if err := decodeVersioned(m, r.Value); err != nil {
				return err
			}
			s.Leader = m
		case record.ControlKRaftVersion:
			m := wire.NewKRaftVersionRecord()
			if err := decodeVersioned(m, r.Value); err != nil {
				return err
			}
			s.KRaftVersion = m.KraftVersion
		case record.ControlVoters:
			m := wire.NewVotersRecord()
			if err := decodeVersioned(m, r.Value); err != nil {
				return err
			}
			s.Voters = m
		}
	}
	return nil
}

// decodeVersioned reads the value of a control record, which begins with its version.
func decodeVersioned(m wire.Message, value []byte) error {
	version := wire.NewReader(value).Int16()
	return wire.Decode(m, version, value)
}

// each iterates over the records of a snapshot.
func (c *snapshotContent) each() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for _, r := range c.records {
			if !yield(r, nil) {
				return
			}
		}
	}
}

// valuesOf copies the values of a batch's records.
func valuesOf(b record.Batch, d *record.Decompressor) ([][]byte, error) {
	values := make([][]byte, 0, b.Count())
	for r, err := range b.Records(d) {
		if err != nil {
			return nil, err
		}
		values = append(values, append([]byte(nil), r.Value...))
	}
	return values, nil
}

// WriteStored creates a metadata log in a metadata.log.dir, with a snapshot that has the end offset and the voters of another log.
func WriteStored(fsys vfs.FS, metadataLogDir string, s *StoredState, records iter.Seq[[]byte]) error {
	dir := Dir(metadataLogDir)
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := fsys.SyncDir(metadataLogDir); err != nil {
		return err
	}
	head := SnapshotHead{Timestamp: s.Timestamp}
	if s.KRaftVersion >= 1 {
		head.Voters = s.Voters
	}
	return writeSnapshot(fsys, dir, SnapshotPosition{ID: SnapshotID{s.EndOffset, s.Epoch}}, head, records)
}

// voterControls returns the control records that store the voters in a snapshot, or nil if there are none. They share a batch with
// the snapshot's header, and must have the same timestamp, because Kafka rejects any other.
func voterControls(voters Voters, timestamp int64) []record.Record {
	if voters == nil {
		return nil
	}
	version := wire.KRaftVersionRecord{KraftVersion: 1}
	return []record.Record{record.ControlRecord(record.ControlKRaftVersion, version.AppendTo(nil, 0), timestamp), record.ControlRecord(record.ControlVoters, voters.AppendTo(nil, 0), timestamp)}
}
