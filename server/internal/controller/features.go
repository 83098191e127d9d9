package controller

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The features that decisions depend on.
const (
	featureMetadata = metadata.MetadataVersionFeature
	featureKRaft    = metadata.KRaftVersionFeature
	featureELR      = metadata.EligibleLeaderReplicasFeature
)

// metadataChanges are the levels of metadata.version that introduced new records or fields. A downgrade below one of them could lose
// metadata.
var metadataChanges = []int16{8, 11, 13, 14, 15, 16, 17, 18, 23, 30, 31, 32, 33}

// Types of an update of a feature (KIP-778).
const (
	upgrade         int8 = 1
	safeDowngrade   int8 = 2
	unsafeDowngrade int8 = 3
)

// updateFeatures handles UpdateFeatures. Either all updates of the request are applied, or none.
func (v *view) updateFeatures(r *wire.UpdateFeaturesRequest, version int16) (decision, error) {
	response := &wire.UpdateFeaturesResponse{}
	wanted := make(map[string]int16)
	var order []string
	release := v.image.MetadataVersion() // the level after this request, which may raise it for another feature's sake
	for _, u := range r.FeatureUpdates {
		if u.Feature == featureMetadata {
			release = u.MaxVersionLevel
		}
	}
	for _, u := range r.FeatureUpdates {
		kind := u.UpgradeType
		if version == 0 {
			kind = upgrade
			if u.AllowDowngrade && u.MaxVersionLevel < v.featureLevel(u.Feature) { // the flag permits a downgrade but does not require one
				kind = safeDowngrade
			}
		}
		if err := v.checkUpdate(u.Feature, u.MaxVersionLevel, kind, release); err != nil {
			response.ErrorCode = kafka.CodeOf(err)
			message := "no feature was changed: " + err.Error()
			response.ErrorMessage, response.Results = &message, nil
			return respond(response)
		}
		if _, twice := wanted[u.Feature]; !twice {
			order = append(order, u.Feature)
		}
		wanted[u.Feature] = u.MaxVersionLevel
		if version < 2 {
			none := kafka.None.String()
			response.Results = append(response.Results, wire.UpdateFeaturesResponseResults{Feature: u.Feature, ErrorMessage: &none})
		}
	}
	var records []record
	for _, name := range order {
		level := wanted[name]
		if name == featureKRaft || v.featureLevel(name) == level { // the quorum, not the controller, raises kraft.version
			continue
		}
		records = append(records, record{&wire.FeatureLevelRecord{Name: name, FeatureLevel: level}, 0})
		if name == featureELR {
			if level > 0 {
				after := *v
				after.image = v.imageWith(records)
				records = append(records, after.minISRForELR()...)
			} else {
				records = append(records, record{&wire.ClearElrRecord{}, 0})
			}
		}
	}
	if r.ValidateOnly {
		records = nil
	}
	return decision{records: records, response: response}, nil
}

// imageWith returns the image that results from applying records to the view's image. The view itself is unchanged.
func (v *view) imageWith(records []record) *metadata.Image {
	delta := metadata.NewDelta(v.image)
	for _, r := range records {
		if err := delta.Replay(r.message); err != nil {
			panic("controller: " + err.Error())
		}
	}
	return delta.Apply(v.nextOffset, v.image.Epoch(), v.image.TimestampMs())
}

// featureLevel is the finalized level of a feature.
func (v *view) featureLevel(feature string) int16 {
	if feature == featureKRaft {
		return v.kraft
	}
	return v.image.Feature(feature)
}

// finalizeLevel returns the record that raises Millrace's own feature flag millrace.version to a level, or nothing if the flag has
// reached that level. Every running node supports a level up to metadata.MinPeerLevel.
func (v *view) finalizeLevel(level int16) []record {
	if v.image.Feature(metadata.MillraceFeature) >= level {
		return nil
	}
	return []record{{&wire.FeatureLevelRecord{Name: metadata.MillraceFeature, FeatureLevel: level}, 0}}
}

// checkUpdate checks one update. release is the metadata.version that the cluster will have.
func (v *view) checkUpdate(name string, level int16, kind int8, release int16) error {
	invalid := func(format string, args ...any) error {
		return kafka.InvalidUpdateVersion.Errorf("%s cannot become %d: "+format, append([]any{name, level}, args...)...)
	}
	current := v.featureLevel(name)
	supported, known := v.features[name]
	switch {
	case kind != upgrade && kind != safeDowngrade && kind != unsafeDowngrade:
		return invalid("%d is no type of update", kind)
	case level < 0:
		return invalid("a level is not negative")
	case level == current && current > 0: // also for a feature that was imported from Apache Kafka and is not supported here
		return nil
	// Millrace's own feature cannot be lowered while cluster links (replication from another cluster) or tiered topics depend on it.
	case name == metadata.MillraceFeature && level == 0 && v.hasLinks():
		return invalid("the cluster has links; delete them first")
	case name == metadata.MillraceFeature && level < current && v.topicTieredWhileLinked() != "":
		return invalid("%s was tiered as a copy, and earlier releases would not find its objects", v.topicTieredWhileLinked())
	case name == metadata.MillraceFeature && level < current && v.topicWithTieringReenabled() != "":
		return invalid("%s was tiered again, and earlier releases would not find its objects", v.topicWithTieringReenabled())
	case !known && level == 0 && current > 0: // a feature that was imported from Apache Kafka may be disabled
		return nil
	case !known:
		return invalid("controller %d does not support this feature", v.nodeID)
	case level != 0 && level < supported.Min || level > supported.Max || level == 0 && name == featureMetadata:
		return invalid("controller %d supports the levels %d to %d", v.nodeID, supported.Min, supported.Max)
	}
	for b := range v.image.Brokers() {
		if f, ok := b.Features[name]; level != 0 && name != featureKRaft && (!ok || level < f.Min || level > f.Max) {
			return invalid("broker %d does not support this level", b.ID)
		}
	}
	switch {
	case level < current && kind == upgrade:
		return invalid("that is a downgrade from %d, which must be asked for", current)
	case level > current && kind != upgrade:
		return invalid("that is no downgrade from %d", current)
	case name == featureKRaft && level < current:
		return invalid("from level 1 on the metadata log stores the voters, and that cannot be undone")
	}
	if name == featureELR && level > 0 && release < versionELR {
		return invalid("it needs %s %d, and the cluster is at %d", featureMetadata, versionELR, release)
	}
	if name == featureELR && level == 0 && current > 0 {
		if tp, found := v.leaderlessWithELR(); found {
			return invalid("%s has no leader, and would need an unclean election without its eligible leader replicas; start the brokers "+
				"of such partitions first, which `millrace doctor` lists as partition.no_leader", tp)
		}
	}
	if name == featureMetadata && level < current {
		for _, changed := range metadataChanges {
			if changed <= level || changed > current {
				continue
			}
			if kind == unsafeDowngrade {
				return invalid("unsafe downgrades from %d are not supported", current)
			}
			return invalid("the downgrade from %d could lose metadata (level %d brought new records)", current, changed)
		}
	}
	return nil
}

// leaderlessWithELR returns a partition that waits for an eligible leader replica, or for its last known leader.
func (v *view) leaderlessWithELR() (tp kafka.TopicPartition, found bool) {
	for t := range v.image.Topics() {
		for i, p := range t.Partitions {
			if p.Leader == kafka.NoNode && len(p.ELR)+len(p.LastKnownELR) > 0 {
				return kafka.TopicPartition{Topic: t.Name, Partition: int32(i)}, true
			}
		}
	}
	return tp, false
}
