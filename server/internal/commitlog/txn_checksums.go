package commitlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"slices"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TxnChecksumFile has the checksums of a log's transaction indexes. Kafka's format has none, and a segment without aborted transactions
// has no index file. So without this file, a lost index would make its aborted records count as committed.
//
// Checkpoints and compaction write the file once the log has a transaction. An index that does not match it is rebuilt from the batches
// before it is used. So the file may be outdated, as it is after a crash that follows a truncation, or after Apache Kafka or release
// 0.9.0, which ignore it, have compacted the log: that only costs a rebuild. If the file is missing or corrupt, the checksums are
// unknown. Each index is then compared with the batches when a read first depends on it (txn_rebuild.go), or by a scrub.
//
// All integers are big-endian. A segment that is not listed has no abort marker below the offset in the header.
//
//	header    0         4         6          14
//	          +---------+---------+----------+
//	          | CRC-32C | version | below    |                 version 0; CRC-32C of everything behind it
//	          +---------+---------+----------+
//	segment   0             8          16        20        24
//	          +-------------+----------+---------+---------+
//	          | base offset | below    | entries | CRC-32C |   a segment.TxnChecksum
//	          +-------------+----------+---------+---------+
const TxnChecksumFile = "millrace-txn-checksums"

const (
	txnChecksumVersion     = 0
	txnChecksumHeaderBytes = 14
	txnChecksumEntryBytes  = 24
)

// txnChecksums is the content of TxnChecksumFile. The zero value means that nothing is known.
type txnChecksums struct {
	below  int64
	listed map[int64]segment.TxnChecksum // by base offset
}

// of returns the checksum of the segment with that base offset.
func (c txnChecksums) of(base int64) segment.TxnChecksum {
	if sum, ok := c.listed[base]; ok {
		return sum
	}
	return segment.TxnChecksum{Below: c.below}
}

// readTxnChecksums reads a TxnChecksumFile. If that is missing or corrupt, it returns the zero value and no error.
func readTxnChecksums(fsys vfs.FS, name string) (txnChecksums, error) {
	data, err := vfs.ReadFile(fsys, name)
	if err != nil && !isMissing(err) {
		return txnChecksums{}, err
	}
	be := binary.BigEndian
	if len(data) < txnChecksumHeaderBytes || (len(data)-txnChecksumHeaderBytes)%txnChecksumEntryBytes != 0 ||
		be.Uint32(data) != crc32.Checksum(data[4:], castagnoli) || be.Uint16(data[4:]) != txnChecksumVersion {
		return txnChecksums{}, nil
	}
	c := txnChecksums{below: int64(be.Uint64(data[6:])), listed: map[int64]segment.TxnChecksum{}}
	for e := range slices.Chunk(data[txnChecksumHeaderBytes:], txnChecksumEntryBytes) {
		c.listed[int64(be.Uint64(e))] = segment.TxnChecksum{Below: int64(be.Uint64(e[8:])), Entries: be.Uint32(e[16:]), CRC: be.Uint32(e[20:])}
	}
	return c, nil
}

// formatTxnChecksums returns the content of TxnChecksumFile for the segments of a log, up to the offset below.
func formatTxnChecksums(segs []*segment.Segment, below int64) []byte {
	be := binary.BigEndian
	data := be.AppendUint64(be.AppendUint16(make([]byte, 4), txnChecksumVersion), uint64(below))
	for i, seg := range segs {
		sum := seg.Txns.Checksum()
		if sum.Entries == 0 && sum.Below >= min(below, nextBase(segs, i, math.MaxInt64)) {
			continue
		}
		data = be.AppendUint64(be.AppendUint64(data, uint64(seg.Base)), uint64(sum.Below))
		data = be.AppendUint32(be.AppendUint32(data, sum.Entries), sum.CRC)
	}
	be.PutUint32(data, crc32.Checksum(data[4:], castagnoli))
	return data
}

// loadTxnChecksums gives the transaction indexes of a log that is being loaded their saved checksums.
func (l *Log) loadTxnChecksums(h *hotState, dir *dirContents) error {
	var sums txnChecksums
	if h.hasTxnChecksums = dir.hasTxnChecksums; h.hasTxnChecksums {
		var err error
		if sums, err = readTxnChecksums(l.fs(), l.path(TxnChecksumFile)); err != nil {
			return ioError(err)
		}
	}
	for i, seg := range h.segs {
		sum := sums.of(seg.Base)
		seg.Txns.SetChecksum(sum)
		// The entries from the recovery point on are derived from the batches anyway.
		seg.Txns.SetUnchecked(max(sum.Below, seg.Base) < min(h.nextBase(i, math.MaxInt64), l.recoveryPoint.Load()))
	}
	return nil
}

// writeTxnChecksums writes TxnChecksumFile for the abort markers below an offset, unless the log never had one. It does not fsync, and
// reports whether it has written the file. If disk space or a file descriptor is lacking, the previous file stays. The caller holds mu.
func (l *Log) writeTxnChecksums(h *hotState, below int64) (written bool, err error) {
	for i, seg := range h.segs {
		// A corrupt or lost index keeps its checksum, so that it is rebuilt when it is used.
		err := seg.Txns.ExtendChecksum(min(below, h.nextBase(i, math.MaxInt64)))
		if err != nil && !errors.Is(err, segment.ErrIndexCorrupt) && !isMissing(err) && !vfs.IsOutOfFiles(err) {
			return false, err
		}
	}
	if !h.hasTxnChecksums && !slices.ContainsFunc(h.segs, func(seg *segment.Segment) bool { return seg.Txns.Checksum().Entries > 0 }) {
		return false, nil
	}
	h.hasTxnChecksums = true
	return l.replaceUnsynced(TxnChecksumFile, formatTxnChecksums(h.segs, below))
}

// replaceUnsynced replaces a file of the log's directory without an fsync. If disk space or a file descriptor is lacking, the previous
// file stays, and there is no error.
func (l *Log) replaceUnsynced(name string, data []byte) (written bool, err error) {
	name = l.path(name)
	if err = vfs.WriteFile(l.fs(), name+".tmp", data); err == nil { // the next load removes a leftover file
		err = l.fs().Rename(name+".tmp", name)
	}
	if isTransient(err) {
		return false, nil
	}
	return err == nil, err
}
