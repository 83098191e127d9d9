package capture

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestWhichEntriesSpellOutATable(t *testing.T) {
	for list, want := range map[string]bool{
		"public.a_1": true, `x, PUBLIC\.A_1`: true, `^public\.a\_1$`: true,
		"": false, "public.a_.": false, "public.a.*": false, "public.a_[1]": false, "public.(a_1|b)": false, `public.a_\d`: false,
	} {
		if got := SpellsOut(connect.Config{}.With("table.include.list", list), "public.a_1"); got != want {
			t.Errorf("%q: %t", list, got)
		}
	}
}

func TestOnlyASnapshotOfAllRowsEndsAHold(t *testing.T) {
	c := Snapshots[int]{Snapshot: []Job[int]{{Table: 1}}, Incremental: []Job[int]{{Table: 1, Filter: "true"}}}
	findings := func() string {
		return strings.Join(c.DivergenceFindings("c", func(int) string { return "s.t" }), "\n")
	}
	c.Hold(1, 7)
	c.Emptied(1)
	if got := findings(); c.Plans(1) || !strings.Contains(got, "New changes of the table are published") || !strings.Contains(got, "table.exclude.list") {
		t.Errorf("%+v has the findings %q", c, got)
	}
	c.ClearDivergences(1)
	c.Resnapshot(1)
	if jobs := c.WithoutHeld([]Job[int]{{Table: 1}, {Table: 2}}); c.Plans(1) || len(jobs) != 1 || findings() == "" {
		t.Errorf("after a dismissal: %+v, and the jobs %v", c, jobs)
	}
	c.CopyBegun(1, 7)
	c.CopyEnded(Job[int]{Table: 1})
	c.Resnapshot(1)
	if !c.Plans(1) || len(c.Divergences)+len(c.Held)+len(c.HeldNames) > 0 {
		t.Errorf("after a snapshot: %+v", c)
	}
}

func TestManyHeldTablesHideNoOtherFinding(t *testing.T) {
	var c Snapshots[int]
	for table := range 600 {
		c.Hold(table, uint32(table))
	}
	c.addWithinLimit(connect.Config{}, Divergence[int]{Table: -1, Cause: AlteredKey})
	name := func(table int) string { return fmt.Sprint("t", table) }
	if got := strings.Join(c.DivergenceFindings("c", name), "\n"); !strings.Contains(got, "The primary key of t-1") {
		t.Error(got)
	}
}

func TestHeldTablesBeyondTheDescribedOnesAreNamedAsHeld(t *testing.T) {
	var c Snapshots[int]
	for table := range 12 {
		c.Hold(table, uint32(table))
	}
	all := c.DivergenceFindings("shop", strconv.Itoa)
	if want := "Further tables are held (2): 10, 11. Their new changes are published"; len(all) != 11 || !strings.HasPrefix(all[10], want) {
		t.Errorf("got %q", all)
	}
}

func TestASilencedTableIsPublishedOnceTheUserAsksForAllRows(t *testing.T) {
	var c Snapshots[int]
	c.Hold(1, 7)
	c.Silence(1)
	c.Silence(2)
	c.ClearDivergences(1)
	c.Incremental = []Job[int]{{Table: 1, Filter: "id = 1"}}
	if !c.DropsChange(1) || c.DropsChange(2) || !strings.Contains(fmt.Sprint(c.DivergenceFindings("c", strconv.Itoa)), "rows and its changes") {
		t.Errorf("while it is held: %+v", c)
	}
	c.Incremental = []Job[int]{{Table: 1}}
	planned := c.DropsChange(1)
	c.CopyBegun(1, 7)
	c.Incremental = nil
	if planned || c.DropsChange(1) {
		t.Errorf("after the request for a snapshot: %+v", c)
	}
}
