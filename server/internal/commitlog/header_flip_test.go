package commitlog

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Whichever bit of a batch's header flips, no use of the log gets a wrong result without an error, and the other records stay readable.
// Each bit is tried in one batch of each log.
func TestAFlippedHeaderGivesNoWrongResult(t *testing.T) {
	testrun.Sequential(t)
	dice, drawn := rand.New(rand.NewPCG(testrun.Seed(t), 0)), testrun.Sample(t, 8)
	eachFlipSubject(t, func(t *testing.T, s *flipSubject, state string) {
		for bit := range 8 * record.HeaderLen {
			if drawn() {
				s.try(t, state, dice.IntN(len(s.batches)), bit, dice)
			}
		}
	})
}

func TestAFlippedHeaderOfAnyBatchGivesNoWrongResult(t *testing.T) {
	testrun.NeedsLong(t)
	testrun.Sequential(t)
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	eachFlipSubject(t, func(t *testing.T, s *flipSubject, state string) {
		for victim := range s.batches {
			for bit := range 8 * record.HeaderLen {
				s.try(t, state, victim, bit, dice)
			}
		}
	})
}

func eachFlipSubject(t *testing.T, f func(t *testing.T, s *flipSubject, state string)) {
	for _, kind := range []string{"plain", "compacted", "transactional"} {
		for _, role := range []string{"leader", "follower"} {
			s := newFlipSubject(t, kind, role)
			for _, state := range []string{"hot", "cold", "crashed", "crashed before a checkpoint", "without indexes"} {
				t.Run(kind+"/"+role+"/"+state, func(t *testing.T) { f(t, s, state) })
			}
		}
	}
}

// flipSubject is an intact, closed log, with the results that it gives.
type flipSubject struct {
	disk      *vfs.Mem
	config    Config
	summary   Summary
	compacted int64
	batches   []storedBatch
	records   []got
	aborted   []AbortedTxn
	stable    int64
	retry     []byte // the last batch of an idempotent producer, if there is one
}

type storedBatch struct {
	segment.Batch
	file string
}

func newFlipSubject(t *testing.T, kind, role string) *flipSubject {
	s := &flipSubject{disk: vfs.NewMem(), config: testConfig(func(c *Config) {
		c.SegmentBytes, c.IndexIntervalBytes, c.Compact, c.Delete = 520, 150, kind == "compacted", kind != "compacted"
	})}
	l := newTestLog(t, s.disk, s.config)
	s.fill(t, l, kind)
	if role == "follower" { // its active segment has gaps too
		leader := l
		s.disk, s.compacted = vfs.NewMem(), 0
		l = newTestLog(t, s.disk, s.config)
		must(t, replicate(t, leader, l))
	}
	mustFlush(t, l)
	for _, seg := range l.hot.segs {
		must(t, ScanFile(s.disk, seg.Log.Path(), func(b segment.Batch, _ []byte) error {
			s.batches = append(s.batches, storedBatch{b, seg.Log.Path()})
			return nil
		}))
	}
	var err error
	s.records = readAll(t, l, 0)
	s.aborted, err = l.AbortedTxns(0, l.EndOffset())
	must(t, err)
	s.stable, err = l.LastStable(l.EndOffset())
	must(t, err)
	if l.NumSegments() < 2 || kind == "compacted" && len(s.records) > int(l.EndOffset())*3/4 || kind == "transactional" && len(s.aborted) < 2 {
		t.Fatalf("a %s log has %d segments, %d records and %d aborts", kind, l.NumSegments(), len(s.records), len(s.aborted))
	}
	s.summary = mustClose(t, l)
	return s
}

func (s *flipSubject) fill(t *testing.T, l *Log, kind string) {
	sequences := map[int64]int32{}
	for i := range 16 {
		o := record.NewBuilderOptions()
		a := AppendOptions{LeaderEpoch: int32(1 + i/6), Origin: Coordinator, ProduceVersion: 12}
		step := "aab-A-aBa-Ab-a-i"[i] // data of the producers a and b, their markers, no producer, and an idempotent one
		if kind == "transactional" && step != '-' {
			o.ProducerID, o.ProducerEpoch, o.Transactional = int64(step|0x20), 0, step != 'i'
			o.BaseSequence = sequences[o.ProducerID]
		}
		b := record.NewBuilder(o)
		for j := range 1 + i%3 {
			key := fmt.Sprint(i, j)
			if i%4 == 1 || i%5 == 2 {
				key = "overwritten"
			}
			b.Append(record.Record{Timestamp: t0.UnixMilli() + int64(100*(i^1)+j), Key: []byte(key), Value: fmt.Append(nil, i, j)})
		}
		batch := b.Build(nil)
		switch {
		case kind != "transactional":
		case step == 'A' || step == 'B':
			batch = marker(o.ProducerID, 0, i == 4, 1)
		case step == 'i':
			s.retry = slices.Clone(batch)
		default:
			sequences[o.ProducerID] += int32(1 + i%3)
		}
		_, err := l.Append(batch, a, t0)
		must(t, err)
	}
	if kind == "compacted" {
		must(t, l.Roll(t0))
		mustFlush(t, l)
		done, err := l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0})
		must(t, err)
		s.compacted = done.FirstDirty
		mustAppend(t, l, plain(t0.UnixMilli()+2000, "last"), 3, t0)
	}
}

// replicate copies the leader's batches until the follower has all of them, or a read fails.
func replicate(t *testing.T, leader, follower *Log) error {
	for follower.EndOffset() < leader.EndOffset() {
		s, err := leader.Read(follower.EndOffset(), 200, math.MaxInt64, true)
		if err != nil {
			return err
		}
		if s.Range == nil {
			t.Fatalf("a follower gets nothing at offset %d", follower.EndOffset())
		}
		_, err = follower.AppendFollower(bytesOf(t, s), t0)
		must(t, err)
	}
	return nil
}

// staysInGap reports whether a flip moves a batch within a gap that compaction has left. Nothing can detect that.
func (s *flipSubject) staysInGap(victim, bit int) bool {
	if bit >= 64 {
		return false
	}
	b, from, to := s.batches[victim], int64(0), s.summary.EndOffset
	if victim > 0 {
		from = s.batches[victim-1].NextOffset()
	}
	if victim+1 < len(s.batches) {
		to = s.batches[victim+1].BaseOffset
	}
	b.BaseOffset ^= 1 << (8*(7-bit/8) + bit%8)
	return from <= b.BaseOffset && b.BaseOffset < to && b.LastOffset() < to
}

// try flips a bit of one batch, and then uses the log in a random order, since each use may be the one that meets the batch first.
func (s *flipSubject) try(t *testing.T, state string, victim, bit int, dice *rand.Rand) {
	if s.staysInGap(victim, bit) {
		return
	}
	defer func() {
		if t.Failed() {
			t.Fatalf("bit %d of byte %d of the batch at offset %d", bit%8, bit/8, s.batches[victim].BaseOffset)
		}
	}()
	disk, uptime := s.disk.CrashClone(vfs.CrashOptions{All: true}), time.Duration(0)
	o := testOptions(disk, s.config)
	o.Compacted, o.Uptime = s.compacted, func() time.Duration { return uptime }
	f := &flippedLog{T: t, flipSubject: s, log: OpenCold(o, s.summary), to: s.summary.EndOffset}
	if state == "hot" {
		readAll(t, f.log, 0)
		uptime += segment.TrustPeriod
	}
	flip(t, disk, s.batches[victim].file, 8*int(s.batches[victim].Position)+bit)
	switch state {
	case "crashed", "crashed before a checkpoint":
		o.RecoveryPoint, o.DurableFloor = s.summary.EndOffset, s.summary.EndOffset
		if state != "crashed" {
			o.RecoveryPoint = 0
			if intact := dice.IntN(victim + 1); intact > 0 {
				o.RecoveryPoint = s.batches[intact-1].NextOffset()
			}
		}
		var err error
		f.log, err = Open(o, t0)
		must(t, err)
	case "without indexes":
		removeFiles(t, disk, segment.TimeIndexSuffix)
	}
	// Where two batches overlap, either may be the corrupt one.
	if victim > 1 {
		f.from = s.batches[victim-2].NextOffset()
	}
	if victim+2 < len(s.batches) {
		f.to = s.batches[victim+2].BaseOffset
	}
	uses := []func(){f.consume, f.searchByTime, f.askForOffsets, f.serveFollower, f.resend}
	dice.Shuffle(len(uses), func(i, j int) { uses[i], uses[j] = uses[j], uses[i] })
	last := dice.IntN(len(uses) + 1)
	for _, use := range uses[:last] {
		use()
	}
	if s.config.Compact {
		f.compact()
		f.consume()
	} else {
		f.expire()
	}
}

// flippedLog checks the uses of a log with one corrupt batch, which lies between the offsets from and to.
type flippedLog struct {
	*testing.T
	*flipSubject
	log      *Log
	from, to int64
}

// failed reports whether there is an error, which must be about the corruption.
func (f *flippedLog) failed(err error) bool {
	if err != nil && !errors.Is(err, ErrDamaged) && kafka.CodeOf(err) != kafka.CorruptMessage {
		f.Fatalf("an unexpected error: %v", err)
	}
	return err != nil
}

func recordsBetween(all []got, from, to int64) []got {
	return slices.DeleteFunc(slices.Clone(all), func(r got) bool { return r.offset < from || r.offset >= to })
}

func (f *flippedLog) consume() {
	for offset := range f.summary.EndOffset {
		s, err := f.log.Read(offset, int(offset%3)*250, math.MaxInt64, true)
		if f.failed(err) {
			if offset < f.from || offset >= f.to {
				f.Errorf("offset %d is intact, but: %v", offset, err)
			}
			continue
		}
		have, want := recordsBetween(readSlice(f, s), offset, math.MaxInt64), recordsBetween(f.records, offset, s.NextOffset)
		if s.NextOffset <= offset || !slices.Equal(have, want) {
			f.Errorf("a read from %d to %d returns %v, want %v", offset, s.NextOffset, have, want)
		}
	}
}

func (f *flippedLog) searchByTime() {
	greatest := f.records[0]
	for _, r := range f.records {
		want := f.records[slices.IndexFunc(f.records, func(first got) bool { return first.ts >= r.ts })]
		at, found, err := f.log.OffsetForTimestamp(r.ts, f.summary.EndOffset)
		if f.failed(err) && want.offset < f.from || err == nil && (!found || at != TimestampOffset{want.offset, want.ts, want.epoch}) {
			f.Errorf("the timestamp %d is at %+v (%t, %v), want %+v", r.ts, at, found, err, want)
		}
		if r.ts > greatest.ts {
			greatest = r
		}
	}
	if at, _, err := f.log.MaxTimestampOffset(f.summary.EndOffset); !f.failed(err) && at.Offset != greatest.offset {
		f.Errorf("the greatest timestamp is at %+v, want %+v", at, greatest)
	}
}

func (f *flippedLog) askForOffsets() {
	end := f.summary.EndOffset
	if stable, err := f.log.LastStable(end); stable > f.stable || !f.failed(err) && stable != f.stable {
		f.Errorf("the last stable offset is %d (%v), want %d", stable, err, f.stable)
	}
	if aborted, err := f.log.AbortedTxns(0, end); !f.failed(err) && !slices.Equal(aborted, f.aborted) {
		f.Errorf("the aborted transactions are %v, want %v", aborted, f.aborted)
	}
	for _, r := range f.records {
		if epoch, err := f.log.EpochAt(r.offset); err != nil || epoch != r.epoch {
			f.Errorf("offset %d has the epoch %d (%v), want %d", r.offset, epoch, err, r.epoch)
		}
		if epoch, end, err := f.log.EndOffsetForEpoch(r.epoch); err != nil || epoch != r.epoch || end <= r.offset {
			f.Errorf("the epoch of %+v ends at %d as epoch %d (%v)", r, end, epoch, err)
		}
	}
}

func (f *flippedLog) serveFollower() {
	follower := newTestLog(f, vfs.NewMem(), f.config)
	err := replicate(f.T, f.log, follower)
	if !f.failed(err) || follower.EndOffset() < f.from || !f.log.Damaged() {
		f.Errorf("a follower stops at offset %d (%v); the leader knows of the damage: %t", follower.EndOffset(), err, f.log.Damaged())
	}
	if have, want := readAll(f, follower, 0), recordsBetween(f.records, 0, follower.EndOffset()); !slices.Equal(have, want) {
		f.Errorf("a follower has %v, want %v", have, want)
	}
}

func (f *flippedLog) resend() {
	if f.retry == nil {
		return
	}
	info, err := f.log.Append(slices.Clone(f.retry), AppendOptions{LeaderEpoch: 3, ProduceVersion: 12}, t0)
	if !f.failed(err) && (!info.Duplicate || info.Position != f.summary.EndOffset) {
		f.Errorf("a retry is answered with %+v", info)
	}
}

// compact runs a pass that has nothing to remove, but merges the segments.
func (f *flippedLog) compact() {
	c := f.config
	c.SegmentBytes = 1 << 20
	f.log.SetConfig(c)
	_, err := f.log.Clean(f.Context(), CleanOptions{Limit: f.summary.EndOffset, Now: t0})
	f.failed(err)
}

// expire checks that retention keeps every record that has not expired, and frees the disk in the end.
func (f *flippedLog) expire() {
	c := f.config
	c.RetentionMs = 1
	f.log.SetConfig(c)
	for _, r := range f.records {
		_, err := f.log.Retain(time.UnixMilli(r.ts+1), f.summary.EndOffset)
		if err != nil || f.log.StartOffset() > r.offset && r.ts >= f.newestUpTo(r.offset) {
			f.Fatalf("retention up to %+v lets the log start at %d (%v)", r, f.log.StartOffset(), err)
		}
	}
	if _, err := f.log.Retain(time.Now().AddDate(100, 0, 0), f.summary.EndOffset); err != nil || f.log.StartOffset() != f.summary.EndOffset {
		f.Errorf("a century later the log starts at %d (%v)", f.log.StartOffset(), err)
	}
}

func (f *flippedLog) newestUpTo(offset int64) (ts int64) {
	for _, r := range recordsBetween(f.records, 0, offset) {
		ts = max(ts, r.ts)
	}
	return ts
}
