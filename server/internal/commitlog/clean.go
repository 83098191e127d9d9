package commitlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Compaction keeps the last record of each key. A log has a clean part, in which no key occurs twice, followed by a dirty part:
//
//	start ............ first dirty ............ bound ............ end
//	  |   clean            |   dirty              |   not yet        |
//
// The bound is the start of the first segment that is active, has records at or above the limit (the last stable offset), or has
// records younger than min.compaction.lag.ms. A pass (Clean) reads as much of the dirty part into a KeyMap as fits. It then rewrites
// every segment up to there without the records that a later one with the same key replaces.
//
// The result is the same as with Apache Kafka's log cleaner. Offsets do not change, and aborted records are removed. The first pass
// that keeps a tombstone writes a delete horizon into its batch (KIP-534), and a later pass removes the tombstone once that time has
// passed. The marker of a transaction with no records left is removed in the same way. The last batch of a producer keeps its header,
// because that has the producer's last sequence. Messages of the legacy formats are converted to batches.

// CleanOptions are the parameters of one compaction pass.
type CleanOptions struct {
	// FirstDirty is the offset at which the dirty part begins, as the previous pass returned it.
	FirstDirty int64
	// Limit is the last stable offset: below it every record is committed, and every transaction has ended.
	Limit int64
	Now   time.Time
	// Keys returns a map for at most the given number of keys. If it is nil, the pass allocates a map that is large enough for all.
	Keys func(maxKeys int64) *KeyMap
	// BufferBytes is how much is read, and written, at a time.
	BufferBytes int
	// Limiter throttles the reads and writes of the pass. It may be nil.
	Limiter Limiter
	// CheckSpace is called before an output segment of about that many bytes is written, and fails if the disk lacks the space. It
	// may be nil.
	CheckSpace func(bytes int64) error
	// PrepareRewrite is called before segments are replaced. Until release is called, the caller must make sure that recovery from a
	// crash replays nothing from the journal (the log directory's write-ahead log) into the log's files, because their names will
	// belong to other files. It may be nil.
	PrepareRewrite func() (release func(), err error)
	// MayPurge reports whether the tombstones or the marker of a batch may be removed. It gets the batch's last offset and its delete
	// horizon, which has passed. If it is nil, all of them may be removed.
	MayPurge func(lastOffset, horizon int64) bool
	// BeforeReplace is called before segments are replaced, so that the caller can first record durably how far the removals reach.
	// An error cancels the replacement. It may be nil.
	BeforeReplace func(Removals) error
	// Progress is called with the size of each batch that was read. It may be nil.
	Progress func(bytes int64)
}

// Removals says on which part of the log the removals of a compaction pass depend. A record is removed because a later one with the
// same key supersedes it, so a log that loses the later record has no value for that key any more.
type Removals struct {
	// KeysCollectedTo is the offset up to which the pass has collected keys. Each record that supersedes a removed one lies below it.
	KeysCollectedTo int64
	// TxnsDecidedTo is the offset after the last marker of the transactions that the pass has found open at KeysCollectedTo, or
	// KeysCollectedTo itself if there are none. A transactional record supersedes another only if its transaction commits, so the
	// removals depend on these markers too.
	TxnsDecidedTo int64
	// Purged says that this pass has removed a tombstone or a marker because its delete horizon has passed.
	Purged bool
}

// CleanResult is the result of one compaction pass.
type CleanResult struct {
	FirstDirty    int64   // where the dirty part begins now
	Bound         int64   // the offset up to which further passes can compact the log for now
	Read, Written int64   // bytes
	Before, After int64   // size of the segments that were replaced, and of what replaced them
	Dropped       int64   // the number of removed records
	KeysUsed      float64 // the fraction of the KeyMap's capacity that was used
}

// Cleanable describes how much of a log is compacted, and how much can be compacted now.
type Cleanable struct {
	FirstDirty, Bound int64
	Clean, Dirty      int64 // bytes of whole segments; Dirty ends at the bound
	Rest              int64 // bytes from the bound on, which cannot be compacted yet
	// Since is the timestamp of the first record that is not compacted; -1 without such a record.
	Since int64
}

// Ratio returns the dirty ratio, to be compared with min.cleanable.dirty.ratio.
func (c *Cleanable) Ratio() float64 {
	if c.Dirty == 0 {
		return 0
	}
	return float64(c.Dirty) / float64(c.Clean+c.Dirty)
}

// ErrSegmentsChanged says that the segments which an operation has read are no longer those of the log. The caller may start over.
var ErrSegmentsChanged = errors.New("the log's segments have changed meanwhile")

// Cleanable measures the clean and the dirty part of the log. firstDirty is the offset up to which earlier passes have compacted it,
// and limit is the last stable offset.
func (l *Log) Cleanable(firstDirty, limit int64, now time.Time) (Cleanable, error) {
	c := Cleanable{Since: -1}
	segs, config, _, err := l.segmentsToClean()
	if err != nil {
		return c, err
	}
	c.FirstDirty = l.CompactedBelow(firstDirty)
	n, err := l.countCleanable(segs, &config, min(limit, l.flushed.Load()), now)
	if err != nil {
		return c, err
	}
	c.Bound = max(segs[n].Base, c.FirstDirty)
	for i, seg := range segs {
		size := seg.Size()
		switch {
		case i+1 < len(segs) && segs[i+1].Base <= c.FirstDirty:
			c.Clean += size
			continue
		case i < n:
			c.Dirty += size
		default:
			c.Rest += size
		}
		if c.Since < 0 && size > 0 {
			c.Since, err = seg.FirstTimestamp()
			if err == nil && c.Since < 0 { // the records of magic 0 have no timestamp
				var times segmentTimes
				times, err = l.timesOf(seg)
				c.Since = times.largest
			}
			if err != nil {
				return c, ioError(err)
			}
		}
	}
	return c, nil
}

// CompactedBelow returns the first dirty offset, given the one that the caller has saved. A saved offset outside of the log is stale,
// and the result is then the log start offset.
func (l *Log) CompactedBelow(known int64) int64 {
	if start := l.start.Load(); known < start || known > l.end.Load() {
		return start
	}
	return known
}

// segmentsToClean returns the segments that do not lie wholly below the log start offset, the configuration, and the value that the
// counter of truncations (TruncationGeneration) had when the segments were listed.
func (l *Log) segmentsToClean() ([]*segment.Segment, Config, uint32, error) {
	c := l.Config()
	h, err := l.ensureLoaded()
	if err != nil {
		return nil, c, 0, err
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.segs[h.segmentsBelow(l.start.Load()):], c, l.truncationGeneration, nil
}

// TruncationGeneration returns a counter that each truncation increments. While it stays the same, no offset is reassigned to another
// record.
func (l *Log) TruncationGeneration() uint32 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.truncationGeneration
}

// truncatedSince reports whether the log was truncated since TruncationGeneration returned generation.
func (l *Log) truncatedSince(generation uint32) bool { return l.TruncationGeneration() != generation }

// countCleanable returns how many of the first segments may be compacted: those that end at or below limit, and are older than
// min.compaction.lag.ms. The active segment is never among them.
func (l *Log) countCleanable(segs []*segment.Segment, c *Config, limit int64, now time.Time) (n int, err error) {
	for ; n+1 < len(segs) && segs[n+1].Base <= limit; n++ {
		if c.MinCompactionLagMs <= 0 {
			continue
		}
		times, err := l.timesOf(segs[n])
		if err != nil {
			return n, ioError(err)
		}
		if times.largest > now.UnixMilli()-c.MinCompactionLagMs {
			return n, nil
		}
	}
	return n, nil
}

// Roll seals the active segment, so that it can be compacted.
func (l *Log) Roll(now time.Time) error {
	return l.handles.RetryOnFDLimit(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		h, err := l.writable()
		if err != nil || h.active().Size() == 0 {
			return err
		}
		return l.roll(h, now)
	})
}

// Clean runs one compaction pass. The log can be used meanwhile. An ErrDamaged names the records that cannot be read. After any error
// the segments that were already replaced stay replaced, and FirstDirty is unchanged.
func (l *Log) Clean(ctx context.Context, o CleanOptions) (CleanResult, error) {
	l.activeScans.Add(1)
	defer l.activeScans.Add(-1)
	done := CleanResult{FirstDirty: l.CompactedBelow(o.FirstDirty)}
	// Only segments below the recovery point are replaced: they are durable with their indexes and the producer state. So advance it.
	if _, err := l.PrepareCheckpoint(); err != nil {
		return done, err
	}
	version, start, end := l.version(), l.start.Load(), l.end.Load()
	segs, config, generation, err := l.segmentsToClean()
	if err != nil {
		return done, err
	}
	if gaps := l.deletedSegments(); len(gaps) > 0 { // merging the segments around a deleted one would hide the loss
		return done, gaps[0]
	}
	n, err := l.countCleanable(segs, &config, min(o.Limit, l.recoveryPoint.Load()), o.Now)
	done.Bound = max(segs[n].Base, done.FirstDirty)
	if err != nil || done.Bound == done.FirstDirty {
		return done, err
	}
	p := &cleanerPass{log: l, ctx: ctx, CleanOptions: o, config: config, truncationGeneration: generation, segs: segs[:n], firstUncleanable: segs[n].Base, result: &done}
	p.allSegments, p.end, p.version = segs, end, version
	defer p.close()
	if err := p.run(); err != nil {
		err = ioError(fmt.Errorf("compact %s: %w", l.tp, err))
		l.mu.Lock() // wait for a running truncation, which removes files before it increments the generation
		defer l.mu.Unlock()
		if errors.Is(err, ErrDamaged) && l.truncatedSince(generation) || isMissing(err) && l.start.Load() != start {
			return done, ErrSegmentsChanged
		}
		return done, err
	}
	if err := p.finish(); err != nil {
		return done, err
	}
	done.FirstDirty, done.KeysUsed = p.keysCollectedTo, p.keys.utilization()
	return done, nil
}

// cleanerPass is the state of one compaction pass over a log.
type cleanerPass struct {
	CleanOptions
	log    *Log
	ctx    context.Context
	config Config
	// truncationGeneration is the log's truncation generation when the pass began. Comparing the segments would not reveal a truncation: a
	// segment that was truncated and appended to is the same object with other records.
	truncationGeneration uint32
	segs                 []*segment.Segment // the segments that may be compacted
	firstUncleanable     int64              // the offset at which segs end
	keys                 *KeyMap
	// keysCollectedTo is the offset up to which the KeyMap has every key of the dirty part. All records from that offset on are retained.
	keysCollectedTo int64
	// undecidedTxns has the transactions that are open at keysCollectedTo, by producer id. txnsDecidedTo is the offset after the last
	// of their markers, or keysCollectedTo if there are none.
	undecidedTxns map[int64]openTxn
	txnsDecidedTo int64
	// allSegments has the segments that may be compacted (segs) followed by the newer ones, up to the log end offset in the field end. The
	// pass lists the aborted transactions, audits the transaction indexes and rewrites segments from this one list, so that no index
	// entry escapes the audit when the log start offset moves.
	allSegments []*segment.Segment
	end         int64
	version     logVersion
	// aborts are the aborted transactions that begin below firstUncleanable, by first offset.
	aborts []AbortedTxn
	// sawAbort is true if an abort marker lies between the first dirty offset and txnsDecidedTo.
	sawAbort bool
	// purged is true once a tombstone or a marker was dropped.
	purged    bool
	producers map[int64]lastBatch
	txns      cleanTxns
	result    *CleanResult

	decompressor *record.Decompressor
	builder      record.Builder
	keep         []bool
}

// Compaction has its own pools of codecs, so that no request waits for it. log.cleaner.threads bounds their size.
var (
	decompressors record.Pool
	compressors   = sync.Pool{New: func() any { return record.NewCompressor() }}
)

func (p *cleanerPass) close() {
	if p.decompressor != nil {
		decompressors.Put(p.decompressor)
	}
}

func (p *cleanerPass) run() error {
	p.decompressor = decompressors.Get()
	if p.BufferBytes <= 0 {
		p.BufferBytes = segment.BatchWindow
	}
	from, maxKeys := p.result.FirstDirty, p.firstUncleanable-p.result.FirstDirty
	if p.Keys != nil {
		p.keys = p.Keys(maxKeys)
	} else {
		p.keys = NewKeyMap(math.MaxInt64, 1, maxKeys)
	}
	p.keys.reset(from)
	if err := p.listAborts(); err != nil {
		return err
	}
	if err := p.readKeys(from); err != nil {
		return err
	}
	err := p.findMarkers()
	if err != nil {
		return err
	}
	if err := p.verifyAborts(); err != nil {
		return err
	}
	// The pass removes values because later transactions have committed. A power loss must not lose their markers, so fsync those
	// first.
	if p.txnsDecidedTo > p.log.Flushed() {
		if err := p.log.syncFiles(); err != nil {
			return err
		}
	}
	if p.producers, err = p.log.lastBatches(); err != nil {
		return err
	}
	p.txns = newCleanTxns(p.aborts)
	for rest := p.segs; len(rest) > 0 && rest[0].Base < p.keysCollectedTo; {
		n, err := p.groupLength(rest)
		if err != nil {
			return err
		}
		end := p.firstUncleanable
		if n < len(rest) {
			end = rest[n].Base
		}
		if err := p.cleanGroup(rest[:n], end); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// finish records how far the log is compacted, before the caller saves that offset: a record of the segments with a lower one would be
// void.
func (p *cleanerPass) finish() error {
	l := p.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncatedSince(p.truncationGeneration) { // the records that were appended after the truncation are not compacted
		return ErrSegmentsChanged
	}
	if l.hot == nil || p.keysCollectedTo <= l.compactedBelow.Load() {
		return nil
	}
	l.compactedBelow.Store(p.keysCollectedTo)
	return l.saveSegmentRecord(l.hot)
}

// eachBatch calls do for the batches of a segment, beginning at the given offset. It fails at an unknown range, because a
// damaged batch must neither be dropped nor be rewritten with a valid CRC.
func (p *cleanerPass) eachBatch(seg *segment.Segment, from int64, do func(b *segment.Batch, bytes []byte) (more bool, err error)) error {
	f, err := seg.Log.Acquire()
	if err != nil {
		return err
	}
	defer seg.Log.Release()
	batches, err := seg.Batches(f, segment.Walk{From: from, Window: p.BufferBytes})
	if err != nil {
		return err
	}
	defer batches.Close()
	for {
		b, err := batches.Next()
		var bytes []byte
		if err == nil {
			bytes, err = batches.Bytes()
		}
		switch u, unknown := errors.AsType[*segment.UnknownRange](err); {
		case err == io.EOF:
			return nil
		case unknown:
			return p.log.damageOf(u)
		case errors.Is(err, segment.ErrIndexCorrupt):
			return err
		case err != nil:
			return &Damage{Partition: p.log.tp, From: max(from, seg.Base), To: -1, File: seg.Log.Path(), Cause: err}
		}
		if err := p.throttle(b.Length); err != nil {
			return err
		}
		p.result.Read += int64(b.Length)
		if p.Progress != nil {
			p.Progress(int64(b.Length))
		}
		if more, err := do(b, bytes); err != nil || !more {
			return err
		}
	}
}

// throttle waits until the limiter allows that many more bytes of I/O. It fails if the pass was canceled.
func (p *cleanerPass) throttle(bytes int) error {
	if p.Limiter != nil {
		return p.Limiter.Wait(p.ctx, bytes)
	}
	return p.ctx.Err()
}

// readKeys puts the keys of the dirty part into the KeyMap, beginning at the given offset, until the map is full. It sets
// p.keysCollectedTo to the offset that it has reached, and p.undecidedTxns to the transactions that are open there.
func (p *cleanerPass) readKeys(from int64) error {
	txns := newCleanTxns(p.aborts)
	full := false
	for i, seg := range p.segs {
		end := nextBase(p.segs, i, p.firstUncleanable)
		if end <= from {
			continue
		}
		err := p.log.withIndexRebuild(func() error {
			return p.eachBatch(seg, from, func(b *segment.Batch, bytes []byte) (bool, error) {
				if b.LastOffset() < from {
					return true, nil
				}
				var m txnMarker
				if b.Control() {
					m = p.noteMarker(b, bytes)
				}
				if discard := txns.batch(b, m); discard || b.Control() {
					return true, nil
				}
				err := p.records(b, bytes, func(r *record.Record) bool {
					if r.Offset >= from && r.Key != nil && !p.keys.put(r.Key, r.Offset) {
						p.keysCollectedTo, full = r.Offset, true
					}
					return !full
				})
				return !full, err
			})
		})
		p.undecidedTxns = txns.open
		if full || err != nil {
			return err
		}
		p.keysCollectedTo = end
	}
	return nil
}

// findMarkers reads on from p.keysCollectedTo, the offset up to which the keys were collected, until the transactions that are open
// there have ended. It sets p.txnsDecidedTo to the offset after the last of their markers.
func (p *cleanerPass) findMarkers() error {
	p.txnsDecidedTo = p.keysCollectedTo
	segs, end := p.allSegments, p.end
	var err error
	for i := find(segs, p.keysCollectedTo); err == nil && i < len(segs) && len(p.undecidedTxns) > 0; i++ {
		err = batchScan{from: p.keysCollectedTo, to: end}.each(segs[i], func(b *segment.Batch, bytes func() ([]byte, error)) error {
			p.txnsDecidedTo = b.NextOffset()
			if b.Control() {
				raw, err := bytes()
				if err != nil {
					return err
				}
				p.noteMarker(b, raw)
				delete(p.undecidedTxns, b.ProducerID)
			}
			if len(p.undecidedTxns) == 0 {
				return io.EOF
			}
			return nil
		})
	}
	switch {
	case p.log.truncatedSince(p.truncationGeneration):
		return ErrSegmentsChanged
	case err == io.EOF:
		return nil
	}
	return err
}

// noteMarker returns the transaction marker in a control batch, and sets sawAbort if it is an abort marker.
func (p *cleanerPass) noteMarker(b *segment.Batch, bytes []byte) txnMarker {
	m := markerOf(bytes, &b.Header)
	p.sawAbort = p.sawAbort || m.found && !m.commit
	return m
}

// withIndexRebuild runs f. If f fails on a corrupt index that can be rebuilt, it rebuilds the index and retries, at most three times.
func (l *Log) withIndexRebuild(f func() error) error {
	for attempt := 0; ; attempt++ {
		if err := f(); attempt == 3 || !l.rebuildCorruptIndex(err) {
			return err
		}
	}
}

// records calls do for each record of a batch or of a legacy message, until do returns false.
func (p *cleanerPass) records(b *segment.Batch, bytes []byte, do func(*record.Record) (more bool)) error {
	all := record.Batch(bytes).Records(p.decompressor)
	if b.Magic < 2 {
		all = record.Message(bytes).Records(p.decompressor)
	}
	for r, err := range all {
		if err != nil {
			return &Damage{Partition: p.log.tp, From: b.BaseOffset, To: b.LastOffset() + 1, Position: b.Position, Cause: err}
		}
		if !do(&r) {
			return nil
		}
	}
	return nil
}

// groupLength returns how many of the first segments can be merged into one, within segment.bytes, segment.index.bytes and the offset
// range of an index.
func (p *cleanerPass) groupLength(segs []*segment.Segment) (n int, err error) {
	size, entries := int64(0), 0
	for ; n < len(segs); n++ {
		count, err := segs[n].Offsets.Count()
		if err != nil {
			return n, err
		}
		end := p.firstUncleanable
		if n+1 < len(segs) {
			end = segs[n+1].Base
		}
		size, entries = size+segs[n].Size(), entries+count
		if n > 0 && (size > p.config.SegmentBytes || entries*8 > p.config.SegmentIndexBytes ||
			end-segs[0].Base > segment.MaxRelativeOffset || segs[n].Base >= p.keysCollectedTo) {
			break
		}
	}
	return n, nil
}

// lastBatch has the last offset of a producer's last data batch, and the producer's epoch. offset is -1 if the producer has written
// only markers in that epoch.
type lastBatch struct {
	offset int64
	epoch  int16
}

// lastBatches returns, for each known producer, the last batch, which compaction must keep.
func (l *Log) lastBatches() (map[int64]lastBatch, error) {
	entries, err := l.producerEntries()
	all := make(map[int64]lastBatch, len(entries))
	for _, e := range entries {
		all[e.ProducerID] = lastBatch{e.LastOffset, e.Epoch}
	}
	return all, err
}
