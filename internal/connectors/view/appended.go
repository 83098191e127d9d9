package view

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// appendedRows has the rows that an appending view has yet to write, in the order of their records.
type appendedRows struct {
	changes    []change
	origins    []origin // of each change
	misfits    []misfit
	partitions int32 // of the view's topic
	keyed      bool
	bytes      int64
}

// origin is the record of a row.
type origin struct {
	input             int
	partition         int32
	offset, timestamp int64
}

// misfit is a record with a row that the declared types or the topic cannot take.
type misfit struct {
	origin
	cause error
}

// appendedSize is what a row takes at most besides its texts, in bytes.
const appendedSize = 128

func (s *stored) addAppended(ctx context.Context, step *incremental.Step) error {
	a := s.appended
	for c := range step.Changes {
		from := origin{c.Input, c.Partition, c.Offset, c.Timestamp}
		if c.Weight < 0 { // of a key that a user has had removed from the state; appended rows are never taken back
			continue
		}
		if err := s.packer.pack(c.Row); err != nil {
			a.misfits = append(a.misfits, misfit{from, err})
			continue
		}
		row := change{string(s.packer.packedKey), string(s.packer.packedValue)}
		large, err := s.tooLarge(ctx, row, s.writer.limits[s.Name])
		if err != nil {
			return err
		}
		if large != nil {
			a.misfits = append(a.misfits, misfit{from, large})
			continue
		}
		a.changes, a.origins = append(a.changes, row), append(a.origins, from)
		if a.bytes += int64(appendedSize + plan.Allocated(len(row.key)) + plan.Allocated(len(row.value))); a.bytes > s.memory.bytes[forRows] {
			if err := s.memory.hold(forRows, a.bytes+64<<10); err != nil {
				return err
			}
		}
	}
	return nil
}

// resolveMisfits skips or rejects the records of the misfits, with all their rows, or returns a pause.
func (s *stored) resolveMisfits(ctx context.Context) error {
	if s.appended == nil || len(s.appended.misfits) == 0 {
		return nil
	}
	a, passed := s.appended, make(map[origin]bool)
	defer a.remove(passed)
	for _, m := range a.misfits {
		in := s.inputs[m.input]
		at := connectors.Position{Topic: in.Topic, Partition: m.partition, Offset: m.offset}
		if large, is := errors.AsType[*largeRow](m.cause); is && limitOf(ctx, s.client, s.Name) != large.limit {
			return errRestart // a producer keeps the limit that it has begun with
		}
		if !passed[m.origin] && !slices.Contains(s.skipped, at) {
			if s.Rejects == "" {
				return pause{&badRecord{at: at, view: s.Name, timestamp: time.UnixMilli(m.timestamp), cause: fmt.Errorf("the record at %s: %w", at, m.cause)}}
			}
			r, err := recordAt(ctx, &in.tail, m.partition, m.offset)
			if err != nil || r == nil {
				return pause{errors.Join(fmt.Errorf("the record at %s cannot be read again, to be rejected", at), err)}
			}
			s.rejects = append(s.rejects, s.rejectOf(r, m.cause))
		}
		passed[m.origin] = true
	}
	return nil
}

// remove drops the rows and the misfits of some records.
func (a *appendedRows) remove(records map[origin]bool) {
	a.misfits = slices.DeleteFunc(a.misfits, func(m misfit) bool { return records[m.origin] })
	kept := 0
	for i, from := range a.origins {
		if !records[from] {
			a.changes[kept], a.origins[kept] = a.changes[i], from
			kept++
		}
	}
	a.changes, a.origins = a.changes[:kept], a.origins[:kept]
}

func (a *appendedRows) difference() *Difference {
	return &Difference{Rows: int64(len(a.changes)), Missing: int64(len(a.changes)), changes: a.changes}
}

// place gives the record of a row the timestamp of its origin. Without a key it also gets the partition, so that the order stays.
func (a *appendedRows) place(index int, r *kgo.Record) {
	from := a.origins[index]
	if from.timestamp > 0 {
		r.Timestamp = time.UnixMilli(from.timestamp)
	}
	if !a.keyed {
		r.Partition = from.partition % a.partitions
	}
}

func (a *appendedRows) reset() { a.changes, a.origins, a.bytes = nil, nil, 0 }

// recordAt returns nil if the log has no committed record at an offset.
func recordAt(ctx context.Context, of *scan.Tail, partition int32, offset int64) (found *kgo.Record, _ error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	tail := scan.Tail{Client: of.Client, Topic: of.Topic, ID: of.ID, Leaders: of.Leaders}
	err := tail.Read(ctx, []scan.Range{{Partition: partition, From: offset, To: offset + 1}}, func(part scan.Part) error {
		if len(part.Records) > 0 {
			found = part.Records[0]
		}
		return nil
	})
	return found, err
}
