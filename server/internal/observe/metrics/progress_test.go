package metrics

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

func TestAMuteCoversGroupsThatAreNotWatched(t *testing.T) {
	groups := map[string]bool{"job-daily": true, "job-weekly": false, "shop": true}
	for want, m := range map[string]finding.Mute{
		"job-daily job-weekly shop": {},
		"job-daily job-weekly":      {Subject: "group/job-*"},
		"job-weekly shop":           {Count: 1, Known: []string{"group/shop"}},
		"future":                    {Subject: "group/future"},
	} {
		m.Code = finding.GroupBehind
		subjects := mutedSubjects(m, groups)
		slices.Sort(subjects)
		if got := strings.ReplaceAll(strings.Join(subjects, " "), "group/", ""); got != want {
			t.Errorf("%+v covers %q, want %q", m, got, want)
		}
	}
}
