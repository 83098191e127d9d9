package replication

import "testing"

// oneEpoch is a log with ten records of epoch 0.
type oneEpoch struct{}

func (oneEpoch) StartOffset() int64                            { return 0 }
func (oneEpoch) EndOffset() int64                              { return 10 }
func (oneEpoch) LastEpoch() int32                              { return 0 }
func (oneEpoch) EndOffsetForEpoch(int32) (int32, int64, error) { return 0, 10, nil }

func TestOnlyARealDivergenceCountsAsALoss(t *testing.T) {
	for want, c := range map[TruncationCause]LogComparison{
		Incomparable: {Epoch: 2, Unelectable: true, InGap: true, End: EpochEnd{0, 10}},
		LostBasis:    {Epoch: 2, Unelectable: true, End: EpochEnd{0, 0}},
	} {
		f := Follower{Log: oneEpoch{}, Epoch: 2, Basis: CompactionBasis{Offset: 8}}
		a := FetchResponse{Offset: 10}
		a.Diverging, _ = c.Diverges(f.NextRequest())
		if c.OnlyInGap(f.NextRequest()) {
			a.Hint = CannotCompare
		}
		if do := f.HandleResponse(&a); do != restart(0, want) || do.Cause.IsPrecaution() != c.InGap {
			t.Errorf("%+v: %+v; want a restart because %v", c, do, want)
		}
	}
}
