package commitlog

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// The output of compaction replaces its input segments in several steps, and a crash may happen between any two. The file names and
// their meaning are Apache Kafka's, so that Kafka can continue where Millrace was stopped:
//
//	1. 0.log.cleaned    the output is being written; the next startup removes it
//	2. 0.log.swap       the output is complete and durable; the next startup finishes the remaining steps
//	3. 0.log.deleted …  the old segments are renamed, durably
//	4. 0.log            the output has its final name
//
// At startup, a .swap file replaces the segments whose offsets its batches cover. So its last batch must reach the end of the last
// old segment. If compaction has removed the records there, the file ends with an empty batch.

// cleanOutput is the new segment into which a group of old segments is compacted.
type cleanOutput struct {
	pass  *cleanerPass
	seg   *segment.Segment
	buf   []byte
	next  int64 // the offset after the last batch that was added
	epoch int32 // the highest leader epoch in the input so far

	unsynced BulkBytes
}

// cleanGroup rewrites a group of segments as one, which replaces them. end is the offset at which the group ends. A single segment
// with nothing to remove is left as it is, and nothing is written.
func (p *cleanerPass) cleanGroup(group []*segment.Segment, end int64) error {
	out := &cleanOutput{pass: p, next: group[0].Base, epoch: record.NoLeaderEpoch}
	p.txns.retainedAborts = p.txns.retainedAborts[:0]
	// reach is the offset that the output must extend to. It is below end only if the next segment is more than segment.MaxRelativeOffset
	// away. The group is then a single segment, which the output replaces because it has the same name.
	reach := group[0].Base + min(end-group[0].Base, segment.MaxRelativeOffset+1)
	written := false
	err := func() error {
		if len(group) > 1 {
			if err := out.create(group); err != nil {
				return err
			}
		}
		var rebuilt []byte
		for _, seg := range group {
			unchanged := int64(0) // the length of the unchanged prefix of a single segment
			err := p.eachBatch(seg, 0, func(b *segment.Batch, bytes []byte) (bool, error) {
				out.epoch = max(out.epoch, b.LeaderEpoch)
				var what batchDecision
				var err error
				if b.Magic == 2 && b.Count == 0 && b.ProducerID < 0 && b.LastOffset()+1 == reach {
					what = batchKept // this empty batch marks how far the segment reaches
				} else if rebuilt, what, err = p.filterBatch(rebuilt[:0], b, bytes); err != nil {
					return false, err
				}
				if out.seg == nil {
					if what == batchKept {
						unchanged = b.End()
						return true, nil
					}
					if err := out.create(group); err != nil {
						return false, err
					}
					if err := out.copy(seg, unchanged); err != nil {
						return false, err
					}
				}
				switch what {
				case batchKept:
					return true, out.add(bytes, b.LastOffset()+1)
				case batchRewritten:
					return true, out.add(rebuilt, b.LastOffset()+1)
				}
				return true, nil
			})
			if err != nil {
				return err
			}
		}
		if written = out.seg != nil; !written {
			return nil
		}
		return out.finish(group, reach)
	}()
	if err != nil && out.seg != nil {
		p.log.discardOutput(out.seg)
	}
	if err != nil || !written {
		return err
	}
	return p.log.replaceSegments(p, group, out.seg, end)
}

func (o *cleanOutput) create(group []*segment.Segment) (err error) {
	size := int64(0)
	for _, seg := range group {
		size += seg.Size()
	}
	if o.pass.CheckSpace != nil {
		if err := o.pass.CheckSpace(size); err != nil {
			return err
		}
	}
	l := o.pass.log
	o.seg, err = segment.CreateCleaned(l.handles, l.Dir(), group[0].Base)
	return err
}

// copy adds the first size bytes of seg to the output, unchanged.
func (o *cleanOutput) copy(seg *segment.Segment, size int64) error {
	f, err := seg.Log.Acquire()
	if err != nil {
		return err
	}
	defer seg.Log.Release()
	batches, err := seg.Batches(f, segment.Walk{From: seg.Base, Window: o.pass.BufferBytes})
	if err != nil {
		return err
	}
	defer batches.Close()
	for position := int64(0); position < size; {
		b, err := batches.Next()
		if err != nil {
			return err
		}
		position = b.End()
		bytes, err := batches.Bytes()
		if err != nil {
			return err
		}
		if err := o.add(bytes, b.LastOffset()+1); err != nil {
			return err
		}
	}
	return nil
}

// add appends batches to the output. next is the offset after the last of them.
func (o *cleanOutput) add(batches []byte, next int64) error {
	if len(o.buf)+len(batches) > o.pass.BufferBytes {
		if err := o.flush(); err != nil {
			return err
		}
	}
	o.next = next
	if len(batches) > o.pass.BufferBytes {
		return o.write(batches)
	}
	o.buf = append(o.buf, batches...)
	return nil
}

func (o *cleanOutput) flush() error {
	err := o.write(o.buf)
	o.buf = o.buf[:0]
	return err
}

func (o *cleanOutput) write(batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	if o.seg.Size()+int64(len(batches)) > math.MaxInt32 {
		return fmt.Errorf("the segment at offset %d would grow beyond 2 GiB", o.seg.Base)
	}
	if err := o.pass.throttle(len(batches)); err != nil {
		return err
	}
	o.pass.result.Written += int64(len(batches))
	if err := o.seg.Append(batches, o.pass.config.IndexIntervalBytes, false, o.pass.Now); err != nil {
		return err
	}
	if o.unsynced.Add(len(batches)) {
		return o.seg.Log.Sync()
	}
	o.seg.Log.WriteBack()
	return nil
}

// finish extends the output to the offset end, writes its transaction index, and makes it durable.
func (o *cleanOutput) finish(group []*segment.Segment, end int64) error {
	if o.next < end {
		epoch, err := o.pass.log.EpochAt(end - 1) // a later epoch may have begun in a gap before the next segment
		if err != nil {
			return err
		}
		if err := o.add(emptyBatch(end-1, max(o.epoch, epoch)), end); err != nil {
			return err
		}
	}
	if err := o.flush(); err != nil {
		return err
	}
	modified := time.Time{}
	for _, seg := range group {
		if t := seg.Modified(); t.After(modified) {
			modified = t
		}
	}
	for _, t := range o.pass.txns.retainedAborts {
		if err := o.seg.Txns.Append(t); err != nil {
			return err
		}
	}
	return o.seg.Finish(modified)
}

// replaceSegments replaces the old segments with the finished output of their compaction. If that fails before the new segment is in
// the log's segment list, its files are removed.
func (l *Log) replaceSegments(p *cleanerPass, old []*segment.Segment, output *segment.Segment, end int64) error {
	giveUp := func(err error) error {
		l.discardOutput(output)
		l.viewMu.Lock()
		if l.hot != nil {
			l.hot.dirSeq++ // if the fsync below fails, the next flush repeats it
		}
		l.viewMu.Unlock()
		return errors.Join(err, l.syncDirIfChanged())
	}
	if p.BeforeReplace != nil {
		if err := p.BeforeReplace(Removals{KeysCollectedTo: p.keysCollectedTo, TxnsDecidedTo: p.txnsDecidedTo, Purged: p.purged}); err != nil {
			return giveUp(err)
		}
	}
	if p.PrepareRewrite != nil {
		release, err := p.PrepareRewrite()
		if err != nil {
			return giveUp(err)
		}
		defer release()
	}
	err := output.ChangeSuffix(segment.CleanedSuffix, segment.SwapSuffix)
	if err == nil {
		err = l.fs().SyncDir(l.Dir())
	}
	if err != nil {
		return giveUp(err)
	}
	before, after, taken, err := l.swapSegments(p, old, output, end)
	if !taken {
		return giveUp(err)
	}
	p.result.Before, p.result.After = p.result.Before+before, p.result.After+after
	if err != nil {
		return err
	}
	// Make the renames durable first, so that no old segment can reappear next to the new one after a crash. The new segment must not
	// keep its .swap name either, because the next pass gives that name to its own output. So an error fails the log until the next
	// startup.
	if err := l.handles.RetryOnFDLimit(l.syncDirIfChanged); err != nil {
		return l.failPermanently("name a compacted segment", err)
	}
	if err := l.finishSwap(output); err != nil {
		return err
	}
	return l.syncDirIfChanged()
}

// discardOutput removes the output of an abandoned pass. If that fails, the log takes no more writes. The next startup would
// otherwise let a leftover .swap file replace newer records, or take a leftover .cleaned file as the sign that a later .swap file is
// incomplete.
func (l *Log) discardOutput(output *segment.Segment) {
	if err := output.Remove(); err != nil {
		l.failPermanently("remove the output of compaction", err)
	}
}

// swapSegments puts the new segment into the log's segment list in place of the old ones, and renames those to .deleted. The results
// before and after are the sizes of the old segments and of the new one. swapped is false if the list is unchanged.
func (l *Log) swapSegments(p *cleanerPass, old []*segment.Segment, output *segment.Segment, end int64) (before, after int64, swapped bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.writable()
	if err != nil {
		return 0, 0, false, err
	}
	i := slices.Index(h.segs, old[0])
	if l.truncatedSince(p.truncationGeneration) || i < 0 || i+len(old) >= len(h.segs) || !slices.Equal(h.segs[i:i+len(old)], old) {
		return 0, 0, false, ErrSegmentsChanged
	}
	for _, seg := range old {
		before += seg.Size()
	}
	after = output.Size()
	times, err := readTimes(output) // the pass has just built its indexes
	if err != nil {
		return 0, 0, false, err
	}
	l.assertNotJournaled(old)
	l.compactedBelow.Store(max(l.compactedBelow.Load(), end))
	l.viewMu.Lock()
	h.segs = slices.Concat(h.segs[:i], []*segment.Segment{output}, h.segs[i+len(old):])
	h.dirty = slices.DeleteFunc(slices.Clone(h.dirty), func(s *segment.Segment) bool { return slices.Contains(old, s) })
	h.boundaries.clear()
	l.compactionSwaps++
	h.txnRebuilder.forget()
	l.size += after - before
	if i == 0 {
		l.oldestTime = times.largest
	}
	h.dirSeq++
	seq := h.dirSeq
	l.viewMu.Unlock()
	h.unsyncedIndexes = slices.DeleteFunc(h.unsyncedIndexes, func(s *segment.Segment) bool { return slices.Contains(old, s) })
	if h.hasTxnChecksums {
		h.noteUnsyncedIndexes(output) // so that the next checkpoint fsyncs the checksum of its transaction index
	}
	l.segments.Store(int32(len(h.segs)))
	at := p.Now.UnixMilli() + l.Config().FileDeleteDelay.Milliseconds()
	if err := l.scheduleDelete(h, old, seq, at); err != nil {
		return before, after, true, err
	}
	// A producer snapshot from within the compacted range does not match the remaining batches: a transaction that was open there may
	// have lost its marker. Such snapshots are removed if a durable later one exists.
	if slices.ContainsFunc(h.snapshots, func(o int64) bool { return o >= end && !slices.Contains(h.unsyncedSnapshots, o) }) {
		if err := l.dropSnapshots(h, func(o int64) bool { return o < end }); err != nil {
			return before, after, true, l.failPermanently("remove a producer snapshot", err)
		}
	}
	return before, after, true, nil
}

// finishSwap writes the files that describe the new segment, and removes the .swap suffix from its own. With the checksum of the old
// transaction index, a start after a crash would have to rebuild the new one.
func (l *Log) finishSwap(seg *segment.Segment) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() || !l.containsSegment(seg) { // the next startup renames it, or the segment is deleted already
		return nil
	}
	_, err := l.writeTxnChecksums(l.hot, l.flushed.Load())
	if err == nil {
		err = l.saveSegmentRecord(l.hot)
	}
	if err == nil {
		err = seg.ChangeSuffix(segment.SwapSuffix, "")
	}
	if err != nil {
		return l.failPermanently("name a compacted segment", err)
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.hot != nil {
		l.hot.dirSeq++
	}
	return nil
}
