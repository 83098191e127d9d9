package jdbc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// A deletion that would cascade to another table of the sink waits until that table's own records have removed the children. Meanwhile the
// sink writes later records, but the worker commits no offset beyond the deletion, so a crash loses nothing. A later record of the same key
// cancels the deletion, because the children may then belong to the new row.
//
// Two kinds of record cannot be overtaken, and so stall their partition: a truncation that would cascade, and a row that the database
// refuses while its table has deferred deletions, whose rows may have its unique values.

const (
	// deferralTimeout is how long a record waits before the sink pauses its partition and raises a finding. It still retries after that.
	deferralTimeout = 5 * time.Minute
	// maxDeferred bounds the memory of a partition's deferred deletions, apart from the batches that are on their way when it is paused.
	maxDeferred = 10_000
)

// deferrals has the records that wait. The zero value has none.
type deferrals struct {
	deletions map[rowID]*deferral
	stalls    map[connect.TopicPartition]*stall
	paused    map[connect.TopicPartition]bool
	retryAt   time.Time
}

// rowID identifies a row by its table and the texts of its key.
type rowID struct{ table, key string }

// deferral is a record that waits.
type deferral struct {
	record connect.SinkRecord
	table  string
	cause  *foreignKey // nil for a row that the database has refused
	since  time.Time

	reported bool // it has a finding
}

func deferralOf(r *row) deferral {
	return deferral{record: *r.record, table: r.table, cause: r.blockedBy, since: time.Now()}
}

// stall is a record that waits, with the later records of its partition.
type stall struct {
	deferral
	behind []connect.SinkRecord
}

// stallError ends the writing of a batch at a record that stalls. All earlier records are written or deferred.
type stallError struct{ deferral }

func (stallError) Error() string { return "the record waits for deletions in another table" }

// errBlockedTruncation has write split a batch, until the truncation is alone.
var errBlockedTruncation = errorf(badRecord, "the truncation would cascade")

func (d *deferrals) waiting() bool { return len(d.deletions)+len(d.stalls) > 0 }

func (s *sink) rowID(r *row) rowID {
	var key strings.Builder
	for _, f := range r.fields {
		if f.key {
			fmt.Fprintf(&key, "%q", s.encoder.text(f.schema, f.value))
		}
	}
	return rowID{r.table, key.String()}
}

// finish takes a row whose transaction is committed. It reports the record as done, or defers it.
func (s *sink) finish(r *row) {
	d := &s.deferrals
	if r.blockedBy == nil && len(d.deletions) == 0 {
		s.t.Done(r.mark)
		return
	}
	id, w := s.rowID(r), deferralOf(r)
	if earlier := d.deletions[id]; earlier != nil {
		delete(d.deletions, id)
		w.since, w.reported = earlier.since, earlier.reported
		if recordIDOf(earlier.record.Mark) != recordIDOf(r.mark) {
			s.t.Done(earlier.record.Mark)
		}
	}
	if r.blockedBy == nil {
		s.t.Done(r.mark)
		return
	}
	if d.deletions == nil {
		d.deletions = map[rowID]*deferral{}
	}
	d.deletions[id] = &w
	s.t.Hold(r.mark)
}

// refusalWhileWaiting takes a row that was refused in a transaction of its own. It returns nil if the refusal is the record's fault.
func (s *sink) refusalWhileWaiting(r *row, cause error) error {
	stalls := errors.Is(cause, errBlockedTruncation)
	for id, d := range s.deferrals.deletions {
		if recordIDOf(d.record.Mark) == recordIDOf(r.mark) { // the worker no longer has its bytes for the dead-letter queue
			return s.explained(r, cause)
		}
		stalls = stalls || id.table == r.table && r.action == store
	}
	if stalls {
		return stallError{deferralOf(r)}
	}
	return nil
}

// putUnlessStalled writes records, batch.size in a transaction, and queues those of stalled partitions.
func (s *sink) putUnlessStalled(ctx context.Context, records []connect.SinkRecord) error {
	d, size := &s.deferrals, batchSize.Get(s.c)
	for records = d.queue(records); len(records) > 0; {
		batch := records[:min(size, len(records))]
		err := s.put(ctx, batch)
		stalled, stalls := errors.AsType[stallError](err)
		switch {
		case stalls:
			if d.stalls == nil {
				d.stalls = map[connect.TopicPartition]*stall{}
			}
			m := stalled.record.Mark
			d.stalls[m.TopicPartition()] = &stall{deferral: stalled.deferral}
			at := slices.IndexFunc(batch, func(r connect.SinkRecord) bool { return recordIDOf(r.Mark) == recordIDOf(m) })
			records = d.queue(records[at+1:])
		case err != nil:
			return err
		default:
			records = records[len(batch):]
		}
	}
	return nil
}

// queue keeps the records of stalled partitions, and returns the others. A Put that is retried brings records again.
func (d *deferrals) queue(records []connect.SinkRecord) []connect.SinkRecord {
	if len(d.stalls) == 0 {
		return records
	}
	return slices.DeleteFunc(slices.Clone(records), func(r connect.SinkRecord) bool {
		st := d.stalls[r.Mark.TopicPartition()]
		if st == nil {
			return false
		}
		last := &st.record
		if len(st.behind) > 0 {
			last = &st.behind[len(st.behind)-1]
		}
		if r.Mark.Offset() > last.Mark.Offset() {
			st.behind = append(st.behind, r)
		}
		return true
	})
}

// RetryAt implements task.Waiter.
func (s *sink) RetryAt() (_ time.Time, waits bool) { return s.deferrals.retryAt, s.deferrals.waiting() }

// retryWaiting tries the waiting records again, if that is due. It takes at most a fifth of the task's time.
func (s *sink) retryWaiting(ctx context.Context) error {
	d, began := &s.deferrals, time.Now()
	if !d.waiting() || began.Before(d.retryAt) {
		return nil
	}
	defer func() { d.retryAt = time.Now().Add(max(250*time.Millisecond, 4*time.Since(began))) }()
	records := make([]connect.SinkRecord, 0, len(d.deletions))
	for _, deletion := range d.deletions {
		records = append(records, deletion.record)
	}
	slices.SortFunc(records, func(a, b connect.SinkRecord) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Mark.Offset(), b.Mark.Offset()))
	})
	for batch := range slices.Chunk(records, batchSize.Get(s.c)) {
		if err := s.put(ctx, batch); err != nil {
			return err
		}
	}
	for tp, st := range d.stalls {
		if err := s.retryStall(ctx, tp, st); err != nil {
			return err
		}
	}
	return nil
}

// retryStall writes one record at a time, so that an error leaves exactly the unwritten ones.
func (s *sink) retryStall(ctx context.Context, tp connect.TopicPartition, st *stall) error {
	for {
		err := s.put(ctx, []connect.SinkRecord{st.record})
		if stalled, stalls := errors.AsType[stallError](err); stalls {
			st.table, st.cause = stalled.table, stalled.cause
			return nil
		} else if err != nil {
			return err
		}
		if len(st.behind) == 0 {
			delete(s.deferrals.stalls, tp)
			return nil
		}
		st.deferral, st.behind = deferral{record: st.behind[0], since: time.Now()}, st.behind[1:]
	}
}

// pauseWaiting pauses the partitions that are stalled, that have many deferred deletions, or that have waited too long, and resumes the others.
func (s *sink) pauseWaiting() {
	d := &s.deferrals
	if !d.waiting() && len(d.paused) == 0 {
		return
	}
	counts, overdue, paused := map[connect.TopicPartition]int{}, map[connect.TopicPartition]*deferral{}, map[connect.TopicPartition]bool{}
	note := func(w *deferral, pauses bool) {
		tp := w.record.Mark.TopicPartition()
		counts[tp]++
		late := w.cause != nil && time.Since(w.since) > deferralTimeout
		if late && (overdue[tp] == nil || w.record.Mark.Offset() < overdue[tp].record.Mark.Offset()) {
			overdue[tp] = w
		}
		if pauses || late || counts[tp] >= maxDeferred {
			paused[tp] = true
		}
	}
	for _, w := range d.deletions {
		note(w, false)
	}
	for _, st := range d.stalls {
		note(&st.deferral, true)
	}
	for tp := range paused {
		if !d.paused[tp] {
			s.t.Pause(tp)
		}
	}
	for tp := range d.paused {
		if !paused[tp] {
			s.t.Resume(tp)
		}
	}
	d.paused = paused
	for _, w := range overdue {
		s.reportOverdue(w)
	}
}

func (s *sink) reportOverdue(w *deferral) {
	if w.reported {
		return
	}
	w.reported = true
	// Verdict: stops: The partition is paused, and its offset stays before the deletion.
	s.t.ReportLoss(connect.Loss{Subject: w.table, Cause: "cascade", Text: fmt.Sprintf("The sink has paused a partition of the table %s, "+
		"because the deletion in the record %s has waited five minutes for the rows of %s that refer to it through the foreign key %s. "+
		"It continues by itself when they are gone. If their topic lags, wait. If the source sends no deletions for them, set "+
		"delete.cascade.enabled=true. Otherwise drop the foreign key in this database.", w.table, w.record.Mark, w.cause.child.name, w.cause.name)})
}

// forgetWaiting takes revoked partitions. Their next owner reads the waiting records again.
func (s *sink) forgetWaiting(partitions []connect.TopicPartition) {
	maps.DeleteFunc(s.deferrals.deletions, func(_ rowID, w *deferral) bool { return slices.Contains(partitions, w.record.Mark.TopicPartition()) })
	for _, tp := range partitions {
		delete(s.deferrals.stalls, tp)
	}
	s.pauseWaiting()
}
