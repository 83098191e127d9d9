package metadata

import (
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/kafka"
)

// TierPeriodKey counts how often tiered storage was turned on again for a topic. Each period has its own directory in object storage,
// so a former leader that still deletes the objects of one period cannot name those of the next.
//
// The controller stores the count among the topic's settings, because earlier releases keep those through their snapshots. No table
// declares the key, so clients neither see nor set it.
const TierPeriodKey = "millrace.tier.period"

// TierPeriod returns the period of a topic with these settings of its own. The first is 0.
func TierPeriod(settings map[string]string) int64 {
	period, _ := config.ParseInt64(settings[TierPeriodKey]) // 0 where it is not set
	return period
}

// WasTiered reports whether a topic is not tiered, and may have been. Tiered storage is turned off only with deletion, so that setting
// shows it, also if an earlier release was in charge. When the setting is removed, TierPeriodKey takes its place.
func WasTiered(settings map[string]string) bool {
	_, counted := settings[TierPeriodKey]
	return !config.IsTrue(settings["remote.storage.enable"]) && (counted || config.IsTrue(settings["remote.log.delete.on.disable"]))
}

// HadObjects reports whether object storage may have had objects of a topic before the delta.
func (d *Delta) HadObjects(topic string) bool {
	settings := d.base.Config(kafka.ResourceTopic, topic)
	return config.IsTrue(settings["remote.storage.enable"]) || WasTiered(settings)
}
