package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/retry"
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
	renewed time.Time                  // see renewPositions
	gaveUp  time.Time                  // when a wait for a lookup last timed out
	began   time.Time                  // when the last turn began
	taken   int                        // how many records that turn has processed
	done    map[string]map[int32]int64 // next offset of each repartition topic, to be purged up to
	held    map[string]int             // its part of watermark.held, by topic

	unfinished bool   // the last turn ran out of time
	last       taskID // the task that it served last
	fetchBytes int32  // of one partition; 0 if the worker does not adapt it

	outage   outage      // of turns that were aborted
	outdated atomic.Bool // its assignment was made for another version
	ordered  atomic.Bool // the leader has said that all members order repartitioned records

	results  results
	recycles bool // the structs of fetched records and of results are used again

	promises sync.WaitGroup // results for which the client has yet to call produced

	mu         sync.Mutex // guards the following fields
	membership membership
	assigned   map[taskID][]string // with the topics whose partition the group gave
	lost       map[taskID]bool     // revoked since the worker last checked
	written    map[string]map[int32]int64
	refused    []refusal // results that the cluster has refused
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
	produce, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	w := &worker{instance: i, number: number, tasks: map[taskID]*running{}, inputs: map[string]map[int32]*input{}, opening: map[taskID]context.CancelFunc{},
		opened: make(chan openedTask), produce: produce, purged: time.Now(), done: map[string]map[int32]int64{}, held: map[string]int{},
		assigned: map[taskID][]string{}, lost: map[taskID]bool{}, written: map[string]map[int32]int64{}, efforts: map[taskID]effort{}}
	w.renewed = time.Now()
	if err := w.join(); err != nil {
		return err
	}
	// The last turn gets as long as a transaction may last. Without the limit it would wait for an unreachable cluster forever.
	limit := w.client.OptValue(kgo.TransactionTimeout).(time.Duration)
	defer context.AfterFunc(ctx, func() {
		_ = retry.Sleep(produce, max(limit, 20*time.Second))
		abandon()
	})()
	err := w.loop(ctx)
	if produce.Err() != nil && errors.Is(err, context.Canceled) {
		// Verdict: harmless.
		w.app.warn("", "streams: stopping without the last commit, because the cluster does not answer; that work will be repeated")
		err = nil
	}
	w.revokeAll()
	w.reader.Close()
	for _, cancel := range w.opening {
		cancel()
	}
	for range w.opening {
		if o := <-w.opened; o.err == nil {
			err = errors.Join(err, w.release(o.id, o.t))
		}
	}
	for id, t := range w.tasks {
		err = errors.Join(err, w.release(id, t))
	}
	return err
}

// release closes a task, and gives its state back.
func (w *worker) release(id taskID, t *running) error {
	t.stopLookup()
	return errors.Join(t.close(), w.giveBack(id, t.db))
}

// awaitsWatermark reports whether a task waits for other tasks, which no fetch will signal, and whether one has paused its writes.
func (w *worker) awaitsWatermark() (waits, throttled bool) {
	for _, t := range w.tasks {
		throttled = throttled || slices.ContainsFunc(t.inputs, func(in *input) bool { return t.fullLead(in) != nil })
		waits = waits || w.sampled[t.group] && slices.ContainsFunc(t.inputs, func(in *input) bool { return !in.empty() })
	}
	return waits, throttled
}

func (w *worker) loop(ctx context.Context) error {
	for ctx.Err() == nil {
		wait := w.config.Commit
		waits, throttled := w.awaitsWatermark()
		if len(w.opening) > 0 || w.unfinished || waits {
			wait = min(wait, 10*time.Millisecond)
		}
		// Few records are collected for one commit; many are enough for one by themselves.
		// A pause on a backlog would limit each partition to one fetch for each commit interval.
		if pause := time.Until(w.began.Add(w.config.Commit)); pause > 0 && w.taken < enough/4 && !w.unfinished && !throttled && !w.lagging() {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return nil
			}
		}
		if err := w.poll(ctx, wait); err != nil {
			return err
		}
		if err := w.renewPositions(ctx); err != nil {
			return err
		}
		if w.due(ctx) {
			if err := w.turn(ctx); err != nil {
				return err
			}
		} else {
			w.unfinished = false
		}
		w.reportHeld()
		w.client.AllowRebalance()
		if w.outdated.Swap(false) {
			w.client.ForceRebalance()
		}
	}
	return nil
}

// poll takes what the group and the cluster have for the worker. The group takes nothing away between here and
// AllowRebalance.
func (w *worker) poll(ctx context.Context, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for _, t := range w.tasks {
		for _, in := range t.inputs {
			if len(in.records) <= in.low { // also if the records have only moved into in.order
				w.resume(in)
			}
		}
	}
	fetches, err := w.read(ctx, w.reader, w.pollLimit())
	if err != nil {
		return err
	}
	if err := w.settle(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	w.adaptFetches(fetches)
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		in := w.inputs[p.Topic][p.Partition]
		if in == nil || len(p.Records) == 0 {
			return
		}
		piles := len(in.records) > 0
		in.add(p.Records)
		in.stable = p.LastStableOffset
		w.skipToStart(in)
		w.checkPlacement(in)
		w.pauseIfFull(in, piles)
	})
	return w.checkKeyBytes()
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
			if err := w.release(id, t); err != nil {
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
				if err := w.release(o.id, o.t); err != nil {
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
			w.attach(t, inputs)
		} else if w.opening[id] == nil {
			ctx, cancel := context.WithCancel(ctx)
			w.opening[id] = cancel
			go func() {
				t, err := w.start(ctx, id, assigned[id])
				w.opened <- openedTask{id, t, err, ctx.Done()}
			}()
		}
	}
	w.noteReady()
	return nil
}

// resume fetches a paused input again.
func (w *worker) resume(in *input) {
	if in.paused {
		in.paused = false
		w.client.ResumeFetchPartitions(map[string][]int32{in.topic: {in.partition}})
	}
}

// inputsOf returns the partitions that a task reads. The partitions that the instance began with exist, so a
// task waits for those even if the group's leader does not know a topic yet. A later partition may exist only in the assigned topics.
func (w *worker) inputsOf(id taskID, assigned []string) (all []*input) {
	for topic, n := range w.sources {
		if n.group != id.group || id.partition >= cmp.Or(w.partitions[topic], w.instance.tasks[id.group]) && !slices.Contains(assigned, topic) {
			continue
		}
		if w.inputs[topic] == nil {
			w.inputs[topic] = map[int32]*input{}
		}
		in := w.inputs[topic][id.partition]
		if in == nil {
			in = &input{node: n, topic: topic, partition: id.partition, next: -1, committed: -1, time: -1, recycles: w.recycles}
			in.leads, in.wait.limit = w.newLeads(topic), w.skewWait(n)
			w.inputs[topic][id.partition] = in
		}
		all = append(all, in)
	}
	sortInputs(all)
	return all
}

// env returns the environment of a task, without the function that writes.
func (i *instance) env() env {
	e := env{app: i.config.ApplicationID, lookup: i.global, onError: i.config.OnError, deadLetter: i.config.DeadLetter, dropped: i.config.Dropped,
		repartitions: map[string]string{}, gaps: &i.app.gaps}
	for topic, n := range i.sources {
		if n.internal {
			e.repartitions[n.topic] = topic
		}
	}
	return e
}

func (w *worker) env() env {
	e := w.instance.env()
	e.cache, e.checkOutput = w.config.Cache, w.checkOutput
	return e
}

// start opens a task and reads its stores to the ends of their changelogs.
func (w *worker) start(ctx context.Context, id taskID, topics []string) (*running, error) {
	db, err := w.hold(ctx, id)
	if err != nil {
		return nil, err
	}
	t := &running{db: db, ordering: w.newOrdering(id)}
	stores, err := openStores(w.top, id.group, id.partition, db, w.env())
	if err == nil {
		err = w.catchUp(ctx, id, stores, db)
	}
	if err == nil {
		t.resumption, err = w.findResumption(ctx, id, topics)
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
	if err := t.close(); err != nil {
		return err
	}
	opening := w.env()
	t.early, opening.emit = nil, func(m message) { t.early = append(t.early, m) }
	task, err := newTask(w.top, id.group, id.partition, t.db, opening)
	if err == nil {
		t.Task, t.reading = task, nil
		task.env.emit, task.env.unprocessed = w.emitter(t), t.unprocessed
	}
	return err
}
