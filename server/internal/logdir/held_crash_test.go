package logdir

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

const heldLogs = 4

// heldRun makes random moves with logs that hold their tails, beside a twin that is a list of values for each log.
type heldRun struct {
	*node
	mem    *vfs.Mem
	memory *budget.Budget
	dice   *rand.Rand
	slow   []slowRead

	mu      sync.Mutex // syncs come from many goroutines
	twin    [heldLogs][]string
	luck    *rand.Rand
	crashes []heldCrash
	inTails int // crashes at which something was held
}

// heldCrash is a disk after a crash, and the records that were flushed before it.
type heldCrash struct {
	what    string
	disk    *vfs.Mem
	flushed [heldLogs][]string
}

// slowRead is a range that a reader keeps until the end of the run.
type slowRead struct {
	wire.Range
	value string
}

// TestTailsSurviveACrashAtEverySync: with leaders' and followers' appends, drains, truncations and a disk that fills, reads equal the twin,
// slow readers keep no memory, and no crash loses a flushed record or looks like damage.
func TestTailsSurviveACrashAtEverySync(t *testing.T) {
	testrun.NeedsWhole(t)
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for _, seed := range Draw(dice, []uint64{0, 1, 2, 3, 4, 5}, 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &heldRun{mem: vfs.NewMem(), dice: rand.New(rand.NewPCG(seed, 1)), luck: rand.New(rand.NewPCG(seed, 2))}
				r.memory = budget.New(bufferMemoryDivisor * 16 << 10 << (seed % 3))
				r.node = newNode(t, r.mem, func(o *Options) { o.Budget = r.memory })
				r.d.Simulate(Simulation{JournalBytes: 48 << 10})
				r.host("t", idT, heldLogs, "internal.segment.bytes", "100000")
				r.run()
				check(t, "many crashes met a tail", r.inTails > 20, true)
				for _, c := range Draw(dice, r.crashes, sampleSize(40, 120)) {
					c.verify(t)
				}
			})
		})
	}
}

func (r *heldRun) run() {
	r.mem.SetSyncHook(r.crash)
	for range 80 {
		p := r.dice.IntN(heldLogs)
		switch r.dice.IntN(24) {
		case 0:
			r.truncate(p)
		case 1:
			r.fillDisk()
		case 2:
			r.d.Checkpoint()
		case 3:
			time.Sleep(time.Duration(r.dice.IntN(900)) * time.Millisecond)
		default:
			check(r.t, "append", r.appendSome(), nil)
		}
		synctest.Wait()
		r.crash("a move")
		r.compare(p)
		check(r.t, "memory is bounded", r.memory.InUse() <= r.memory.Limit()/bufferMemoryDivisor, true)
	}
	time.Sleep(time.Second)
	synctest.Wait()
	check(r.t, "memory beside slow readers", r.memory.InUse(), 0)
	for _, s := range r.slow {
		got := make([]byte, s.Len())
		_, err := s.ReadAt(got, 0)
		if (err == nil) != (s.Intact() == nil) || err == nil && !bytes.Contains(got, []byte(s.value)) {
			r.t.Errorf("a slow reader did not get %.20s: %v", s.value, err)
		}
		s.Release()
	}
	r.close()
}

// appendSome appends to even partitions as their leader, and to odd ones as a follower. It stops at the first refusal.
func (r *heldRun) appendSome() error {
	defer r.d.StartSync()
	for range 1 + r.dice.IntN(5) {
		p, size := r.dice.IntN(heldLogs), r.dice.IntN(3000)
		if r.dice.IntN(25) == 0 {
			size += journalBytesPerLog
		}
		replica, value := r.topics["t"][p], fmt.Sprint(r.dice.Uint64(), strings.Repeat("x", size))
		if p%2 == 1 {
			if err := replica.follow(value); err != nil {
				return err
			}
		} else if answer := replica.write(value); replica.log.EndOffset() == int64(len(r.twin[p])) {
			return <-answer
		}
		r.mu.Lock()
		r.twin[p] = append(r.twin[p], value)
		r.mu.Unlock()
	}
	return nil
}

// follow is write for a follower.
func (r *testReplica) follow(value string) error {
	batch := record.Batch(batchOf(value))
	batch.SetBaseOffset(r.log.EndOffset())
	batch.SetLeaderEpoch(0)
	r.log.SetWriter(0, false)
	if err := errors.Join(r.dir.CheckFreeSpace(len(batch)), r.BeforeWrite(true)); err != nil {
		return err
	}
	defer r.QueueSync()
	_, err := r.log.Follow(0).WithBuffering(r.dir.UnderLoad()).Append(batch, time.Now())
	return err
}

func (r *heldRun) truncate(p int) {
	to := max(0, len(r.twin[p])-1-r.dice.IntN(3))
	r.mu.Lock()
	r.twin[p] = slices.Clone(r.twin[p][:to])
	r.mu.Unlock()
	release, err := r.log(p).PrepareRewrite(int64(to))
	if err != nil {
		r.t.Fatal(err)
	}
	defer release()
	check(r.t, "truncate", r.log(p).log.TruncateTo(int64(to)), nil)
}

// fillDisk takes all free space for a while.
func (r *heldRun) fillDisk() {
	usage, _ := r.mem.Usage("d1")
	r.mem.SetCapacity(usage.Total - usage.Free)
	for range 3 {
		r.appendSome()
		synctest.Wait()
	}
	time.Sleep(time.Second)
	synctest.Wait()
	check(r.t, "held on a full disk", r.d.Stats().BufferedBytes, 0)
	r.mem.SetCapacity(usage.Total)
	time.Sleep(3 * DiskFullRetryInterval)
}

// compare reads a log, and leaves a slow reader at its last record.
func (r *heldRun) compare(p int) {
	if got := r.values(int32(p)); !slices.Equal(got, r.twin[p]) {
		r.t.Errorf("partition %d has %.8q, want %.8q", p, got, r.twin[p])
	}
	if end := int64(len(r.twin[p])); end > 0 {
		s, err := r.log(p).log.Read(end-1, 1, end, true)
		check(r.t, "read", err, nil)
		r.slow = append(r.slow, slowRead{s.Range, r.twin[p][end-1]})
	}
}

func (r *heldRun) crash(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := heldCrash{what: what}
	for p, values := range r.twin {
		c.flushed[p] = values[:min(len(values), int(r.log(p).log.Flushed()))]
	}
	if r.d.handles.BufferedBytes() > 0 {
		r.inTails++
	}
	c.disk = r.mem.CrashClone([]vfs.CrashOptions{{}, {All: true}, {Rand: r.luck}}[r.luck.IntN(3)])
	r.crashes = append(r.crashes, c)
}

func (c *heldCrash) verify(t *testing.T) {
	c.disk.SetCapacity(1 << 30)
	n := newNode(t, c.disk, nil)
	defer n.close()
	n.host("t", idT, heldLogs)
	for p, want := range c.flushed {
		got, err := n.read(int32(p))
		if err != nil || len(got) < len(want) || !slices.Equal(got[:len(want)], want) || n.d.Damage() > 0 || n.skippedASegment() {
			t.Fatalf("after %s, partition %d has %.8q (%v), want %.8q\n%s", c.what, p, got, err, want, n.logs)
		}
	}
}
