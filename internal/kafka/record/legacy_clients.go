package record

import (
	"encoding/binary"
	"errors"
	"iter"
)

// SentMessages iterates over the records of a message set that a producer sent in magic 0 or 1, and checks every CRC. The set is either
// plain messages or one wrapper. As in Kafka, an incomplete last message is ignored. The records have no offsets, and those in the set are
// overwritten.
func SentMessages(set []byte, d *Decompressor) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		wrapped := false
		for rest := set; len(rest) > 0; {
			m, after, err := nextSent(rest)
			if errors.Is(err, ErrTorn) {
				return
			}
			if err != nil {
				yield(Record{}, err)
				return
			}
			wrapped = wrapped || m.Codec() != CodecNone
			if wrapped && len(rest) < len(set) {
				yield(Record{}, malformed("a compressed message is not the only one of its set"))
				return
			}
			if wrapped && !m.unwrapSent(d, yield) || !wrapped && !yield(m.sent(), nil) {
				return
			}
			rest = after
		}
	}
}

// nextSent is NextMessage with a check of the CRC. It accepts any offset, because some producers send -1.
func nextSent(buf []byte) (Message, []byte, error) {
	if len(buf) >= LogOverhead {
		Message(buf).SetOffset(0)
	}
	m, rest, err := NextMessage(buf)
	if err != nil {
		return nil, buf, err
	}
	return m, rest, m.CheckCRC()
}

func (m Message) sent() Record {
	key, value, _ := m.fields()
	return Record{Timestamp: m.Timestamp(), Key: key, Value: value}
}

// unwrapSent yields the records of a wrapper, and reports whether the iteration continues.
func (m Message) unwrapSent(d *Decompressor, yield func(Record, error) bool) bool {
	_, value, _ := m.fields()
	if value == nil || m.Codec() >= CodecZstd {
		yield(Record{}, malformed("a wrapper of %v without a value, or of a codec that it cannot have", m.Codec()))
		return false
	}
	for inner, err := range m.inner(d, value, nextSent) {
		if err == nil && inner.Magic() != m.Magic() {
			err = malformed("a message of magic %d inside a wrapper of magic %d", inner.Magic(), m.Magic())
		}
		if err != nil {
			yield(Record{}, err)
			return false
		}
		if !yield(inner.sent(), nil) {
			return false
		}
	}
	return true
}

// MessageFormat writes messages of magic 0 or 1. They have no headers, and those of magic 0 have no timestamp.
type MessageFormat struct {
	Magic         int8
	LogAppendTime bool
}

// Size is how many bytes Append appends.
func (f MessageFormat) Size(r *Record) int {
	return LogOverhead + minLegacyLen + 8*int(f.Magic) + len(r.Key) + len(r.Value)
}

// Append appends a record as a plain message.
func (f MessageFormat) Append(dst []byte, r *Record) []byte {
	start := len(dst)
	dst = f.appendHeader(dst, r.Offset, r.Timestamp, CodecNone)
	dst = appendLegacyBytes(dst, r.Key)
	dst = appendLegacyBytes(dst, r.Value)
	seal(dst[start:])
	return dst
}

// AppendWrapper appends a wrapper around plain messages. The codec is gzip, snappy or lz4.
func (f MessageFormat) AppendWrapper(dst, messages []byte, lastOffset, maxTimestamp int64, codec Codec, c *Compressor) ([]byte, error) {
	out := f.appendHeader(dst, lastOffset, maxTimestamp, codec)
	out = appendLegacyBytes(out, nil)
	out = append(out, 0, 0, 0, 0)
	valueAt := len(out)
	out, err := c.Append(out, messages, codec, LevelDefault)
	if err != nil {
		return dst, err
	}
	value := out[valueAt:]
	if codec == CodecLz4 && f.Magic == 0 { // these clients expect the wrong header checksum (lz4.go)
		value[6] = byte(xxh32(value[:6]) >> 8)
	}
	binary.BigEndian.PutUint32(out[valueAt-4:], uint32(len(value)))
	seal(out[len(dst):])
	return out, nil
}

func (f MessageFormat) appendHeader(dst []byte, offset, timestamp int64, codec Codec) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(offset))
	dst = binary.BigEndian.AppendUint64(dst, 0) // for seal
	attributes := byte(codec)
	if f.Magic == 0 {
		return append(dst, 0, attributes)
	}
	if f.LogAppendTime {
		attributes |= attrLogAppendTime
	}
	return binary.BigEndian.AppendUint64(append(dst, 1, attributes), uint64(timestamp))
}

func appendLegacyBytes(dst, v []byte) []byte {
	if v == nil {
		return append(dst, 0xff, 0xff, 0xff, 0xff)
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(v))), v...)
}

// seal sets the size and the CRC of a message.
func seal(m Message) {
	binary.BigEndian.PutUint32(m[offLength:], uint32(len(m)-LogOverhead))
	binary.BigEndian.PutUint32(m[offLegacyCRC:], m.computeCRC())
}
