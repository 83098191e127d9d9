package segment

import (
	"fmt"
	"hash/crc32"
)

// ErrTxnChecksum says that a transaction index does not match its checksum. It wraps ErrIndexCorrupt. The checksum may be the one that
// is outdated, so only a rebuild shows whether the index was wrong.
var ErrTxnChecksum = fmt.Errorf("%w: the entries do not match their checksum", ErrIndexCorrupt)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// TxnChecksum describes the entries of a transaction index whose abort markers lie below an offset. It says nothing about later
// entries, so it stays true while the index grows. The zero value matches every index.
type TxnChecksum struct {
	Below   int64
	Entries uint32
	CRC     uint32 // CRC-32C of those entries, as the file has them
}

func txnChecksumOf(entries []AbortedTxn, below int64) TxnChecksum {
	sum := TxnChecksum{Below: below}
	var raw []byte
	for _, t := range entries {
		if t.LastOffset < below {
			raw = t.AppendTo(raw[:0])
			sum.Entries++
			sum.CRC = crc32.Update(sum.CRC, castagnoli, raw)
		}
	}
	return sum
}

func (c TxnChecksum) matches(entries []AbortedTxn) bool { return c == txnChecksumOf(entries, c.Below) }

// Checksum returns the checksum with which ValidatedEntries compares the entries.
func (x *TxnIndex) Checksum() TxnChecksum {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.checksum
}

// SetChecksum sets the checksum with which ValidatedEntries compares the entries.
func (x *TxnIndex) SetChecksum(sum TxnChecksum) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.checksum = sum
}

// ExtendChecksum makes the checksum cover the entries below an offset. It reads the file only if the checksum ends earlier, and changes
// nothing unless the entries match the present checksum. There must be no change of the index meanwhile.
func (x *TxnIndex) ExtendChecksum(below int64) error {
	if x.Checksum().Below >= below || x.Unchecked() {
		return nil
	}
	entries, err := x.ValidatedEntries()
	if err == nil {
		x.SetChecksum(txnChecksumOf(entries, below))
	}
	return err
}

// Unchecked reports whether some entries, or their absence, are vouched for neither by a checksum nor by the batches.
func (x *TxnIndex) Unchecked() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.unchecked
}

// SetUnchecked sets what Unchecked reports.
func (x *TxnIndex) SetUnchecked(unchecked bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unchecked = unchecked
}

// NoteTransactional records that a read has met a transactional batch in the segment.
func (x *TxnIndex) NoteTransactional() { x.transactional.Store(true) }

// SawTransactional reports whether NoteTransactional was called.
func (x *TxnIndex) SawTransactional() bool { return x.transactional.Load() }
