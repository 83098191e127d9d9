package compare

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// page is the unconsumed rest of the last list of records from one replica. It has all of that replica's remaining records before the
// offset next.
type page struct {
	records verifyproto.Records
	next    int64
}

// slot is what one replica has at an offset.
type slot struct {
	verifyproto.Record
	present bool
}

func (s slot) entry() entry {
	return entry{verifyproto.Item{Offset: s.Offset, Hash: uint64(s.Hash), Aborted: s.Role == verifyproto.Aborted}, s.present}
}

// compareRecords merges the replicas' lists of the records in a range. It reads each log once, and keeps one page of each in memory.
// committed are the offsets whose markers count.
func (a *attempt) compareRecords(ctx context.Context, committed, within verifyproto.Range) error {
	pages := slices.Repeat([]page{{next: within.Low}}, len(a.group))
	row := make([]slot, len(pages))
	for listed := within.Low; listed < within.High; {
		err := a.each(func(i int, r *replica) (err error) {
			if pages[i].next == listed {
				pages[i], err = a.pageOf(ctx, r, committed, verifyproto.Range{Low: listed, High: within.High})
			}
			return err
		})
		if err != nil {
			return err
		}
		low := listed
		listed = within.High
		for _, p := range pages {
			listed = min(listed, p.next)
		}
		for offset := takeRow(pages, row, listed); offset < listed; offset = takeRow(pages, row, listed) {
			a.compareRecord(offset, row)
		}
		a.enter(bySharedRecords, a.nodes(), a.held(low, listed))
		a.enter(byRecords, a.nodes(), a.held(max(low, a.floor()), listed))
	}
	return nil
}

func (a *attempt) pageOf(ctx context.Context, r *replica, committed, within verifyproto.Range) (page, error) {
	d, err := a.digestOf(ctx, r, &verifyproto.DigestRequest{
		Kind: verifyproto.OfRecords, Offsets: committed, Positions: within, Seed: a.seed, Rate: a.request.Rate, Background: a.request.Background,
	})
	if err != nil {
		return page{}, err
	}
	if d.Next <= within.Low {
		return page{}, errors.New("its list of records does not advance")
	}
	return page{d.Records, d.Next}, nil
}

// takeRow moves the records with the lowest offset from the pages to the row, and returns that offset. It returns limit if none is lower.
func takeRow(pages []page, row []slot, limit int64) (lowest int64) {
	lowest = limit
	for _, p := range pages {
		if first, _, ok := p.records.Next(); ok {
			lowest = min(lowest, first.Offset)
		}
	}
	if lowest == limit {
		return limit
	}
	for i := range pages {
		row[i] = slot{}
		if first, rest, ok := pages[i].records.Next(); ok && first.Offset == lowest {
			row[i], pages[i].records = slot{first, true}, rest
		}
	}
	return lowest
}

// compareRecord applies the rules 1 and 2 of the invariant to one offset.
func (a *attempt) compareRecord(offset int64, row []slot) {
	if !slices.ContainsFunc(row, func(s slot) bool { return s != row[0] }) || offset < a.highest(startOf) {
		return
	}
	needed := offset >= a.floor() && slices.ContainsFunc(row, func(s slot) bool { return s.present && s.Role == verifyproto.Served })
	compacted := !a.all(func(r *replica) bool { return !r.Compacted })
	nodes, votes := make([]int32, 0, 8), make([]slot, 0, 8)
	for i, s := range row {
		node := a.group[i].node
		if s.present || needed && !compacted {
			nodes, votes = append(nodes, node), append(votes, s)
		} else if _, noted := a.gaps[node]; needed && !noted {
			a.gaps[node] = offset
		}
	}
	if slices.ContainsFunc(votes, func(s slot) bool { return s != votes[0] }) {
		a.nameForRecord(offset, nodes, votes)
	}
}

// nameForRecord names the nodes that are outvoted, unless they differ elsewhere too. Such a node causes no tie.
func (a *attempt) nameForRecord(offset int64, nodes []int32, votes []slot) {
	named, tie := outvoted(votes)
	fresh := slices.DeleteFunc(slices.Clone(named), func(i int) bool { return a.named(nodes[i]) })
	if tie && !slices.ContainsFunc(fresh, func(i int) bool { return votes[i] != votes[fresh[0]] }) {
		for _, i := range fresh {
			a.contested[nodes[i]] = true
		}
		return
	}
	for _, i := range fresh {
		own, theirs := votes[i].entry(), other(votes, named, votes[i]).entry()
		d := verifyproto.Difference{Node: nodes[i], Offset: offset, Tie: tie || own.isAhead(theirs)}
		d.Part, d.Text = describe(verifyproto.OfRecords, own, theirs)
		a.add(d)
	}
}
