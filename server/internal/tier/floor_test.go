package tier

import (
	"context"
	"io"
	"maps"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

// The requests of a former leader arrive after its unclean successor has deleted the records below 25.
func TestLateRequestsDoNotTakeADeletionBack(t *testing.T) {
	for name, c := range map[string]struct{ before, late int64 }{
		"the start is replaced": {late: 25},
		"the start is deleted":  {before: 25, late: 28},
	} {
		t.Run(name, func(t *testing.T) {
			dropped := (&local{}).grow(1, 41)
			store := tiered(t, dropped, 40)
			former := load(t, open(t, store), dropped)
			must(t, former.AdvanceStart(t.Context(), c.before, 1))
			l := (&local{start: 10}).growFrom(dropped, 15).grow(2, 41)
			p := load(t, open(t, store), l)
			upload(t, p, l.segment(10, 40, 2))
			must(t, p.AdvanceStart(t.Context(), 25, 2))
			must(t, former.AdvanceStart(t.Context(), c.late, 1))

			l.start, l.leader = 40, 3
			p = load(t, open(t, store), l)
			wantRow(t, p, "25 40 []")
			keepAll(t, p)
			if starts, floors := store.count(startSuffix), store.count(floorSuffix); starts != 2 || floors != 1 {
				t.Errorf("%d starts and %d floors are left, want one of each, and the anchor", starts, floors)
			}
		})
	}
}

// deletedBelow15 returns a log that is tiered up to 40, and its store.
func deletedBelow15(t *testing.T) (*local, *Memory) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	must(t, load(t, open(t, store), l).AdvanceStart(t.Context(), 15, 1))
	return l, store
}

// A lifecycle rule must not find the floor among the oldest objects.
func TestAFloorIsWrittenAgainAfterEachListing(t *testing.T) {
	l, store := deletedBelow15(t)
	p := load(t, open(t, store), l)
	store.take(15, floorSuffix)
	keepAll(t, p)
	if store.count(floorSuffix) != 1 {
		t.Error("the floor is not written again")
	}
}

// The cluster has gone back to older disks and to 161ef72c, which has used the floor's offsets and epochs again.
func TestAFloorThatAnEarlierReleaseHasLeftDeletesNothing(t *testing.T) {
	for _, writer := range []int32{1, 9} {
		l := (&local{}).grow(1, 41)
		store := tiered(t, l, 40)
		store.take(0, startSuffix)
		must(t, load(t, open(t, store), l).writeMark(t.Context(), mark{floorSuffix, 30, writer, 1, writer}))
		must(t, load(t, open(t, store), l).writeMark(t.Context(), mark{suffix: droppedSuffix, offset: 40}))
		for l.leader = 2; l.leader < 4; l.leader++ {
			p := load(t, open(t, store), l)
			keepAll(t, p)
			wantRow(t, p, "0 40 []")
		}
	}
}

// refusesFloors is a store that fails to write a floor.
type refusesFloors struct{ Store }

func (r refusesFloors) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	if strings.HasSuffix(key, floorSuffix) {
		return io.ErrUnexpectedEOF
	}
	return r.Store.Put(ctx, key, body, size)
}

func TestAStoredStartHoldsWhileItsFloorFails(t *testing.T) {
	l, store := deletedBelow15(t)
	p := load(t, open(t, refusesFloors{store}), l)
	if err := p.AdvanceStart(t.Context(), 30, 1); err == nil || p.OwnFloor() == 30 {
		t.Errorf("the deletion ends with %v and the floor %d", err, p.OwnFloor())
	}
	wantRow(t, p, "30 40 []")
}

func TestTheWriterOfAFloorShowsAReusedEpoch(t *testing.T) {
	l, store := deletedBelow15(t)
	l.leader = 9
	keepAll(t, load(t, open(t, store), l))
	restored := load(t, open(t, store), (&local{leader: 2}).growFrom(l, 5))
	if latest, err := restored.ReusedEpoch(t.Context(), 2, 5); latest != 9 || err != nil {
		t.Errorf("the latest epoch is %d, %v; want 9", latest, err)
	}
}

// Restored controllers count the epochs again.
func TestAFloorOfALaterEpochDoesNotKeepADeletedPartition(t *testing.T) {
	l, store := deletedBelow15(t)
	l.leader = 9
	p := load(t, open(t, store), l)
	keepAll(t, p)
	must(t, p.Delete(t.Context()))
	if len(store.objects) > 0 {
		t.Errorf("%d objects are left", len(store.objects))
	}
}

func TestAFloorBelowTheFirstStartMakesNoHole(t *testing.T) {
	store, l := NewMemory(), (&local{}).grow(1, 41)
	l.start = 20
	p := load(t, open(t, store), l)
	must(t, p.AdvanceStart(t.Context(), 5, 1))
	upload(t, p, l.segment(20, 30, 1))
	wantRow(t, load(t, open(t, store), l), "20 30 []")
}

// The retention of 161ef72c deletes segments and starts, and does not know floors.
func TestAFloorThatAnEarlierReleaseHasPassedMakesNoHole(t *testing.T) {
	l, store := deletedBelow15(t)
	store.take(10, logSuffix, indexSuffix)
	store.take(15, startSuffix)
	store.take(0, startSuffix)
	for l.leader = 2; l.leader < 5; l.leader++ {
		p := load(t, open(t, store), l)
		wantRow(t, p, "20 40 []")
		keepAll(t, p)
	}
}

func TestAFormerLeaderLeavesTheFloorOfItsSuccessor(t *testing.T) {
	l, store := deletedBelow15(t)
	l.leader = 3
	keepAll(t, load(t, open(t, store), l))
	keepAll(t, load(t, open(t, store), (&local{start: 2}).growFrom(l, 5).grow(2, 6)))
	if len(store.take(15, ".3"+floorSuffix)) != 1 {
		t.Error("the leader of epoch 2 has deleted the floor of epoch 3")
	}
}

// The first leader marks the start of a follower. Its own start and its first copy arrive when that follower leads.
func TestALateFirstStartMakesNoHoleBeforeATrimmedLog(t *testing.T) {
	store, l := NewMemory(), (&local{}).grow(1, 41)
	must(t, load(t, open(t, store), l).MarkTrimmed(t.Context(), 20))
	follower := (&local{start: 20, began: 20, leader: 2}).growFrom(l, 41)
	tier := open(t, store)
	tier.options.StartGuessed = func(kafka.TopicPartition, int64, bool) { t.Error("the marked start counts as a guess") }
	p := load(t, tier, follower)
	upload(t, p, follower.segment(20, 30, 2))
	keepAll(t, p)
	maps.Copy(store.objects, tiered(t, l, 10).objects)
	must(t, p.Refresh(t.Context(), follower.view()))
	wantRow(t, p, "20 30 []")
}

// Two former leaders resume. The first stores its start, and the second finds that beside the unfinished copy of the current leader.
func TestAFormerLeaderKeepsTheStartOfALaterOne(t *testing.T) {
	store, l := NewMemory(), (&local{}).grow(1, 41)
	current := (&local{start: 20, began: 20, leader: 3}).growFrom(l, 41)
	upload(t, load(t, open(t, store), current), current.segment(20, 35, 3))
	store.take(20, indexSuffix)
	maps.Copy(store.objects, tiered(t, l, 10).objects)
	keepAll(t, load(t, open(t, store), (&local{start: 30, began: 30, leader: 2}).growFrom(l, 32)))
	if len(store.take(20, startSuffix)) != 1 {
		t.Error("the leader of epoch 2 has deleted the start of epoch 3")
	}
}

// The follower's retention has deleted below 20 on the branch of epoch 1. Another branch has segments before and behind that offset.
func TestATrimmedLogDeletesNoOtherBranch(t *testing.T) {
	store, l := NewMemory(), (&local{}).grow(1, 41)
	other := (&local{}).growFrom(l, 5).grow(2, 41)
	p := load(t, open(t, store), other)
	upload(t, p, other.segment(0, 10, 2))
	upload(t, p, other.segment(25, 30, 2))
	must(t, p.MarkTrimmed(t.Context(), 20))
	p = load(t, open(t, store), (&local{start: 20, began: 20, leader: 3}).growFrom(l, 41))
	keepAll(t, p)
	wantRow(t, p, "20 -1 []")
	if left := store.count(logSuffix); left != 2 {
		t.Errorf("%d segments of the other branch are left, want 2", left)
	}
}

// A former leader's lower start has taken the place of the current one.
func TestAFloorShowsThatTheOldestSegmentIsLost(t *testing.T) {
	l, store := deletedBelow15(t)
	store.take(15, startSuffix)
	store.take(0, startSuffix)
	must(t, load(t, open(t, store), l).writeMark(t.Context(), mark{suffix: startSuffix, offset: 5, leader: 1, epoch: 1}))
	store.take(10, logSuffix, indexSuffix)
	wantRow(t, load(t, open(t, store), l), "15 40 [{15 20}]")
}

func TestAnEmptyLogContinuesAtTheFloor(t *testing.T) {
	l, store := deletedBelow15(t)
	must(t, load(t, open(t, store), l).AdvanceStart(t.Context(), 41, 1))
	must(t, load(t, open(t, store), l).writeMark(t.Context(), undecidedMark(startSuffix, 41)))
	if floor := load(t, open(t, store), &local{leader: 2}).Floor(); floor != 41 {
		t.Errorf("the floor is %d, want 41", floor)
	}
}

func TestAnEmptyFloorDeletesNothing(t *testing.T) {
	l, store := deletedBelow15(t)
	store.objects[floorKey(load(t, open(t, store), l).dir, 30, 1)] = memoryObject{}
	wantRow(t, load(t, open(t, store), l), "15 40 []")
}

func TestALostStartWithinTheFirstSegmentIsReported(t *testing.T) {
	for _, alsoLost := range []mark{anchor, {suffix: floorSuffix, offset: 5}} {
		l := (&local{}).grow(1, 41)
		store := tiered(t, l, 40)
		tier := open(t, store)
		must(t, load(t, tier, l).AdvanceStart(t.Context(), 5, 1))
		store.take(5, startSuffix)
		store.take(alsoLost.offset, alsoLost.suffix)
		guess := int64(-1)
		tier.options.StartGuessed = func(_ kafka.TopicPartition, start int64, _ bool) { guess = start }
		load(t, tier, l)
		if guess != 0 {
			t.Errorf("without %+v, the reported start is %d, want 0", alsoLost, guess)
		}
	}
}

func TestADeletionOutlastsTheLossOfAnyOneMark(t *testing.T) {
	for _, lost := range []mark{anchor, {suffix: startSuffix, offset: 15}, {suffix: floorSuffix, offset: 15}} {
		store, l := NewMemory(), (&local{}).grow(1, 41)
		l.start = 10
		p := load(t, open(t, store), l)
		upload(t, p, l.segment(10, 40, 1))
		must(t, p.AdvanceStart(t.Context(), 15, 1))
		if len(store.take(lost.offset, lost.suffix)) != 1 {
			t.Errorf("the store lacks %+v", lost)
		}
		l.start, l.leader = 40, 2
		wantRow(t, load(t, open(t, store), l), "15 40 []")
	}
}

// shortOnce is a store whose first listing lacks some objects.
type shortOnce struct {
	*Memory
	hidden map[string]memoryObject
}

func (s shortOnce) List(ctx context.Context, prefix string, each func(Object) error) error {
	defer maps.Copy(s.objects, s.hidden)
	return s.Memory.List(ctx, prefix, each)
}

func TestAListingWithOnlyTheAnchorIsRepeated(t *testing.T) {
	l, store := deletedBelow15(t)
	for _, l.start = range []int64{0, 40} {
		short := shortOnce{store, store.take(15, startSuffix, floorSuffix)}
		wantRow(t, load(t, open(t, short), l), "15 40 []")
	}
}

func TestTheAnchorAloneMakesNoHole(t *testing.T) {
	l, store := deletedBelow15(t)
	store.take(15, startSuffix, floorSuffix)
	wantRow(t, load(t, open(t, store), l), "10 40 []")
}

type refusesDeletions struct{ Store }

func (refusesDeletions) Delete(context.Context, ...string) error { return io.ErrUnexpectedEOF }

func TestACopyDoesNotWaitForTheDeletionOfAnEarlierFloor(t *testing.T) {
	l, store := deletedBelow15(t)
	p := load(t, open(t, refusesDeletions{store}), l.grow(2, 51))
	upload(t, p, l.segment(40, 50, 2))
	wantRow(t, p, "15 50 []")
}
