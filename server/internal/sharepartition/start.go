package sharepartition

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// errStillCopying says that a linked partition has not reached the group's start yet.
var errStillCopying = errors.New("the link has yet to copy the records from before the group's start")

// initialState returns the state of a group without a stored one. Its start offset is due to be stored at once. Without that: 1. a group
// starts at the end of an idle partition, 2. its members leave or the leader changes, 3. records arrive, 4. the group starts at the new end.
//
// startMs is the time at which the group coordinator has the group start unless share.auto.offset.reset is set, or 0.
func (p *partition) initialState(settings *Settings, startMs int64) (*State, error) {
	offset, err := p.log.OffsetOf(kafka.TimestampLatest)              // first, or a record that arrives after a search without result would be skipped
	if err == nil && settings.Reset == "" && settings.ReadCommitted { // the records of open transactions are still to come
		var stable int64
		stable, err = p.log.End(true)
		offset = min(offset, stable)
	}
	if err != nil {
		return nil, err
	}
	found := kafka.NoOffset
	switch r := parseReset(settings.Reset); {
	case settings.Reset == "" && startMs > 0:
		found, err = p.firstSince(startMs)
	case r.earliest:
		found, err = p.log.OffsetOf(kafka.TimestampEarliest)
	case r.back > 0:
		found, err = p.log.OffsetOf(max(0, time.Now().Add(-r.back).UnixMilli()))
	}
	if err != nil {
		return nil, err
	}
	if found >= 0 {
		offset = min(offset, found)
	}
	state := New(offset)
	state.due = true
	return state, nil
}

// firstSince returns the offset of the first record that was written since a time, or NoOffset. Only their timestamps tell when copied
// records were written. All records behind a promotion since that time count, whatever their timestamps are.
func (p *partition) firstSince(ms int64) (int64, error) {
	partition := p.m.image.Load().Partition(p.topic, p.partition)
	found, err := p.log.OffsetOf(ms)
	if err != nil || partition == nil {
		return found, err
	}
	switch c := partition.LinkCopy(); {
	case partition.Link != metadata.LinkNone && found < 0:
		// Without this: 1. a deleted topic is restored while its workers run, 2. they start at the end of what has been copied so far,
		// 3. they repeat the finished jobs behind it.
		return 0, errStillCopying
	case partition.Link == metadata.LinkNone && c.CompleteMs >= ms && (found < 0 || c.CompleteEnd < found):
		return c.CompleteEnd, nil
	}
	return found, nil
}
