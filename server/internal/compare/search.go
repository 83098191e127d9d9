package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// maxRounds bounds the rounds of digests in one search. Ten rounds narrow all offsets or keys down to one item.
const maxRounds = 24

var errDamaged = errors.New("its log is damaged")

// search narrows down ranges by their digests, to find the first item at which each replica differs from the majority.
type search struct {
	*attempt
	kind    verifyproto.Kind
	offsets verifyproto.Range
	rounds  int
	found   []find
	// settled are the positions at which each replica agrees with the majority, or is among those found.
	settled []verifyproto.Range
}

// find is a difference, and a node that has a record at its offset.
type find struct {
	verifyproto.Difference
	holder int32
}

// floor is the position below which the replicas may differ, because retention or compaction has been there.
func (s *search) floor() int64 {
	if s.kind == verifyproto.OfTable {
		return 0
	}
	return max(s.offsets.Low, s.group.floor())
}

func (s *search) within(ctx context.Context, positions verifyproto.Range) error {
	if s.rounds == maxRounds && len(s.found) > 0 {
		return nil
	}
	if s.rounds == maxRounds {
		return errChanged
	}
	listing := s.rounds > 0
	digests, err := s.read(ctx, positions)
	if err != nil {
		return err
	}
	few := !slices.ContainsFunc(digests, func(d *verifyproto.Digest) bool { return d.Count > verifyproto.MaxItems })
	if few && listing {
		s.compareItems(digests)
		s.settle(positions)
		return nil
	}
	sums := make([]uint64, len(digests))
	for b := range verifyproto.Buckets {
		for i, d := range digests {
			sums[i] = d.Sums[b]
		}
		bucket := positions.Bucket(b)
		bucket.Low = max(bucket.Low, s.floor())
		named, _ := outvoted(sums)
		if bucket.Low >= bucket.High || !slices.ContainsFunc(named, s.isUnnamed) {
			s.settle(bucket)
			continue
		}
		if few {
			return s.within(ctx, positions)
		}
		if err := s.within(ctx, bucket); err != nil {
			return err
		}
	}
	return nil
}

// settle notes positions, as far as the replicas report to have read them.
func (s *search) settle(positions verifyproto.Range) {
	if s.kind == verifyproto.OfBatches {
		positions = s.held(max(positions.Low, s.floor()), positions.High)
	}
	s.settled = append(s.settled, positions)
}

func (s *search) isUnnamed(index int) bool {
	return !slices.ContainsFunc(s.found, func(f find) bool { return f.Node == s.group[index].node })
}

// read gets a digest from each replica.
func (s *search) read(ctx context.Context, positions verifyproto.Range) ([]*verifyproto.Digest, error) {
	request := verifyproto.DigestRequest{
		Kind: s.kind, Offsets: s.offsets, Positions: positions, Seed: s.seed, Rate: s.request.Rate, Background: s.request.Background,
		List: s.rounds > 0, Scrub: s.rounds == 0 && s.kind == verifyproto.OfBatches,
	}
	s.rounds++
	digests := make([]*verifyproto.Digest, len(s.group))
	err := s.each(func(i int, r *replica) (err error) {
		digests[i], err = s.digestOf(ctx, r, &request)
		return err
	})
	for i, d := range digests {
		if d != nil && d.Damage != nil {
			text := fmt.Sprintf("is damaged at offset %d", d.Damage.Offset)
			s.damaged = append(s.damaged, verifyproto.Difference{Part: verifyproto.InDamage, Node: s.group[i].node, Offset: d.Damage.Offset, Text: text})
		}
	}
	if err == nil && s.kind == verifyproto.OfTable && (s.highest(startOf) > s.offsets.Low || s.intact() > s.offsets.High) {
		err = errChanged
	}
	if err == nil && request.Scrub {
		s.enter(byScrub, s.nodes(), s.held(0, s.end))
	}
	return digests, err
}

// digestOf asks one replica, and takes its new state. A digest with damage comes with an error.
func (a *attempt) digestOf(ctx context.Context, r *replica, request *verifyproto.DigestRequest) (*verifyproto.Digest, error) {
	response, err := a.cluster.Query(ctx, r.node, verifyproto.Request{Epoch: a.Epoch, Digest: request})
	switch {
	case err != nil:
		return nil, err
	case response.Digest == nil:
		return nil, verifyproto.ErrUnsupported
	case response.Digest.Damage != nil:
		return response.Digest, errDamaged
	}
	return response.Digest, r.update(response.Digest.After)
}

// entry is what one replica has at a position.
type entry struct {
	verifyproto.Item
	present bool
}

// isAhead reports whether a copy of the other entry would lose a record: that one is missing or older.
func (e entry) isAhead(other entry) bool {
	return e.present && (!other.present || other.Offset < e.Offset)
}

// compareItems compares lists of items, in the order of their offsets.
func (s *search) compareItems(digests []*verifyproto.Digest) {
	rows, floor := map[int64][]entry{}, s.floor()
	for i, d := range digests {
		for _, item := range d.Items {
			if item.Position < floor {
				continue
			}
			if rows[item.Position] == nil {
				rows[item.Position] = make([]entry, len(digests))
			}
			rows[item.Position][i] = entry{item, true}
		}
	}
	order := slices.SortedFunc(maps.Keys(rows), func(a, b int64) int {
		return cmp.Or(cmp.Compare(rows[a][oldest(rows[a])].Offset, rows[b][oldest(rows[b])].Offset), cmp.Compare(a, b))
	})
	for _, position := range order {
		row := rows[position]
		named, tie := outvoted(row)
		for _, i := range named {
			if !s.isUnnamed(i) {
				continue
			}
			first, theirs := oldest(row), other(row, named, row[i])
			d := verifyproto.Difference{Node: s.group[i].node, Offset: row[first].Offset, Tie: tie || row[i].isAhead(theirs)}
			d.Part, d.Text = describe(s.kind, row[i], theirs)
			s.found = append(s.found, find{d, s.group[first].node})
		}
	}
}

// oldest returns the index of the entry with the lowest offset.
func oldest(row []entry) (index int) {
	lowest := int64(math.MaxInt64)
	for i, e := range row {
		if e.present && e.Offset < lowest {
			index, lowest = i, e.Offset
		}
	}
	return index
}

func describe(kind verifyproto.Kind, own, theirs entry) (verifyproto.Part, string) {
	if kind == verifyproto.OfTable {
		switch {
		case !own.present:
			return verifyproto.InKey, fmt.Sprintf("lacks a key whose value another replica has at offset %d", theirs.Offset)
		case !theirs.present:
			return verifyproto.InKey, fmt.Sprintf("has a value at offset %d for a key that another replica lacks", own.Offset)
		}
		return verifyproto.InKey, fmt.Sprintf("has a value at offset %d for a key that has another one at offset %d elsewhere", own.Offset, theirs.Offset)
	}
	noun := "batch"
	if kind == verifyproto.OfRecords {
		noun = "record"
	}
	switch {
	case !own.present:
		return verifyproto.InBatch, fmt.Sprintf("lacks the %s at offset %d", noun, theirs.Offset)
	case !theirs.present:
		return verifyproto.InBatch, fmt.Sprintf("has a %s at offset %d that another replica lacks", noun, own.Offset)
	case own.Hash != theirs.Hash:
		return verifyproto.InBatch, fmt.Sprintf("has another %s at offset %d", noun, own.Offset)
	case own.Aborted:
		return verifyproto.InAborted, fmt.Sprintf("counts the batch at offset %d as aborted, and another replica does not", own.Offset)
	}
	return verifyproto.InAborted, fmt.Sprintf("serves the batch at offset %d, which another replica counts as aborted", own.Offset)
}

// report enters what was settled and found in the ledger. A key that cannot be read is left out.
func (s *search) report(ctx context.Context) {
	nodes := s.nodes()
	if s.kind == verifyproto.OfBatches {
		for _, offsets := range s.settled {
			s.enter(byBatches, nodes, offsets)
		}
	} else if _, found := firstHole(verifyproto.Range{High: verifyproto.Keys}, s.settled); !found {
		s.enter(byTable, nodes, s.held(s.offsets.Low, s.offsets.High))
	}
	for _, f := range s.found {
		if f.Part == verifyproto.InKey && !s.request.Background {
			response, _ := s.cluster.Query(ctx, f.holder, verifyproto.Request{Epoch: s.Epoch, Key: &verifyproto.KeyRequest{Offset: f.Offset}})
			f.Key = response.Key
		}
		s.add(f.Difference)
	}
}
