package tier

import (
	"maps"
	"testing"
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
			if starts, floors := store.count(startSuffix), store.count(floorSuffix); starts != 1 || floors != 1 {
				t.Errorf("%d starts and %d floors are left, want one of each", starts, floors)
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

func TestAStartAndItsFloorRestoreEachOther(t *testing.T) {
	for _, lost := range []string{startSuffix, floorSuffix} {
		l, store := deletedBelow15(t)
		store.take(15, lost)
		p := load(t, open(t, store), l)
		wantRow(t, p, "15 40 []")
		keepAll(t, p)
		if store.count(lost) != 1 {
			t.Errorf("the %s is not written again", lost)
		}
	}
}

// The retention of 161ef72c deletes segments and starts, and does not know floors.
func TestAFloorThatAnEarlierReleaseHasPassedMakesNoHole(t *testing.T) {
	l, store := deletedBelow15(t)
	store.take(10, logSuffix, indexSuffix)
	store.take(15, startSuffix)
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
	p := load(t, open(t, store), follower)
	upload(t, p, follower.segment(20, 30, 2))
	keepAll(t, p)
	maps.Copy(store.objects, tiered(t, l, 10).objects)
	must(t, p.Refresh(t.Context(), follower.view()))
	wantRow(t, p, "20 30 []")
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
	must(t, load(t, open(t, store), l).writeMark(t.Context(), mark{suffix: startSuffix, offset: 5, leader: 1, epoch: 1}))
	store.take(10, logSuffix, indexSuffix)
	wantRow(t, load(t, open(t, store), l), "15 40 [{15 20}]")
}

func TestAnEmptyLogContinuesAtTheFloor(t *testing.T) {
	l, store := deletedBelow15(t)
	must(t, load(t, open(t, store), l).AdvanceStart(t.Context(), 41, 1))
	store.take(41, startSuffix)
	if floor := load(t, open(t, store), &local{leader: 2}).Floor(); floor != 41 {
		t.Errorf("the floor is %d, want 41", floor)
	}
}

func TestAnEmptyFloorDeletesNothing(t *testing.T) {
	l, store := deletedBelow15(t)
	store.objects[floorKey(load(t, open(t, store), l).dir, 30, 1)] = memoryObject{}
	wantRow(t, load(t, open(t, store), l), "15 40 []")
}
