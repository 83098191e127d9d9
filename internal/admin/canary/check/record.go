package check

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
)

const (
	keySize = 24
	// MinValueSize is the smallest value that reveals a corrupt key.
	MinValueSize = 8
)

// Key identifies a record. It is stored in big-endian order, and seeds the pseudo-random bytes of the value:
//
//	| run: 8 | log: 4 | sequence: 8 | size of the value: 4 |
type Key struct {
	Run      uint64
	Log      int32 // the index of the partition among all those of the run
	Sequence int64 // counts the records of a log from 0
	Size     int32
}

// Append appends the encoded key.
func (k Key) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, k.Run)
	b = binary.BigEndian.AppendUint32(b, uint32(k.Log))
	b = binary.BigEndian.AppendUint64(b, uint64(k.Sequence))
	return binary.BigEndian.AppendUint32(b, uint32(k.Size))
}

// ParseKey decodes a key, and reports whether it is well-formed.
func ParseKey(b []byte) (Key, bool) {
	if len(b) != keySize {
		return Key{}, false
	}
	k := Key{
		Run:      binary.BigEndian.Uint64(b),
		Log:      int32(binary.BigEndian.Uint32(b[8:])),
		Sequence: int64(binary.BigEndian.Uint64(b[12:])),
		Size:     int32(binary.BigEndian.Uint32(b[20:])),
	}
	return k, k.Log >= 0 && k.Sequence >= 0 && k.Size >= MinValueSize
}

// AppendValue appends the value that belongs to the key.
func (k Key) AppendValue(b []byte) []byte {
	end := len(b) + int(k.Size)
	b = slices.Grow(b, int(k.Size)+8)
	source := k.source()
	for len(b) < end {
		b = binary.BigEndian.AppendUint64(b, source.Uint64())
	}
	return b[:end]
}

func (k Key) matches(value []byte) bool {
	if len(value) != int(k.Size) {
		return false
	}
	source := k.source()
	var want [8]byte
	for word := range slices.Chunk(value, len(want)) {
		binary.BigEndian.PutUint64(want[:], source.Uint64())
		if !bytes.Equal(word, want[:len(word)]) {
			return false
		}
	}
	return true
}

func (k Key) source() rand.PCG {
	return *rand.NewPCG(hash(k.Run, uint64(k.Log)), hash(uint64(k.Size), uint64(k.Sequence)))
}

func hash(a, b uint64) uint64 { return rand.NewPCG(a, b).Uint64() }
