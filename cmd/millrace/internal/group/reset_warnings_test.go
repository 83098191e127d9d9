package group

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/groups"
)

func TestACopyOfOffsetsSkipsOnlyWhatFollowsTheGroupsOwnOffset(t *testing.T) {
	for name, c := range map[string]struct {
		source    string
		committed *int64
		want      string
	}{
		"a new group gets a copy":       {"old", nil, ""},
		"an existing group gets a copy": {"old", new(int64(60)), "this reset skips up to 40 unread records"},
		"a new group gets an offset":    {"", nil, "this reset skips up to 100 unread records"},
	} {
		r := groupResetter{source: c.source, plan: groups.Plan{{Before: c.committed, Wanted: 100, After: 100}}}
		if got := strings.Join(r.warnings(), "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
