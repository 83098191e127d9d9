package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/verifyproto"
	"github.com/millrace-io/millrace/kafka"
)

// outvoted returns the places of the values that differ from the majority's. Without a majority it returns all, and tie.
func outvoted[V comparable](values []V) (places []int, tie bool) {
	for _, candidate := range values {
		places = places[:0]
		for i, v := range values {
			if v != candidate {
				places = append(places, i)
			}
		}
		if 2*len(places) < len(values) {
			return places, false
		}
	}
	places = places[:0]
	for i := range values {
		places = append(places, i)
	}
	return places, true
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

// add notes a difference, unless that replica has one in that part.
func (a *attempt) add(d verifyproto.Difference) {
	if !slices.ContainsFunc(a.result.Differences, func(o verifyproto.Difference) bool { return o.Node == d.Node && o.Part == d.Part }) {
		a.result.Differences = append(a.result.Differences, d)
	}
}

// compareEnds chooses the offsets. A replica that stays in sync without the committed records takes no further part.
func (a *attempt) compareEnds(ctx context.Context) error {
	end := a.leader().High
	if err := a.await(ctx, func(r *replica) bool { return r.End >= end }); err != nil {
		return err
	}
	a.replicas = slices.DeleteFunc(a.replicas, func(r *replica) bool {
		short := r.End < end && r.node != a.Leader
		if short {
			text := fmt.Sprintf("counts as in sync, and lacks the committed offsets %d to %d", r.End, end-1)
			a.add(verifyproto.Difference{Part: verifyproto.InEnd, Node: r.node, Offset: r.End, Text: text})
		}
		return short
	})
	a.result.From, a.result.To = min(a.highest(startOf), end), end
	return nil
}

// compareBatches also scrubs the logs.
func (a *attempt) compareBatches(ctx context.Context) error {
	s := &search{attempt: a, kind: verifyproto.OfBatches, offsets: verifyproto.Range{Low: a.result.From, High: a.result.To}}
	return a.searchBatches(ctx, s, a.result.To)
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
	a.result.From = min(a.highest(startOf), a.result.To) // the other parts have skipped what a start has passed meanwhile
	if a.ask.Background && a.all(func(r *replica) bool { return !r.Marked }) {
		return nil
	}
	served := a.leastStart()
	defer func(all []*replica) { a.replicas = all }(a.replicas)
	for high := a.result.From; high > served; high = min(high, a.highest(startOf)) {
		a.replicas = slices.DeleteFunc(slices.Clone(a.replicas), func(r *replica) bool { return r.Start >= high })
		if len(a.replicas) < 2 {
			break
		}
		if len(a.result.Differences) > 0 {
			a.cutShort = true
			break
		}
		committed := verifyproto.Range{Low: max(a.highest(startOf), served), High: a.result.To}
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
	if len(a.replicas) < 2 || a.intact() <= a.highest(startOf) && len(a.gaps) == 0 {
		return nil
	}
	if a.ask.SkipTable && len(a.gaps) == 0 { // only the keys tell whether a gap is a loss
		a.leaveOut(kafka.NoNode, "its compacted part costs more than the scrubber may spend")
		return nil
	}
	defer a.cluster.PauseCleaners(ctx, a.Epoch, a.nodes())()
	if err := a.refresh(ctx, verifyproto.StateAsk{}); err != nil {
		return err
	}
	// The end must lie behind every record in whose favour another has gone. The watermark of a new leader may be lower for a moment.
	rests := func(r *replica) bool { return !r.Cleaning && r.Intact <= a.leader().High }
	if err := a.await(ctx, rests); err != nil {
		return err
	}
	if !a.all(rests) {
		return fmt.Errorf("a cleaner did not finish its pass within %v", Patience)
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

// holds reports whether a replica has a transaction open. One whose log begins inside it knows a later first offset, so a transaction
// that began below from stands for any of its producer. A list that was cut says nothing about younger ones.
func holds(open []verifyproto.Transaction, t verifyproto.Transaction, from int64) bool {
	if len(open) >= verifyproto.OpenMost && open[len(open)-1].First < t.First {
		return true
	}
	return slices.ContainsFunc(open, func(o verifyproto.Transaction) bool {
		return o.Producer == t.Producer && (o.First == t.First || o.First < from)
	})
}

// compareOpen compares the transactions that began below the end. Markers keep arriving, so a replica differs only if it has one open
// after it has reached the place at which another had it closed.
func (a *attempt) compareOpen(ctx context.Context) error {
	from := a.highest(startOf)
	var doubted []verifyproto.Transaction
	earlier := make([][]verifyproto.Transaction, len(a.replicas))
	for i, r := range a.replicas {
		earlier[i] = r.Open
		for _, t := range r.Open {
			agreed := a.all(func(o *replica) bool { return holds(o.Open, t, from) })
			if from <= t.First && t.First < a.result.To && !agreed && !slices.Contains(doubted, t) {
				doubted = append(doubted, t)
			}
		}
	}
	if len(doubted) == 0 {
		return nil
	}
	if err := a.reach(ctx, a.highest(endOf)); err != nil {
		return err
	}
	if err := a.refresh(ctx, verifyproto.StateAsk{Deep: true}); err != nil {
		return err
	}
	for _, t := range doubted {
		if a.all(func(r *replica) bool { return !slices.Contains(r.Open, t) }) {
			continue
		}
		open := make([]bool, len(a.replicas))
		for i, r := range a.replicas {
			open[i] = holds(earlier[i], t, from) && holds(r.Open, t, from)
		}
		named, tie := outvoted(open)
		for _, i := range named {
			text := "has ended the transaction of producer %d from offset %d, which another replica has open"
			if open[i] {
				text = "has the transaction of producer %d from offset %d open, which another replica has ended"
			}
			text = fmt.Sprintf(text, t.Producer, t.First)
			a.add(verifyproto.Difference{Part: verifyproto.InOpen, Node: a.replicas[i].node, Offset: t.First, Tie: tie, Text: text})
		}
	}
	return nil
}

// leastStart is the offset below which no replica serves records. Those of a tiered partition keep different parts of it.
func (a *attempt) leastStart() int64 {
	if a.Tiered {
		return 0
	}
	return a.leader().Start
}

// compareStarts allows a follower a lower start for Patience, and a higher one as far as retention or object storage explains it. One that
// retention only may explain is left out.
func (a *attempt) compareStarts(ctx context.Context) error {
	least := a.leastStart()
	if err := a.await(ctx, func(r *replica) bool { return r.Start >= least }); err != nil {
		return err
	}
	leaders := a.leader().Start
	explained, most := leaders, leaders
	if a.highest(startOf) > most {
		now, err := a.stateOf(ctx, a.Leader, verifyproto.StateAsk{Deep: true})
		if err != nil {
			return err
		}
		if a.Tiered && now.TierEnd < 0 {
			return errors.New("the leader does not know yet what object storage has")
		}
		explained = max(now.Start, now.Expired, now.TierEnd)
		most = max(explained, now.Expendable)
	}
	starts := make([]int64, len(a.replicas))
	for i, r := range a.replicas {
		if starts[i] = r.Start; r.Start < least || r.Start > most {
			continue
		}
		starts[i] = leaders
		if r.Start > explained && !r.Filled {
			if err := a.judgeLack(ctx, r.node, verifyproto.Range{Low: explained, High: r.Start}); err != nil {
				return err
			}
		}
	}
	named, tie := outvoted(starts)
	for _, i := range named {
		own, theirs := a.replicas[i].Start, other(starts, named, starts[i])
		text := fmt.Sprintf("begins at offset %d, and another replica at %d", own, theirs)
		a.add(verifyproto.Difference{Part: verifyproto.InStart, Node: a.replicas[i].node, Offset: min(own, theirs), Tie: tie, Text: text})
	}
	return nil
}

// judgeLack leaves out a follower that begins behind some young records, unless the leader has the same table of keys without them.
func (a *attempt) judgeLack(ctx context.Context, node int32, lacks verifyproto.Range) error {
	if a.leader().Compacted && !a.ask.SkipTable {
		end := max(a.leader().High, lacks.High)
		var sums [2][verifyproto.Buckets]uint64
		for i, from := range []int64{lacks.Low, lacks.High} {
			d, err := a.digestOf(ctx, a.leader(), &verifyproto.DigestAsk{
				Kind: verifyproto.OfTable, Offsets: verifyproto.Range{Low: from, High: end},
				Positions: verifyproto.Range{High: verifyproto.Keys}, Seed: a.seed, Rate: a.ask.Rate, Background: a.ask.Background,
			})
			if err != nil {
				return err
			}
			sums[i] = d.Sums
		}
		if sums[0] == sums[1] {
			return nil
		}
	}
	const text = "it lacks the offsets %d to %d, which its leader has and which retention is not known to have deleted"
	a.leaveOut(node, fmt.Sprintf(text, lacks.Low, lacks.High-1))
	return nil
}
