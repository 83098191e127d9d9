package quorum

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

var errInjected = errors.New("injected failure")

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func expectError(t testing.TB, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: got the error %v, want %v", what, got, want)
	}
}

func expectErrorText(t testing.TB, got error, want string) {
	t.Helper()
	if got == nil || !strings.Contains(got.Error(), want) {
		t.Fatalf("got the error %v, want one with %q", got, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// logbook collects log lines of all levels.
type logbook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logbook) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logbook) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (l *logbook) expect(t testing.TB, text string, times int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Count(l.text.String(), text); got != times {
		t.Fatalf("%q was logged %d times, want %d:\n%s", text, got, times, &l.text)
	}
}

// The logs of these fixtures have one record in each batch, and follow the snapshot of a new cluster, which has the Raft index 1.
func indexAt(offset int64) uint64    { return uint64(offset + 2) }
func timestampAt(offset int64) int64 { return 1000 + offset }

func entryOf(offset int64, epoch int32, control bool, r record.Record) Entry {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch, o.Control = offset, epoch, control
	b := record.NewBuilder(o)
	r.Timestamp = timestampAt(offset)
	b.Append(r)
	return Entry{indexAt(offset), b.Build(nil)}
}

// dataAt returns an entry whose value is its offset.
func dataAt(offset int64, epoch int32) Entry {
	return entryOf(offset, epoch, false, record.Record{Value: fmt.Append(nil, offset)})
}

func dataBetween(from, end int64, epoch int32) (entries []Entry) {
	for offset := from; offset < end; offset++ {
		entries = append(entries, dataAt(offset, epoch))
	}
	return entries
}

func controlAt(offset int64, kind record.ControlType, value []byte) Entry {
	return entryOf(offset, 1, true, record.ControlRecord(kind, value, 0))
}

func votersAt(offset int64, nodes ...int32) Entry {
	return controlAt(offset, record.ControlVoters, voterSet(nodes...).AppendTo(nil, 0))
}

func voterList(nodes ...int32) (voters []Voter) {
	for _, node := range nodes {
		voters = append(voters, Voter{ID: node, DirectoryID: kafka.DirectoryID{byte(node)}})
	}
	return voters
}

func voterSet(nodes ...int32) Voters { return VotersOf(voterList(nodes...)...) }

func snapshotAt(end int64, epoch int32) SnapshotPosition {
	return SnapshotPosition{SnapshotOf(end, epoch), indexAt(end - 1)}
}

var oneRecord = [][]byte{[]byte("record")}

func snapshotFile(t testing.TB, p SnapshotPosition, head SnapshotHead) []byte {
	t.Helper()
	disk := vfs.NewMem()
	check(t, writeSnapshot(disk, "/", p, head, slices.Values(oneRecord)))
	file, err := vfs.ReadFile(disk, "/"+p.ID.String())
	check(t, err)
	return file
}

// withBadRecord gives the first record an impossible length, under a correct checksum.
func withBadRecord(e Entry) Entry {
	e.Batch.Payload()[0] = 1
	e.Batch.SetMaxTimestamp(1, false)
	return e
}

func withBadChecksum(e Entry) Entry {
	e.Batch[len(e.Batch)-2] ^= 1
	return e
}

// undecodable returns entries at offset 0 that pass the checksum, each with a part of its error.
func undecodable() iter.Seq2[Entry, string] {
	return func(yield func(Entry, string) bool) {
		for _, c := range []struct {
			entry Entry
			text  string
		}{
			{withBadRecord(dataAt(0, 1)), "batch at offset 0"},
			{withBadRecord(votersAt(0, 1)), "batch at offset 0"},
			{entryOf(0, 1, true, record.Record{Key: []byte{0}}), "key has 1 bytes"},
			{controlAt(0, record.ControlKRaftVersion, []byte{0, 0}), "KRaftVersion"},
			{controlAt(0, record.ControlVoters, []byte{0, 0}), "Voters"},
		} {
			if !yield(c.entry, c.text) {
				return
			}
		}
	}
}

func metaFile(name string) string     { return path.Join(Dir("/meta"), name) }
func segmentFile(offset int64) string { return metaFile(segment.FileName(offset, segment.LogSuffix)) }

func storeOptions(disk vfs.FS) StoreOptions {
	return StoreOptions{FS: disk, Dir: "/meta", NodeID: 1, DirectoryID: directory, Config: DefaultConfig()}
}

// storeWith formats a disk, and writes entries that are not committed.
func storeWith(t testing.TB, disk vfs.FS, entries ...Entry) *Store {
	t.Helper()
	check(t, Format(disk, "/meta", nil, nil))
	o := storeOptions(disk)
	o.Config.SegmentBytes = 220 // three batches
	s, _, err := OpenStore(o)
	check(t, err)
	t.Cleanup(func() { s.Close() })
	check(t, s.Write(Write{Entries: entries}))
	return s
}

func addSnapshot(t testing.TB, s *Store, p SnapshotPosition) {
	t.Helper()
	check(t, s.WriteSnapshot(p, SnapshotHead{Timestamp: timestampAt(p.ID.end - 1)}, slices.Values(oneRecord)))
}

// reopen returns what a start finds on a disk, and what it logs.
func reopen(t testing.TB, disk vfs.FS) (RecoveredState, *logbook) {
	t.Helper()
	o, log := storeOptions(disk), &logbook{}
	o.Log = log.logger()
	s, found, err := OpenStore(o)
	check(t, err)
	check(t, s.Close())
	return found, log
}

// faulty is a state machine whose calls fail.
type faulty struct {
	machine
	restore, apply error
}

func (f *faulty) Restore(int64, int32, int64, iter.Seq2[[]byte, error]) error { return f.restore }
func (f *faulty) Apply(int64, int32, int64, [][]byte) error                   { return f.apply }
