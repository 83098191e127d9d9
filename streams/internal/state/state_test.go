package state

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// TestTwins gives the same random work to the DB in memory and to pebble, with commits, rollbacks and a restart.
func TestTwins(t *testing.T) {
	defer func(before int) { recentBytes = before }(recentBytes)
	recentBytes = 1000 // of a few keys
	dir := t.TempDir()
	disk, err := OpenPebble(dir)
	if err != nil {
		t.Fatal(err)
	}
	memory, task := DB(NewMemory()), disk.Task()
	random := rand.New(rand.NewPCG(1, 2))
	key := func() []byte { return fmt.Appendf(nil, "%02d", random.IntN(40)) }
	dump := func(db DB) string {
		text := ""
		if err := db.Scan([]byte("05"), []byte("35"), func(k, v []byte) bool { text += fmt.Sprintf("%s=%s ", k, v); return true }); err != nil {
			t.Fatal(err)
		}
		return text
	}
	for i := range 3000 {
		a, b := key(), key()
		what := random.IntN(20)
		for _, db := range []DB{memory, task} {
			var err error
			switch {
			case what < 12:
				err = db.Set(a, fmt.Append(nil, i))
			case what < 16:
				err = db.Delete(a)
			case what == 16 && string(a) < string(b):
				err = db.DeleteRange(a, b)
			case what == 17:
				err = db.Commit()
			case what == 18:
				err = db.Rollback()
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for range random.IntN(3) {
			k := key()
			x, found, err := memory.Get(k)
			y, found2, err2 := task.Get(k)
			if string(x) != string(y) || found != found2 || err != nil || err2 != nil {
				t.Fatalf("after step %d memory has %s=%s (%v, %v) and pebble %s (%v, %v)", i, k, x, found, err, y, found2, err2)
			}
			if len(y) > 0 {
				y[0] = 'x' // what pebble returns is the caller's
			}
		}
		if what == 19 { // otherwise several changes meet before a scan
			if x, y := dump(memory), dump(task); x != y {
				t.Fatalf("after step %d memory has\n%s\nand pebble\n%s", i, x, y)
			}
		}
		if i%1000 == 999 { // what is not committed is gone after a restart
			if err := memory.Rollback(); err != nil {
				t.Fatal(err)
			}
			task.Close()
			if err := disk.Close(); err != nil {
				t.Fatal(err)
			}
			if disk, err = OpenPebble(dir); err != nil {
				t.Fatal(err)
			}
			task = disk.Task()
		}
	}
	task.Close()
	disk.Close()
}

// TestRecentKeysAreFew: what a task remembers is bounded, whatever becomes of the values of keys that it knows.
func TestRecentKeysAreFew(t *testing.T) {
	const keys, size = 100, 100 << 10
	disk, err := OpenPebble(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	for what, change := range map[string]func(db DB, key []byte) error{
		"grow":        func(db DB, key []byte) error { return db.Set(key, make([]byte, size)) },
		"are deleted": func(db DB, key []byte) error { return errors.Join(db.Set(key, make([]byte, size)), db.Delete(key)) },
	} {
		task := disk.Task().(*pebbleTask)
		for round := range 3 {
			for i := range keys {
				key := fmt.Append(nil, what, i)
				if _, _, err := task.Get(key); err != nil {
					t.Fatal(err)
				}
				if round == 0 { // all are known before the first has a value
					continue
				}
				if err := change(task, key); err != nil {
					t.Fatal(err)
				}
			}
			if err := task.Commit(); err != nil {
				t.Fatal(err)
			}
		}
		held := map[*recent]int{}
		for _, known := range []map[string]*recent{task.recent, task.earlier} {
			for _, r := range known {
				held[r] = cap(r.value)
			}
		}
		total := 0
		for _, n := range held {
			total += n
		}
		if limit := 2*recentBytes + 4*size; total > limit {
			t.Errorf("values that %s take %d bytes, more than %d", what, total, limit)
		}
		task.Close()
	}
}

// TestKeysThatBeginAlike: a key that continues another's bytes is not found in its place.
func TestKeysThatBeginAlike(t *testing.T) {
	none := func(_, _ []byte, _ int64) error { return nil }
	w, _ := OpenWindows(NewMemory(), "w", 0, 1<<40, none)
	s, _ := OpenSessions(NewMemory(), "s", 0, 1<<40, none)
	long := "a" + string(make([]byte, 20))
	for _, key := range []string{"a", long, "ab"} {
		if err := w.Put([]byte(key), 5, 0, []byte(key), 5); err != nil {
			t.Fatal(err)
		}
		if err := s.Put([]byte(key), 5, 6, []byte(key), 6); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"a", long, "ab"} {
		windows, err := w.Fetch([]byte(key), 0, 10)
		sessions, err2 := s.Find([]byte(key), 0, 10)
		if err != nil || err2 != nil || len(windows) != 1 || len(sessions) != 1 || string(windows[0].Value) != key || string(sessions[0].Key) != key {
			t.Errorf("%q: %v %v", key, windows, sessions)
		}
	}
}

// TestWindowsOpenAgain: what a store of windows keeps depends on the last start, not on the time of a record, also after it is
// opened again.
func TestWindowsOpenAgain(t *testing.T) {
	none := func(_, _ []byte, _ int64) error { return nil }
	db, key := NewMemory(), []byte("k")
	for _, step := range []struct {
		start, time int64
		want        string
	}{{10, 10, "10"}, {20, 500, "10 20"}, {30, 600, "10 20 30"}, {109, 600, "10 20 30 109"}, {110, 600, "20 30 109 110"}, {700, 700, "700"}, {650, 900, "650 700"}} {
		w, err := OpenWindows(db, "w", 0, 100, none)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Put(key, step.start, 0, key, step.time); err != nil {
			t.Fatal(err)
		}
		if w, err = OpenWindows(db, "w", 0, 100, none); err != nil {
			t.Fatal(err)
		}
		found, err := w.Fetch(key, 0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, e := range found {
			got += fmt.Sprint(" ", e.Start)
		}
		if got != " "+step.want || w.Time() != step.time {
			t.Errorf("after a window from %d at %d there are%s, want %s", step.start, step.time, got, step.want)
		}
	}
}

// TestWindowsAfterClear: a store that was restored anew does not use a sequence number again, which would replace a record of a join.
func TestWindowsAfterClear(t *testing.T) {
	var logged []byte
	log := func(key, _ []byte, _ int64) error { logged = key; return nil }
	db, key := NewMemory(), []byte("k")
	w, err := OpenWindows(db, "w", 0, 100, log)
	err = errors.Join(err, w.Add(key, 1, key), w.Clear(), w.Restore(logged, key, 1))
	w, err2 := OpenWindows(db, "w", 0, 100, log)
	err = errors.Join(err, err2, w.Add(key, 1, key))
	if found, err2 := w.Fetch(key, 1, 1); len(found) != 2 || err != nil || err2 != nil {
		t.Errorf("found %v; %v, %v", found, err, err2)
	}
}

// TestSequenceNumbersWrap: after 2^31 records of a join, those with one key and time still stay apart, also after a restart or a restore.
func TestSequenceNumbersWrap(t *testing.T) {
	var logged [][]byte
	log := func(key, _ []byte, _ int64) error { logged = append(logged, key); return nil }
	db, key := NewMemory(), []byte("k")
	w, err := OpenWindows(db, "w", 0, 100, log)
	err = errors.Join(err, w.Put(key, 1, math.MaxInt32-1, key, 1), w.Add(key, 1, key), w.Add(key, 1, key), w.Add(key, 1, key))
	restored := NewMemory()
	w, err2 := OpenWindows(restored, "w", 0, 100, log)
	for _, changed := range logged {
		err = errors.Join(err, w.Restore(changed, key, 1))
	}
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	for _, db := range []DB{db, restored} {
		w, err := OpenWindows(db, "w", 0, 100, log)
		err = errors.Join(err, w.Add(key, 1, key))
		if found, err2 := w.Fetch(key, 1, 1); len(found) != 5 || err != nil || err2 != nil {
			t.Errorf("found %d of 5 records; %v, %v", len(found), err, err2)
		}
	}
}
