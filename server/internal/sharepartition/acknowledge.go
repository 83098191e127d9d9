package sharepartition

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The types of acknowledgement (KIP-932, KIP-1222).
const (
	ackGap     int8 = iota // the log has no record at the offset
	ackAccept              // the record was processed
	ackRelease             // the record is to be delivered again
	ackReject              // the record cannot be processed
	ackRenew               // the record is still being processed: the lock starts again
)

// Acknowledgement is an acknowledgement batch: a range of offsets with one type for all, or with one for each offset.
type Acknowledgement struct {
	First, Last int64
	Types       []int8
}

// CheckAcknowledgements validates the acknowledgement batches of one partition. renew says that the request has is_renew_ack set, without
// which the type renew is invalid.
func CheckAcknowledgements(acks []Acknowledgement, renew bool) error {
	last := int64(-1)
	for i := range acks {
		a := &acks[i]
		switch n := int64(len(a.Types)); {
		case a.First > a.Last || a.First < last:
			return kafka.InvalidRequest.Errorf("an acknowledgement batch from offset %d to %d follows offset %d", a.First, a.Last, last)
		case n == 0 || n > 1 && a.Last-a.First != n-1:
			return kafka.InvalidRequest.Errorf("the acknowledgement batch from offset %d to %d has %d types", a.First, a.Last, n)
		}
		for _, kind := range a.Types {
			if kind < ackGap || kind > ackRenew || kind == ackRenew && !renew {
				return kafka.InvalidRequest.Errorf("the acknowledgement batch from offset %d to %d has the invalid type %d", a.First, a.Last, kind)
			}
		}
		last = a.Last
	}
	return nil
}

// typeAt returns the type for an offset, and the last offset up to which the type stays the same.
func (a *Acknowledgement) typeAt(offset int64) (kind int8, last int64) {
	if len(a.Types) == 1 {
		return a.Types[0], a.Last
	}
	at := int(offset - a.First)
	kind = a.Types[at]
	for at+1 < len(a.Types) && a.Types[at+1] == kind {
		at++
	}
	return kind, a.First + int64(at)
}

// Acknowledge applies the acknowledgements of a member: all of them or, with an error, none. They take effect when they are written, except
// that a lock is renewed at once. writes reports whether there is anything to write. Offsets before the start offset are ignored.
func (s *State) Acknowledge(member string, acks []Acknowledgement, settings *Settings, now time.Duration) (writes bool, err error) {
	for len(acks) > 0 && acks[0].Last < s.start {
		acks = acks[1:]
	}
	if len(acks) == 0 {
		return false, nil
	}
	e, next, until := s.edit(acks[0].First), s.start, now+settings.LockDuration
	var accepted time.Duration
	for i := range acks {
		a := &acks[i]
		from := max(a.First, s.start)
		switch {
		case len(s.runs) == 0:
			return false, kafka.InvalidRecordState.Errorf("the records from offset %d to %d are not acquired", a.First, a.Last)
		case a.Last >= s.next:
			return false, kafka.InvalidRequest.Errorf("the records from offset %d to %d were never acquired", max(a.First, s.next), a.Last)
		case from < next:
			return false, kafka.InvalidRecordState.Errorf("the request acknowledges offset %d twice", from)
		}
		e.keep(from)
		for from <= a.Last {
			kind, last := a.typeAt(from)
			e.change(last+1, func(r *run) {
				switch {
				case err != nil:
				case !r.locked():
					err = kafka.InvalidRecordState.Errorf("the records from offset %d to %d are not acquired", r.first, r.last)
				case r.member != member:
					err = kafka.InvalidRecordState.Errorf("another member has acquired the records from offset %d to %d", r.first, r.last)
				case kind == ackRenew && !settings.Renew:
					err = kafka.InvalidRecordState.Errorf("the group does not allow to renew acquisition locks (share.renew.acknowledge.enable)")
				case kind == ackRenew:
					r.until = until
				default:
					r.pending, r.next, r.write, r.rejected, writes = true, settings.statusAfter(kind, r), due, kind == ackReject, true
					if kind == ackAccept {
						accepted = max(accepted, r.attempts.acquired)
					}
				}
			})
			from = last + 1
		}
		next = from
		if err == nil && e.runs() > maxRuns {
			err = kafka.InvalidRequest.Errorf("the records from offset %d to %d have too many different states", s.start, s.next-1)
		}
		if err != nil {
			return false, err
		}
	}
	e.commit()
	s.Accepted(accepted)
	s.due = s.due || writes
	return writes, nil
}

// statusAfter is the status of acquired records after an acknowledgement.
func (o *Settings) statusAfter(kind int8, r *run) status {
	switch {
	case kind == ackAccept:
		return acknowledged
	case kind == ackRelease && !o.givesUp(r):
		return available
	case kind != ackGap && o.writesLetters():
		return archiving
	}
	return archived
}

// Release releases all records that a member has acquired. It takes effect when it is written; writes reports whether there is anything to
// write.
func (s *State) Release(member string, settings *Settings) (writes bool) {
	for i := range s.runs {
		if r := &s.runs[i]; r.locked() && r.member == member {
			r.pending, r.next, r.write, writes = true, settings.statusAfter(ackRelease, r), due, true
		}
	}
	s.due = s.due || writes
	return writes
}

// Expire releases records whose lock has expired, and returns how many there were. Records with a pending acknowledgement stay as they
// are until its write ends. Records that have waited long enough become due.
func (s *State) Expire(settings *Settings, now time.Duration) (expired int64) {
	if now < s.wake {
		return 0
	}
	s.wake = never
	for i := range s.runs {
		r := &s.runs[i]
		switch {
		case !r.locked() && !r.waits():
		case r.until > now:
			s.wake = min(s.wake, r.until)
		case r.waits():
			r.until = 0
		default:
			r.write, expired = due, expired+r.records()
			r.set(settings.statusAfter(ackRelease, r))
			s.delay(r, settings, now)
		}
	}
	s.due = s.due || expired > 0
	s.merge()
	s.advance()
	return expired
}

// Extend extends all locks.
func (s *State) Extend(d time.Duration) {
	for i := range s.runs {
		if r := &s.runs[i]; r.status == acquired {
			r.until += d
		}
	}
}

// Write fills in a request with what changed since the last one; it returns false when nothing did. Written must be called before the next
// Write.
//
// The start offset is the one after this write has succeeded, and covers all terminal records before it. So a group whose members
// acknowledge records in order stores one number.
func (s *State) Write(to *wire.WriteShareGroupStateRequestPartitions) bool {
	if !s.due {
		return false
	}
	s.due, s.unsaved = false, false
	to.StartOffset, to.DeliveryCompleteCount, to.StateBatches = s.next, 0, nil
	for i := range s.runs {
		r := &s.runs[i]
		if r.write == due {
			r.write = underWay
		}
		state, count := r.eventual(), r.count
		switch {
		case state.terminal() && to.StartOffset == s.next:
			continue
		case state.terminal():
			to.DeliveryCompleteCount += int32(r.records())
		default:
			to.StartOffset = min(to.StartOffset, r.first)
		}
		if r.write != underWay {
			continue
		}
		if state == acquired { // acquired again since the change: an acquisition is not stored
			state, count = available, count-1
		} else if state.terminal() && (r.first-s.start > exactSpan || count == maxCount) { // it must outrank what is stored
			state, count = archived, max(count, maxDeliveries)
		}
		if n := len(to.StateBatches); n > 0 {
			last := &to.StateBatches[n-1]
			if last.LastOffset+1 == r.first && last.DeliveryState == int8(state) && last.DeliveryCount == count {
				last.LastOffset = r.last
				continue
			}
		}
		to.StateBatches = append(to.StateBatches, wire.WriteShareGroupStateRequestStateBatches{FirstOffset: r.first, LastOffset: r.last, DeliveryState: int8(state), DeliveryCount: count})
	}
	return true
}

// Written ends the last write. If it failed, acknowledged records are acquired again, by the same member. Changes that were in effect before,
// such as an expired lock, remain due. The delay of released records begins now.
func (s *State) Written(ok bool, settings *Settings, now time.Duration) {
	for i := range s.runs {
		r := &s.runs[i]
		if r.write != underWay {
			continue
		}
		r.write = written
		switch {
		case r.pending && ok:
			r.set(r.next)
			s.delay(r, settings, now)
		case r.pending:
			r.pending, r.next, r.rejected = false, available, false
			s.wake = min(s.wake, r.until)
		case !ok:
			r.write = due
		case r.status.terminal():
			r.set(r.status)
		}
	}
	s.unsaved, s.failed = !ok, !ok
	s.merge()
	s.advance()
}
