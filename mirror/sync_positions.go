package mirror

import (
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file defines the unit of group offset replication: one group's offset in one partition, as the source and the target have it. It
// also decides whether the translated offset is committed in the target, which never happens while the group has members there.

// groupPosition is the offset of one group in one partition, in both clusters.
type groupPosition struct {
	group    string
	share    bool        // the offsets are the start offsets of a share group
	from, to groupOffset // the offset in the source and in the target

	checkpoint *offsetmap.Checkpoint // nil: the offset cannot be translated
	offer      reconcile.Offer       // the translated offset, which is proposed for the target
	metadata   string                // for the commit in the target
	covered    provenance.Vector     // in provenance mode: the last position that the group has read from each origin
	// atStart says that the offer is the target's log start offset, which may be past records that the group has not read. Such an offset
	// must not be replicated back, or the group would skip those records in the source.
	atStart bool
	// beyondIndex says that the offset index has yet to reach the source's offset, so the offer may be too low. A higher offset in the
	// target is then not reported as being ahead.
	beyondIndex bool

	kinship  reconcile.Kinship // of the group in the target's topic
	separate bool              // the group is a separate application in the target, or may be one
	adopted  bool              // a mirror has replicated the group before its entries were stored; see markAdopted
}

// groupOffset is a group's offset in one partition of one cluster.
type groupOffset struct {
	kadm.Offset
	members   bool             // the group has members in this cluster
	err       error            // why the offset is not known
	entry     reconcile.Offset // what the mirror last recorded about this offset, including who committed it
	recreated bool             // the stored entry was about an earlier topic of this name
	// clamped says that the mirror may have raised the offset to the log start offset. Such an offset must not travel on
	// to a third region, where the group would skip records that still exist.
	clamped bool
}

func (o *groupOffset) partition() connect.TopicPartition {
	return connect.TopicPartition{Topic: o.Topic, Partition: o.Partition}
}

func (p *groupPosition) setCheckpoint(c offsetmap.Checkpoint) {
	p.checkpoint, p.metadata = &c, c.Metadata
	p.offer = reconcile.Offer{Stamp: c.Stamp, At: c.Downstream, Resume: c.Downstream, Members: p.from.members, Separate: p.separate}
}

// move decides whether the position's translated offset is committed in the target.
func (p *groupPosition) move() reconcile.Move {
	if p.checkpoint == nil || p.to.err != nil || p.to.members || p.checkpoint.TargetID.Differs(offsetmap.TargetID(p.to.TopicID)) {
		return reconcile.Stay
	}
	return p.to.entry.Decide(p.offer)
}

// runsBehind reports whether a share group would be moved forward if it had no members in the target.
func (p *groupPosition) runsBehind() bool {
	stopped := *p
	stopped.to.members = false
	return p.share && p.to.members && stopped.move() >= reconcile.Forward && p.to.At < p.offer.Resume
}

// aheadInTarget reports whether the mirror has committed a later offset in the target than the source has now, although it has seen no
// reset. That happens when the source is restored from a backup or a disk snapshot. The target keeps its offset, because it may have the
// only good state.
func (p *groupPosition) aheadInTarget() bool {
	if p.checkpoint == nil || p.beyondIndex || !p.from.entry.Local() || p.to.entry.Local() {
		return false
	}
	return p.offer.Resume < p.to.At && p.move() == reconcile.Stay && !p.checkpoint.TargetID.Differs(offsetmap.TargetID(p.to.TopicID))
}
