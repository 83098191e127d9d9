package logdir

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// appendAll appends one record to each of the first partitions of "t", and then starts a round.
func (n *node) appendAll(partitions int, value string) {
	n.t.Helper()
	var answers []<-chan error
	for p := range partitions {
		answers = append(answers, n.topics["t"][p].write(fmt.Sprint(value, "/", p)))
	}
	n.d.StartSync()
	for p, answer := range answers {
		if err := <-answer; err != nil {
			n.t.Fatalf("partition %d: %v", p, err)
		}
	}
}

// wantAll compares what the first partitions hold.
func (n *node) wantAll(partitions int, rounds ...string) {
	n.t.Helper()
	for p := range partitions {
		var want []string
		for _, r := range rounds {
			want = append(want, fmt.Sprint(r, "/", p))
		}
		got, err := n.read(int32(p))
		if err != nil || !slices.Equal(got, want) {
			n.t.Errorf("partition %d: got %v, %v, want %v", p, got, err, want)
		}
	}
}

// rounds makes the names of n appends.
func rounds(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("round ", i))
	}
	return names
}

// TestManySmallAppendsAreOneSync: however many logs were appended to, the disk is asked once.
func TestManySmallAppendsAreOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 40
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil)
		defer n.close()
		n.host("t", idT, partitions)
		n.appendAll(partitions, "round 0") // new files: each is synced by itself
		time.Sleep(time.Second)
		var logs, journals, others atomic.Int32
		fail.Add(&vfs.Rule{Ops: vfs.OpSync | vfs.OpSyncDir, Hook: func(_ vfs.Op, name string) {
			switch {
			case strings.HasSuffix(name, ".log"):
				logs.Add(1)
			case strings.Contains(name, "journal"):
				journals.Add(1)
			default:
				others.Add(1)
			}
		}})
		before := n.d.Stats().SyncRounds
		n.appendAll(partitions, "round 1")
		n.appendAll(partitions, "round 2")
		made := int32(n.d.Stats().SyncRounds - before)
		if logs.Load() != 0 || journals.Load() != made || made < 2 || made > 4 {
			t.Errorf("%d rounds synced %d logs, and the journal %d times", made, logs.Load(), journals.Load())
		}
		check(t, "other syncs, but for the directory's of a new journal", others.Load(), 1)
		// A large append goes to its log alone.
		check(t, "large", n.append("t", 0, strings.Repeat("x", journalBytesPerLog)), nil)
		check(t, "logs synced for a large append", logs.Load(), 1)
		check(t, "the journal", journals.Load(), made)
	})
}

// TestJournalOutlivesTheLogs: a power loss takes what the logs were not synced for, and the start puts it back, whichever
// half it is in, however often the power fails again, and no matter what the halves hold of earlier runs.
func TestJournalOutlivesTheLogs(t *testing.T) {
	for _, many := range []int{1, 2, 5, 30} {
		synctest.Test(t, func(t *testing.T) {
			const partitions = 5
			mem := vfs.NewMem()
			n := newNode(t, mem, nil)
			n.d.Simulate(Simulation{JournalBytes: 8 * journalSector}) // some rounds of five logs
			n.host("t", idT, partitions)
			names := rounds(many + 1)
			for _, r := range names {
				n.appendAll(partitions, r)
				synctest.Wait() // for a drain, so that no round has to do without the journal
			}
			check(t, "frames", n.d.journal.frames.Load(), many)
			disk := mem.CrashClone(vfs.CrashOptions{})
			n.close()
			for start := range 2 {
				n = newNode(t, disk, nil)
				n.host("t", idT, partitions)
				n.wantAll(partitions, names...)
				// When a drain comes last, it takes the newest records with it.
				if told := strings.Contains(n.logs.String(), "what the journal alone had"); told && start > 0 || !told && start == 0 && many < 4 {
					t.Errorf("%d rounds, start %d: told of a journal: %v\n%s", many, start, told, n.logs)
				}
				check(t, "damage", n.d.Stats().Damage, 0)
				check(t, "skipped a segment", n.skippedASegment(), false)
				again := disk.CrashClone(vfs.CrashOptions{Rand: rand.New(rand.NewPCG(uint64(many), 0))})
				n.close()
				disk = again
			}
		})
	}
}

// TestJournalOfADeletedTopic: a topic that has the name of one that was deleted gets nothing of it.
func TestJournalOfADeletedTopic(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 2)
	n.appendAll(2, "old 0")
	n.appendAll(2, "old 1")
	n.remove("t")
	n.host("t", idU, 2)
	n.appendAll(2, "new")
	disk := mem.CrashClone(vfs.CrashOptions{})
	n.close()
	n = newNode(t, disk, nil)
	defer n.close()
	n.host("t", idU, 2)
	n.wantAll(2, "new")
}

// crashed closes a node, and returns its disk as a crash before that would have left it, with the half of the journal that
// was written to.
func (n *node) crashed(mem *vfs.Mem) (disk *vfs.Mem, name string, data []byte) {
	n.t.Helper()
	disk, name = mem.CrashClone(vfs.CrashOptions{}), "d1/"+journalFiles[1]
	n.close()
	data, err := vfs.ReadFile(disk, name)
	if err != nil {
		n.t.Fatal(err)
	}
	return disk, name, data
}

// parseJournal returns the frames of a half. Of their entries' bytes only the lengths stay valid.
func parseJournal(data []byte) (frames []journalFrameView, bad int) {
	s := scanFrames(bytes.NewReader(data), 0)
	for s.next() {
		frames = append(frames, s.frame)
	}
	return frames, s.missing.corrupt
}

// TestDamagedJournal: a frame that does not check, with others behind it, is told and counted; the log that lacks what it
// held is offline rather than shorter.
func TestDamagedJournal(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 2)
	for i := range 4 {
		check(t, "append", n.append("t", 0, fmt.Sprint(i)), nil)
		check(t, "append", n.append("t", 1, fmt.Sprint(i)), nil)
	}
	disk, name, data := n.crashed(mem)
	frames, bad := parseJournal(data)
	check(t, "frames", fmt.Sprint(len(frames), bad), "6 0") // of each log all but the first append
	at := 2 * journalSector
	check(t, "whose", frames[2].entries[0].partition.Partition, 0)
	data[at+100] ^= 1
	if err := vfs.WriteFileAtomic(disk, name, data); err != nil {
		t.Fatal(err)
	}
	n = newNode(t, disk, nil)
	defer n.close()
	n.host("t", idT, 2)
	if got, err := n.read(0); err == nil {
		t.Errorf("the log that lacks what the frame held was served: %v", got)
	}
	check(t, "the other", n.values(1), []string{"0", "1", "2", "3"})
	check(t, "damage", n.d.Stats().Damage, 2)
	if log := n.logs.String(); !strings.Contains(log, "corrupt frames of the write-ahead journal") {
		t.Errorf("the log does not say so:\n%s", log)
	}
}

// TestDamagedFirstFrame: that the first frame of a run is missing is told as well, though no floor and no later frame may tell what
// it held.
func TestDamagedFirstFrame(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 2)
	for i, p := range []int32{0, 1, 1, 0, 0} {
		check(t, "append", n.append("t", p, fmt.Sprint(i)), nil)
	}
	disk, name, data := n.crashed(mem)
	frames, _ := parseJournal(data)
	check(t, "the first", frames[0].entries[0].partition, "t-1")
	data[100] ^= 1
	if err := vfs.WriteFileAtomic(disk, name, data); err != nil {
		t.Fatal(err)
	}
	n = newNode(t, disk, nil)
	defer n.close()
	check(t, "damage", n.d.Stats().Damage, 1)
	check(t, "told", strings.Count(n.logs.String(), "corrupt frames of the write-ahead journal"), 1)
}

// TestJournalOfALogWithoutItsID: a log whose partition.metadata is gone, or cannot be read, gets what the journal alone has of it.
func TestJournalOfALogWithoutItsID(t *testing.T) {
	for name, harm := range map[string]func(disk *vfs.Mem, file string) error{
		"gone": func(disk *vfs.Mem, file string) error { return disk.Remove(file) },
		"torn": func(disk *vfs.Mem, file string) error { return vfs.WriteFileAtomic(disk, file, []byte("version: 0\n")) },
	} {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		n.host("t", idT, 1)
		for i := range 3 {
			check(t, "append", n.append("t", 0, fmt.Sprint(i)), nil)
		}
		disk := mem.CrashClone(vfs.CrashOptions{})
		n.close()
		if err := harm(disk, "d1/t-0/"+commitlog.PartitionMetadataFile); err != nil {
			t.Fatal(err)
		}
		n = newNode(t, disk, nil)
		n.host("t", idT, 1)
		check(t, name, n.values(0), "[0 1 2]")
		n.close()
	}
}

// TestTornFrame: what a crash left of the last frame, or of a run's first, is no damage.
func TestTornFrame(t *testing.T) {
	frame := func(run uint64, sequence uint32) []byte {
		b := make([]byte, journalFrameHeader, journalSector)
		sealFrame(b, run, sequence, 0)
		return b[:journalSector]
	}
	whole := slices.Concat(frame(7, 0), frame(7, 1), frame(7, 2))
	for _, c := range []struct {
		what   string
		data   []byte
		frames int
		bad    int
	}{
		{"whole", whole, 3, 0},
		{"cut", whole[:2*journalSector+20], 2, 0},
		{"the last one torn", slices.Concat(whole[:2*journalSector], make([]byte, journalSector)), 2, 0},
		{"older frames behind", slices.Concat(frame(9, 0), whole[journalSector:]), 1, 0},
		{"the first one of a run torn", slices.Concat(make([]byte, journalSector), whole[journalSector:]), 2, 0},
		{"one in the middle", slices.Concat(whole[:journalSector], make([]byte, journalSector), whole[2*journalSector:]), 2, 1},
		{"a length beyond the file", slices.Concat(whole[:journalSector+24], []byte{0xff}, whole[journalSector+25:]), 2, 1},
		{"nothing", nil, 0, 0},
	} {
		frames, bad := parseJournal(c.data)
		check(t, c.what, fmt.Sprint(len(frames), bad), fmt.Sprint(c.frames, c.bad))
	}
}

// TestJournalWithoutRoom: where the journal cannot grow, the logs are synced by themselves.
func TestJournalWithoutRoom(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, nil)
	defer n.close()
	n.host("t", idT, 3)
	n.appendAll(3, "round 0")
	fail.Add(&vfs.Rule{Ops: vfs.OpWrite | vfs.OpCreate, Path: "d1/millrace-journal.*", Err: syscall.ENOSPC})
	n.appendAll(3, "round 1")
	check(t, "frames", n.d.journal.frames.Load(), 0)
	fail.Clear()
	n.appendAll(3, "round 2")
	if n.d.journal.frames.Load() == 0 {
		t.Error("with room again the journal is not used")
	}
	n.wantAll(3, "round 0", "round 1", "round 2")
}

// TestRefusedFrameOfALogThatWasCut: a frame that got into the file before the disk was full brings no record back that was cut from
// its log since.
func TestRefusedFrameOfALogThatWasCut(t *testing.T) {
	mem := vfs.NewMem()
	fail := vfs.NewFail(mem)
	n := newNode(t, fail, nil)
	n.host("t", idT, 1)
	check(t, "append", n.append("t", 0, "a"), nil)
	full := &vfs.Rule{Ops: vfs.OpSync, Path: "d1/millrace-journal.*", Err: syscall.ENOSPC}
	fail.Add(full)
	check(t, "append", n.append("t", 0, "old"), nil)
	check(t, "refused", fail.Hits(full), 1)
	fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/millrace-journal.*", Err: syscall.ENOSPC}) // the frame stays

	p := n.log(0)
	release, err := p.PrepareRewrite(1)
	check(t, "settle", err, nil)
	check(t, "cut", p.log.TruncateTo(1), nil)
	release()
	check(t, "append", n.append("t", 0, "new"), nil)
	disk := killed(mem)
	n.close()
	n = newNode(t, disk, nil)
	defer n.close()
	n.host("t", idT, 1)
	got, err := n.read(0)
	check(t, "after a kill", fmt.Sprint(got, err), "[a new] <nil>")
}

// TestDrainFails: a log that cannot be synced once the journal is full takes its directory offline, as in a round.
func TestDrainFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil)
		defer n.close()
		n.d.Simulate(Simulation{JournalBytes: 4 * journalSector})
		n.host("t", idT, 2)
		n.appendAll(2, "round 0")
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "d1/t-1/*.log", Err: syscall.EIO})
		for i := range 6 {
			if err := n.append("t", 0, fmt.Sprint(i)); err != nil && kafka.CodeOf(err) != kafka.KafkaStorageError {
				t.Errorf("append: %v", err)
			}
			if err := n.append("t", 1, fmt.Sprint(i)); err != nil && kafka.CodeOf(err) != kafka.KafkaStorageError {
				t.Errorf("append: %v", err)
			}
			synctest.Wait()
		}
		check(t, "failures", n.failures.Load(), 1)
	})
}

// TestCleanStopLeavesNoJournal: after it the logs are all there is, for Kafka too.
func TestCleanStopLeavesNoJournal(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 2)
	n.appendAll(2, "round 0")
	n.appendAll(2, "round 1")
	if n.d.journal.frames.Load() == 0 {
		t.Fatal("the journal was not used")
	}
	n.close()
	for _, name := range journalFiles {
		if _, err := mem.Stat("d1/" + name); err == nil {
			t.Errorf("%s is still there", name)
		}
	}
	disk := mem.CrashClone(vfs.CrashOptions{})
	n = newNode(t, disk, nil)
	defer n.close()
	n.host("t", idT, 2)
	n.wantAll(2, "round 0", "round 1")
}

// TestReplayJournal: a copy of the logs of a node that was killed is completed, and what it was copied from stays as it is.
func TestReplayJournal(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 1)
	n.append("t", 0, "a")
	n.append("t", 0, "b")
	disk := mem.CrashClone(vfs.CrashOptions{})
	n.close()
	one, log := len(batchOf("a")), "t-0/00000000000000000000.log"
	check(t, "copy", disk.MkdirAll("copy/t-0", 0o755), nil)
	for _, name := range []string{log, "t-0/partition.metadata"} {
		data, err := vfs.ReadFile(disk, "d1/"+name)
		check(t, "copy", err, nil)
		check(t, "copy", vfs.WriteFileAtomic(disk, "copy/"+name, data), nil)
	}
	check(t, "replay", ReplayJournal(disk, "d1", "copy"), nil)
	copied, _ := vfs.ReadFile(disk, "copy/"+log)
	check(t, "the copy", len(copied), 2*one)
	own, _ := vfs.ReadFile(disk, "d1/"+log)
	check(t, "the node's own", len(own), one)
	check(t, "nothing to do", ReplayJournal(disk, "copy", "copy"), nil)
}

func FuzzJournal(f *testing.F) {
	mem := vfs.NewMem()
	n := newNode(f, mem, nil)
	n.host("t", idT, 3)
	for i := range 3 {
		n.appendAll(3, fmt.Sprint(i))
	}
	data, err := vfs.ReadFile(mem, "d1/"+journalFiles[1])
	if err != nil {
		f.Fatal(err)
	}
	n.close()
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		frames, _ := parseJournal(data)
		size := 0
		for _, frame := range frames {
			size += journalFrameHeader
			for _, e := range frame.entries {
				size += journalEntryHeader + len(e.partition.Topic) + len(e.bytes)
			}
		}
		if size > len(data) {
			t.Errorf("%d bytes came out of %d", size, len(data))
		}
	})
}

// TestTornFrameOverShortRuns: a torn first frame can cover all of the short runs before it. A start must not find an old, longer run
// behind them: the floor has forgotten which of its logs were cut since.
func TestTornFrameOverShortRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		n.host("t", idT, 2)
		for range 6 {
			n.appendAll(2, "old")
		}
		cut := func(partition int) {
			release, err := n.log(partition).PrepareRewrite(0)
			check(t, "settle", err, nil)
			check(t, "cut", n.log(partition).log.TruncateTo(0), nil)
			release()
		}
		cut(0)
		for range 6 {
			n.appendAll(1, "new")
		}
		for range 6 { // each begins a run of one frame
			cut(1)
			time.Sleep(2 * maxExclusionTime)
			check(t, "append", n.append("t", 1, "direct"), nil)
			synctest.Wait()
			check(t, "append", n.append("t", 1, "journaled"), nil)
		}
		check(t, "rewrite the floor", n.d.RewriteDurableFloorFile(), nil)
		disk, name, data := n.crashed(mem)
		data[100] ^= 1
		check(t, "tear", vfs.WriteFileAtomic(disk, name, data), nil)
		n = newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 2)
		n.wantAll(1, slices.Repeat([]string{"new"}, 6)...)
	})
}
