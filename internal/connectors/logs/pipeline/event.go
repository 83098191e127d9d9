package pipeline

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/millrace-io/millrace/internal/system/work"
)

// event is a Logstash event, which the filters change. The package comment explains how its memory is reused, and what a fault is.
type event struct {
	data, metadata *node
	arrival        time.Time
	origin         Origin

	fault   error
	failure string // why the running filter failed; see fail
	tagged  bool   // that failure has added tags to the event
	dropped bool
	account work.Account // see limits.go

	nodes []*node // nodes[:used] belong to this event
	used  int
	large bool     // the event has cost more than keptBytes
	bytes []byte   // texts that were made for this event
	names []string // paths of fields whose names came from this event
	spans []int    // offsets of the last match
}

// An event's memory is reused for the next event only up to these limits.
const (
	keptNodes   = 1 << 10
	keptMembers = 1 << 8
	keptBytes   = 1 << 20
)

func (e *event) reset(arrival time.Time, origin Origin) {
	e.arrival, e.origin, e.fault, e.dropped = arrival, origin, nil, false
	e.release()
	e.used, e.bytes, e.names = 0, e.bytes[:0], e.names[:0]
	e.data, e.metadata = e.node(), e.node()
}

// release gives up the memory of a large event, which must not be used afterwards.
func (e *event) release() {
	if e.large || len(e.nodes) > keptNodes || cap(e.bytes) > keptBytes {
		e.nodes, e.bytes, e.names, e.data, e.metadata, e.large = nil, nil, nil, nil, nil, false
	}
}

func (e *event) node() *node {
	if e.take(nodeBytes); e.used == len(e.nodes) {
		e.nodes = append(e.nodes, &node{owner: e})
	}
	n := e.nodes[e.used]
	e.used++
	if cap(n.members) > keptMembers {
		*n = node{owner: e}
	} else if n.index != nil {
		clear(n.index)
	}
	n.members = n.members[:0]
	return n
}

func (e *event) object() value { return value{kind: kindObject, node: e.node()} }

func (e *event) array(items ...value) value {
	n := e.node()
	for _, item := range items {
		n.add(item)
	}
	return value{kind: kindArray, node: n}
}

// asArray is Ruby's Array(): nil is empty, an object is its pairs, and an array is itself.
func (e *event) asArray(v value) value {
	switch v.kind {
	case kindMissing, kindNull:
		return e.array()
	case kindArray:
		return v
	case kindObject:
		pairs := e.array()
		for _, m := range v.node.members {
			pairs.node.add(e.array(textValue(m.name), m.value))
		}
		return pairs
	}
	return e.array(v)
}

// clone copies a value for a second field.
func (e *event) clone(v value) value {
	if v.node == nil {
		return v
	}
	n := e.node()
	e.take(len(v.node.members) * memberBytes)
	for _, m := range v.node.members {
		n.members = append(n.members, member{m.name, e.clone(m.value)})
	}
	return value{kind: v.kind, node: n}
}

// keep makes a text of what was appended to e.bytes: e.keep(append(e.bytes, …)). Nothing else may call keep in between.
func (e *event) keep(longer []byte) string {
	text := view(longer[len(e.bytes):])
	e.take(len(text))
	if e.bytes = longer; len(longer) > keptBytes { // else each larger buffer would copy these texts, while they keep the old one alive
		e.bytes = longer[len(longer):]
	}
	return text
}

func (e *event) concat(parts ...string) string {
	b := e.bytes
	for _, part := range parts {
		e.requireMemory(len(b) - len(e.bytes) + len(part))
		b = append(b, part...)
	}
	return e.keep(b)
}

// view returns bytes as a text, without a copy.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// bytesOf returns a text as bytes, without a copy. They must not be changed.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// raise gives the event a fault, unless it has one.
func (e *event) raise(format string, args ...any) {
	if e.fault == nil {
		e.fault = fmt.Errorf(format, args...)
	}
}

// fail reports that the running filter could not do its work, and tags the event. It returns false, for the filter to return.
func (e *event) fail(reason string, tags []string) (matched bool) {
	e.failure, e.tagged = reason, e.tagged || len(tags) > 0
	for _, tag := range tags {
		e.tag(tag)
	}
	return false
}

// tag adds a tag that the event does not have yet.
func (e *event) tag(tag string) {
	tags := e.asArray(e.data.get(tagsName))
	if !tags.node.contains(textValue(tag)) {
		tags.node.add(textValue(tag))
		e.data.put(tagsName, tags)
	}
}

func (e *event) timestamp() (t time.Time, ok bool) {
	v := e.data.get(timestampName)
	return v.time(), v.kind == kindTime
}
