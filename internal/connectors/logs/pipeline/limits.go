package pipeline

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

// The limits of an event depend only on the size of its record, so a record that is read again has the same outcome.
const (
	eventBytes, bytesPerByte = 64 << 20, 4
	eventSteps, stepsPerByte = 256 << 20, 256 // a step takes about 5 ns

	// What a node and a member cost, with the spare capacity of a slice that has grown.
	nodeBytes, memberBytes = 64, 96
	// smallEvent is the charged memory below which an event has too few members and too short strings to produce a large document.
	smallEvent = 16 << 10
)

// limitExceeded is the panic that ends an event whose account is exhausted. It leaves all loops at once, and no filter can rescue it.
type limitExceeded struct{}

// take charges memory. An event that belongs to no pipeline has no limits, and may be nil.
func (e *event) take(bytes int) {
	if e != nil && !e.account.Take(bytes) {
		panic(limitExceeded{})
	}
}

func (e *event) step(steps int) {
	if e != nil && !e.account.Step(steps) {
		panic(limitExceeded{})
	}
}

// requireMemory aborts the event unless its account has this many more bytes. It charges nothing: it is for a string under construction, which
// event.keep charges later.
func (e *event) requireMemory(bytes int) {
	e.take(bytes)
	e.account.Give(bytes)
}

// requireTextMemory aborts the event unless it has the memory to append the text of v to b. b is e.bytes with any unfinished text appended.
func (e *event) requireTextMemory(b []byte, v value, separator string) {
	size := len(b) - len(e.bytes) + len(v.text)
	if v.node != nil {
		size += e.weigh(v.node, len(separator))
	}
	e.requireMemory(size)
}

// weigh returns about the length of the text of a node. It can far exceed the memory of the node, since members may share one text.
func (e *event) weigh(n *node, separator int) (size int) {
	const punctuation = 8
	e.step(len(n.members))
	for i := range n.members {
		m := &n.members[i]
		if size += len(m.name) + len(m.text) + separator + punctuation; m.node != nil {
			size += e.weigh(m.node, separator)
		}
	}
	return size
}

func (e *event) matches(re *pattern.Regexp, s string) bool {
	found := re.Match(&e.account, s)
	e.step(1)
	return found
}

// search returns the offsets of a match, or nil. They are valid until the next search.
func (e *event) search(re *pattern.Regexp, s string, from int) []int {
	spans := re.Find(&e.account, e.spans, s, from)
	if e.step(1); spans != nil {
		e.spans = spans
	}
	return spans
}

func (e *event) replaceAll(re *pattern.Regexp, s, replacement string) string {
	s = re.ReplaceAll(&e.account, s, replacement)
	e.step(1)
	return s
}

// stopOverdrawn makes the panic of an exhausted account the fault of the event.
func (r *Result) stopOverdrawn() {
	e := &r.event
	if e.account.Err() == nil {
		return
	}
	if cause := recover(); cause != nil && cause != (limitExceeded{}) {
		panic(cause)
	}
	e.fault, e.dropped = fmt.Errorf("the event costs too much: %w", e.account.Err()), false
	if s := r.running; s != nil {
		e.fault = fmt.Errorf("%s at %s: %w", s.name, s.at.line(), e.fault)
	}
	e.data, e.metadata = &node{}, &node{} // a change may be half done
}
