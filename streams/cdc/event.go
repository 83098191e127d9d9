package cdc

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams/codec"
)

// The values of an event's field op, one for the record that follows a delete event, and one for news about the breaks of the table.
const (
	opRead      = "r"
	opCreate    = "c"
	opUpdate    = "u"
	opDelete    = "d"
	opTruncate  = "t"
	opTombstone = "tombstone"
	opBreaks    = "breaks"
)

// columns has JSON values by the names of their columns.
type columns map[string]json.RawMessage

// document is a key or a value in the JSON of package decode, which is the same for all formats with a schema.
type document struct {
	json      []byte
	hasSchema bool
}

// event is the part of a change event that this package needs.
type event struct {
	Op     string  `json:"op"`
	After  columns `json:"after"`
	Millis int64   `json:"ts_ms"` // by the connector's clock
	Micros int64   `json:"ts_us"`
	Source *struct {
		Name     string `json:"name"`
		DB       string `json:"db"`
		Schema   string `json:"schema"`
		Table    string `json:"table"`
		Millis   int64  `json:"ts_ms"` // of a change, by the database's clock
		Micros   int64  `json:"ts_us"`
		TxID     int64  `json:"txId"`
		LSN      int64  `json:"lsn"`
		ServerID int64  `json:"server_id"`
		File     string `json:"file"`
		Pos      int64  `json:"pos"`
	} `json:"source"`

	hasSchema bool
}

// time returns when a change was committed, or when a snapshot has read the row, in ms.
func (e *event) time() int64 {
	if e.Op == opRead {
		return cmp.Or(e.Millis, e.Source.Millis)
	}
	return e.Source.Millis
}

// isSynthetic reports whether a truncate event stands for a replaced table, and not for a statement.
func (e *event) isSynthetic() bool { return e.Source.TxID == 0 && e.Source.ServerID == 0 }

// stamp returns the place of an event that was read from a partition.
func (e *event) stamp(partition int32) stamp {
	s, source := stamp{Partition: partition, Written: cmp.Or(e.Micros, e.Millis*1000)}, e.Source
	if offset := cmp.Or(source.LSN, source.Pos); offset != 0 && e.Op != opRead && !(e.Op == opTruncate && e.isSynthetic()) {
		s.Log = position{source.Name, source.ServerID, cmp.Or(source.Micros, source.Millis*1000), source.File, offset}
	}
	return s
}

// decoders lends a decoder to each thread of the application.
type decoders struct{ pool sync.Pool }

func newDecoders(registry *serde.Registry, topic string) *decoders {
	var lookup decode.Lookup
	if registry != nil {
		lookup = registry.ParseID
	}
	return &decoders{sync.Pool{New: func() any {
		d := decode.New(context.Background(), lookup)
		d.Topic = topic
		return d
	}}}
}

// open decodes a key or a value, which must be an object. The result may share the memory of src.
func (d *decoders) open(part decode.Part, src []byte) (document, error) {
	decoder := d.pool.Get().(*decode.Decoder)
	defer d.pool.Put(decoder)
	opened := decoder.Read(part, src, nil)
	switch err := cmp.Or(opened.Err, opened.Warning); {
	case err != nil:
		return document{}, err
	case opened.Form == plan.Binary, opened.Form == plan.Guessed:
		return document{}, errors.New("it is not JSON; Avro, JSON Schema and Protobuf need a registry, and the schema's id in front of each record")
	}
	return document{opened.Bytes, opened.Form == plan.Schema}, nil
}

// keyCodec reads the keys of a captured topic.
func keyCodec(d *decoders) codec.Codec[document] {
	return codec.New(refuseWriting[document], func(src []byte) (document, error) {
		key, err := d.open(decode.KeyPart, src)
		key.json = bytes.Clone(key.json)
		return key, err
	})
}

// eventCodec reads the values of a captured topic.
func eventCodec(d *decoders) codec.Codec[event] {
	return changeCodec[event]{codec.New(refuseWriting[event], func(src []byte) (e event, _ error) {
		value, err := d.open(decode.ValuePart, src)
		if err != nil {
			return e, err
		}
		if err := json.Unmarshal(value.json, &e); err != nil {
			return e, fmt.Errorf("it is not a change event: %w", err)
		}
		hasRow := e.After != nil && slices.Contains([]string{opRead, opCreate, opUpdate}, e.Op)
		if e.Source == nil || !hasRow && e.Op != opDelete && e.Op != opTruncate {
			return e, errors.New("it is not a change event with the fields op, source and after; " +
				"read rows that ExtractNewRecordState has flattened with streams.TableFrom")
		}
		e.hasSchema = value.hasSchema
		return e, nil
	})}
}

func refuseWriting[T any]([]byte, T) ([]byte, error) {
	return nil, errors.New("only a connector writes a captured topic")
}
