package metadata

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// changeHistory lists what the latest committed records have changed, so that Image.ChangedSince can tell whether a delayed request
// would undo a newer change. An image alone cannot tell a topic that never existed from one that was created and deleted a second
// ago. The Loader appends to the history, and each image sees the part up to its own offset.
type changeHistory struct {
	// The history covers the offsets from this one on. The value rises when a snapshot is loaded, and when old changes are dropped.
	from    int64
	changes []historyEntry // by offset
}

// historyEntry is one change: the offset of the record, and a hash of what Image.subjectOf returns for it.
type historyEntry struct {
	offset  int64
	subject uint64
}

// historyLen is the minimum number of changes that a full history keeps. The maximum is twice as many, so it takes 1 to 2 MiB.
const historyLen = 1 << 16

var subjectSeed = maphash.MakeSeed()

// add appends the change that the record m makes to imageBefore.
func (h *changeHistory) add(offset int64, m wire.Message, imageBefore *Image) {
	subject := imageBefore.subjectOf(m)
	if subject == "" {
		return
	}
	if len(h.changes) == 2*historyLen {
		h.changes = slices.Clone(h.changes[historyLen:])
		h.from = h.changes[0].offset
	}
	h.changes = append(h.changes, historyEntry{offset, maphash.String(subjectSeed, subject)})
}

// subjectOf describes what a record changes, such as "the topic orders". It returns "" unless clients' requests can change that
// subject back and forth.
func (i *Image) subjectOf(m wire.Message) string {
	acl := func(resource int8, name string, pattern int8, principal, host string, operation, permission int8) string {
		return fmt.Sprintf("the ACL %d/%d/%d/%d of %q from %q on %q", resource, pattern, operation, permission, principal, host, name)
	}
	switch m := m.(type) {
	case *wire.TopicRecord:
		return "the topic " + m.Name
	case *wire.RemoveTopicRecord:
		if t := i.TopicByID(m.TopicID); t != nil {
			return "the topic " + t.Name
		}
	case *wire.PartitionChangeRecord:
		if m.Replicas != nil {
			return fmt.Sprintf("the assignment of partition %d of the topic %s", m.PartitionID, m.TopicID)
		}
	case *wire.ConfigRecord:
		return fmt.Sprintf("the setting %s of %q (resource type %d)", m.Name, m.ResourceName, m.ResourceType)
	case *wire.AccessControlEntryRecord:
		return acl(m.ResourceType, m.ResourceName, m.PatternType, m.Principal, m.Host, m.Operation, m.PermissionType)
	case *wire.RemoveAccessControlEntryRecord:
		if a := i.ACL(m.ID); a != nil {
			return acl(a.ResourceType, a.ResourceName, a.PatternType, a.Principal, a.Host, a.Operation, a.Permission)
		}
	case *wire.UserScramCredentialRecord:
		return "the password of " + m.Name
	case *wire.RemoveUserScramCredentialRecord:
		return "the password of " + m.Name
	case *wire.ClientQuotaRecord:
		var parts []string
		for _, e := range m.Entity {
			part := "the default " + e.EntityType
			if e.EntityName != nil {
				part = fmt.Sprintf("the %s %q", e.EntityType, *e.EntityName)
			}
			parts = append(parts, part)
		}
		slices.Sort(parts)
		return fmt.Sprintf("the quota %s of %v", m.Key, parts)
	case *wire.FeatureLevelRecord:
		return "the feature " + m.Name
	case *wire.RegisterBrokerRecord:
		return fmt.Sprint("the registration of broker ", m.BrokerID)
	case *wire.UnregisterBrokerRecord:
		return fmt.Sprint("the registration of broker ", m.BrokerID)
	case *wire.DelegationTokenRecord:
		return "the delegation token " + m.TokenID
	case *wire.RemoveDelegationTokenRecord:
		return "the delegation token " + m.TokenID
	}
	return ""
}

// ChangedSince describes something that the given records would change, and that a committed record has already changed after offset.
// It returns "" if there is no such conflict. If the history does not reach back to offset, everything counts as changed.
func (i *Image) ChangedSince(offset int64, records []wire.Message) string {
	changed := make(map[uint64]bool)
	for _, c := range slices.Backward(i.history.changes) {
		if c.offset <= offset {
			break
		}
		changed[c.subject] = true
	}
	for _, m := range records {
		subject := i.subjectOf(m)
		if subject != "" && (offset+1 < i.history.from || changed[maphash.String(subjectSeed, subject)]) {
			return subject
		}
	}
	return ""
}
