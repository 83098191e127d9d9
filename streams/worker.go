package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// worker is one thread of an instance: a member of the group, a producer, and the tasks that the group gave it.
type worker struct {
	*instance
	number  int
	reader  *live.Reader
	client  *kgo.Client // of the reader, which never replaces it
	commits committer
	tasks   map[taskID]*running
	inputs  map[string]map[int32]*input
	opening map[taskID]context.CancelFunc
	opened  chan openedTask
	produce context.Context
	batches live.Batches
	careful bool              // this turn writes its results one by one; see isolate
	efforts map[taskID]effort // of this turn
	purged  time.Time
	gaveUp  time.Time                  // when its patience with a lookup last ran out
	began   time.Time                  // the last turn
	taken   int                        // records in it
	done    map[string]map[int32]int64 // next offset of each repartition topic, to be purged up to

	unfinished bool   // the last turn ran out of time
	last       taskID // the task that it served last

	results  results
	recycles bool // the structs of fetched records and of results are used again

	promises sync.WaitGroup // results for which the client has yet to call produced

	mu       sync.Mutex          // over the rest
	assigned map[taskID][]string // with the topics whose partition the group gave
	lost     map[taskID]bool     // revoked since the worker looked
	written  map[string]map[int32]int64
	refused  []refusal // results that the cluster did not take
}

type refusal struct {
	err    error
	record *kgo.Record
}

type openedTask struct {
	id      taskID
	t       *running
	err     error
	revoked <-chan struct{} // closed if the group took the task away meanwhile
}

// thread runs one worker until the context ends.
func (i *instance) thread(ctx context.Context, number int) error {
	w := &worker{instance: i, number: number, tasks: map[taskID]*running{}, inputs: map[string]map[int32]*input{}, opening: map[taskID]context.CancelFunc{},
		opened: make(chan openedTask), produce: context.WithoutCancel(ctx), purged: time.Now(), done: map[string]map[int32]int64{},
		assigned: map[taskID][]string{}, lost: map[taskID]bool{}, written: map[string]map[int32]int64{}, efforts: map[taskID]effort{}}
	if err := w.join(); err != nil {
		return err
	}
	err := w.loop(ctx)
	w.reader.Close()
	for _, cancel := range w.opening {
		cancel()
	}
	for range w.opening {
		if o := <-w.opened; o.err == nil {
			err = errors.Join(err, w.giveBack(o.id, o.t.db))
		}
	}
	for id, t := range w.tasks {
		t.stopLookup()
		err = errors.Join(err, w.giveBack(id, t.db))
	}
	return err
}

func (w *worker) loop(ctx context.Context) error {
	for ctx.Err() == nil {
		wait := w.config.Commit
		if len(w.opening) > 0 || w.unfinished {
			wait = min(wait, 10*time.Millisecond)
		}
		// Few records are collected for one commit; many are enough for one by themselves.
		if pause := time.Until(w.began.Add(w.config.Commit)); pause > 0 && w.taken < enough/4 && !w.unfinished {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return nil
			}
		}
		if err := w.poll(ctx, wait); err != nil {
			return err
		}
		if w.due(ctx) {
			if err := w.turn(ctx); err != nil {
				return err
			}
		} else {
			w.unfinished = false
		}
		w.client.AllowRebalance()
	}
	return nil
}

// poll takes what the group and the cluster have for the worker. The group takes nothing away between here and
// AllowRebalance.
func (w *worker) poll(ctx context.Context, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	fetches, err := w.read(ctx, w.reader, enough)
	if err != nil {
		return err
	}
	if err := w.settle(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		in := w.inputs[p.Topic][p.Partition]
		if in == nil || len(p.Records) == 0 {
			return
		}
		piles := len(in.records) > 0
		in.add(p.Records)
		if !in.paused && (len(in.records) > enough || piles && in.bytes() > enoughBytes) {
			in.paused, in.low = true, min(len(in.records), enough)/2
			w.client.PauseFetchPartitions(map[string][]int32{p.Topic: {p.Partition}})
		}
	})
	return nil
}

// settle gives back the tasks that were revoked and opens those that are assigned.
func (w *worker) settle(ctx context.Context) error {
	w.mu.Lock()
	lost, assigned := w.lost, maps.Clone(w.assigned)
	w.lost = map[taskID]bool{}
	w.mu.Unlock()
	for id := range lost {
		if cancel := w.opening[id]; cancel != nil {
			cancel()
		}
		for topic, n := range w.sources {
			if in := w.inputs[topic][id.partition]; in != nil && n.group == id.group {
				delete(w.inputs[topic], id.partition)
				w.resume(in)
			}
		}
		if t := w.tasks[id]; t != nil {
			delete(w.tasks, id)
			t.stopLookup()
			if err := w.giveBack(id, t.db); err != nil {
				return err
			}
		}
	}
	for len(w.opening) > 0 {
		select {
		case o := <-w.opened:
			revoked := false
			select {
			case <-o.revoked:
				revoked = true
			default:
			}
			w.opening[o.id]()
			delete(w.opening, o.id)
			if o.err != nil && !errors.Is(o.err, context.Canceled) {
				return fmt.Errorf("opening task %v: %w", o.id, o.err)
			}
			if o.err == nil && revoked {
				// Another member may have changed the state since: if the task is assigned again, it is opened again.
				if err := w.giveBack(o.id, o.t.db); err != nil {
					return err
				}
			} else if o.err == nil {
				w.tasks[o.id] = o.t
				w.instance.mu.Lock()
				w.working[o.id] = true
				w.instance.mu.Unlock()
			}
			continue
		default:
		}
		break
	}
	for _, id := range slices.SortedFunc(maps.Keys(assigned), taskID.compare) {
		inputs := w.inputsOf(id, assigned[id])
		if t := w.tasks[id]; t != nil {
			t.inputs = inputs
		} else if w.opening[id] == nil {
			ctx, cancel := context.WithCancel(ctx)
			w.opening[id] = cancel
			go func() {
				t, err := w.start(ctx, id)
				w.opened <- openedTask{id, t, err, ctx.Done()}
			}()
		}
	}
	return nil
}

// resume fetches a paused input again.
func (w *worker) resume(in *input) {
	if in.paused {
		in.paused = false
		w.client.ResumeFetchPartitions(map[string][]int32{in.topic: {in.partition}})
	}
}

// inputsOf returns the partitions that a task reads. All topics of a subtopology had the partitions that the instance began with, so a
// task waits for those even if the group's leader does not know a topic yet. A later partition may exist only in the assigned topics.
func (w *worker) inputsOf(id taskID, assigned []string) (all []*input) {
	for topic, n := range w.sources {
		if n.group != id.group || id.partition >= w.instance.tasks[id.group] && !slices.Contains(assigned, topic) {
			continue
		}
		if w.inputs[topic] == nil {
			w.inputs[topic] = map[int32]*input{}
		}
		in := w.inputs[topic][id.partition]
		if in == nil {
			in = &input{node: n, topic: topic, partition: id.partition, next: -1, committed: -1, time: -1}
			w.inputs[topic][id.partition] = in
		}
		all = append(all, in)
	}
	sortInputs(all)
	return all
}

func (w *worker) env() env {
	return env{app: w.config.ApplicationID, lookup: w.global, emit: w.emitter(), onError: w.config.OnError, deadLetter: w.config.DeadLetter,
		cache: w.config.Cache}
}

// start opens a task and reads its stores to the ends of their changelogs.
func (w *worker) start(ctx context.Context, id taskID) (*running, error) {
	db, err := w.hold(ctx, id)
	if err != nil {
		return nil, err
	}
	t := &running{db: db}
	stores, err := openStores(w.top, id.group, id.partition, db, w.env())
	if err == nil {
		err = w.catchUp(ctx, id, stores, db)
	}
	if err == nil { // operators take their clocks from the stores when they open
		err = w.renew(id, t)
	}
	if err != nil {
		return nil, errors.Join(err, w.giveBack(id, db))
	}
	return t, nil
}

// renew opens the operators of a task. It keeps what they write meanwhile, because only a turn may use the producer and w.results.
func (w *worker) renew(id taskID, t *running) error {
	opening := w.env()
	t.early, opening.emit = nil, func(m message) { t.early = append(t.early, m) }
	task, err := newTask(w.top, id.group, id.partition, t.db, opening)
	if err == nil {
		t.Task, task.env = task, w.env()
	}
	return err
}

// due reports whether a task has a record to take or to write or waits for the clock on the wall, or whether inputs have only moved over
// the marks at the end of transactions: then the group would seem to have records left.
func (w *worker) due(ctx context.Context) bool {
	now := time.Now()
	if now.Sub(w.began) > time.Second && len(w.offsets()) > 0 {
		return true
	}
	for _, t := range w.tasks {
		if t.choose(w.config.Idle, time.Now, func(first *input) bool { return w.behind(ctx, t, first) }) != nil {
			return true
		}
		if t.timerDue(now) || t.unwritten() {
			return true
		}
	}
	return false
}

// turn processes what is there, and commits. The group takes no task away meanwhile.
func (w *worker) turn(ctx context.Context) error {
	if err := w.commits.begin(); err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	w.began, w.taken, w.careful = time.Now(), 0, w.suspicious(time.Now())
	clear(w.efforts)
	failure := w.work(ctx)
	if failure == nil {
		failure = w.flush()
	}
	committed, err := w.commits.end(w.produce, failure == nil, w.offsets())
	if err != nil {
		err = fmt.Errorf("committing: %w", err)
	}
	if errors.Is(failure, errIsolate) && w.config.Guarantee != AtLeastOnce {
		failure = nil // nothing was committed, so the worker goes back; without transactions that takes a restart
	}
	if err := errors.Join(failure, err); err != nil {
		return err
	}
	if committed && w.careful {
		w.app.suspects.remove(w.efforts)
	}
	return w.conclude(committed)
}

// longTurn is how long a turn takes records. A transaction that outlasts its timeout is aborted, and so is each repetition of it.
const longTurn = time.Second

// work takes the records that are there, for up to longTurn, and runs the timers that are due.
func (w *worker) work(ctx context.Context) error {
	var late atomic.Bool // cheaper than a look at the clock for each record
	defer time.AfterFunc(longTurn, func() { late.Store(true) }).Stop()
	ids := slices.SortedFunc(maps.Keys(w.tasks), taskID.compare)
	if w.unfinished { // the tasks that had to wait go first
		next := slices.Index(ids, w.last) + 1
		ids = slices.Concat(ids[next:], ids[:next])
	}
	for _, id := range ids {
		t := w.tasks[id]
		opening := t.unwritten()
		for _, m := range t.early {
			t.env.emit(m)
		}
		t.early = nil
		w.efforts[id] = effort{opening: opening}
		if w.taken > 0 && late.Load() {
			continue
		}
		taken, err := w.take(ctx, t, &late)
		if err != nil {
			return err
		}
		w.app.counts.records.Add(taken)
		w.taken += int(taken)
		w.last, w.efforts[id] = id, effort{records: taken, opening: opening}
	}
	w.unfinished = late.Load()
	for _, id := range ids {
		if !w.careful && w.app.suspects.of(id).timers != 0 { // a timer that is due makes the next turn careful
			continue
		}
		t, e, now := w.tasks[id], w.efforts[id], time.Now()
		w.efforts[id] = effort{e.records, t.firing(now), e.opening}
		if err := t.punctuate(WallClock, now.UnixMilli()); err != nil {
			return err
		}
	}
	return nil
}

// take processes the records of a task until none is left or it is late, and returns their number.
func (w *worker) take(ctx context.Context, t *running, late *atomic.Bool) (taken int64, err error) {
	behind := func(first *input) bool { return w.behind(ctx, t, first) }
	for in := t.choose(w.config.Idle, time.Now, behind); in != nil; in = t.choose(w.config.Idle, time.Now, behind) {
		r := in.records[0]
		if err := t.step(received(r, in.node.topic)); err != nil {
			return taken, err
		}
		in.records, in.time = in.records[1:], max(in.time, r.Timestamp.UnixMilli())
		if w.recycles {
			r.Recycle()
		}
		taken++
		if len(in.records) <= in.low {
			w.resume(in)
		}
		if t.cacheSize > w.config.Cache {
			if err := t.flush(); err != nil {
				return taken, err
			}
		}
		if late.Load() || w.careful && taken == carefulTurn {
			break
		}
	}
	return taken, nil
}

func received(r *kgo.Record, topic string) message {
	m := message{topic: topic, partition: r.Partition, offset: r.Offset, key: r.Key, value: r.Value, time: r.Timestamp.UnixMilli()}
	for _, h := range r.Headers {
		m.headers = append(m.headers, Header{h.Key, h.Value})
	}
	return m
}

// flush forwards what the caches buffer, waits until all results are written, and handles those that the cluster refused.
func (w *worker) flush() error {
	for _, id := range slices.SortedFunc(maps.Keys(w.tasks), taskID.compare) {
		if err := w.tasks[id].flush(); err != nil {
			return err
		}
	}
	for {
		if err := w.client.Flush(w.produce); err != nil {
			return err
		}
		w.promises.Wait() // Flush does not wait for a result that the client refuses before it buffers it
		w.mu.Lock()
		refused := w.refused
		w.refused = nil
		w.mu.Unlock()
		if len(refused) == 0 {
			w.results.release()
			return nil
		}
		if err := w.isolate(refused); err != nil {
			return err
		}
		for _, r := range refused {
			if err := w.decide(r); err != nil {
				return err
			}
		}
	}
}

// decide calls OnError for a result that the cluster refused because of its content. It returns other errors, and all errors
// of internal topics.
func (w *worker) decide(r refusal) error {
	if _, known := w.topicIDs[r.record.Topic]; !known && errors.Is(r.err, kerr.UnknownTopicOrPartition) {
		// The client has retried already. The error is not wrapped, because Run restarts after retriable ones.
		return fmt.Errorf("the output topic %s does not exist: create it, or add kgo.AllowAutoTopicCreation to Config.Client", r.record.Topic)
	}
	err := fmt.Errorf("writing to topic %s: %w", r.record.Topic, r.err)
	if strings.HasPrefix(r.record.Topic, w.config.ApplicationID+"-") || !live.Refused(r.err) {
		return err
	}
	m := received(r.record, r.record.Topic)
	t := &Task{env: w.env()}
	if err := t.decide(Failure{Stage: Writing, Err: err, Topic: m.topic, Partition: m.partition, Offset: -1, Key: m.key, Value: m.value, Time: m.time, Headers: m.headers}); err != nil {
		return err
	}
	w.app.counts.dropped.Add(1)
	return nil
}

// conclude keeps the state of what was committed with its place in the changelogs, or goes back to the last commit.
func (w *worker) conclude(committed bool) error {
	w.mu.Lock()
	written := w.written
	w.written, w.refused = map[string]map[int32]int64{}, nil
	w.mu.Unlock()
	if !committed {
		w.app.counts.aborts.Add(1)
		return w.goBack()
	}
	w.app.counts.commits.Add(1)
	for id, t := range w.tasks {
		w.app.counts.dropped.Add(t.dropped)
		t.dropped = 0
		for name := range t.stores {
			if next, ok := written[w.name(name+"-changelog", true)][id.partition]; ok {
				if err := w.savePosition(t.db, id, name+"-changelog", next); err != nil {
					return err
				}
			}
		}
		if err := t.db.Commit(); err != nil {
			return err
		}
		for _, in := range t.inputs {
			if in.position() > in.committed {
				in.committed = in.position()
				if in.node.internal {
					if w.done[in.topic] == nil {
						w.done[in.topic] = map[int32]int64{}
					}
					w.done[in.topic][in.partition] = in.committed
				}
			}
		}
	}
	if time.Since(w.purged) > 30*time.Second {
		w.purged = time.Now()
		w.purge(w.produce)
	}
	return nil
}

// goBack undoes a transaction that did not commit: state, queues and the place of the consumer.
func (w *worker) goBack() error {
	if w.config.Guarantee == AtLeastOnce {
		return errAgain // the changelogs have what does not count
	}
	// A slow commit lets the group rebalance. A task that was lost meanwhile may be back already, at the offsets of its last owner.
	w.mu.Lock() // until the offsets are set: the worker needs it to join the group again
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for topic, partitions := range w.inputs {
		for p, in := range partitions {
			in.records = nil
			w.resume(in)
			if in.next = in.committed; in.committed >= 0 && !w.lost[taskID{in.node.group, p}] {
				if offsets[topic] == nil {
					offsets[topic] = map[int32]kgo.EpochOffset{}
				}
				offsets[topic][p] = kgo.EpochOffset{Epoch: -1, Offset: in.committed}
			}
		}
	}
	w.client.SetOffsets(offsets)
	w.mu.Unlock()
	for id, t := range w.tasks {
		if err := t.db.Rollback(); err != nil {
			return err
		}
		if err := w.renew(id, t); err != nil {
			return err
		}
	}
	return nil
}
