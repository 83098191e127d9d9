package protobuf

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// CountingKey is the setting by which a reader is told how its producers count maps.
const CountingKey = "protobuf.index.counts.maps"

// Counting says whether the producers of records count the entry types of maps in a message index.
type Counting uint8

// The ways of counting.
const (
	CountingUnknown Counting = iota
	CountsMaps               // as descriptors do
	SkipsMaps                // as Confluent's Java library does
)

// ErrAmbiguousIndex is the error of a message index whose meaning depends on how its producer counts maps.
var ErrAmbiguousIndex = errors.New("the record's message index is ambiguous")

// SetCounting tells Resolve how producers count. It is called before the schema is shared.
func (s *Schema) SetCounting(c Counting) { s.counting = c }

// Resolve translates the message index of a record into the index of that message in the schema's descriptors. Every reader of an index
// calls it, and then checks that the result leads to a message.
func (s *Schema) Resolve(index []int) ([]int, error) {
	if len(index) < 2 || s.layout == explicitEntries || s.counting == CountsMaps { // maps are declared only within messages
		return index, nil
	}
	if s.counting == SkipsMaps {
		return s.skipMaps(index)
	}
	all := s.file.Messages()
	var m protoreflect.MessageDescriptor
	for _, i := range index {
		if i < 0 || i >= all.Len() {
			if m != nil && !m.IsMapEntry() && s.AmbiguousIndex(m) { // a sibling of m may have that nested message
				return nil, ambiguous(m)
			}
			return index, nil
		}
		if m = all.Get(i); m.IsMapEntry() {
			if _, err := s.skipMaps(index); err == nil {
				return nil, ambiguous(m)
			}
		}
		all = m.Messages()
	}
	if s.AmbiguousIndex(m) {
		return nil, ambiguous(m)
	}
	return index, nil
}

func ambiguous(m protoreflect.MessageDescriptor) error {
	return fmt.Errorf("%w: it names %s only if its producer counts maps as nested messages. Set %s=false if the producer uses Confluent's "+
		"Java library, or true if it counts them, as Millrace does", ErrAmbiguousIndex, m.FullName(), CountingKey)
}

// skipMaps translates a message index whose producer has not counted the entry types of maps.
func (s *Schema) skipMaps(index []int) ([]int, error) {
	resolved := make([]int, len(index))
	all := s.file.Messages()
	for depth, left := range index {
		at := 0
		for ; at < all.Len() && (left != 0 || all.Get(at).IsMapEntry()); at++ {
			if !all.Get(at).IsMapEntry() {
				left--
			}
		}
		if at == all.Len() {
			return nil, fmt.Errorf("with %s=false, the schema has no message at %v", CountingKey, index)
		}
		resolved[depth] = at
		all = all.Get(at).Messages()
	}
	return resolved, nil
}
