package commitlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path"
	"slices"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// SegmentRecordFile lists the closed segments of a compacted log. Apache Kafka's compaction leaves gaps between segments, so a gap alone
// does not show that a segment was lost. It does if the file lists a segment there.
//
// Each roll and each compaction writes the file. It is not fsynced, since a missing, corrupt or outdated file only proves less. Other
// programs ignore it, and their compaction may remove a listed segment. So it is void once the log is compacted beyond the offset in its
// header, and says nothing about a gap after a segment whose size has changed.
//
// All integers are big-endian.
//
//	header    0         4         6                 14
//	          +---------+---------+-----------------+
//	          | CRC-32C | version | compacted below |   version 0; CRC-32C of everything behind it
//	          +---------+---------+-----------------+
//	segment   0             8      16
//	          +-------------+------+
//	          | base offset | size |                    ascending
//	          +-------------+------+
const SegmentRecordFile = "millrace-segments"

const (
	segmentRecordVersion     = 0
	segmentRecordHeaderBytes = 14
	segmentRecordEntryBytes  = 16
)

// segmentRecord is the content of a SegmentRecordFile that is not void.
type segmentRecord []recordedSegment

type recordedSegment struct{ base, size int64 }

// readSegmentRecord reads the record of the log in dir, which is compacted below the given offset. It returns nil if the file is missing,
// corrupt or void.
func readSegmentRecord(fsys vfs.FS, dir string, compactedBelow int64) (r segmentRecord, err error) {
	data, err := vfs.ReadFile(fsys, path.Join(dir, SegmentRecordFile))
	if err != nil && !isMissing(err) {
		return nil, err
	}
	be := binary.BigEndian
	if len(data) < segmentRecordHeaderBytes || (len(data)-segmentRecordHeaderBytes)%segmentRecordEntryBytes != 0 ||
		be.Uint32(data) != crc32.Checksum(data[4:], castagnoli) || be.Uint16(data[4:]) != segmentRecordVersion || int64(be.Uint64(data[6:])) < compactedBelow {
		return nil, nil
	}
	for e := range slices.Chunk(data[segmentRecordHeaderBytes:], segmentRecordEntryBytes) {
		r = append(r, recordedSegment{int64(be.Uint64(e)), int64(be.Uint64(e[8:]))})
	}
	return r, nil
}

func formatSegmentRecord(closed []*segment.Segment, compactedBelow int64) []byte {
	be := binary.BigEndian
	data := be.AppendUint64(be.AppendUint16(make([]byte, 4), segmentRecordVersion), uint64(compactedBelow))
	for _, seg := range closed {
		data = be.AppendUint64(be.AppendUint64(data, uint64(seg.Base)), uint64(seg.Size()))
	}
	be.PutUint32(data, crc32.Checksum(data[4:], castagnoli))
	return data
}

// lostAfter returns the base offset and the total size of the recorded segments between an existing segment and the offset next, at which
// the log continues. The size is 0 if there are none.
func (r segmentRecord) lostAfter(existing recordedSegment, next int64) (lost recordedSegment) {
	i, found := slices.BinarySearchFunc(r, existing.base, func(s recordedSegment, base int64) int { return cmp.Compare(s.base, base) })
	if !found || r[i] != existing {
		return lost
	}
	for _, s := range r[i+1:] {
		if s.base >= next {
			break
		}
		if lost.size == 0 {
			lost.base = s.base
		}
		lost.size += s.size
	}
	return lost
}

// lostSegments returns a *Damage for each gap in which the log's record lists a segment.
func (l *Log) lostSegments(h *hotState, dir *dirContents) (found []error, err error) {
	if !dir.hasSegmentRecord {
		return nil, nil
	}
	r, err := readSegmentRecord(l.fs(), l.Dir(), l.compactedBelow.Load())
	if err != nil {
		return nil, ioError(err)
	}
	for i, next := range h.segs[1:] {
		lost := r.lostAfter(recordedSegment{h.segs[i].Base, h.segs[i].Size()}, next.Base)
		if lost.size == 0 {
			continue
		}
		end, err := h.segs[i].EndOffset()
		if err != nil && !segment.IsBadBatch(err) {
			return nil, ioError(err)
		}
		// The earlier segment may have absorbed the listed one, and have its old size by chance.
		if d, ok := errors.AsType[*Damage](l.missingBeforeSegment(max(lost.base, l.start.Load()), next)); ok && end <= lost.base {
			d.lostBytes = lost.size
			found = append(found, d)
		}
	}
	return found, nil
}

// saveSegmentRecord writes SegmentRecordFile if the log may have gaps, and has a segment in its middle. The record of a log that has lost
// a segment stays as it is. The caller holds mu.
func (l *Log) saveSegmentRecord(h *hotState) error {
	compactedBelow := l.compactedBelow.Load()
	if !l.Config().Compact && compactedBelow == 0 || len(h.segs) < 3 || len(l.deletedSegments()) > 0 {
		return nil
	}
	if _, err := l.replaceUnsynced(SegmentRecordFile, formatSegmentRecord(h.segs[:len(h.segs)-1], compactedBelow)); err != nil {
		return l.fail("write "+SegmentRecordFile, err)
	}
	return nil
}
