package metadata

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The names of Kafka's feature flags (KIP-584).
const (
	MetadataVersionFeature        = "metadata.version"
	KRaftVersionFeature           = "kraft.version"
	TransactionVersionFeature     = "transaction.version"
	GroupVersionFeature           = "group.version"
	ShareVersionFeature           = "share.version"
	StreamsVersionFeature         = "streams.version"
	EligibleLeaderReplicasFeature = "eligible.leader.replicas.version"
)

// Levels of metadata.version at which something in the metadata log changed.
const (
	MinMetadataVersion    int16 = 7  // 3.3-IV3, the first that Kafka 4 can open
	zkMigrationVersion    int16 = 8  // 3.4-IV0: RegisterBrokerRecord 2
	directoriesVersion    int16 = 17 // 3.7-IV2: replicas and brokers have directories (KIP-858)
	elrVersion            int16 = 23 // 4.0-IV1: eligible leader replicas (KIP-966)
	cordonedVersion       int16 = 30 // 4.3-IV0: cordoned directories (KIP-1066)
	LatestMetadataVersion int16 = 33 // 4.4-IV2
)

// feature describes a feature flag of Apache Kafka 4.4, and how far this build supports it.
type feature struct {
	name string
	// The field kafka is the range of levels that Kafka 4.4 has. This build can read the records of all these levels, even above
	// maxImplemented.
	kafka FeatureRange
	// maxImplemented is the highest level that this build implements. 0 means that the feature is not implemented: it is hidden from
	// clients, and a new cluster begins without it.
	maxImplemented int16
}

var features = []feature{
	{MetadataVersionFeature, FeatureRange{MinMetadataVersion, LatestMetadataVersion}, LatestMetadataVersion},
	{KRaftVersionFeature, FeatureRange{0, 1}, 1},
	{EligibleLeaderReplicasFeature, FeatureRange{0, 1}, 1},
	{GroupVersionFeature, FeatureRange{0, 1}, 1},
	{TransactionVersionFeature, FeatureRange{0, 2}, 2},
	{ShareVersionFeature, FeatureRange{0, 2}, 2},
	{StreamsVersionFeature, FeatureRange{0, 1}, 1},
}

// KafkaFeatures returns the feature levels whose metadata this build can read and preserve. A cluster that was migrated from Apache
// Kafka may have finalized any of them.
func KafkaFeatures() map[string]FeatureRange {
	ranges := make(map[string]FeatureRange, len(features))
	for _, f := range features {
		ranges[f.name] = f.kafka
	}
	return ranges
}

// BrokerFeatures returns the feature levels that a broker registers with: KafkaFeatures, and Millrace's own feature, MillraceFeature.
func BrokerFeatures() map[string]FeatureRange {
	ranges := KafkaFeatures()
	ranges[MillraceFeature] = FeatureRange{0, OwnLevel}
	return ranges
}

// ServedFeatures are the levels that this build implements. They are advertised to clients, and a cluster may be upgraded to them.
func ServedFeatures() map[string]FeatureRange {
	ranges := make(map[string]FeatureRange, len(features))
	for _, f := range features {
		if f.maxImplemented > 0 {
			ranges[f.name] = FeatureRange{f.kafka.Min, f.maxImplemented}
		}
	}
	return ranges
}

// InitialFeatures returns the feature levels of a new cluster as records: metadata.version first, then the others by name. It omits
// kraft.version, which the metadata quorum stores together with its voters.
func InitialFeatures() []*wire.FeatureLevelRecord {
	served := ServedFeatures()
	records := []*wire.FeatureLevelRecord{{Name: MetadataVersionFeature, FeatureLevel: served[MetadataVersionFeature].Max}}
	for _, name := range slices.Sorted(maps.Keys(served)) {
		if name != MetadataVersionFeature && name != KRaftVersionFeature {
			records = append(records, &wire.FeatureLevelRecord{Name: name, FeatureLevel: served[name].Max})
		}
	}
	return records
}

// replayFeature applies a FeatureLevelRecord. It refuses a level that this build does not know, because the level may introduce
// tagged fields, which this node would skip and then drop from its next snapshot.
func (d *Delta) replayFeature(m *wire.FeatureLevelRecord) error {
	if m.FeatureLevel < 0 {
		return replayErrorf(m, "feature %s at level %d", m.Name, m.FeatureLevel)
	}
	if newest := BrokerFeatures()[m.Name].Max; m.FeatureLevel > newest {
		known := fmt.Sprintf("is newer than %d, the newest that this version can read", newest)
		if newest == 0 {
			known = "is a feature that this version does not know"
		}
		return replayErrorf(m, "%s %d %s. Start this node with the release that the rest of the cluster runs", m.Name, m.FeatureLevel, known)
	}
	if m.Name == KRaftVersionFeature {
		return nil // the quorum stores it. Kafka 3.9 also wrote this record, and later releases ignore it too (KAFKA-18979)
	}
	if !d.copied.features {
		d.copied.features = true
		d.next.features = maps.Clone(d.next.features)
	}
	if m.FeatureLevel == 0 {
		delete(d.next.features, m.Name)
	} else {
		d.next.features[m.Name] = m.FeatureLevel
	}
	markTouched(&d.touched.features, m.Name)
	return nil
}

// RecordVersion returns the version in which a record is written at a metadata.version: the newest that every node which knows that
// metadata.version can read. 0 means that the metadata.version is not known; the record is then written for the latest, which loses
// nothing.
func RecordVersion(m wire.Message, metadataVersion int16) int16 {
	if metadataVersion == 0 {
		metadataVersion = LatestMetadataVersion
	}
	since := func(levels ...int16) (version int16) {
		for _, level := range levels {
			if metadataVersion >= level {
				version++
			}
		}
		return version
	}
	switch m.(type) {
	case *wire.RegisterBrokerRecord:
		return since(MinMetadataVersion, zkMigrationVersion, directoriesVersion, cordonedVersion)
	case *wire.BrokerRegistrationChangeRecord:
		return since(MinMetadataVersion, directoriesVersion, cordonedVersion)
	case *wire.PartitionRecord, *wire.PartitionChangeRecord:
		return since(directoriesVersion, elrVersion)
	}
	return 0
}
