// Package erasure removes all values of some keys from a compacted topic, and checks that they are gone.
//
// It reads every partition, because clients hash keys differently and added partitions move them. Its memory depends on the number of
// keys that it looks for, not on the size of the topic.
package erasure

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Decoder returns the key of a record as JSON with the name of its schema, or nil if the key has no schema. The JSON is valid until the
// next call.
type Decoder func(*kgo.Record) (text []byte, schema string, err error)

// Query names the keys to erase.
type Query struct {
	Keys [][]byte
	// Text says that the keys were typed as text, so they can have near matches.
	Text bool
	// Decode may be nil. With it, a key also matches by its decoded content, since its bytes change with each version of its schema.
	Decode Decoder
	// SchemaHeader names the header that consumers need to decode a key. Tombstones keep it.
	SchemaHeader string
}

// Result is what a topic has of the keys. It includes aborted records.
type Result struct {
	// Values counts the records that are not tombstones.
	Values int64
	// Missing are the indexes of the keys that have no record.
	Missing []int
	// Near has at most MaxNear keys.
	Near []Near
	// Ends has, for each partition with one of the keys, the offset up to which it must be compacted.
	Ends map[int32]int64
	// Trimmed are the partitions whose first records were deleted. Those records may still be in a segment, but cannot be read.
	Trimmed []int32
	// Decoded says that a key has matched by its content, so records that cannot be read may have it with other bytes.
	Decoded bool
	// Undecoded is the first error of the Decoder.
	Undecoded error

	// pending has the keys whose last record in a partition is not a plain tombstone, with the headers for one.
	pending map[storedKey][]kgo.RecordHeader
	// unmarked has the keys whose last record is a plain tombstone without this topic's Header. A backup may still have their values.
	unmarked map[storedKey][]kgo.RecordHeader
	mark     kgo.RecordHeader
	// seen has the keys with any record in a partition, and encodings their bytes with the headers for a tombstone.
	seen      map[storedKey]bool
	encodings map[string][]kgo.RecordHeader
}

// storedKey is what one tombstone removes.
type storedKey struct {
	partition int32
	key       string
}

// search is one pass over a topic.
type search struct {
	Query
	Result
	// byBytes, byContent and byFolded give the index of a key.
	byBytes, byContent, byFolded map[string]int
	folded                       []byte // the buffer of noteNear
	found                        []bool
	// schemas has the name of the schema with which each key has matched.
	schemas map[int]string
}

// Search reads a topic up to its current end. The tail must read uncommitted records.
func (q Query) Search(ctx context.Context, tail *scan.Tail) (*Result, error) {
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return nil, err
	}
	s := newSearch(q)
	s.mark = markOf(kafka.TopicID(tail.ID))
	for _, r := range ranges {
		if r.From > 0 {
			s.Trimmed = append(s.Trimmed, r.Partition)
		}
	}
	err = tail.Read(ctx, ranges, func(part scan.Part) error {
		for _, r := range part.Records {
			if err := s.add(r); err != nil {
				return err
			}
		}
		return nil
	})
	for i, found := range s.found {
		if !found {
			s.Missing = append(s.Missing, i)
		}
	}
	return &s.Result, err
}

func newSearch(q Query) *search {
	s := &search{Query: q, byBytes: map[string]int{}, byContent: map[string]int{}, byFolded: map[string]int{}, schemas: map[int]string{}}
	s.found = make([]bool, len(q.Keys))
	s.Result = Result{Ends: map[int32]int64{}, pending: map[storedKey][]kgo.RecordHeader{},
		unmarked: map[storedKey][]kgo.RecordHeader{}, seen: map[storedKey]bool{}, encodings: map[string][]kgo.RecordHeader{}}
	for i, key := range q.Keys {
		s.byBytes[string(key)] = i
		if folded := appendFolded(nil, key); q.Text && len(folded) > 0 {
			s.byFolded[string(folded)] = i
		}
		var compact bytes.Buffer
		if json.Compact(&compact, key) == nil {
			s.byContent[compact.String()] = i
		}
	}
	return s
}

func (s *search) add(r *kgo.Record) error {
	i, matches, err := s.match(r)
	if !matches {
		return err
	}
	s.found[i] = true
	if r.Value != nil {
		s.Values++
	}
	var kept []kgo.RecordHeader
	if at := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == s.SchemaHeader }); at >= 0 {
		kept = []kgo.RecordHeader{{Key: s.SchemaHeader, Value: bytes.Clone(r.Headers[at].Value)}}
	}
	// A transactional tombstone may be aborted, and other headers may have the data that is to be erased.
	stored := storedKey{r.Partition, string(r.Key)}
	others, marked := len(r.Headers)-len(kept), false
	if at := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == Header }); at >= 0 {
		others--
		marked = bytes.Equal(r.Headers[at].Value, s.mark.Value)
	}
	plain := r.Value == nil && !r.Attrs.IsTransactional() && others == 0
	if _, pending := s.pending[stored]; pending || !plain || !s.seen[stored] { // a second tombstone leaves compaction nothing more to remove
		s.Ends[r.Partition] = r.Offset + 1
	}
	delete(s.pending, stored)
	delete(s.unmarked, stored)
	if !plain {
		s.pending[stored] = kept
	} else if !marked {
		s.unmarked[stored] = kept
	}
	s.seen[stored] = true
	s.encodings[stored.key] = kept
	return nil
}

// match returns the index of a record's key.
func (s *search) match(r *kgo.Record) (index int, matches bool, err error) {
	if r.Key == nil {
		return 0, false, nil
	}
	index, matches = s.byBytes[string(r.Key)]
	if matches {
		return index, true, nil
	}
	var text []byte
	var schema string
	if s.Decode != nil {
		text, schema, err = s.Decode(r)
		s.Undecoded = cmp.Or(s.Undecoded, err)
	}
	index, matches = s.byContent[string(text)]
	if !matches && len(text) >= 2 && text[0] == '"' {
		index, matches = s.byBytes[string(unquote(text))]
	}
	if !matches {
		if text == nil {
			text = r.Key
		}
		if r.Value != nil {
			s.noteNear(text)
		}
		return 0, false, nil
	}
	if other, seen := s.schemas[index]; seen && other != schema { // tables that share a topic have rows with the same key
		return 0, false, fmt.Errorf("the key %s exists with the schemas %q and %q, so it must be given as bytes", text, other, schema)
	}
	s.schemas[index] = schema
	s.Decoded = true
	return index, true, nil
}

// unquote returns the content of a JSON string.
func unquote(text []byte) []byte {
	if bytes.IndexByte(text, '\\') >= 0 {
		var content string
		if json.Unmarshal(text, &content) == nil {
			return []byte(content)
		}
	}
	return text[1 : len(text)-1]
}
