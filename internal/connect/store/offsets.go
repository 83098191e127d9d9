package store

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/jsoncount"
)

// Record is a key with its value; nil is a tombstone.
type Record struct {
	Key, Value []byte
	Headers    []kgo.RecordHeader
}

// Offsets holds the source offsets (called positions here) of all connectors. A key is ["connector",{partition}] in JSON. A new position is passed
// to Write, and takes effect when Write has returned.
type Offsets struct {
	// Write returns when the records are durable.
	Write func(ctx context.Context, records []Record) error
	// Outdated receives a signal when Repair may have something to write.
	Outdated chan struct{}

	mu   sync.Mutex
	data map[string]map[string]position // by connector and partition
	next map[int32]int64                // by partition of the offsets topic: the offset after the last record that was read

	// writers maps the token (see stamp) of each write that waits to be read back to a chan bool, which receives whether the record was outdated.
	writers sync.Map
}

// position is the stored offset (at) of one source partition.
type position struct {
	// key keeps the bytes that were read. Another worker may have written the partition's fields in another order, and compaction compares bytes.
	key       []byte
	partition connect.Fields
	at        connect.Fields
	version   int64 // see versionHeader
	covered   bool  // an outdated record follows this position in the topic; see Repair
}

// NewOffsets returns an empty store.
func NewOffsets() *Offsets {
	return &Offsets{data: map[string]map[string]position{}, next: map[int32]int64{}, Outdated: make(chan struct{}, 1),
		Write: func(context.Context, []Record) error { return nil }}
}

// Apply applies a record that was read from the store.
func (o *Offsets) Apply(key, value []byte) error {
	_, err := o.apply(key, value, stamp{})
	return err
}

func (o *Offsets) apply(key, value []byte, s stamp) (outdated bool, _ error) {
	if err := jsoncount.CheckStored(key, value); err != nil {
		return false, fmt.Errorf("the position of %.100q: %w", key, err)
	}
	v, err := connect.ParseJSON(key)
	items := v.Items()
	if err != nil || len(items) != 2 || items[0].Type() != connect.TypeString {
		return false, fmt.Errorf("%.100q is no key of a source's position", key)
	}
	partition, err := connect.ParseFields(items[1].AppendJSON(nil))
	if err != nil {
		return false, err
	}
	at, err := connect.ParseFields(value)
	if value != nil && err != nil {
		return false, fmt.Errorf("the position of %s: %w", key, err)
	}
	return o.set(items[0].Str(), position{key: slices.Clone(key), partition: partition, at: at}, s), nil
}

func (o *Offsets) set(connector string, p position, s stamp) (outdated bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	id := string(p.partition.JSON())
	if stored := o.data[connector][id]; !s.replaces(stored.version) {
		stored.covered = true
		o.data[connector][id] = stored
		select {
		case o.Outdated <- struct{}{}:
		default:
		}
		return true
	}
	p.version = s.version
	if p.at == nil {
		delete(o.data[connector], id)
		return false
	}
	if o.data[connector] == nil {
		o.data[connector] = map[string]position{}
	}
	o.data[connector][id] = p
	return false
}

// Of returns the positions of one connector.
func (o *Offsets) Of(connector string) ConnectorOffsets { return ConnectorOffsets{o, connector} }

// ConnectorOffsets are the positions of one connector.
type ConnectorOffsets struct {
	all       *Offsets
	connector string
}

// Load returns the position of a part of the source, nil if there is none.
func (c ConnectorOffsets) Load(partition connect.Fields) connect.Fields {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	return c.all.data[c.connector][string(partition.JSON())].at
}

// Partitions returns the parts of the source that have a position.
func (c ConnectorOffsets) Partitions() (all []connect.Fields) {
	for _, e := range c.All() {
		all = append(all, e.Partition)
	}
	return all
}

// Key returns the key for a part of the source.
func (c ConnectorOffsets) Key(partition connect.Fields) []byte {
	text := partition.JSON()
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	if p, found := c.all.data[c.connector][string(text)]; found {
		return p.key
	}
	key := connect.AppendJSONString([]byte{'['}, c.connector)
	key = append(key, ',')
	key = append(key, text...)
	return append(key, ']')
}

// Store stores positions; nil removes one.
func (c ConnectorOffsets) Store(ctx context.Context, at map[*connect.Partition]connect.Fields) error {
	records := make([]Record, 0, len(at))
	applied := make([]position, 0, len(at))
	for partition, fields := range at {
		r := c.Record(partition.Fields(), fields)
		records = append(records, r)
		applied = append(applied, position{key: r.Key, partition: partition.Fields(), at: fields})
	}
	slices.SortFunc(records, func(a, b Record) int { return strings.Compare(string(a.Key), string(b.Key)) })
	if err := c.all.Write(ctx, records); err != nil {
		return err
	}
	for _, p := range applied {
		c.all.set(c.connector, p, stamp{})
	}
	return nil
}

// Record returns the record for a position.
func (c ConnectorOffsets) Record(partition, at connect.Fields) Record {
	r := Record{Key: c.Key(partition)}
	if at != nil {
		r.Value = at.JSON()
	}
	return r
}

// Stored takes over positions that were written by others than Write.
func (c ConnectorOffsets) Stored(at map[*connect.Partition]connect.Fields) {
	for p, fields := range at {
		c.all.set(c.connector, position{key: c.Key(p.Fields()), partition: p.Fields(), at: fields}, stamp{})
	}
}

// Entry is the source offset of one source partition.
type Entry struct{ Partition, Offset connect.Fields }

// All returns all positions of the connector, by partition.
func (c ConnectorOffsets) All() []Entry {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	entries := []Entry{}
	for _, p := range c.all.data[c.connector] {
		entries = append(entries, Entry{p.partition, p.at})
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(string(a.Partition.JSON()), string(b.Partition.JSON())) })
	return entries
}
