package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// SnapshotID identifies a snapshot by its end offset (exclusive) and the epoch of its last record. The file is named
// <20 digits>-<10 digits>.checkpoint, and contains record batches like a log whose offsets begin at 0:
//
//	control batch   SnapshotHeader; with kraft.version 1 also KRaftVersion and Voters, which may be in further control batches
//	data batches    the metadata records
//	control batch   SnapshotFooter
//
// A snapshot without its footer was not written completely, and is ignored.
type SnapshotID struct {
	end   int64
	epoch int32
}

const snapshotSuffix = ".checkpoint"

func (id SnapshotID) String() string {
	return fmt.Sprintf("%020d-%010d%s", id.end, id.epoch, snapshotSuffix)
}

func parseSnapshotName(name string) (SnapshotID, bool) {
	stem, ok := strings.CutSuffix(name, snapshotSuffix)
	if !ok || len(stem) != 31 || stem[20] != '-' {
		return SnapshotID{}, false
	}
	end, err1 := strconv.ParseInt(stem[:20], 10, 64)
	epoch, err2 := strconv.ParseInt(stem[21:], 10, 32)
	return SnapshotID{end, int32(epoch)}, err1 == nil && err2 == nil
}

// listSnapshots returns the snapshots of a directory, newest first.
func listSnapshots(fsys vfs.FS, dir string) ([]SnapshotID, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var ids []SnapshotID
	for _, e := range entries {
		if id, ok := parseSnapshotName(e.Name()); ok {
			ids = append(ids, id)
		}
	}
	sort.Slice(ids, func(i, j int) bool { return ids[i].end > ids[j].end })
	return ids, nil
}

// snapshotContent is a snapshot that has been read into memory.
type snapshotContent struct {
	id        SnapshotID
	timestamp int64    // of the last record that it covers, in Unix milliseconds
	index     uint64   // the Raft index of the last batch that it covers; 0 if the header has none
	records   [][]byte // serialized metadata records
	kraft     int16    // kraft.version; 0 if the snapshot has no such record
	voters    *wire.VotersRecord
	electors  []int32
	starts    []EpochStart

	skippedErr error // why newer snapshots could not be read; nil if this is the newest
}

// SnapshotHead is what the quorum itself, as opposed to the state machine, must know about the batches that a snapshot covers.
type SnapshotHead struct {
	Timestamp int64   // of the last batch, in Unix milliseconds; 0 if unknown
	Voters    Voters  // nil if the voters come from controller.quorum.voters
	Electors  []int32 // the voters of the last election, sorted; nil if unknown
	// EpochStarts are the first batches of the recent epochs (epoch_starts.go). They come from Step.EpochStarts, and
	// Apply does not set them.
	EpochStarts []EpochStart
}

// Apply updates h to cover one more batch.
func (h *SnapshotHead) Apply(b record.Batch) error {
	h.Timestamp = b.MaxTimestamp()
	if !b.Control() {
		return nil
	}
	s := StoredState{Voters: h.Voters}
	var d record.Decompressor
	if err := s.applyControl(b, &d); err != nil {
		return err
	}
	h.Voters = s.Voters
	if s.Leader != nil {
		h.Electors = electorsOf(s.Leader)
	}
	return nil
}

func (c *snapshotContent) head() SnapshotHead {
	h := SnapshotHead{Voters: c.voters, Electors: c.electors, EpochStarts: c.starts}
	if c.index > 0 { // otherwise Kafka or a tool wrote the snapshot, and its timestamp may not be that of a batch
		h.Timestamp = max(c.timestamp, 0)
	}
	return h
}

// readSnapshot reads and checks a snapshot file.
func readSnapshot(fsys vfs.FS, dir string, name string) (*snapshotContent, error) {
	b, err := vfs.ReadFile(fsys, path.Join(dir, name))
	if err != nil {
		return nil, err
	}
	content, err := parseSnapshot(b)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", path.Join(dir, name), err)
	}
	content.id, _ = parseSnapshotName(name)
	return content, nil
}

// parseSnapshot reads and checks the bytes of a snapshot.
func parseSnapshot(b []byte) (*snapshotContent, error) {
	content := &snapshotContent{timestamp: -1}
	var d record.Decompressor
	header, footer := false, false
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return nil, err
		}
		b = rest
		if batch.Control() {
			for r, err := range batch.Records(&d) {
				if err != nil {
					return nil, err
				}
				t, err := record.ParseControlKey(r.Key)
				if err != nil {
					return nil, err
				}
				switch t {
				case record.ControlSnapshotHeader:
					header = true
					var m wire.SnapshotHeaderRecord
					if wire.Decode(&m, 0, r.Value) == nil {
						content.timestamp, content.index = m.LastContainedLogTimestamp, uint64(max(m.RaftIndex, 0))
						content.starts = m.EpochStarts
						if len(m.Electors) > 0 {
							content.electors = slices.Sorted(slices.Values(m.Electors))
						}
					}
				case record.ControlSnapshotFooter:
					footer = true
				case record.ControlKRaftVersion:
					var m wire.KRaftVersionRecord
					if err := wire.Decode(&m, 0, r.Value); err != nil {
						return nil, err
					}
					content.kraft = m.KraftVersion
				case record.ControlVoters:
					content.voters = new(wire.VotersRecord)
					if err := wire.Decode(content.voters, 0, r.Value); err != nil {
						return nil, err
					}
				}
			}
			continue
		}
		for r, err := range batch.Records(&d) {
			if err != nil {
				return nil, err
			}
			content.records = append(content.records, append([]byte(nil), r.Value...))
		}
	}
	if !header || !footer {
		return nil, fmt.Errorf("it is not complete: %w", errIncomplete)
	}
	return content, nil
}

var errIncomplete = errors.New("its header or its footer is missing")

// snapshotBatchBytes is about how large a data batch of a snapshot is.
const snapshotBatchBytes = 512 << 10

// writeSnapshot writes a snapshot atomically: it writes and fsyncs a temporary file, renames it, and fsyncs the directory. p.Index
// is 0 if the Raft index is unknown.
func writeSnapshot(fsys vfs.FS, dir string, p SnapshotPosition, head SnapshotHead, records iter.Seq[[]byte]) error {
	id, timestamp := p.ID, max(head.Timestamp, 0)
	name := path.Join(dir, id.String())
	partial := name + ".part"
	f, err := fsys.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	w := &snapshotWriter{f: f, epoch: id.epoch}
	header := wire.SnapshotHeaderRecord{LastContainedLogTimestamp: timestamp, RaftIndex: int64(p.Index), Electors: head.Electors,
		EpochStarts: head.EpochStarts}
	controls := voterControls(head.Voters, timestamp)
	w.control(append([]record.Record{record.ControlRecord(record.ControlSnapshotHeader, header.AppendTo(nil, 0), timestamp)}, controls...)...)
	builder := record.NewBuilder(w.options(false))
	for value := range records {
		builder.Append(record.Record{Timestamp: timestamp, Value: value})
		if builder.Len() >= snapshotBatchBytes {
			w.batch(builder)
			builder.Reset(w.options(false))
		}
	}
	if builder.Count() > 0 {
		w.batch(builder)
	}
	w.control(record.ControlRecord(record.ControlSnapshotFooter, (&wire.SnapshotFooterRecord{}).AppendTo(nil, 0), timestamp))
	w.flush()
	if w.err == nil {
		w.err = f.Sync()
	}
	if err := f.Close(); w.err == nil {
		w.err = err
	}
	if w.err != nil {
		fsys.Remove(partial)
		return fmt.Errorf("write snapshot %s: %w", name, w.err)
	}
	if err := fsys.Rename(partial, name); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// snapshotWriter buffers batches and writes them to a snapshot file. After the first error, which it keeps in err, it
// writes nothing more.
type snapshotWriter struct {
	f        vfs.File
	epoch    int32
	offset   int64
	position int64
	buf      []byte
	err      error
}

func (w *snapshotWriter) options(control bool) record.BuilderOptions {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch, o.Control = w.offset, w.epoch, control
	return o
}

func (w *snapshotWriter) control(records ...record.Record) {
	b := record.NewBuilder(w.options(true))
	for _, r := range records {
		b.Append(r)
	}
	w.batch(b)
}

func (w *snapshotWriter) batch(b *record.Builder) {
	w.offset += int64(b.Count())
	w.buf = b.Build(w.buf)
	if len(w.buf) >= snapshotBatchBytes {
		w.flush()
	}
}

func (w *snapshotWriter) flush() {
	if w.err == nil && len(w.buf) > 0 {
		_, w.err = w.f.WriteAt(w.buf, w.position)
		w.position += int64(len(w.buf))
	}
	w.buf = w.buf[:0]
}

// Dir returns the directory of the metadata log inside a metadata.log.dir.
func Dir(metadataLogDir string) string { return path.Join(metadataLogDir, kafka.MetadataTopic+"-0") }

// Voter describes a voter of the quorum: its node id, the id of its metadata directory, and its endpoints (KIP-853).
type Voter struct {
	ID          int32
	DirectoryID kafka.DirectoryID
	Endpoints   []VoterEndpoint
}

// VoterEndpoint is where a voter listens.
type VoterEndpoint struct {
	Name, Host string
	Port       uint16
}

// Format creates a metadata log in a metadata.log.dir. It writes the records into the first snapshot, as Kafka's format tool does
// (KIP-1170). If voters are given, the log stores them (kraft.version 1). Otherwise they come from controller.quorum.voters.
func Format(fsys vfs.FS, metadataLogDir string, records []wire.Message, voters []Voter) error {
	dir := Dir(metadataLogDir)
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var head SnapshotHead
	if len(voters) > 0 {
		head.Voters = &wire.VotersRecord{}
		for _, v := range voters {
			head.Voters.Voters = append(head.Voters.Voters, v.record())
		}
	}
	if err := writeSnapshot(fsys, dir, SnapshotPosition{}, head, func(yield func([]byte) bool) {
		for _, m := range records {
			if !yield(wire.AppendMetadataRecord(nil, m, m.Info().MinVersion)) {
				return
			}
		}
	}); err != nil {
		return err
	}
	return fsys.SyncDir(metadataLogDir)
}

// newestSnapshot reads the newest snapshot that is intact. If the log's directory has no snapshot files, it reads
// bootstrap.checkpoint, and returns nil if that does not exist either.
func newestSnapshot(fsys vfs.FS, metadataLogDir string) (*snapshotContent, error) {
	dir := Dir(metadataLogDir)
	ids, err := listSnapshots(fsys, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var last error
	for _, id := range ids {
		content, err := readSnapshot(fsys, dir, id.String())
		if err == nil {
			content.skippedErr = last
			return content, nil
		}
		last = errors.Join(last, err)
	}
	if last != nil {
		return nil, last
	}
	content, err := readSnapshot(fsys, metadataLogDir, "bootstrap"+snapshotSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}
