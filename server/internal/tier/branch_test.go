package tier

import (
	"bytes"
	"slices"
	"testing"
)

// grow appends batches of one record in an epoch, up to an offset.
func (l *local) grow(epoch int32, end int64) *local {
	for l.end() < end {
		l.append(epoch, 1, 1000, []byte{byte(epoch)})
	}
	return l
}

// A leader without a log continues the branch of the last leader that has copied, also if a dropped branch is longer.
func TestAnEmptyLogContinuesTheLatestBranch(t *testing.T) {
	dropped := (&local{}).grow(1, 40)
	for name, c := range map[string]struct {
		latest      *local
		copied, end int64
	}{
		"within a dropped segment":     {(&local{}).grow(1, 15).grow(2, 25), 25, 25},
		"between two dropped segments": {(&local{}).grow(1, 15).grow(2, 30), 30, 30},
		"beyond the dropped branch":    {(&local{}).grow(1, 15).grow(2, 45), 45, 45},
		"on the same branch":           {dropped, 25, 40},
	} {
		store := NewMemory()
		p := load(t, open(t, store), dropped)
		for base := int64(0); base < 40; base += 10 {
			upload(t, p, dropped.segment(base, base+10, 1))
		}
		upload(t, load(t, open(t, store), c.latest), c.latest.segment(10, c.copied, 2))
		p = load(t, open(t, store), &local{})
		if p.End() != c.end || !bytes.Equal(readAll(t, p, 0, 1<<20), c.latest.bytes(0, c.end)) {
			t.Errorf("the latest copy ends %s: the store has %d records, want the %d of the latest leader", name, p.End(), c.end)
		}
	}
}

// An unclean election cuts the log below a start in the store. That start does not delete the records that reuse its offsets.
func TestAStartOfADroppedBranchHidesNoRecord(t *testing.T) {
	for name, c := range map[string]struct {
		end     int64 // of the new leader's log when the store answers
		deletes int   // how many deletions fail
	}{
		"at once":                {10, 0},
		"after failed deletions": {10, 2},
		"after an outage":        {50, 0},
	} {
		store, dropped := NewMemory(), (&local{}).grow(1, 40)
		p := load(t, open(t, store), dropped)
		upload(t, p, dropped.segment(0, 40, 1))
		if err := p.AdvanceStart(t.Context(), 30, 1); err != nil {
			t.Fatal(err)
		}
		l := (&local{}).grow(1, 10).grow(2, c.end)
		p = load(t, open(t, &Fail{store, func(op, _ string) error {
			if op == "delete" && c.deletes > 0 {
				c.deletes--
				return errStore
			}
			return nil
		}}), l)
		l.grow(2, 50)
		for range c.deletes + 1 {
			p.Upload(t.Context(), l.segment(0, 45, 2)) // the last one succeeds
		}
		l.start, l.leader = 45, 3
		if p = load(t, open(t, store), l); p.Start() != 0 || p.End() != 45 {
			t.Errorf("%s: the next leader finds %d to %d, want 0 to 45", name, p.Start(), p.End())
		}
	}
}

// A leader whose local log lags behind a deletion on its own branch keeps the start.
func TestAStartAboveTheLocalStartApplies(t *testing.T) {
	store, l := NewMemory(), (&local{}).grow(1, 40)
	p := load(t, open(t, store), l)
	upload(t, p, l.segment(0, 40, 1))
	if err := p.AdvanceStart(t.Context(), 30, 1); err != nil {
		t.Fatal(err)
	}
	if p = load(t, open(t, store), l); p.Start() != 30 {
		t.Errorf("the store begins at %d, want 30", p.Start())
	}
}

// Retention writes the start 1,000, and an unclean leader continues at 600. The start stays in the store, or arrives only after that
// leader has copied its records. Its successor applies the start to none of them, and the dropped branch keeps it.
func TestALastingStartDeletesNoLaterBranch(t *testing.T) {
	for _, late := range []bool{false, true} {
		dropped := (&local{}).grow(1, 1101)
		store := tiered(t, dropped, 1100)
		former := load(t, open(t, store), dropped)
		if !late {
			must(t, former.AdvanceStart(t.Context(), 1000, 1))
		}
		l := (&local{start: 500}).growFrom(dropped, 600).grow(2, 1201)
		p := load(t, open(t, store), l)
		upload(t, p, l.segment(500, 1200, 2))
		if late {
			must(t, former.AdvanceStart(t.Context(), 1000, 1))
		} else if found := store.take(1000, startSuffix); len(found) > 0 {
			t.Error("an earlier release would apply the dropped start")
		}
		l.start, l.leader = 1200, 3
		p = load(t, open(t, store), l)
		keepAll(t, p)
		if p.Start() > 600 || len(p.Holes()) > 0 || !bytes.Equal(readAll(t, p, 600, 1<<20), l.bytes(600, 1200)) {
			t.Errorf("late=%t: the successor has %d to %d, with the holes %v", late, p.Start(), p.End(), p.Holes())
		}
		dropped.leader = 4
		wantRow(t, load(t, open(t, store), dropped), "1000 1100 []")
	}
}

// growFrom takes the batches of another log, up to an offset.
func (l *local) growFrom(other *local, end int64) *local {
	l.batches = slices.Clone(other.batches[:end])
	return l
}

// Both branches end at offset 40, and the replica of the first returns without a record on its disk.
func TestAReturningLeaderAndItsFollowersReadTheirOwnBranch(t *testing.T) {
	first := (&local{}).grow(1, 40)
	store := tiered(t, first, 40)
	second := (&local{}).growFrom(first, 10).grow(2, 40)
	p := load(t, open(t, store), second)
	upload(t, p, second.segment(10, 25, 2))
	upload(t, p, second.segment(25, 40, 2))
	must(t, p.AdvanceStart(t.Context(), 25, 2))
	keepAll(t, p)

	first.leader = 3
	if p = load(t, open(t, store), first); p.Start() != 25 || !bytes.Equal(readAll(t, p, 25, 1<<20), first.bytes(25, 40)) {
		t.Errorf("the leader that has returned begins at %d, or reads the other branch", p.Start())
	}
	follower := (&local{start: 40, began: 40, leader: 4}).growFrom(first, 40).grow(3, 41)
	if p = load(t, open(t, store), follower); p.Start() != 25 || !bytes.Equal(readAll(t, p, 25, 1<<20), first.bytes(25, 40)) {
		t.Errorf("its follower, which knows no earlier epoch, begins at %d, or reads the other branch", p.Start())
	}
}

// An unclean leader renames a start, and its deletion of the old name arrives after the dropped branch has returned.
func TestALateRenamingCostsAReturningBranchNotItsStart(t *testing.T) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	must(t, load(t, open(t, store), l).AdvanceStart(t.Context(), 25, 1))
	keepAll(t, load(t, open(t, store), (&local{start: 5}).growFrom(l, 10).grow(2, 11)))
	l.leader = 3
	keepAll(t, load(t, open(t, store), l))
	store.take(25, startSuffix)
	wantRow(t, load(t, open(t, store), l), "25 40 []")
}

// The records below 2 were deleted before the topic was tiered. After an unclean election, only those are left of the first segment.
func TestRecordsBelowTheFirstStartStayHidden(t *testing.T) {
	store, dropped := NewMemory(), (&local{}).grow(1, 8)
	dropped.start = 2
	first := dropped.segment(0, 8, 1)
	first.Start = 2
	upload(t, load(t, open(t, store), dropped), first)
	l := (&local{start: 2}).growFrom(dropped, 5).grow(2, 9)
	upload(t, load(t, open(t, store), l), l.segment(2, 6, 2))
	wantRow(t, load(t, open(t, store), l), "2 6 []")
}

// A start is dropped, and then a replica leads that had fallen behind before it. The segments below its log were deleted on purpose.
func TestADroppedStartAppliesToAReplicaThatMissedIt(t *testing.T) {
	l := (&local{}).grow(1, 41)
	store := tiered(t, l, 40)
	must(t, load(t, open(t, store), l).AdvanceStart(t.Context(), 35, 1))
	keepAll(t, load(t, open(t, store), (&local{start: 2}).growFrom(l, 5).grow(2, 6)))
	wantRow(t, load(t, open(t, store), (&local{start: 20, leader: 3}).growFrom(l, 30)), "20 -1 []")
}

// A former leader's start arrives after its successor has copied the records below it.
func TestALateStartDeletesTheCopiesOfASuccessor(t *testing.T) {
	l, store := (&local{}).grow(1, 21), NewMemory()
	former := load(t, open(t, store), l)
	l.leader = 2
	p := load(t, open(t, store), l)
	upload(t, p, l.segment(0, 10, 2))
	upload(t, p, l.segment(10, 20, 2))
	must(t, former.AdvanceStart(t.Context(), 10, 1))
	must(t, p.Refresh(t.Context(), l.view()))
	keepAll(t, p)
	if left := store.count(logSuffix); left != 1 {
		t.Errorf("%d segments are left, want 1", left)
	}
}
