package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// outvoted returns the indexes of the values that differ from the majority's. Without a majority it returns all, and tie.
func outvoted[V comparable](values []V) (indexes []int, tie bool) {
	for _, candidate := range values {
		indexes = indexes[:0]
		for i, v := range values {
			if v != candidate {
				indexes = append(indexes, i)
			}
		}
		if 2*len(indexes) < len(values) {
			return indexes, false
		}
	}
	indexes = indexes[:0]
	for i := range values {
		indexes = append(indexes, i)
	}
	return indexes, true
}

// other returns a value that differs from one that was outvoted: the majority's, if there is one.
func other[V comparable](values []V, named []int, own V) V {
	for i, v := range values {
		if !slices.Contains(named, i) {
			return v
		}
	}
	return values[slices.IndexFunc(values, func(v V) bool { return v != own })]
}

// from is the highest start, or the end if that is lower.
func (a *attempt) from() int64 { return min(a.highest(startOf), a.end) }

// compareEnds waits for the end. A replica that stays in sync without the committed records takes no further part.
func (a *attempt) compareEnds(ctx context.Context) error {
	end := a.end
	if err := a.await(ctx, func(r *replica) bool { return r.End >= end }); err != nil {
		return err
	}
	a.group = slices.DeleteFunc(a.group, func(r *replica) bool {
		short := r.End < end && r.node != a.Leader
		if short {
			text := fmt.Sprintf("counts as in sync, and lacks the committed offsets %d to %d", r.End, end-1)
			a.add(verifyproto.Difference{Part: verifyproto.InEnd, Node: r.node, Offset: r.End, Text: text})
		}
		return short
	})
	a.enter(byEnds, a.nodes(), a.held(0, end))
	return nil
}

// compareBatches also scrubs the logs.
func (a *attempt) compareBatches(ctx context.Context) error {
	s := &search{attempt: a, kind: verifyproto.OfBatches, offsets: verifyproto.Range{Low: a.from(), High: a.end}}
	return a.searchBatches(ctx, s, a.end)
}

// searchBatches compares the batches below an offset that are not compacted.
func (a *attempt) searchBatches(ctx context.Context, s *search, high int64) error {
	if err := s.within(ctx, verifyproto.Range{Low: min(s.floor(), high), High: high}); err != nil {
		return err
	}
	// A pass also rewrites batches behind what it covers, to the end of that segment: they lose aborted records, and gain a horizon.
	if len(s.found) > 0 && !a.all(func(r *replica) bool { return !r.Compacted && r.Intact == 0 }) {
		return a.compareRecords(ctx, s.offsets, verifyproto.Range{Low: s.floor(), High: high})
	}
	s.report(ctx)
	return nil
}

// compareHeads compares the records below the highest start among the replicas that still have them. That reads them a second time, so
// a scrubber does it only before it would forget a difference. It comes last, because its ties must not hide a majority.
func (a *attempt) compareHeads(ctx context.Context) error {
	if a.request.Background && a.all(func(r *replica) bool { return !r.Marked }) {
		a.enter(belowStart, a.nodes(), verifyproto.Range{High: a.from()})
		return nil
	}
	served := a.minStart(a.Tiered)
	defer func(all group) { a.group = all }(a.group)
	for high := a.from(); high > served; high = min(high, a.highest(startOf)) {
		a.group = slices.DeleteFunc(slices.Clone(a.group), func(r *replica) bool { return r.Start >= high })
		if len(a.group) < 2 || len(a.differences) > 0 {
			break
		}
		committed := verifyproto.Range{Low: max(a.highest(startOf), served), High: a.end}
		s := &search{attempt: a, kind: verifyproto.OfBatches, offsets: committed, rounds: 1} // the scrub is done
		if err := a.searchBatches(ctx, s, high); err != nil {
			return err
		}
		if err := a.compareRecords(ctx, committed, verifyproto.Range{Low: committed.Low, High: min(a.intact(), high)}); err != nil {
			return err
		}
	}
	return nil
}

// compareCompacted compares the tables, and the records in the compacted part.
func (a *attempt) compareCompacted(ctx context.Context) error {
	if len(a.group) < 2 || a.intact() <= a.highest(startOf) && len(a.gaps) == 0 {
		return nil
	}
	if a.request.SkipTable && len(a.gaps) == 0 { // only the keys tell whether a gap is a loss
		a.leaveOut(kafka.NoNode, "its compacted part costs more than the scrubber may spend")
		a.enter(unaffordable, a.nodes(), verifyproto.Range{Low: a.from(), High: a.intact()})
		return nil
	}
	defer a.cluster.PauseCleaners(ctx, a.Epoch, a.nodes())()
	// The end must lie behind every record in whose favour another has gone. The watermark of a new leader may be lower for a moment.
	if err := a.awaitRest(ctx, func(r *replica) bool { return !r.Cleaning && r.Intact <= a.leader().High }); err != nil {
		return err
	}
	end := a.leader().High
	if err := a.reach(ctx, end); err != nil {
		return err
	}
	s := &search{attempt: a, kind: verifyproto.OfTable, offsets: verifyproto.Range{Low: min(a.highest(startOf), end), High: end}}
	if err := s.within(ctx, verifyproto.Range{High: verifyproto.Keys}); err != nil {
		return err
	}
	s.report(ctx)
	return a.compareRecords(ctx, s.offsets, verifyproto.Range{Low: s.offsets.Low, High: a.intact()})
}

// awaitRest waits until the cleaners that were just paused have finished their passes.
func (a *attempt) awaitRest(ctx context.Context, rests func(*replica) bool) error {
	if err := a.refresh(ctx, verifyproto.StateRequest{}); err != nil {
		return err
	}
	if err := a.await(ctx, rests); err != nil || a.all(rests) {
		return err
	}
	return fmt.Errorf("a cleaner did not finish its pass within %v", Timeout)
}

// holds reports whether a replica has a transaction open. One whose log begins inside it knows a later first offset, so a transaction
// that began below from stands for any of its producer. A list that was truncated says nothing about younger ones.
func holds(open []verifyproto.Transaction, t verifyproto.Transaction, from int64) bool {
	if len(open) >= verifyproto.MaxOpen && open[len(open)-1].First < t.First {
		return true
	}
	return slices.ContainsFunc(open, func(o verifyproto.Transaction) bool {
		return o.Producer == t.Producer && (o.First == t.First || min(o.First, t.First) < from)
	})
}

// compareOpen compares the transactions that began below the end. Markers keep arriving, so a replica differs only if it has one open
// after it has reached the offset at which another had it closed.
func (a *attempt) compareOpen(ctx context.Context) error {
	from := a.highest(startOf)
	var suspects []verifyproto.Transaction
	earlier := make([][]verifyproto.Transaction, len(a.group))
	for i, r := range a.group {
		earlier[i] = r.Open
		for _, t := range r.Open {
			agreed := a.all(func(o *replica) bool { return holds(o.Open, t, from) })
			if t.First < a.end && !agreed && !slices.Contains(suspects, t) {
				suspects = append(suspects, t)
			}
		}
	}
	if len(suspects) > 0 {
		if err := a.reach(ctx, a.highest(endOf)); err != nil {
			return err
		}
		if err := a.refresh(ctx, verifyproto.StateRequest{Deep: true}); err != nil {
			return err
		}
	}
	for _, t := range suspects {
		if a.all(func(r *replica) bool { return !slices.Contains(r.Open, t) }) {
			continue
		}
		open := make([]bool, len(a.group))
		for i, r := range a.group {
			open[i] = holds(earlier[i], t, from) && holds(r.Open, t, from)
		}
		named, tie := outvoted(open)
		if t.First < from && len(named) > 0 { // no vote: a replica that was copied after the deletion cannot know the transaction
			const text = "it has the transaction of producer %d from the deleted offset %d open, and another replica does not"
			for _, r := range a.group {
				if slices.Contains(r.Open, t) {
					a.leaveOut(r.node, fmt.Sprintf(text, t.Producer, t.First))
				}
			}
			continue
		}
		for _, i := range named {
			text := "has ended the transaction of producer %d from offset %d, which another replica has open"
			if open[i] {
				text = "has the transaction of producer %d from offset %d open, which another replica has ended"
			}
			text = fmt.Sprintf(text, t.Producer, t.First)
			a.add(verifyproto.Difference{Part: verifyproto.InOpen, Node: a.group[i].node, Offset: t.First, Tie: tie, Text: text})
		}
	}
	a.enter(byOpen, a.nodes(), a.held(from, a.end))
	return nil
}

// compareStarts allows a follower a lower start for Timeout, and a higher one as far as retention or object storage explains it.
//
// Each replica applies retention by its own clock, and the topic's retention may have been raised since. So while the common records
// agree, an unexplained higher start is no difference: it stays a debt of the ledger, and the outcome is "incomplete". Otherwise it is
// named without a vote, because followers that lack the same records must not outvote their leader.
func (a *attempt) compareStarts(ctx context.Context) error {
	leader, minStart := a.leader(), a.minStart(a.Tiered)
	leader.comparedStart = leader.Start
	if err := a.await(ctx, func(r *replica) bool { return r.Start >= minStart }); err != nil {
		return err
	}
	now := leader.State
	starts := slices.Repeat([]int64{now.Start}, len(a.group))
	if a.highest(startOf) > now.Start {
		var err error
		if now, err = a.stateOf(ctx, a.Leader, verifyproto.StateRequest{Deep: true}); err != nil {
			return err
		}
		if a.Tiered && now.TierEnd < 0 {
			return errors.New("the leader does not know yet what object storage has")
		}
	}
	a.enter(deleted, a.nodes(), verifyproto.Range{Low: leader.comparedStart, High: now.Start})
	a.enter(expired, a.nodes(), verifyproto.Range{High: now.Expired})
	a.enter(inTier, a.nodes(), verifyproto.Range{High: now.TierEnd})
	var suspects group
	recordsAgree := len(a.differences) == 0
	for i, r := range a.group {
		if r == leader {
			continue
		}
		r.comparedStart = r.Start
		lacks, unexplained := a.hole([]int32{r.node}, verifyproto.Range{Low: leader.Start, High: r.Start}, mayLack...)
		switch {
		case r.Start < minStart:
			starts[i] = r.Start
		case !unexplained:
		case r.Start > now.Expendable:
			if !recordsAgree {
				a.nameForStart(r, leader.Start, false)
			}
		case r.Filled:
			a.enter(filled, []int32{r.node}, lacks)
		default:
			suspects = append(suspects, r)
		}
	}
	named, tie := outvoted(starts)
	for _, i := range named {
		a.nameForStart(a.group[i], other(starts, named, starts[i]), tie)
	}
	return a.checkMissingRecords(ctx, suspects)
}

func (a *attempt) nameForStart(r *replica, theirs int64, tie bool) {
	text := fmt.Sprintf("begins at offset %d, and another replica at %d", r.Start, theirs)
	a.add(verifyproto.Difference{Part: verifyproto.InStart, Node: r.node, Offset: min(r.Start, theirs), Tie: tie, Text: text})
}

// checkMissingRecords excuses the followers that begin behind some young records, if the leader has the same table of keys without them.
func (a *attempt) checkMissingRecords(ctx context.Context, followers group) error {
	leader := a.leader()
	if len(followers) == 0 || !leader.Compacted || a.request.SkipTable {
		return nil
	}
	defer a.cluster.PauseCleaners(ctx, a.Epoch, []int32{leader.node})()
	if err := a.awaitRest(ctx, func(r *replica) bool { return r != leader || !r.Cleaning }); err != nil {
		return err
	}
	for _, r := range followers {
		lacks, found := a.hole([]int32{r.node}, verifyproto.Range{Low: leader.Start, High: r.comparedStart}, mayLack...)
		if !found {
			continue
		}
		end, intact := max(leader.High, lacks.High), leader.Intact
		var sums [2][verifyproto.Buckets]uint64
		for i, from := range []int64{lacks.Low, lacks.High} {
			d, err := a.digestOf(ctx, leader, &verifyproto.DigestRequest{
				Kind: verifyproto.OfTable, Offsets: verifyproto.Range{Low: from, High: end},
				Positions: verifyproto.Range{High: verifyproto.Keys}, Seed: a.seed, Rate: a.request.Rate, Background: a.request.Background,
			})
			if err != nil {
				return err
			}
			sums[i] = d.Sums
		}
		if leader.Intact > max(intact, leader.Start) { // the pause has not held
			return errChanged
		}
		if sums[0] == sums[1] {
			a.enter(superseded, []int32{r.node}, lacks)
		}
	}
	return nil
}
