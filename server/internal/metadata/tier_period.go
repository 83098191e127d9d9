package metadata

import (
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// TierPeriodKey is a hidden topic setting that counts how often tiered storage was enabled again for the topic. The count identifies
// the current period of tiering. Each period has its own directory in object storage, so a former leader that is still deleting the
// objects of one period cannot delete those of the next.
//
// The controller stores the count among the topic's settings, because earlier releases preserve those in their snapshots. The key is
// not declared as a topic config, so clients can neither see nor set it.
const TierPeriodKey = "millrace.tier.period"

// TierPeriod returns the current period of tiering (see TierPeriodKey), given the settings that are set on a topic. The
// first period is 0.
func TierPeriod(settings map[string]string) int64 {
	period, _ := config.ParseInt64(settings[TierPeriodKey]) // 0 where it is not set
	return period
}

// NotesBroker is the id of a broker that cannot exist. The controller stores internal key-value pairs, called notes, as the settings
// of this broker. Earlier releases and Apache Kafka preserve these settings and never read them. A note cannot be a topic setting,
// because those controllers refuse every change to a topic that has an unknown key.
const NotesBroker = "-1"

// ObjectStorageNote is the key of the note that records the object storage in which a broker last found the cluster's
// tiered segments.
const ObjectStorageNote = "millrace.object.storage"

// ObjectStorage returns the value of ObjectStorageNote, or "".
func (i *Image) ObjectStorage() string {
	return i.Config(kafka.ResourceBroker, NotesBroker)[ObjectStorageNote]
}

// TieredNote returns the key of the note which records that a topic may have been tiered, although its settings no longer show that.
func TieredNote(id kafka.TopicID) string { return "millrace.tiered." + id.String() }

// ShowsTiering reports whether the settings of a topic show that it is tiered, or may have been. Tiered storage can be disabled only
// together with remote.log.delete.on.disable, so that setting reveals earlier tiering, even if an earlier release made the change.
func ShowsTiering(settings map[string]string) bool {
	_, counted := settings[TierPeriodKey]
	return counted || config.IsTrue(settings["remote.storage.enable"]) || config.IsTrue(settings["remote.log.delete.on.disable"])
}

// HasTieredNote reports whether the controller has recorded that a topic may have been tiered (see TieredNote).
func (i *Image) HasTieredNote(topic string) bool {
	t := i.Topic(topic)
	return t != nil && i.Config(kafka.ResourceBroker, NotesBroker)[TieredNote(t.ID)] != ""
}

// WasTiered reports whether tiered storage is disabled for a topic now, but may have been enabled earlier.
func (i *Image) WasTiered(topic string) bool {
	settings := i.Config(kafka.ResourceTopic, topic)
	return !config.IsTrue(settings["remote.storage.enable"]) && (ShowsTiering(settings) || i.HasTieredNote(topic))
}

// MayHaveHadTieredSegments reports whether a topic may have had tiered segments in object storage, according to the delta's base image.
func (d *Delta) MayHaveHadTieredSegments(topic string) bool {
	return ShowsTiering(d.base.Config(kafka.ResourceTopic, topic)) || d.base.HasTieredNote(topic)
}
