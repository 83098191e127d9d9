package commitlog

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// epochCache remembers at which offset each leader epoch began. Invariant: epochs and offsets both ascend strictly.
// Entries are changed under Log.mu and Log.viewMu and read under either; the others belong to Log.viewMu.
type epochCache struct {
	entries []EpochEntry
	// past are the epochs of the records below the log's start. After an unclean election, only they tell which segments in object storage
	// lead up to this log. The file has them before the entries, as that of a tiered log of Apache Kafka does.
	past []EpochEntry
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

// unsaved is where the first epoch began that the file does not have.
func (e *epochCache) unsaved() int64 {
	for _, entry := range e.entries {
		if entry.Epoch > e.saved {
			return entry.Start
		}
	}
	return math.MaxInt64
}

// assign notes that an epoch begins at an offset. Entries that contradict it go: they were of a leader whose
// records did not last.
func (e *epochCache) assign(epoch int32, start int64) bool {
	n := len(e.entries)
	if n > 0 && e.entries[n-1].Epoch == epoch && e.entries[n-1].Start <= start {
		return false
	}
	for n > 0 && (e.entries[n-1].Epoch >= epoch || e.entries[n-1].Start >= start) {
		n--
	}
	if n < len(e.entries) {
		e.entries = e.entries[:n:n] // readers may hold the entries that go
	}
	e.entries = append(e.entries, EpochEntry{epoch, start})
	e.changed = true
	return true
}

// assignInGap takes those entries of a file that begin in a gap before a batch of an epoch. Compaction has removed their first records.
// Without them the epoch before would seem to last longer, and a follower that diverged there would keep its records.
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

// endOf answers OffsetForLeaderEpoch: the largest epoch not above the one asked for, and where it ended; -1 and -1
// when that is not known.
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
		return -1, -1 // an epoch we have not heard of
	case i == 0:
		return epoch, e.entries[0].Start // older than all we know
	}
	return e.entries[i-1].Epoch, e.entries[i].Start
}

// epochAt returns the epoch of the record at an offset, -1 when it is older than all that the entries know.
func epochAt(entries []EpochEntry, offset int64) int32 {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].Start > offset })
	if i == 0 {
		return -1
	}
	return entries[i-1].Epoch
}

// truncateEnd forgets epochs that began at or behind the end of the log.
func (e *epochCache) truncateEnd(end int64) {
	n := len(e.entries)
	for n > 0 && e.entries[n-1].Start >= end {
		n--
	}
	if n < len(e.entries) {
		e.entries, e.changed = e.entries[:n:n], true
	}
	if n == 0 { // no epoch is left by which a leader could see that the past is of another branch
		e.forgetPast()
	}
}

// maxPastEpochs bounds the epoch file of a tiered log.
const maxPastEpochs = 1000

// truncateStart moves what began before the log's start to the past; the epoch that the start lies in begins there now.
func (e *epochCache) truncateStart(start int64) {
	i := sort.Search(len(e.entries), func(i int) bool { return e.entries[i].Start > start })
	if i == 0 || i == 1 && e.entries[0].Start == start {
		return
	}
	past := slices.DeleteFunc(e.history(), func(entry EpochEntry) bool { return entry.Start >= start })
	e.past = past[max(0, len(past)-maxPastEpochs):]
	e.entries = append([]EpochEntry{{e.entries[i-1].Epoch, start}}, e.entries[i:]...)
}

func (e *epochCache) forgetPast() {
	if len(e.past) > 0 {
		e.past, e.changed = nil, true
	}
}

// history returns the past and the entries as one new list.
func (e *epochCache) history() []EpochEntry {
	all := slices.Clone(e.past)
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

// moveStart moves the log's start up. mu and view are held.
func (l *Log) moveStart(h *hotState, start int64, c *Config) {
	l.start.Store(start)
	h.epochs.truncateStart(start)
	if !c.Tiered {
		h.epochs.forgetPast()
	}
}

// DropUntieredPast follows Open once the topic's settings are known. A log that is not tiered keeps no past, but an epoch file that was
// behind its start has given it one.
func (l *Log) DropUntieredPast() {
	tiered := l.Config().Tiered
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	switch {
	case tiered:
	case l.hot == nil:
		l.dropPastOnWake = true
	default:
		l.hot.epochs.forgetPast()
	}
}

// History returns where the leader epochs began. That of a tiered log reaches below its start, as far as this replica had the records.
func (l *Log) History() ([]EpochEntry, error) {
	h, err := l.wakeWithRetry()
	if err != nil {
		return nil, ioError(err)
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.epochs.history(), nil
}

// epochsByVote returns the epochs that the batches from one offset to another have, and whether the epoch file is wrong. The
// file has no checksum, and the epoch of a batch lies outside of its CRC, so that either can have changed on the disk. Where
// one batch contradicts the file, the batch is as likely to be damaged; where several do, and all batches are in order, it is
// the file.
func epochsByVote(segs []*segment.Segment, file []EpochEntry, from, to int64) (right []EpochEntry, outvoted bool) {
	var found epochCache
	against := 0
	for _, seg := range segs {
		if seg.Base >= to {
			break
		}
		err := eachHeaderIn(seg, max(from, seg.Base), to, func(b *segment.Batch, _ func() ([]byte, error)) error {
			if b.Magic < 2 { // it has none
				return nil
			}
			if b.LeaderEpoch < found.latest() {
				return errEpochGoesBack
			}
			at := epochAt(file, max(b.BaseOffset, from))
			if at != b.LeaderEpoch {
				against++
			}
			if at != epochAt(file, b.LastOffset()) { // none begins inside a batch, whatever has changed in that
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

// epochVote returns the vote of a chain that reads this log: epochsByVote, which also corrects the log's epochs where they are wrong.
func (l *Log) epochVote(h *hotState, generation uint32, segs []*segment.Segment, known []EpochEntry, start, flushed int64) func() ([]EpochEntry, bool) {
	return func() ([]EpochEntry, bool) {
		right, outvoted := epochsByVote(segs, known, start, flushed)
		if outvoted {
			l.correctEpochs(h, generation, right, flushed)
		}
		return right, outvoted
	}
}

// correctEpochs replaces the epochs below an offset by those of the batches, after the epoch file was found to be wrong. They are
// saved with the next flush.
func (l *Log) correctEpochs(h *hotState, generation uint32, right []EpochEntry, below int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.hot != h || l.generation != generation {
		return
	}
	all := epochCache{entries: right, saved: -1}
	for _, e := range h.epochs.entries {
		if e.Start >= below && e.Epoch > all.latest() {
			all.assign(e.Epoch, e.Start)
		}
	}
	all.truncateStart(l.start.Load())
	all.forgetPast()
	all.changed = true
	h.epochs = all
	l.logger.Warn("the leader epoch checkpoint does not match the log; rebuilding it", "partition", l.tp, "dir", l.dir)
}
