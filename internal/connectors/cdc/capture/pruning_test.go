package capture

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace-io/millrace/internal/values/completeness"
)

// exclusiveBench has an exclusive sink whose table was empty, and has two extra rows. It counts the deletions.
func exclusiveBench(t *testing.T) (b *breakBench, pruned *int) {
	b, pruned = newBreakBench(t), new(int)
	b.sink.Deletes, b.sink.Truncates, b.sink.Exclusive = true, true, true
	b.compared = Comparison{Extra: 2, Baseline: Baseline{Writer: b.mark(completeness.NewCheck("t")).Writer},
		Remain: func(context.Context) (bool, error) { return true, nil },
		Prune: func(context.Context) (int, error) {
			*pruned++
			return 2, nil
		}}
	return b, pruned
}

func TestWhenTheSourceDeletesTheExtraRowsOfASink(t *testing.T) {
	note := func(b *breakBench, kinds completeness.Kinds) { b.Note("t", Break{Kinds: kinds}) }
	for name, c := range map[string]struct {
		before func(*breakBench)
		prunes bool
	}{
		"a table that was empty":    {func(*breakBench) {}, true},
		"an applied truncation":     {func(b *breakBench) { note(b, completeness.Truncated) }, true},
		"without tables.exclusive":  {func(b *breakBench) { b.sink.Exclusive = false }, false},
		"a table of an old release": {func(b *breakBench) { b.compared.Baseline = Baseline{} }, false},
		"rows of another source":    {func(b *breakBench) { b.compared.Baseline.Writer = "o.s.c" }, false},
		"a dropped partition":       {func(b *breakBench) { note(b, completeness.Dropped) }, false},
		"equal after a dropped partition": {func(b *breakBench) {
			note(b, completeness.Dropped)
			b.compared.Baseline.Since = b.now()
		}, true},
		"an ignored truncation": {func(b *breakBench) {
			b.sink.Truncates = false
			note(b, completeness.Truncated)
		}, false},
		"a time without breaks": {func(b *breakBench) {
			former := b.config
			b.config = former.With("schema.change.handling.mode", "ignore")
			b.restart()
			b.commit()
			b.config = former
			b.restart()
		}, false},
		"a deletion that fails": {func(b *breakBench) {
			b.compared.Prune = func(context.Context) (int, error) { return 0, errors.New("a foreign key") }
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b, pruned := exclusiveBench(t)
			c.before(b)
			note(b, completeness.Removed)
			want, wantPruned := PausedForRows, 0
			if c.prunes {
				want, wantPruned = "", 1
			}
			b.is("at first", b.react(), want)
			b.is("at the next look", b.react(), want)
			if *pruned != wantPruned {
				t.Errorf("it has deleted %d times", *pruned)
			}
		})
	}
}

func TestADeletionWaitsUntilADroppedPartitionWouldBeKnown(t *testing.T) {
	for _, drops := range []bool{false, true} {
		b, pruned := exclusiveBench(t)
		b.Listed([]string{"t"})
		b.Note("t", Break{Kinds: completeness.Removed})
		b.react()
		b.Listed([]string{"t"})
		if b.react(); *pruned > 0 {
			t.Error("it has deleted after a listing that may precede the comparison")
		}
		if drops {
			b.Note("t", Break{Kinds: completeness.Dropped})
		}
		b.Listed([]string{"t"})
		if got := b.react(); (got == PausedForRows) != drops || (*pruned == 0) != drops {
			t.Errorf("a partition is dropped: %t. The source has done %q, and has deleted %d times", drops, got, *pruned)
		}
	}
}
