package producer

import (
	"slices"
	"testing"
)

// The partitions are those to which kcat has written the keys, in a topic with 13.
func TestPartitionersAgreeWithLibrdkafka(t *testing.T) {
	keys := [][]byte{nil, {}, []byte("ada"), []byte("user-1"), []byte("user-22"), []byte("größer"), []byte("a much longer key")}
	const spread = AnyPartition
	want := map[string][]int{
		"random":            slices.Repeat([]int{spread}, len(keys)),
		"consistent":        {0, 0, 2, 6, 11, 0, 10},
		"consistent_random": {spread, spread, 2, 6, 11, 0, 10},
		"murmur2":           {11, 11, 2, 4, 7, 2, 5},
		"murmur2_random":    {spread, 11, 2, 4, 7, 2, 5},
		"fnv1a":             {6, 6, 11, 0, 9, 6, 11},
		"fnv1a_random":      {spread, 6, 11, 0, 9, 6, 11},
	}
	for name, partitioner := range partitioners {
		var got []int
		for _, key := range keys {
			got = append(got, partitioner(key, 13))
		}
		if !slices.Equal(got, want[name]) {
			t.Errorf("%s gives %v, want %v", name, got, want[name])
		}
	}
}
