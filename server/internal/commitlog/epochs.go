package commitlog

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// epochCache has the start offset of each leader epoch, like Kafka's LeaderEpochFileCache. It is saved in the epoch file,
// leader-epoch-checkpoint. Invariant: epochs and offsets both ascend strictly. entries is changed under both Log.mu and Log.viewMu,
// and may be read under either. Log.viewMu guards the other fields.
type epochCache struct {
	entries []EpochEntry
	// belowStart has the epochs of the records below the log start offset, for a tiered log. After an unclean election, only they tell
	// which segments in object storage belong to this log's history. The file lists them before entries, as Apache Kafka's does for a
	// tiered log.
	belowStart []EpochEntry
	// changed says that the file is out of date; saved is the latest epoch in the file.
	changed bool
	saved   int32
	// saving says that the file is being written. Until that is done the file may lack entries, although changed is already false.
	saving bool
}

// latest returns the last epoch, -1 without entries.
func (e *epochCache) latest() int32 {
	if n := len(e.entries); n > 0 {
		return e.entries[n-1].Epoch
	}
	return -1
}

// unsaved returns the start offset of the first epoch that is not in the file yet, or math.MaxInt64 if there is none.
func (e *epochCache) unsaved() int64 {
	for _, entry := range e.entries {
		if entry.Epoch > e.saved {
			return entry.Start
		}
	}
	return math.MaxInt64
}

// assign records that an epoch begins at the offset start, and reports whether that changed anything. It removes the entries that
// conflict with the new one: they belong to a leader whose records did not survive.
func (e *epochCache) assign(epoch int32, start int64) bool {
	n := len(e.entries)
	if n > 0 && e.entries[n-1].Epoch == epoch && e.entries[n-1].Start <= start {
		return false
	}
	for n > 0 && (e.entries[n-1].Epoch >= epoch || e.entries[n-1].Start >= start) {
		n--
	}
	if n < len(e.entries) {
		e.entries = e.entries[:n:n] // force a copy, since readers may still use the removed entries
	}
	e.entries = append(e.entries, EpochEntry{epoch, start})
	e.changed = true
	return true
}

// assignInGap adds those entries of the epoch file that begin in the gap [from, to) before a batch with the given epoch. Compaction
// has removed their first records, so the batches do not show them. Without them the preceding epoch would seem to last longer, and a
// follower that diverged there would keep its records.
func (e *epochCache) assignInGap(file []EpochEntry, from, to int64, epoch int32) {
	for _, entry := range file[sort.Search(len(file), func(i int) bool { return file[i].Start >= from }):] {
		if entry.Start >= to {
			return
		}
		if entry.Epoch > e.latest() && entry.Epoch <= epoch {
			e.assign(entry.Epoch, entry.Start)
		}
	}
}

// endOf computes the response to OffsetForLeaderEpoch: the largest known epoch that is not above the requested one, and its end
// offset. It returns -1 and -1 if that is not known.
func (e *epochCache) endOf(epoch int32, logEnd int64) (int32, int64) {
	if epoch == -1 {
		return -1, -1
	}
	if e.latest() == epoch {
		return epoch, logEnd
	}
	i := sort.Search(len(e.entries), func(i int) bool { return e.entries[i].Epoch > epoch })
	switch {
	case i == len(e.entries):
		return -1, -1 // the epoch is newer than all known ones
	case i == 0:
		return epoch, e.entries[0].Start // the epoch is older than all known ones
	}
	return e.entries[i-1].Epoch, e.entries[i].Start
}

// epochAt returns the leader epoch of the record at offset, or -1 if the offset precedes the first entry.
func epochAt(entries []EpochEntry, offset int64) int32 {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].Start > offset })
	if i == 0 {
		return -1
	}
	return entries[i-1].Epoch
}

// truncateEnd removes the epochs that begin at or after end, the new log end offset.
func (e *epochCache) truncateEnd(end int64) {
	n := len(e.entries)
	for n > 0 && e.entries[n-1].Start >= end {
		n--
	}
	if n < len(e.entries) {
		e.entries, e.changed = e.entries[:n:n], true
	}
	if n == 0 { // with no epoch left, a leader could not detect that the epochs below the log start offset diverge from its own
		e.dropBelowStart()
	}
}

// maxPastEpochs bounds the epoch file of a tiered log.
const maxPastEpochs = 1000

// truncateStart moves the entries that begin below start, the new log start offset, to belowStart. The epoch that contains start then
// begins there.
func (e *epochCache) truncateStart(start int64) {
	i := sort.Search(len(e.entries), func(i int) bool { return e.entries[i].Start > start })
	if i == 0 || i == 1 && e.entries[0].Start == start {
		return
	}
	past := slices.DeleteFunc(e.history(), func(entry EpochEntry) bool { return entry.Start >= start })
	e.belowStart = past[max(0, len(past)-maxPastEpochs):]
	e.entries = append([]EpochEntry{{e.entries[i-1].Epoch, start}}, e.entries[i:]...)
}

func (e *epochCache) dropBelowStart() {
	if len(e.belowStart) > 0 {
		e.belowStart, e.changed = nil, true
	}
}

// history returns all known epochs as one new list: those below the log start offset (belowStart), followed by entries.
func (e *epochCache) history() []EpochEntry {
	all := slices.Clone(e.belowStart)
	for _, entry := range e.entries {
		n := len(all)
		for n > 0 && (all[n-1].Epoch > entry.Epoch || all[n-1].Start >= entry.Start) {
			n--
		}
		if all = all[:n]; n == 0 || all[n-1].Epoch < entry.Epoch {
			all = append(all, entry)
		}
	}
	return all
}

// moveStart raises the log start offset. The caller holds mu and viewMu.
func (l *Log) moveStart(h *hotState, start int64, c *Config) {
	l.start.Store(start)
	h.epochs.truncateStart(start)
	if !c.Tiered {
		h.epochs.dropBelowStart()
	}
}

// DropEpochsBelowStartUnlessTiered drops the epochs below the log start offset, unless the log is tiered. The code that has opened the
// log calls it after Open, once the topic's settings are known. A log that is not tiered keeps no such epochs, but Open loads some if the
// epoch file was last written before the log start offset advanced.
func (l *Log) DropEpochsBelowStartUnlessTiered() {
	tiered := l.Config().Tiered
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	switch {
	case tiered:
	case l.hot == nil:
		l.dropTieredEpochsOnLoad = true
	default:
		l.hot.epochs.dropBelowStart()
	}
}

// EpochHistory returns the start offset of each leader epoch. For a tiered log the list reaches below the log start offset, as far as this
// replica once had the records.
func (l *Log) EpochHistory() ([]EpochEntry, error) {
	h, err := l.ensureLoadedWithRetry()
	if err != nil {
		return nil, ioError(err)
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.epochs.history(), nil
}

// compareEpochFileWithBatches decides whether the epoch file or a batch is corrupt when the two disagree. The file has no checksum, and
// the epoch of a batch lies outside of its CRC, so either may have changed on the disk. If only one batch contradicts the file, the batch
// is as likely to be wrong. If several do, and the epochs of all batches are in order, the file is wrong, and fileIsWrong is true.
// batchEpochs has the epochs according to the batches in [from, to).
func compareEpochFileWithBatches(segs []*segment.Segment, file []EpochEntry, from, to int64) (batchEpochs []EpochEntry, fileIsWrong bool) {
	var found epochCache
	against := 0
	for _, seg := range segs {
		if seg.Base >= to {
			break
		}
		err := batchScan{from: from, to: to, offsetsOnly: true}.each(seg, func(b *segment.Batch, _ func() ([]byte, error)) error {
			if b.Magic < 2 { // a legacy message has no leader epoch
				return nil
			}
			if b.LeaderEpoch < found.latest() {
				return errEpochGoesBack
			}
			at := epochAt(file, max(b.BaseOffset, from))
			if at != b.LeaderEpoch {
				against++
			}
			if at != epochAt(file, b.LastOffset()) { // no epoch begins inside a batch, so this alone proves the file wrong
				against += 2
			}
			found.assign(b.LeaderEpoch, b.BaseOffset)
			return nil
		})
		if err != nil {
			return nil, false
		}
	}
	return found.entries, against > 1
}

var errEpochGoesBack = errors.New("the leader epoch of a batch is lower than that of the previous batch")

// epochMismatchResolver returns the function that a batchChain (the check that each batch continues the previous one) calls when the
// leader epoch of a batch contradicts the epoch file, whose entries are in the parameter known. That function compares all flushed
// batches with the file (compareEpochFileWithBatches), and corrects the log's epochs if the file is wrong.
func (l *Log) epochMismatchResolver(h *hotState, generation uint32, segs []*segment.Segment, known []EpochEntry, start, flushed int64) func() ([]EpochEntry, bool) {
	return func() ([]EpochEntry, bool) {
		batchEpochs, fileIsWrong := compareEpochFileWithBatches(segs, known, start, flushed)
		if fileIsWrong {
			l.correctEpochs(h, generation, batchEpochs, flushed)
		}
		return batchEpochs, fileIsWrong
	}
}

// correctEpochs repairs the epoch cache after the epoch file was found to be wrong. The epochs that begin before the offset in the
// parameter below are replaced by batchEpochs, the epochs that the batches have. The next flush saves them. It does nothing if the
// log was truncated or has become cold meanwhile.
func (l *Log) correctEpochs(h *hotState, generation uint32, batchEpochs []EpochEntry, below int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.hot != h || l.truncationGeneration != generation {
		return
	}
	all := epochCache{entries: batchEpochs, saved: -1}
	for _, e := range h.epochs.entries {
		if e.Start >= below && e.Epoch > all.latest() {
			all.assign(e.Epoch, e.Start)
		}
	}
	all.truncateStart(l.start.Load())
	all.dropBelowStart()
	all.changed = true
	h.epochs = all
	l.lastEpoch.Store(all.latest())
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Warn("the leader epoch checkpoint does not match the log; rebuilding it", "partition", l.tp, "dir", l.dir)
}
