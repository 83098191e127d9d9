package tier

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// tiered copies a log in segments of ten offsets, up to an offset where the local log then begins.
func tiered(t *testing.T, l *local, start int64) *Memory {
	store := NewMemory()
	p := load(t, open(t, store), l)
	for base := int64(0); base < start; base += 10 {
		upload(t, p, l.segment(base, base+10, l.view().LeaderEpoch))
	}
	l.start = start
	return store
}

// take removes the objects with a first offset whose names end with one of the suffixes, and returns them.
func (m *Memory) take(offset int64, suffixes ...string) map[string]memoryObject {
	taken := make(map[string]memoryObject)
	for key, o := range m.objects {
		ends := func(suffix string) bool { return strings.HasSuffix(key, suffix) }
		if strings.Contains(key, fmt.Sprintf("/%020d.", offset)) && slices.ContainsFunc(suffixes, ends) {
			taken[key] = o
			delete(m.objects, key)
		}
	}
	return taken
}

func (m *Memory) count(suffix string) (n int) {
	for key := range m.objects {
		if strings.HasSuffix(key, suffix) {
			n++
		}
	}
	return n
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func keepAll(t *testing.T, p *Partition) {
	t.Helper()
	_, err := p.Retain(t.Context(), Retention{Now: time.Now().Add(2 * listEvery), Ms: -1, Bytes: -1})
	must(t, err)
}

func mend(t *testing.T, p *Partition, l *local) {
	t.Helper()
	must(t, p.RebuildIndexes(t.Context(), l.view()))
	must(t, p.Refresh(t.Context(), l.view()))
}

func wantRow(t *testing.T, p *Partition, want string) {
	t.Helper()
	if got := fmt.Sprint(p.Start(), p.End(), p.Holes()); got != want {
		t.Errorf("the start, the end and the holes are %s, want %s", got, want)
	}
}

// Whichever objects are missing, and whatever the leader knows of its epochs: only their offsets fail, and nothing is deleted.
func TestAMissingObjectCostsOnlyItsOwnRecords(t *testing.T) {
	for _, suffixes := range [][]string{{indexSuffix}, {logSuffix}, {indexSuffix, logSuffix}} {
		for _, base := range []int64{0, 30, 40} {
			for _, began := range []int64{0, 50} {
				t.Run(fmt.Sprint(suffixes, base, began), func(t *testing.T) { loseObjects(t, suffixes, base, began) })
			}
		}
	}
}

func loseObjects(t *testing.T, suffixes []string, base, began int64) {
	l := (&local{}).grow(1, 25).grow(2, 45).grow(3, 60)
	store := tiered(t, l, 50)
	taken := store.take(base, suffixes...)
	logs := store.count(logSuffix)
	var logged bytes.Buffer
	tier := New(Options{Store: store, Prefix: "kafka", ClusterID: "cluster", Log: slog.New(slog.NewTextHandler(&logged, nil))})
	defer tier.Close()
	l.began, l.leader = began, 4
	p := load(t, tier, l)
	wantRow(t, p, fmt.Sprintf("0 50 [{%d %d}]", base, base+10))
	if want := fmt.Sprintf("from=%d to=%d", base, base+10); !strings.Contains(logged.String(), want) {
		t.Errorf("the log lacks %q: %s", want, &logged)
	}
	hasLog := !slices.Contains(suffixes, logSuffix)
	for offset := range int64(50) {
		got, _, err := read(p, offset, 1, true)
		switch inHole := offset/10 == base/10; {
		case !inHole && !bytes.Equal(got, l.bytes(offset, offset+1)):
			t.Errorf("offset %d is not read: %v", offset, err)
		case inHole && (err == nil || hasLog == (kafka.CodeOf(err) == kafka.CorruptMessage)): // consumers wait for a new index
			t.Errorf("offset %d in the hole: %v", offset, err)
		}
	}
	upload(t, p, l.segment(50, 60, 4))
	keepAll(t, p)
	if left := store.count(logSuffix); left != logs+1 {
		t.Errorf("%d of %d segments are left without any retention", left, logs+1)
	}
	if p.ListingDue(time.Now()) || !p.ListingDue(time.Now().Add(listAgainEvery)) {
		t.Error("the next listing is not due after a minute")
	}
	if !hasLog {
		maps.Copy(store.objects, taken)
	}
	mend(t, p, l)
	wantRow(t, p, "0 60 []")
	l.start, l.began = 60, 60
	if p = load(t, open(t, store), l.grow(5, 61)); !bytes.Equal(readAll(t, p, 0, 1<<20), l.bytes(0, 60)) {
		t.Error("the next leader reads other records")
	}
}

func TestASearchByTimeDoesNotPassOverAHole(t *testing.T) {
	l := &local{}
	for i := range int64(41) {
		l.append(1, 1, 1000+i, nil)
	}
	store := tiered(t, l, 40)
	store.take(10, logSuffix)
	store.take(30, logSuffix)
	p := load(t, open(t, store), l)
	for offset, fails := range map[int64]bool{5: false, 15: true, 20: true, 21: false, 35: true} {
		at, _, err := p.OffsetForTimestamp(t.Context(), 1000+offset)
		if fails != (kafka.CodeOf(err) == kafka.CorruptMessage) || !fails && at.Offset != offset {
			t.Errorf("the time of offset %d: %+v, %v", offset, at, err)
		}
	}
}

func TestDeletingRecordsClosesAHole(t *testing.T) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	store.take(10, logSuffix)
	p := load(t, open(t, store), l)
	must(t, p.AdvanceStart(t.Context(), 20, 1))
	wantRow(t, p, "20 40 []")
	wantRow(t, load(t, open(t, store), l), "20 40 []")
	if len(store.objects) != 7 {
		t.Errorf("the store has %q, want two segments, the start, the floor and the anchor", slices.Sorted(maps.Keys(store.objects)))
	}
}

// transact appends a record of a producer's transaction, and end its marker.
func (l *local) transact(producer int64) *local {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch, o.Transactional, o.ProducerID, o.ProducerEpoch, o.BaseSequence = l.end(), 1, true, producer, 0, 0
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: 1000})
	l.batches = append(l.batches, batch{l.end(), l.end() + 1, 1, 1000, b.Build(nil)})
	return l
}

func (l *local) decide(producer int64, commit bool) *local {
	marker := record.AppendMarker(nil, l.end(), 1, record.Marker{ProducerID: producer, Commit: commit, Timestamp: 1000})
	l.batches = append(l.batches, batch{l.end(), l.end() + 1, 1, 1000, marker})
	return l
}

// The markers lie in the segment itself, in the next one, whose index is missing too, and in the local log.
func TestANewIndexHasTheAbortedTransactions(t *testing.T) {
	l := (&local{}).transact(1).decide(1, false).transact(1).transact(2).transact(3).transact(4).grow(1, 12)
	l.decide(1, true).decide(2, false).transact(2).decide(2, true).grow(1, 32).decide(3, false).decide(4, true)
	store := tiered(t, l, 30)
	store.take(0, indexSuffix)
	store.take(10, indexSuffix)
	between := store.take(20, logSuffix)
	p := load(t, open(t, store), l)
	mend(t, p, l)
	wantRow(t, p, "0 30 [{0 10} {20 30}]") // two transactions may end in the hole
	if _, _, err := read(p, 0, 1<<20, true); kafka.CodeOf(err) != kafka.CorruptMessage || p.CanRebuildIndexes() {
		t.Errorf("a segment whose index cannot be made: %v", err)
	}

	maps.Copy(store.objects, between)
	store.take(10, indexSuffix)
	p = load(t, open(t, store), l)
	mend(t, p, l)
	wantRow(t, p, "0 30 []")
	if _, s, err := read(p, 0, 1<<20, true); fmt.Sprint(s.Aborted, err) != "[{1 0 1} {2 3 13} {3 4 32}] <nil>" {
		t.Errorf("the aborted transactions are %v, %v", s.Aborted, err)
	}
}

func TestADamagedIndexIsMadeAnewUnlessItsSegmentIsShort(t *testing.T) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	for key, o := range store.take(10, indexSuffix) {
		o.body[50] ^= 1
		store.objects[key] = o
	}
	for key, o := range store.take(20, logSuffix) {
		store.objects[key] = memoryObject{body: o.body[:len(l.bytes(20, 25))]}
	}
	p := load(t, open(t, store), l)
	for _, offset := range []int64{10, 20} {
		if _, _, err := read(p, offset, 1, true); kafka.CodeOf(err) != kafka.CorruptMessage {
			t.Errorf("offset %d: %v", offset, err)
		}
	}
	must(t, p.Refresh(t.Context(), l.view()))
	mend(t, p, l)
	wantRow(t, p, "0 40 [{20 30}]")
}

// Earlier releases write a start only within a segment, and without a body. They delete indexes first, then logs, then old starts.
func TestBucketsOfEarlierReleasesHaveNoFalseHole(t *testing.T) {
	for name, c := range map[string]struct {
		gone, indexGone []int64
		start           int64 // of an object; 0 for none
		want            string
	}{
		"nothing deleted":             {want: "0 40 []"},
		"retention":                   {gone: []int64{0, 10}, want: "20 40 []"},
		"everything expired":          {gone: []int64{0, 10, 20, 30}, want: "-1 -1 []"},
		"a start within a segment":    {gone: []int64{0}, start: 15, want: "15 40 []"},
		"a start that was not tidied": {gone: []int64{0, 10}, start: 5, want: "20 40 []"},
		"the same, and all expired":   {gone: []int64{0, 10, 20, 30}, start: 5, want: "-1 -1 []"},
		"an interrupted deletion":     {gone: []int64{10}, indexGone: []int64{0}, want: "20 40 []"},
		"a copy that was interrupted": {indexGone: []int64{0}, want: "10 40 []"},
	} {
		t.Run(name, func(t *testing.T) {
			l := (&local{}).grow(1, 41)
			store := tiered(t, l, 40)
			store.take(0, startSuffix)
			for _, base := range c.gone {
				store.take(base, indexSuffix, logSuffix)
			}
			for _, base := range c.indexGone {
				store.take(base, indexSuffix)
			}
			if c.start > 0 {
				store.objects[markKey(open(t, store).Partition(orders, ordersID, Era{}).dir, c.start, startSuffix)] = memoryObject{}
			}
			l.began = l.start
			for range 2 { // the second leader finds the start that the first has stored
				p := load(t, open(t, store), l)
				mend(t, p, l)
				wantRow(t, p, c.want)
				if start := p.Start(); start >= 0 && !bytes.Equal(readAll(t, p, start, 1<<20), l.bytes(start, 40)) {
					t.Error("other records are read")
				}
				keepAll(t, p)
			}
		})
	}
}

// A leader on a new disk continues behind the last segment, whichever of its objects is left, and also if one listing is empty.
func TestAnEmptyLogReusesNoOffsetOfAMissingObject(t *testing.T) {
	for lost, want := range map[string]string{indexSuffix: "0 40 []", logSuffix: "0 40 [{30 40}]"} {
		store := tiered(t, (&local{}).grow(1, 40), 40)
		store.take(30, lost)
		p := load(t, open(t, &emptyOnce{Store: store}), &local{leader: 2})
		mend(t, p, &local{start: p.End(), leader: 2})
		wantRow(t, p, want)
	}
}

// emptyOnce is a store whose first listing has no objects.
type emptyOnce struct {
	Store
	listed bool
}

func (e *emptyOnce) List(ctx context.Context, prefix string, each func(Object) error) error {
	if !e.listed {
		e.listed = true
		return nil
	}
	return e.Store.List(ctx, prefix, each)
}

// A follower's retention had deleted up to 30 before the topic was tiered. Only that follower may take the gap before its log for no loss.
func TestWhatAFollowerHadDeletedIsNoHole(t *testing.T) {
	for name, c := range map[string]struct {
		copied, start, began int64
		lost                 []string // of the last segment
		want                 string
	}{
		"the follower leads":                 {10, 30, 30, nil, "30 -1 []"},
		"the copy had got that far":          {30, 30, 30, []string{indexSuffix, logSuffix}, "0 30 [{20 30}]"},
		"a new replica, and a lost segment":  {20, 20, 20, []string{indexSuffix, logSuffix}, "0 20 [{10 20}]"},
		"the first leader, and a lost index": {20, 20, 0, []string{indexSuffix}, "0 20 [{10 20}]"},
		"a log that was tiered at its start": {10, 30, 0, nil, "0 30 [{10 30}]"},
	} {
		t.Run(name, func(t *testing.T) {
			l, store := (&local{}).grow(1, 41), NewMemory()
			p := load(t, open(t, store), l)
			must(t, p.MarkTrimmed(t.Context(), 30))
			for base := int64(0); base < c.copied; base += 10 {
				upload(t, p, l.segment(base, base+10, 1))
				keepAll(t, p)
			}
			store.take(c.copied-10, c.lost...)
			l.start, l.began, l.leader = c.start, c.began, 2
			for range 2 {
				p = load(t, open(t, store), l)
				wantRow(t, p, c.want)
				keepAll(t, p)
			}
		})
	}
}

// Retention had left the logs of three replicas with different starts, and each leads before the first upload is complete.
func TestAFormerLeadersStartExplainsTheGapBeforeIt(t *testing.T) {
	l, store := (&local{start: 10, began: 10}).grow(1, 41), NewMemory()
	first := load(t, open(t, store), l)
	upload(t, first, l.segment(10, 30, 1))
	lateIndex := store.take(10, indexSuffix)
	must(t, first.writeMark(t.Context(), undecidedMark(startSuffix, 0))) // as the second leader does, whose log is the longest

	l.start, l.began, l.leader = 20, 20, 3
	third := load(t, open(t, store), l)
	wantRow(t, third, "10 20 [{10 20}]")
	must(t, third.Refresh(t.Context(), l.view()))
	wantRow(t, third, "10 20 [{10 20}]")
	maps.Copy(store.objects, lateIndex)
	must(t, third.Refresh(t.Context(), l.view()))
	wantRow(t, third, "10 30 []")
}

// The node has started on a copy that ends at 10, and leads again in an epoch that had copied up to 30.
func TestAReusedEpochIsFound(t *testing.T) {
	store := tiered(t, (&local{}).grow(2, 41), 30)
	p := load(t, open(t, store), (&local{}).grow(2, 10))
	for _, c := range []struct {
		epoch int32
		end   int64
		want  int32
	}{{2, 10, 2}, {1, 10, 2}, {3, 10, -1}, {2, 30, -1}} {
		if got, err := p.ReusedEpoch(t.Context(), c.epoch, c.end); got != c.want || err != nil {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
}

// A lifecycle rule of the store deletes the oldest objects. The start must not be among them.
func TestTheStartIsWrittenAgainAfterEachListing(t *testing.T) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	p := load(t, open(t, store), l)
	store.take(0, startSuffix, indexSuffix, logSuffix)
	keepAll(t, p)
	wantRow(t, load(t, open(t, store), l), "0 40 [{0 10}]")
}

func TestDamageThatAReaderMeetsIsReported(t *testing.T) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	for key, o := range store.take(10, logSuffix) {
		o.body = slices.Clone(o.body)
		o.body[30] ^= 1
		store.objects[key] = o
	}
	p := load(t, open(t, store), l)
	if _, _, err := read(p, 10, 1, true); kafka.CodeOf(err) != kafka.CorruptMessage {
		t.Errorf("the read gives %v", err)
	}
	wantRow(t, p, "0 40 [{10 11}]")
	must(t, p.AdvanceStart(t.Context(), 20, 1))
	wantRow(t, p, "20 40 []")
}

// Such a node has taken writes before it could list the store. They have the offsets and the epoch of what is stored.
func TestOtherRecordsInAReusedEpochAreCopiedAgain(t *testing.T) {
	old := (&local{}).grow(2, 41)
	store := tiered(t, old, 30)
	l := (&local{}).growFrom(old, 10)
	for l.end() < 41 {
		l.append(2, 1, 1000, []byte("other"))
	}
	l.start = 10
	p := load(t, open(t, store), l)
	wantRow(t, p, "0 10 []")
	if got, err := p.ReusedEpoch(t.Context(), 2, 41); got != 2 || err != nil {
		t.Errorf("the reused epoch: %d, %v", got, err)
	}
}

func TestAFollowersStartIsMarkedDuringAnUpload(t *testing.T) {
	store := NewMemory()
	p := load(t, open(t, store), (&local{}).grow(1, 41))
	must(t, p.begin(t.Context()))
	defer p.done()
	must(t, p.MarkTrimmed(t.Context(), 30))
	if len(store.take(30, trimmedSuffix)) != 1 {
		t.Error("the store lacks the mark")
	}
}
