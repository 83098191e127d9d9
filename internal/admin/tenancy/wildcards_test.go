package tenancy

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

func TestTheWildcardOfAServiceHidesNoOtherUser(t *testing.T) {
	var s snapshot
	var entries []acl.Entry
	for _, user := range []string{"User:guests", "User:etl"} {
		r := access.Rule{Resource: access.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: acl.Wildcard, Pattern: kmsg.ACLResourcePatternTypeLiteral},
			Principal: user, Host: acl.Wildcard, Operation: kmsg.ACLOperationAll, Permission: kmsg.ACLPermissionTypeAllow}
		s.entries, entries = append(s.entries, r), append(entries, r.Entry())
	}
	s.Rules = acl.New(acl.Defaults{}, slices.Values(entries))
	if _, text := s.wildcards([]Permission{OnTopic(acl.Write, "_schemas")}); !strings.Contains(text, "User:etl, User:guests") {
		t.Errorf("the finding says %q", text)
	}
}
