package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Sink runs a sink task, with at-least-once delivery.
type Sink struct {
	Spec
	Class connect.Sink
	// Consumer returns a client that is a member of the connector's group, with these options in addition to its own.
	Consumer func(more ...kgo.Opt) (*kgo.Client, error)
	Group    string // the name of that group
	// MaxPoll is how many records the task gets at most in one Put (max.poll.records); 0 is 500, as in Kafka.
	MaxPoll int
	// RebalanceTimeout is how long a rebalance waits for records that the task has taken.
	RebalanceTimeout time.Duration
	// FirstIDs is nil if topic ids are not stored.
	FirstIDs FirstIDs
	// Starts is nil if auto.offset.reset applies to every partition without a committed offset.
	Starts *Starts
	// ByID is set by topics.identity=id. It puts the topic id into every Mark.Origin, and not only into those of a recreated topic.
	ByID bool
	// KeySchemas is nil where the schemas of keys are not remembered.
	KeySchemas KeySchemas
	// Gap stores that a partition continues at start, because the records before it are deleted. unread is false if the sink has never
	// read the partition. PausedTopics returns the topics that findings pause. Both are nil unless the sink keeps copies.
	Gap          func(ctx context.Context, tp connect.TopicPartition, start int64, unread bool) error
	PausedTopics func() []string

	current *sink // set by Run
}

// sink is a running Sink. Three goroutines meet here: the loop, which owns the task; the reader, which polls the consumer; and
// the consumer's, which reports rebalances and waits until the loop has applied them.
type sink struct {
	*Sink
	*host                    // its context ends FlushTimeout after the task was asked to stop, so that it can finish what it has taken
	stop     context.Context // the task was asked to stop
	task     connect.SinkTask
	flusher  connect.Flusher // nil: Put stores, or the sink is Async
	consumer *live.Consumer
	growth   growth
	unsigned unsignedGuard

	hidden        []hiddenFields
	control       chan func()         // run by the loop between two calls of the task
	over          chan struct{}       // closed when the loop no longer runs the functions in control
	batches       chan []sinkRecord   // from the reader
	capacityFreed chan struct{}       // has a token when the reader may have capacity again
	finished      chan struct{}       // has a token when records were reported as done
	soon          chan struct{}       // has a token when a commit should not wait for its interval
	topics        map[string]struct{} // seen by the reader
	origins       map[origin]*string  // for Mark.Origin; the reader owns it
	keys          map[string][]string // the digests that checkKeySchema has seen; the reader owns it
	unflushed     []connect.Mark      // put, and not yet flushed; the mutex protects it
	stopPhase     stopPhase           // the loop owns it
	flushing      atomic.Bool         // Flush is under way

	mu    sync.Mutex
	parts map[connect.TopicPartition]*sinkPartition
	bytes int64 // of records that were read and are not done
}

// stopPhase says how far the shutdown of a task has progressed. It never decreases.
type stopPhase uint8

const (
	running  stopPhase = iota
	gaveUp             // a stop ended the retries of a Put; DoneThrough of a later batch would wrongly cover its records
	broken             // the loop ended with an error: the task will complete no more records
	unstored           // Flush failed permanently: records passed to Put may be lost, even if a later Flush succeeds
)

// sinkRecord is a record on its way to the task.
type sinkRecord struct {
	connect.SinkRecord
	part  *sinkPartition
	epoch int
	loan  int64 // in the first record of a batch: see growth
}

// hungPut is after how long a call of Put is noted as an event.
const hungPut = 30 * time.Second

// Run runs the task until ctx ends, or it fails.
func (s *Sink) Run(ctx context.Context, control *Control) error {
	r := &sink{
		Sink: s, host: newHost(context.WithoutCancel(ctx), &s.Spec), stop: ctx, parts: map[connect.TopicPartition]*sinkPartition{},
		control: make(chan func()), over: make(chan struct{}), batches: make(chan []sinkRecord, 1),
		capacityFreed: make(chan struct{}, 1), finished: make(chan struct{}, 1), soon: make(chan struct{}, 1),
		topics: map[string]struct{}{}, origins: map[origin]*string{}, keys: map[string][]string{}, hidden: s.hiddenFields(),
	}
	s.current = r
	r.consumer = live.NewConsumer(live.ConsumerConfig{
		Policy:   cursor.Policy{OutOfRange: cursor.KeepOldest, Resume: cursor.AtFinished, Commits: cursor.ByOwner},
		Assigned: func(added []cursor.Partition) { r.inLoop(func() { r.assigned(added) }) },
		Revoked:  func(gone []cursor.Partition, lost bool) { r.inLoop(func() { r.revoked(gone, lost) }) },
		Prepare:  r.prepare,
		Metadata: func(cursor.Partition) string { return commitMetadata },
	})
	r.growth.pool = work.Process().Converted
	defer r.growth.close()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(s.FlushTimeout, func() { r.cancel(nil) }) })()
	err := s.retryForever(ctx, "Open", func() (err error) {
		r.task, err = s.Class.Open(r.ctx, s.Config, connect.NewSinkContext(s.Log, s.Connector, s.Task, sinkHost{r}))
		return err
	})
	if err == nil {
		if !s.Class.Async {
			r.flusher, _ = r.task.(connect.Flusher)
		}
		r.unsigned.watch(&s.Spec, r.task)
		s.AskForSchemas(r.task)
		err = r.join()
	}
	if err == nil {
		if s.Started != nil {
			s.Started()
		}
		err = r.run(control)
	} else if ctx.Err() != nil {
		err = nil
	}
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

// join makes the task a member of its group.
func (r *sink) join() error {
	options := append(r.unpacked(), kgo.WithHooks(&r.Health.consumer))
	return r.consumer.Join(live.Membership{Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return r.Consumer(slices.Concat(options, more)...)
	}})
}

// unpacked returns the bound for a batch that the connector sets. It is among the properties of the client already, but the options of a worker
// that runs beside a broker come after these.
func (s *Sink) unpacked() []kgo.Opt {
	override := s.Config.Under("consumer.override.")
	if limit, err := unpack.Limit(override); err == nil && override[unpack.Key] != "" {
		return []kgo.Opt{unpack.Option(limit)}
	}
	return nil
}

// run runs the reader and the loop, and then leaves the group.
func (r *sink) run(control *Control) error {
	reading, stopReading := context.WithCancel(r.stop)
	defer stopReading()
	reader := make(chan struct{})
	go func() {
		defer close(reader)
		if err := guard(func() error { return r.read(reading, control) }); err != nil {
			r.cancel(err)
		}
	}()
	r.group.Go(func() { (&stallDetector{sink: r}).watch(reading, control) })
	r.group.Go(func() { r.followPauses(reading) })
	err := r.loop()
	if err == nil {
		err = r.failure()
	}
	if err != nil {
		r.stopPhase = max(r.stopPhase, broken)
	}
	stopReading()
	// Leaving the group revokes all partitions, and with that commits what is done. That runs here.
	left := make(chan struct{})
	go func() {
		defer close(left)
		<-reader
		last, cancel := context.WithTimeout(context.WithoutCancel(r.stop), r.FlushTimeout+time.Second)
		defer cancel()
		r.consumer.Depart(last)
	}()
	for waiting := true; waiting; {
		select {
		case f := <-r.control:
			f()
		case <-r.batches: // is read again by the next owner
		case <-left:
			waiting = false
		}
	}
	close(r.over)
	r.consumer.Close()
	for _, n := range r.consumer.Notices() {
		r.Notify(n)
	}
	return err
}

// inLoop runs f between two calls of the task, and waits for it.
func (r *sink) inLoop(f func()) {
	done := make(chan struct{})
	select {
	case r.control <- func() { defer close(done); f() }:
		<-done
	case <-r.over:
	}
}

// loop owns the task.
func (r *sink) loop() error {
	timer := time.NewTimer(r.FlushInterval)
	defer timer.Stop()
	for {
		select {
		case f := <-r.control:
			f()
		case batch := <-r.batches:
			select {
			case f := <-r.control: // goes first: the batch may be of partitions that another task has by now
				f()
			default:
			}
			if err := r.put(batch); err != nil {
				return err
			}
			if len(batch) > 0 {
				r.growth.release(batch[0].loan)
			}
			if r.flusher != nil && r.full() { // the next commit frees what was put
				timer.Reset(0)
			}
		case <-r.retryDue():
			if err := r.retryWaiting(); err != nil {
				return err
			}
		case <-r.soon:
			timer.Reset(0)
		case <-timer.C:
			if err := r.commit(r.ctx); err != nil {
				return err
			}
			timer.Reset(r.FlushInterval)
		case <-r.ctx.Done(): // it failed
			return nil
		case <-r.stop.Done():
			return nil
		}
	}
}

// full reports whether the task has so much in flight that the reader waits.
func (r *sink) full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes > r.MaxBytes
}

// put hands a batch to the task, again as long as it wants a retry.
func (r *sink) put(batch []sinkRecord) error {
	if r.stopPhase != running {
		return nil
	}
	began := time.Now()
	hung := time.AfterFunc(hungPut, func() {
		r.Events.Add("the task does not return from Put", "since", began.Format(amount.TimeOnly), "records", len(batch))
	})
	defer hung.Stop()
	r.Health.putting.Store(began.UnixMilli())
	defer r.Health.putting.Store(0)
	defer r.Health.call.note(nil)
	records := make([]connect.SinkRecord, 0, len(batch))
	for backoff := retry.Between(100*time.Millisecond, 10*time.Second); ; {
		records = records[:0]
		r.mu.Lock()
		for i := range batch {
			if b := &batch[i]; b.part.wants(b) {
				records = append(records, b.SinkRecord)
			}
		}
		r.mu.Unlock()
		if len(records) == 0 {
			return nil
		}
		err := guard(func() error { return r.task.Put(r.ctx, records) })
		switch {
		case err == nil:
			r.Stats.Put.Add(int64(len(records)))
			switch {
			case r.Class.Async:
				r.taken(batch)
			case r.flusher != nil:
				r.buffered(batch)
			default:
				r.done(batch)
			}
			return nil
		case r.ctx.Err() != nil:
			r.stopPhase = max(r.stopPhase, gaveUp)
			return nil
		case errors.Is(err, connect.ErrPoison) && len(records) == 1:
			return r.reject(records[0].Mark, &stageError{stagePut, r.Class.Class, err})
		case errors.Is(err, connect.ErrPoison): // one of them: each on its own shows which
			for i := range batch {
				if err := r.put(batch[i : i+1]); err != nil {
					return err
				}
			}
			return nil
		case !errors.Is(err, connect.ErrRetriable):
			return fmt.Errorf("%s: %w", "Exiting WorkerSinkTask due to unrecoverable exception.", err) // Kafka's words
		}
		r.Stats.Retries.Add(1)
		r.Health.call.note(err)
		r.Events.Add("Put is tried again", "records", len(records), "error", err)
		if !r.follow(backoff.Next()) {
			r.stopPhase = max(r.stopPhase, gaveUp)
			return nil
		}
	}
}

// taken notes the records that an asynchronous task is storing.
func (r *sink) taken(batch []sinkRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range batch {
		if b := &batch[i]; b.part.wants(b) {
			b.part.put = b.Mark.Offset()
		}
	}
}

// buffered notes the records that the next Flush stores.
func (r *sink) buffered(batch []sinkRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range batch {
		if b := &batch[i]; b.part.wants(b) {
			r.unflushed = append(r.unflushed, b.Mark)
		}
	}
}

// done completes a batch that was stored.
func (r *sink) done(batch []sinkRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range batch {
		if b := &batch[i]; b.epoch == b.part.epoch && !b.part.rejected[b.Mark.Offset()] {
			b.part.window.Done(b.Mark.Offset())
		}
	}
	for i := range batch {
		if i == 0 || batch[i].part != batch[i-1].part {
			r.free(batch[i].part)
		}
	}
}

// follow waits, and meanwhile does what rebalances ask for. It returns false if the task must stop.
func (r *sink) follow(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return true
		case f := <-r.control:
			f()
		case <-r.ctx.Done():
			return false
		case <-r.stop.Done():
			return false
		}
	}
}

// commit stores the offsets below which all is done. It returns only errors that fail the task.
func (r *sink) commit(ctx context.Context) error {
	if r.stopPhase == unstored {
		return nil
	}
	if r.flusher != nil {
		r.flushing.Store(true)
		err := r.retryForever(ctx, "Flush", func() error { return r.flusher.Flush(ctx) })
		r.flushing.Store(false)
		if err != nil {
			if ctx.Err() != nil && (errors.Is(err, connect.ErrRetriable) || errors.Is(err, ctx.Err())) { // it was interrupted
				return nil
			}
			r.stopPhase = unstored
			return fmt.Errorf("flushing: %w", err)
		}
	}
	if err := r.commitFinished(ctx); err != nil {
		r.Events.Add("offsets were not committed; the next try comes with the next commit", "error", err)
	}
	return nil
}

// commitFinished is commit without a call of the task.
func (r *sink) commitFinished(ctx context.Context) error {
	r.finish()
	if !r.consumer.Due() {
		r.Health.stored()
		return nil
	}
	r.Health.storing(r.FlushInterval)
	_, err := r.Losses.Flush(ctx)
	if err == nil {
		err = r.consumer.Commit(ctx)
	}
	if err != nil {
		r.Stats.CommitFails.Add(1)
		return err
	}
	r.Health.stored()
	r.Stats.Commits.Add(1)
	return nil
}

// finish completes the flushed records, and tells the consumer below which offsets all is done.
func (r *sink) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.unflushed {
		if p := r.partOf(m); p != nil && !p.rejected[m.Offset()] {
			p.window.Done(m.Offset())
		}
	}
	r.unflushed = r.unflushed[:0]
	for _, p := range r.parts {
		if r.flusher != nil {
			r.free(p)
		}
		if next, known := p.window.Next(); known && !p.overtook() {
			r.consumer.Finish(p.lease, p.position(next))
		}
	}
}

// reject leaves a record out, or returns the error that fails the task. With a dead-letter queue it is done when it is there.
func (r *sink) reject(m connect.Mark, cause error) error {
	if err := r.tolerated(cause, m.TopicPartition().Topic, m, func() []any { return []any{"record", m.String()} }); err != nil {
		return err
	}
	var raw *kgo.Record
	var arrived func(error)
	r.mu.Lock()
	if p := r.partOf(m); p != nil && r.Errors.DeadLetters != nil {
		if raw = p.record(m.Offset()); raw != nil {
			arrived = r.expectDeadLetter(p, m.Offset())
		}
	}
	r.mu.Unlock()
	if raw == nil {
		sinkHost{r}.Done(m)
		return nil
	}
	r.Errors.DeadLetters.send(r.ctx, &r.Spec, raw, cause, arrived)
	return nil
}

// expectDeadLetter keeps commits from passing an offset until the dead-letter queue answers, which calls the returned function.
// The mutex is held.
func (r *sink) expectDeadLetter(p *sinkPartition, offset int64) func(error) {
	if p.rejected == nil {
		p.rejected = map[int64]bool{}
	}
	p.rejected[offset] = true
	return func(err error) {
		if err != nil {
			r.cancel(err)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.parts[p.from] != p { // revoked since: the offset may now be that of a record in a new topic
			return
		}
		next, _ := p.window.Next()
		delete(p.rejected, offset)
		if offset < next && !p.overtook() { // a commit may have left the partition out
			signal(r.soon)
		}
		p.window.Done(offset)
		r.free(p)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sinkHost is what the task sees of the worker.
type sinkHost struct{ *sink }

func (h sinkHost) Done(m connect.Mark) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.partOf(m); p != nil {
		p.window.Done(m.Offset())
		h.free(p)
	}
}

func (h sinkHost) DoneThrough(m connect.Mark) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.partOf(m); p != nil {
		p.window.DoneThrough(m.Offset())
		h.free(p)
	}
}

func (h sinkHost) Hold(m connect.Mark) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.partOf(m); p != nil && m.Offset() > p.held {
		p.held = m.Offset()
		h.free(p)
	}
}

func (h sinkHost) Replaced(tp connect.TopicPartition) bool {
	at, _ := h.consumer.Cursor(cursor.Partition(tp))
	return at.State == cursor.Replaced
}

func (h sinkHost) Confirm(ctx context.Context) error {
	if err := h.consumer.Confirm(ctx); err != nil {
		return connect.Retry(fmt.Errorf("the group has not confirmed that the task still has its partitions: %w", err))
	}
	return nil
}

func (h sinkHost) PartitionCount(ctx context.Context, topic string) (int, error) {
	topics, err := live.Describe(ctx, h.consumer.Client(), topic)
	return int(topics[topic].Partitions), cmp.Or(err, topics[topic].Err)
}

func (h sinkHost) Reject(m connect.Mark, err error) error {
	return h.reject(m, &stageError{stagePut, h.Class.Class, err})
}

func (h sinkHost) RequestCommit() { signal(h.soon) }

func (h sinkHost) Rewind(tp connect.TopicPartition, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.parts[tp]; p != nil {
		h.consumer.Rewind(cursor.Partition(tp), offset)
		h.reset(p)
	}
}

func (h sinkHost) Pause(partitions ...connect.TopicPartition)  { h.pause(partitions, true) }
func (h sinkHost) Resume(partitions ...connect.TopicPartition) { h.pause(partitions, false) }

func (h sinkHost) pause(partitions []connect.TopicPartition, paused bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, tp := range partitions {
		byFinding := false
		if p := h.parts[tp]; p != nil {
			p.pausedByTask, byFinding = paused, p.pausedByFinding
		}
		h.consumer.Pause(cursor.Partition(tp), paused || byFinding)
	}
}
