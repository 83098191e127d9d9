package reconcile

// This file decides whether a mirror may overwrite a group's offset in the target. Offsets normally move only forward, but an operator's
// reset must be replicated too, and must not be undone by an older, higher offset. Each offset therefore carries an epoch that counts
// resets, and a later epoch wins over a higher offset.

// NoOffset stands for a group without a committed offset.
const NoOffset = -1

// Epoch counts the resets and deletions of a group's offset across all clusters. Within an epoch, offsets only move forward.
type Epoch struct {
	N       int64  `json:"n"`
	Cluster string `json:"cluster"` // where the reset happened; it orders concurrent resets
}

// Before reports whether e is the older epoch.
func (e Epoch) Before(o Epoch) bool { return e.N < o.N || e.N == o.N && e.Cluster < o.Cluster }

func latest(a, b Epoch) Epoch {
	if a.Before(b) {
		return b
	}
	return a
}

// Stamp says where an offset comes from. It is replicated with the offset.
type Stamp struct {
	Epoch   Epoch   `json:"epoch,omitzero"`
	Home    string  `json:"home,omitempty"`  // the cluster in which a client has committed the offset
	Reset   bool    `json:"reset,omitempty"` // no consumer has advanced since the epoch began
	Lineage Lineage `json:"lineage,omitzero"`
}

// Offset is what the mirror has recorded about one group and partition in one cluster. The zero value means that it was never observed.
type Offset struct {
	Stamp
	Cluster string       `json:"cluster"`
	TopicID string       `json:"topicID,omitempty"`
	At      int64        `json:"at"`            // the committed offset
	Seen    Epoch        `json:"seen,omitzero"` // the latest epoch known here; never before Epoch
	Intent  OffsetIntent `json:"intent,omitzero"`
	Begun   int64        `json:"begun,omitempty"` // how many lineages have begun here
	Overlap Overlap      `json:"overlap,omitzero"`
}

// OffsetIntent is a commit of the mirror that may or may not have happened.
type OffsetIntent struct {
	Claim
	Stamp
	At int64 `json:"at"`
}

// Committed is a group's current offset in one partition, as a cluster reports it.
type Committed struct {
	Cluster, TopicID string
	At               int64
	Members          bool // the group has members
}

// Local reports whether the offset belongs to the clients of its cluster, as when one of them has committed it, and not to the mirror.
func (o Offset) Local() bool { return o.Home == o.Cluster }

// Observe returns the entry updated with the offset that the cluster has now. peer is the latest epoch that the flow's other cluster knows.
func (o Offset) Observe(now Committed, peer Epoch) Offset {
	intent := o.Intent
	pending := intent != OffsetIntent{}
	lineage, descends := o.parent(now)
	advanced := false
	switch {
	case o.Cluster == "" || o.TopicID != now.TopicID:
		o.Stamp = Stamp{Epoch: o.Seen}
		if now.At != NoOffset {
			o.Home = now.Cluster
		}
	case pending && now.At == intent.At:
		o.Stamp = intent.Stamp
		lineage, descends = intent.descent(), true
	case now.At == o.At:
	case now.At == NoOffset && !o.Local(): // a mirrored offset has expired, and may be restored
	case now.At < o.At || pending && now.At < intent.At:
		o.Stamp = Stamp{Epoch: Epoch{latest(o.Seen, peer).N + 1, now.Cluster}, Home: now.Cluster, Reset: true}
	default:
		// A client has advanced. Its commit joins only an epoch that was recorded here before, because it may be older than a reset
		// that arrives with this observation.
		o.Stamp = Stamp{Epoch: o.Seen, Home: now.Cluster}
		advanced = true
	}
	o.Lineage = lineage
	if !descends && now.At != NoOffset {
		o = o.begin(now.Cluster, false)
	}
	if !now.Members {
		o.Overlap = Overlap{}
	} else if advanced && o.Overlap.With != "" {
		o.Overlap.Advanced = true
	}
	if now.At != o.At || now.TopicID != o.TopicID {
		o.Intent = OffsetIntent{}
	}
	if now.Members && now.At != NoOffset {
		o.Home = now.Cluster
	}
	o.Cluster, o.TopicID, o.At = now.Cluster, now.TopicID, now.At
	return o.Learn(latest(o.Epoch, peer))
}

// parent returns the lineage of the offset from which a client's commit continues. It returns false if there was no such offset.
func (o Offset) parent(now Committed) (_ Lineage, exists bool) {
	switch {
	case o.Cluster == "":
	case o.TopicID != now.TopicID: // the cluster's own clients continue in a recreated topic
		if o.Local() && o.At != NoOffset && now.At != NoOffset {
			return o.descent(), true
		}
	case o.At != NoOffset:
		return o.descent(), true
	case o.Intent != OffsetIntent{} && now.At >= o.Intent.At:
		return o.Intent.descent(), true
	}
	return Lineage{}, false
}

// Rewound returns the entry of a cluster that has lost records, so that its lower offset does not count as a reset.
func (o Offset) Rewound() Offset {
	o.Stamp = Stamp{Epoch: o.Seen, Home: o.Home, Lineage: o.descent()}
	o.At, o.Intent = 0, OffsetIntent{}
	return o
}

// Learn returns the entry with e recorded as an epoch that has begun.
func (o Offset) Learn(e Epoch) Offset {
	o.Seen = latest(o.Seen, e)
	return o
}

// Offer is an offset of a flow's source, translated for its target.
type Offer struct {
	Stamp
	At       int64
	Resume   int64 // what is committed; it is beyond At if the group has read the records in between in the target
	Members  bool  // the group has members in the source
	Separate bool  // the group is a separate application in the target, by the Kinship of its topic
}

// Move is what a flow does with an Offer.
type Move int

const (
	Stay    Move = iota // the target is at least as far as the offer, or the offer is its own offset replicated back
	Ignore              // the offer is older than a reset or deletion
	Hold                // the offer follows a reset, but the target's offset belongs to its own clients
	Apart               // the offer is that of a separate application
	Forward             // commit, unless the group has come further
	Replace             // commit, even backwards
)

// Decide returns what to do with an offer, for a group that has no members in the entry's cluster.
func (o Offset) Decide(offer Offer) Move {
	newer := o.Epoch.Before(offer.Epoch)
	switch {
	case offer.Separate && !o.Local() && offer.Resume < o.At && !offer.Epoch.Before(o.Seen):
		return Replace // either application may fail over to this cluster, and only the lower offset skips nothing
	case offer.Separate:
		return Apart
	case o.At == NoOffset && offer.Members: // the offset has expired here while the group runs elsewhere
		return Forward
	case o.Local() && offer.Home == o.Cluster:
		return Stay
	case offer.Epoch.Before(o.Seen):
		return Ignore
	case o.Local() && (o.Reset && offer.Reset || newer && offer.Resume < o.At):
		return Hold
	case newer:
		return Replace
	case offer.Resume < o.At:
		return Stay
	}
	return Forward
}

// Plan returns the entry that a flow stores before it commits an offer.
func (o Offset) Plan(offer Offer, claim Claim) Offset {
	stamp := offer.Stamp
	stamp.Lineage = offer.descent()
	if (o.Local() || o.Epoch == offer.Epoch) && offer.At <= o.At && !offer.Separate { // the source has contributed no progress
		stamp.Home = o.Home
	}
	// A cluster that has lost the topic gets its own offset back in steps, while the topic is refilled. Clearing Home keeps Decide from
	// ignoring the later steps as the cluster's own offset.
	if o.Home == "" && offer.Home == o.Cluster {
		stamp.Home = ""
	}
	o = o.Learn(stamp.Epoch)
	if offer.Resume == o.At {
		o.Stamp, o.Intent = stamp, OffsetIntent{}
	} else {
		o.Intent = OffsetIntent{claim, stamp, offer.Resume}
	}
	return o
}
