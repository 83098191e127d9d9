package record

import "encoding/binary"

// An opened record ends the part of a log that was copied from another cluster. It is a control batch without a producer, and consumers
// skip it. The producer ids after it are those of another cluster than the ids before it.
//
//	key    +---------+---------+      value   +---------+----------------------+-----------------------------+
//	       | version | type    |              | version | id of that cluster   | last leader epoch before it |
//	       | 2 (0)   | 2 20000 |              | 2 (0)   | 2 + n; 0: not known  | 4; -1: none                 |
//	       +---------+---------+              +---------+----------------------+-----------------------------+
//
// The value is for people who read a log. No broker acts on it.

// AppendOpened appends the batch of an opened record to dst.
func AppendOpened(dst []byte, baseOffset int64, leaderEpoch int32, source string, lastEpoch int32, timestamp int64) []byte {
	value := binary.BigEndian.AppendUint16([]byte{0, 0}, uint16(len(source)))
	value = binary.BigEndian.AppendUint32(append(value, source...), uint32(lastEpoch))
	return AppendControl(dst, baseOffset, leaderEpoch, ControlOpened, value, timestamp)
}

// IsOpened reports whether the batch holds an opened record.
func (b Batch) IsOpened() bool {
	if !b.Control() || b.ProducerID() != NoProducerID {
		return false
	}
	t, _, err := b.ControlValue(nil)
	return err == nil && t == ControlOpened
}
