package finding

import (
	"slices"
	"testing"
)

func TestNumbersInSubjectsAreSortedByValue(t *testing.T) {
	want := []string{"topic/9", "topic/1a", "topic/a", "topic/a/partition/2", "topic/a/partition/10", "topic/b/partition/1"}
	got := slices.Sorted(slices.Values(want))
	if slices.SortFunc(got, compareSubjects); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
