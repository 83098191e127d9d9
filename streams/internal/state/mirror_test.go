package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestMirrorTwins gives the same random work to a store of windows in memory, which has no mirrors, and to one in pebble. Time passes,
// so segments expire. Commits, rollbacks, clearing and restarts come between.
func TestMirrorTwins(t *testing.T) {
	defer func(before int64) { mirrorBytes = before }(mirrorBytes)
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for seed, bound := range []int64{1 << 20, 6000} { // the second one drops mirrors
		mirrorBytes = bound
		dice, dir := rand.New(rand.NewPCG(uint64(seed), 1)), t.TempDir()
		disk, err := OpenPebble(dir)
		check(err)
		dbs, stores := [2]DB{NewMemory(), disk.Task()}, [2]*Windows{}
		open := func() {
			for i, db := range dbs {
				stores[i], err = OpenWindows(db, "w", 0, 150_000, func(_, _ []byte, _ int64) error { return nil })
				check(err)
			}
		}
		open()
		keys := []string{"", "a", "a\x00", "ab", "b"}
		now, mirrored := int64(200_000), 0
		for step := range 6000 {
			now += 1000 * dice.Int64N(2)
			key, what := []byte(keys[dice.IntN(len(keys))]), dice.IntN(1000)
			start, value := now-10_000*dice.Int64N(dice.Int64N(18)+1), []byte(fmt.Sprint(step, "........")[:dice.IntN(9)])
			for i, s := range stores {
				switch grid := start / 10_000 * 10_000; {
				case what < 400:
					check(s.Add(key, start, value))
				case what < 750:
					check(s.Put(key, grid, 0, value, now))
				case what < 850:
					check(s.Put(key, grid, 0, nil, now))
				case what < 880:
					check(s.Skip(key, start))
				case what < 994:
					check(dbs[i].Commit())
				case what < 997:
					check(dbs[i].Rollback())
				case what == 997:
					check(s.Clear())
				}
			}
			if step%2500 == 2499 {
				check(dbs[0].Rollback(), dbs[1].Close(), disk.Close())
				disk, err = OpenPebble(dir)
				check(err)
				dbs[1] = disk.Task()
				open()
			} else if what >= 994 && what != 997 {
				open()
			}
			key, from := []byte(keys[dice.IntN(len(keys))]), now-1000*dice.Int64N(170)
			to := from + 1000*dice.Int64N(60)
			want, err := stores[0].Fetch(key, from, to)
			got, err2 := stores[1].Fetch(key, from, to)
			check(err, err2)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d, step %d: %q in [%d, %d] has\n%v\nwant\n%v", seed, step, key, from, to, got, want)
			}
			taken := int64(0)
			for _, m := range stores[1].mirrors {
				if m.whole() {
					taken += int64(cap(m.bytes) + 40*(cap(m.windows)-1))
					mirrored++
				}
			}
			if used := disk.mirrored.Load(); taken > used || used > bound || len(stores[1].mirrors) > 4 {
				t.Fatalf("seed %d, step %d: %d mirrors take %d bytes and count %d; the bound is %d", seed, step, len(stores[1].mirrors), taken, used, bound)
			}
		}
		check(dbs[1].Close(), disk.Close())
		if left := disk.mirrored.Load(); left != 0 || mirrored < 1000 {
			t.Errorf("seed %d: %d bytes count after the end, and the steps saw %d mirrors", seed, left, mirrored)
		}
	}
}

// TestMirrorOfAFrequentKey: a read or write behind many later windows of its key goes to pebble.
func TestMirrorOfAFrequentKey(t *testing.T) {
	disk, err := OpenPebble(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	db, key := disk.Task(), []byte("k")
	defer db.Close()
	w, err := OpenWindows(db, "w", 0, 60_000, func(_, _ []byte, _ int64) error { return nil })
	for start := range int64(2 * mirrorSteps) {
		err = errors.Join(err, w.Add(key, start, key))
	}
	before, err2 := w.Fetch(key, 0, 2)
	whole := w.mirrors[0].whole()
	err3 := w.Add(key, 1, key)
	after, err4 := w.Fetch(key, 0, 2)
	if err := errors.Join(err, err2, err3, err4); err != nil || len(before) != 3 || len(after) != 4 || !whole || w.mirrors[0].whole() {
		t.Errorf("found %v, then %v; the mirror was whole: %v, then %v; %v", before, after, whole, w.mirrors[0].whole(), err)
	}
}
