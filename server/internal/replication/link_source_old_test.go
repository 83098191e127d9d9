package replication

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// messageV0 returns a message of magic 0 with a null key and the value "v".
func messageV0(offset uint64) []byte {
	body := []byte{0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1, 'v'}
	m := binary.BigEndian.AppendUint64(nil, offset)
	m = binary.BigEndian.AppendUint32(m, uint32(4+len(body)))
	m = binary.BigEndian.AppendUint32(m, crc32.ChecksumIEEE(body))
	return append(m, body...)
}

func TestVetConvertsOldMessagesUnlessTheyAreDamaged(t *testing.T) {
	source := SourceState{HighWatermark: 9, End: 7, LastEpoch: 2, LeaderEpoch: -1}
	messages := append(messageV0(7), messageV0(8)...)
	v, err := ValidateSource(messages, source)
	if err != nil || !v.Converted || v.Next != 9 {
		t.Fatalf("got %+v, %v", v, err)
	}
	if h, _, err := record.Split(v.Batches); err != nil || h.Magic != 2 || h.BaseOffset != 7 || h.LeaderEpoch != 2 {
		t.Errorf("the first batch is %+v, %v", h, err)
	}
	damaged := messageV0(0)
	damaged[len(damaged)-1]++
	if _, err := ValidateSource(damaged, SourceState{HighWatermark: 1}); err == nil {
		t.Error("a message with a wrong checksum got a new one")
	}
}

func TestASourceWithoutEpochsTruncatesNothing(t *testing.T) {
	if upTo, next, err := CommonEnd(EpochEnd{Epoch: -1, Offset: -1}, logUpTo{end: 8}); err != nil || upTo != 8 || next != -1 {
		t.Errorf("got the offset %d and the epoch %d", upTo, next)
	}
}
