package commitlog

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// validatedAppend is the result of validating the records of an append.
type validatedAppend struct {
	batches      []byte // as they will be stored, except for offsets and epoch
	maxTimestamp int64
	records      int
	producer     bool             // a batch has a producer id
	reencoded    *[]byte          // the pooled buffer of a re-encoded batch, or nil
	handles      *segment.Handles // limits the number of re-encoded batches of the log directory
	memory       *budget.Budget   // may be nil
	charged      int64            // the bytes of reencoded that are charged to memory
}

// release frees the buffer of a re-encoded batch.
func (v *validatedAppend) release() {
	if v.reencoded == nil {
		return
	}
	invariants.Poison(*v.reencoded)
	if cap(*v.reencoded) <= 4<<20 {
		reencodeBuffers.Put(v.reencoded)
	}
	v.reencoded = nil
	if v.charged > 0 {
		v.memory.Release(v.charged)
	}
	v.handles.EndReencode()
}

var reencodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// validate validates the records of an append into v, without holding a lock. Clients send one batch; other callers may send several.
// The caller must release v, also after an error.
func (l *Log) validate(records []byte, a *AppendOptions, c *Config, now time.Time, v *validatedAppend) error {
	o := record.ValidateOptions{
		Partition: l.tp, Internal: a.Origin != Client, ProduceVersion: a.ProduceVersion,
		MaxBatchBytes: c.MaxMessageBytes, MaxRecordBytes: c.MaxDecompressedMessageBytes,
		Compacted: c.Compact, LogAppendTime: c.LogAppendTime, Now: now.UnixMilli(),
		BeforeMaxMs: c.TimestampBeforeMax, AfterMaxMs: c.TimestampAfterMax,
	}
	v.maxTimestamp = record.NoTimestamp
	v.handles, v.memory = l.handles, l.handles.Budget()
	if a.Origin == Client {
		valid, err := validateBatch(records, &o)
		if err != nil {
			return err
		}
		v.add(&valid)
		v.batches = valid.Batch
		return v.reencode(&valid, c)
	}
	o.Compacted = false
	o.MaxBatchBytes = 0
	for rest := records; ; {
		b, after, err := record.Next(rest)
		if err != nil || b == nil {
			if len(v.batches) > 0 && err == nil {
				return nil
			}
			b, after = rest, nil // let the validator say what is wrong
		}
		valid, err := validateBatch(b, &o)
		if err != nil {
			return err
		}
		v.add(&valid)
		v.batches = records[:len(records)-len(after)]
		rest = after
	}
}

// validateBatch validates one batch. If the batch is compressed, it may wait for a free decompressor.
func validateBatch(batch []byte, o *record.ValidateOptions) (record.Valid, error) {
	codec := record.CodecNone
	if len(batch) >= record.HeaderLen {
		codec = record.Batch(batch).Codec()
	}
	lease := codecs.Acquire(codec)
	defer lease.Release()
	return record.Validate(batch, o, lease.Decompressor)
}

func (v *validatedAppend) add(valid *record.Valid) {
	v.maxTimestamp = max(v.maxTimestamp, valid.MaxTimestamp)
	v.records += int(valid.Count)
	v.producer = v.producer || valid.Batch.ProducerID() >= 0
}

// reencode re-encodes the batch if compression.type demands another codec, or if the client numbered the records wrongly.
func (v *validatedAppend) reencode(valid *record.Valid, c *Config) error {
	b := valid.Batch
	codec, level := b.Codec(), record.LevelDefault
	if c.Recompress {
		codec, level = c.Codec, c.Level
	}
	if codec == b.Codec() && !valid.Renumber {
		return nil
	}
	// Kafka responds to both of the following cases with UNKNOWN_SERVER_ERROR.
	if b.ProducerID() >= 0 && b.ProducerEpoch() < 0 {
		return fmt.Errorf("cannot rewrite a batch of producer %d that has no producer epoch", b.ProducerID())
	}
	if valid.BeforeTime {
		return fmt.Errorf("cannot rewrite a batch with a negative timestamp")
	}
	v.handles.BeginReencode()
	v.reencoded = reencodeBuffers.Get().(*[]byte)
	encode := record.Recompress
	if valid.Renumber {
		encode = record.Renumbered
	}
	return codecs.WithinOrAlone(v.memory, int(valid.Bytes), func(lease codecs.Lease) error {
		rebuilt, err := encode((*v.reencoded)[:0], b, codec, level, lease.Decompressor, lease.Compressor)
		if err != nil {
			return err
		}
		if c.MaxMessageBytes > 0 && len(rebuilt) > int(c.MaxMessageBytes) {
			return tooLarge(len(rebuilt), c.MaxMessageBytes)
		}
		*v.reencoded, v.batches = rebuilt, rebuilt
		if v.memory != nil { // the buffer is needed until the batch is written
			v.charged = int64(cap(rebuilt))
			v.memory.Charge(v.charged)
		}
		return nil
	})
}

// markerOf reads the control record that ends a transaction:
//
//	key    0         2      4          value  0         2                   6
//	       +---------+------+                 +---------+-------------------+
//	       | version | type |                 | version | coordinator epoch |
//	       +---------+------+                 +---------+-------------------+
//
// Type 0 is an abort and 1 a commit; the other types are the control records of the Raft quorum and the record that marks the
// promotion of a mirror partition (linked.go). All fields are big-endian.
func markerOf(batch []byte, h *record.Header) txnMarker {
	if !h.Control() || h.Count == 0 {
		return txnMarker{}
	}
	for r, err := range record.Batch(batch).Records(nil) {
		if err != nil || len(r.Key) < 4 || len(r.Value) < 6 {
			return txnMarker{}
		}
		kind := binary.BigEndian.Uint16(r.Key[2:])
		return txnMarker{found: kind <= 1, commit: kind == 1, coordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}
	}
	return txnMarker{}
}
