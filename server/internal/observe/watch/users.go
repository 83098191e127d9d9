package watch

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// usersToCompare lists the SCRAM users of this node. It returns nil if the metadata log guarantees that all nodes have the same.
func usersToCompare(image *metadata.Image) *finding.Users {
	if image.Offset() < 0 || image.BootstrapIsReplicated() {
		return nil
	}
	users := &finding.Users{Offset: image.Offset(), Mechanisms: map[string][]int8{}}
	for c := range image.ScramCredentials() {
		users.Mechanisms[c.User] = append(users.Mechanisms[c.User], c.Mechanism)
	}
	return users
}

// reportInactiveACLs lists the ACLs that match no client until they are created again.
func reportInactiveACLs(image *metadata.Image, r *finding.Round) {
	for _, a := range image.InactiveACLs() {
		text := fmt.Sprintf("the ACL %q is inactive, and matches no client", metadata.Rule{ACL: *a})
		r.See(finding.AccessInactiveACL, finding.Subject("acl", a.ID.String()), text)
	}
}
