package metadata

// MillraceFeature is Millrace's own feature flag. A node advertises the highest level that it supports, which tells its release. A new
// cluster begins without the feature. A level is finalized only together with a change that needs it, so that a cluster can be rolled
// back until then.
const MillraceFeature = "millrace.version"

// The levels of MillraceFeature that a cluster can finalize.
const (
	// LinksLevel is finalized when a cluster gets its first link. From then on, ProducerIDBase is not 0.
	LinksLevel = 1
	// TieredCopiesLevel is finalized when a linked topic is first tiered, or link.tiered is first set.
	TieredCopiesLevel = 4
	// TierPeriodsLevel is finalized when tiered storage is first enabled again for a topic, which uses a new directory in object
	// storage (TierPeriodKey).
	TierPeriodsLevel = 5
)

// The levels of MillraceFeature that tell the releases apart. They are not finalized.
const (
	// MinPeerLevel is the lowest level of a node that may run in one cluster with this one. Release 0.10.0 has it.
	MinPeerLevel = 8
	// WitnessLevel is the lowest level of a broker that reports the log ends of all its leaderless replicas. A broker of 0.10.0 does so
	// only beside a distrusted one.
	WitnessLevel = 9
	// ContractsLevel is the lowest level of a broker that validates records by the topic setting contract.mode.
	ContractsLevel = 9
	// OwnLevel is the level of this release. Each release raises it by one.
	OwnLevel = 9
)
