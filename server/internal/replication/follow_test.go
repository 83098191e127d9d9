package replication

import "testing"

// oneEpoch is a log whose records all have leader epoch 0.
type oneEpoch struct{ start, end int64 }

func (l oneEpoch) StartOffset() int64                     { return l.start }
func (l oneEpoch) EndOffset() int64                       { return l.end }
func (l oneEpoch) LastEpoch() int32                       { return 0 }
func (l oneEpoch) EndOffsetForEpoch(int32) (int32, int64) { return 0, l.end }

func TestAFollowerKeepsOnlyWhatItCanTrust(t *testing.T) {
	for _, c := range []struct {
		name                           string
		ownStart, start, compacted, at int64
		want                           Action
	}{
		{"the logs part after the leader's start", 0, 10, 0, 20, Action{StepTruncate, 20}},
		{"they part at the leader's start, or before", 0, 20, 0, 20, Action{StepRestart, 20}},
		{"they part before the follower's start", 30, 10, 0, 20, Action{StepRestart, 10}},
		{"they part where both begin", 20, 20, 0, 20, Action{StepTruncate, 20}},
		{"they part after the compacted part", 0, 0, 20, 20, Action{StepTruncate, 20}},
		{"they part within the compacted part", 0, 0, 21, 20, Action{StepRestart, 0}},
	} {
		a := FetchAnswer{LeaderEpoch: 1, Diverging: EpochEnd{0, c.at}, Start: c.start, CompactedTo: c.compacted}
		if got := Follow(a, oneEpoch{c.ownStart, 50}); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

// A follower knows no epochs before its start, so logs that seem to part there may part earlier. In a tiered topic it would then take
// object storage's records of its old branch for the leader's.
func TestLogsThatPartAtTheFollowersStart(t *testing.T) {
	for behind, want := range map[bool]Action{true: {StepRestart, 10}, false: {StepTruncate, 20}} {
		a := FetchAnswer{LeaderEpoch: 1, Diverging: EpochEnd{0, 20}, Start: 10, Behind: behind}
		if got := Follow(a, oneEpoch{20, 50}); got != want {
			t.Errorf("behind: %t: %+v, want %+v", behind, got, want)
		}
	}
}
