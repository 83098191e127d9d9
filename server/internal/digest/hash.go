package digest

import (
	"hash/crc32"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// The hashes detect accidental differences. They are no defence against a malicious broker.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// mix adds a number to a hash. For a fixed hash, different numbers give different results.
func mix(h, n uint64) uint64 {
	h = (h ^ n) + 0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// mixBytes tells null from empty.
func mixBytes(h uint64, b []byte) uint64 {
	if b == nil {
		return mix(h, 0)
	}
	return mix(h, uint64(len(b)+1)<<32|uint64(crc32.Checksum(b, castagnoli)))
}

func hashHeader(seed uint64, h *record.Header) uint64 {
	sum := mix(seed, uint64(h.BaseOffset))
	sum = mix(sum, uint64(uint32(h.LastOffsetDelta))<<32|uint64(uint32(h.LeaderEpoch)))
	return mix(sum, uint64(h.Length)<<32|uint64(h.CRC))
}

func hashRecord(seed uint64, r *record.Record) uint64 {
	sum := mix(mix(seed, uint64(r.Offset)), uint64(r.Timestamp))
	sum = mixBytes(mixBytes(sum, r.Key), r.Value)
	for _, header := range r.Headers {
		sum = mixBytes(mixBytes(sum, header.Key), header.Value)
	}
	return sum
}

// positionOf locates a key in a table. Two keys with one position may make equal tables look different; with another seed they do not.
func positionOf(seed uint64, key []byte) int64 {
	sum := mix(seed, uint64(len(key)))
	for len(key) > 0 {
		n, word := min(len(key), 8), uint64(0)
		for _, b := range key[:n] {
			word = word<<8 | uint64(b)
		}
		sum, key = mix(sum, word), key[n:]
	}
	return int64(sum % verifyproto.Keys)
}
