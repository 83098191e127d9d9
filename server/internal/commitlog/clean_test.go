package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// history is a compacted log beside everything that was ever written to it: a dumb model that keeps all and looks up what is
// the last.
type history struct {
	*testing.T
	dice       *rand.Rand
	fs         *vfs.Mem
	moves      *vfs.Fail // fs, as the log uses it
	config     Config
	log        *Log
	now        time.Time
	firstDirty int64
	written    []written // by offset
	producers  map[int64]*source
	cleaned    CleanResult
	dropped    int64
}

// written is a record as it was written. A marker has no key and no value.
type written struct {
	key, value string // "" is null
	producer   int64
	state      state
	at         time.Time
}

type state int8

const (
	committed state = iota
	open
	aborted
	control
)

type source struct {
	epoch    int16
	sequence int32
	open     bool
	txn      bool
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{T: t, dice: rand.New(rand.NewPCG(seed, 15)), fs: vfs.NewMem(), now: t0}
	h.config = testConfig(func(c *Config) {
		c.Compact, c.Delete = true, false
		c.SegmentBytes = 200 + h.dice.Int64N(1500)
		c.IndexIntervalBytes = h.dice.IntN(300)
		c.TombstoneRetention = 60_000
		c.MaxCompactionLagMs = 1 << 50
	})
	h.moves = vfs.NewFail(h.fs)
	h.log = newTestLog(t, h.moves, h.config)
	h.producers = map[int64]*source{-1: {epoch: -1, sequence: -1}, 5: {}, 10: {txn: true}, 11: {txn: true}}
	return h
}

func bytesOrNil(s string) []byte {
	if s == "" {
		return nil
	}
	return []byte(s)
}

// send appends a batch of a producer.
func (h *history) send(id int64) {
	w := h.producers[id]
	o := record.NewBuilderOptions()
	o.Codec = []record.Codec{record.CodecNone, record.CodecNone, record.CodecLz4, record.CodecZstd}[h.dice.IntN(4)]
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = id, w.epoch, w.sequence, w.txn
	b := record.NewBuilder(o)
	var sent []written
	for range 1 + h.dice.IntN(4) {
		r := written{key: fmt.Sprint("key ", h.dice.IntN(9)), value: fmt.Sprint("value ", len(h.written)+len(sent)), producer: id, at: h.now}
		if h.dice.IntN(4) == 0 {
			r.value = ""
		}
		if w.txn {
			r.state = open
		}
		sent = append(sent, r)
		b.Append(record.Record{Timestamp: h.now.UnixMilli() + int64(len(sent)), Key: []byte(r.key), Value: bytesOrNil(r.value)})
	}
	info, err := h.log.Append(b.Build(nil), AppendOptions{ProduceVersion: 12, MayBuffer: h.dice.IntN(2) == 0}, h.now)
	if err != nil || info.FirstOffset != int64(len(h.written)) {
		h.Fatalf("append: %v, at %d instead of %d", err, info.FirstOffset, len(h.written))
	}
	h.written = append(h.written, sent...)
	w.open = w.txn
	if id >= 0 {
		w.sequence += int32(len(sent))
	}
}

// end writes a marker.
func (h *history) end(id int64, commit bool) {
	w := h.producers[id]
	if _, err := h.log.Append(marker(id, w.epoch, commit, 1), AppendOptions{Origin: Coordinator}, h.now); err != nil {
		h.Fatal(err)
	}
	for i := range h.written {
		if r := &h.written[i]; r.producer == id && r.state == open {
			if r.state = aborted; commit {
				r.state = committed
			}
		}
	}
	h.written = append(h.written, written{producer: id, state: control, at: h.now})
	w.open = false
	if h.dice.IntN(3) == 0 {
		w.epoch++
		w.sequence = 0
	}
}

func (h *history) step() {
	ids := []int64{-1, 5, 10, 11}
	id := ids[h.dice.IntN(len(ids))]
	switch n := h.dice.IntN(20); {
	case n < 14:
		h.send(id)
	case n < 17:
		if h.producers[id].open {
			h.end(id, h.dice.IntN(3) > 0)
		}
	case n < 18:
		h.now = h.now.Add(time.Duration(h.dice.IntN(50)) * time.Second)
	case n < 19:
		if err := h.log.Roll(h.now); err != nil {
			h.Fatal(err)
		}
	default:
		h.now = h.now.Add(time.Second)
	}
}

// clean makes a pass, with room for a few keys.
func (h *history) clean() {
	mustFlush(h.T, h.log)
	o := h.options()
	done, err := h.log.Clean(context.Background(), o)
	if err != nil {
		h.Fatalf("clean: %v", err)
	}
	if done.FirstDirty < h.firstDirty || done.FirstDirty == h.firstDirty && done.Bound > h.firstDirty {
		h.Fatalf("a pass from %d got to %d of %d", h.firstDirty, done.FirstDirty, done.Bound)
	}
	h.firstDirty = done.FirstDirty
	h.dropped += done.Dropped
	h.cleaned = done
}

func (h *history) options() CleanOptions {
	room := int64(1 + h.dice.IntN(12))
	return CleanOptions{
		FirstDirty: h.firstDirty, Limit: noError(h.log.LastStable(h.log.EndOffset())), Now: h.now, BufferBytes: 100 + h.dice.IntN(2000),
		Keys: func(maxKeys int64) *KeyMap { return NewKeyMap(1<<10, 1, min(maxKeys, room)) },
	}
}

// survivor is a record that is left, and what a reader of committed records makes of it.
type survivor struct {
	offset     int64
	key, value string
	aborted    bool
}

// read goes through the log as a consumer does that knows the aborted transactions.
func (h *history) read(l *Log) (all []survivor) {
	h.Helper()
	begin, end := l.StartOffset(), l.EndOffset()
	txns, err := l.AbortedTxns(begin, end)
	if err != nil {
		h.Fatal(err)
	}
	slices.SortFunc(txns, func(a, b AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	under := map[int64]bool{}
	last := int64(-1)
	for from := begin; from < end; {
		s, err := l.Read(from, 500, end, true)
		if err != nil || s.Range == nil || s.NextOffset <= from {
			h.Fatalf("read at %d of %d: %+v, %v", from, end, s, err)
		}
		for rest := bytesOf(h, s); len(rest) > 0; {
			b, after, err := record.Next(rest)
			if err == nil {
				err = b.CheckCRC()
			}
			if err != nil {
				h.Fatal(err)
			}
			rest = after
			if b.BaseOffset() <= last && b.LastOffset() >= from {
				h.Fatalf("a batch at %d follows offset %d", b.BaseOffset(), last)
			}
			last = b.LastOffset()
			for len(txns) > 0 && txns[0].FirstOffset <= b.LastOffset() {
				under[txns[0].ProducerID] = true
				txns = txns[1:]
			}
			if b.Control() {
				if m, ok, _ := b.Marker(nil); ok && !m.Commit {
					delete(under, b.ProducerID())
				}
				continue
			}
			for r, err := range b.Records(nil) {
				if err != nil {
					h.Fatal(err)
				}
				all = append(all, survivor{r.Offset, string(r.Key), string(r.Value), b.Transactional() && under[b.ProducerID()]})
			}
		}
		from = s.NextOffset
	}
	return all
}

// check compares what is left with what was written. The log is compacted up to covered, and perhaps beyond, up to reached.
func (h *history) check(l *Log, covered, reached int64) {
	h.Helper()
	left := h.read(l)
	stable := noError(l.LastStable(l.EndOffset()))
	there := map[int64]bool{}
	table, want := map[string]string{}, map[string]string{}
	newest := map[string]int64{}
	for _, s := range left {
		w := h.written[s.offset]
		if there[s.offset] || s.key != w.key || s.value != w.value || s.aborted != (w.state == aborted) {
			h.Fatalf("offset %d has %+v, written was %+v", s.offset, s, w)
		}
		there[s.offset] = true
		if s.aborted || s.offset >= stable {
			continue
		}
		if before, twice := newest[s.key]; twice && before < covered && s.offset < covered {
			h.Fatalf("%q is there at %d and at %d, below %d", s.key, before, s.offset, covered)
		}
		newest[s.key] = s.offset
		if table[s.key] = s.value; s.value == "" {
			delete(table, s.key)
		}
	}
	lasts := map[string]int64{}
	for offset, w := range h.written[:stable] {
		if w.state != committed {
			continue
		}
		lasts[w.key] = int64(offset)
		if want[w.key] = w.value; w.value == "" {
			delete(want, w.key)
		}
	}
	if !maps.Equal(table, want) {
		h.Fatalf("the log says\n%v, want\n%v", table, want)
	}
	for key, offset := range lasts {
		if w := h.written[offset]; !there[offset] && (w.value != "" || h.now.Sub(w.at) < time.Minute) {
			h.Fatalf("the last record of %q, at %d, is gone: %+v", key, offset, w)
		}
	}
	for offset := int(reached); offset < len(h.written); offset++ {
		if w := h.written[offset]; !there[int64(offset)] && w.state != control && w.state != aborted {
			h.Fatalf("offset %d is gone, and only what is below %d was compacted: %+v", offset, reached, w)
		}
	}
}

// TestCompactionAgainstAModel writes random histories of keys, tombstones, transactions and idempotent producers, compacts
// them in small passes, and reopens the log now and then.
func TestCompactionAgainstAModel(t *testing.T) {
	testrun.Sequential(t)
	from, to := seedsOf(t, testrun.Size(4, 12))
	dropped := int64(0)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHistory(t, seed)
			for range 12 {
				for range 15 {
					h.step()
				}
				h.clean()
				h.check(h.log, h.firstDirty, h.firstDirty)
				if h.dice.IntN(3) == 0 {
					s := mustClose(t, h.log)
					r := Check(h.fs, testDir, CheckOptions{Deep: true, TopicID: testTopicID, Compacted: true})
					if !r.OK() {
						t.Fatalf("check: %v %v", r.Err, r.Findings)
					}
					h.log = OpenCold(testOptions(h.moves, h.config), s)
					h.check(h.log, h.firstDirty, h.firstDirty)
				}
			}
			dropped += h.dropped
			mustClose(t, h.log)
		})
	}
	if dropped == 0 {
		t.Error("nothing was ever dropped")
	}
}

// TestPowerCutsInCompaction cuts the power at every sync of a pass, and before every file that it renames or directory that it syncs: the log that is recovered says what it said, and the next
// pass goes on.
func TestPowerCutsInCompaction(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	from, to := seedsOf(t, testrun.Size(1, 2))
	cuts := 0
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHistory(t, seed)
			for range 4 {
				for range 25 {
					h.step()
				}
				mustFlush(t, h.log)
				if _, err := h.log.PrepareCheckpoint(); err != nil {
					t.Fatal(err)
				}
				type cut struct {
					disk *vfs.Mem
					what string
				}
				var disks []cut
				luck := rand.New(rand.NewPCG(seed, 3))
				h.fs.SetSyncHook(func(name string) {
					for _, o := range []vfs.CrashOptions{{}, {All: true}} {
						disks = append(disks, cut{h.fs.CrashClone(o), "the sync of " + name})
					}
				})
				h.moves.Add(&vfs.Rule{Ops: vfs.OpRename | vfs.OpSyncDir, Hook: func(_ vfs.Op, name string) {
					for range 2 {
						disks = append(disks, cut{h.fs.CrashClone(vfs.CrashOptions{Rand: luck}), "the change of " + name})
					}
				}})
				first := h.firstDirty
				h.clean()
				h.fs.SetSyncHook(nil)
				h.moves.Clear()
				point := h.log.RecoveryPoint()
				for _, c := range disks {
					cuts++
					o := testOptions(c.disk, h.config)
					o.RecoveryPoint, o.DurableFloor = point, point
					l, err := Open(o, h.now)
					if err != nil {
						t.Fatalf("after a cut at %s: %v", c.what, err)
					}
					h.check(l, first, h.firstDirty)
					done, err := l.Clean(context.Background(), CleanOptions{FirstDirty: first, Limit: noError(l.LastStable(l.EndOffset())), Now: h.now})
					if err != nil {
						t.Fatalf("the next pass after a cut at %s: %v", c.what, err)
					}
					h.check(l, done.FirstDirty, max(done.FirstDirty, h.firstDirty))
					for id, w := range h.producers {
						if id < 0 {
							continue
						}
						batch := idem(id, w.epoch, w.sequence, "next")
						batch.txn = w.txn
						if _, err := l.Append(batch.batch(), AppendOptions{ProduceVersion: 12}, h.now); err != nil {
							t.Fatalf("producer %d goes on after a cut at %s: %v", id, c.what, err)
						}
					}
					mustClose(t, l)
					if r := Check(c.disk, testDir, CheckOptions{Deep: true, TopicID: testTopicID, Compacted: true}); !r.OK() {
						t.Fatalf("check after a cut at %s: %v %v", c.what, r.Err, r.Findings)
					}
				}
				h.check(h.log, h.firstDirty, h.firstDirty)
			}
		})
	}
	if cuts < 100 {
		t.Errorf("only %d power cuts", cuts)
	}
}

// TestCompactionRefusesDamage: a segment with a flipped bit is not written anew as if it were whole.
func TestCompactionRefusesDamage(t *testing.T) {
	h := newHistory(t, 3)
	for range 60 {
		h.send(-1)
	}
	mustFlush(t, h.log)
	if err := h.log.Roll(h.now); err != nil {
		t.Fatal(err)
	}
	name := testDir + "/00000000000000000000.log"
	data, err := vfs.ReadFile(h.fs, name)
	if err != nil {
		t.Fatal(err)
	}
	data[record.HeaderLen+9] ^= 1
	if err := vfs.WriteFile(h.fs, name, data); err != nil {
		t.Fatal(err)
	}
	mustFlush(t, h.log)
	if _, err := h.log.Clean(context.Background(), h.options()); !errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v", err)
	}
	if after, _ := vfs.ReadFile(h.fs, name); !slices.Equal(after, data) {
		t.Error("the damaged segment was changed")
	}
}

// TestTruncationDuringCompaction: a log that is cut while a pass goes over it, and appended to, keeps what it has then. What
// the pass has read before neither comes back nor replaces anything, and the new records count as dirty.
func TestTruncationDuringCompaction(t *testing.T) {
	for _, c := range []struct {
		name      string
		unchanged bool
		batch     int // that the pass comes to when the log is cut
	}{
		{"while the keys are read", false, 1},
		{"while a segment is written anew", false, 5},
		{"where nothing has to go", true, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.Compact, c.Delete = true, false }))
			value := func(key, value string) {
				b := record.NewBuilder(record.NewBuilderOptions())
				b.Append(record.Record{Timestamp: t0.UnixMilli(), Key: []byte(key), Value: []byte(value)})
				if _, err := l.Append(b.Build(nil), AppendOptions{ProduceVersion: 12}, t0); err != nil {
					t.Fatal(err)
				}
			}
			for i := range 4 {
				key := "k"
				if c.unchanged {
					key = fmt.Sprint(i)
				}
				value(key, fmt.Sprint("old ", i))
			}
			if err := l.Roll(t0); err != nil {
				t.Fatal(err)
			}
			value("other", "old")
			mustFlush(t, l)
			batch := 0
			_, err := l.Clean(context.Background(), CleanOptions{Limit: l.EndOffset(), Now: t0, Progress: func(int64) {
				if batch++; batch != c.batch {
					return
				}
				if err := l.TruncateTo(1); err != nil {
					t.Error(err)
				}
				for i := range 4 {
					value(fmt.Sprint("new ", i), "new")
				}
				if err := l.Roll(t0); err != nil {
					t.Error(err)
				}
				value("other", "new")
			}})
			if !errors.Is(err, ErrSegmentsChanged) {
				t.Errorf("the pass returned %v", err)
			}
			var values []string
			for _, r := range readAll(t, l, 0) {
				values = append(values, r.value)
			}
			if want := []string{"old 0", "new", "new", "new", "new", "new"}; !slices.Equal(values, want) {
				t.Errorf("the log has %q, want %q", values, want)
			}
		})
	}
}

// TestCompactionWithoutDescriptors: a segment that has taken the place of others gets its name even if the directory cannot be
// opened for a while. Otherwise the next pass would write over it.
func TestCompactionWithoutDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		fail := vfs.NewFail(disk)
		l := newTestLog(t, fail, testConfig(func(c *Config) { c.Compact, c.Delete = true, false }))
		mustAppend(t, l, plain(t0.UnixMilli(), "a", "b"), 0, t0)
		if err := l.Roll(t0); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, plain(t0.UnixMilli(), "c"), 0, t0)
		mustFlush(t, l)
		_, err := l.Clean(context.Background(), CleanOptions{Limit: l.EndOffset(), Now: t0, PrepareRewrite: func() (func(), error) {
			fail.Add(&vfs.Rule{Ops: vfs.OpSyncDir, Skip: 1, Times: 4, Err: syscall.ENFILE}) // once the old segments are renamed
			return func() {}, nil
		}})
		if err != nil {
			t.Error(err)
		}
		if _, err := disk.Stat(testDir + "/00000000000000000000.log"); err != nil {
			t.Error(err)
		}
	})
}

func TestALossReachesToTheMarkersOfOpenTransactionsAndNoFurther(t *testing.T) {
	h := newHistory(t, 1)
	h.config.SegmentBytes = 1 << 20
	h.log.SetConfig(h.config)
	for _, id := range []int64{-1, -1, -1, -1, 10, 11} {
		h.send(id)
	}
	covered := h.log.EndOffset()
	if err := h.log.Roll(h.now); err != nil {
		t.Fatal(err)
	}
	h.end(11, false)
	h.send(11)
	h.end(10, true)
	want := Removals{KeysCollectedTo: covered, TxnsDecidedTo: h.log.EndOffset()}
	h.end(11, true)
	h.send(-1)
	mustFlush(t, h.log)
	var got Removals
	o := h.options()
	o.Keys = nil
	o.BeforeReplace = func(loss Removals) error {
		got = loss
		return nil
	}
	if _, err := h.log.Clean(context.Background(), o); err != nil || got != want {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
}

// With durability=cache nothing else flushes the marker. A replica that lost it would abort the transaction, and lack both values.
func TestTheMarkersOfALossSurviveAPowerLoss(t *testing.T) {
	h := newHistory(t, 1)
	h.config.SegmentBytes = 1 << 20
	h.log.SetConfig(h.config)
	for _, id := range []int64{-1, -1, -1, -1, 10} {
		h.send(id)
	}
	if err := h.log.Roll(h.now); err != nil {
		t.Fatal(err)
	}
	mustFlush(t, h.log)
	active := fmt.Sprintf("%s/%020d.log", testDir, h.log.EndOffset())
	h.end(10, true)
	var durable []byte
	o := h.options()
	o.Keys = nil
	o.BeforeReplace = func(Removals) (err error) {
		durable, err = vfs.ReadFile(h.fs.CrashClone(vfs.CrashOptions{}), active)
		return err
	}
	if _, err := h.log.Clean(context.Background(), o); err != nil {
		t.Fatal(err)
	}
	if marker, _, err := record.SplitChecked(durable); err != nil || !marker.Control() {
		t.Errorf("a power loss leaves %d bytes of the last segment: %v", len(durable), err)
	}
}

func TestALogStaysHotDuringAPass(t *testing.T) {
	h := scripted(t, "a=1 a=2 |")
	h.must(h.compactAll(func(int64) error {
		if h.log.Cool() {
			t.Error("the log has cooled")
		}
		return nil
	}))
}

func TestAPassIsGivenUpWhenItsSegmentsAreDeleted(t *testing.T) {
	h := scripted(t, "a=1 | a=2 | a=3 | a=4")
	_, err := h.log.Clean(t.Context(), CleanOptions{Limit: 4, Now: h.now, Limiter: &onWait{do: func() {
		h.must(h.log.AdvanceStart(2))
		for range 2 { // the first retires the segments
			h.unlinkRetired()
		}
	}}})
	if !errors.Is(err, ErrSegmentsChanged) {
		t.Errorf("got %v, want ErrReplaced", err)
	}
}

func TestARetiredSegmentDoesNotUnlinkTheIndexOfItsSuccessor(t *testing.T) {
	h := scripted(t, "a=1 | t:b=1 - |")
	h.must(h.compactAll(nil))
	h.unlinkRetired()
	h.checkIndexFiles()
}

func TestACompactedSegmentMayBeDeletedBeforeItHasItsName(t *testing.T) {
	h := scripted(t, "a=1 a=2 | b=1")
	h.moves.Add(&vfs.Rule{Ops: vfs.OpSyncDir, Hook: func(vfs.Op, string) {
		if h.log.version().compactionSwaps > 0 && h.log.StartOffset() == 0 {
			h.must(h.log.AdvanceStart(2))
			h.unlinkRetired()
		}
	}})
	h.must(errors.Join(h.compactAll(nil), h.log.Err()))
}

func TestRecordsWithoutTimestampsAgeFromTheirLastWrite(t *testing.T) {
	h := newHistory(t, 1)
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Timestamp: -1, Key: []byte("k")})
	if _, err := h.log.Append(b.Build(nil), AppendOptions{ProduceVersion: 12}, h.now); err != nil {
		t.Fatal(err)
	}
	if c, err := h.log.Cleanable(0, 1, h.now); err != nil || c.Since != h.now.UnixMilli() {
		t.Errorf("the records are dirty since %d, want %d: %v", c.Since, h.now.UnixMilli(), err)
	}
}
