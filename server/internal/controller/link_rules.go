package controller

import (
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A link replicates topics from another cluster, and can also replicate the ACLs and client quotas of its source cluster
// (link.sync). In this file, "rule" means an ACL or a quota. For each replicated rule, the link's configs hold a mark
// (metadata.LinkRuleMark), which distinguishes it from rules that users created locally.

// maxRulesPerRequest is the maximum number of rules that one request of a link changes. Their records fit into one batch, so a rule
// and its mark are committed atomically.
const maxRulesPerRequest = 1000

// syncLinkACLsAndQuotas handles a link's report of the ACLs and quotas at its source, and applies the differences to this cluster.
func (v *view) syncLinkACLsAndQuotas(source *wire.CreateAclsRequestLink) decision {
	var changes []metadata.RuleChange
	if !config.IsTrue(v.image.Link(source.Name)[kafka.LinkPaused]) {
		changes = v.image.RuleChanges(source)
	}
	n := min(len(changes), maxRulesPerRequest)
	outcome := &wire.CreateAclsResponseLink{Remaining: int32(len(changes) - n)}
	var records []record
	for _, c := range changes[:n] {
		if c.Apply {
			r, text, err := v.ruleRecord(c.Rule)
			if err != nil {
				c = c.Refused()
				outcome.Refused = append(outcome.Refused, c.String()+": "+err.Error())
			} else {
				records, outcome.Changed = append(records, r), append(outcome.Changed, text)
			}
		}
		records = append(records, configRecord(kafka.ResourceLink, source.Name, c.MarkKey, c.Mark()))
	}
	return decision{records: records, response: &wire.CreateAclsResponse{Link: outcome}}
}

// ruleRecord returns the record that sets or removes an ACL or a quota, and a description for the server log. It validates the rule
// as if a user had sent it, except for the host of an ACL: without a refused deny, the copied allows would give too much access.
func (v *view) ruleRecord(r metadata.Rule) (one record, text string, err error) {
	if text = "set " + r.String(); r.Value == 0 {
		text = "remove " + r.String()
	}
	switch {
	case r.Entity != nil:
		e := wire.AlterClientQuotasRequestEntries{Ops: []wire.AlterClientQuotasRequestOps{{Key: r.Key, Value: r.Value, Remove: r.Value == 0}}}
		quota := &wire.ClientQuotaRecord{Key: r.Key, Value: r.Value, Remove: r.Value == 0}
		for _, part := range r.Entity {
			e.Entity = append(e.Entity, wire.AlterClientQuotasRequestEntity{EntityType: part.Type, EntityName: part.Name})
			quota.Entity = append(quota.Entity, wire.ClientQuotaRecordEntity{EntityType: part.Type, EntityName: part.Name})
		}
		return record{quota, 0}, text, checkQuota(&e)
	case r.Value == 0:
		return record{&wire.RemoveAccessControlEntryRecord{ID: r.ACL.ID}, 0}, text, nil
	}
	return record{v.aclRecord(r.ACL), 0}, text, checkACL(&r.ACL)
}

// keepSharedRules returns the records that update the marks of the other links when a link is deleted, so that those links do not
// remove the ACLs and quotas that the deleted link has replicated.
func (v *view) keepSharedRules(deleted string) (records []record) {
	for _, other := range slices.Sorted(v.image.ConfigResources(kafka.ResourceLink)) {
		if other != deleted {
			records = append(records, configChanges(kafka.ResourceLink, other, nil, v.image.MarksWithout(deleted, other))...)
		}
	}
	return records
}

// linkRecordsForDeletedTopic returns the records that update the configs of links when a topic is deleted. A link does not replicate a
// topic of that name again, unless it is in standby mode, where the source decides which topics exist.
//
// The link config kafka.LinkLeft+topic excludes a topic from replication. metadata.LinkDeletedMark+topic records that the topic had
// been promoted (made writable) before its deletion.
func (v *view) linkRecordsForDeletedTopic(topic string) (records []record) {
	key := metadata.LinkDeletedMark + topic
	for link := range v.image.ConfigResources(kafka.ResourceLink) {
		standby, promoted := linkproto.IsStandby(v.image.Link(link)), v.image.Promoted(link, topic)
		if promoted && !standby {
			records = append(records, configRecord(kafka.ResourceLink, link, key, config.Value("true")))
		} else if v.image.Link(link)[key] != "" {
			records = append(records, configRecord(kafka.ResourceLink, link, key, nil))
		}
		if promoted && standby {
			records = append(records, configRecord(kafka.ResourceLink, link, kafka.LinkLeft+topic, nil))
		} else if !standby && v.image.LinkOf(topic) == link {
			records = append(records, excludeTopicRecord(link, topic))
		}
	}
	return records
}
