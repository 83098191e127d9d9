// Package codecs bounds how many batches the requests of a process compress or decompress at once.
//
// A codec takes megabytes, however small the request is. More of them than processors gain nothing, so further callers wait in order.
// Compaction and other background work have their own codecs, one for each thread.
package codecs

import (
	"runtime"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

var (
	// slots has two more than the processors, so that a holder that was preempted leaves no processor idle.
	slots = make(chan struct{}, runtime.GOMAXPROCS(0)+2)
	// plain is for uncompressed batches. Nothing limits their readers, so these must not take the decompressors with a codec's memory.
	plain, decompressors record.Pool
	compressors          = sync.Pool{New: func() any { return record.NewCompressor() }}
)

// Limit is how many leases may use a codec at once.
func Limit() int { return cap(slots) }

// Lease is the right to use codecs. Until Release its holder only computes: it must not wait for a disk, the network or another lease.
type Lease struct {
	Decompressor *record.Decompressor
	Compressor   *record.Compressor // nil unless it comes from Within
	pool         *record.Pool
}

// Acquire returns a lease for reading batches of a codec. It does not wait if they are uncompressed.
func Acquire(codec record.Codec) Lease {
	if codec == record.CodecNone {
		return Lease{Decompressor: plain.Get(), pool: &plain}
	}
	return AcquireAny()
}

// AcquireAny returns a lease for reading batches of any codec.
func AcquireAny() Lease {
	slots <- struct{}{}
	return Lease{Decompressor: decompressors.Get(), pool: &decompressors}
}

// acquireBoth is AcquireAny with a compressor.
func acquireBoth() Lease {
	l := AcquireAny()
	l.Compressor = compressors.Get().(*record.Compressor)
	return l
}

// Release ends the lease. The records that were read with it are invalid afterwards.
func (l Lease) Release() {
	l.pool.Put(l.Decompressor)
	if l.Compressor != nil {
		compressors.Put(l.Compressor)
	}
	if l.pool == &decompressors {
		<-slots
	}
}
