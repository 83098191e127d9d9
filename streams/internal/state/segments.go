package state

import (
	"bytes"
	"encoding/binary"
)

// Fits reports whether the entries of a store lie in the segments in which it looks for them. They do not after its retention has
// changed; the caller then clears and restores the store.
func Fits(store Store) (bool, error) {
	switch s := store.(type) {
	case *Windows:
		return s.fits(s.segment, 12)
	case *Sessions:
		return s.fits(s.segment, 16)
	}
	return true, nil
}

// fits checks each entry, unless the section 's' says that they were checked for this span of a segment. The time that decides about an
// entry's segment begins suffix bytes before the end of its key.
func (b *base) fits(span int64, suffix int) (bool, error) {
	checked, _, err := b.db.Get(b.key('s'))
	if err != nil || bytes.Equal(checked, number(span)) {
		return true, err
	}
	fits := true
	err = b.db.Scan(b.key('d'), After(b.key('d')), func(key, _ []byte) bool {
		fits = binary.BigEndian.Uint64(key[len(b.prefix)+1:]) == binary.BigEndian.Uint64(key[len(key)-suffix:])/uint64(span)
		return fits
	})
	if err != nil || !fits {
		return false, err
	}
	return true, b.note('s', span)
}
