package producer

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// KeyPartitioner returns the partition of a key, or AnyPartition. The key may be nil.
type KeyPartitioner func(key []byte, partitions int) int

// AnyPartition leaves the choice to the producer.
const AnyPartition = -1

// partitioners are the values of librdkafka's property partitioner. Java's default equals murmur2_random, and Sarama's fnv1a_random.
var partitioners = map[string]KeyPartitioner{
	"random":            func([]byte, int) int { return AnyPartition },
	"consistent":        byCRC32,
	"consistent_random": unless(func(key []byte) bool { return len(key) == 0 }, byCRC32),
	"murmur2":           byMurmur2,
	"murmur2_random":    unless(isNull, byMurmur2),
	"fnv1a":             byFNV1a,
	"fnv1a_random":      unless(isNull, byFNV1a),
}

// PartitionerNames returns the names that ParsePartitioner takes, sorted.
func PartitionerNames() []string { return slices.Sorted(maps.Keys(partitioners)) }

// ParsePartitioner returns one of librdkafka's partitioners.
func ParsePartitioner(name string) (KeyPartitioner, error) {
	if p := partitioners[name]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("the partitioner is %q; it is one of %s", name, strings.Join(PartitionerNames(), ", "))
}

func isNull(key []byte) bool { return key == nil }

func unless(spread func(key []byte) bool, hashed KeyPartitioner) KeyPartitioner {
	return func(key []byte, partitions int) int {
		if spread(key) {
			return AnyPartition
		}
		return hashed(key, partitions)
	}
}

func byCRC32(key []byte, partitions int) int {
	return int(crc32.ChecksumIEEE(key) % uint32(partitions))
}

// byMurmur2 goes through a record, because franz-go does not export the hash. The pool avoids an allocation for each key.
func byMurmur2(key []byte, partitions int) int {
	r := keyRecords.Get().(*kgo.Record)
	defer keyRecords.Put(r)
	r.Key = key
	if key == nil {
		r.Key = []byte{}
	}
	return keyed.Partition(r, partitions)
}

var keyRecords = sync.Pool{New: func() any { return new(kgo.Record) }}

var byFNV1a = KeyPartitioner(kgo.SaramaCompatHasher(func(key []byte) uint32 {
	h := fnv.New32a()
	h.Write(key)
	return h.Sum32()
}))
