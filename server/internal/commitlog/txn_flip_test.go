package commitlog

import (
	"errors"
	"path"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Whenever a log derives the state of its transactions from its batches, a corrupt batch either counts as damage, or changes the outcome
// of no other batch. A read_committed consumer would act on a wrong outcome before it reaches the corrupt batch.
func TestAFlippedBitChangesTheOutcomeOfNoOtherBatch(t *testing.T) {
	const checksumAt = 17 // TestATruncationNoticesAFlippedBaseOffset covers the base offset
	transactional := func(producerID int64, sequence int32) []byte {
		b := idem(producerID, 0, sequence, "v")
		b.txn = true
		return b.batch()
	}
	batches := []struct {
		bytes   []byte
		outcome string
	}{
		{transactional(7, 0), "committed"}, {transactional(7, 1), "committed"}, {marker(7, 0, true, 1), ""},
		{transactional(6, 0), "aborted"}, {transactional(6, 1), "aborted"}, {marker(6, 0, false, 1), ""},
		{transactional(7, 2), "open"}, {transactional(7, 3), "open"},
		{plain(t0.UnixMilli(), "v").batch(), ""}, {plain(t0.UnixMilli(), "truncated").batch(), ""},
	}
	disk, config, end := vfs.NewMem(), testConfig(func(*Config) {}), int64(len(batches))
	l := newTestLog(t, disk, config)
	var positions []int
	for _, b := range batches {
		positions = append(positions, int(l.Size()))
		if _, err := l.Append(b.bytes, AppendOptions{LeaderEpoch: 1, Origin: Coordinator, ProduceVersion: 12}, t0); err != nil {
			t.Fatal(err)
		}
	}
	mustFlush(t, l)
	mustClose(t, l)

	openWithout := func(disk vfs.FS, clean bool, suffixes ...string) (*Log, error) {
		removeFiles(t, disk, suffixes...)
		o := testOptions(disk, config)
		o.Clean, o.RecoveryPoint, o.DurableFloor = clean, end, end
		return Open(o, t0)
	}
	truncated := func(disk vfs.FS) (*Log, error) {
		l, err := openWithout(disk, true)
		if err != nil {
			return nil, err
		}
		return l, l.TruncateTo(end - 1)
	}
	// Files that were deleted by hand are outside the fault model. Such a log is also served if one of its headers is unreadable.
	for name, c := range map[string]struct {
		firstByte int
		load      func(vfs.FS) (*Log, error)
	}{
		"a truncation":       {checksumAt, truncated},
		"a crash":            {checksumAt, func(disk vfs.FS) (*Log, error) { return openWithout(disk, false, segment.SnapshotSuffix) }},
		"a deleted snapshot": {record.HeaderLen, func(disk vfs.FS) (*Log, error) { return openWithout(disk, true, segment.SnapshotSuffix) }},
		"deleted indexes": {record.HeaderLen, func(disk vfs.FS) (*Log, error) {
			return openWithout(disk, true, segment.IndexSuffix, segment.TxnIndexSuffix, TxnChecksumFile)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for corrupt := range len(batches) - 1 {
				for bit := 8 * (positions[corrupt] + c.firstByte); bit < 8*positions[corrupt+1] && !t.Failed(); bit++ {
					flipped := disk.CrashClone(vfs.CrashOptions{All: true})
					flip(t, flipped, path.Join(testDir, segment.FileName(0, segment.LogSuffix)), bit)
					l, err := c.load(flipped)
					var aborted []AbortedTxn
					if err == nil {
						aborted, err = l.abortedTxns(0, l.EndOffset(), true) // as for a consumer
					}
					if errors.Is(err, ErrDamaged) {
						continue
					}
					if err != nil {
						t.Fatal(err)
					}
					for i, b := range batches {
						if got := outcomeAt(l, aborted, int64(i), b.bytes); i != corrupt && b.outcome != "" && got != b.outcome {
							t.Errorf("bit %d of batch %d: offset %d is %s, want %s", bit-8*positions[corrupt], corrupt, i, got, b.outcome)
						}
					}
				}
			}
		})
	}
}

// outcomeAt returns how a read_committed consumer treats the transactional batch at an offset.
func outcomeAt(l *Log, aborted []AbortedTxn, offset int64, batch record.Batch) string {
	covers := func(a AbortedTxn) bool {
		return a.ProducerID == batch.ProducerID() && a.FirstOffset <= offset && offset <= a.LastOffset
	}
	switch {
	case offset >= noError(l.LastStable(l.EndOffset())):
		return "open"
	case slices.ContainsFunc(aborted, covers):
		return "aborted"
	}
	return "committed"
}
