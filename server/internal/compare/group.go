package compare

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// replica has the last state that a node has reported.
type replica struct {
	verifyproto.State
	node int32
	// comparedStart is the replica's log start offset when the start offsets were compared, and its first reported one until then.
	// Retention may advance it afterwards.
	comparedStart int64
}

func startOf(r *replica) int64  { return r.Start }
func endOf(r *replica) int64    { return r.End }
func intactOf(r *replica) int64 { return r.Intact }

// group is the replicas that take part in a comparison. The leader is the first.
type group []*replica

func (g group) leader() *replica { return g[0] }

func (g group) nodes() []int32 {
	nodes := make([]int32, len(g))
	for i, r := range g {
		nodes[i] = r.node
	}
	return nodes
}

func (g group) all(holds func(*replica) bool) bool {
	return !slices.ContainsFunc(g, func(r *replica) bool { return !holds(r) })
}

// highest returns the greatest value that a replica has, and at least 0.
func (g group) highest(of func(*replica) int64) (n int64) {
	for _, r := range g {
		n = max(n, of(r))
	}
	return n
}

// intact returns the offset from which no replica is compacted.
func (g group) intact() int64 { return g.highest(intactOf) }

// floor returns the offset below which replicas may lack records, because retention or compaction has been there.
func (g group) floor() int64 { return max(g.highest(startOf), g.intact()) }

// minStart is the offset below which no replica serves records. Those of a tiered partition keep different parts of it.
func (g group) minStart(tiered bool) int64 {
	if tiered {
		return 0
	}
	return g.leader().Start
}

// held returns the part of an offset range that all replicas have, by their last reports. A digest reports the log's bounds after its read.
func (g group) held(low, high int64) verifyproto.Range {
	for _, r := range g {
		low, high = max(low, r.Start), min(high, r.End)
	}
	return verifyproto.Range{Low: low, High: high}
}
