package controller

import (
	"strconv"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Tiered storage can be disabled for a topic and enabled again. Each enabling begins a new period, whose objects have their own
// directory in object storage. So a former leader that is still deleting the objects of one period cannot delete those of the next.

// countTierPeriod maintains the period counter metadata.TierPeriodKey in the wanted configs of a topic, and returns the records
// that must precede the topic's ConfigRecords. Disabling tiered storage adds no key to the topic's configs, so the cluster can
// still be rolled back to an earlier release afterwards.
//
// The counter's key sorts before the keys of tiered storage, so it is written first even if the change is interrupted
// between batches.
func (v *view) countTierPeriod(topic string, old, wanted map[string]string) ([]record, error) {
	if period, counted := old[metadata.TierPeriodKey]; counted {
		wanted[metadata.TierPeriodKey] = period
	}
	switch {
	case v.image.WasTiered(topic) && isTiered(wanted):
		wanted[metadata.TierPeriodKey] = strconv.FormatInt(metadata.TierPeriod(old)+1, 10)
		return v.finalizeLevel(metadata.TierPeriodsLevel), nil
	case metadata.ShowsTiering(old) && !metadata.ShowsTiering(wanted):
		return []record{{&wire.ConfigRecord{
			ResourceType: int8(kafka.ResourceBroker), ResourceName: metadata.NotesBroker,
			Name: metadata.TieredNote(v.image.Topic(topic).ID), Value: new("true"),
		}, 0}}, nil
	}
	return nil, nil
}

// topicWithTieringReenabled returns the name of a tiered topic that is past its first period, and so needs
// metadata.TierPeriodsLevel. It returns "" if there is none.
func (v *view) topicWithTieringReenabled() string {
	for t := range v.image.Topics() {
		if settings := v.image.Config(kafka.ResourceTopic, t.Name); isTiered(settings) && metadata.TierPeriod(settings) > 0 {
			return t.Name
		}
	}
	return ""
}

// maxLocationBytes limits the length of an object storage location. It exceeds the longest valid path, and still fits into a record.
const maxLocationBytes = 8 << 10

// noteObjectStorage returns the record that stores the object storage location from a heartbeat, if it has changed. Brokers that
// start on new disks use it to learn where the cluster's tiered segments were.
func (v *view) noteObjectStorage(location string) []record {
	if location == "" || len(location) > maxLocationBytes || location == v.image.ObjectStorage() {
		return nil
	}
	return []record{configRecord(kafka.ResourceBroker, metadata.NotesBroker, metadata.ObjectStorageNote, new(location))}
}
