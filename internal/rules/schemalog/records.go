package schemalog

import (
	"encoding/binary"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// SampledPartitions limits the partitions of a topic in which a check looks for schema ids.
const SampledPartitions = 4

// AddStored is Add for a record of a batch.
func (l *Log) AddStored(stored record.Record) {
	r := Record{Offset: stored.Offset, Key: stored.Key, Value: stored.Value}
	for _, h := range stored.Headers {
		if string(h.Key) == LeaderHeader {
			r.Leader = string(h.Value)
		}
	}
	l.Add(r)
}

// IDs is a set of schema ids.
type IDs map[int]bool

// Collect adds the ids in the key and the value of a record.
func (ids IDs) Collect(r record.Record) {
	for _, data := range [][]byte{r.Key, r.Value} {
		if len(data) >= 5 && data[0] == 0 { // the magic byte and the id
			ids[int(binary.BigEndian.Uint32(data[1:]))] = true
		}
	}
}
