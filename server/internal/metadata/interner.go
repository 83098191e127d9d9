package metadata

import (
	"slices"
	"sync"
	"unsafe"

	"github.com/millrace-io/millrace/internal/kafka"
)

// maxInterned is the number of entries at which a table of the interner is cleared. A cluster has far fewer distinct sets of replicas
// than partitions. If it exceeds the limit anyway, each miss costs only one small slice.
const maxInterned = 1 << 14

// noReassignmentOrELR is the empty value that most partitions share. It is never modified.
var noReassignmentOrELR = &ReassignmentAndELR{}

// interner deduplicates slices: it returns the same slice for equal contents, so that a million partitions with the same replicas
// share one list of them. The slices that it returns must not be changed.
type interner struct {
	mu          sync.Mutex // several goroutines may build deltas on images that share this interner
	brokers     map[string][]int32
	directories map[string][]kafka.DirectoryID
}

func newInterner() *interner {
	return &interner{brokers: map[string][]int32{}, directories: map[string][]kafka.DirectoryID{}}
}

func (s *interner) ids(v []int32) []int32 {
	return intern(&s.mu, s.brokers, v)
}

func (s *interner) dirs(v []kafka.DirectoryID) []kafka.DirectoryID {
	return intern(&s.mu, s.directories, v)
}

func intern[T int32 | kafka.UUID](mu *sync.Mutex, known map[string][]T, v []T) []T {
	if len(v) == 0 {
		return nil
	}
	// The bytes of the elements in memory; only ever compared within this process.
	raw := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v))), len(v)*int(unsafe.Sizeof(v[0])))
	mu.Lock()
	defer mu.Unlock()
	if same, ok := known[string(raw)]; ok {
		return same
	}
	if len(known) >= maxInterned {
		clear(known)
	}
	own := slices.Clip(slices.Clone(v)) // a decoder's slice may have spare capacity
	known[string(raw)] = own
	return own
}
