package controller

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A link replicates topics from a source cluster into this one. It is stored as a config resource of type kafka.ResourceLink, so it
// is created, changed and deleted through IncrementalAlterConfigs. This file validates those changes.
//
// A replicated topic is a read-only "copy" until a promotion makes it writable. In the functions below, old are a link's current
// configs, wanted are its configs after the change, and requestKeys are the keys that appear in the request. The config
// kafka.LinkLeft+topic excludes a topic from replication.

// linkFactor is the link config that sets the replication factor of the topics that the link creates.
const linkFactor = "link.replication.factor"

// LinkKeys are the keys of a link that the controller reads. Package link declares the others.
func LinkKeys() []config.Key {
	return []config.Key{
		{Name: kafka.LinkServers, Type: config.List, Valid: config.NonEmpty(), Importance: config.High,
			Doc: "Brokers of the source, as host:port. Deleting this key deletes the link."},
		{Name: kafka.LinkClusterID, Type: config.String, Importance: config.Low,
			Doc: "The cluster id of the source. It is stored when the link is created; another cluster at the same address is refused."},
		{Name: kafka.LinkTopics, Type: config.List, Default: config.Value(""), Valid: linkproto.ValidPatterns(), Importance: config.High,
			Doc: "Patterns for the whole names of the topics that are copied. A topic that is linked stays so when the patterns change."},
		{Name: kafka.LinkPaused, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether the link is paused. A paused link replicates no records, new topics or offsets."},
		{Name: linkproto.SyncKey, Type: config.List, Default: config.Value(""), Importance: config.Medium,
			Valid: config.ListOf(linkproto.SyncACLs, linkproto.SyncQuotas),
			Doc:   "What else the link copies: acls, quotas. Changing a link with acls needs ALTER on the cluster."},
		{Name: linkproto.HoldKey, Type: config.List, Default: config.Value(""), Importance: config.Low, Valid: linkproto.ValidPatterns(),
			Doc: "Patterns for the linked topics whose ACLs are no longer synchronized, as if the topics were promoted."},
		{Name: linkproto.StandbyKey, Type: config.Bool, Default: config.Value("false"), Importance: config.High,
			Doc: "Whether this cluster is a standby of the source, whose ACLs, quotas and group offsets then replace those that were set here."},
		{Name: linkproto.ActiveKey, Type: config.Bool, Default: config.Value("false"), Importance: config.Low,
			Doc: "Whether this is the active cluster of a standby pair, in which the link creates no topics. The link maintains this setting."},
		{Name: linkproto.LocalKey, Type: config.List, Default: config.Value(""), Importance: config.Low, Valid: linkproto.ValidPatterns(),
			Doc: "Patterns for the principals, such as User:reports, that may have ACLs only in the standby, or credentials only at the source."},
		{Name: linkproto.ConnectorsAheadKey, Type: config.String, Importance: config.Low,
			Doc: "Set by a forced promotion: the source connectors whose offsets are ahead of their records."},
		{Name: linkFactor, Type: config.Short, Valid: config.Between(1, math.MaxInt16), Importance: config.Medium,
			Doc: "The replication factor of new linked topics. By default it is that of the source, but at least default.replication.factor."},
		{Name: LinkTiered, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether new linked topics are tiered, except those that are compacted or keep less than log.local.retention.*."},
	}
}

// alterLink returns the records that create, change or delete a link. requestKeys are the keys that appear in the request.
func (v *view) alterLink(name string, wanted map[string]string, requestKeys []string) ([]record, error) {
	old := v.image.Link(name)
	if _, connects := wanted[kafka.LinkServers]; !connects {
		return v.deleteLink(name, old, requestKeys)
	}
	if err := v.checkLink(name, old, wanted, requestKeys); err != nil {
		return nil, err
	}
	records := v.finalizeLevel(metadata.LinksLevel)
	if config.IsTrue(wanted[LinkTiered]) && !config.IsTrue(old[LinkTiered]) { // the link creates tiered topics without a further change
		records = append(records, v.finalizeLevel(metadata.TieredCopiesLevel)...)
	}
	records = append(records, configChanges(kafka.ResourceLink, name, old, wanted)...)
	if slices.Contains(requestKeys, kafka.LinkPaused) {
		for t := range v.image.LinkedTopics(name) {
			var value *string
			if config.IsTrue(wanted[kafka.LinkPaused]) {
				value = config.Value("true")
			}
			records = append(records, configRecord(kafka.ResourceTopic, t.Name, kafka.LinkPaused, value))
		}
	}
	return records, nil
}

func (v *view) deleteLink(name string, old map[string]string, requestKeys []string) ([]record, error) {
	switch {
	case old == nil && slices.Contains(requestKeys, kafka.LinkServers):
		return nil, kafka.ResourceNotFound.Errorf("there is no link %q", name)
	case old == nil:
		return nil, kafka.InvalidConfig.Errorf("there is no link %q; a new one needs %s", name, kafka.LinkServers)
	}
	var topics []string
	for t := range v.image.LinkedTopics(name) {
		topics = append(topics, t.Name)
	}
	if len(topics) > 0 {
		return nil, kafka.PolicyViolation.Errorf("the link %s copies %s; promote or delete them first", name, kafka.SomeOf(topics))
	}
	// The records may need several batches. The first one removes the address and the credentials, so no secret is left if the
	// controller fails.
	rest := maps.Clone(old)
	maps.DeleteFunc(rest, func(key, _ string) bool { return !strings.HasPrefix(key, "link.") })
	return slices.Concat(configChanges(kafka.ResourceLink, name, old, rest), v.keepSharedRules(name),
		configChanges(kafka.ResourceLink, name, rest, nil)), nil
}

// checkLink validates the configs that a link will have after a change.
func (v *view) checkLink(name string, old, wanted map[string]string, requestKeys []string) error {
	if kafka.CheckTopicName(name) != nil {
		return kafka.InvalidRequest.Errorf("%q is not a name for a link: use up to %d ASCII letters, digits, '.', '_' and '-'",
			name, kafka.MaxTopicNameLen)
	}
	for _, key := range requestKeys {
		value, set := wanted[key]
		var err error
		switch topic, left := strings.CutPrefix(key, kafka.LinkLeft); {
		case left:
			err = v.checkExclusion(topic, value, set)
		case strings.HasPrefix(key, metadata.LinkRuleMark):
			err = kafka.InvalidConfig.Errorf("%s is set by the controller and cannot be changed", key)
		case !set, strings.HasPrefix(key, linkproto.OwnGroupKey) && len(value) <= math.MaxInt16:
		case strings.HasPrefix(key, kafka.LinkSourceID):
			err = checkSourceID(key, value)
		case len(value) > math.MaxInt16:
			err = kafka.InvalidConfig.Errorf("%s is longer than a value can be, %d bytes", key, math.MaxInt16)
		default:
			if err = v.linkKeys.Check(key, value); err != nil {
				err = kafka.InvalidConfig.Errorf("settings of the link: %v", err)
			}
		}
		if err != nil {
			return err
		}
	}
	if err := v.checkStandbyAndHold(old, wanted); err != nil {
		return err
	}
	if config.IsTrue(wanted[LinkTiered]) && !config.IsTrue(old[LinkTiered]) && !v.staticBool("remote.log.storage.system.enable", false) {
		return kafka.InvalidConfig.Errorf("%s needs remote.log.storage.system.enable=true on the nodes", LinkTiered)
	}
	if wanted[kafka.LinkClusterID] == v.clusterID && v.clusterID != "" {
		return kafka.InvalidConfig.Errorf("the source has the id of this cluster, %s: a cluster cannot copy itself", v.clusterID)
	}
	return v.checkSecrets(old, wanted, requestKeys)
}

// checkStandbyAndHold validates two features of a link. In standby mode, the source cluster decides the ACLs. The config link.sync.hold
// exempts topics from the replication of ACLs. The function rejects combinations that contradict each other.
func (v *view) checkStandbyAndHold(old, wanted map[string]string) error {
	switch hold := wanted[linkproto.HoldKey]; {
	case linkproto.IsStandby(wanted) && hold != "":
		return kafka.InvalidConfig.Errorf("%s cannot be set with %s, because the source decides the ACLs of a standby",
			linkproto.HoldKey, linkproto.StandbyKey)
	case !linkproto.IsStandby(wanted) && wanted[linkproto.LocalKey] != "":
		return kafka.InvalidConfig.Errorf("%s needs %s=true", linkproto.LocalKey, linkproto.StandbyKey)
	case !linkproto.IsStandby(wanted) && config.IsTrue(wanted[linkproto.ActiveKey]) && !config.IsTrue(old[linkproto.ActiveKey]):
		return kafka.InvalidConfig.Errorf("%s needs %s=true", linkproto.ActiveKey, linkproto.StandbyKey)
	}
	return nil
}

// checkSourceID validates a link config that maps the id of a local linked topic to the topic's id at the source.
func checkSourceID(key, value string) error {
	_, badKey := kafka.ParseUUID(strings.TrimPrefix(key, kafka.LinkSourceID))
	_, badValue := kafka.ParseUUID(value)
	if badKey != nil || badValue != nil && value != kafka.NoSourceID {
		return kafka.InvalidConfig.Errorf("%s is followed by the id of a copy, and its value is the id at the source or %s",
			kafka.LinkSourceID, kafka.NoSourceID)
	}
	return nil
}

// checkExclusion validates a change of the link config that excludes a topic from replication. Removing it creates the topic again
// with the id of the deleted one, so no broker may be fenced: every broker must already have deleted its old replica.
func (v *view) checkExclusion(topic, value string, set bool) error {
	if set && (value != "true" || kafka.CheckTopicName(topic) != nil) {
		return kafka.InvalidConfig.Errorf("%s is followed by the name of a topic, and its value is true", kafka.LinkLeft)
	}
	for b := range v.image.Brokers() {
		if !set && b.Fenced {
			return kafka.PolicyViolation.Errorf("broker %d is down and may still have the deleted copy of %s; try again when it is back", b.ID, topic)
		}
	}
	return nil
}

// checkSecrets refuses to change where or how a link connects, unless the request also repeats the link's secrets, such as its
// password. Otherwise a user could have a stored secret sent to a server that reveals it.
func (v *view) checkSecrets(old, wanted map[string]string, requestKeys []string) error {
	changed := ""
	var kept []string
	for k := range v.linkKeys.All() {
		before, was := old[k.Name]
		after, is := wanted[k.Name]
		secret := k.Hidden() && !strings.HasPrefix(k.Name, "ssl.truststore.") && k.Name != "ssl.keystore.certificate.chain"
		switch {
		case strings.HasPrefix(k.Name, "link."):
		case secret && is && !slices.Contains(requestKeys, k.Name):
			kept = append(kept, k.Name)
		case !secret && (was != is || before != after):
			changed = k.Name
		}
	}
	if changed != "" && len(kept) > 0 {
		return kafka.InvalidConfig.Errorf("a change of %s must give %s again", changed, strings.Join(kept, ", "))
	}
	return nil
}

// configChanges returns the ConfigRecords that change the configs of a resource from old to wanted.
func configChanges(kind kafka.ResourceType, name string, old, wanted map[string]string) (records []record) {
	for key, value := range sorted(wanted) {
		if before, was := old[key]; !was || before != value {
			records = append(records, configRecord(kind, name, key, &value))
		}
	}
	for key := range sorted(old) {
		if _, stays := wanted[key]; !stays {
			records = append(records, configRecord(kind, name, key, nil))
		}
	}
	return records
}

// AlteredLinkConfigs returns the configs of a link after the operations of a request that the controller has already accepted.
func AlteredLinkConfigs(old map[string]string, operations []wire.IncrementalAlterConfigsRequestConfigs) map[string]string {
	wanted := make(map[string]string, len(old))
	maps.Copy(wanted, old)
	for _, o := range operations {
		switch {
		case o.ConfigOperation == opDelete || o.Value == nil:
			delete(wanted, o.Name)
		case o.ConfigOperation == opSet:
			wanted[o.Name] = *o.Value
		default:
			wanted[o.Name] = alteredList(wanted[o.Name], *o.Value, o.ConfigOperation == opSubtract)
		}
	}
	return wanted
}

// hasLinks reports whether the cluster has a link, or a formerly linked topic whose partitions are not all writable yet.
func (v *view) hasLinks() bool {
	for range v.image.ConfigResources(kafka.ResourceLink) {
		return true
	}
	for t := range v.image.Topics() {
		if t.Linked() {
			return true
		}
	}
	return false
}
