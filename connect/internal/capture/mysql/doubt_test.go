package mysql

import (
	"strings"
	"testing"
)

// findingsAfterARestart returns those of the doubts.
func (b *bench) findingsAfterARestart() (all string) {
	for _, d := range newBench(b.config, b.source, b.offset()).Doubts {
		all += d.finding()
	}
	return all
}

func TestAStoppedCopyLeavesADoubtThatOnlyAWholeCopyEnds(t *testing.T) {
	b := benchOf("INCIDENT", "snapshot.mode=when_needed")
	b.expect(t, "copy t, copy u")
	planned := b.Snapshot
	b.Incremental = []job{{Table: planned[0].Table, After: []string{"5"}}}
	b.Snapshot = planned[1:]
	b.doubtStopped(append(planned, job{Table: relation{"shop", "v"}, Query: "q"}))
	b.expect(t, "copy u, doubt t")
	if got := b.findingsAfterARestart(); !strings.Contains(got, "shop.t was stopped") || b.Incremental[0].After != nil {
		t.Errorf("findings: %q, jobs: %v", got, b.Incremental)
	}
}

func TestTheDoubtsOfStoppedCopiesFitIntoTheOffset(t *testing.T) {
	b := benchOf("INCIDENT", "snapshot.mode=when_needed")
	b.expect(t, "copy t, copy u")
	planned, before := b.Snapshot, b.offset().JSON()
	b.Snapshot = nil
	b.doubtStopped(planned)
	if after := b.offset().JSON(); len(after) > len(before) {
		t.Errorf("%s has grown to %s", before, after)
	}
}
