package replication

import "testing"

// logUpTo is a log of epoch 3 from offset 0 to end.
type logUpTo struct {
	LogBounds
	end int64
}

func (logUpTo) StartOffset() int64 { return 0 }
func (logUpTo) LastEpoch() int32   { return 3 }
func (l logUpTo) EndOffset() int64 { return l.end }

func TestABasisRemembersWhereItsLogLastHadEveryKey(t *testing.T) {
	got := CompactionBasis{Epoch: 1, Offset: 5}.MergedWith(logUpTo{end: 8}, CompactionBasis{Epoch: 2, Offset: 20})
	if want := (CompactionBasis{Epoch: 2, Offset: 20, CompleteEnd: 8}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestTheBasisOfALeaderEndsWithinItsLog(t *testing.T) {
	b := CompactionBasis{Epoch: 1, Offset: 20, Clean: 15, Purged: 5}
	for end, want := range map[int64]CompactionBasis{30: b, 10: {Epoch: 3, Offset: 10, Clean: 10, Purged: 5}} {
		if got := b.ClampedTo(logUpTo{end: end}); got != want {
			t.Errorf("a log up to %d: got %+v, want %+v", end, got, want)
		}
	}
}
