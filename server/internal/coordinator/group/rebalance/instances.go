package rebalance

import (
	"cmp"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// Instances maps the instance ids of a group's static members to their member ids (KIP-345). The errors have Kafka's texts.
type Instances struct {
	members coordinator.Sorted[string, string]
}

// NewInstances returns those of a group without members.
func NewInstances(journal *coordinator.Journal) Instances {
	return Instances{coordinator.NewSorted[string, string](journal, cmp.Compare[string])}
}

// Member returns the id of the member that has an instance id. instance is nil for a dynamic member, here and below.
func (s *Instances) Member(instance *string) (id string, known bool) {
	if instance == nil {
		return "", false
	}
	return s.members.Get(*instance)
}

// Add replays that a member has an instance id.
func (s *Instances) Add(instance *string, member string) {
	if instance != nil {
		s.members.Set(*instance, member)
	}
}

// Remove replays that a member is gone. Its instance id stays if another member has taken it over.
func (s *Instances) Remove(instance *string, member string) {
	if owner, known := s.Member(instance); known && owner == member {
		s.members.Delete(*instance)
	}
}

// Check returns an error if a request has an instance id that does not belong to its member.
func (s *Instances) Check(instance *string, member string) error {
	switch owner, known := s.Member(instance); {
	case instance == nil:
	case !known:
		return kafka.UnknownMemberID.Errorf("Instance id %s is unknown.", *instance)
	case owner != member:
		return kafka.FencedInstanceID.Errorf("Static member %s with instance id %s was fenced by member %s.", member, *instance, owner)
	}
	return nil
}

// Admit checks the instance id of a heartbeat. A member that joins, with epoch 0, replaces the owner of its instance id if released reports
// that the owner has given it up. replaced is the id of that owner, or empty. A member that has joined already replaces no other, since
// its own assignment would be left without an owner.
func (s *Instances) Admit(instance *string, member string, joined bool, epoch int32,
	released func(owner string) bool) (replaced string, err error) {
	if epoch != 0 {
		return "", s.Check(instance, member)
	}
	owner, known := s.Member(instance)
	if known && !released(owner) {
		return "", kafka.UnreleasedInstanceID.Errorf("Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.", member, *instance, owner)
	}
	if known && joined && owner != member {
		return "", s.Check(instance, member)
	}
	return owner, nil
}
