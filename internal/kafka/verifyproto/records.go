package verifyproto

import "encoding/binary"

// Records is a list of records in the order of their offsets. Checksums cannot compare logs that lack different records, so the leader gets
// such lists instead. Each entry is big-endian:
//
//	┌────────────┬──────────┬──────────┐
//	│ offset (8) │ hash (4) │ role (1) │
//	└────────────┴──────────┴──────────┘
type Records []byte

const (
	recordBytes = 13
	// MaxRecords is how many records a page has. In Base64 they fit into a response.
	MaxRecords = 32 << 10
)

// Record is an entry of Records.
type Record struct {
	Offset int64
	Hash   uint32
	Role   Role
}

// Role says what a consumer with read_committed does with a record.
type Role uint8

const (
	Served  Role = iota // it gets the record, now or when its transaction commits
	Aborted             // it skips the record
	Marker              // it ends a transaction there
)

// Len returns the number of whole entries.
func (l Records) Len() int { return len(l) / recordBytes }

// Append adds a record.
func (l Records) Append(r Record) Records {
	l = binary.BigEndian.AppendUint64(l, uint64(r.Offset))
	l = binary.BigEndian.AppendUint32(l, r.Hash)
	return append(l, byte(r.Role))
}

// Next returns the first record and the rest. ok is false if there is none.
func (l Records) Next() (first Record, rest Records, ok bool) {
	if l.Len() == 0 {
		return Record{}, nil, false
	}
	return Record{int64(binary.BigEndian.Uint64(l)), binary.BigEndian.Uint32(l[8:]), Role(l[12])}, l[recordBytes:], true
}
