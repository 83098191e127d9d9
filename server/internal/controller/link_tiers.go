package controller

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A tiered copy keeps its objects under its generation (metadata.LinkCopy). Within a generation it is never cut, so no object has records
// that a user has given up.

// LinkTiered is the setting of a link that makes its new copies tiered.
const LinkTiered = "link.tiered"

// tierCopy checks the settings of a topic that stays linked. If they turn tiered storage on, it returns the records that must come first.
func (v *view) tierCopy(t *metadata.Topic, old, wanted map[string]string) ([]record, error) {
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
	records, err := v.allowTieredCopies()
	if err != nil {
		return nil, err
	}
	for i, p := range t.Partitions {
		c := p.Copy()
		if c.Tiered = true; c.Generation == 0 {
			return nil, invalid("an earlier release has begun the copy %s; tier it after `millrace link restart` or its promotion", t.Name)
		}
		records = append(records, v.linkRecord(t, int32(i), p.Link, p.LeaderEpoch, c))
	}
	return records, nil
}

// mayHaveOwnRecords reports whether a topic was linked back, and a partition has not begun anew since. A generation is the time at
// which it began.
func mayHaveOwnRecords(t *metadata.Topic, settings map[string]string) bool {
	since, err := config.ParseInt64(settings[kafka.TopicLinkSince])
	return err == nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Copy().Generation < since })
}

// allowTieredCopies returns the record that finalizes metadata.TieredLevel, unless that has been done.
func (v *view) allowTieredCopies() ([]record, error) {
	return v.finalizeLevel(metadata.TieredLevel, "without tiered copies")
}

// tierIfRequested turns tiered storage on in the settings of a new copy, if its link asks for that and the settings allow it.
func (v *view) tierIfRequested(link string, wanted map[string]string) {
	if !config.IsTrue(v.image.Link(link)[LinkTiered]) {
		return
	}
	tiered := maps.Clone(wanted)
	if tiered["remote.storage.enable"] = "true"; v.checkTopicConfigs(tiered, nil) == nil {
		maps.Copy(wanted, tiered)
	}
}

// checkTieredSourceConfigs refuses settings of the source that a tiered copy cannot have. The words block a promotion, after which the old settings
// could delete records that the source keeps.
func (v *view) checkTieredSourceConfigs(old, wanted map[string]string) error {
	if !isTiered(old) {
		return nil
	}
	if err := v.checkTopicConfigs(wanted, old); err != nil {
		return kafka.InvalidConfig.Errorf("%s: %v", linkproto.TieredUnfit, err)
	}
	return nil
}

// tieredAsCopy returns the name of a topic that needs metadata.TieredLevel, or "".
func (v *view) tieredAsCopy() string {
	for t := range v.image.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Copy().Tiered }) {
			return t.Name
		}
	}
	return ""
}
