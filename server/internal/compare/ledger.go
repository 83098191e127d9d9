package compare

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// ground is the reason why a range of offsets is accounted for: it was compared, a replica may lack it, or it was skipped.
type ground int

const (
	// The replicas were compared. In this range, each one agrees with the majority, or is reported as different, or is in ledger.contested.
	byEnds          ground = iota // each had reached these offsets before it was read
	byScrub                       // their checksums
	byOpen                        // the transactions that began there and are open
	byBatches                     // all batches
	byRecords                     // all records; one that is missing is a difference or a gap
	bySharedRecords               // the records that compaction has left to both
	byTable                       // the last value of each key

	// A replica may lack the offsets.
	deleted    // the leader's start has passed them meanwhile
	expired    // the leader reports that they are older than retention.ms
	inTier     // the leader reports that object storage has them
	filled     // the replica reports that it has all that retention by size keeps
	superseded // the leader has the same table without them

	// A scrubber has not read the offsets.
	belowStart   // they lie below the highest start, and would be read a second time
	unaffordable // an omission says so
)

var mayLack = []ground{deleted, expired, inTier, filled, superseded}

// account says that a ground holds for some replicas at some offsets.
type account struct {
	ground  ground
	nodes   []int32
	offsets verifyproto.Range
}

// ledger is what the steps of one attempt have established. It sends no request, and only evaluate draws conclusions from it.
type ledger struct {
	// end is the leader's high watermark when the attempt began.
	end         int64
	accounts    []account
	differences []verifyproto.Difference
	omissions   []verifyproto.Omission
	// gaps has the first offset at which each node lacks a record that no cleaner is known to have removed.
	gaps map[int32]int64
	// contested are the nodes that disagree with another node somewhere, but are not reported as the one that differs.
	contested map[int32]bool
}

func (l *ledger) enter(g ground, nodes []int32, offsets verifyproto.Range) {
	if offsets.Low < offsets.High {
		l.accounts = append(l.accounts, account{g, nodes, offsets})
	}
}

// add notes a difference, unless that replica has one in that part.
func (l *ledger) add(d verifyproto.Difference) {
	if !slices.ContainsFunc(l.differences, func(o verifyproto.Difference) bool { return o.Node == d.Node && o.Part == d.Part }) {
		l.differences = append(l.differences, d)
	}
}

func (l *ledger) named(node int32) bool {
	return slices.ContainsFunc(l.differences, func(d verifyproto.Difference) bool { return d.Node == node })
}

func (l *ledger) leaveOut(node int32, text string) {
	l.omissions = append(l.omissions, verifyproto.Omission{Node: node, Text: text})
}

// firstHole returns the first part of a range that none of the others covers. It sorts them.
func firstHole(within verifyproto.Range, covered []verifyproto.Range) (hole verifyproto.Range, found bool) {
	slices.SortFunc(covered, func(a, b verifyproto.Range) int { return cmp.Compare(a.Low, b.Low) })
	for _, c := range covered {
		if c.Low > within.Low {
			within.High = min(within.High, c.Low)
			break
		}
		within.Low = max(within.Low, c.High)
	}
	return within, within.Low < within.High
}

// hole returns the first offsets for which no account has one of the grounds and all of the nodes.
func (l *ledger) hole(nodes []int32, offsets verifyproto.Range, grounds ...ground) (hole verifyproto.Range, found bool) {
	var covered []verifyproto.Range
	for _, a := range l.accounts {
		if slices.Contains(grounds, a.ground) && !slices.ContainsFunc(nodes, func(n int32) bool { return !slices.Contains(a.nodes, n) }) {
			covered = append(covered, a.offsets)
		}
	}
	return firstHole(offsets, covered)
}

// debt is something that "equal" claims, and that the ledger does not cover.
type debt struct {
	verifyproto.Omission
	// nodes keep their marks because of it.
	nodes []int32
}

// debts is the invariant of the package. It derives what is owed from the bounds of the replicas alone, whatever the steps have done.
// Nothing is owed for offsets that only one replica has, or that the leader has deleted.
func (l *ledger) debts(rs group, tiered bool) (debts []debt) {
	owe := func(subject int32, nodes []int32, low, high int64, text string, grounds ...ground) {
		if hole, found := l.hole(nodes, verifyproto.Range{Low: low, High: high}, grounds...); found {
			debts = append(debts, debt{verifyproto.Omission{Node: subject, Text: fmt.Sprintf(text, hole.Low, hole.High-1)}, nodes})
		}
	}
	all, from, leader := rs.nodes(), rs.highest(startOf), rs.leader()
	owe(kafka.NoNode, all, from, l.end, "not all replicas are known to have the offsets %d to %d", byEnds)
	owe(kafka.NoNode, all, from, l.end, "the checksums of the offsets %d to %d were not checked", byScrub)
	owe(kafka.NoNode, all, from, l.end, "the open transactions of the offsets %d to %d were not compared", byOpen)
	if len(rs) > 1 {
		owe(kafka.NoNode, all, from, l.end, "the offsets %d to %d were not searched for missing records",
			byBatches, byRecords, byTable, unaffordable)
	}
	alike := []ground{byBatches, bySharedRecords, unaffordable}
	if rs.all(func(r *replica) bool { return !r.Marked }) {
		alike = append(alike, belowStart)
	}
	for i, r := range rs {
		for _, o := range rs[:i] {
			text := "its offsets %d to %d were not compared with those of node " + fmt.Sprint(o.node)
			owe(r.node, []int32{o.node, r.node}, max(o.Start, r.Start, rs.minStart(tiered)), l.end, text, alike...)
		}
		const lacks = "it lacks the offsets %d to %d, which its leader has and which retention is not known to have deleted; " +
			"a raised retention or a wrong clock can cause that, and `millrace cluster recopy` restores them"
		owe(r.node, []int32{r.node}, leader.Start, r.comparedStart, lacks, mayLack...)
		if !tiered {
			owe(r.node, []int32{leader.node, r.node}, r.Start, leader.comparedStart, "it has the offsets %d to %d, which its leader has deleted")
		}
	}
	return debts
}

// evaluate derives the result, and the nodes whose marks may go. A mark does not say where its difference was, so it goes only if nothing
// is owed anywhere for its replica. rs are the replicas that were read.
func (l *ledger) evaluate(members Members, rs group) (result *verifyproto.Result, cleared []int32) {
	result = &verifyproto.Result{Nodes: rs.nodes(), Differences: slices.Clone(l.differences), LeftOut: slices.Clone(l.omissions)}
	slices.Sort(result.Nodes)
	for _, node := range members.Replicas {
		omitted := slices.ContainsFunc(l.omissions, func(o verifyproto.Omission) bool { return o.Node == node })
		if !omitted && !l.named(node) && !slices.Contains(result.Nodes, node) {
			result.LeftOut = append(result.LeftOut, verifyproto.Omission{Node: node, Text: "its replica was not compared"})
		}
	}
	if len(rs) == 0 {
		result.SetOutcome()
		return result, nil
	}
	result.From, result.To = min(rs.highest(startOf), l.end), l.end
	debts := append(l.gapDebts(rs), l.debts(rs, members.Tiered)...)
	for _, node := range result.Nodes {
		owes := slices.ContainsFunc(debts, func(d debt) bool { return slices.Contains(d.nodes, node) })
		if len(result.LeftOut) == 0 && !owes && !l.named(node) && !l.contested[node] {
			cleared = append(cleared, node)
		}
	}
	if len(l.differences) == 0 { // the steps need not look behind a difference
		for _, d := range debts {
			result.LeftOut = append(result.LeftOut, d.Omission)
		}
	}
	noSource := rs.all(func(r *replica) bool { return l.isUnsafeToCopy(r, rs.leader()) })
	for i, d := range result.Differences {
		tied := func(o verifyproto.Difference) bool { return o.Node == d.Node && o.Tie }
		result.Differences[i].Tie = noSource || slices.ContainsFunc(l.differences, tied) // one advice for each replica
		if own, found := l.soleOffsets(d.Node, rs); found {
			result.Differences[i].Tie = true
			result.Differences[i].Text += fmt.Sprintf("; it alone has the offsets %d to %d, which a copy would lose", own.Low, own.High-1)
		}
	}
	result.SetOutcome()
	return result, cleared
}

// isUnsafeToCopy reports whether a copy of a replica would spread a difference, or a lack of records that nothing explains.
func (l *ledger) isUnsafeToCopy(r, leader *replica) bool {
	_, lacks := l.hole([]int32{r.node}, verifyproto.Range{Low: leader.Start, High: r.comparedStart}, mayLack...)
	return lacks || l.named(r.node)
}

func (l *ledger) gapDebts(rs group) (debts []debt) {
	for _, node := range slices.Sorted(maps.Keys(l.gaps)) {
		text := fmt.Sprintf("it lacks records from offset %d on that no cleaner is known to have removed", l.gaps[node])
		if _, found := l.hole([]int32{node}, verifyproto.Range{Low: l.gaps[node], High: l.end}, byTable); !found {
			text += "; the last value of each key is there"
		}
		debts = append(debts, debt{verifyproto.Omission{Node: node, Text: text}, rs.nodes()})
	}
	return debts
}

// soleOffsets returns the first offsets that a node alone has, and that no other replica had a reason to delete.
func (l *ledger) soleOffsets(node int32, rs group) (own verifyproto.Range, found bool) {
	own = verifyproto.Range{Low: l.end, High: l.end}
	for _, r := range rs {
		if r.node == node {
			own.Low = r.Start
		} else {
			own.High = min(own.High, r.comparedStart)
		}
	}
	return l.hole(nil, own, mayLack...)
}
