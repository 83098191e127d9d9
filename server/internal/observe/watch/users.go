package watch

import (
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
