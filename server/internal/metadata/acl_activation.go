package metadata

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// An allow for a network applies only if it was activated (acl.Entry.NeedsActivation). The id of the ACL records that:
//
//	8 random bytes | "networks"
//
// A tagged field could not: a node of 0.10.0 would drop it from its snapshots, and after a rollback the nodes would disagree about who
// has access. Every release, and Apache Kafka, preserves an id. None of them generates such an id by chance, because the byte "n" is not
// the variant of a random UUID.
const activeACLMark = "networks"

// ActiveACLID turns a random id into that of an activated ACL.
func ActiveACLID(id kafka.UUID) kafka.UUID {
	copy(id[len(id)-len(activeACLMark):], activeACLMark)
	return id
}

// InactiveACLs returns the ACLs that match no client until they are created again.
func (i *Image) InactiveACLs() (inactive []*ACL) {
	for a := range i.ACLs() {
		if a.Inactive {
			inactive = append(inactive, a)
		}
	}
	return inactive
}

// IsOfKafkaWithNetworks reports whether the metadata was written by an Apache Kafka whose ACLs match networks, and no broker of Millrace
// has registered since. Only Kafka's controllers register themselves.
func (i *Image) IsOfKafkaWithNetworks() bool {
	for b := range i.Brokers() {
		if _, isMillrace := b.Features[MillraceFeature]; isMillrace {
			return false
		}
	}
	for range i.Controllers() {
		return i.MetadataVersion() >= acl.NetworksVersion
	}
	return false
}
