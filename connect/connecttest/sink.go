package connecttest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Records returns records of partition 0 of a topic with these strings as values, and no keys.
func Records(topic string, values ...string) []connect.SinkRecord {
	out := make([]connect.SinkRecord, len(values))
	for i, v := range values {
		out[i].Topic = topic
		out[i].Value = connect.String(v)
	}
	return out
}

// Rejection is a record that the task handed to Reject.
type Rejection struct {
	Mark connect.Mark
	Err  error
}

// Sink runs one task of a sink, on partitions in memory.
type Sink struct {
	t      testing.TB
	class  connect.Sink
	config connect.Config
	// Strict refuses rejected records, as errors.tolerance=none does: Reject returns the error.
	Strict bool
	// Memory limits and counts what the task reserves.
	Memory Memory
	// Facts holds what the task stores with [connect.Facts].
	Facts *Facts
	// TopicID is the id of the topics of the records that are appended. It is unknown at first.
	TopicID [16]byte

	*incarnation
	task connect.SinkTask

	logsMu sync.Mutex // tasks report from any goroutine, ended ones too
	logs   map[connect.TopicPartition]*log
	order  []connect.TopicPartition
	losses []connect.Loss
}

// log is a partition in memory, with the task's progress in it.
type log struct {
	from      connect.TopicPartition
	records   []connect.SinkRecord
	committed int64 // survives crashes

	next     int64 // is put next
	paused   bool
	done     map[int64]bool // at or after committed
	rejected map[int64]error
}

// NewSink checks the configuration and makes a sink. Its task is opened by the first Put.
func NewSink(t testing.TB, class connect.Sink, props map[string]string) *Sink {
	t.Helper()
	s := &Sink{t: t, class: class, Facts: &Facts{},
		logs: map[connect.TopicPartition]*log{}, config: task(t, class.Config, class.Validate, class.Plan, props)}
	t.Cleanup(s.Crash)
	return s
}

// Append adds records to the ends of their partitions, for the next Put or Flush.
func (s *Sink) Append(records ...connect.SinkRecord) {
	for _, r := range records {
		tp := connect.TopicPartition{Topic: r.Topic}
		if r.Partition != nil {
			tp.Partition = *r.Partition
		}
		l := s.logs[tp]
		if l == nil {
			l = &log{from: tp, done: map[int64]bool{}, rejected: map[int64]error{}}
			s.logsMu.Lock()
			s.logs[tp] = l
			s.logsMu.Unlock()
			s.order = append(s.order, tp)
			if s.task != nil {
				s.assign([]connect.TopicPartition{tp})
			}
		}
		r.Partition = &l.from.Partition
		r.Mark = connect.NewMark(&l.from, int64(len(l.records))).WithTopic(&connect.MarkTopic{ID: s.TopicID})
		if r.Time.IsZero() {
			r.Time = time.UnixMilli(1_700_000_000_000 + int64(len(l.records)))
		}
		s.logsMu.Lock()
		l.records = append(l.records, r)
		s.logsMu.Unlock()
	}
}

// Put appends records and hands all that wait to the task, again after each retriable error.
func (s *Sink) Put(records ...connect.SinkRecord) {
	s.t.Helper()
	s.Append(records...)
	if err := s.put(); err != nil {
		s.t.Fatalf("connecttest: Put: %v", err)
	}
}

// Err hands all that waits to the task, which must fail, and returns its error.
func (s *Sink) Err(records ...connect.SinkRecord) error {
	s.t.Helper()
	s.Append(records...)
	for deadline := time.Now().Add(Patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if err := s.put(); err != nil {
			return err
		}
		if err := s.incarnation.err(); err != nil {
			return err
		}
	}
	s.t.Fatalf("connecttest: the task did not fail in %v", Patience)
	return nil
}

func (s *Sink) put() error {
	if err := s.open(); err != nil {
		return err
	}
	var batch []connect.SinkRecord
	s.logsMu.Lock()
	for _, tp := range s.order {
		l := s.logs[tp]
		if l.paused {
			continue
		}
		batch = append(batch, l.records[l.next:]...)
		l.next = int64(len(l.records))
	}
	s.logsMu.Unlock()
	err := again(s.t, "Put", func() error {
		batch = slices.DeleteFunc(batch, func(r connect.SinkRecord) bool { return s.isDone(r.Mark) })
		return s.task.Put(s.ctx, slices.Clone(batch))
	})
	if err != nil {
		return err
	}
	if _, flushes := s.task.(connect.Flusher); !s.class.Async && !flushes {
		for _, r := range batch {
			s.finish(r.Mark, nil)
		}
	}
	return nil
}

func (s *Sink) open() error {
	if s.task != nil {
		return nil
	}
	s.incarnation = newIncarnation(s.t, &s.Memory, s.Facts)
	for _, l := range s.logs {
		l.next, l.paused, l.done, l.rejected = l.committed, false, map[int64]bool{}, map[int64]error{}
	}
	c := connect.NewSinkContext(logger(s.t), s.config.Name(), 0, sinkHost{s.incarnation, s})
	err := again(s.t, "Open", func() (err error) {
		s.task, err = s.class.Open(s.ctx, s.config, c)
		return err
	})
	if err == nil {
		s.assign(s.order)
	}
	return err
}

func (s *Sink) assign(partitions []connect.TopicPartition) {
	s.t.Helper()
	if a, ok := s.task.(connect.Assignee); ok && len(partitions) > 0 {
		if err := again(s.t, "Assigned", func() error { return a.Assigned(s.ctx, slices.Clone(partitions)) }); err != nil {
			s.t.Fatalf("connecttest: Assigned: %v", err)
		}
	}
}

// Flush puts what waits, waits until every record is done, and commits.
func (s *Sink) Flush() {
	s.t.Helper()
	deadline := time.Now().Add(Patience)
	for {
		if err := s.put(); err != nil {
			s.t.Fatalf("connecttest: Put: %v", err)
		}
		s.Commit()
		if err := s.incarnation.err(); err != nil {
			s.t.Fatalf("connecttest: the task failed: %v", err)
		}
		open := 0
		for _, l := range s.logs {
			open += len(l.records) - int(l.committed)
		}
		if open == 0 {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("connecttest: %d records are not done after %v", open, Patience)
		}
		time.Sleep(time.Millisecond)
	}
}

// Commit stores, for each partition, the offset below which every record is done.
func (s *Sink) Commit() {
	s.t.Helper()
	if s.task == nil {
		return
	}
	if f, ok := s.task.(connect.Flusher); ok && !s.class.Async {
		if err := again(s.t, "Flush", func() error { return f.Flush(s.ctx) }); err != nil {
			s.t.Fatalf("connecttest: Flush: %v", err)
		}
		s.logsMu.Lock()
		for _, l := range s.logs {
			for o := l.committed; o < l.next; o++ {
				l.done[o] = true
			}
		}
		s.logsMu.Unlock()
	}
	s.logsMu.Lock()
	defer s.logsMu.Unlock()
	for _, l := range s.logs {
		for l.done[l.committed] {
			delete(l.done, l.committed)
			l.committed++
		}
	}
}

// Committed returns the committed offset of a partition: all records before it are done.
func (s *Sink) Committed(tp connect.TopicPartition) int64 {
	if l := s.logs[tp]; l != nil {
		return l.committed
	}
	return 0
}

// Rejected returns what the task has rejected since it was opened, by partition and offset.
func (s *Sink) Rejected() []Rejection {
	s.logsMu.Lock()
	defer s.logsMu.Unlock()
	var out []Rejection
	for _, tp := range s.order {
		l := s.logs[tp]
		for o := range l.records {
			if err := l.rejected[int64(o)]; err != nil {
				out = append(out, Rejection{l.records[o].Mark, err})
			}
		}
	}
	return out
}

// Crash ends the task without a commit. The next Put opens it again, and redelivers what was not committed.
func (s *Sink) Crash() {
	if s.incarnation != nil {
		s.end(s.task)
	}
	s.incarnation, s.task = nil, nil
}

// Revoke commits and takes all partitions from the task, as a rebalance does, and gives them back at the next Put.
func (s *Sink) Revoke() {
	s.t.Helper()
	s.Commit()
	if a, ok := s.task.(connect.Assignee); ok {
		if err := call(func() error { return a.Revoked(s.ctx, slices.Clone(s.order), false) }); err != nil {
			s.t.Fatalf("connecttest: Revoked: %v", err)
		}
	}
	s.Crash()
}

func (s *Sink) isDone(m connect.Mark) bool {
	s.logsMu.Lock()
	defer s.logsMu.Unlock()
	l := s.logs[m.TopicPartition()]
	return m.Offset() < l.committed || l.done[m.Offset()]
}

func (s *Sink) finish(m connect.Mark, rejected error) {
	s.logsMu.Lock()
	defer s.logsMu.Unlock()
	l := s.logs[m.TopicPartition()]
	if l == nil || m.Offset() < l.committed {
		return
	}
	l.done[m.Offset()] = true
	if rejected != nil {
		l.rejected[m.Offset()] = rejected
	}
}

// sinkHost is what the task sees of its worker. The calls of a task that was ended no longer count.
type sinkHost struct {
	*incarnation
	s *Sink
}

func (h sinkHost) live() bool { return h.ctx.Err() == nil }

func (h sinkHost) Done(m connect.Mark) {
	if h.live() {
		h.s.finish(m, nil)
	}
}

func (h sinkHost) DoneThrough(m connect.Mark) {
	if !h.live() {
		return
	}
	h.s.logsMu.Lock()
	defer h.s.logsMu.Unlock()
	l := h.s.logs[m.TopicPartition()]
	for o := l.committed; o <= m.Offset(); o++ {
		l.done[o] = true
	}
}

func (h sinkHost) Reject(m connect.Mark, err error) error {
	if h.s.Strict || !h.live() {
		return err
	}
	h.s.finish(m, err)
	return nil
}

// PartitionCount goes by the highest partition that has got a record.
func (h sinkHost) ReportLoss(l connect.Loss) {
	h.s.logsMu.Lock()
	defer h.s.logsMu.Unlock()
	replaced := func(old connect.Loss) bool { return old.Subject == l.Subject && old.Cause == l.Cause }
	h.s.losses = append(slices.DeleteFunc(h.s.losses, replaced), l)
}

// Losses returns what the tasks have reported with [connect.TaskContext.ReportLoss]: the latest loss of each subject and cause.
func (s *Sink) Losses() []connect.Loss {
	s.logsMu.Lock()
	defer s.logsMu.Unlock()
	return slices.Clone(s.losses)
}

func (h sinkHost) PartitionCount(_ context.Context, topic string) (count int, _ error) {
	for _, tp := range h.s.order {
		if tp.Topic == topic {
			count = max(count, int(tp.Partition)+1)
		}
	}
	return count, nil
}

func (h sinkHost) Logs(_ context.Context, partitions []connect.TopicPartition) (map[connect.TopicPartition]connect.PartitionLog, error) {
	h.s.logsMu.Lock()
	defer h.s.logsMu.Unlock()
	logs, id := map[connect.TopicPartition]connect.PartitionLog{}, connect.Mark{}.WithTopic(&connect.MarkTopic{ID: h.s.TopicID}).TopicID()
	for _, tp := range partitions {
		if l := h.s.logs[tp]; l != nil {
			logs[tp] = connect.PartitionLog{TopicID: id, End: int64(len(l.records))}
		}
	}
	return logs, nil
}

func (h sinkHost) Rewind(tp connect.TopicPartition, offset int64) {
	h.s.logsMu.Lock()
	defer h.s.logsMu.Unlock()
	if l := h.s.logs[tp]; l != nil {
		l.next = min(max(offset, 0), int64(len(l.records)))
		l.committed = l.next
		clear(l.done)
	}
}

func (h sinkHost) pause(partitions []connect.TopicPartition, paused bool) {
	h.s.logsMu.Lock()
	defer h.s.logsMu.Unlock()
	for _, tp := range partitions {
		if l := h.s.logs[tp]; l != nil {
			l.paused = paused
		}
	}
}

func (h sinkHost) Pause(partitions ...connect.TopicPartition)  { h.pause(partitions, true) }
func (h sinkHost) Resume(partitions ...connect.TopicPartition) { h.pause(partitions, false) }
func (h sinkHost) RequestCommit()                              {}

var _ connect.SinkHost = sinkHost{}
var _ connect.SourceHost = sourceHost{}
