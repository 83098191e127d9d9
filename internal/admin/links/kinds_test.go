package links

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

func TestAKindThatNothingChecksBlocks(t *testing.T) {
	var all findings
	if checkKinds(&all, exclusions, Choice{}); len(all) > 0 {
		t.Errorf("a promotion needs a check for each kind: %v", all)
	}
	for kind := range copyrules.Kinds() {
		known := exclusions
		known[kind], all = nil, nil
		if checkKinds(&all, known, Choice{}); len(blocking(all)) != 1 {
			t.Errorf("without a check of %s: %v", kind, all)
		}
	}
}

func TestWhatIsNotCheckedBlocksUnlessItIsExcludedOrAccepted(t *testing.T) {
	const users = linkproto.UnreportedUsers + ": denied"
	for name, c := range map[string]struct {
		note, sync string
		noIDs      error
		unchecked  string
	}{
		"all is reported":     {note: "a remark"},
		"topics":              {note: linkproto.UnreportedTopics + ": timeout", unchecked: "topics"},
		"their settings":      {note: "orders: " + linkproto.SettingsUnknown + ": denied", unchecked: "configs"},
		"a third cluster":     {note: "it is a copy; " + linkproto.MaybeChained, unchecked: "records"},
		"groups":              {note: linkproto.GroupsUnknown, unchecked: "groups, share groups, group configs, sink offsets"},
		"producer ids":        {noIDs: errors.New("denied"), unchecked: "producer ids"},
		"users":               {note: users, sync: "acls", unchecked: "users"},
		"ACLs":                {note: linkproto.UnreportedACLs + ": denied", sync: "acls", unchecked: "acls"},
		"quotas":              {note: linkproto.UnreportedQuotas + ": denied", sync: "quotas", unchecked: "quotas"},
		"users, not synced":   {note: users},
		"quotas, not synced":  {note: linkproto.UnreportedQuotas + ": denied", sync: "acls"},
		"only an explanation": {note: linkproto.Unreported + " all transactional ids"},
	} {
		l := &Link{Settings: map[string]string{linkproto.SyncKey: c.sync, "link.groups": ".*"}}
		source := &sourceView{DescribeConfigsResponseSource: &wire.DescribeConfigsResponseSource{Notes: []string{c.note}}}
		for _, accepted := range []bool{false, true} {
			e := &evidence{Choice: Choice{IgnoreUnchecked: accepted, IgnoreGroups: accepted}, now: snapshot{source: source}, noIDs: c.noIDs}
			all := l.evaluate(e)
			results := l.results(e, all)
			if got := KindsWith(results, NotChecked); got != c.unchecked || len(results) != int(copyrules.NumKinds) {
				t.Errorf("%s: the results are %+v", name, results)
			}
			if blocks := len(blocking(all)) > 0; blocks != (c.unchecked != "" && !accepted) {
				t.Errorf("%s, accepted %t: the findings are %+v", name, accepted, all)
			}
		}
	}
}
