package sharepartition

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// DeadLetters writes to the dead-letter queues of share groups (KIP-1191). It is safe for concurrent use.
type DeadLetters interface {
	// MaxBatchBytes returns the maximum size of a batch for the dead-letter queue of a group. It returns an error if the group has none that
	// can be used.
	MaxBatchBytes(ctx context.Context, group string) (int, error)
	// Write appends a batch with records of a partition, and returns when it is committed. It repeats attempts that fail with a retriable
	// error.
	Write(ctx context.Context, group string, partition int32, batch []byte) error
}

// DeadLetter is a range of records for the dead-letter queue.
type DeadLetter struct {
	First, Last int64
	Deliveries  int16
	// Rejected says that a member rejected the records; otherwise they reached the delivery limit.
	Rejected bool
}

// DeadLetters returns records for the dead-letter queue, each once. Their state, archiving, is already stored, so after a leader change the new
// leader writes them: a record may be written twice, but none is missing.
func (s *State) DeadLetters() (records []DeadLetter) {
	for i := range s.runs {
		if r := &s.runs[i]; r.status == archiving && !r.queued && r.write == written {
			r.queued = true
			records = append(records, DeadLetter{r.first, r.last, r.count, r.rejected})
		}
	}
	return records
}

// Archive archives records for which DeadLetters was called.
func (s *State) Archive(first, last int64) {
	if last < s.start {
		return
	}
	e := s.edit(first)
	e.keep(first)
	e.change(last+1, func(r *run) {
		if r.status == archiving {
			r.write, s.due = due, true
			r.set(archived)
		}
	})
	e.commit()
	s.advance()
}

// Retry makes records for which DeadLetters was called available again. The attempt counts as a delivery, because the share coordinator
// replaces the state archiving only by one with a higher count.
func (s *State) Retry(first, last int64, settings *Settings, now time.Duration) {
	if last < s.start {
		return
	}
	e := s.edit(first)
	e.keep(first)
	e.change(last+1, func(r *run) {
		if r.status == archiving {
			r.count, r.write, s.due = min(r.count, maxCount-1)+1, due, true
			r.set(available)
			s.delay(r, settings, now)
		}
	})
	e.commit()
}

// sendDeadLetters starts a goroutine that writes to the dead-letter queue, if there is anything to write. The lock is held.
func (p *partition) sendDeadLetters() {
	if p.state == nil || p.err != nil {
		return
	}
	p.deadLetters = append(p.deadLetters, p.state.DeadLetters()...)
	if len(p.deadLetters) > 0 && !p.sending {
		p.sending = p.m.spawn(p.sendAll)
	}
}

// sendAll writes dead letters, and archives their records.
func (p *partition) sendAll() {
	for {
		p.mu.Lock()
		records := p.deadLetters
		p.deadLetters = nil
		if len(records) == 0 || p.err != nil {
			p.sending = false
			p.mu.Unlock()
			p.m.removeIdle(p)
			return
		}
		p.mu.Unlock()
		settings := p.m.settings(p.group)
		err := p.writeDeadLetters(records, &settings)
		if p.m.ctx.Err() != nil {
			return // the next leader writes them
		}
		byOutcome := map[Outcome][]DeadLetter{}
		var then calls
		p.mu.Lock()
		if p.err == nil {
			for _, r := range records {
				outcome := settings.outcomeOf(r, err)
				byOutcome[outcome] = append(byOutcome[outcome], r)
				if outcome == Retried {
					p.state.Retry(r.First, r.Last, &settings, p.m.now())
				} else {
					p.state.Archive(r.First, r.Last)
				}
			}
			p.write(&then)
			p.setTimer()
		}
		p.mu.Unlock()
		for outcome, records := range byOutcome {
			p.report(outcome, records, err)
		}
		then.run()
		p.wakeFetches()
	}
}

// Outcome is what has become of records that were to get dead letters.
type Outcome int8

// The outcomes.
const (
	Stored       Outcome = iota // they have dead letters, and are archived
	LimitReached                // the same, after they reached a delivery limit that the user has set
	Retried                     // their dead letters were not stored, so they are delivered again
	Lost                        // their dead letters were not stored, but a rejection or the user's limit forbids another delivery
)

// outcomeOf decides about records, given the result of writing their dead letters.
func (o *Settings) outcomeOf(l DeadLetter, err error) Outcome {
	switch {
	case err != nil && o.Extended && !l.Rejected:
		return Retried
	case err != nil:
		return Lost
	case !o.Extended && !l.Rejected:
		return LimitReached
	}
	return Stored
}

// FailedRecords are records with an outcome other than Stored. After an error, the first of them may have dead letters.
type FailedRecords struct {
	Outcome            Outcome
	Group, Topic       string
	Partition          int32
	First, Last, Count int64
	Err                error
}

// report counts records with one outcome, and tells the operator of them.
func (p *partition) report(outcome Outcome, records []DeadLetter, err error) {
	f := FailedRecords{Outcome: outcome, Group: p.group, Topic: p.topicName(), Partition: p.partition, First: records[0].First, Err: err}
	for _, r := range records {
		f.First, f.Last, f.Count = min(f.First, r.First), max(f.Last, r.Last), f.Count+r.Last-r.First+1
	}
	if err == nil {
		p.m.counters.deadLettersWritten.Add(f.Count)
	} else {
		p.m.counters.deadLettersFailed.Add(f.Count)
	}
	if outcome == Lost {
		// Verdict: elsewhere: The destination that the user has chosen for the audit log or the dead letters is unavailable. The records
		// themselves stay.
		p.m.o.Log.Error("writing records to the dead-letter queue of a share group failed, so they are archived without a "+
			"dead-letter record; check that topic and the group's errors.deadletterqueue.* settings", logged.HasOwnFinding,
			"group", p.group, "topic", f.Topic, "partition", p.partition, "first", f.First, "last", f.Last, "err", err)
	}
	if outcome != Stored && p.m.o.OnFailed != nil {
		p.m.o.OnFailed(f)
	}
}

func (p *partition) writeDeadLetters(records []DeadLetter, settings *Settings) error {
	if settings.InternalLetters {
		return p.storeLetters(records)
	}
	limit, err := p.m.o.DeadLetters.MaxBatchBytes(p.m.ctx, p.group)
	if err != nil {
		return err
	}
	b := deadLetterBatch{p: p, maxBytes: limit, topic: []byte(p.topicName()), partition: []byte(strconv.Itoa(int(p.partition))), group: []byte(p.group)}
	b.topicID = []byte(p.topic.String())
	b.Reset(record.NewBuilderOptions())
	for _, r := range records {
		next := r.First
		if settings.CopyRecords {
			next, err = p.copyRecords(&b, &r)
		}
		for ; next <= r.Last && err == nil; next++ {
			err = b.add(&r, next, nil)
		}
		if err != nil {
			return err
		}
	}
	return b.flush()
}

// copyBytes is how much of the log is read at a time, to copy records that are mostly single ones.
const copyBytes = 1 << 20

// copyRecords adds records with their keys and values. It returns the offset of the next record that it has not added, because the log does not
// have it any more.
func (p *partition) copyRecords(b *deadLetterBatch, l *DeadLetter) (next int64, err error) {
	// addUpTo adds the offsets for which the log has no record.
	addUpTo := func(end int64) (err error) {
		for ; next < min(end, l.Last+1) && err == nil; next++ {
			err = b.add(l, next, nil)
		}
		return err
	}
	for next = l.First; next <= l.Last; {
		from := next
		slice, err := p.log.FetchBlocking(p.m.ctx, next, copyBytes)
		if err != nil || slice.Range == nil {
			return next, nil
		}
		originals, end, err := readOriginals(p.m.o.Budget, slice.Range, next, min(slice.NextOffset, l.Last+1), b.maxBytes)
		slice.Range.Release()
		if err != nil {
			return next, fmt.Errorf("read records: %w", err)
		}
		for _, o := range originals {
			if err := addUpTo(o.offset); err != nil {
				return next, err
			}
			if err := b.add(l, next, &o); err != nil {
				return next, err
			}
			next++
		}
		if err := addUpTo(end); err != nil {
			return next, err
		}
		if next == from {
			break
		}
	}
	return next, nil
}

// deadLetterBatch is a batch for the dead-letter queue.
type deadLetterBatch struct {
	record.Builder
	p                       *partition
	maxBytes                int
	topic, partition, group []byte
	topicID                 []byte
}

// add adds a record with the headers of KIP-1191. It writes the batch before if that is full. The record has a key and a value if there is an
// original to copy. The headers that Kafka lacks come last, and only where they fit: they never cost a letter or its copy.
func (b *deadLetterBatch) add(l *DeadLetter, offset int64, copied *original) error {
	reason := kafka.CauseDeliveryLimit
	if l.Rejected {
		reason = kafka.CauseRejected
	}
	r := record.Record{Timestamp: time.Now().UnixMilli(), Headers: []record.RecordHeader{
		{Key: []byte("__dlq.errors.topic"), Value: b.topic},
		{Key: []byte("__dlq.errors.partition"), Value: b.partition},
		{Key: []byte("__dlq.errors.offset"), Value: strconv.AppendInt(nil, offset, 10)},
		{Key: []byte("__dlq.errors.group"), Value: b.group},
		{Key: []byte("__dlq.errors.delivery.count"), Value: strconv.AppendInt(nil, int64(l.Deliveries), 10)},
		{Key: []byte("__dlq.errors.message"), Value: []byte(reason)},
	}}
	size := 0
	if copied != nil {
		r.Key, r.Value, size = copied.key, copied.value, copied.size
	}
	const slack = 32 // for fields whose size depends on the position in the batch
	fits := func() bool { return record.HeaderLen+record.Size(&r, 0, 0)+slack <= b.maxBytes }
	extras := []record.RecordHeader{{Key: []byte("__dlq.errors.topic.id"), Value: b.topicID}}
	if size > b.maxBytes || !fits() {
		why := fmt.Sprintf("Its %d bytes are too large for max.message.bytes of the dead-letter topic.", size)
		r.Key, r.Value = nil, nil
		extras = append(extras, record.RecordHeader{Key: []byte("__dlq.errors.copy.omitted"), Value: []byte(why)})
	}
	for _, h := range extras {
		r.Headers = append(r.Headers, h)
		if !fits() {
			r.Headers = r.Headers[:len(r.Headers)-1]
		}
	}
	if b.Count() > 0 && b.Len()+record.Size(&r, 0, 0)+slack > b.maxBytes {
		if err := b.flush(); err != nil {
			return err
		}
	}
	b.Append(r)
	return nil
}

// flush writes the batch, if it has records.
func (b *deadLetterBatch) flush() error {
	if b.Count() == 0 {
		return nil
	}
	err := b.p.m.o.DeadLetters.Write(b.p.m.ctx, b.p.group, b.p.key.partition, b.Build(nil))
	b.Reset(record.NewBuilderOptions())
	return err
}
