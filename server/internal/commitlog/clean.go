package commitlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Compaction keeps the last record of each key. A log has a clean part, in which no key occurs twice, and a dirty one
// behind it:
//
//	start ............ first dirty ............ bound ............ end
//	  |   clean            |   dirty              |   not yet        |
//
// The bound is the start of the first segment that is active, has records at or above the limit (the last stable offset), or has
// records younger than min.compaction.lag.ms. A pass (Clean) reads as much of the dirty part into a KeyMap as fits. It then rewrites
// every segment up to there without the records that a later one with the same key replaces.
//
// What stays is as Apache Kafka leaves it: offsets do not change; aborted data goes; a tombstone goes when the delete
// horizon has passed that the first pass wrote into its batch (KIP-534), and so does the marker of a transaction of which
// nothing is left; the last batch of a producer keeps its header, which has its last sequence. Old message formats become
// batches.

// CleanOptions say what a pass may do.
type CleanOptions struct {
	// FirstDirty is where the dirty part begins: what the last pass returned.
	FirstDirty int64
	// Limit is an offset below which everything is committed and every transaction is decided.
	Limit int64
	Now   time.Time
	// Keys makes a map for up to maxKeys keys. May be nil.
	Keys func(maxKeys int64) *KeyMap
	// BufferBytes is how much is read, and written, at a time.
	BufferBytes int
	// Limiter bounds how fast it reads and writes. May be nil.
	Limiter Limiter
	// CheckSpace checks for disk space before that many bytes are written. May be nil.
	CheckSpace func(bytes int64) error
	// PrepareRewrite is called before segments are replaced: from then until release nothing may be written into the log's files by
	// their names after a crash. May be nil.
	PrepareRewrite func() (release func(), err error)
	// MayPurge reports whether the tombstones or the marker of a batch may go, given its last offset and its delete horizon, which has
	// passed. nil means that all may.
	MayPurge func(lastOffset, horizon int64) bool
	// BeforeReplace is called before segments are replaced. May be nil.
	BeforeReplace func(Removals) error
	// Progress hears how many bytes were gone through. May be nil.
	Progress func(bytes int64)
}

// Removals is what segments are about to lose.
type Removals struct {
	// Covered bounds the records in whose favour others go.
	Covered int64
	// Decided is Covered, or more if a transaction is open there: it also bounds the markers on which the loss depends.
	Decided int64
	// Purged says that a tombstone or a marker has gone with its horizon in this pass.
	Purged bool
}

// CleanResult is what a pass did.
type CleanResult struct {
	FirstDirty    int64 // where the dirty part begins now
	Bound         int64 // how far passes can get for now
	Read, Written int64 // bytes
	Before, After int64 // size of the segments that were replaced, and of what replaced them
	Dropped       int64 // records
	KeysUsed      float64
}

// Cleanable is how much of a log there is to compact.
type Cleanable struct {
	FirstDirty, Bound int64
	Clean, Dirty      int64 // bytes of whole segments; Dirty ends at the bound
	Rest              int64 // bytes behind the bound
	// Since is the timestamp of the first record that is not compacted; -1 without such a record.
	Since int64
}

// Ratio is how much of what could be compacted is dirty.
func (c *Cleanable) Ratio() float64 {
	if c.Dirty == 0 {
		return 0
	}
	return float64(c.Dirty) / float64(c.Clean+c.Dirty)
}

// ErrReplaced says that the segments which a pass has read are no longer those of the log. The next pass starts over.
var ErrReplaced = errors.New("the log's segments have changed meanwhile")

// Cleanable measures what there is to compact.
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

// CompactedBelow is where the dirty part begins if it was said to begin at an offset: one outside of the log is of another time.
func (l *Log) CompactedBelow(known int64) int64 {
	if start := l.start.Load(); known < start || known > l.end.Load() {
		return start
	}
	return known
}

// segmentsToClean returns the segments that are not wholly below the log's start, the configuration, and the generation that the
// segments are of.
func (l *Log) segmentsToClean() ([]*segment.Segment, Config, uint32, error) {
	c := l.Config()
	h, err := l.wake()
	if err != nil {
		return nil, c, 0, err
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.segs[h.segmentsBelow(l.start.Load()):], c, l.generation, nil
}

// TruncationGeneration counts truncations: while it stays the same, every record of the log is where it was.
func (l *Log) TruncationGeneration() uint32 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.generation
}

// truncatedSince reports whether the log was truncated since a generation.
func (l *Log) truncatedSince(generation uint32) bool { return l.TruncationGeneration() != generation }

// countCleanable counts the segments that may be compacted: the last one never is.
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

// Clean makes one pass. The log can be used meanwhile. An ErrDamaged names what cannot be read. After any error the segments that were
// already replaced stay replaced, and FirstDirty is unchanged.
func (l *Log) Clean(ctx context.Context, o CleanOptions) (CleanResult, error) {
	l.activeScans.Add(1)
	defer l.activeScans.Add(-1)
	done := CleanResult{FirstDirty: l.CompactedBelow(o.FirstDirty)}
	// What is replaced must be on the disk with its indexes, and the producers behind it.
	if _, err := l.PrepareCheckpoint(); err != nil {
		return done, err
	}
	version, start, end := l.version(), l.start.Load(), l.end.Load()
	segs, config, generation, err := l.segmentsToClean()
	if err != nil {
		return done, err
	}
	if gaps := l.deletedSegments(); len(gaps) > 0 { // merging the segments around one would hide the loss
		return done, gaps[0]
	}
	n, err := l.countCleanable(segs, &config, min(o.Limit, l.recovery.Load()), o.Now)
	done.Bound = max(segs[n].Base, done.FirstDirty)
	if err != nil || done.Bound == done.FirstDirty {
		return done, err
	}
	p := &cleanerPass{log: l, ctx: ctx, CleanOptions: o, config: config, generation: generation, segs: segs[:n], bound: segs[n].Base, result: &done}
	p.all, p.end, p.version = segs, end, version
	defer p.close()
	if err := p.run(); err != nil {
		err = ioError(fmt.Errorf("compact %s: %w", l.tp, err))
		l.mu.Lock() // a truncation removes files before it counts
		defer l.mu.Unlock()
		if errors.Is(err, ErrDamaged) && l.truncatedSince(generation) || isMissing(err) && l.start.Load() != start {
			return done, ErrReplaced
		}
		return done, err
	}
	if l.truncatedSince(generation) { // what has come in the place of what was cut is not compacted
		return done, ErrReplaced
	}
	done.FirstDirty, done.KeysUsed = p.covered, p.keys.utilization()
	return done, nil
}

// cleanerPass is one pass over a log.
type cleanerPass struct {
	CleanOptions
	log    *Log
	ctx    context.Context
	config Config
	// generation is the log's when the pass began: a segment that was cut and appended to since is the same one with other
	// records.
	generation uint32
	segs       []*segment.Segment // that may be compacted
	bound      int64              // where they end
	keys       *KeyMap
	// covered is the offset up to which the map has every key of the dirty part: a record from there on stays.
	covered int64
	// openAtCovered are the transactions that are open at covered, and decided bounds their markers.
	openAtCovered map[int64]openTxn
	decided       int64
	// all is segs and those behind them, up to end. The pass lists, audits and rewrites by this one view, so that no entry of an
	// index escapes the audit when the log's start moves.
	all     []*segment.Segment
	end     int64
	version logVersion
	// aborts are the aborted transactions that begin below bound, by first offset.
	aborts []AbortedTxn
	// sawAbort is true if an abort marker lies between the first dirty offset and decided.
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

// Passes have their own codecs, so that no request waits for compaction. log.cleaner.threads bounds them.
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
	from, maxKeys := p.result.FirstDirty, p.bound-p.result.FirstDirty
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
	if p.decided > p.log.Flushed() { // a power loss must not drop a marker for whose transaction other values go
		if err := p.log.syncFiles(); err != nil {
			return err
		}
	}
	if p.producers, err = p.log.lastBatches(); err != nil {
		return err
	}
	p.txns = newCleanTxns(p.aborts)
	for rest := p.segs; len(rest) > 0 && rest[0].Base < p.covered; {
		n, err := p.groupLength(rest)
		if err != nil {
			return err
		}
		end := p.bound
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

// eachBatch iterates over the batches of a segment and checks their bytes: a damaged batch must not be rewritten with a valid CRC.
func (p *cleanerPass) eachBatch(seg *segment.Segment, from int64, do func(b *segment.Batch, bytes []byte) (more bool, err error)) error {
	f, err := seg.Log.Acquire()
	if err != nil {
		return err
	}
	defer seg.Log.Release()
	at := segment.OffsetEntry{Offset: seg.Base}
	if from > seg.Base {
		if at, err = seg.Offsets.Lookup(from); err != nil {
			return err
		}
	}
	sc := seg.Scan(f, at, seg.Size(), p.BufferBytes)
	defer sc.Close()
	for {
		b, err := sc.Next()
		if err == io.EOF {
			return nil
		}
		var bytes []byte
		if err == nil {
			if err := p.throttle(b.Length); err != nil {
				return err
			}
			p.result.Read += int64(b.Length)
			bytes, err = sc.Bytes()
		}
		if err == nil {
			err = segment.CheckCRC(bytes)
		}
		if errors.Is(err, segment.ErrIndexCorrupt) {
			return err
		}
		if err != nil {
			return &Damage{Partition: p.log.tp, From: b.BaseOffset, To: -1, File: seg.Log.Path(), Position: b.Position, Cause: err}
		}
		if p.Progress != nil {
			p.Progress(int64(b.Length))
		}
		if more, err := do(&b, bytes); err != nil || !more {
			return err
		}
	}
}

// throttle keeps to the rate.
func (p *cleanerPass) throttle(bytes int) error {
	if p.Limiter != nil {
		return p.Limiter.Wait(p.ctx, bytes)
	}
	return p.ctx.Err()
}

// readKeys notes the keys of the dirty part, from an offset on, as far as there is room for them.
func (p *cleanerPass) readKeys(from int64) error {
	txns := newCleanTxns(p.aborts)
	full := false
	for i, seg := range p.segs {
		end := nextBase(p.segs, i, p.bound)
		if end <= from {
			continue
		}
		err := p.log.withIndexRebuild(func() error {
			return p.eachBatch(seg, from, func(b *segment.Batch, bytes []byte) (bool, error) {
				if b.LastOffset() < from {
					return true, nil
				}
				var m endMarker
				if b.Control() {
					m = p.noteMarker(b, bytes)
				}
				if discard := txns.batch(b, m); discard || b.Control() {
					return true, nil
				}
				err := p.records(b, bytes, func(r *record.Record) bool {
					if r.Offset >= from && r.Key != nil && !p.keys.put(r.Key, r.Offset) {
						p.covered, full = r.Offset, true
					}
					return !full
				})
				return !full, err
			})
		})
		p.openAtCovered = txns.open
		if full || err != nil {
			return err
		}
		p.covered = end
	}
	return nil
}

// findMarkers reads on from covered until the transactions that are open there have ended.
func (p *cleanerPass) findMarkers() error {
	p.decided = p.covered
	segs, end := p.all, p.end
	var err error
	for i := find(segs, p.covered); err == nil && i < len(segs) && len(p.openAtCovered) > 0; i++ {
		err = eachHeaderIn(segs[i], p.covered, end, func(b *segment.Batch, bytes func() ([]byte, error)) error {
			p.decided = b.NextOffset()
			if b.Control() {
				raw, err := bytes()
				if err != nil {
					return err
				}
				p.noteMarker(b, raw)
				delete(p.openAtCovered, b.ProducerID)
			}
			if len(p.openAtCovered) == 0 {
				return io.EOF
			}
			return nil
		})
	}
	switch {
	case p.log.truncatedSince(p.generation):
		return ErrReplaced
	case err == io.EOF:
		return nil
	}
	return err
}

// noteMarker returns the marker of a control batch, and keeps sawAbort.
func (p *cleanerPass) noteMarker(b *segment.Batch, bytes []byte) endMarker {
	m := markerOf(bytes, &b.Header)
	p.sawAbort = p.sawAbort || m.found && !m.commit
	return m
}

// withIndexRebuild runs f, and runs it again if an index was corrupt and could be rebuilt.
func (l *Log) withIndexRebuild(f func() error) error {
	for attempt := 0; ; attempt++ {
		if err := f(); attempt == 3 || !l.rebuildCorruptIndex(err) {
			return err
		}
	}
}

// records goes over the records of a batch, or of an old message.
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

// groupLength counts the segments from the first on that can become one.
func (p *cleanerPass) groupLength(segs []*segment.Segment) (n int, err error) {
	size, entries := int64(0), 0
	for ; n < len(segs); n++ {
		count, err := segs[n].Offsets.Count()
		if err != nil {
			return n, err
		}
		end := p.bound
		if n+1 < len(segs) {
			end = segs[n+1].Base
		}
		size, entries = size+segs[n].Size(), entries+count
		if n > 0 && (size > p.config.SegmentBytes || entries*8 > p.config.SegmentIndexBytes ||
			end-segs[0].Base > segment.MaxSpan || segs[n].Base >= p.covered) {
			break
		}
	}
	return n, nil
}

// lastBatch is where the last data of a producer lies; offset is -1 when its last batch is a marker.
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
