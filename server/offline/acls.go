package offline

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// checkInactiveACLs refuses the export of inactive allows, which would begin to grant access in Apache Kafka.
func (s *stopped) checkInactiveACLs() error {
	var allows []string
	for _, a := range s.image.InactiveACLs() {
		if acl.CheckHost(a.Host) == nil {
			allows = append(allows, metadata.Rule{ACL: *a}.String())
		}
	}
	if len(allows) == 0 || s.image.IsOfKafkaWithNetworks() {
		return nil
	}
	return fmt.Errorf("these ACLs are inactive, and Apache Kafka would apply them: %s. Start the node again, and create them again or "+
		"remove them", kafka.SomeOf(allows))
}
