package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// A point is a header and two parts. The header is big-endian:
//
//	0      4         6      7        15     23      31           39           47         55      63       67
//	| MRBP | version | kind | number | time | needs | last exact | last loose | contents | state | CRC-32C |
//
// For each part it has the length (4) and the CRC-32C (4) of a zstd frame. coder.contents and coder.state list the fields of the parts.
type rawHeader struct {
	Magic                                     [4]byte
	Version                                   uint16
	Kind                                      Kind
	Number, Time, Needs, LastExact, LastLoose int64
	Contents, State                           extent
}

type extent struct{ Length, CRC uint32 }

const (
	version   = 1
	headerLen = 67
	// The limits of a part bound the memory of a reader. The writer refuses a point beyond them.
	partBytesMax  = 256 << 20
	partMemoryMax = 256 << 20
	packBytesMax  = 1 << 31
)

var (
	magic      = [4]byte{'M', 'R', 'B', 'P'}
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	compressors   = sync.Pool{New: func() any { return record.NewCompressor() }}
	decompressors = sync.Pool{New: func() any { return &record.Decompressor{MaxBytes: partBytesMax} }}
)

// ErrDamaged is the class of errors about an object whose bytes are wrong.
var ErrDamaged = errors.New("the object is damaged")

// Checksum returns the CRC-32C of data.
func Checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

func damaged(why string) error { return fmt.Errorf("%w: %s", ErrDamaged, why) }

func unknownVersion(v int) error {
	return fmt.Errorf("the backup has format version %d, and this release reads version %d; use a newer release", v, version)
}

// Encode returns the bytes of a point. It refuses a point that DecodePoint would refuse.
func (p *Point) Encode() ([]byte, error) {
	h := rawHeader{Magic: magic, Version: version, Kind: p.Kind, Number: p.Number, Time: p.Time.UnixMilli(),
		Needs: p.Needs, LastExact: p.LastExact, LastLoose: p.LastLoose}
	compressor := compressors.Get().(*record.Compressor)
	defer compressors.Put(compressor)
	var extents [2]extent
	out := make([]byte, headerLen)
	for i, fields := range []func(*coder, *Point){(*coder).contents, (*coder).state} {
		c := coder{memory: partMemoryMax}
		if fields(&c, p); c.bad || len(c.buf) > partBytesMax || !h.valid() {
			return nil, fmt.Errorf("point %d is invalid, or its partitions, pieces and offsets take over %d MiB",
				p.Number, partMemoryMax>>20)
		}
		part, err := compressor.Append(nil, c.buf, record.CodecZstd, 1)
		if err != nil {
			return nil, err
		}
		out, extents[i] = append(out, part...), extent{uint32(len(part)), Checksum(part)}
	}
	h.Contents, h.State = extents[0], extents[1]
	n, err := binary.Encode(out, binary.BigEndian, &h)
	binary.BigEndian.PutUint32(out[n:], Checksum(out[:n]))
	return out, err
}

func (h *rawHeader) valid() bool {
	return h.Kind <= Partial && 0 <= h.Needs && h.Needs <= h.Number && h.Contents.Length <= partBytesMax &&
		0 <= min(h.LastExact, h.LastLoose) && max(h.LastExact, h.LastLoose) <= h.Number
}

func (h *rawHeader) header() Header {
	return Header{h.Number, h.Kind, time.UnixMilli(h.Time).UTC(), h.Needs, h.LastExact, h.LastLoose}
}

func decodeHeader(data []byte) (h rawHeader, err error) {
	n, err := binary.Decode(data, binary.BigEndian, &h)
	switch {
	case err != nil || len(data) < headerLen || h.Magic != magic:
		return h, damaged("it has no header of a point")
	case binary.BigEndian.Uint32(data[n:]) != Checksum(data[:n]):
		return h, damaged("its header has a wrong checksum")
	case h.Version != version:
		return h, unknownVersion(int(h.Version))
	case !h.valid():
		return h, damaged("its header is invalid")
	}
	return h, nil
}

// DecodePoint reads a whole point.
func DecodePoint(data []byte) (*Point, error) {
	h, err := decodeHeader(data)
	if err != nil {
		return nil, err
	}
	p := &Point{Header: h.header()}
	if err := p.decodePart(data[headerLen:], h.Contents, (*coder).contents); err != nil {
		return nil, err
	}
	if err := p.decodePart(data[headerLen+h.Contents.Length:], h.State, (*coder).state); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Point) decodePart(data []byte, e extent, fields func(*coder, *Point)) error {
	if int64(len(data)) < int64(e.Length) || Checksum(data[:e.Length]) != e.CRC {
		return damaged("a part is short or has a wrong checksum")
	}
	d := decompressors.Get().(*record.Decompressor)
	defer decompressors.Put(d)
	plain, err := d.Append(nil, data[:e.Length], record.CodecZstd)
	if err != nil {
		return damaged(err.Error())
	}
	c := coder{buf: plain, reading: true, memory: partMemoryMax}
	if fields(&c, p); c.bad || len(c.buf) > 0 {
		return damaged("a part is invalid")
	}
	return nil
}

func (c *coder) contents(p *Point) { list(c, &p.Packs, c.pack) }

func (c *coder) pack(p *Pack) {
	c.text(&p.Key)
	c.text(&p.Version)
	number(c, &p.Size)
	var before Piece
	list(c, &p.Pieces, func(piece *Piece) {
		c.piece(piece, &before)
		c.require(piece.Position == before.Position+before.Length)
		before = *piece
	})
	c.require(p.Size == before.Position+before.Length && p.Size <= packBytesMax)
}

func (c *coder) piece(p, before *Piece) {
	c.delta((*int64)(&p.Copy), int64(before.Copy))
	c.delta(&p.First, before.Next)
	c.delta(&p.Next, p.First)
	c.delta(&p.Position, before.Position+before.Length)
	number(c, &p.Length)
	c.delta(&p.MaxTimestamp, before.MaxTimestamp)
	number(c, &p.CRC)
	number(c, &p.Epoch)
	c.flag(&p.Transactional)
	c.require(0 <= p.First && p.First < p.Next && 0 <= p.Length && p.Length <= packBytesMax)
}

func (c *coder) state(p *Point) {
	c.text(&p.Settings.Key)
	c.text(&p.Settings.Version)
	c.time(&p.SettingsTime)
	list(c, &p.Topics, c.topic)
	list(c, &p.Groups, c.group)
	list(c, &p.Deleted, c.deleted)
	list(c, &p.Tallies, c.tally)
	number(c, &p.Keep)
	number(c, &p.Renew)
	number(c, &p.LastCopy)
	number(c, &p.Missed)
	list(c, &p.Reasons, c.text)
	list(c, &p.Warnings, c.text)
}

func (c *coder) topic(t *Topic) {
	c.text(&t.Name)
	c.fixed(t.ID[:])
	c.flag(&t.Linked)
	list(c, &t.Partitions, c.partition)
	c.require(kafka.CheckTopicName(t.Name) == nil)
}

func (c *coder) partition(p *Partition) {
	number(c, &p.Copy)
	number(c, &p.Start)
	c.delta(&p.End, p.Start)
	c.delta(&p.A, p.End)
	number(c, &p.FirstPoint)
	number(c, &p.LeaderEpoch)
	list(c, &p.Copies, func(v *Copy) { c.copy(v, &p.Cut) })
	c.require(0 <= p.Start && p.Start <= p.End && 0 <= p.FirstPoint && len(p.Copies) <= 2)
}

func (c *coder) copy(v *Copy, cut *Cut) {
	c.delta((*int64)(&v.ID), int64(cut.Copy))
	c.delta(&v.First, cut.Start)
	c.delta(&v.Next, cut.End)
	number(c, &v.Epoch)
	c.time(&v.Complete)
	c.flag(&v.CaughtUp)
	c.flag(&v.Stale)
	list(c, &v.Marks, func(m *Mark) {
		c.delta(&m.Offset, v.First)
		number(c, &m.Point)
		c.time(&m.Time)
	})
	c.require(v.First == v.Next || v.First < v.Next && len(v.Marks) > 0)
}

func (c *coder) group(g *Group) {
	c.text(&g.Name)
	c.flag(&g.Share)
	list(c, &g.Offsets, func(o *Offset) {
		c.text(&o.Topic)
		number(c, &o.Partition)
		number(c, &o.Offset)
		number(c, &o.LeaderEpoch)
		c.text(&o.Metadata)
		c.require(o.Partition >= 0)
	})
}

func (c *coder) tally(t *Tally) {
	c.text(&t.Run)
	number(c, &t.First)
	c.delta(&t.Last, t.First)
	c.time(&t.Time)
	number(c, &t.Bytes)
}

func (c *coder) deleted(d *Deleted) {
	c.text(&d.Name)
	c.fixed(d.ID[:])
	c.time(&d.Time)
	number(c, &d.Point)
}
