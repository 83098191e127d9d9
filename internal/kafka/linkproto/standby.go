package linkproto

import (
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
)

// StandbyKey is the setting of a link whose source decides the ACLs, quotas, offsets and topic names of this cluster.
const StandbyKey = "link.standby"

// ActiveKey is the setting in which a link in standby mode records that its own cluster is the active one. Without it, a user who deletes
// all copies in the standby would leave the clusters with no topic in common. The active cluster would then conclude that it is a new
// standby, and follow the other cluster.
const ActiveKey = "link.standby.active"

// LocalKey is the setting of a standby link with patterns for the principals that each cluster manages itself.
const LocalKey = "link.local.principals"

// ConnectorsAheadKey is the setting in which a forced promotion names the source connectors whose offsets are ahead of their records.
const ConnectorsAheadKey = "link.connectors.ahead"

// IsStandby reports whether a link with these settings is in standby mode.
func IsStandby(settings map[string]string) bool { return config.IsTrue(settings[StandbyKey]) }

// MaxStandbyLag is how far a copy may be behind while its standby counts as ready for a failover.
const MaxStandbyLag = time.Minute

// The prefixes of the notes that a broker reports about a standby link. Commands recognize a note by its prefix.
const (
	// Writable begins the note of a standby link about a topic that accepts writes here when it should not.
	Writable = "it accepts writes here"
	// NotFollowing begins the note that names the topics of this cluster whose copies in the source do not replicate.
	NotFollowing = "the other cluster is not replicating"
	// SwapBlocked begins the note about the link of the other cluster, if that could not promote all its copies.
	SwapBlocked = "the standby is not ready"
	// PromotionObstacle begins the notes about what would stop the source from promoting its copies of this cluster's topics.
	PromotionObstacle = "before a swap: "
	// Unready and Unverified begin the notes of a readiness check: what makes a failover wrong, and what the link cannot verify.
	Unready, Unverified = "not ready: ", "unknown: "
	// Remark begins the notes of a readiness check about a difference that may be intended.
	Remark = "note: "
	// NamesHidden is the note of a caller who may not see all topics and groups of a link.
	NamesHidden = "some topics and groups may be left out; the list of all needs DESCRIBE on this cluster"
	// Unreported begins the notes about information that the link could not get from the source.
	Unreported = "the source did not report"
	// The beginnings of those notes about the parts that a promotion needs.
	UnreportedTopics, UnreportedUsers = Unreported + " its other topics", Unreported + " its SCRAM users"
	UnreportedACLs, UnreportedQuotas  = Unreported + " its ACLs", Unreported + " its quotas"
	// SettingsUnknown is in the note about topics whose settings the link could not compare with the source's.
	SettingsUnknown = "the source does not describe the settings"
	// TopicsUnlisted begins the note of a standby that cannot tell whether it has all topics.
	TopicsUnlisted = "the source may hide topics and groups from the link"
	// NameTaken ends the note of a topic that is not copied because this cluster has another of that name.
	NameTaken = "a topic of this name exists here"
	// LeftAlone begins the note of a group for which the link commits nothing, because it is in use here.
	LeftAlone = "left alone"
)

// The ends of the notes of a group whose offsets are copied, but are not final.
const (
	InTransaction = "a transaction at the source is changing its offsets"
	NotReached    = "has not reached its offset"
)

// OffsetsAdvance reports whether the note of a group with pending offsets is normal while its consumers run.
func OffsetsAdvance(note string) bool {
	return note == InTransaction || strings.HasSuffix(note, NotReached)
}
