package controller

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A link replicates topics from another cluster. The local read-only topic is called a copy, and a promotion makes it writable. This
// file has the rules for a copy that uses tiered storage. The objects of a tiered copy are stored under its link generation, which
// changes whenever replication restarts from an empty log (metadata.LinkCopy). Within one generation a tiered copy is never
// truncated, so object storage never holds records that a user has chosen to discard.
//
// The config kafka.TopicLinkCut allows a copy to truncate records that the source lacks. A topic is "linked back" if it was writable
// before it became a copy.

// LinkTiered is the link config that enables tiered storage for the topics that the link creates from then on.
const LinkTiered = "link.tiered"

// alterCopyTiering validates the tiering configs of a topic that stays linked. If they enable tiered storage, it returns the records that
// must precede the ConfigRecords.
func (v *view) alterCopyTiering(t *metadata.Topic, old, wanted map[string]string) ([]record, error) {
	invalid := kafka.InvalidConfig.Errorf
	switch {
	case !isTiered(wanted) && isTiered(old):
		return nil, invalid("%s is a tiered copy, and would lose the records in object storage; promote or delete it", t.Name)
	case !isTiered(wanted):
		return nil, nil
	case isTiered(old) && wanted[kafka.TopicLinkCut] != "":
		return nil, invalid("%s is a tiered copy, and cannot be cut; `millrace link restart` copies it anew", t.Name)
	case isTiered(old):
		return nil, nil
	case old[kafka.TopicLinkCut] != "" || wanted[kafka.TopicLinkCut] != "":
		return nil, invalid("%s has %s, and a tiered copy cannot be cut; tier it when the cut has ended", t.Name, kafka.TopicLinkCut)
	case mayHaveOwnRecords(t, old):
		return nil, invalid("%s was linked back, and may need a cut; tier it after `millrace link restart` or its promotion", t.Name)
	}
	records := v.finalizeLevel(metadata.TieredCopiesLevel)
	for i, p := range t.Partitions {
		c := p.LinkCopy()
		if c.Tiered = true; c.Generation == 0 {
			return nil, invalid("an earlier release has begun the copy %s; tier it after `millrace link restart` or its promotion", t.Name)
		}
		records = append(records, v.fullPartitionRecord(t, int32(i), p.Link, p.LeaderEpoch, c))
	}
	return records, nil
}

// mayHaveOwnRecords reports whether a linked topic may contain records that were produced locally: it was linked after it had been
// writable, and a partition has not been re-replicated since. A link generation is the time at which that copy began.
func mayHaveOwnRecords(t *metadata.Topic, settings map[string]string) bool {
	since, err := config.ParseInt64(settings[kafka.TopicLinkSince])
	return err == nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.LinkCopy().Generation < since })
}

// tierIfRequested enables tiered storage in the configs of a new copy, if its link has link.tiered and the other configs allow it.
func (v *view) tierIfRequested(link string, wanted map[string]string) {
	if !config.IsTrue(v.image.Link(link)[LinkTiered]) {
		return
	}
	tiered := maps.Clone(wanted)
	if tiered["remote.storage.enable"] = "true"; v.checkTopicConfigs(tiered, nil) == nil {
		maps.Copy(wanted, tiered)
	}
}

// checkTieredSourceConfigs rejects configs from the source cluster that are invalid for a tiered copy. The error contains the text
// linkproto.TieredUnfit, which keeps the copy from being promoted (made writable): after a promotion, the copy's outdated configs
// could delete records that the source retains.
func (v *view) checkTieredSourceConfigs(old, wanted map[string]string) error {
	if !isTiered(old) {
		return nil
	}
	if err := v.checkTopicConfigs(wanted, old); err != nil {
		return kafka.InvalidConfig.Errorf("%s: %v", linkproto.TieredUnfit, err)
	}
	return nil
}

// topicTieredWhileLinked returns the name of a topic that was tiered while it was linked, and so needs metadata.TieredCopiesLevel. It
// returns "" if there is none.
func (v *view) topicTieredWhileLinked() string {
	for t := range v.image.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.LinkCopy().Tiered }) {
			return t.Name
		}
	}
	return ""
}
