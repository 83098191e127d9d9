package streams

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/internal/destination"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// Windowed is a key within a window of time, in ms since 1970. The end of a tumbling or hopping window is outside it,
// that of a sliding window or a session inside.
type Windowed[K any] struct {
	Key        K
	Start, End int64
}

// Windows says how a stream is cut into windows. Make one with Tumbling, Hopping or Sliding.
type Windows struct {
	size, advance, grace int64
	kept                 int64
	sliding              bool
}

// Tumbling windows follow each other without a gap, from 1970 on.
func Tumbling(size time.Duration) Windows { return Hopping(size, size) }

// Hopping windows begin every advance, and overlap if they are longer.
func Hopping(size, advance time.Duration) Windows {
	return Windows{size: size.Milliseconds(), advance: advance.Milliseconds()}
}

// Sliding windows have the records that lie no further apart than the difference.
func Sliding(difference time.Duration) Windows {
	return Windows{size: difference.Milliseconds(), advance: 1, sliding: true}
}

// Grace is how long after its end a window still takes late records.
func (w Windows) Grace(d time.Duration) Windows { w.grace = d.Milliseconds(); return w }

// Retention keeps a window for queries until d after its start, in stream time. A window is always kept while it takes records.
func (w Windows) Retention(d time.Duration) Windows {
	w.kept = d.Milliseconds()
	return w
}

func (w Windows) retention() int64 {
	if w.sliding {
		return max(2*w.size+w.grace, w.kept)
	}
	return max(w.size+w.grace, w.kept)
}

// Group is a stream grouped by K, on its way to a table by T: K itself, or Windowed[K].
type Group[K, V, T any] struct {
	s       Stream[K, V]
	topic   string
	windows *Windows
	join    func(key K, start, end int64) T
	split   func(T) (key K, start int64)
	codec   func(b *Builder, key codec.Codec[K]) codec.Codec[T]
}

func group[K, V any](s Stream[K, V], opts options) Group[K, V, K] {
	s.key, s.value = chosen(s.b, opts.key, s.key), chosen(s.b, opts.value, s.value)
	return Group[K, V, K]{s: s, topic: opts.topic, join: func(k K, _, _ int64) K { return k }, split: func(k K) (K, int64) { return k, 0 },
		codec: func(_ *Builder, key codec.Codec[K]) codec.Codec[K] { return key }}
}

// GroupByKey groups the records by their key.
func (s Stream[K, V]) GroupByKey(o ...Option) Group[K, V, K] {
	return group(s, s.b.options(o, takesTopic|takesCodecs))
}

// GroupBy groups the records by a new key.
func GroupBy[K, V, K2 any](s Stream[K, V], f func(K, V) K2, o ...Option) Group[K2, V, K2] {
	opts := s.b.options(o, takesAs|takesTopic|takesCodecs)
	var as []Option
	if opts.as != "" {
		as = append(as, As(opts.as))
	}
	return group(SelectKey(s, f, as...), opts)
}

// Window cuts a group into windows of time.
func Window[K, V any](g Group[K, V, K], w Windows) Group[K, V, Windowed[K]] {
	if w.size < 1 || w.advance < 1 || w.advance > max(w.size, 1) || w.grace < 0 {
		g.s.b.failf("windows need a size of at least 1 ms, an advance from 1 ms to the size, and a grace that is not negative")
		w = Windows{size: 1, advance: 1}
	}
	return Group[K, V, Windowed[K]]{s: g.s, topic: g.topic, windows: &w,
		join:  func(k K, start, end int64) Windowed[K] { return Windowed[K]{k, start, end} },
		split: func(w Windowed[K]) (K, int64) { return w.Key, w.Start },
		codec: func(b *Builder, key codec.Codec[K]) codec.Codec[Windowed[K]] {
			return windowCodec[K]{unbound(b, key), w.size, false}
		}}
}

// WindowCodec is how Kafka Streams writes a key with its window: key | start i64. The size, which the bytes do not
// have, gives the end when they are read.
func WindowCodec[K any](key codec.Codec[K], size time.Duration) codec.Codec[Windowed[K]] {
	return windowCodec[K]{key, size.Milliseconds(), false}
}

// SessionCodec is how Kafka Streams writes a key with its session: key | end i64 | start i64.
func SessionCodec[K any](key codec.Codec[K]) codec.Codec[Windowed[K]] {
	return windowCodec[K]{key, 0, true}
}

type windowCodec[K any] struct {
	key     codec.Codec[K]
	size    int64
	session bool
}

// For implements destination.Codec.
func (c windowCodec[K]) For(to destination.Topic) codec.Codec[Windowed[K]] {
	c.key = destination.Bind(c.key, to)
	return c
}

func (c windowCodec[K]) windowBytes() int {
	if c.session {
		return 16
	}
	return 8
}

func (c windowCodec[K]) Append(dst []byte, w Windowed[K]) ([]byte, error) {
	dst, err := c.key.Append(dst, w.Key)
	if c.session {
		dst = binary.BigEndian.AppendUint64(dst, uint64(w.End))
	}
	return binary.BigEndian.AppendUint64(dst, uint64(w.Start)), err
}

func (c windowCodec[K]) Decode(src []byte) (w Windowed[K], err error) {
	at := len(src) - c.windowBytes()
	if at < 0 {
		return w, errors.New("a windowed key is truncated")
	}
	w.Start = int64(binary.BigEndian.Uint64(src[len(src)-8:]))
	w.End = w.Start + c.size
	if c.session {
		w.End = int64(binary.BigEndian.Uint64(src[at:]))
	}
	w.Key, err = c.key.Decode(src[:at])
	return w, err
}

// aggregator says how a record changes the value of its group.
type aggregator[K, V, A any] struct {
	add    func(K, V, Null[A]) A
	begins bool // an aggregation begins with the zero A, not with its first record
	nulls  bool // tumbling and hopping windows take records without a value
	counts bool // add only adds 1
}

// Count counts the records of each group. Tumbling and hopping windows and sessions also count those without a value, as in Kafka
// Streams.
func (g Group[K, V, T]) Count(o ...Option) Table[T, int64] {
	add := func(_ K, _ V, n Null[int64]) int64 { return n.V + 1 }
	return aggregate(g, "AGGREGATE", o, aggregator[K, V, int64]{begins: true, nulls: true, counts: true, add: add})
}

// Reduce combines the records of each group; the first one begins.
func (g Group[K, V, T]) Reduce(f func(V, V) V, o ...Option) Table[T, V] {
	return aggregate(g, "REDUCE", o, aggregator[K, V, V]{add: func(_ K, v V, a Null[V]) V {
		if !a.Valid {
			return v
		}
		return f(a.V, v)
	}})
}

// Aggregate adds each record to the value of its group, which begins as the zero A.
func Aggregate[K, V, T, A any](g Group[K, V, T], add func(K, V, A) A, o ...Option) Table[T, A] {
	return aggregate(g, "AGGREGATE", o, aggregator[K, V, A]{begins: true, add: func(k K, v V, a Null[A]) A { return add(k, v, a.V) }})
}

func aggregate[K, V, T, A any](g Group[K, V, T], what string, o []Option, by aggregator[K, V, A]) Table[T, A] {
	b := g.s.b
	opts := b.options(o, takesAs|takesStore|takesCodecs)
	name := opts.store
	if name == "" {
		name = b.number("KSTREAM-" + what + "-STATE-STORE-")
	}
	nodeName := b.number("KSTREAM-" + what + "-")
	if opts.as != "" {
		nodeName = opts.as
	}
	s := g.placedFor(name, opts.store != "")
	n := b.named(nodeName, s.node)
	t, kept := grouped[K, V, T, A](g, n, name, opts)
	aggregateInto(g, s, t, kept, by)
	return t
}

func (g Group[K, V, T]) placedFor(store string, own bool) Stream[K, V] {
	if g.topic != "" {
		return g.s.placed(g.topic, true)
	}
	return g.s.placed(store, own)
}

// kept is the store of an aggregation, with its codecs.
type kept[K, A any] struct {
	s     *store
	key   *need[K]
	value *need[A]
}

// grouped makes the table of an aggregation and its store.
func grouped[K, V, T, A any](g Group[K, V, T], n *node, name string, opts options) (Table[T, A], kept[K, A]) {
	b := g.s.b
	key, value := g.s.key, chosen[A](b, opts.value, nil)
	if opts.key != nil {
		key = chosen(b, opts.key, key)
	}
	k := kept[K, A]{key: needs(b, key, name+"-changelog"), value: needs(b, value, name+"-changelog")}
	t := Table[T, A]{b: b, node: n, out: &edge[T, change[A]]{}, key: g.codec(b, key), value: value}
	if g.windows == nil {
		k.s = b.store(name, keyValues, 0, n)
	} else {
		k.s = b.store(name, windows, g.windows.retention(), n)
		k.s.size, k.s.slack = g.windows.size, g.windows.grace
		k.s.lateness = g.windows.size + g.windows.grace
		k.s.joinRetention = cmp.Or(g.windows.kept, joinLifetimes*k.s.retention)
		t.grace = &g.windows.grace
	}
	k.s.codecs, k.s.text = [2]any{k.key, k.value}, texts(k.key, k.value)
	t.view = &view[T, A]{needOld: func() {}, needStores: func() []*store { return []*store{k.s} }, get: func(task *Task) func(T) (Null[A], int64, error) {
		get := k.get(task)
		store, windowed := opened[state.Store](task, k.s).(*state.Windows)
		return func(key T) (Null[A], int64, error) {
			plain, start := g.split(key)
			if windowed && store.Expired(start) { // the join cannot tell whether there was a row
				return Null[A]{}, -1, task.drop(tooLate)
			}
			return get(plain, start)
		}
	}}
	return t, k
}

// get reads the value of a key, in the window that starts then if the store has windows.
func (k kept[K, A]) get(t *Task) func(K, int64) (Null[A], int64, error) {
	if k.s.kind == keyValues {
		kv := &values[K, A]{KeyValues: opened[*state.KeyValues](t, k.s), key: k.key, value: k.value}
		return func(key K, _ int64) (Null[A], int64, error) { return kv.get(key) }
	}
	w := opened[*state.Windows](t, k.s)
	return func(key K, start int64) (a Null[A], _ int64, err error) {
		bytes, err := encode(&t.encoder, k.key.Codec, key)
		if err != nil {
			return a, -1, err
		}
		found, err := w.Fetch(bytes, start, start)
		if err != nil || len(found) == 0 {
			return a, -1, err
		}
		a.V, err = k.value.Decode(found[0].Value)
		a.Valid = true
		return a, found[0].Time, err
	}
}

// put writes a value back.
func (k kept[K, A]) put(t *Task) func(key K, start int64, a A, time int64) error {
	if k.s.kind == keyValues {
		kv := &values[K, A]{KeyValues: opened[*state.KeyValues](t, k.s), key: k.key, value: k.value}
		return func(key K, _ int64, a A, time int64) error { return kv.put(key, some(a), time) }
	}
	w := opened[*state.Windows](t, k.s)
	return func(key K, start int64, a A, time int64) error {
		bytes, err := encode(&t.encoder, k.key.Codec, key)
		value, err2 := encode(&t.encoder, k.value.Codec, a)
		if err := errors.Join(err, err2); err != nil {
			return err
		}
		return w.Put(bytes, start, 0, value, time)
	}
}

// aggregateInto sends the records of a group into a table.
func aggregateInto[K, V, T, A any](g Group[K, V, T], s Stream[K, V], t Table[T, A], k kept[K, A], by aggregator[K, V, A]) {
	s.out.to(func(task *Task) func(Record[K, V]) error {
		get, put := k.get(task), k.put(task)
		if by.counts && g.windows == nil && task.env.cache > 0 && !k.s.uncached && len(k.s.nodes) == 1 { // T is K, and A is int64
			store := &values[K, int64]{KeyValues: opened[*state.KeyValues](task, k.s), key: k.key, value: any(k.value).(codec.Codec[int64])}
			return tally[K, V](task, store, any(t.out.open(task)).(func(Record[K, change[int64]]) error))
		}
		next := cached(task, k.s, func(dst []byte, key T) ([]byte, error) {
			plain, start := g.split(key)
			bytes, err := k.key.Append(dst, plain)
			return binary.BigEndian.AppendUint64(bytes, uint64(start)), err
		}, t.out.open(task))
		// update adds the record to a value, which it stores and passes on.
		update := func(r Record[K, V], start, end int64, old Null[A], time int64) error {
			now, known := by.add(r.Key, r.Value, old), time >= 0
			time = max(r.Time, time)
			if err := put(r.Key, start, now, time); err != nil {
				return err
			}
			if !old.Valid && by.begins {
				old.Valid = true // with the zero value
			}
			changed := with(r, g.join(r.Key, start, end), change[A]{New: some(now), Old: old, fresh: !known})
			changed.Time = time
			return next(changed)
		}
		one := func(r Record[K, V], start, end int64) error {
			old, time, err := get(r.Key, start)
			if err != nil {
				return err
			}
			return update(r, start, end, old, time)
		}
		if g.windows == nil {
			return func(r Record[K, V]) error {
				if r.NoKey || r.Null {
					return task.dropNull(r.NoKey)
				}
				return one(r, 0, 0)
			}
		}
		w, store := *g.windows, opened[*state.Windows](task, k.s)
		if w.sliding {
			slide := slider[K, A]{w: w, store: store, kept: k, put: put}
			return func(r Record[K, V]) error {
				if r.NoKey || r.Null {
					return task.dropNull(r.NoKey)
				}
				closed := max(store.Time(), r.Time) - w.grace
				if r.Time+w.size < closed {
					return task.drop(tooLate)
				}
				return slide.take(r.Key, r.Time, func(start int64, old Null[A], time int64) error {
					if start+w.size < closed {
						return task.drop(tooLate)
					}
					return update(r, start, start+w.size, old, time)
				}, func(start int64, a A, time int64) error {
					if err := put(r.Key, start, a, time); err != nil {
						return err
					}
					copied := with(r, g.join(r.Key, start, start+w.size), change[A]{New: some(a)})
					copied.Time = time
					return next(copied)
				})
			}
		}
		return func(r Record[K, V]) error {
			if r.NoKey || r.Null && !by.nulls {
				return task.dropNull(r.NoKey)
			}
			r.Null = false // its result has a value
			closed := max(store.Time(), r.Time) - w.grace
			for start := max(0, r.Time-w.size+w.advance) / w.advance * w.advance; start <= r.Time; start += w.advance {
				if start+w.size <= closed {
					task.drop(tooLate)
				} else if err := one(r, start, start+w.size); err != nil {
					return err
				}
			}
			return nil
		}
	})
}

// slider finds the sliding windows of a record. A window exists for each record's time as its end, and for each record
// that has a later one near enough, beginning 1 ms after it.
type slider[K, A any] struct {
	w     Windows
	store *state.Windows
	kept  kept[K, A]
	put   func(K, int64, A, int64) error
}

// take calls add for each window that the record at time t belongs to, with what the window holds, and copies the
// window that begins after t from the one that has the same later records.
func (s slider[K, A]) take(key K, t int64, add func(start int64, old Null[A], time int64) error, copied func(start int64, a A, time int64) error) error {
	bytes, err := s.kept.key.Append(nil, key)
	if err != nil {
		return err
	}
	size := s.w.size
	entries, err := s.store.Fetch(bytes, max(0, t-2*size), t+1)
	if err != nil {
		return err
	}
	type window struct {
		start, time int64
		value       Null[A]
	}
	found := make([]window, len(entries))
	exists := map[int64]bool{}
	for i, e := range entries {
		v, err := s.kept.value.Decode(e.Value)
		if err != nil {
			return err
		}
		found[i], exists[e.Start] = window{e.Start, e.Time, some(v)}, true
	}
	var behind Null[A] // what the last window with t inside and later records holds
	behindTime := int64(-1)
	previous := int64(-1) // the time of the last record before t
	// right makes the window that begins behind t, if later records lie in it.
	right := func() error {
		if !exists[t+1] && behindTime > t {
			return copied(t+1, behind.V, behindTime)
		}
		return nil
	}
	if t < size { // the window that begins at 0 replaces all that would begin earlier
		var early window
		for _, w := range found {
			switch {
			case w.start == 0:
				early = w
				if w.time < t {
					previous = w.time
				}
			case w.start <= t:
				behind, behindTime = w.value, w.time
				if err := add(w.start, w.value, w.time); err != nil {
					return err
				}
			}
		}
		if !behind.Valid && early.value.Valid && early.time > t {
			behind, behindTime = early.value, early.time
		}
		if err := right(); err != nil {
			return err
		}
		if previous >= 0 && !exists[previous+1] {
			if err := add(previous+1, Null[A]{}, -1); err != nil {
				return err
			}
		}
		return add(0, early.value, max(early.time, -1))
	}
	var before Null[A] // what the last window that ends before t holds
	ends := false      // a window ends with t
	for _, w := range slices.Backward(found) {
		end := w.start + size
		if end < t {
			before, previous = w.value, w.time
			break
		}
		if w.start > t {
			continue
		}
		if end > t && !behind.Valid {
			behind, behindTime = w.value, w.time
		}
		if err := add(w.start, w.value, w.time); err != nil {
			return err
		}
		if end == t {
			if ends, previous = true, w.time; previous >= t {
				return nil // another record at t made all windows
			}
		}
	}
	if previous >= 0 && !exists[previous+1] && previous+1+size >= t {
		if err := add(previous+1, Null[A]{}, -1); err != nil {
			return err
		}
	}
	if !ends {
		if previous < t-size {
			before = Null[A]{}
		}
		if err := add(t-size, before, -1); err != nil {
			return err
		}
	}
	return right()
}

// Part is one stream of a Cogroup.
type Part[K, T, A any] struct {
	builder *Builder
	place   func(store string, own bool)
	make    func(n *node, name string, opts options) (Table[T, A], kept[K, A])
	into    func(n *node, t Table[T, A], k kept[K, A])
	from    func() *node
}

// Add says how the records of a group are added to the common value.
func Add[K, V, T, A any](g Group[K, V, T], add func(K, V, A) A) Part[K, T, A] {
	s := g.s
	return Part[K, T, A]{builder: s.b,
		place: func(store string, own bool) { s = g.placedFor(store, own) },
		make: func(n *node, name string, opts options) (Table[T, A], kept[K, A]) {
			return grouped[K, V, T, A](g, n, name, opts)
		},
		into: func(_ *node, t Table[T, A], k kept[K, A]) {
			aggregateInto(g, s, t, k, aggregator[K, V, A]{begins: true, add: func(k K, v V, a Null[A]) A { return add(k, v, a.V) }})
		},
		from: func() *node { return s.node }}
}

// Cogroup aggregates several groups, of different types, into one table. Windows are those of the first part; all
// parts need the same.
func Cogroup[K, T, A any](first Part[K, T, A], others ...Part[K, T, A]) Table[T, A] {
	return CogroupWith([]Option{}, first, others...)
}

// CogroupWith is Cogroup with options.
func CogroupWith[K, T, A any](o []Option, first Part[K, T, A], others ...Part[K, T, A]) Table[T, A] {
	b, parts := first.builder, append([]Part[K, T, A]{first}, others...)
	opts := b.options(o, takesStore|takesCodecs)
	name := opts.store
	if name == "" {
		name = b.number("COGROUPKSTREAM-AGGREGATE-STATE-STORE-")
	}
	for _, p := range parts {
		p.place(name, true)
	}
	nodes := make([]*node, len(parts))
	for i, p := range parts {
		nodes[i] = b.node("COGROUPKSTREAM-AGGREGATE-", options{}, p.from())
	}
	merge := b.node("COGROUPKSTREAM-MERGE-", options{}, nodes...)
	t, k := first.make(nodes[0], name, opts)
	k.s.use(nodes[1:]...)
	t.node = merge
	for i, p := range parts {
		p.into(nodes[i], t, k)
	}
	return t
}

// Sessions says how long a pause ends a session. Make one with Inactivity.
type Sessions struct{ gap, grace, kept int64 }

// Inactivity ends a session after a pause longer than the gap.
func Inactivity(gap time.Duration) Sessions { return Sessions{gap: gap.Milliseconds()} }

// Grace is how long a session still takes late records after the pause that ends it.
func (s Sessions) Grace(d time.Duration) Sessions { s.grace = d.Milliseconds(); return s }

// Retention keeps a session for queries until d after its end, in stream time. A session is always kept while it takes records.
func (s Sessions) Retention(d time.Duration) Sessions {
	s.kept = d.Milliseconds()
	return s
}

// SessionGroup is a stream grouped by key and session.
type SessionGroup[K, V any] struct {
	g Group[K, V, K]
	w Sessions
}

// Session cuts a group into sessions.
func Session[K, V any](g Group[K, V, K], w Sessions) SessionGroup[K, V] {
	if w.gap < 1 || w.grace < 0 {
		g.s.b.failf("sessions need a gap of at least 1 ms and a grace that is not negative")
	}
	return SessionGroup[K, V]{g, w}
}

// CountSessions counts the records of each session.
func CountSessions[K, V any](g SessionGroup[K, V], o ...Option) Table[Windowed[K], int64] {
	count := aggregator[K, V, int64]{nulls: true, add: func(_ K, _ V, n Null[int64]) int64 { return n.V + 1 }}
	return aggregateSessions(g, "AGGREGATE", o, count, func(_ K, a Null[int64], b int64) int64 { return a.V + b })
}

// ReduceSessions combines the records of each session.
func ReduceSessions[K, V any](g SessionGroup[K, V], f func(V, V) V, o ...Option) Table[Windowed[K], V] {
	return aggregateSessions(g, "REDUCE", o, aggregator[K, V, V]{add: func(_ K, v V, a Null[V]) V {
		if !a.Valid {
			return v
		}
		return f(a.V, v)
	}}, func(_ K, a Null[V], b V) V {
		if !a.Valid {
			return b
		}
		return f(a.V, b)
	})
}

// AggregateSessions adds each record to the value of its session, which begins as the zero A; merge joins the values of
// two sessions that a record connects.
func AggregateSessions[K, V, A any](g SessionGroup[K, V], add func(K, V, A) A, merge func(K, A, A) A, o ...Option) Table[Windowed[K], A] {
	return aggregateSessions(g, "AGGREGATE", o, aggregator[K, V, A]{add: func(k K, v V, a Null[A]) A { return add(k, v, a.V) }}, func(k K, a Null[A], b A) A { return merge(k, a.V, b) })
}

func aggregateSessions[K, V, A any](g SessionGroup[K, V], what string, o []Option, by aggregator[K, V, A], merge func(K, Null[A], A) A) Table[Windowed[K], A] {
	b, w := g.g.s.b, g.w
	opts := b.options(o, takesAs|takesStore|takesCodecs)
	name := opts.store
	if name == "" {
		name = b.number("KSTREAM-" + what + "-STATE-STORE-")
	}
	nodeName := b.number("KSTREAM-" + what + "-")
	if opts.as != "" {
		nodeName = opts.as
	}
	s := g.g.placedFor(name, opts.store != "")
	n := b.named(nodeName, s.node)
	key, value := needs(b, chosen(b, opts.key, s.key), name+"-changelog"), needs(b, chosen[A](b, opts.value, nil), name+"-changelog")
	grace := w.gap + w.grace
	t := Table[Windowed[K], A]{b: b, node: n, out: &edge[Windowed[K], change[A]]{}, key: windowCodec[K]{key, 0, true}, value: value, grace: &grace}
	kept := b.store(name, sessions, max(grace, w.kept), n)
	kept.lateness = grace + w.gap // it can extend a session that is about to close
	kept.slack, kept.joinRetention = w.grace, cmp.Or(w.kept, joinLifetimes*grace)
	kept.codecs, kept.text = [2]any{key, value}, texts(key, value)
	t.view = &view[Windowed[K], A]{needOld: func() {}, needStores: func() []*store { return []*store{kept} }, get: func(task *Task) func(Windowed[K]) (Null[A], int64, error) {
		store := opened[*state.Sessions](task, kept)
		return func(k Windowed[K]) (a Null[A], _ int64, err error) {
			if k.End <= store.Time()-kept.retention { // the join cannot tell whether there was a row
				return a, -1, task.drop(tooLate)
			}
			bytes, err := key.Append(nil, k.Key)
			if err != nil {
				return a, -1, err
			}
			found, err := store.Find(bytes, k.End, k.Start)
			for _, e := range found {
				if e.Start == k.Start && e.End == k.End {
					a.V, err = value.Decode(e.Value)
					a.Valid = true
					return a, e.End, err
				}
			}
			return a, -1, err
		}
	}}
	s.out.to(func(task *Task) func(Record[K, V]) error {
		store := opened[*state.Sessions](task, kept)
		next := cached(task, kept, windowCodec[K]{key, 0, true}.Append, t.out.open(task))
		emit := func(r Record[K, V], start, end int64, c change[A]) error {
			changed := with(r, Windowed[K]{r.Key, start, end}, c)
			changed.Time = end
			return next(changed)
		}
		return func(r Record[K, V]) error {
			if r.NoKey || r.Null && !by.nulls {
				return task.dropNull(r.NoKey)
			}
			r.Null = false // its result has a value
			bytes, err := key.Append(nil, r.Key)
			if err != nil {
				return err
			}
			found, err := store.Find(bytes, max(r.Time-w.gap, store.Time()-grace+1), r.Time+w.gap) // not those that only Retention keeps
			if err != nil {
				return err
			}
			start, end, all := r.Time, r.Time, Null[A]{}
			olds := make([]A, len(found))
			for i, e := range found {
				if olds[i], err = value.Decode(e.Value); err != nil {
					return fmt.Errorf("store %s: %w", name, err)
				}
				start, end, all = min(start, e.Start), max(end, e.End), some(merge(r.Key, all, olds[i]))
			}
			if end < max(store.Time(), r.Time)-grace {
				return task.drop(tooLate)
			}
			if start != r.Time || end != r.Time {
				for i, e := range found {
					if err := store.Put(bytes, e.Start, e.End, nil, r.Time); err != nil {
						return err
					}
					if err := emit(r, e.Start, e.End, change[A]{Old: some(olds[i])}); err != nil {
						return err
					}
				}
			}
			now := by.add(r.Key, r.Value, all)
			stored, err := value.Append([]byte{}, now)
			if err != nil {
				return err
			}
			if err := store.Put(bytes, start, end, stored, r.Time); err != nil {
				return err
			}
			c := change[A]{New: some(now)}
			if start == end && len(found) == 1 { // another record at this time
				c.Old, c.silent = some(olds[0]), true
			}
			return emit(r, start, end, c)
		}
	})
	return t
}
