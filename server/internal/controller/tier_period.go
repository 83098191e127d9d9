package controller

import (
	"strconv"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// countTierPeriod completes the wanted settings of a topic with metadata.TierPeriodKey, and returns the records that must come first.
// Turning tiered storage off stores nothing among them, so the cluster can still be rolled back then.
//
// The key sorts before those of tiered storage, so its record comes first too if the change is cut short between batches.
func (v *view) countTierPeriod(topic string, old, wanted map[string]string) ([]record, error) {
	if period, counted := old[metadata.TierPeriodKey]; counted {
		wanted[metadata.TierPeriodKey] = period
	}
	switch {
	case v.image.WasTiered(topic) && isTiered(wanted):
		wanted[metadata.TierPeriodKey] = strconv.FormatInt(metadata.TierPeriod(old)+1, 10)
		return v.finalizeLevel(metadata.SafeguardsLevel, "that would lose records if "+topic+" were tiered again")
	case metadata.ShowsTiering(old) && !metadata.ShowsTiering(wanted):
		return []record{{&wire.ConfigRecord{
			ResourceType: int8(kafka.ResourceBroker), ResourceName: metadata.NotesBroker,
			Name: metadata.TieredNote(v.image.Topic(topic).ID), Value: new("true"),
		}, 0}}, nil
	}
	return nil, nil
}

// tieredAgain returns the name of a topic whose period needs metadata.SafeguardsLevel, or "".
func (v *view) tieredAgain() string {
	for t := range v.image.Topics() {
		if settings := v.image.Config(kafka.ResourceTopic, t.Name); isTiered(settings) && metadata.TierPeriod(settings) > 0 {
			return t.Name
		}
	}
	return ""
}

// maxLocationBytes is more than the longest path, and less than a record can hold.
const maxLocationBytes = 8 << 10

// noteObjectStorage stores the location that a heartbeat reports, for brokers that start on new disks.
func (v *view) noteObjectStorage(location string) []record {
	if location == "" || len(location) > maxLocationBytes || location == v.image.ObjectStorage() {
		return nil
	}
	return []record{configRecord(kafka.ResourceBroker, metadata.NotesBroker, metadata.ObjectStorageNote, new(location))}
}
