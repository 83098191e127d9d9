package quorum

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestAVoteSurvivesARestart(t *testing.T) {
	for candidate, votedDirectory := range map[int32]kafka.DirectoryID{1: directory, 2: {}} {
		disk := vfs.NewMem()
		s := storeWith(t, disk)
		check(t, s.Write(Write{Vote: &Vote{3, candidate}}))
		check(t, s.Close())
		found, _ := reopen(t, disk)
		expect(t, "vote", found.Vote, Vote{3, candidate})
		stored, err := readElection(disk, Dir("/meta"))
		check(t, err)
		expect(t, "directory in "+electionFile, stored.VotedDirectoryID, votedDirectory.String())
	}
}

func TestOnlyAnUncommittedTailIsReplaced(t *testing.T) {
	disk := vfs.NewMem()
	s := storeWith(t, disk, dataBetween(0, 5, 1)...)
	check(t, s.Write(Write{Committed: 2}))
	expectErrorText(t, s.Write(Write{Entries: dataBetween(1, 2, 2)}), "is committed up to 2")
	expectErrorText(t, s.Write(Write{Entries: dataBetween(6, 7, 2)}), "was to be appended at 5")
	var crashed []*vfs.Mem
	disk.SetSyncHook(func(string) { crashed = append(crashed, disk.CrashClone(vfs.CrashOptions{All: true})) })
	check(t, s.Write(Write{Entries: dataBetween(2, 3, 2)}))
	disk.SetSyncHook(nil)
	check(t, s.Close())
	found, _ := reopen(t, disk)
	expect(t, "entries", found.Entries, append(dataBetween(0, 2, 1), dataAt(2, 2)))
	for _, disk := range crashed {
		found, _ := reopen(t, disk)
		expect(t, "last committed entry after a crash", found.Applied, dataAt(1, 1))
	}
}

func TestANewCommitOffsetAloneCostsNoDiskCall(t *testing.T) {
	disk := vfs.NewFail(vfs.NewMem())
	s := storeWith(t, disk, dataAt(0, 1))
	disk.Add(&vfs.Rule{Err: errInjected})
	check(t, s.Write(Write{Committed: 1}))
}

func TestAStartRefusesALogThatLostFsyncedBatches(t *testing.T) {
	for name, content := range map[string][]byte{
		"truncated": dataAt(0, 1).Batch,
		"damaged":   slices.Concat(withBadChecksum(dataAt(0, 1)).Batch, dataAt(1, 1).Batch),
	} {
		disk := vfs.NewMem()
		check(t, storeWith(t, disk, dataBetween(0, 2, 1)...).Close())
		check(t, vfs.WriteFile(disk, segmentFile(0), content))
		if _, found, err := OpenStore(storeOptions(disk)); err == nil {
			t.Errorf("%s: the log was opened with %d entries", name, len(found.Entries))
		}
	}
}

func TestReplayDetectsBitsThatFlipOnTheWayFromTheDisk(t *testing.T) {
	size := int64(len(dataAt(0, 1).Batch))
	for field, at := range map[string]int64{"base offset": size, "value": 2*size - 2} {
		disk := vfs.NewFail(vfs.NewMem())
		s := storeWith(t, disk, dataBetween(0, 3, 1)...)
		disk.Add(&vfs.Rule{Ops: vfs.OpRead, Path: "*.log", Flip: true, FlipBit: 8 * at})
		expectError(t, field, errorOf(s.readRecovered(&snapshotContent{})), record.ErrCorrupt)
	}
}

func TestWithoutTheRaftStateIndexesCountFromTheSnapshot(t *testing.T) {
	disk := vfs.NewMem()
	s := storeWith(t, disk, dataBetween(0, 3, 1)...)
	addSnapshot(t, s, SnapshotPosition{SnapshotOf(2, 1), 40})
	check(t, s.Close())
	damage(t, disk, raftStateFile)
	found, _ := reopen(t, disk)
	expect(t, "entries", found.Entries, []Entry{{41, dataAt(2, 1).Batch}})
}

func TestAStartLogsWhatItDiscards(t *testing.T) {
	disk := vfs.NewMem()
	s := storeWith(t, disk, dataAt(0, 1))
	addSnapshot(t, s, snapshotAt(5, 1))
	addSnapshot(t, s, snapshotAt(9, 1))
	check(t, s.Close())
	damage(t, disk, SnapshotOf(9, 1).String())
	found, log := reopen(t, disk)
	expect(t, "snapshot", found.Snapshot, snapshotAt(5, 1))
	log.expect(t, "the newest metadata snapshot is unreadable", 1)
	log.expect(t, "ends before its newest snapshot", 1)
}

func TestElectorsThatASnapshotLacksComeFromTheLogOrTheFile(t *testing.T) {
	elected := wire.LeaderChangeMessage{Voters: []wire.LeaderChangeMessageVoters{{VoterID: 4}}}
	for name, c := range map[string]struct {
		entry Entry
		file  string
		want  []int32
	}{
		"the log":        {controlAt(0, record.ControlLeaderChange, elected.AppendTo(nil, 0)), "[7]", []int32{4}},
		"the file":       {dataAt(0, 1), "[7]", []int32{7}},
		"a damaged file": {dataAt(0, 1), `[7,"x"]`, nil},
	} {
		disk := vfs.NewMem()
		s := storeWith(t, disk, c.entry)
		addSnapshot(t, s, snapshotAt(1, 1))
		check(t, s.Close())
		check(t, vfs.WriteFile(disk, metaFile(electorsFile), []byte(c.file)))
		found, _ := reopen(t, disk)
		expect(t, name, found.Head.Electors, c.want)
	}
}

func TestRetentionKeepsTheRaftIndexes(t *testing.T) {
	disk := vfs.NewMem()
	s := storeWith(t, disk, dataBetween(0, 5, 1)...)
	addSnapshot(t, s, SnapshotPosition{ID: SnapshotOf(4, 1)}) // as Apache Kafka writes it, without an index
	s.o.Config.RetentionTime = -1
	check(t, s.Retain(time.Now()))
	expect(t, "log start without a time limit", s.commitLog.StartOffset(), 0)
	s.o.Config.RetentionBytes = 1
	check(t, s.Retain(time.Now()))
	expect(t, "log start over the size limit", s.commitLog.StartOffset(), 4)
	expectError(t, "a read below the start", errorOf(s.Read(0, 5, 100)), kafka.OffsetOutOfRange)
	expectError(t, "a replay below the start", s.eachBatch(0, nil), kafka.OffsetOutOfRange)
	check(t, s.deleteBefore(SnapshotOf(9, 1), time.Now())) // the leader's snapshot, before the log is emptied for it
	check(t, s.Close())
	found, _ := reopen(t, disk)
	expect(t, "entries", found.Entries, dataBetween(4, 5, 1))
}

func TestFirstSnapshotTellsAnEmptyDirectoryFromAnOldCluster(t *testing.T) {
	disk := vfs.NewMem()
	for _, want := range []bool{false, true} {
		if begun, snapshot, err := FirstSnapshot(disk, "/meta"); begun != want || snapshot != nil || err != nil {
			t.Errorf("begun: %t, want %t; %d bytes, %v", begun, want, len(snapshot), err)
		}
		check(t, WriteStored(disk, "/meta", &StoredState{EndOffset: 7}, slices.Values(oneRecord)))
	}
}

func TestReadStoredReplaysOnlyASoundContinuationOfTheSnapshot(t *testing.T) {
	read := func(m StateMachine, snapshotEnd int64, segments ...Entry) error {
		disk := vfs.NewMem()
		check(t, WriteStored(disk, "/meta", &StoredState{EndOffset: snapshotEnd}, slices.Values(oneRecord)))
		for _, e := range segments {
			check(t, vfs.WriteFile(disk, segmentFile(e.Batch.BaseOffset()), e.Batch))
		}
		return errorOf(ReadStored(disk, "/meta", m))
	}
	m := &machine{}
	check(t, read(m, 1, dataAt(0, 1), dataAt(1, 1), withBadChecksum(dataAt(2, 1))))
	expect(t, "records", m.values(), []string{"record", "1"})
	expectErrorText(t, read(m, 0, withBadChecksum(dataAt(0, 1)), dataAt(1, 1)), segmentFile(0))
	expectErrorText(t, read(m, 0, dataAt(1, 1)), "expected offset 0")
	expectErrorText(t, read(m, 0, controlAt(0, record.ControlLeaderChange, []byte{0, 0})), "LeaderChange")
	for e, text := range undecodable() {
		expectErrorText(t, read(m, 0, e), text)
	}
	expectError(t, "Restore fails", read(&faulty{restore: errInjected}, 0), errInjected)
}
