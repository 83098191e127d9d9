package streams

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"sort"
	"strings"

	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/internal/destination"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// Builder collects the operators of a topology. It numbers nodes and stores as Kafka Streams does, so that internal
// topics have the same names.
type Builder struct {
	app     string // the application id
	next    int
	nodes   []*node
	stores  []*store
	codecs  map[reflect.Type]any
	renamed map[string]string // internal topics by their names: the names that an earlier version gave them
	checks  []func()          // run by Build, when every Use is known
	errs    []error
}

// node is a processor, source or sink.
type node struct {
	name     string
	topic    string // of a source or sink
	internal bool   // the topic is a repartition topic
	global   bool   // a source of which each instance reads all partitions
	parents  []*node
	children []*node
	stores   []*store
	source   func(*Task) func(message) error // decodes a record of the topic
	codecs   [2]any                          // of a source or sink, for the test driver
	group    int                             // subtopology
	temporal bool                            // it looks records up in a table as of their time
	inStep   bool                            // it combines changes with the stores that they come from, so no cache may delay them

	partitioner Partitioner // of a source or sink; nil is Murmur2
	computed    bool        // a sink that computes the topic of each record
	keyWriter   any         // of a sink: the *need[K] whose bytes choose the partition, or nil

	// Of a source:
	table       bool
	pattern     *regexp.Regexp // topic has its text
	matched     []string
	eventTime   func(message) (int64, error) // nil without EventTime
	windowBytes func() int                   // at the end of each key
	keys        keyFormat
	keyPeers    []*node // the sources and repartition sinks that it is joined with; see findKeyPeers

	snapshotHeader string // of a source of change events; see checkHistories
}

// kind is the type of a store. Checkpoints have its number.
type kind int

const (
	keyValues kind = iota
	windows
	sessions
	suppressed
	versions
)

func (k kind) String() string {
	return [...]string{"key-value", "window", "session", "suppression", "versioned"}[k]
}

type store struct {
	name       string
	changelog  string // its topic, without the application id
	former     string // what the database and the changelog have it under, if an earlier version made them
	kind       kind
	retention  int64 // of windows, sessions and versions, in ms
	size       int64 // of windows, in ms
	slack      int64 // how far one input may be ahead of another before records are late, in ms
	lateness   int64 // how far behind stream time a record can still have a result, in ms; 0 if that is the retention
	duplicates bool  // every change goes to the changelog: no cache holds one back
	text       text  // reads keys and shows values for queries
	nodes      []*node
	sources    []*node // whose records reach one of the nodes
	global     *node   // the source that fills it
	codecs     [2]any  // of keys and values

	uncached      bool  // the changes of its table are forwarded at once; see needsPromptChanges
	joinRetention int64 // see keepWindowsFor
}

// open makes the store's part for a task.
func (s *store) open(t *Task) (state.Store, error) {
	if opened, ok := t.stores[s.name]; ok {
		return opened, nil
	}
	opened, err := s.openIn(t.db, t.Partition, func(key, value []byte, time int64) error { return t.changed(s, key, value, time) })
	t.stores[s.name] = opened
	return opened, err
}

// openOn opens the store to read it.
func (s *store) openOn(db state.DB, partition int32) (state.Store, error) {
	return s.openIn(db, partition, nil)
}

func (s *store) openIn(db state.DB, partition int32, log state.Log) (opened state.Store, err error) {
	name := cmp.Or(s.former, s.name)
	switch s.kind {
	case windows:
		opened, err = state.OpenWindows(db, name, partition, s.retention, log)
	case suppressed:
		opened, err = state.OpenBuffer(db, name, partition, log)
	case versions:
		opened, err = state.OpenVersions(db, name, partition, s.retention, log)
	case sessions:
		opened, err = state.OpenSessions(db, name, partition, s.retention, log)
	default:
		opened, err = state.OpenKeyValues(db, name, partition, log)
	}
	return opened, err
}

func opened[S state.Store](t *Task, s *store) S {
	if !slices.Contains(t.order, s) { // it is neither restored nor written to a changelog
		t.fail(fmt.Errorf("a processor opens the store %q, which it was not given: add the store to the arguments of Process", s.name))
	}
	got, err := s.open(t)
	if err != nil {
		t.fail(err)
	}
	return got.(S)
}

func (b *Builder) number(prefix string) string {
	name := fmt.Sprintf("%s%010d", prefix, b.next)
	b.next++
	return name
}

// SkipNames takes n numbers, for a Java application that took them in a way this API has no word for.
func (b *Builder) SkipNames(n int) { b.next += n }

// node adds a node. A name of the user's own takes a number all the same, as in Kafka Streams.
func (b *Builder) node(prefix string, o options, parents ...*node) *node {
	name := b.number(prefix)
	if o.as != "" {
		name = o.as
	}
	return b.named(name, parents...)
}

func (b *Builder) named(name string, parents ...*node) *node {
	n := &node{name: name}
	for _, other := range b.nodes {
		if other.name == name {
			b.failf("two nodes have the name %q", name)
		}
	}
	b.nodes = append(b.nodes, n)
	for _, p := range parents {
		n.parents = append(n.parents, p)
		p.children = append(p.children, n)
	}
	return n
}

func (b *Builder) store(name string, k kind, retention int64, users ...*node) *store {
	for _, other := range b.stores {
		if other.name == name {
			b.failf("two stores have the name %q", name)
		}
	}
	s := &store{name: name, changelog: name + "-changelog", kind: k, retention: retention}
	b.stores = append(b.stores, s)
	s.use(users...)
	return s
}

func useAll(stores []*store, n *node) {
	for _, s := range stores {
		s.use(n)
	}
}

func (s *store) use(users ...*node) {
	s.nodes = append(s.nodes, users...)
	for _, n := range users {
		n.stores = append(n.stores, s)
	}
}

// failf notes an error, with the place in the user's program.
func (b *Builder) failf(format string, a ...any) {
	b.errs = append(b.errs, fmt.Errorf("%s: "+format, append([]any{place()}, a...)...))
}

// place is the file and line that called this package.
func place() string {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		f, more := frames.Next()
		if !strings.Contains(f.Function, "millrace/streams.") || strings.HasSuffix(f.File, "_test.go") || !more {
			return f.File[strings.LastIndexByte(f.File, '/')+1:] + fmt.Sprintf(":%d", f.Line)
		}
	}
}

// Use names the codec for every value of a type in this topology.
func Use[T any](b *Builder, c codec.Codec[T]) { b.codecs[reflect.TypeFor[T]()] = c }

// need is a codec that Build finds: the one given, or that of Use, or Kafka's own.
type need[T any] struct{ codec.Codec[T] }

func (n *need[T]) Append(dst []byte, value T) ([]byte, error) {
	dst, err := n.Codec.Append(dst, value)
	return dst, codecError(err)
}

func (n *need[T]) Decode(src []byte) (T, error) {
	value, err := n.Codec.Decode(src)
	return value, codecError(err)
}

// decodeInput is Decode for the key or the value of a record that a source has read. topic is empty for an internal topic.
func (n *need[T]) decodeInput(topic string, key bool, src []byte) (T, error) {
	reader, ok := n.Codec.(destination.Reader[T])
	if !ok {
		return n.Decode(src)
	}
	value, err := reader.DecodeFrom(topic, key, src)
	return value, codecError(err)
}

// windowSuffix returns how many bytes at the end of an encoded key are its window, which has no say in the choice of the partition.
func (n *need[T]) windowSuffix() int {
	if w, ok := n.Codec.(interface{ windowBytes() int }); ok {
		return w.windowBytes()
	}
	return 0
}

// For implements destination.Codec.
func (n *need[T]) For(to destination.Topic) codec.Codec[T] {
	return &need[T]{destination.Bind(n.Codec, to)}
}

// needs returns the codec that writes an internal topic, which is named without the application id.
func needs[T any](b *Builder, given codec.Codec[T], topic string) *need[T] {
	return needsFor(b, given, destination.Topic{Name: b.app + "-" + topic, Internal: true})
}

func needsFor[T any](b *Builder, given codec.Codec[T], to destination.Topic) *need[T] {
	n := unbound(b, given)
	b.checks = append(b.checks, func() {
		top := &Topology{nodes: b.nodes, stores: b.stores}
		to.Inputs = func(topic string) bool {
			return slices.ContainsFunc(top.nodes, func(n *node) bool { return top.reads(n, topic) })
		}
		to.Outputs = func(topic string) bool {
			return slices.ContainsFunc(top.nodes, func(n *node) bool { return n.source == nil && n.topic == topic })
		}
		n.Codec = destination.Bind(n.Codec, to)
	})
	return n
}

// unbound returns a codec that only decodes, or that is bound to its topic as a part of another one.
func unbound[T any](b *Builder, given codec.Codec[T]) *need[T] {
	n, at := &need[T]{given}, place()
	b.checks = append(b.checks, func() {
		if n.Codec != nil {
			return
		}
		if c, ok := b.codecs[reflect.TypeFor[T]()]; ok {
			n.Codec = c.(codec.Codec[T])
		} else if c, ok := codec.Kafka[T](); ok {
			n.Codec = c
		} else {
			b.errs = append(b.errs, fmt.Errorf("%s: no codec for %v: name one with streams.Use or streams.With", at, reflect.TypeFor[T]()))
		}
	})
	return n
}

type options struct {
	as, store, topic string
	key, value       any
	eventTime        any          // a func(Record[K, V]) int64
	partitioner      *Partitioner // a pointer keeps the struct comparable, as in the released API
}

// Option changes one operator. An option that the operator has no use for is an error of Build.
type Option func(*options)

// As names the operator's node.
func As(name string) Option { return func(o *options) { o.as = name } }

// Store names the operator's store, and with it the changelog topic.
func Store(name string) Option { return func(o *options) { o.store = name } }

// Topic names the operator's repartition topic.
func Topic(name string) Option { return func(o *options) { o.topic = name } }

// With gives the codecs of one operator: of the records that it reads or writes. Either may be nil.
func With[K, V any](key codec.Codec[K], value codec.Codec[V]) Option {
	return func(o *options) {
		if key != nil {
			o.key = key
		}
		if value != nil {
			o.value = value
		}
	}
}

const (
	takesAs = 1 << iota
	takesStore
	takesTopic
	takesCodecs
	takesEventTime
	takesPartitioner
)

func (b *Builder) options(given []Option, takes int) (o options) {
	for _, option := range given {
		option(&o)
	}
	for _, check := range []struct {
		set  bool
		flag int
		name string
	}{{o.as != "", takesAs, "As"}, {o.store != "", takesStore, "Store"}, {o.topic != "", takesTopic, "Topic"}, {o.key != nil || o.value != nil, takesCodecs, "With"},
		{o.eventTime != nil, takesEventTime, "EventTime"}, {o.partitioner != nil, takesPartitioner, "PartitionBy"}} {
		if check.set && takes&check.flag == 0 {
			b.failf("this operator has no use for the option %s", check.name)
		}
	}
	return o
}

// chosen is the codec of an option, or else the one that came from upstream.
func chosen[T any](b *Builder, option any, upstream codec.Codec[T]) codec.Codec[T] {
	if option == nil {
		return upstream
	}
	c, ok := option.(codec.Codec[T])
	if !ok {
		b.failf("the codec %T is not one for %v", option, reflect.TypeFor[T]())
	}
	return c
}

// Topology is what a program computes, without a cluster or data. It does not change.
type Topology struct {
	nodes   []*node
	stores  []*store
	groups  int
	renamed map[string]string
}

// Build runs the definition and checks it. Its error has all mistakes, each with its place.
func Build(define func(*Builder)) (*Topology, error) { return build(define, "test") }

// build is Build for an application id. The test driver has none of its own.
func build(define func(*Builder), app string) (*Topology, error) {
	b := &Builder{app: app, codecs: map[reflect.Type]any{}, renamed: map[string]string{}}
	define(b)
	for i := 0; i < len(b.checks); i++ {
		b.checks[i]()
	}
	if len(b.nodes) == 0 {
		b.errs = append(b.errs, errors.New("the topology has no operator"))
	}
	if len(b.errs) > 0 {
		return nil, errors.Join(b.errs...)
	}
	t := &Topology{nodes: b.nodes, stores: b.stores, renamed: b.renamed}
	t.group()
	for _, s := range t.stores {
		s.sources = t.sourcesOf(s.nodes...)
		s.uncached = s.uncached || len(s.nodes) > 0 && slices.ContainsFunc(t.downstreamOf(s.nodes[0]), (*node).needsPromptChanges)
	}
	if err := t.sharePartitioners(); err != nil {
		return nil, err
	}
	t.findKeyPeers()
	return t, nil
}

// group finds the subtopologies: nodes that are connected, by an edge, a store or a topic that both read. Sources count
// first, by name, which gives the numbers of Kafka Streams.
func (t *Topology) group() {
	for _, n := range t.nodes {
		n.group = -1
	}
	sorted := append([]*node{}, t.nodes...)
	sort.SliceStable(sorted, func(i, j int) bool {
		a, b := sorted[i], sorted[j]
		if sa, sb := a.source != nil, b.source != nil; sa != sb {
			return sa
		}
		return a.name < b.name
	})
	readers := map[string][]*node{}
	for _, n := range t.nodes {
		if n.source != nil {
			readers[n.topic] = append(readers[n.topic], n)
		}
	}
	var mark func(n *node)
	mark = func(n *node) {
		if n.group >= 0 {
			return
		}
		n.group = t.groups
		for _, others := range [][]*node{n.parents, n.children} {
			for _, other := range others {
				mark(other)
			}
		}
		if n.source != nil {
			for _, other := range readers[n.topic] {
				mark(other)
			}
		}
		for _, s := range n.stores {
			if s.global == nil {
				for _, other := range s.nodes {
					mark(other)
				}
			}
		}
	}
	for _, n := range sorted {
		if n.group < 0 {
			mark(n)
			t.groups++
		}
	}
}

// isGlobal reports whether the subtopology only fills global tables.
func (t *Topology) isGlobal(group int) bool {
	for _, n := range t.nodes {
		if n.group == group && n.global {
			return true
		}
	}
	return false
}

// order has the subtopologies with those of global tables first: the others read them.
func (t *Topology) order() []int {
	var first, rest []int
	for group := range t.groups {
		if t.isGlobal(group) {
			first = append(first, group)
		} else {
			rest = append(rest, group)
		}
	}
	return append(first, rest...)
}
