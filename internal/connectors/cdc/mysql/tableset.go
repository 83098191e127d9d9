package mysql

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
)

// tableHash is 3 bytes of the hash of a table's database, for DROP DATABASE, and 5 of that of its whole name. It is part of offsets.
type tableHash uint64

const hashBytes, nameBits = 8, 40

func (r relation) hash() tableHash {
	sum, database := sha256.Sum256([]byte(r.Database+"\x00"+r.Name)), sha256.Sum256([]byte(r.Database))
	copy(sum[:], database[:hashBytes-nameBits/8])
	return tableHash(binary.BigEndian.Uint64(sum[:]))
}

func (h tableHash) is(other tableHash) bool             { return h == other }
func (h tableHash) sharesDatabase(other tableHash) bool { return h>>nameBits == other>>nameBits }

// short returns the hash for a capture.NameSet.
func (h tableHash) short() uint32 { return uint32(h) }

// tableSet is an immutable set of tables. It keeps its encoding, since an offset goes with each batch.
type tableSet struct {
	hashes []tableHash // sorted
	text   string
}

func newTableSet(hashes []tableHash) tableSet {
	slices.Sort(hashes)
	hashes = slices.Compact(hashes)
	packed := make([]byte, 0, hashBytes*len(hashes))
	for _, h := range hashes {
		packed = binary.BigEndian.AppendUint64(packed, uint64(h))
	}
	return tableSet{hashes, base64.StdEncoding.EncodeToString(packed)}
}

func parseTableSet(text string) (_ tableSet, ok bool) {
	packed, err := base64.StdEncoding.DecodeString(text)
	var hashes []tableHash
	for ; len(packed) >= hashBytes; packed = packed[hashBytes:] {
		hashes = append(hashes, tableHash(binary.BigEndian.Uint64(packed)))
	}
	return newTableSet(hashes), err == nil && len(packed) == 0
}

func (s tableSet) has(r relation) bool {
	_, found := slices.BinarySearch(s.hashes, r.hash())
	return found
}

func (s tableSet) hasAll(other tableSet) bool {
	return !slices.ContainsFunc(other.hashes, func(h tableHash) bool {
		_, found := slices.BinarySearch(s.hashes, h)
		return !found
	})
}

func (s tableSet) with(tables ...relation) tableSet {
	hashes := slices.Clone(s.hashes)
	for _, r := range tables {
		hashes = append(hashes, r.hash())
	}
	return newTableSet(hashes)
}

func (s tableSet) without(leaves func(tableHash) bool) tableSet {
	return newTableSet(slices.DeleteFunc(slices.Clone(s.hashes), leaves))
}
