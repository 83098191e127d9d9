package streams

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/streams/internal/state"
)

// Header is a record's header.
type Header struct {
	Key   string
	Value []byte
}

// Record is a record on its way through the topology.
type Record[K, V any] struct {
	Key     K
	Value   V
	NoKey   bool  // the key is null
	Null    bool  // the value is null
	Time    int64 // in ms since 1970
	Headers []Header
}

// with is the record with another key and value.
func with[K, V, K2, V2 any](r Record[K, V], key K2, value V2) Record[K2, V2] {
	return Record[K2, V2]{Key: key, Value: value, NoKey: r.NoKey, Null: r.Null, Time: r.Time, Headers: r.Headers}
}

// message is a record as bytes: from a source topic, to a sink topic or a changelog.
type message struct {
	topic      string // without the application id, for internal topics
	internal   bool
	partition  int32 // -1: chosen by the key
	offset     int64
	key, value []byte
	window     int // how many bytes at the end of the key are its window, which has no say in the choice of the partition
	time       int64
	headers    []Header
	stamped    bool // it came with the clock of its writer; see reorder.go
	toAll      bool // each partition of the topic gets a copy
}

// Task is one subtopology and one partition number: a state machine that takes a record or a time, and produces records. It has no goroutine, no
// clock and no socket.
type Task struct {
	Partition   int32
	group       int
	env         env
	db          state.DB
	stores      map[string]state.Store
	order       []*store
	shared      map[any]any
	sources     map[string][]func(message) error
	timers      []*timer
	current     message  // being processed
	subject     *message // what a failure is about: current, or the record behind a result that was held back
	stage       Stage    // the stage to which a panic would be attributed
	time        int64    // the stream time: the highest timestamp so far
	seen        int64    // the time of current, or -1 until it is decoded
	closers     []func()
	caches      []flusher
	logs        map[*store]*changelog // changes of stores that wait with the caches
	cacheSize   int
	encoder     encoder
	dropped     [reasons]drops
	lastDropped Source
	misses      map[*store]*misses
	err         error
}

// env is what a task needs from the worker or the test driver.
type env struct {
	app          string
	emit         func(message)
	lookup       func(*store) state.Store // stores of global tables
	onError      func(Failure) Action
	deadLetter   string
	dropped      string
	checkOutput  func(topic string) error // may be nil
	unprocessed  func(*store) bool        // may be nil; see running.unprocessed
	repartitions map[string]string        // the full names of repartition topics
	gaps         *gaps                    // may be nil
	cache        int                      // how many bytes of changes may wait for a flush
}

// flusher is a cache of a table.
type flusher interface{ flush() (bool, error) }

// fail keeps the first error that must prevent a commit.
func (t *Task) fail(err error) {
	if t.err == nil {
		t.err = err
	}
}

func (t *Task) changed(s *store, key, value []byte, time int64) error {
	if s.global != nil {
		return nil
	}
	if key == nil { // a codec has appended zero bytes to nil; a compacted topic refuses a null key
		key = []byte{}
	}
	if missed := t.misses[s]; missed != nil && value != nil {
		missed.arrived(key)
	}
	m := message{topic: s.changelog, internal: true, partition: t.Partition, key: key, value: value, time: time}
	if s.kind == suppressed && value != nil {
		m.headers = []Header{{"v", []byte{3}}} // the version of the format; Kafka Streams reads others without it
	}
	if t.env.cache > 0 && s.kind != suppressed && !s.duplicates {
		log := t.logs[s]
		if log == nil {
			log = &changelog{}
			t.logs[s] = log
		}
		if log.add(m) {
			t.cacheSize += len(key) + len(value) + 100
		}
		return nil
	}
	t.env.emit(m)
	return nil
}

// once makes what several parts of a task share.
func once[T any](t *Task, key any, open func() T) T {
	if got, ok := t.shared[key]; ok {
		return got.(T)
	}
	made := open()
	t.shared[key] = made
	return made
}

// newTask opens a task on its part of the state.
func newTask(top *Topology, group int, partition int32, db state.DB, e env) (*Task, error) {
	t, err := openStores(top, group, partition, db, e)
	if err != nil {
		return nil, err
	}
	for _, n := range top.nodes {
		if n.group == group && n.source != nil {
			t.fail(try(func() {
				take := n.source(t)
				for _, topic := range n.topics() {
					t.sources[topic] = append(t.sources[topic], take)
				}
			}))
		}
	}
	if t.err != nil {
		return nil, errors.Join(final{t.err}, t.close())
	}
	return t, nil
}

// openStores returns a task without operators, for reading changelogs. A processor that opened now would see stores that are not
// restored yet, and what it wrote to them would be in no changelog.
func openStores(top *Topology, group int, partition int32, db state.DB, e env) (*Task, error) {
	t := &Task{Partition: partition, group: group, env: e, db: db, time: -1, logs: map[*store]*changelog{}, misses: map[*store]*misses{},
		stores: map[string]state.Store{}, shared: map[any]any{}, sources: map[string][]func(message) error{}}
	t.subject, t.stage = &message{partition: partition, offset: -1}, Processing
	for _, n := range top.nodes {
		if n.group != group {
			continue
		}
		for _, s := range n.stores {
			if s.global == nil || s.global == n {
				if _, err := s.open(t); err != nil {
					return nil, err
				}
				if !slices.Contains(t.order, s) {
					t.order = append(t.order, s)
				}
			}
		}
	}
	return t, nil
}

// untouched is an ErrRetry from before the record has had any effect, so that the work before it can be committed.
type untouched struct{ error }

func (u untouched) Unwrap() error { return u.error }

// step takes one record.
func (t *Task) step(m message) error {
	t.current, t.seen = m, -1
	for n, take := range t.sources[m.topic] {
		if err := t.onBehalfOf(&t.current, func() error { return take(m) }); err != nil {
			if n == 0 && t.seen < 0 && errors.Is(err, ErrRetry) {
				return untouched{err}
			}
			return err
		}
	}
	if t.seen > t.time {
		t.time = t.seen
		return t.punctuate(StreamTime, t.time)
	}
	return nil
}

// observe notes the time of the current record, once a source has decoded it.
func (t *Task) observe(time int64) {
	t.current.time, t.seen = time, max(t.seen, time)
}

// flush passes on what the task holds back until a commit.
func (t *Task) flush() error {
	if t.err != nil { // a processor may open a store at any time
		return t.err
	}
	for again := len(t.caches) > 0; again; { // what one cache passes on may wait in the next one
		again = false
		for _, c := range slices.Backward(t.caches) { // upstream first: operators open from the sinks on
			some, err := c.flush()
			if err != nil {
				return err
			}
			again = again || some
		}
	}
	for _, s := range t.order {
		if log := t.logs[s]; log != nil {
			log.flush(t.env.emit)
		}
		if b, ok := t.stores[s.name].(*state.Buffer); ok {
			if err := b.Flush(); err != nil {
				return err
			}
		}
	}
	t.cacheSize = 0
	return t.err
}

// Clock drives a punctuation.
type Clock int

const (
	StreamTime Clock = iota // the highest time of the task's records
	WallClock               // the clock on the wall
)

type timer struct {
	clock       Clock
	every, next int64
	run         func(now int64) error
}

// Every calls f each time that the clock has moved on by d; by stream time the first record calls it, too.
func (t *Task) Every(d time.Duration, clock Clock, f func(now int64) error) {
	if d < time.Millisecond {
		t.fail(fmt.Errorf("a punctuation needs at least 1 ms, not %v", d))
		return
	}
	t.timers = append(t.timers, &timer{clock: clock, every: d.Milliseconds(), next: -1, run: f})
}

func (t *Task) punctuate(clock Clock, now int64) error {
	for _, timer := range t.timers {
		if timer.clock != clock {
			continue
		}
		if timer.next < 0 && clock == WallClock {
			timer.next = now + timer.every
		}
		if now < timer.next {
			continue
		}
		// The next beat is the first after now on the timer's own grid.
		timer.next = max(timer.next, 0)
		timer.next += ((now-timer.next)/timer.every + 1) * timer.every
		origin := &message{partition: t.Partition, offset: -1, time: now}
		if err := t.onBehalfOf(origin, func() error { return t.failed(Processing, timer.run(now)) }); err != nil {
			return fmt.Errorf("punctuation: %w", err)
		}
	}
	return nil
}
