package state

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func checkpointOf(t testing.TB, generation uint64) Record {
	r, err := (&Checkpoint{View: "v", Shards: 1, Generation: generation}).Record()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func entry(generation uint64, key, value string) Record {
	if value == "" {
		return Entry(generation, []byte(key), nil)
	}
	return Entry(generation, []byte(key), []byte(value))
}

func imageOf(t *testing.T, records ...Record) *Image {
	im := NewImage()
	for _, r := range records {
		if err := im.Add(r); err != nil {
			t.Fatal(err)
		}
	}
	return im
}

func entriesOf(im *Image) (text string) {
	for key, value := range im.All() {
		text += fmt.Sprintf("%s=%s ", key, value)
	}
	return text
}

func TestTheBytesOfAnEntry(t *testing.T) {
	if r := entry(300, "k", "v"); string(r.Key) != "\xffmrve\xac\x02k" || string(r.Value) != "\x01v" || !IsKey(r.Key) {
		t.Errorf("got %q", r)
	}
}

func TestOnlyTheEntriesOfTheLastCheckpointCount(t *testing.T) {
	records := []Record{entry(1, "a", "0"), entry(2, "a", "1"), entry(2, "b", "2"), entry(2, "c", "3"), checkpointOf(t, 1), entry(2, "c", ""),
		checkpointOf(t, 2), entry(2, "a", "9"), entry(2, "b", ""), entry(2, "d", "9"), entry(5, "a", "9")}
	im := imageOf(t, records...)
	if got := entriesOf(im); got != "a=1 b=2 " || im.NextGeneration() != 6 {
		t.Errorf("got %s, and the generation %d", got, im.NextGeneration())
	}
	records = append(append(append(records, im.Undo()...), im.Obsolete(2)...), checkpointOf(t, 2))
	if im = imageOf(t, records...); entriesOf(im) != "a=1 b=2 " || len(im.settled) != 2 {
		t.Errorf("after the repair: %s of %d", entriesOf(im), len(im.settled))
	}
}

func TestForeignRecordsAreRefused(t *testing.T) {
	for _, r := range []Record{{}, {[]byte("k"), []byte("v")}, {[]byte(magic), nil}, {[]byte(magic + "x"), []byte{1}}, {[]byte(magic + "e"), []byte{1}}} {
		if err := NewImage().Add(r); !errors.Is(err, ErrForeign) {
			t.Errorf("%q: %v", r, err)
		}
	}
}

func FuzzImage(f *testing.F) {
	for _, r := range []Record{checkpointOf(f, 1), entry(1, "a", "1")} {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		im := NewImage()
		if im.Add(Record{key, value}) == nil {
			im.Undo()
			_ = im.Add(checkpointOf(t, 1))
			entriesOf(im)
			im.Obsolete(1)
		}
	})
}

func TestNoRecordIsNewerThanItsMark(t *testing.T) {
	random := rand.New(rand.NewPCG(uint64(testrun.Seed(t)), 0))
	var marks Times
	var highest []int64 // by offset
	for offset := range int64(3000) {
		at := offset*markEvery/10 - random.Int64N(3*markEvery)
		marks.Add(offset, at)
		if offset > 0 {
			at = max(at, highest[offset-1])
		}
		highest = append(highest, at)
	}
	marks.Trim(500)
	for start := int64(500); start <= 3000; start++ {
		if got := marks.Before(start); got < highest[start-1] || start > 2900 && got > highest[start-1]+4*markEvery {
			t.Fatalf("before %d: got %d, and the highest time is %d", start, got, highest[start-1])
		}
	}
	if len(marks) > maxMarks || marks.Before(3001) != math.MaxInt64 {
		t.Errorf("got %v", marks)
	}
}
