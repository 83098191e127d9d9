package tenancy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// listedUsers bounds the names in the text of a finding.
const listedUsers = 10

// WatchWildcards reports the wildcard ACLs that grant one of a service's sensitive permissions. They were often written before the
// service applied ACLs, when they meant less. The gate may be nil.
func (g *Gate) WatchWildcards(board *finding.Board, subject string, sensitive ...Permission) {
	if g == nil {
		return
	}
	board.Add(finding.Source{Name: "the ACLs", Every: 30 * time.Second, Check: func(ctx context.Context, round *finding.Round) error {
		acls, _, err := g.acls.get(ctx, aclTTL)
		if err != nil {
			return err
		}
		switch everyone, single := acls.wildcards(sensitive); {
		case everyone != "":
			round.See(finding.AccessWildcardACL, subject, everyone)
		case single != "":
			round.Note(finding.AccessWildcardACL, subject, single)
		}
		return nil
	}})
}

// wildcards describes one ACL for all users, and one for a single user and all names, that grant a sensitive permission.
// It also lists the users of the second kind: the service's own user is often one, and must not hide the others.
func (s *snapshot) wildcards(sensitive []Permission) (everyone, single string) {
	users := make(map[string]bool)
	for _, r := range s.entries {
		if r.Principal != acl.AnyUser && r.Name != acl.Wildcard {
			continue
		}
		alone := acl.New(acl.Defaults{}, slices.Values([]acl.Entry{r.Entry()}))
		for _, p := range sensitive {
			grants := func(rules *acl.Rules) bool {
				return rules.Allowed(r.Principal, r.Host, p.Operation, p.ResourceType, p.Name)
			}
			if !grants(alone) || !grants(s.Rules) {
				continue
			}
			text := fmt.Sprintf("the ACL %q includes %s, which gives access to the work of other teams in this service", r, p)
			if r.Principal == acl.AnyUser {
				everyone = max(everyone, text)
			} else {
				single = max(single, text)
				users[r.Principal] = true
			}
		}
	}
	if len(users) > 1 {
		names := slices.Sorted(maps.Keys(users))
		single += fmt.Sprintf("; %d users have such an ACL, including %s", len(names), strings.Join(names[:min(len(names), listedUsers)], ", "))
	}
	return everyone, single
}
