// Package linkproto holds what brokers and the link commands agree on beyond the fields of their requests. A cluster link replicates topics
// from a source cluster with identical offsets. A replicated topic is called a copy, and promoting it makes it writable.
package linkproto

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
)

// PromotedEpoch is the lowest leader epoch of a partition that was promoted, or that replicates a promoted partition.
const PromotedEpoch = 1 << 20

// MinUniqueProducerID is the lowest producer id in the ranges that clusters allocate from once they have had a link. A cluster that has
// never had a link has no id this high.
const MinUniqueProducerID = 1 << 40

// clientPrefix begins the client id of a link. Released brokers send it to their sources, so it cannot change.
const clientPrefix = "millrace-link-"

// ClientID is the client id with which a link, or a command that compares its copies, reads a log. Brokers give such a client the log as it
// is stored. They hide the control record that marks a promotion (record.ControlOpened) from all other clients.
func ClientID(link string) string { return clientPrefix + link }

// IsLink reports whether a client id is one of ClientID.
func IsLink(clientID string) bool { return strings.HasPrefix(clientID, clientPrefix) }

// The prefixes of notes, which are status texts that a broker reports about a link. Commands recognize a note by its prefix.
const (
	// GroupsUnknown begins the note of a source that did not report all groups with their offsets.
	GroupsUnknown = "the source did not report all groups"
	// GroupsHidden is the note for a user that may not see the source's groups.
	GroupsHidden = "the groups of the source were not checked, which needs DESCRIBE on this cluster"
	// Uncommitted begins the note that names the copies whose source has records above its high watermark. A link cannot read those,
	// and the source has acknowledged them to producers with acks=1.
	Uncommitted = "the source has records that too few of its replicas have stored"
	// UncommittedLate begins the same note for promoted topics.
	UncommittedLate = "the promotion has left records at the source that too few of its replicas have stored"
	// Chained begins the note that names the copies whose source is a copy too, unless that is a planned swap.
	Chained = "the source is itself a copy of a third cluster"
	// StandbyGroups begins the note that ends with link.groups of the link through which the source is this cluster's standby.
	StandbyGroups = "the standby's link copies these groups: "
	// Ahead begins the reason why a partition waits in a planned swap: it has records that its source has not replicated yet.
	Ahead = "the other side has yet to copy"
)

// SyncKey is the setting of a link that lists what it copies besides topics and offsets.
const SyncKey, SyncACLs, SyncQuotas = "link.sync", "acls", "quotas"

// HoldKey is the setting of a link with patterns for the copies whose ACLs no longer follow the source, as if they were promoted.
const HoldKey = "link.sync.hold"

// Syncs reports whether a link with these settings copies SyncACLs or SyncQuotas.
func Syncs(settings map[string]string, kind string) bool {
	return slices.Contains(config.ParseList(settings[SyncKey]), kind)
}

// MaybeChained ends the note about a source that is itself a copy, but does not tell the link which cluster it replicates.
const MaybeChained = "unless this is a planned swap, promote there first"

// TieredUnfit is in the note of a tiered copy whose source has got settings that do not go with tiered storage.
const TieredUnfit = "a tiered copy cannot have the source's settings"
