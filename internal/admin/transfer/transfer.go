// Package transfer takes records of a topic to another topic or to a file, from their stored bytes. It also sends the dead letters of a
// share group back to their origin.
//
// A transfer holds one response of each broker and a few megabytes of records, however many it moves.
package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// Position identifies a record of a topic. Its text is PARTITION/OFFSET.
type Position struct {
	Partition int32
	Offset    int64
}

func positionOf(r *scan.Record) Position { return Position{r.Partition, r.Offset} }

func (p Position) String() string { return fmt.Sprintf("%d/%d", p.Partition, p.Offset) }

// ParsePositions parses positions. It returns nil for nil.
func ParsePositions(texts []string) ([]Position, error) {
	if texts == nil {
		return nil, nil
	}
	positions := make([]Position, len(texts))
	for i, text := range texts {
		before, after, _ := strings.Cut(text, "/")
		partition, errPartition := strconv.ParseUint(before, 10, 31)
		offset, errOffset := strconv.ParseUint(after, 10, 62)
		if errPartition != nil || errOffset != nil {
			return nil, fmt.Errorf("%.50q names no record; write PARTITION/OFFSET, such as 0/17", text)
		}
		positions[i] = Position{int32(partition), int64(offset)}
	}
	return positions, nil
}

func comparePositions(a, b Position) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// Selection says which records of a topic are transferred.
type Selection struct {
	Topic  *scan.Topic
	Ranges []scan.Range
	Chosen []Position              // only these records of the ranges; nil for all
	Match  func(*scan.Record) bool // nil for all
	Limit  int64                   // of the matches; 0 for none
	Budget scan.Budget

	listed *listedLetters // replaces the reading of Topic, unless it is nil
}

// MaxRecords returns how many records the selection can have.
func (s Selection) MaxRecords() int64 {
	limit := scan.Size(s.Ranges)
	if s.Chosen != nil {
		limit = min(limit, int64(len(s.Chosen)))
	}
	return min(limit, cmp.Or(s.Limit, limit))
}

// Sink takes the records of a transfer.
type Sink interface {
	// Write takes a record, which is valid until it returns. It may keep the record in a buffer.
	Write(context.Context, *scan.Record) error
	// Flush empties the buffer.
	Flush(context.Context) error
	// Written returns how many records have arrived.
	Written() int64
}

// Progress is how far a transfer has come.
type Progress struct {
	Read    int64 `json:"read"`
	Total   int64 `json:"total"` // offsets to read
	Matched int64 `json:"matched"`
	Written int64 `json:"written"`
	Skipped int64 `json:"skipped,omitempty"` // dead letters that were sent back before
	// Problems are sentences about records that are missing from the result. Notes say what else the user must know.
	Problems []string `json:"problems,omitempty"`
	Notes    []string `json:"notes,omitempty"`
}

// maxProblems is how many problems a transfer lists.
const maxProblems = 10

func (p *Progress) mention(format string, args ...any) {
	const more = "More records have problems."
	switch text := fmt.Sprintf(format, args...); {
	case slices.Contains(p.Problems, text):
	case len(p.Problems) < maxProblems:
		p.Problems = append(p.Problems, text)
	case len(p.Problems) == maxProblems:
		p.Problems = append(p.Problems, more)
	}
}

// Note adds the notes that the progress lacks.
func (p *Progress) Note(texts ...string) {
	for _, text := range texts {
		if !slices.Contains(p.Notes, text) {
			p.Notes = append(p.Notes, text)
		}
	}
}

var errLimit = errors.New("the transfer has its limit")

// Run gives the selected records to a sink, those of one partition in order. If it returns no error and no Problems, all have arrived.
// It calls report, unless that is nil, after each round of fetches; an error of report ends the transfer.
func (s Selection) Run(ctx context.Context, to Sink, report func(Progress) error) (p Progress, err error) {
	passes, meter, unseen := s.passes(), s.Budget.Start(), make(map[Position]bool, len(s.Chosen))
	for _, position := range s.Chosen {
		unseen[position] = true
	}
	for _, ranges := range passes {
		p.Total += scan.Size(ranges)
	}
	take := func(r *scan.Record) error {
		p.Read++
		if s.Chosen != nil && !unseen[positionOf(r)] {
			return nil
		}
		delete(unseen, positionOf(r))
		if s.Match != nil && !s.Match(r) {
			return nil
		}
		p.Matched++
		if err := to.Write(ctx, r); err != nil || p.Matched != s.Limit {
			return err
		}
		return errLimit
	}
	flush := func() error {
		err := to.Flush(ctx)
		p.Written = to.Written()
		if err != nil || report == nil {
			return err
		}
		return report(p)
	}
	for i := 0; i < len(passes) && err == nil; i++ {
		if s.listed != nil {
			err = s.listed.run(passes[i], take, flush)
			continue
		}
		reading := s.Topic.Scan(passes[i], meter)
		reading.Fetched = flush
		err = reading.Run(ctx, take)
		for _, text := range reading.Problems {
			p.mention("%s", text)
		}
	}
	switch err {
	case errLimit:
		err = flush()
	case nil:
		err = to.Flush(ctx) // a file without records may have a header
		for _, position := range s.Chosen {
			if unseen[position] {
				p.mention("%s has no record %v, or its transaction is not committed.", s.Topic.Detail.Topic, position)
			}
		}
	}
	p.Written = to.Written()
	return p, err
}

// maxGap is how many offsets between two chosen records are read rather than skipped with another request.
const maxGap = 1000

// passes returns the ranges to read. A scan takes one range of each partition, so chosen records that lie far apart need several.
func (s Selection) passes() (all [][]scan.Range) {
	if s.Chosen == nil {
		return [][]scan.Range{s.Ranges}
	}
	bounds := make(map[int32]scan.Range, len(s.Ranges))
	for _, r := range s.Ranges {
		bounds[r.Partition] = r
	}
	var last *scan.Range
	pass := 0
	for _, position := range slices.SortedFunc(slices.Values(s.Chosen), comparePositions) {
		switch within := bounds[position.Partition]; {
		case position.Offset < within.From || position.Offset >= within.To:
			continue
		case last == nil || last.Partition != position.Partition:
			pass = 0
		case position.Offset-last.To < maxGap:
			last.To = position.Offset + 1
			continue
		default:
			pass++
		}
		if pass == len(all) {
			all = append(all, nil)
		}
		all[pass] = append(all[pass], scan.Range{Partition: position.Partition, From: position.Offset, To: position.Offset + 1})
		last = &all[pass][len(all[pass])-1]
	}
	return all
}

// Each is a sink that calls a function, and writes nothing.
type Each func(*scan.Record) error

// Write implements Sink.
func (e Each) Write(_ context.Context, r *scan.Record) error { return e(r) }

// Flush implements Sink.
func (Each) Flush(context.Context) error { return nil }

// Written implements Sink.
func (Each) Written() int64 { return 0 }
