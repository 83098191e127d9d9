package link

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

func TestWhatTheOtherLinkCannotCheckStopsASwap(t *testing.T) {
	for _, c := range []struct {
		note, sync string
		stops      bool
	}{
		{note: linkproto.UnreportedQuotas + ": it denies the link DESCRIBE_CONFIGS on the cluster", stops: true},
		{note: linkproto.UnreportedTopics + ": timeout", stops: true},
		{note: "orders: " + linkproto.SettingsUnknown, stops: true},
		{note: linkproto.Unverified + linkproto.TopicsUnlisted, stops: true},
		{note: linkproto.UnreportedACLs, sync: linkproto.SyncACLs, stops: true},
		{note: linkproto.UnreportedUsers, sync: linkproto.SyncACLs, stops: true},
		{note: linkproto.UnreportedACLs},
		{note: linkproto.UnreportedUsers, sync: linkproto.SyncQuotas},
		{note: "orders: 3 replicas at the source, and 1 here"},
	} {
		if got := uncheckedNotes([]string{c.note}, map[string]string{linkproto.SyncKey: c.sync}); (len(got) > 0) != c.stops {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
