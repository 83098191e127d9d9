package backup

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// steady is a source with one topic, whose partitions are all alike.
type steady struct {
	modelSource
	partitions int
	end        int64
	removed    int64 // so many offsets before the end have no batch
	open       int64 // so many offsets before the end are unstable
	lists      error
	policy     string
}

func (s *steady) view(context.Context) (*view, error) {
	return &view{topics: map[string]topicView{"t": {kafka.TopicID{1}, 1, make([]leader, s.partitions)}}}, nil
}
func (s *steady) views(_ context.Context, v *view) ([]*view, error) { return []*view{v}, nil }
func (s *steady) probe(context.Context, *view, []string) error      { return nil }
func (s *steady) committing(context.Context, *view) error           { return s.lists }
func (s *steady) oldestProducer(context.Context, *partition) int64  { return 77 }

func (s *steady) groups(context.Context, *view, []format.Group, bool) ([]format.Group, error) {
	return []format.Group{{Name: "g", Offsets: []format.Offset{{Topic: "t", Offset: s.end}}}}, nil
}

func (s *steady) topicSettings(context.Context, []string) map[string]described {
	return map[string]described{"t": {TopicSettings: format.TopicSettings{Configs: map[string]string{"cleanup.policy": s.policy}}}}
}

func (s *steady) offsets(_ context.Context, of []*partition, which offsetKind) ([]int64, error) {
	return slices.Repeat([]int64{[]int64{0, s.end - s.open, s.end}[which]}, len(of)), nil
}

func (s *steady) fetch(_ context.Context, copies []*logCopy, _ int) []fetched {
	f := fetched{responded: true, first: true, high: s.end}
	for offset := copies[0].Next; offset < s.end-s.removed; offset++ {
		f.batches = append(f.batches, s.batch(entry{off: int(offset)})...)
	}
	return slices.Repeat([]fetched{f}, len(copies))
}

// start returns a writer of the source, and a function that appends a record to each partition and writes a point, 10 s later.
func (s *steady) start(t testing.TB, m *memory) (*writer, func() *format.Header) {
	w := must(newWriter(Options{Store: m}))
	w.source, w.now = s, func() time.Time { return m.now }
	w.sleep = func(_ context.Context, d time.Duration) error { m.now = m.now.Add(d); return nil }
	succeeds(t, w.open(t.Context()))
	return w, func() *format.Header {
		s.end, m.now = s.end+1, m.now.Add(10*time.Second)
		succeeds(t, w.point(t.Context()))
		return &w.last.Header
	}
}

type cost struct {
	requests int
	bytes    int64
}

func costs(t *testing.T, partitions, points int) map[string]cost {
	m, source, ctx := newMemory(), &steady{partitions: partitions}, t.Context()
	_, point := source.start(t, m)
	for range points {
		point()
	}
	b, all := must(format.Open(ctx, m)), map[string]cost{}
	p := must(b.Point(ctx, int64(points)))
	measure := func(name string, f func()) {
		least := cost{bytes: 1 << 62}
		for range 3 { // a run may have to fill the pools of zstd
			m.requests = 0
			least.bytes = min(least.bytes, testrun.Allocated(f))
		}
		all[name] = cost{m.requests, least.bytes}
	}
	measure("choose", func() { must(b.Choose(ctx, p.Time.Add(-time.Minute), format.Exact)) })
	measure("index", func() { must(b.Index(ctx, p, p.Topics, nil)) })
	measure("status", func() { must(ReadStatus(ctx, m)) })
	measure("verify", func() { must(Verify(ctx, m, VerifyOptions{})) })
	measure("expire", func() { must(Expire(ctx, m, ExpireOptions{})) })
	measure("start", func() { source.start(t, m) })
	measure("point", func() { point() })
	return all
}

func TestTenTimesThePartitionsOrPointsCostNoMoreThanTheyMust(t *testing.T) {
	testrun.Sequential(t)
	base, wide, long := costs(t, 100, 20), costs(t, 1000, 20), costs(t, 100, 200)
	for name, was := range base {
		t.Logf("%-6s requests and bytes: %v; ten times the partitions: %v; ten times the points: %v", name, was, wide[name], long[name])
		if wide[name].requests != was.requests || wide[name].bytes > 20*was.bytes {
			t.Errorf("%s grows too fast with the partitions", name)
		}
		limit := cost{was.requests, 2*was.bytes + 180*2000} // the listings grow
		switch name {
		case "choose":
			limit.requests += 4
		case "index", "verify": // they read each point once
			limit = cost{was.requests + 180, 15 * was.bytes}
		}
		if long[name].requests > limit.requests || long[name].bytes > limit.bytes {
			t.Errorf("%s grows too fast with the points", name)
		}
	}
	same(t, base["point"].requests, 5) // a pack, the three objects that the point builds on, the point
}

func TestTheLossOfAllPacksTakesFewGapsAndEachPackIsNamed(t *testing.T) {
	const points = 300
	m, ctx := History(t, points, 2, 1), t.Context()
	for _, o := range must(m.List(ctx, format.PacksFolder)) {
		delete(m.objects, o.Key)
	}
	scan := format.Scan{Backup: must(format.Open(ctx, m)), Depth: format.Listings, Visit: func(format.Scanned) error { return nil }}
	succeeds(t, scan.Run(ctx, 1, points))
	gaps := scan.Gaps(1)
	same(t, []int64{int64(len(gaps)), gaps[len(gaps)-1].Next}, []int64{65, points})
	faults := must(Verify(ctx, m, VerifyOptions{})).Faults
	same(t, len(faults), points)
	for _, f := range faults {
		same(t, f.Topics(), []string{"t"})
	}
}

// splitTopic makes a topic of each partition in a point of History.
func splitTopic(p *format.Point) {
	parts := p.Topics[0].Partitions
	p.Topics, p.Groups = nil, nil
	for i := range parts {
		p.Topics = append(p.Topics, format.Topic{Name: fmt.Sprintf("t%04d", i), Partitions: parts[i : i+1]})
	}
}

// heapAtListings is a store that notes the greatest live heap. Verify lists again when it has all faults.
type heapAtListings struct {
	*Memory
	peak int64
}

func (h *heapAtListings) List(ctx context.Context, prefix string) ([]store.Object, error) {
	h.peak = max(h.peak, liveHeap())
	return h.Memory.List(ctx, prefix)
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestVerifyKeepsNoNameForEachLostPackAndTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	const packs, topics = 1000, 300
	m, ctx := History(t, packs, topics, 1), t.Context()
	b := must(format.Open(ctx, m))
	for _, l := range b.Points {
		p := must(b.Point(ctx, l.Number))
		splitTopic(p)
		m.objects[l.Key] = stored{must(p.Encode()), m.now}
		delete(m.objects, p.Packs[0].Key)
	}
	s := &heapAtListings{Memory: m}
	before := liveHeap()
	faults := must(Verify(ctx, s, VerifyOptions{})).Faults
	bytes := max(s.peak, liveHeap()) - before
	runtime.KeepAlive(m)
	same(t, len(faults), packs)
	says(t, faults[packs-1], "t0008, t0009 and 290 more cannot be restored")
	t.Logf("verify keeps %d bytes", bytes)
	same(t, bytes < 16*packs*topics, true) // a string has 16
}

// A lifecycle rule archives all old points.
func TestTheMemoryOfVerifyDoesNotGrowWithBadPointsTimesTopics(t *testing.T) {
	testrun.Sequential(t)
	const bad, topics = 1000, 1000
	m, ctx := History(t, 1, topics, 1), t.Context()
	p := must(must(format.Open(ctx, m)).Point(ctx, 1))
	splitTopic(p)
	p.Packs = nil
	for ; p.Number <= bad; p.Number++ {
		m.objects[format.PointKey(p.Number)] = stored{[]byte("bad"), m.now}
	}
	m.objects[format.PointKey(p.Number)] = stored{must(p.Encode()), m.now}
	var faults []Fault
	bytes := testrun.Allocated(func() { faults = must(Verify(ctx, m, VerifyOptions{DryRun: true})).Faults })
	same(t, []int{len(faults), len(faults[0].Topics()), len(faults[bad-1].Topics())}, []int{bad, topics, topics})
	t.Logf("verify allocates %d bytes", bytes)
	same(t, bytes < 16*bad*topics, true) // a string has 16
}

func TestFetchingPausesWhileTheStoreIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release, sealed := make(chan struct{}), atomic.Int32{}
		k := packer{put: func(context.Context, string, []byte) (store.Ref, error) { <-release; return store.Ref{}, nil }}
		go func() {
			for i := range int64(20) {
				k.add(kafka.TopicPartition{}, format.Piece{First: i, Next: i + 1}, []byte{1})
				_ = k.seal(t.Context(), 1)
				sealed.Add(1)
			}
		}()
		synctest.Wait()
		waiting := sealed.Load()
		close(release)
		synctest.Wait()
		same(t, waiting, uploadsMax)
		same(t, len(must(k.flush(t.Context(), 1))), 20)
	})
}

func TestAQuietSourceKeepsNoLargeBuffer(t *testing.T) {
	k := packer{put: newMemory().Put}
	keptAfter := func(batches int64) int {
		for i := range batches {
			k.add(kafka.TopicPartition{}, format.Piece{First: i, Next: i + 1}, make([]byte, pieceBytes/2))
		}
		must(k.flush(t.Context(), 1))
		return cap(k.arrived)
	}
	for quiet := range int64(2) {
		same(t, keptAfter(8) > packBytes, true)
		same(t, keptAfter(quiet), 0)
	}
}

func TestOnlyACompactedLogMayEndInAHole(t *testing.T) {
	for policy, want := range map[string]format.Kind{"compact": format.Exact, "delete": format.Partial} {
		m := newMemory()
		_, point := (&steady{partitions: 1, end: 5, removed: 2, policy: policy}).start(t, m)
		same(t, point().Kind, want)
		same(t, must(Verify(t.Context(), m, VerifyOptions{ReadData: 1})).Faults, nil)
	}
}

func TestAHangingTransactionKeepsOldOffsetsAndIsNamed(t *testing.T) {
	m, s := newMemory(), &steady{partitions: 1}
	w, point := s.start(t, m)
	point()
	for s.lists, s.open = errCommitting, 1; s.open < 10; s.open++ {
		same(t, point().Kind, format.Loose)
	}
	same(t, must(must(format.Open(t.Context(), m)).Point(t.Context(), 10)).Groups[0].Offsets[0].Offset, 1)
	says(t, w.last.Warnings, "producer 77 has an open transaction in t-0")
	says(t, w.once(t.Context()), "the last point is only loose")
}

func TestASourceWithoutTheTransactionTopicIsExactOnlyWithoutTransactions(t *testing.T) {
	for i, c := range []struct {
		evidence
		want error
	}{
		{evidence{firstList: errNoLists}, nil},
		{evidence{firstList: errNoLists, anyTransactions: true}, errNoLists},
		{evidence{anyTransactions: true}, nil}, // a restored cluster
		{evidence{anyTransactions: true, newTransactions: true}, errNoLists},
	} {
		if c.before = new(view); !errors.Is(c.whyInexact(), c.want) {
			t.Errorf("case %d: %v", i, c.whyInexact())
		}
	}
}

// mute is a source that answers no request for offsets of groups.
type mute struct{ steady }

func (*mute) groups(ctx context.Context, _ *view, _ []format.Group, _ bool) ([]format.Group, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAStopEndsInTimeWhenTheSourceOrTheStoreHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		stopped := func(s source) (time.Duration, error) {
			w, at := must(newWriter(Options{Store: m})), time.Now().Add(time.Second)
			w.source = s
			ctx, cancel := context.WithDeadline(t.Context(), at)
			defer cancel()
			err := w.run(ctx)
			return time.Since(at), err
		}
		same(t, must(stopped(&mute{steady{partitions: 1, end: 3}})), lastCutTimeout)
		p := must(must(format.Open(t.Context(), m)).Point(t.Context(), 1))
		same(t, p.Reasons, []string{errStopped.Error()})
		same(t, p.Topics[0].Partitions[0].End, 3)

		m.fail = func(_, key string) error { return map[string]error{format.PointKey(2): errors.New("timeout")}[key] }
		took, err := stopped(&steady{partitions: 1, end: 4})
		same(t, took, defaultStopTimeout)
		says(t, err, "did not take the last point")
	})
}
