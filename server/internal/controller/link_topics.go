package controller

import (
	"maps"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A link replicates topics from a source cluster, and the local read-only topic is called a copy. Users control a copy through its
// topic configs: deleting kafka.TopicLink promotes the copy to a writable topic, and setting it on a writable topic links it back.
//
// The controller itself maintains three configs. kafka.TopicLinkOpening marks a topic whose promotion is in progress, and
// kafka.TopicLinkSince says when a writable topic was linked. kafka.LinkLeft+topic, a config of the link, excludes a promoted or
// deleted topic from replication. The config kafka.TopicLinkCut, which users set, allows a copy to truncate records that the source
// lacks.

// linkTopicKeys returns the topic configs that control how a topic is linked.
func linkTopicKeys() []config.Key {
	key := func(name string, kind config.Type, valid config.Validator, doc string) config.Key {
		return config.Key{Name: name, Type: kind, Valid: valid, Importance: config.Low, OnlySet: true, Extension: true,
			Doc: doc + " This setting is specific to Millrace."}
	}
	return []config.Key{
		key(kafka.TopicLink, config.String, nil, "The link that copies this topic from another cluster. Deleting the setting promotes the topic."),
		key(kafka.LinkPaused, config.Bool, nil, "Whether the replication of this linked topic is paused."),
		key(kafka.TopicLinkCut, config.Long, config.AtLeast(0),
			"How many records each partition of this linked topic may truncate because the source lacks them. The setting is removed when all "+
				"partitions replicate again."),
		key(kafka.TopicLinkRestart, config.Bool, config.InFold("true"),
			"Empties this linked topic and re-replicates it from the beginning. The setting is removed when that has started."),
		key(kafka.TopicLinkOpening, config.String, nil,
			"Set by the controller from a promotion until all partitions accept writes: the cluster id of the source."),
		key(kafka.TopicLinkSince, config.Long, nil, "Set by the controller: when this topic, which had been written to here, was linked."),
	}
}

// applyLinkConfigChange handles the effect of a user's config change on a topic's replication from another cluster: the change may
// start that replication, end it, or alter its configs. The function updates wanted, the topic's new configs, accordingly. It
// returns the records that must precede the ConfigRecords, and those that must follow them. With this order, a change that is
// interrupted between two batches can be repeated.
func (v *view) applyLinkConfigChange(t *metadata.Topic, old, wanted map[string]string) (before, after []record, err error) {
	from, was := old[kafka.TopicLink]
	to, is := wanted[kafka.TopicLink]
	for _, key := range []string{kafka.TopicLinkOpening, kafka.TopicLinkSince} {
		if old[key] != wanted[key] {
			return nil, nil, kafka.InvalidConfig.Errorf("%s is set by the controller and cannot be changed", key)
		}
	}
	switch {
	case was && is:
		if err = v.checkCopy(t.Name, from, old, wanted); err == nil {
			before, err = v.alterCopyTiering(t, old, wanted)
		}
		return before, nil, err
	case was:
		before, err = v.promote(t, from, old, wanted)
		return append([]record{excludeTopicRecord(from, t.Name)}, before...), nil, err
	case is:
		after, err = v.linkExistingTopic(t, to, old, wanted)
		return nil, after, err
	}
	for key := range sorted(wanted) {
		if copyrules.IsLinkKey(key) && key != kafka.TopicLinkOpening {
			return nil, nil, kafka.InvalidConfig.Errorf("%s is for linked topics, and %s is not linked", key, t.Name)
		}
	}
	if _, opening := old[kafka.TopicLinkOpening]; opening && isTiered(wanted) && !isTiered(old) {
		return nil, nil, kafka.InvalidConfig.Errorf("%s cannot be tiered until its promotion has ended", t.Name)
	}
	return nil, nil, nil
}

// checkCopy validates a config change of a topic that stays linked. Configs that are replicated from the source cluster cannot be
// changed. But declarative tools set every config, so a request may repeat the effective value. That changes nothing, so checkCopy
// removes such a config from wanted if the topic did not have it.
func (v *view) checkCopy(topic, link string, old, wanted map[string]string) error {
	if wanted[kafka.TopicLink] != link {
		return kafka.InvalidConfig.Errorf("%s is copied by the link %s; promote it before another link takes it", topic, link)
	}
	for _, key := range copyrules.SourceKeys() {
		if _, own := old[key]; !own && wanted[key] == v.topicValue(topic, key) {
			delete(wanted, key)
		}
		if old[key] != wanted[key] {
			return kafka.PolicyViolation.Errorf("%s of %s follows the source of the link %s; change it there, or promote the topic", key, topic, link)
		}
	}
	return nil
}

// promote returns the records that start a promotion, which turns the read-only copy of another cluster's topic into a writable
// topic. It removes the link configs from wanted, the topic's new configs, and sets kafka.TopicLinkOpening if any partition is not
// writable yet.
func (v *view) promote(t *metadata.Topic, link string, old, wanted map[string]string) (records []record, err error) {
	maps.DeleteFunc(wanted, func(key, _ string) bool { return copyrules.IsLinkKey(key) })
	if isTiered(wanted) && !isTiered(old) {
		return nil, kafka.InvalidConfig.Errorf("%s cannot be tiered until its promotion has ended", t.Name)
	}
	for i, p := range t.Partitions {
		own := retainedCopyState(p.LinkCopy())
		switch p.Link {
		case metadata.LinkRestarting:
			return nil, kafka.InvalidConfig.Errorf("%s-%d is being emptied for a new copy; promote the topic when it copies again", t.Name, i)
		case metadata.LinkBecomingReadOnly:
			// The partition was about to become a copy, but has replicated nothing yet. All transactions in its log were written by
			// local producers, so it becomes writable again at once.
			records = append(records, v.fullPartitionRecord(t, int32(i), metadata.LinkNone, p.LeaderEpoch+1, own))
		case metadata.LinkCopying:
			epoch, err := promotedEpoch(p.LeaderEpoch, v.clusterID)
			if err != nil {
				return nil, err
			}
			records = append(records, v.fullPartitionRecord(t, int32(i), metadata.LinkBecomingWritable, epoch, own))
			fallthrough
		case metadata.LinkBecomingWritable:
			wanted[kafka.TopicLinkOpening] = v.image.Link(link)[kafka.LinkClusterID]
		}
	}
	return records, nil
}

// retainedCopyState returns the part of a partition's link state that survives when a copy is made writable, or when a writable
// partition becomes a copy again.
func retainedCopyState(c metadata.LinkCopy) metadata.LinkCopy {
	return metadata.LinkCopy{Generation: c.Generation, Tiered: c.Tiered}
}

// linkExistingTopic returns the records that turn a writable local topic into a copy of the link's source.
func (v *view) linkExistingTopic(t *metadata.Topic, link string, old, wanted map[string]string) (records []record, err error) {
	_, opening := old[kafka.TopicLinkOpening]
	switch {
	case v.image.Link(link) == nil:
		return nil, kafka.InvalidConfig.Errorf("there is no link %q", link)
	case kafka.IsInternalTopic(t.Name):
		return nil, kafka.InvalidConfig.Errorf("%s is an internal topic, and cannot be linked", t.Name)
	case isTiered(wanted):
		return nil, kafka.InvalidConfig.Errorf("%s is tiered, and cannot be linked", t.Name)
	case opening:
		return nil, kafka.InvalidConfig.Errorf("the promotion of %s has not ended; link it when it has", t.Name)
	}
	wanted[kafka.TopicLinkSince] = strconv.FormatInt(v.now.UnixMilli(), 10)
	if config.IsTrue(v.image.Link(link)[kafka.LinkPaused]) {
		wanted[kafka.LinkPaused] = "true"
	}
	for i, p := range t.Partitions { // the new leader epoch fences appends that are in progress
		records = append(records, v.fullPartitionRecord(t, int32(i), metadata.LinkBecomingReadOnly, p.LeaderEpoch+1, retainedCopyState(p.LinkCopy())))
	}
	if _, left := v.image.Link(link)[kafka.LinkLeft+t.Name]; left {
		records = append(records, configRecord(kafka.ResourceLink, link, kafka.LinkLeft+t.Name, nil))
	}
	return records, nil
}

// excludeTopicRecord returns the record that stops a link from replicating a topic again.
func excludeTopicRecord(link, topic string) record {
	return configRecord(kafka.ResourceLink, link, kafka.LinkLeft+topic, config.Value("true"))
}

// keepLinkConfigs adds to wanted the link-related configs that an AlterConfigs request omits. AlterConfigs replaces all configs, so
// a tool that provisions topics would otherwise delete the link config by accident, which ends the replication and makes the topic
// writable.
func keepLinkConfigs(old, wanted map[string]string) {
	_, linked := old[kafka.TopicLink]
	for key, value := range old {
		if _, inRequest := wanted[key]; !inRequest && (copyrules.IsLinkKey(key) || linked && slices.Contains(copyrules.SourceKeys(), key)) {
			wanted[key] = value
		}
	}
}

// syncLinkedTopic handles a link's report of a topic at its source. It creates the local copy, or updates its configs and partition count.
func (v *view) syncLinkedTopic(source *wire.CreateTopicsRequestTopics) ([]record, error) {
	link, t := source.Link.Name, v.image.Topic(source.Name)
	_, left := v.image.Link(link)[kafka.LinkLeft+source.Name]
	switch {
	case v.image.Link(link) == nil:
		return nil, kafka.ResourceNotFound.Errorf("there is no link %q", link)
	case t == nil && left:
		return nil, kafka.PolicyViolation.Errorf("the copy was deleted here")
	case t != nil && v.image.LinkOf(t.Name) != link:
		return nil, kafka.TopicAlreadyExists.Errorf("a topic of this name exists here")
	}
	old := v.image.Config(kafka.ResourceTopic, source.Name)
	wanted := map[string]string{kafka.TopicLink: link}
	maps.Copy(wanted, old)
	for _, key := range copyrules.SourceKeys() {
		delete(wanted, key)
	}
	for _, c := range source.Configs {
		if c.Value != nil && slices.Contains(copyrules.SourceKeys(), c.Name) {
			wanted[c.Name] = *c.Value
		}
	}
	if t == nil {
		factor := v.copyReplicationFactor(source)
		if minISR := v.copyMinInSync(source, factor); minISR != "" {
			wanted[minInSyncKey] = minISR
		}
		v.tierIfRequested(link, wanted)
		return v.createCopy(source, factor, wanted)
	}
	if err := v.checkTieredSourceConfigs(old, wanted); err != nil {
		return nil, err
	}
	restart := source.Link.Restart && config.IsTrue(old[kafka.TopicLinkRestart])
	if restart {
		delete(wanted, kafka.TopicLinkRestart)
		delete(wanted, kafka.TopicLinkCut)
	}
	if restart && source.Link.TopicID != t.ID {
		// link.since.ms determines which committed group offsets the link may replace. Those offsets are deleted with the old topic
		// id, so the config is deleted too.
		delete(wanted, kafka.TopicLinkSince)
		without := *v
		without.image = v.imageWith([]record{removeTopic(t)})
		records, err := without.createCopy(source, int16(len(assignmentOf(t.Partitions[0]).target())), wanted)
		return append([]record{removeTopic(t)}, records...), err
	}
	return v.updateCopy(t, source, restart, wanted)
}

// copyReplicationFactor returns the replication factor of a new copy. Unless the link sets one, it is the source's factor, reduced to
// the number of available brokers, but at least this cluster's default.replication.factor.
func (v *view) copyReplicationFactor(source *wire.CreateTopicsRequestTopics) int16 {
	if factor, err := config.ParseInt32(v.image.Link(source.Link.Name)[linkFactor]); err == nil {
		return int16(factor)
	}
	minFactor := DefaultFactor(v.image, v.static)
	for factor := min(int(source.ReplicationFactor), v.image.NumBrokers()); factor > int(minFactor); factor-- {
		if _, err := v.newPlacer(nil).assign(1, factor); err == nil {
			return int16(factor)
		}
	}
	return minFactor
}

const minInSyncKey = "min.insync.replicas"

// copyMinInSync returns the source's min.insync.replicas if it is higher than this cluster's, and the new copy has at least as many
// replicas as the source. Otherwise it returns "". The value is copied only at creation, and does not follow the source afterwards.
func (v *view) copyMinInSync(source *wire.CreateTopicsRequestTopics, factor int16) string {
	ours, _ := config.ParseInt32(v.topicValue(source.Name, minInSyncKey))
	for _, c := range source.Configs {
		if c.Name != minInSyncKey || c.Value == nil || factor < source.ReplicationFactor {
			continue
		}
		if theirs, _ := config.ParseInt32(*c.Value); ours < theirs && theirs <= int32(factor) {
			return *c.Value
		}
	}
	return ""
}

// createCopy creates a topic with the id that it has at the source, or with a new one if the source has no ids.
func (v *view) createCopy(source *wire.CreateTopicsRequestTopics, factor int16, settings map[string]string) ([]record, error) {
	id := source.Link.TopicID
	if other := v.image.TopicByID(id); other != nil {
		return nil, kafka.InvalidRequest.Errorf("its id, %s, is that of the topic %s here", id, other.Name)
	}
	request := &wire.CreateTopicsRequestTopics{Name: source.Name, NumPartitions: source.NumPartitions, ReplicationFactor: factor}
	records, _, err := v.newTopic(request, id, settings)
	if err != nil || !isTiered(settings) {
		return v.markAsCopies(records, false), err
	}
	return append(v.finalizeLevel(metadata.TieredCopiesLevel), v.markAsCopies(records, true)...), nil
}

func (v *view) updateCopy(t *metadata.Topic, source *wire.CreateTopicsRequestTopics, restart bool,
	wanted map[string]string) (records []record, err error) {
	if id := source.Link.TopicID; !id.IsZero() && id != t.ID {
		return nil, kafka.InconsistentTopicID.Errorf("the topic of this name at the source is another one")
	}
	old := v.image.Config(kafka.ResourceTopic, t.Name)
	if err := v.checkTopicConfigs(wanted, old); err != nil {
		return nil, err
	}
	for i, p := range t.Partitions {
		if restart {
			records = append(records, v.fullPartitionRecord(t, int32(i), metadata.LinkRestarting, p.LeaderEpoch+1, v.newCopy(p.LinkCopy())))
		}
	}
	records = append(records, configChanges(kafka.ResourceTopic, t.Name, old, wanted)...)
	if int(source.NumPartitions) > len(t.Partitions) {
		added, err := v.addPartitions(&wire.CreatePartitionsRequestTopics{Name: t.Name, Count: source.NumPartitions})
		if err != nil {
			return nil, err
		}
		records = append(records, v.markAsCopies(added, isTiered(wanted))...)
	}
	return records, nil
}

// markAsCopies sets the link state LinkCopying in every PartitionRecord among the records, and returns them.
func (v *view) markAsCopies(records []record, tiered bool) []record {
	c := v.newCopy(metadata.LinkCopy{Tiered: tiered})
	for _, r := range records {
		if p, ok := r.message.(*wire.PartitionRecord); ok {
			p.Link = int8(metadata.LinkCopying)
			c.WriteToRecord(p)
		}
	}
	return records
}
