package logdir

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// cutRun writes small records to two logs, cuts one of them and goes on writing other records in their place. At every sync,
// and between the steps, it takes a clone of the disk as a power cut would leave it.
type cutRun struct {
	t    *testing.T
	mem  *vfs.Mem
	n    *node
	dice *rand.Rand

	target int
	mu     sync.Mutex // a drain of the journal syncs when it likes
	old    []string   // what was acknowledged before the truncation
	fresh  []string   // and since
	clones []cutClone
}

type cutClone struct {
	disk       *vfs.Mem
	what       string
	old, fresh []string
}

func (r *cutRun) clone(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range []vfs.CrashOptions{{}, {All: true}, {Rand: rand.New(rand.NewPCG(r.dice.Uint64(), 0))}} {
		r.clones = append(r.clones, cutClone{r.mem.CrashClone(o), what, slices.Clone(r.old), slices.Clone(r.fresh)})
	}
}

func (r *cutRun) append(value string) {
	r.t.Helper()
	for p := range int32(2) {
		if err := r.n.append("t", p, value); err != nil {
			r.t.Fatalf("append: %v", err)
		}
	}
}

// run does all of it. settle is Log.PrepareRewrite, or what takes its place.
func (r *cutRun) run(seed uint64, settle func(p *Log, keep int64) (func(), error)) {
	r.dice = rand.New(rand.NewPCG(seed, 5))
	r.mem = vfs.NewMem()
	r.n = newNode(r.t, r.mem, nil)
	d := r.n.d
	d.Simulate(Simulation{JournalBytes: int64(4+r.dice.IntN(12)) * journalSector})
	r.n.host("t", idT, 2, "internal.segment.bytes", fmt.Sprint(150+r.dice.IntN(400)))
	p := r.n.log(0)
	for i := range 8 + r.dice.IntN(5) {
		r.old = append(r.old, fmt.Sprint("old ", i))
		r.append(r.old[i])
		if r.dice.IntN(4) == 0 {
			d.Checkpoint()
		}
	}
	r.target = 1 + r.dice.IntN(len(r.old)-1)

	r.mem.SetSyncHook(func(name string) { r.clone("at the sync of " + name) })
	release, err := settle(p, int64(r.target))
	if err != nil {
		r.t.Fatal(err)
	}
	r.clone("settled")
	d.Checkpoint() // and a round, a checkpoint and a new floor in between
	if err := d.RewriteDurableFloorFile(); err != nil {
		r.t.Fatal(err)
	}
	r.clone("before the cut")
	if err := p.log.TruncateTo(int64(r.target)); err != nil {
		r.t.Fatal(err)
	}
	r.clone("cut")
	release()
	r.clone("released")
	r.mem.SetSyncHook(nil)
	for i := range 6 {
		r.append(fmt.Sprint("new ", i))
		r.mu.Lock()
		r.fresh = append(r.fresh, fmt.Sprint("new ", i))
		r.mu.Unlock()
		r.clone(fmt.Sprint("after new record ", i))
	}
	r.n.close()
}

// lost starts a node on every clone.
func (r *cutRun) lost() (problems []string) {
	for i, c := range r.clones {
		n := newNode(r.t, c.disk, nil)
		n.host("t", idT, 2)
		got, err := n.read(0)
		if problem := c.judge(got, r.target); err != nil || problem != "" {
			problems = append(problems, fmt.Sprintf("clone %d, %s: %s %v: %q", i, c.what, problem, err, got))
		}
		if got, err := n.read(1); err != nil || len(got) < len(c.old)+len(c.fresh) {
			problems = append(problems, fmt.Sprintf("clone %d, %s: the other log: %v, %q", i, c.what, err, got))
		}
		if n.skippedASegment() {
			problems = append(problems, fmt.Sprintf("clone %d, %s: %s", i, c.what, segmentMismatchWarning))
		}
		if damage := n.d.Stats().Damage; damage != 0 {
			problems = append(problems, fmt.Sprintf("clone %d, %s: %d damages", i, c.what, damage))
		}
		n.close()
	}
	return problems
}

// judge holds what a log has after a power cut against what it may have: the old records up to the target or beyond, as long
// as none was acknowledged in their place, and behind the target the new ones.
func (c *cutClone) judge(got []string, target int) string {
	kept := 0
	for kept < len(got) && kept < len(c.old) && got[kept] == c.old[kept] {
		kept++
	}
	switch {
	case kept < target:
		return fmt.Sprintf("%d of %d old records are left", kept, target)
	case kept > target && (len(c.fresh) > 0 || kept < len(got)):
		return "old records came back"
	case len(got)-kept < len(c.fresh):
		return "an acknowledged record is missing"
	}
	for i, value := range got[kept:] {
		if value != fmt.Sprint("new ", i) {
			return "a record is in the wrong place"
		}
	}
	return ""
}

// TestTruncationSurvivesPowerCuts: at no step of a truncation does a power cut leave a log with old bytes over new ones, or
// one that is called damaged.
func TestTruncationSurvivesPowerCuts(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range testrun.Size[uint64](2, 6) {
		r := &cutRun{t: t}
		r.run(seed, (*Log).PrepareRewrite)
		if len(r.clones) < 30 {
			t.Errorf("seed %d: only %d power cuts", seed, len(r.clones))
		}
		for _, problem := range r.lost() {
			t.Errorf("seed %d: %s", seed, problem)
		}
	}
}

// TestTruncationWithoutSettlingIsFound shows that the test above can fail: it finds a truncation that leaves the journal as it
// is, and one that leaves the floor.
func TestTruncationWithoutSettlingIsFound(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, settle := range map[string]func(p *Log, keep int64) (func(), error){
		"nothing": func(*Log, int64) (func(), error) { return func() {}, nil },
		"the journal": func(p *Log, _ int64) (func(), error) {
			return func() {}, p.dir.syncJournaled([]*Log{p}, p.dir.unpacedStep)
		},
		"no bound": func(p *Log, _ int64) (func(), error) { return p.PrepareRewrite(KeepAllRecords) },
	} {
		found := false
		for seed := uint64(0); seed < 12 && !found; seed++ {
			r := &cutRun{t: t}
			r.run(seed, settle)
			found = len(r.lost()) > 0
		}
		if !found {
			t.Errorf("%s: no power cut shows it", name)
		}
	}
}

// TestLogThatBeginsAnew: a log that is emptied and goes on at another offset is there after a power cut, at any step.
func TestLogThatBeginsAnew(t *testing.T) {
	for _, offset := range []int64{3, 100} {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		n.host("t", idT, 1)
		for i := range 6 {
			check(t, "append", n.append("t", 0, fmt.Sprint(i)), nil)
		}
		p, d := n.log(0), n.d
		type cut struct {
			disk *vfs.Mem
			what string
			end  bool // the new record is acknowledged
		}
		var cuts []cut
		var mu sync.Mutex // the durable floors are fsynced in the background
		clone := func(what string, end bool) {
			mu.Lock()
			defer mu.Unlock()
			cuts = append(cuts, cut{mem.CrashClone(vfs.CrashOptions{}), what, end}, cut{killed(mem), what + ", killed", end})
		}
		mem.SetSyncHook(func(name string) { clone("sync of "+name, false) })
		release, err := p.PrepareRewrite(-1)
		check(t, "settle", err, nil)
		clone("settled", false)
		check(t, "begin anew", p.log.TruncateFullyAndStartAt(offset), nil)
		clone("begun anew", false)
		d.Checkpoint()
		check(t, "save the start", d.saveStartsNow(), nil)
		release()
		mem.SetSyncHook(nil)
		check(t, "append", n.append("t", 0, "new"), nil)
		clone("appended", true)
		n.close()
		for _, c := range cuts {
			n := newNode(t, c.disk, nil)
			n.host("t", idT, 1)
			check(t, fmt.Sprint(offset, " ", c.what, ": damage"), n.d.Stats().Damage, 0)
			if c.end {
				check(t, c.what, n.values(0), []string{"new"})
			}
			n.close()
		}
	}
}

// TestATruncationThatFindsDamageSparesTheDirectory: the replay of the producers meets a corrupt batch, and later checkpoints find that log.
func TestATruncationThatFindsDamageSparesTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		defer n.close()
		n.host("t", idT, 2, "index.interval.bytes", "1")
		for producer := range int64(5) {
			o := record.NewBuilderOptions()
			o.ProducerID, o.ProducerEpoch, o.BaseSequence = producer, 0, 0
			b := record.NewBuilder(o)
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("a")})
			n.topics["t"][0].writeBatch(b.Build(nil), commitlog.AppendOptions{ProduceVersion: 12})
		}
		check(t, "append", n.append("t", 0, "last"), nil)
		release, err := n.log(0).PrepareRewrite(5)
		check(t, "prepare", err, nil)
		const name = "d1/t-0/00000000000000000000.log"
		data, err := vfs.ReadFile(mem, name)
		check(t, "read", err, nil)
		data[len(batchOf("a"))+3] ^= 1 // the base offset of the second batch
		rot(t, mem, name, string(data))
		check(t, "the truncation finds damage", errors.Is(n.log(0).log.TruncateTo(5), commitlog.ErrDamaged), true)
		release()
		n.d.Checkpoint()
		n.d.Checkpoint()
		check(t, "the log is damaged", n.log(0).log.Damaged(), true)
		check(t, "append to the other log", n.append("t", 1, "b"), nil)
	})
}

// TestSettlingFails: a log whose floor cannot be written stays as it is, and one whose files are being changed waits.
func TestSettlingFails(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, func(o *Options) { o.Config.ReserveBytes = 0 })
	defer n.close()
	n.host("t", idT, 1)
	for i := range 3 {
		check(t, "append", n.append("t", 0, fmt.Sprint(i)), nil)
	}
	p := n.log(0)
	time.Sleep(2 * durableFloorSyncDelay) // the last floor is on the disk
	rule := &vfs.Rule{Ops: vfs.OpWrite, Path: "d1/" + durableFloorFile + "*", Err: syscall.ENOSPC}
	fail.Add(rule)
	_, err := p.PrepareRewrite(1)
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("with a full disk: %v", err)
	}
	fail.Clear()
	release, err := p.PrepareRewrite(1)
	check(t, "with room", err, nil)
	var over atomic.Bool
	second := make(chan func())
	go func() {
		release, err := p.PrepareRewrite(KeepAllRecords)
		check(t, "again", err, nil)
		check(t, "the first is over", over.Load(), true)
		second <- release
	}()
	n.d.Checkpoint() // a round
	over.Store(true)
	release()
	(<-second)()
	n.d.Fail(errors.New("broken"))
	_, err = p.PrepareRewrite(KeepAllRecords)
	check(t, "offline", kafka.CodeOf(err), kafka.KafkaStorageError)
}

// TestSettledLogsReturnToTheJournal: a log that was compacted or cut is synced by itself for a while, and then its small appends
// are in the journal again.
func TestSettledLogsReturnToTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		n.host("t", idT, 1)
		frames := &n.d.journal.frames
		var names []string
		append := func() (journaled bool) {
			names = slices.Concat(names, []string{fmt.Sprint(len(names))})
			before := frames.Load()
			check(t, "append", n.append("t", 0, names[len(names)-1]), nil)
			return frames.Load() > before
		}
		append()
		check(t, "at first", append(), true)
		release, err := n.log(0).PrepareRewrite(KeepAllRecords)
		check(t, "settle", err, nil)
		check(t, "while its files change", append(), false)
		release()
		check(t, "in the same run", append(), false)
		time.Sleep(maxExclusionTime + time.Second)
		append() // this begins the new run
		check(t, "later", append(), true)
		disk := mem.CrashClone(vfs.CrashOptions{})
		n.close()
		n = newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 1)
		got, err := n.read(0)
		check(t, "after a power cut", fmt.Sprint(got, err), fmt.Sprint(names, nil))
	})
}

// TestTruncationOfACompactedLog: where a pass has ended is not saved above a truncation that came before it could be.
func TestTruncationOfACompactedLog(t *testing.T) {
	for _, c := range []struct {
		cut  string
		want int64
	}{{"not", 8}, {"soon", 3}, {"while it is saved", 3}, {"before", 0}} {
		t.Run(c.cut, func(t *testing.T) {
			n := newNode(t, vfs.NewMem(), nil)
			defer n.close()
			n.host("t", idT, 1, "internal.segment.bytes", "400")
			for i := range 10 {
				check(t, "append", n.append("t", 0, fmt.Sprint(i)), nil)
			}
			p := n.log(0)
			if _, err := p.log.PrepareCheckpoint(); err != nil {
				t.Fatal(err)
			}
			generation := p.log.TruncationGeneration()
			if c.cut == "not" || c.cut == "soon" {
				check(t, "save", p.SaveFirstDirty(8, generation), nil)
			}
			if c.cut != "not" {
				release, err := p.PrepareRewrite(3)
				check(t, "settle", err, nil)
				if c.cut == "while it is saved" {
					check(t, "save", p.SaveFirstDirty(8, generation), nil)
				}
				check(t, "cut", p.log.TruncateTo(3), nil)
				release()
			}
			if c.cut == "before" {
				check(t, "save", p.SaveFirstDirty(8, generation), nil)
			}
			check(t, "compacted up to", p.FirstDirty(), c.want)
		})
	}
}

// TestTruncationAtAStartInsideABatch: the whole batch goes, so the log ends below the offset that was asked for, and below its saved start.
func TestTruncationAtAStartInsideABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		defer n.close()
		n.host("t", idT, 1)
		b := record.NewBuilder(record.NewBuilderOptions())
		for range 4 {
			b.Append(record.Record{Value: []byte("old")})
		}
		l := n.log(0)
		_, err := l.log.Append(b.Build(nil), commitlog.AppendOptions{ProduceVersion: 12}, time.Now())
		check(t, "append", errors.Join(err, n.append("t", 0, "old"), l.log.AdvanceStart(3)), nil)
		_, err = n.d.SaveLogStartOffsets()
		check(t, "save the start", err, nil)

		release, err := l.PrepareRewrite(3)
		check(t, "truncate", errors.Join(err, l.log.TruncateTo(3)), nil)
		start := func(want ...string) {
			n := newNode(t, killed(mem), nil)
			defer n.close()
			n.host("t", idT, 1)
			check(t, "records", n.values(0), want)
		}
		start()
		release()
		check(t, "append", n.append("t", 0, "new"), nil)
		start("new")
	})
}

// A truncation inside a batch takes the whole batch, so the floor must not stay at its target.
func TestTruncationInsideABatch(t *testing.T) {
	for _, start := range []int64{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			n := newNode(t, mem, nil)
			defer n.close()
			n.host("t", idT, 1)
			check(t, "append", n.append("t", 0, "first"), nil)
			b := record.NewBuilder(record.NewBuilderOptions())
			for range 4 {
				b.Append(record.Record{Value: []byte("old")})
			}
			l := n.log(0)
			_, err := l.log.Append(b.Build(nil), commitlog.AppendOptions{ProduceVersion: 12}, time.Now())
			check(t, "append", errors.Join(err, n.append("t", 0, "old"), l.log.AdvanceStart(start)), nil)
			_, err = n.d.SaveLogStartOffsets()
			check(t, "save the start", err, nil)

			release, err := l.PrepareRewrite(4)
			check(t, "truncate", errors.Join(err, l.log.TruncateTo(4)), nil)
			release()
			check(t, "append", n.append("t", 0, "new"), nil)

			after := newNode(t, killed(mem), nil)
			defer after.close()
			after.host("t", idT, 1)
			check(t, "records", after.values(0), []string{"first", "new"}[min(start, 1):])
		})
	}
}

// The journal says itself which of its entries a truncation or a removal has cancelled.
func TestACutOutlastsTheFloor(t *testing.T) {
	cuts := map[string]func(*testing.T, *node){
		"truncation": func(t *testing.T, n *node) {
			release, err := n.log(0).PrepareRewrite(0)
			check(t, "truncate", errors.Join(err, n.log(0).log.TruncateTo(0)), nil)
			release()
		},
		"removal": func(_ *testing.T, n *node) {
			n.remove("t")
			n.host("t", idT, 1)
		},
	}
	for name, cut := range cuts {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				n := newNode(t, mem, nil)
				defer n.close()
				n.host("t", idT, 1)
				check(t, "append", errors.Join(n.append("t", 0, "a"), n.append("t", 0, "b")), nil)
				cut(t, n)
				check(t, "append", n.append("t", 0, "A"), nil)

				disk := killed(mem)
				check(t, "lose the floor", disk.Remove("d1/"+durableFloorFile), nil)
				after := newNode(t, disk, nil)
				defer after.close()
				after.host("t", idT, 1)
				check(t, "records", after.values(0), []string{"A"})
			})
		})
	}
}
