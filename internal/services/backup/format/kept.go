package format

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
)

// keptBytesMax is the size limit of the object that records Kept. It suffices for more than 100,000 thinned points.
const keptBytesMax = 1 << 20

// Kept says which restore points have not expired. It distinguishes expired points from lost ones, and never hides an intact point.
type Kept struct {
	From    int64   // this point and all later ones
	Exact   int64   // an earlier point that stays as the newest exact one, or 0
	Thinned []int64 // the earlier points that --thin keeps, sorted
	Loss    error   // why the record was not read
}

// Has reports whether a point is kept.
func (k Kept) Has(number int64) bool {
	_, thinned := slices.BinarySearch(k.Thinned, number)
	return number >= k.From || number == k.Exact || thinned
}

// Key returns the key of the object that records k.
func (k Kept) Key() string { return fmt.Sprintf("%s%020d-%d", KeptFolder, k.From, k.Exact) }

// Encode returns the content of that object: nothing, or the thinned points and their checksum.
func (k Kept) Encode() []byte {
	if len(k.Thinned) == 0 {
		return nil
	}
	var data []byte
	for _, number := range k.Thinned {
		data = binary.BigEndian.AppendUint64(data, uint64(number))
	}
	return binary.BigEndian.AppendUint32(data, Checksum(data))
}

func (k *Kept) decode(data []byte) error {
	end := len(data) - 4
	if end < 0 || end%8 != 0 || binary.BigEndian.Uint32(data[end:]) != Checksum(data[:end]) {
		return damaged("it has a wrong checksum")
	}
	k.Thinned = nil
	for number := range slices.Chunk(data[:end], 8) {
		k.Thinned = append(k.Thinned, int64(binary.BigEndian.Uint64(number)))
	}
	return nil
}

// Kept returns what the last expiry has kept. If its record is unavailable, all points count as kept, so that no thinned one expires.
func (b *Backup) Kept(ctx context.Context) (Kept, error) {
	all, err := Originals(ctx, b.Store, KeptFolder)
	kept, last := Kept{From: 1}, -1
	for n, o := range all { // of two with the same From, the one without an exact point is listed first and is the later one
		var k Kept
		_, _ = fmt.Sscanf(o.Key, KeptFolder+"%d-%d", &k.From, &k.Exact)
		if i, _ := b.Search(k.From); k.Key() == o.Key && k.From > kept.From && k.Exact < k.From && i < len(b.Points) {
			kept, last = k, n
		}
	}
	if err != nil || last < 0 || all[last].Size == 0 {
		return kept, err
	}
	if _, err = Read(ctx, b.Store, all[last].Ref, 0, keptBytesMax, kept.decode); Unavailable(err) {
		return Kept{From: 1, Loss: err}, nil
	}
	return kept, err
}
