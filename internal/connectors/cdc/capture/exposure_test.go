package capture

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestAnExposureHidesNoFindingAndEndsWithItsCorrection(t *testing.T) {
	hiding := func(names string) []Sink { return []Sink{{Connector: "slim", Hidden: strings.Fields(names)}} }
	now := Columns{Schema: "s", Table: "t", Has: func(name string) bool { return name == "tax" || name == "pin" }}
	rename := func(c *Snapshots[int], from, to string) {
		c.FollowRenames(1, func(former string) string { return map[string]string{from: to}[former] })
		c.NoteRename(connect.Config{}, 1, hiding("ssn pin"), func(name string) bool { return name == from }, to)
	}
	for name, migrate := range map[string]func(*Snapshots[int]){
		"a rename":      func(c *Snapshots[int]) { rename(c, "ssn", "tax") },
		"two renames":   func(c *Snapshots[int]) { rename(c, "ssn", "between"); rename(c, "between", "tax") },
		"a replacement": func(c *Snapshots[int]) { c.NoteReplacement(connect.Config{}, 1, now, hiding("ssn pin")) },
	} {
		for hidden, corrected := range map[string]bool{"ssn pin": false, "ssn pin between": false, "ssn pin tax": true, "pin": true} {
			c := Snapshots[int]{Incremental: []Job[int]{{Table: 1}}}
			migrate(&c)
			c.AddDivergence(Divergence[int]{Table: 1, Cause: AlteredRows})
			c.EndCorrected(1, now, hiding(hidden))
			findings := c.DivergenceFindings("c", func(int) string { return "s.t" })
			says := func(text string) bool {
				return slices.ContainsFunc(findings, func(f string) bool { return strings.Contains(f, text) })
			}
			if c.Plans(1) || says("clear text") == corrected || !says("snapshot was cancelled") || !says("a schema change") {
				t.Errorf("%s, and the sink hides %s: %q, with the jobs %v", name, hidden, findings, c.Incremental)
			}
			c.Resnapshot(1)
			if c.Plans(1) != corrected {
				t.Errorf("%s, and the sink hides %s: the next migration has the jobs %v", name, hidden, c.Incremental)
			}
		}
	}
}
