package console

import (
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
)

// cursor is the position at which a search continues. at has the next offset to read in each partition, or that offset plus one if the search runs
// backwards. Its text form encodes the direction, followed by pairs of partition and offset.
type cursor struct {
	back bool
	at   map[int32]int64
}

func (c cursor) String() string {
	b := []byte{'f'}
	if c.back {
		b[0] = 'b'
	}
	for _, p := range slices.Sorted(maps.Keys(c.at)) {
		b = binary.AppendUvarint(b, uint64(p))
		b = binary.AppendUvarint(b, uint64(c.at[p]))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func parseCursor(text string) (cursor, error) {
	wrong := errInvalid.with("The cursor is invalid.")
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) == 0 || b[0] != 'f' && b[0] != 'b' {
		return cursor{}, wrong
	}
	c := cursor{back: b[0] == 'b', at: make(map[int32]int64)}
	for b = b[1:]; len(b) > 0; {
		p, n := binary.Uvarint(b)
		if n <= 0 || p > 1<<31-1 {
			return cursor{}, wrong
		}
		offset, m := binary.Uvarint(b[n:])
		if m <= 0 || offset > 1<<63-1 {
			return cursor{}, wrong
		}
		c.at[int32(p)], b = int64(offset), b[n+m:]
	}
	return c, nil
}
