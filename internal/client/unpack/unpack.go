// Package unpack bounds the memory of unpacked batches.
//
// A fetch brings compressed batches, and a batch of 34 KB can hold 400 MiB of records. Three bounds keep the process alive:
//
//	fetch.batch.unpacked.max.bytes   one batch: the client returns an error with the batch's offsets, until its reader skips it
//	fetch.max.bytes                  what one client has fetched and its owner has not polled: the client fetches less (ReadAhead)
//	the budget                       all batches that the clients of the process have unpacked and that are still in use: the client
//	                                 waits, and fetches the batch again later
//
// A batch counts from when it is unpacked until the garbage collector frees it, so records that a program holds count as well.
package unpack

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Key is the client property that bounds what a fetched batch may unpack to.
const Key = "fetch.batch.unpacked.max.bytes"

// DefaultLimit is the default of fetch.batch.unpacked.max.bytes. It is 64 times the default of max.message.bytes: texts such as logs and JSON
// shrink to a tenth or a twentieth.
const DefaultLimit = 64 << 20

// Limit reads fetch.batch.unpacked.max.bytes.
func Limit(p map[string]string) (int, error) {
	value, given := p[Key]
	if !given {
		return DefaultLimit, nil
	}
	n, err := strconv.Atoi(strings.TrimSpace(value))
	if err != nil || n < 1 || n > math.MaxInt32 {
		return 0, fmt.Errorf("%s is %q; it is a number of bytes from 1 to %d", Key, value, math.MaxInt32)
	}
	return n, nil
}

// Option lets a client unpack batches of at most so many bytes, within the memory budget of the process.
func Option(maxBytes int) kgo.Opt {
	u := newUnpacker(maxBytes, process)
	return option{kgo.WithDecompressor(u), u}
}

// option shows its decompressor to WithReadAhead. The options of kgo are opaque.
type option struct {
	kgo.ConsumerOpt
	unpacker *unpacker
}

// LimitOf returns the maximum decompressed size of a batch that a client reads, or 0 if the client was created without [Option].
func LimitOf(c *kgo.Client) int {
	if u, ours := decompressorOf(c).(*unpacker); ours {
		return u.maxBytes
	}
	return 0
}

// Oversized is the error of a batch that unpacks to more bytes than a client allows.
type Oversized struct {
	Topic      string // "" where the error has not passed through OversizedOf
	Partition  int32
	Epoch      int32 // of the leader that wrote the batch
	Offset     int64 // of the first record
	NextOffset int64 // behind the last record
	Packed     int   // bytes; 0: not known
	MaxBytes   int   // what the client allows; 0: not known
}

func (o *Oversized) Error() string {
	text := "the compressed batch"
	if o.Packed > 0 {
		text += fmt.Sprintf(" of %d bytes", o.Packed)
	}
	text += fmt.Sprintf(" at offsets %d to %d", o.Offset, o.NextOffset-1)
	if o.Topic != "" {
		text += fmt.Sprintf(" of %s-%d", o.Topic, o.Partition)
	}
	text += " unpacks to more bytes than " + Key + " allows"
	if o.MaxBytes > 0 {
		text += fmt.Sprintf(" (%d)", o.MaxBytes)
	}
	return text + "; a client with a larger value reads it"
}

// OversizedOf returns the Oversized in an error of a fetch, or nil.
func OversizedOf(topic string, partition int32, err error) *Oversized {
	if found, is := errors.AsType[*Oversized](err); is {
		batch := *found
		batch.Topic, batch.Partition = topic, partition
		return &batch
	}
	if batch, is := errors.AsType[*kgo.ErrDecompressTooLarge](err); is {
		return &Oversized{Topic: batch.Topic, Partition: batch.Partition, Epoch: batch.Epoch, Offset: batch.Offset, NextOffset: batch.NextOffset}
	}
	return nil
}

// ErrFull is the error of Batch when the context ends before the process has enough free memory.
var ErrFull = errors.New("the process has no memory left for unpacked batches")

// Batch returns a batch as it would be without compression, within the memory budget of the process. If it unpacks to more than maxBytes bytes, the error is a
// record.ErrTooLarge.
func Batch(ctx context.Context, b record.Batch, maxBytes int) (record.Batch, error) {
	d := process.codecs.Get()
	defer process.codecs.Put(d)
	held, need, err := process.unpackLarge(d, b[:record.HeaderLen], b.Payload(), b.Codec(), int64(maxBytes), 0)
	if need > 0 {
		n, is := process.take(ctx, need)
		if !is {
			return nil, ErrFull
		}
		held, _, err = process.unpackLarge(d, b[:record.HeaderLen], b.Payload(), b.Codec(), int64(maxBytes), n)
	}
	if err != nil {
		return nil, err
	}
	held[22] &^= 7 // the codec, among the attributes
	return held, nil
}

// unpacker implements kgo.Decompressor.
type unpacker struct {
	maxBytes int
	budget   *memoryBudget

	mu      sync.Mutex
	refused map[refusal]int // how often each batch was refused
}

// refusal names a batch that was refused.
type refusal struct {
	offset int64
	crc    uint32
}

const (
	// maxRefusals is how often a reader gets the error of a batch. If the reader has not skipped the batch by then, the client stops
	// reading the partition.
	maxRefusals = 20
	// maxRefused is how many refused batches are remembered.
	maxRefused = 1000
)

func newUnpacker(maxBytes int, r *memoryBudget) *unpacker {
	return &unpacker{maxBytes: maxBytes, budget: r, refused: make(map[refusal]int)}
}

// Decompress implements kgo.Decompressor.
func (u *unpacker) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecNone {
		return src, nil
	}
	out, err := u.budget.unpack(src, record.Codec(codec), int64(u.maxBytes))
	if errors.Is(err, record.ErrTooLarge) {
		return nil, u.refuse(src)
	}
	return out, err
}

// refuse returns the error of a batch that is too large. With kgo.ErrMaxDecompress the library stops reading the partition and returns an error once,
// but not if the client gets other partitions or offsets before its reader polls: nothing would tell the reader then. So that is the last resort.
func (u *unpacker) refuse(payload []byte) error {
	b := around(payload)
	if b == nil {
		return kgo.ErrMaxDecompress
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.refused) >= maxRefused {
		clear(u.refused)
	}
	at := refusal{b.BaseOffset(), b.CRC()}
	if u.refused[at]++; u.refused[at] > maxRefusals {
		return kgo.ErrMaxDecompress
	}
	return &Oversized{Epoch: b.LeaderEpoch(), Offset: b.BaseOffset(), NextOffset: b.NextOffset(), Packed: len(b), MaxBytes: u.maxBytes}
}

// around returns the batch that a payload belongs to, or nil for an old format. The library passes only the payload to a
// decompressor, but the payload is part of the response in memory, and the batch header precedes it. Old formats have shorter
// headers, but the beginning of the response precedes those. The checksum shows whether the bytes are a header.
func around(payload []byte) record.Batch {
	start := unsafe.Add(unsafe.Pointer(unsafe.SliceData(payload)), -record.HeaderLen)
	b := record.Batch(unsafe.Slice((*byte)(start), record.HeaderLen+len(payload)))
	if b.Magic() != 2 || b.Length() != len(b) || b.CheckCRC() != nil {
		return nil
	}
	return b
}

const (
	// smallBytes is what a usual batch unpacks to at most. A quarter of the budget is for such batches alone: large ones that a slow program holds
	// do not stop all others.
	smallBytes = 1 << 20
	// defaultBudget is the memory budget of a process without a memory limit (GOMEMLIMIT). Others have half of their limit.
	defaultBudget = 1 << 30
	// budgetTimeout is how long a batch waits for memory. The client cannot leave its group or change its partitions meanwhile.
	budgetTimeout = time.Second
	// budgetPollInterval is the interval at which it checks for free memory.
	budgetPollInterval = 2 * time.Millisecond
	// budgetErrorAfter is the time without memory for any batch after which a reader gets an error.
	budgetErrorAfter = 30 * time.Second
	// recordBytes is what the client allocates for each record, in addition to its key and value.
	recordBytes = int64(unsafe.Sizeof(kgo.Record{})) + 8
)

// process is the memory budget of all clients.
var process = newMemoryBudget(func() int64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		return max(limit/2, 2*DefaultLimit)
	}
	return defaultBudget
})

// memoryBudget counts the unpacked bytes of a process.
type memoryBudget struct {
	size  func() int64
	live  atomic.Int64  // taken, and not given back
	first chan struct{} // has a token while a batch that is not small waits for memory; others wait for their turn
	vain  atomic.Int64  // when a fetched batch last timed out waiting, in Unix nanoseconds

	mu        sync.Mutex
	full      time.Time     // since when all fetched batches have timed out waiting; zero if the last one got memory
	collected time.Time     // when the last garbage collection to free the budget ended
	took      time.Duration // how long it took

	codecs  record.Pool
	small   sync.Pool  // of *[]byte with smallBytes
	large   sync.Mutex // held while a batch is unpacked that is not small, so that the process has one buffer for these
	scratch sync.Pool  // of *[]byte: that buffer
}

func newMemoryBudget(size func() int64) *memoryBudget {
	return &memoryBudget{size: size, first: make(chan struct{}, 1)}
}

// errFull is the error of a batch that gets no memory. The client treats it as a retriable error of the broker, and fetches the batch again.
var errFull = notNow("the process has no memory left for unpacked batches")

// unpack returns the content of a compressed batch.
func (r *memoryBudget) unpack(src []byte, codec record.Codec, maxBytes int64) ([]byte, error) {
	d := r.codecs.Get()
	defer r.codecs.Put(d)
	buffer, _ := r.small.Get().(*[]byte)
	if buffer == nil {
		b := make([]byte, smallBytes)
		buffer = &b
	}
	defer r.small.Put(buffer)
	d.MaxBytes = min(maxBytes, smallBytes)
	out, err := d.Append((*buffer)[:0], src, codec)
	if err == nil {
		return r.keep(out, maxBytes)
	}
	if !errors.Is(err, record.ErrTooLarge) || maxBytes <= smallBytes {
		return nil, err
	}
	kept, need, err := r.unpackLarge(d, nil, src, codec, maxBytes, 0)
	if need == 0 {
		return kept, err
	}
	n, err := r.wait(need) // without the buffer, which others need
	if err != nil {
		return nil, err
	}
	kept, _, err = r.unpackLarge(d, nil, src, codec, maxBytes, n)
	return kept, err
}

// unpackLarge unpacks a batch that is not small. Its size is known only afterwards: a buffer that grew with it would leave several times the size
// to the garbage collector. taken is what the batch has of the budget already. If it has nothing and none is free now, need is what it needs. What is
// kept begins with the header.
func (r *memoryBudget) unpackLarge(
	d *record.Decompressor, header, src []byte, codec record.Codec, maxBytes, taken int64,
) (kept []byte, need int64, err error) {
	r.large.Lock()
	defer r.large.Unlock()
	buffer, _ := r.scratch.Get().(*[]byte)
	if buffer == nil {
		buffer = new([]byte)
	}
	defer r.scratch.Put(buffer)
	for size := int64(8 * smallBytes); ; size *= 8 {
		size = min(max(size, int64(len(*buffer))), maxBytes)
		if int64(len(*buffer)) < size {
			*buffer = nil
			*buffer = make([]byte, size)
		}
		d.MaxBytes = size
		out, err := d.Append((*buffer)[:0], src, codec)
		if errors.Is(err, record.ErrTooLarge) && size < maxBytes {
			continue
		}
		if err == nil && taken == 0 {
			need, err = weight(out, maxBytes)
			if err == nil && (len(r.first) > 0 || !r.fits(need, &taken)) {
				return nil, need, nil
			}
		}
		if err != nil {
			r.give(taken)
			return nil, 0, err
		}
		return r.hold(header, out, taken), 0, nil
	}
}

// keep returns a copy of a small batch.
func (r *memoryBudget) keep(unpacked []byte, maxBytes int64) ([]byte, error) {
	if len(unpacked) == 0 {
		return []byte{}, nil
	}
	bytes, err := weight(unpacked, maxBytes)
	if err != nil {
		return nil, err
	}
	n, err := r.wait(bytes)
	if err != nil {
		return nil, err
	}
	return r.hold(nil, unpacked, n), nil
}

// hold copies what was unpacked into memory that counts until it is collected.
func (r *memoryBudget) hold(header, unpacked []byte, taken int64) []byte {
	held := make([]byte, len(header)+len(unpacked))
	copy(held[copy(held, header):], unpacked)
	runtime.AddCleanup(&held[0], r.give, taken)
	return held
}

// weight returns how many bytes the client needs for a batch and its records.
func weight(unpacked []byte, maxBytes int64) (int64, error) {
	headers := recordBytes * records(unpacked)
	if headers > 2*max(maxBytes, DefaultLimit) { // 700,000 records at the default
		return 0, fmt.Errorf("%w: %d records", record.ErrTooLarge, headers/recordBytes)
	}
	return int64(len(unpacked)) + headers, nil
}

// records returns how many records a batch has. For messages of the formats before Kafka 0.11 it returns 0.
func records(b []byte) (n int64) {
	for len(b) > 0 {
		length, shift, at := uint64(0), 0, 0
		for at < len(b) && at < 5 {
			c := b[at]
			at++
			length |= uint64(c&0x7f) << shift
			if shift += 7; c < 0x80 {
				break
			}
		}
		length >>= 1 // zigzag; a negative length becomes a large one
		if length == 0 || length > uint64(len(b)-at) {
			break
		}
		b = b[at+int(length):]
		n++
	}
	return n
}

// wait is take for a fetched batch.
func (r *memoryBudget) wait(bytes int64) (taken int64, err error) {
	if bytes <= smallBytes && r.fits(bytes, &taken) {
		return taken, nil
	}
	start := time.Now()
	idle := start.Sub(time.Unix(0, r.vain.Load()))
	// The batches of one response are unpacked one after the other, and the reader gets none before the last is. They wait once together.
	if idle < 2*budgetPollInterval {
		return 0, errFull
	}
	ctx, cancel := context.WithTimeout(context.Background(), budgetTimeout)
	defer cancel()
	taken, is := r.take(ctx, bytes)
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if is {
		r.full = time.Time{}
		return taken, nil
	}
	r.vain.Store(now.UnixNano())
	switch {
	case r.full.IsZero() || idle > budgetErrorAfter/3: // meanwhile batches got memory without waiting
		r.full = start
	case now.Sub(r.full) > budgetErrorAfter:
		r.full = now
		return 0, fmt.Errorf("for %v the process has had no memory left for unpacked batches; its clients hold %d MiB of them: %w", budgetErrorAfter, r.live.Load()>>20, context.DeadlineExceeded)
	}
	return 0, errFull
}

// take waits for memory until the context ends, and returns how much was taken: give wants the same number. Batches that are not small get memory in the
// order in which they came.
func (r *memoryBudget) take(ctx context.Context, bytes int64) (taken int64, is bool) {
	if bytes > smallBytes {
		select {
		case r.first <- struct{}{}:
			defer func() { <-r.first }()
		case <-ctx.Done():
			return 0, false
		}
	}
	for !r.fits(bytes, &taken) {
		if ctx.Err() != nil {
			return 0, false
		}
		r.collect()
		time.Sleep(budgetPollInterval)
	}
	return taken, true
}

// fits takes memory if enough is free. What is larger than half of the budget counts as half of it, or a batch that the setting allows might never be
// read.
func (r *memoryBudget) fits(bytes int64, taken *int64) bool {
	size := r.size()
	n := min(bytes, size/2)
	if n > smallBytes {
		size -= size / 4
	}
	for {
		live := r.live.Load()
		if live+n > size {
			return false
		}
		if r.live.CompareAndSwap(live, live+n) {
			*taken = n
			return true
		}
	}
}

func (r *memoryBudget) give(taken int64) { r.live.Add(-taken) }

// collect has the garbage collector look for batches that are no longer in use. It takes a sixth of the time at most.
func (r *memoryBudget) collect() {
	if !r.mu.TryLock() {
		return
	}
	defer r.mu.Unlock()
	if time.Since(r.collected) < 5*r.took {
		return
	}
	start := time.Now()
	runtime.GC()
	r.collected = time.Now()
	r.took = r.collected.Sub(start)
}
