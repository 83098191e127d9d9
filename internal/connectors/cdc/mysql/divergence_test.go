package mysql

import (
	"strings"
	"testing"
)

// findingsAfterARestart returns those of the divergences.
func (b *bench) findingsAfterARestart() (all string) {
	for _, d := range newBench(b.config, b.source, b.offset()).Divergences {
		all += d.Finding("c", d.Table.String())
	}
	return all
}

func TestAStoppedCopyLeavesADivergenceThatOnlyAWholeCopyEnds(t *testing.T) {
	b := benchOf("INCIDENT", "snapshot.mode=when_needed")
	b.expect(t, "copy t, copy u")
	planned := b.Snapshot
	b.Snapshot = planned[1:]
	b.markStoppedSnapshots(append(planned, job{Table: relation{"shop", "v"}, Query: "q"}))
	b.expect(t, "copy u, divergence t")
	if got := b.findingsAfterARestart(); !strings.Contains(got, "shop.t was stopped") {
		t.Errorf("findings: %q", got)
	}
}

func TestACopyGoesOnAfterADivergenceAndOnlyALaterOneEndsThat(t *testing.T) {
	b, r := benchOf("ALTER TABLE t DROP PARTITION p"), shop("t")[0]
	b.Snapshot = []job{{Table: r, After: []string{"5"}, Rows: 5}, {Table: r}}
	b.expect(t, "copy t, copy t, divergence t")
	write := func(last bool) {
		b = newBench(b.config, b.source, b.offset())
		c := &chunk{rowBatch: rowBatch{last: last}, definition: sure(b.definition(r, nil)), passed: b.currentWindow(b.at).job.Rows}
		c.add(eventOf("t - 6=6", "").After)
		sure(b.merge(c))
	}
	write(true)
	b.expect(t, "r 6=6, copy t, divergence t")
	write(false)
	write(true)
	b.expect(t, "r 6=6")
}

func TestTheDivergencesOfStoppedCopiesFitIntoTheOffset(t *testing.T) {
	b := benchOf("INCIDENT", "snapshot.mode=when_needed")
	b.expect(t, "copy t, copy u")
	planned, before := b.Snapshot, b.offset().JSON()
	b.Snapshot = nil
	b.markStoppedSnapshots(planned)
	if after := b.offset().JSON(); len(after) > len(before) {
		t.Errorf("%s has grown to %s", before, after)
	}
}
