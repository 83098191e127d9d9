package load

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// makeValues makes some values of JSON-like text, which compresses about as well as what people send: to a third.
func makeValues(size int) [][]byte {
	r := rand.New(rand.NewPCG(1, 2))
	fields := []string{"customer", "product", "amount", "currency", "status", "created", "region", "note"}
	values := make([][]byte, 256)
	for i := range values {
		v := []byte("{")
		for len(v) < size {
			v = fmt.Appendf(v, "%q:%q,", fields[r.IntN(len(fields))], fmt.Sprintf("%s-%d", fields[r.IntN(len(fields))], r.IntN(100_000)))
		}
		values[i] = v[:size]
	}
	return values
}

// makeBatch builds a batch of at most the given size, of one record at least, and returns how many it has.
func makeBatch(values [][]byte, size int, codec string) ([]byte, int, error) {
	const header = 61
	var records []byte
	count := 0
	for {
		record := kmsg.Record{OffsetDelta: int32(count), Value: values[count%len(values)]}
		record.Length = int32(len(record.AppendTo(nil)) - 1) // the length itself, 0 until now, took one byte
		next := record.AppendTo(nil)
		if count > 0 && header+len(records)+len(next) > size {
			break
		}
		records = append(records, next...)
		count++
	}
	c := codecs[codec]
	if c.attributes != 0 {
		compressor, err := kgo.DefaultCompressor(c.codec)
		if err != nil {
			return nil, 0, err
		}
		compressed, _ := compressor.Compress(new(bytes.Buffer), records)
		records = compressed
	}
	now := time.Now().UnixMilli()
	batch := (&kmsg.RecordBatch{
		Length: int32(header - 12 + len(records)), PartitionLeaderEpoch: -1, Magic: 2, Attributes: c.attributes, LastOffsetDelta: int32(count - 1),
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: int32(count), Records: records,
	}).AppendTo(nil)
	setChecksum(batch)
	return batch, count, nil
}

// setProducer makes a batch that of an idempotent producer in its first epoch.
func setProducer(batch []byte, id int64, sequence int) {
	binary.BigEndian.PutUint64(batch[43:], uint64(id))
	binary.BigEndian.PutUint16(batch[51:], 0)
	binary.BigEndian.PutUint32(batch[53:], uint32(sequence&math.MaxInt32))
	setChecksum(batch)
}

func setChecksum(batch []byte) {
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
}
