package mirror

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// The records of MirrorMaker 2's topics. Integers are big-endian; a string has its length before it, in two bytes.
//
//	mm2-offset-syncs.ALIAS.internal   key: topic, partition int32           value: upstream int64, downstream int64
//	ALIAS.checkpoints.internal        key: group, topic, partition int32    value: 0 int16, upstream int64, downstream int64, metadata
//	heartbeats                        key: source, target                   value: 0 int16, milliseconds since 1970 int64
//
// Syncs and checkpoints also have a copyHeader, and checkpoints a stampHeader.

// offsetSync says that a record of the source was written to the target at this offset.
type offsetSync struct {
	connect.TopicPartition // in the source
	upstream, downstream   int64
	copy                   copyID
}

// checkpoint is the offset of a group in both clusters.
type checkpoint struct {
	group                  string
	connect.TopicPartition // in the target
	upstream, downstream   int64
	metadata               string
	copy                   copyID
	stamp                  reconcile.Stamp
}

// stampHeader has the stamp of a checkpoint as JSON. A checkpoint without it belongs to the epoch before any reset.
const stampHeader = "millrace.offset.stamp"

func (c checkpoint) record(topic string) *kgo.Record {
	key, value := c.encode()
	r := c.copy.record(topic, key, value)
	stamp, _ := json.Marshal(c.stamp)
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: stampHeader, Value: stamp})
	return r
}

func checkpointOf(r *kgo.Record) (checkpoint, error) {
	c, err := decodeCheckpoint(r.Key, r.Value)
	c.copy = copyIDOf(r)
	for _, h := range r.Headers {
		if h.Key == stampHeader && err == nil {
			err = json.Unmarshal(h.Value, &c.stamp)
		}
	}
	return c, err
}

func appendText(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

func (s offsetSync) encode() (key, value []byte) {
	key = binary.BigEndian.AppendUint32(appendText(nil, s.Topic), uint32(s.Partition))
	return key, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(s.upstream)), uint64(s.downstream))
}

func (c checkpoint) encode() (key, value []byte) {
	key = binary.BigEndian.AppendUint32(appendText(appendText(nil, c.group), c.Topic), uint32(c.Partition))
	value = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{0, 0}, uint64(c.upstream)), uint64(c.downstream))
	return key, appendText(value, c.metadata)
}

func encodeHeartbeat(source, target string, ms int64) (key, value []byte) {
	return appendText(appendText(nil, source), target), binary.BigEndian.AppendUint64([]byte{0, 0}, uint64(ms))
}

func isHeartbeatKey(key []byte) bool {
	k := fields{b: key}
	_, target := k.text(), k.text()
	return k.err == nil && len(k.b) == 0 && target != ""
}

var errShort = errors.New("the record is too short")

// fields reads the fields of a key or value; the first that is missing leaves err.
type fields struct {
	b   []byte
	err error
}

func (f *fields) take(n int) []byte {
	if f.err != nil || n > len(f.b) {
		f.err = errShort
		return make([]byte, min(n, 8))
	}
	out := f.b[:n]
	f.b = f.b[n:]
	return out
}

func (f *fields) int16() int16 { return int16(binary.BigEndian.Uint16(f.take(2))) }
func (f *fields) int32() int32 { return int32(binary.BigEndian.Uint32(f.take(4))) }
func (f *fields) int64() int64 { return int64(binary.BigEndian.Uint64(f.take(8))) }
func (f *fields) text() string {
	n := int(binary.BigEndian.Uint16(f.take(2)))
	b := f.take(n)
	if f.err != nil {
		return ""
	}
	return string(b)
}

func decodeSync(key, value []byte) (s offsetSync, err error) {
	k, v := fields{b: key}, fields{b: value}
	s.Topic, s.Partition, s.upstream, s.downstream = k.text(), k.int32(), v.int64(), v.int64()
	return s, errors.Join(k.err, v.err)
}

func decodeCheckpoint(key, value []byte) (c checkpoint, err error) {
	k, v := fields{b: key}, fields{b: value}
	if version := v.int16(); version != 0 {
		return c, fmt.Errorf("a checkpoint has version %d; 0 is known", version)
	}
	c.group, c.Topic, c.Partition, c.upstream, c.downstream, c.metadata = k.text(), k.text(), k.int32(), v.int64(), v.int64(), v.text()
	return c, errors.Join(k.err, v.err)
}
