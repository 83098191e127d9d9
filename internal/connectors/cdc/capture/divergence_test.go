package capture

import "testing"

func TestASnapshotAfterAMaskedKeyLeavesTheDeletionsOpen(t *testing.T) {
	s := Snapshots[int]{Divergences: []Divergence[int]{{Table: 1, Cause: MaskedKey}, {Table: 2, Cause: AlteredRows}}} // as 0.10.0 stores them
	for range 2 {
		for _, table := range []int{1, 2} {
			s.CopyBegun(table, 0)
			s.CopyEnded(Job[int]{Table: table})
		}
		if len(s.Divergences) != 1 || !s.HasDivergence(1, RemovedRows) {
			t.Fatalf("the divergences are %+v, want only the removed rows of table 1", s.Divergences)
		}
	}
}
