package rights

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync/atomic"
)

// trialRecords is how many records of one reader are searched for a field that has never matched.
const trialRecords = 1000

// finding records whether a field or a topic pattern of a mask has matched, or has been reported as unmatched, since the rights file was read.
type finding struct {
	mask, text        string
	matched, reported atomic.Bool
}

// settled reports whether there is nothing more to learn.
func (f *finding) settled() bool { return f.matched.Load() || f.reported.Load() }

// Unmatched is a field or a topic pattern of a mask that has matched nothing. It may be misspelled, and leave visible what it should hide.
type Unmatched struct {
	Mask, Text string
	Records    int // in which the field was searched
}

// trial searches the records of one reader for one field.
type trial struct {
	field
	walker  walker
	records int
}

// tryText searches a key or a value, and then the row that it may wrap. One that is hidden whole, since it is no JSON, says nothing about
// a field.
func (m *Masker) tryText(part string, texts ...[]byte) {
	text := texts[0]
	for i := range m.trials {
		t := &m.trials[i]
		if t.part != part || t.records >= trialRecords || t.settled() || !nested(text) || !json.Valid(text) {
			continue
		}
		t.records++
		if slices.ContainsFunc(texts, func(text []byte) bool { return nested(text) && !bytes.Equal(t.walker.hide(text), text) }) {
			t.matched.Store(true)
		}
	}
}

// tryHeader notes the name of a header, in lower case.
func (m *Masker) tryHeader(name string) {
	for i := range m.trials {
		if t := &m.trials[i]; t.part == "headers" && !t.settled() && t.path[0].Matches(name) {
			t.matched.Store(true)
		}
	}
}

// Unmatched returns the fields that neither this masker nor an earlier one has found, after it was given this many records.
// It returns each field once for each reading of the rights file.
func (m *Masker) Unmatched(records int) (all []Unmatched) {
	for i := range m.trials {
		t := &m.trials[i]
		if t.part == "headers" {
			t.records = records
		}
		if t.records > 0 && !t.matched.Load() && !t.reported.Swap(true) {
			all = append(all, Unmatched{t.mask, t.text, t.records})
		}
	}
	return all
}

// UnmatchedTopics returns the patterns of masks that match no topic of a cluster. It returns each once for each reading of the file.
func (p *Policy) UnmatchedTopics(cluster string, topics []string) (all []Unmatched) {
	for _, m := range p.masks {
		if m.clusters != nil && !includes(m.clusters, cluster) {
			continue
		}
		for i, f := range m.applied {
			switch {
			case f.settled():
			case slices.ContainsFunc(topics, m.topics[i].Matches):
				f.matched.Store(true)
			case !f.reported.Swap(true):
				all = append(all, Unmatched{Mask: m.name, Text: f.text})
			}
		}
	}
	return all
}
