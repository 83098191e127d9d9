package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/connect/track"
)

// Offsets stores the source offsets (called positions here) of one connector.
type Offsets interface {
	// Load returns the stored position, nil if there is none.
	Load(partition connect.Fields) connect.Fields
	// Partitions returns the source partitions that have a stored position.
	Partitions() []connect.Fields
	// Store returns when the positions are durable. A nil position is removed.
	Store(ctx context.Context, at map[*connect.Partition]connect.Fields) error
}

// Source runs a source task. Run delivers each record at least once.
type Source struct {
	Spec
	Class    connect.Source
	Producer *live.Writer // may be shared by many tasks
	Offsets  Offsets
	// Create creates a topic before its first record, unless it exists. keyed says whether that record has a key. It may be nil.
	Create func(ctx context.Context, topic string, keyed bool) error
	// Compacted reports whether a topic refuses records without a key, which are then withheld. It may be nil.
	Compacted func(ctx context.Context, topic string) bool
	// Owned returns nil if the task has not been reassigned to another worker, and waits while that is unknown. It fails only for a task that is
	// being stopped. It may be nil.
	Owned func(ctx context.Context) error
}

// source is a running Source.
type source struct {
	*Source
	*host
	task    connect.SourceTask
	sending context.Context    // of records on their way: it outlives ctx by FlushTimeout
	abandon context.CancelFunc // ends sending

	deliverer connect.Deliverer // this field and the next two are nil unless the task implements their interface
	committer connect.Committer
	holder    holder

	wake chan struct{} // has a token when acknowledgements wait, or positions were committed

	mu              sync.Mutex
	parts           map[string]*connect.Partition
	acks            []*inFlight // acknowledged, not yet settled
	bytes           int64       // in flight
	maxBytes        int64       // in flight, above which the task is not polled
	open            int         // records in flight
	err             error       // of a record that failed the task
	progress        map[*connect.Partition]*track.Positions[connect.Fields]
	fifo            []*inFlight // polled, not yet reported to the Deliverer
	committed       map[*connect.Partition]connect.Fields
	forgotten       []*connect.Partition // since the last Poll
	commitRequested bool                 // the task has asked for a commit
	commitScheduled time.Time            // when such a commit was scheduled last
	timer           *time.Timer
	armed           bool

	commits sync.Mutex // one commit at a time
	topics  map[string]bool
	largest map[string]int32 // by topic: see sendAlone

	compacted map[string]bool // the answers of Compacted
}

// inFlight is a record that is being produced. The producer's promise gets a pointer to its first field.
type inFlight struct {
	kgo.Record
	from   *connect.SourceRecord // nil without a Deliverer
	part   *connect.Partition
	number int64 // in the positions of part
	size   int32
	done   bool
	drop   bool
	fatal  bool // err fails the task
	err    error
}

// flightsOf returns an inFlight for each record. Only a Deliverer needs the records again, and their values take more memory than their bytes.
func (r *source) flightsOf(records []connect.SourceRecord) []inFlight {
	flights := make([]inFlight, len(records))
	if r.deliverer != nil {
		for i := range records {
			flights[i].from = &records[i]
		}
	}
	return flights
}

// releaseBytes drops the bytes of a record that is written or left out. It shares an allocation with all of its Poll, which may have grown much.
// The key of a record that is too large stays for its error.
func (f *inFlight) releaseBytes() {
	f.Value, f.Headers = nil, nil
	if f.err == nil || !tooLarge(f.err) {
		f.Key = nil
	}
}

// Run runs the task until ctx ends, or it fails.
func (s *Source) Run(ctx context.Context, control *Control) error {
	r := &source{
		Source: s, host: newHost(ctx, &s.Spec), wake: make(chan struct{}, 1), parts: map[string]*connect.Partition{},
		progress: map[*connect.Partition]*track.Positions[connect.Fields]{}, topics: map[string]bool{},
		largest: map[string]int32{}, maxBytes: min(s.MaxBytes, cmp.Or(s.Class.InFlightBytes, s.MaxBytes)),
	}
	defer r.cancel(nil)
	sending, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	r.sending, r.abandon = sending, abandon
	defer context.AfterFunc(r.ctx, func() { time.AfterFunc(s.FlushTimeout, abandon) })()
	s.AskForSchemas(s.Value)
	t := connect.NewSourceContext(s.Log, s.Connector, s.Task, sourceHost{r})
	err := s.retryForever(r.ctx, "Open", func() (err error) {
		r.task, err = s.Class.Open(r.ctx, s.Config, t)
		return err
	})
	if err == nil {
		r.deliverer, _ = r.task.(connect.Deliverer)
		r.committer, _ = r.task.(connect.Committer)
		r.holder, _ = r.task.(holder)
		if s.Started != nil {
			s.Started()
		}
		err = r.loop(control)
	} else if ctx.Err() != nil {
		err = nil
	}
	return s.withRemedy(r.end(ctx, err))
}

// end lets what is in flight arrive, stores the positions and closes the task.
func (r *source) end(ctx context.Context, err error) error {
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.FlushTimeout)
	defer cancel()
	if err == nil {
		err = r.produceHeld()
	}
	if err == nil {
		for r.inFlight() > 0 && last.Err() == nil {
			select {
			case <-r.wake:
				r.settle()
			case <-last.Done():
			}
		}
	}
	if left := r.inFlight(); left > 0 {
		r.Events.Add("the task ended with records that were not acknowledged yet; they are read again", "records", left)
	}
	if r.task != nil {
		r.settle()
		if commitErr := r.commit(last); commitErr != nil {
			// Verdict: harmless.
			r.Log.Warn("cannot commit source offsets; records since the last commit may be duplicated", "err", commitErr)
		}
		if err == nil {
			err = r.notifyTask(last)
		}
	}
	r.mu.Lock()
	if r.timer != nil {
		r.timer.Stop()
	}
	r.armed = true // no timer is set any more
	r.mu.Unlock()
	err = cmp.Or(r.failure(), err)
	r.cancel(nil)
	if c, ok := r.task.(io.Closer); ok {
		if closeErr := guard(c.Close); closeErr != nil {
			// Verdict: harmless.
			r.Log.Warn("closing the task failed", "err", closeErr)
		}
	}
	r.group.Wait()
	return err
}

func (r *source) loop(control *Control) error {
	for r.ctx.Err() == nil {
		select {
		case <-r.wake: // the code below handles the cause
		default:
		}
		r.settle()
		if err := r.notifyTask(r.ctx); err != nil {
			return err
		}
		r.mu.Lock()
		err, full := r.err, r.bytes > r.maxBytes
		r.mu.Unlock()
		if err != nil {
			return err
		}
		paused, changed := control.state()
		if paused || full {
			select {
			case <-r.wake:
			case <-changed:
			case <-r.ctx.Done():
			}
			continue
		}
		records, err := r.poll()
		if len(records) > 0 {
			if r.holder == nil && r.Owned != nil && r.Owned(r.ctx) != nil { // the records might follow newer ones of the next owner
				<-r.ctx.Done()
				return nil
			}
			r.Stats.Polled.Add(int64(len(records)))
			if err := r.produce(records); err != nil {
				return err
			}
		}
		r.handleRequests()
		switch retry := r.polled(err); {
		case err == nil || r.ctx.Err() != nil || errors.Is(err, context.Canceled):
		case errors.Is(err, io.EOF):
			r.rest(idlePause)
		case retry:
			r.rest(time.Second)
		default:
			return err
		}
	}
	return nil
}

// oversized reports whether an error is about a batch that unpacks to more bytes than the task's Kafka client allows. Another Poll would not help, and
// some time the client returns no more errors, while nothing of the partition is copied.
func oversized(err error) bool { return unpack.OversizedOf("", 0, err) != nil }

// idlePause is how long a source that has nothing for now is left alone.
const idlePause = 100 * time.Millisecond

// rest waits, and less if something has to be reported to the task.
func (r *source) rest(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return
		case <-r.ctx.Done():
			return
		case <-r.wake:
			r.settle()
			if r.deliverer != nil || r.committer != nil {
				r.signal()
				return
			}
		}
	}
}

// poll asks the task for records. A task that wants to know what was delivered is interrupted for that report.
func (r *source) poll() ([]connect.SourceRecord, error) {
	ctx := r.ctx
	if r.deliverer != nil || r.committer != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(r.ctx)
		defer cancel()
		polled := make(chan struct{})
		defer close(polled)
		go func() {
			select {
			case <-polled:
			case <-r.wake:
				cancel()
				r.signal()
			}
		}()
	}
	return r.callPoll(ctx)
}

// callPoll notes the call in the task's health, unless it may last because the source has no records.
func (r *source) callPoll(ctx context.Context) (records []connect.SourceRecord, err error) {
	if r.Class.NeverWaits {
		r.Health.calling.Store(time.Now().UnixMilli())
		defer r.Health.calling.Store(0)
	}
	err = guard(func() (err error) {
		records, err = r.task.Poll(ctx)
		return err
	})
	return records, err
}

// prepareTopic calls Create and Topic if a record is the first of its topic.
func (r *source) prepareTopic(record *kgo.Record) error {
	if r.topics[record.Topic] {
		return nil
	}
	if r.Create != nil {
		if err := r.Create(r.producing(), record.Topic, record.Key != nil); err != nil {
			return fmt.Errorf("creating the topic %s: %w", record.Topic, err)
		}
	}
	if r.Topic != nil {
		if err := r.Topic(r.producing(), record.Topic); err != nil {
			return err
		}
	}
	r.topics[record.Topic] = true
	return nil
}

// produce sends records to Kafka. It blocks while the producer's buffer is full.
func (r *source) produce(records []connect.SourceRecord) error {
	flights, promise := r.flightsOf(records), r.acknowledged
	var changed connect.Record // like promise, it would be allocated in each turn of the loop
	for i := range records {
		rec, f := &records[i], &flights[i]
		changed = rec.Record // a transform must not change what Delivered shows
		keep, err := rec.Topic != "", error(nil)
		if keep {
			keep, err = r.transform(r.producing(), &changed)
		}
		if err == nil && keep {
			err = r.encode(r.producing(), &changed, &f.Record)
		}
		if err == nil && keep {
			if err := r.prepareTopic(&f.Record); err != nil {
				return err
			}
			keep = !r.withholdsKeyless(&f.Record)
		}
		if err != nil {
			if r.producing().Err() != nil {
				return nil
			}
			describe := func() []any { return []any{"topic", rec.Topic, "from", fieldsOf(rec.From)} }
			if err = r.tolerated(err, rec.Topic, connect.Mark{}, describe); err != nil {
				return err
			}
			keep = false
		}
		if keep && r.isLargest(f) {
			if err := r.sendAlone(f, rec); err != nil {
				return err
			}
			continue
		}
		r.add(f, rec)
		if !keep {
			f.drop = true
			r.acknowledged(&f.Record, nil)
			continue
		}
		r.Health.sent.Add(1)
		r.Producer.Produce(r.sending, &f.Record, promise)
	}
	return nil
}

func fieldsOf(p *connect.Partition) string {
	if p == nil {
		return "none"
	}
	return string(p.Fields().JSON())
}

// add notes a record before it is sent.
func (r *source) add(f *inFlight, rec *connect.SourceRecord) {
	f.size = sizeOf(&f.Record)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes += int64(f.size)
	r.open++
	if f.part = rec.From; f.part != nil {
		f.number = r.positionsOf(f.part).Add(rec.At, rec.At != nil)
	}
	if r.deliverer != nil {
		r.fifo = append(r.fifo, f)
	}
}

// acknowledged is the promise of the producer.
func (r *source) acknowledged(rec *kgo.Record, err error) {
	f := (*inFlight)(unsafe.Pointer(rec)) // rec is its first field
	f.err = err
	f.releaseBytes()
	if !f.drop {
		r.Health.acked.Add(1)
	}
	// Only a fault of the record itself may be tolerated: with any other error, all records would be left out.
	if f.fatal = err != nil && r.sending.Err() == nil && !(r.Errors.Tolerate && live.Refused(err)); f.fatal {
		r.abandon() // the records behind it would be written again at each restart
	}
	r.mu.Lock()
	r.acks = append(r.acks, f)
	r.mu.Unlock()
	r.signal()
}

func (r *source) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// settle moves the positions over the records that were acknowledged.
func (r *source) settle() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.acks {
		r.bytes -= int64(f.size)
		r.open--
		if f.err != nil && !f.drop {
			if r.err != nil || !f.fatal && r.sending.Err() != nil {
				continue // its position stays
			}
			err := error(writeErrorOf(f))
			if live.Refused(err) {
				refusal := &stageError{stageProduce, "the producer", err}
				err = r.tolerated(refusal, f.Record.Topic, connect.Mark{}, func() []any { return []any{"topic", f.Record.Topic} })
			} else {
				r.Stats.failed()
			}
			if err != nil {
				r.err = err
				r.signal()
				continue
			}
			f.drop = true
		}
		f.done = true
		if !f.drop {
			r.Stats.Written.Add(1)
			r.Stats.Bytes.Add(int64(f.size))
		}
		if f.part != nil {
			r.progress[f.part].Done(f.number)
		}
		r.arm(r.FlushInterval)
	}
	clear(r.acks)
	r.acks = r.acks[:0]
	r.Stats.InFlight.Store(int64(r.open))
}

func (r *source) inFlight() int {
	r.settle()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open
}

// notifyTask reports what has happened to the optional interfaces of the task, such as connect.Deliverer.
func (r *source) notifyTask(ctx context.Context) error {
	if r.deliverer != nil {
		var done []connect.Delivery
		r.mu.Lock()
		for len(r.fifo) > 0 && r.fifo[0].done {
			f := r.fifo[0]
			r.fifo[0] = nil
			r.fifo = r.fifo[1:]
			d := connect.Delivery{Record: f.from, Dropped: f.drop}
			if !f.drop {
				d.Mark = connect.NewMark(&connect.TopicPartition{Topic: f.Record.Topic, Partition: f.Record.Partition}, f.Record.Offset)
			}
			done = append(done, d)
		}
		r.mu.Unlock()
		if len(done) > 0 {
			if err := r.inform(ctx, "Delivered", func() error { return r.deliverer.Delivered(ctx, done) }); err != nil && ctx.Err() == nil {
				return fmt.Errorf("notifying the task of delivered records: %w", err)
			}
		}
	}
	if r.committer != nil {
		r.mu.Lock()
		at := r.committed
		r.committed = nil
		r.mu.Unlock()
		if len(at) > 0 {
			if err := r.inform(ctx, "Committed", func() error { return r.committer.Committed(ctx, at) }); err != nil && ctx.Err() == nil {
				return fmt.Errorf("notifying the task of committed offsets: %w", err)
			}
		}
	}
	return nil
}

// inform calls Delivered or Committed. Neither has a reason to wait, so the task's health shows a call that lasts.
func (r *source) inform(ctx context.Context, what string, call func() error) error {
	r.Health.calling.Store(time.Now().UnixMilli())
	defer r.Health.calling.Store(0)
	return r.retryForever(ctx, what, call)
}
