package streams

import (
	"container/heap"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// Driver runs a topology in the calling goroutine, without a cluster: each topic has one partition, and time moves only
// when the caller advances it. Package streamstest wraps it with types.
type Driver struct {
	Topology *Topology
	tasks    []*Task
	queues   map[string]*queue // by topic
	waiting  earliest
	topics   map[string][]message // what was written, changelogs too
	now      int64
	offsets  map[string]int64
	gaps     gaps
}

// queue has the records of a topic that were not taken yet.
type queue []message

// earliest is a heap of the queues that are not empty: as in a task of Kafka Streams, the record with the lowest time at
// the head of a topic goes first.
type earliest []*queue

func (e earliest) Len() int           { return len(e) }
func (e earliest) Less(i, j int) bool { return (*e[i])[0].time < (*e[j])[0].time }
func (e earliest) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *earliest) Push(q any)        { *e = append(*e, q.(*queue)) }
func (e *earliest) Pop() any {
	last := len(*e) - 1
	q := (*e)[last]
	*e = (*e)[:last]
	return q
}

// NewDriver builds the topology and starts it at a wall-clock time of 0.
func NewDriver(define func(*Builder)) (*Driver, error) {
	top, err := Build(define)
	if err != nil {
		return nil, err
	}
	d := &Driver{Topology: top, topics: map[string][]message{}, offsets: map[string]int64{}}
	return d, d.Restart()
}

// Restart loses everything but the topics, as a crash on a machine without a disk does, and catches up from the
// changelogs.
func (d *Driver) Restart() error {
	if err := d.Close(); err != nil {
		return err
	}
	d.tasks, d.queues, d.waiting = make([]*Task, d.Topology.groups), map[string]*queue{}, nil
	for _, group := range d.Topology.order() {
		if err := d.start(group); err != nil {
			return err
		}
	}
	return d.punctuate()
}

// Close calls the functions that processors have given to Task.OnClose.
func (d *Driver) Close() (err error) {
	for _, t := range d.tasks {
		err = errors.Join(err, t.close())
	}
	return err
}

// match has the sources with a pattern read a topic that is new to them.
func (d *Driver) match(topic string) {
	for _, n := range d.Topology.nodes {
		if n.pattern != nil && !slices.Contains(n.matched, topic) && d.Topology.reads(n, topic) {
			t := d.tasks[n.group]
			n.matched = append(n.matched, topic)
			t.sources[topic] = append(t.sources[topic], n.source(t))
		}
	}
}

// start restores the stores of a subtopology, and then opens its operators, as a worker does.
func (d *Driver) start(group int) error {
	db, e := state.NewMemory(), env{lookup: d.global, emit: d.written, gaps: &d.gaps}
	t, err := openStores(d.Topology, group, 0, db, e)
	if err != nil {
		return err
	}
	for name, store := range t.stores {
		for _, m := range d.topics[name+"-changelog"] {
			if err := store.Restore(m.key, m.value, m.time); err != nil {
				return err
			}
		}
	}
	if d.tasks[group], err = newTask(d.Topology, group, 0, db, e); err != nil {
		return err
	}
	for _, n := range d.Topology.nodes {
		if !n.global || n.group != group {
			continue
		}
		for _, m := range d.topics[n.topic] { // global tables have no changelog but their topic
			if err := d.tasks[group].step(m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Driver) global(s *store) state.Store { return d.tasks[s.global.group].stores[s.name] }

func (d *Driver) written(m message) {
	m.offset = d.offsets[m.topic]
	d.offsets[m.topic]++
	d.topics[m.topic] = append(d.topics[m.topic], m)
	if !d.reads(m.topic) {
		return
	}
	q := d.queues[m.topic]
	if q == nil {
		q = &queue{}
		d.queues[m.topic] = q
	}
	if *q = append(*q, m); len(*q) == 1 {
		heap.Push(&d.waiting, q)
	}
}

func (d *Driver) reads(topic string) bool {
	return slices.ContainsFunc(d.Topology.nodes, func(n *node) bool { return d.Topology.reads(n, topic) })
}

// Put feeds a record to a source topic and runs until nothing moves.
func (d *Driver) Put(topic string, key, value []byte, at int64, headers ...Header) error {
	if !d.reads(topic) {
		return fmt.Errorf("the topology does not read the topic %q", topic)
	}
	d.written(message{topic: topic, key: key, value: value, time: at, headers: headers})
	return d.run()
}

func (d *Driver) run() error {
	for len(d.waiting) > 0 {
		q := heap.Pop(&d.waiting).(*queue)
		m := (*q)[0]
		if *q = (*q)[1:]; len(*q) > 0 {
			heap.Push(&d.waiting, q)
		}
		d.match(m.topic)
		for _, t := range d.tasks {
			if t.sources[m.topic] != nil {
				if err := errors.Join(t.step(m), t.flush()); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Advance moves the wall clock.
func (d *Driver) Advance(by time.Duration) error {
	d.now += by.Milliseconds()
	return d.punctuate()
}

func (d *Driver) punctuate() error {
	for _, t := range d.tasks {
		if err := errors.Join(t.punctuate(WallClock, d.now), t.flush()); err != nil {
			return err
		}
	}
	return d.run()
}

// Output is a record that the topology wrote, as bytes.
type Output struct {
	Key, Value []byte
	Time       int64
	Headers    []Header
}

// Topics returns the names of the topics that have records, in order.
func (d *Driver) Topics() []string { return slices.Sorted(maps.Keys(d.topics)) }

// Read returns what was written to a topic, a changelog or a repartition topic, from the given record on. The
// names of internal topics are without the application id.
func (d *Driver) Read(topic string, from int) []Output {
	var out []Output
	for _, m := range d.topics[topic][min(from, len(d.topics[topic])):] {
		out = append(out, Output{m.key, m.value, m.time, m.headers})
	}
	return out
}

// Codecs returns the codecs with which the topology reads or writes a topic.
func Codecs[K, V any](d *Driver, topic string) (codec.Codec[K], codec.Codec[V], error) {
	for _, n := range d.Topology.nodes {
		if n.topic == topic || d.Topology.reads(n, topic) {
			k, ok := n.codecs[0].(codec.Codec[K])
			v, ok2 := n.codecs[1].(codec.Codec[V])
			if !ok || !ok2 {
				return nil, nil, fmt.Errorf("topic %q has other types than %T and %T", topic, *new(K), *new(V))
			}
			return k, v, nil
		}
	}
	for _, n := range d.Topology.nodes {
		k, ok := n.codecs[0].(codec.Codec[K])
		v, ok2 := n.codecs[1].(codec.Codec[V])
		if n.computed && ok && ok2 {
			return k, v, nil
		}
	}
	return nil, nil, fmt.Errorf("the topology does not know the topic %q", topic)
}

// Lookup reads a key-value store.
func Lookup[K, V any](d *Driver, name string, key K) (Null[V], error) {
	for _, s := range d.Topology.stores {
		if s.name != name || s.kind != keyValues {
			continue
		}
		k, v, err := codecsOf[K, V](s)
		if err != nil {
			return Null[V]{}, err
		}
		for _, t := range d.tasks {
			if kv, ok := t.stores[name].(*state.KeyValues); ok {
				got, _, err := (&values[K, V]{KeyValues: kv, key: k, value: v}).get(key)
				return got, errors.Join(err, incomplete(d.gaps.of(taskID{t.group, 0})))
			}
		}
	}
	return Null[V]{}, fmt.Errorf("there is no key-value store %q", name)
}
