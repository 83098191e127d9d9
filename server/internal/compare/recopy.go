package compare

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// Witness is the state that another in-sync replica has reported.
type Witness struct {
	Node  int32
	Leads bool
	State verifyproto.State
	Err   error
}

// Recopy is a replica that an operator wants to have re-replicated.
type Recopy struct {
	verifyproto.RecopyRequest
	// Marked says that a comparison has reported this replica as different. InSync says that it is in the ISR.
	Marked, InSync, Leads bool
	// Others are all other in-sync replicas. Any of them may become the leader that it copies from.
	Others []Witness
	MinISR int
}

// Check returns why the replica must stay as it is, or nil.
func (r *Recopy) Check() error {
	if len(r.Others) == 0 {
		return verifyproto.Refuse(kafka.InvalidReplicaAssignment, "no other replica is in sync, so there is none to copy from")
	}
	for _, w := range r.Others {
		switch {
		case w.Err != nil:
			return verifyproto.Refuse(kafka.ReplicaNotAvailable, "it is not known whether the replica on node %d is sound: %v", w.Node, w.Err)
		case w.State.Unsound:
			return verifyproto.Refuse(kafka.ReplicaNotAvailable, "the replica on node %d is damaged or about to be copied anew; "+
				"wait until it is in sync again", w.Node)
		case w.State.Marked && !r.Marked:
			return verifyproto.Refuse(kafka.InvalidReplicaAssignment, "the last comparison has named the replica on node %d, and not this "+
				"one; copy that one anew first", w.Node)
		}
	}
	// A copy from another replica that was outvoted would give that one the majority.
	namedSource := slices.IndexFunc(r.Others, func(w Witness) bool { return w.State.Marked && (w.Leads || r.Leads) })
	unnamed := slices.IndexFunc(r.Others, func(w Witness) bool { return !w.State.Marked })
	if namedSource >= 0 && unnamed >= 0 {
		return verifyproto.Refuse(kafka.InvalidReplicaAssignment, "the copy could come from node %d, which the last comparison has named "+
			"too; make node %d the leader first", r.Others[namedSource].Node, r.Others[unnamed].Node)
	}
	if r.InSync && len(r.Others) < r.MinISR && !r.BelowMinISR {
		return verifyproto.Refuse(kafka.NotEnoughReplicas, "min.insync.replicas is %d, and only %d would stay in sync: the partition would "+
			"commit no record until the copy is done", r.MinISR, len(r.Others))
	}
	return nil
}
