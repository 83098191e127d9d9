package tier

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// The .index object of a segment. All integers are big-endian.
//
//	0       4        8      16     24         32       36       40        44
//	+-------+--------+------+------+----------+--------+--------+---------+-----------------------------------
//	| "MTI1"| CRC32C | base | end  | bytes of | chunks | epochs | aborted | chunks, epochs, aborted
//	|       |        |      |      | the .log |        |        |         |
//	+-------+--------+------+------+----------+--------+--------+---------+-----------------------------------
//	                 |<----------------------- covered by the CRC -------------------------------------------->
//
//	a chunk    offset 8 | position 8 | greatest timestamp 8     whole batches, about chunkBytes of them: what is fetched at once
//	an epoch   epoch 4  | offset 8                              from the beginning of what is in the store, up to the segment's end
//	an aborted transaction
//	           producer id 8 | first offset 8 | offset of its marker 8     each that a reader of the segment has to know
const (
	indexMagic     = "MTI1"
	indexHeaderLen = 44
	chunkEntryLen  = 24
	epochEntryLen  = 12
	abortedLen     = 24
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// index says where the parts of a segment are.
type index struct {
	base, end int64
	size      int64 // of the .log
	chunks    []chunkEntry
	epochs    []Epoch
	aborted   []AbortedTxn
}

// chunkEntry is where a chunk begins. Invariant: offsets and positions ascend, and the first position is 0.
type chunkEntry struct {
	offset   int64 // the batches before it have lower ones only
	position int64
	newest   int64 // the greatest timestamp in it
}

// Epoch is where a leader epoch began.
type Epoch struct {
	Epoch int32
	Start int64
}

// AbortedTxn is an aborted transaction of one producer.
type AbortedTxn struct {
	ProducerID  int64
	FirstOffset int64 // of its first record
	LastOffset  int64 // of its abort marker
}

// stop returns the position behind a chunk.
func (x *index) stop(n int) int64 {
	if n+1 < len(x.chunks) {
		return x.chunks[n+1].position
	}
	return x.size
}

func (x *index) append(b []byte) []byte {
	at := len(b)
	b = append(b, indexMagic+"\x00\x00\x00\x00"...)
	for _, n := range []int64{x.base, x.end, x.size} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	for _, n := range []int{len(x.chunks), len(x.epochs), len(x.aborted)} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	for _, c := range x.chunks {
		b = binary.BigEndian.AppendUint64(b, uint64(c.offset))
		b = binary.BigEndian.AppendUint64(b, uint64(c.position))
		b = binary.BigEndian.AppendUint64(b, uint64(c.newest))
	}
	for _, e := range x.epochs {
		b = binary.BigEndian.AppendUint32(b, uint32(e.Epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Start))
	}
	for _, t := range x.aborted {
		b = binary.BigEndian.AppendUint64(b, uint64(t.ProducerID))
		b = binary.BigEndian.AppendUint64(b, uint64(t.FirstOffset))
		b = binary.BigEndian.AppendUint64(b, uint64(t.LastOffset))
	}
	binary.BigEndian.PutUint32(b[at+4:], crc32.Checksum(b[at+8:], castagnoli))
	return b
}

// parseIndex reads an .index object. Its errors wrap ErrDamaged.
func parseIndex(b []byte) (*index, error) {
	if len(b) < indexHeaderLen || string(b[:4]) != indexMagic {
		return nil, fmt.Errorf("%w: an index cannot have %d bytes", ErrDamaged, len(b))
	}
	if crc32.Checksum(b[8:], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil, fmt.Errorf("%w: the CRC of the index does not match", ErrDamaged)
	}
	long := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	x := &index{base: long(8), end: long(16), size: long(24)}
	chunks, epochs, aborted := int64(binary.BigEndian.Uint32(b[32:])), int64(binary.BigEndian.Uint32(b[36:])), int64(binary.BigEndian.Uint32(b[40:]))
	if int64(len(b)) != indexHeaderLen+chunks*chunkEntryLen+epochs*epochEntryLen+aborted*abortedLen {
		return nil, fmt.Errorf("%w: %d bytes cannot hold %d chunks, %d epochs and %d aborted transactions", ErrDamaged, len(b), chunks, epochs, aborted)
	}
	at := indexHeaderLen
	x.chunks = make([]chunkEntry, chunks)
	for i := range x.chunks {
		c := chunkEntry{long(at), long(at + 8), long(at + 16)}
		at += chunkEntryLen
		if i == 0 && (c.position != 0 || c.offset < x.base) || c.offset >= x.end || c.position >= x.size || i > 0 && (c.offset <= x.chunks[i-1].offset || c.position <= x.chunks[i-1].position) {
			return nil, fmt.Errorf("%w: the index has an invalid chunk at offset %d, position %d", ErrDamaged, c.offset, c.position)
		}
		x.chunks[i] = c
	}
	x.epochs = make([]Epoch, epochs)
	for i := range x.epochs {
		x.epochs[i] = Epoch{int32(binary.BigEndian.Uint32(b[at:])), long(at + 4)}
		at += epochEntryLen
		if i > 0 && (x.epochs[i].Epoch <= x.epochs[i-1].Epoch || x.epochs[i].Start <= x.epochs[i-1].Start) {
			return nil, fmt.Errorf("%w: the epochs of the index do not ascend", ErrDamaged)
		}
	}
	x.aborted = make([]AbortedTxn, aborted)
	for i := range x.aborted {
		x.aborted[i] = AbortedTxn{long(at), long(at + 8), long(at + 16)}
		at += abortedLen
	}
	return x, nil
}
