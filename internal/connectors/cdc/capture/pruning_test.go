package capture

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// exclusiveBench has an exclusive sink whose table was empty, and has two extra rows. It counts the deletions.
func exclusiveBench(t *testing.T) (b *breakBench, pruned *int) {
	b, pruned = newBreakBench(t), new(int)
	b.sink.Deletes, b.sink.Truncates, b.sink.Exclusive = true, true, true
	b.compared = Comparison{Extra: 2, Baseline: Baseline{Writer: b.mark(completeness.NewCheck("t")).Writer, Recorded: time.Now().UnixMilli()},
		Remain: func(context.Context) (bool, error) { return true, nil },
		Prune: func(context.Context) (int, error) {
			*pruned++
			return 2, nil
		}}
	return b, pruned
}

// shareWithAFormerTable routes a second table to the topic, and then stops capturing it.
func (b *breakBench) shareWithAFormerTable() {
	b.Attach(&b.at, func(table string) (string, string) { return table, "t" })
	b.Track(slices.Values([]string{"former"}))
	b.commit()
	b.restart()
}

func TestASnapshotKeepsTheRowsOfATableThatIsNoLongerCaptured(t *testing.T) {
	b, reader := newBreakBench(t), completeness.NewCheck("t")
	row := b.mark(reader)
	b.shareWithAFormerTable()
	b.Note("t", Break{Kinds: completeness.Truncated})
	b.snapshot()
	if reader.Learn(b.announced); reader.Fate(row, 0) != completeness.Kept || reader.Problems(nil) == nil {
		t.Errorf("the fate is %d, and the problems are %q", reader.Fate(row, 0), reader.Problems(nil))
	}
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
		"a row filter": {func(b *breakBench) {
			b.SetPartial("t", true)
			b.compared.Baseline.Since = b.now()
		}, false},
		"a time in which the database has withheld deletions": {func(b *breakBench) {
			b.SetPartial("t", true)
			b.commit()
			b.restart()
			b.SetPartial("t", false)
		}, false},
		"a restart with another batch size": {func(b *breakBench) {
			b.config = b.config.With("max.batch.size", "10")
			b.restart()
		}, true},
		"a time with another transform": {func(b *breakBench) {
			former := b.config
			b.config = former.With("transforms", "dropDeletions")
			b.restart()
			b.commit()
			b.config = former
			b.restart()
		}, false},
		"the table of a predecessor": {func(b *breakBench) {
			b.ctx = connect.WithFactStore(b.Context(), &connecttest.Facts{})
			b.restart()
			b.snapshot()
			b.compared.Baseline.Recorded = b.now() // a new sink has begun with the predecessor's records
		}, false},
		"a baseline from before the source's facts": {func(b *breakBench) { b.compared.Baseline.Recorded = b.byName["t"].fact.Created - 1 }, false},
		"another table that the topic has had":      {(*breakBench).shareWithAFormerTable, false},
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
