package cdc

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
	"github.com/millrace-io/millrace/streams"
)

// An update of the key becomes a delete event and a create event, which have these headers.
const (
	newKeyHeader = "__debezium.newkey"
	oldKeyHeader = "__debezium.oldkey"
)

// change is an event in the repartition topic. It has only the columns that the application reads.
type change struct {
	Op     string `json:"op"`
	Stamp  stamp  `json:"stamp"`
	Offset int64  `json:"offset"` // in the captured topic
	Time   int64  `json:"time"`

	Mark   completeness.Mark `json:"mark,omitzero"`
	Breaks breaks            `json:"breaks,omitzero"` // only with opBreaks

	KeyColumns string  `json:"key,omitempty"`
	Row        columns `json:"row,omitempty"`
	// The following fields say what is wrong with Row, which is a failure only if the row is needed. Unchanged and Lost name the columns whose
	// values the event lacks, and Unfit is the error of a row that does not fit its Go type.
	Unchanged []string `json:"unchanged,omitempty"`
	Lost      []string `json:"lost,omitempty"`
	Unfit     string   `json:"unfit,omitempty"`

	Rekeyed   bool `json:"rekeyed,omitempty"`   // it is one half of an update of the key
	Synthetic bool `json:"synthetic,omitempty"` // of a truncate event
}

// reader turns the events of a topic into changes.
type reader[K, V any] struct {
	keys, rows layout
	inserts    bool
	insertedAt func(V) time.Time // may be nil
}

// orderTime returns the time by which package streams orders an event among those of other topics. It is not the time of the results.
func (r reader[K, V]) orderTime(record streams.Record[document, event]) int64 {
	e := &record.Value
	switch {
	case record.Null, e.Op == opRead && !r.inserts: // the row of a snapshot has existed for an unknown time
		return 0
	case !r.inserts: // a table's change precedes the inserts of its transaction
		return max(e.time()-1, 0)
	case e.Op == opRead && r.insertedAt != nil:
		var value V
		row, err := r.rows.project(e.After, e.hasSchema, nil)
		if err != nil || r.rows.fill(&value, row) != nil { // the applier reports it
			return 0
		}
		return max(min(r.insertedAt(value).UnixMilli(), e.time()), 0)
	}
	return e.time()
}

func (r reader[K, V]) changeOf(in streams.Record[document, event], from streams.Source) (out streams.Record[K, change], err error) {
	e, c := &in.Value, &out.Value
	out.Time, out.NoKey = in.Time, in.NoKey
	*c = change{Op: opTombstone, Stamp: stamp{Partition: from.Partition}, Offset: from.Offset}
	if !in.Null {
		c.Op, c.Stamp, c.Time = e.Op, e.stamp(from.Partition), e.time()
		c.Rekeyed = hasHeader(in.Headers, newKeyHeader) || hasHeader(in.Headers, oldKeyHeader)
	}
	switch {
	case c.Op == opTruncate && hasHeader(in.Headers, envelope.SharedHeader):
		return out, errors.New("a truncate event cannot be applied, because several tables share the topic; give each table its own topic")
	case c.Op == opTruncate:
		out.NoKey, c.Synthetic = true, e.isSynthetic()
		return out, nil
	case in.NoKey:
		return out, errors.New("the event has no key, so it cannot be told from a repeated one; " +
			"give the table a primary key, or set message.key.columns")
	}
	if c.KeyColumns, err = r.readKey(&out.Key, in.Key); err != nil {
		return out, fmt.Errorf("reading the key: %w", err)
	}
	if c.Op == opDelete || c.Op == opTombstone {
		return out, nil
	}
	lost, unchanged := namesIn(in.Headers, envelope.LostHeader), namesIn(in.Headers, envelope.UnchangedHeader)
	for _, f := range r.rows.fields {
		switch {
		case slices.Contains(unchanged, f.column), (c.Op == opUpdate || c.Rekeyed) && isPlaceholder(e.After[f.column]):
			c.Unchanged = append(c.Unchanged, f.column)
		case slices.Contains(lost, f.column):
			c.Lost = append(c.Lost, f.column)
		}
	}
	if c.Row, err = r.rows.project(e.After, e.hasSchema, slices.Concat(c.Unchanged, c.Lost)); err != nil {
		c.Unfit = err.Error()
	}
	return out, nil
}

// readKey fills in a key, and returns the names of its columns.
func (r reader[K, V]) readKey(key *K, from document) (string, error) {
	var all columns
	if err := json.Unmarshal(from.json, &all); err != nil {
		return "", fmt.Errorf("it is not an object with the key's columns: %w", err)
	}
	names, keys := slices.Sorted(maps.Keys(all)), r.keys
	list := strings.Join(names, ", ")
	if len(names) != len(keys.fields) { // with fewer fields, different rows would get the same key
		return "", fmt.Errorf("it has the columns (%s), so it needs a type with exactly these fields, and not %v", list, keys.of)
	}
	if keys.scalar {
		keys.fields = []field{{column: names[0], of: keys.of}}
	}
	row, err := keys.project(all, from.hasSchema, nil)
	if err != nil {
		return "", err
	}
	return list, keys.fill(key, row)
}

func hasHeader(headers []streams.Header, key string) bool { return namesIn(headers, key) != nil }

// namesIn returns the columns that a header names, or nil without the header. A header converter may have written the list as JSON.
func namesIn(headers []streams.Header, key string) []string {
	for _, h := range headers {
		if h.Key != key {
			continue
		}
		text := string(h.Value)
		var wrapped struct{ Payload *string }
		if json.Unmarshal(h.Value, &text) != nil && json.Unmarshal(h.Value, &wrapped) == nil && wrapped.Payload != nil {
			text = *wrapped.Payload
		}
		return strings.Split(text, ",")
	}
	return nil
}

var (
	placeholder    = unavailable.New(unavailable.Default)
	placeholderHex = hex.EncodeToString([]byte(unavailable.Default))
)

// isPlaceholder recognizes an unchanged TOAST value in the events of Debezium, which have no header that names it.
func isPlaceholder(value json.RawMessage) bool {
	const maxBytes = 256
	if len(value) < len(unavailable.Default) || len(value) > maxBytes {
		return false
	}
	var decoded any
	value = bytes.Replace(value, []byte(`\\x`+placeholderHex), []byte(placeholderHex), 1)
	return json.Unmarshal(value, &decoded) == nil && placeholder.Is(connect.ValueOf(decoded))
}
