package mirror

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/provenance"
)

// The index says exactly where records of the source are in the target, beside the sparse offset syncs of MirrorMaker 2. Records whose offsets
// grow by one on both sides are a run, and some runs in a row are a block, the value of one record of a compacted topic. The last block of a
// partition is written again as it grows.
//
//	mm2-offset-index.ALIAS.internal    key: topic, partition int32, origin, first offset in the source int64
//	mm2-provenance-index.internal      value: 0 int16, leader epoch int32 (of a flow: its generation), then for each run as varints: offsets since the end of the run before it
//	                                   in the source, and in the target, and its length
//
// The blocks of a flow have a copyHeader. Blocks whose origin begins with "gap:" are about records that were not copied; see gapPlace.

// run is a stretch of records that are consecutive in both logs.
type run struct{ up, down, n int64 }

// place is what an index is about: a partition of the target, and for a mesh the topic that the records were first written to.
type place struct {
	connect.TopicPartition
	origin string // CLUSTER/TOPIC-ID; "" for the source of a flow
}

// block is some runs of a place. Offsets ascend on both sides.
type block struct {
	place
	epoch int32
	runs  []run
}

// generation is what blocks of a flow have in place of an epoch: a number for the id of the topic that was read, 0 if it is not known.
func generation(id string) int32 { return int32(crc32.ChecksumIEEE([]byte(id)) >> 1) }

// blockRuns is how many runs a block has at most: it is written again with each.
const blockRuns = 64

// add notes a record, and reports whether it fits into the block; if not, a new one must begin.
func (b *block) add(epoch int32, up, down int64) bool {
	if len(b.runs) == 0 {
		b.epoch, b.runs = epoch, append(b.runs, run{up, down, 1})
		return true
	}
	last := &b.runs[len(b.runs)-1]
	switch {
	case epoch != b.epoch || up < last.up+last.n || down < last.down+last.n:
		return false
	case up == last.up+last.n && down == last.down+last.n:
		last.n++
	case len(b.runs) == blockRuns:
		return false
	default:
		b.runs = append(b.runs, run{up, down, 1})
	}
	return true
}

func (p place) key(first int64) []byte {
	key := binary.BigEndian.AppendUint32(appendText(nil, p.Topic), uint32(p.Partition))
	return binary.BigEndian.AppendUint64(appendText(key, p.origin), uint64(first))
}

func (b *block) encode() (key, value []byte) {
	value = binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(b.epoch))
	end := run{up: b.runs[0].up}
	for _, r := range b.runs {
		value = binary.AppendUvarint(value, uint64(r.up-end.up))
		value = binary.AppendUvarint(value, uint64(r.down-end.down))
		value = binary.AppendUvarint(value, uint64(r.n))
		end = run{up: r.up + r.n, down: r.down + r.n}
	}
	return b.key(b.runs[0].up), value
}

func decodePlace(key []byte) (p place, first int64, err error) {
	k := fields{b: key}
	p.Topic, p.Partition, p.origin, first = k.text(), k.int32(), k.text(), k.int64()
	return p, first, k.err
}

var errBlock = errors.New("the value is no block of an index")

// packed is a block as it is kept in memory: few bytes for a run.
type packed struct {
	first, last run
	epoch       int32
	copy        copyID
	written     int64  // in Unix seconds
	value       []byte // nil: only first
}

// unpack calls f for each run until it returns false.
func (p *packed) unpack(f func(run) bool) error {
	if p.value == nil {
		f(p.first)
		return nil
	}
	return eachRun(p.first.up, p.value, f)
}

func eachRun(first int64, value []byte, f func(run) bool) error {
	if len(value) < 6 {
		return errBlock
	}
	if version := binary.BigEndian.Uint16(value); version != 0 {
		return fmt.Errorf("a block of the index has version %d; 0 is known", version)
	}
	end := run{up: first}
	for b := value[6:]; len(b) > 0; {
		var numbers [3]uint64
		for i := range numbers {
			v, n := binary.Uvarint(b)
			if n <= 0 {
				return errBlock
			}
			numbers[i], b = v, b[n:]
		}
		r := run{end.up + int64(numbers[0]), end.down + int64(numbers[1]), int64(numbers[2])}
		if r.up < end.up || r.down < end.down || r.n < 1 || r.up+r.n < r.up || r.down+r.n < r.down {
			return errBlock
		}
		if !f(r) {
			return nil
		}
		end = run{up: r.up + r.n, down: r.down + r.n}
	}
	return nil
}

// index is what the topic of an index says.
type index map[place][]packed // in the order in which they were written, which is that of the target

// add takes a record of the topic.
func (x index) add(record *kgo.Record) error {
	key, value := record.Key, record.Value
	p, first, err := decodePlace(key)
	if err != nil {
		return err
	}
	x[p] = slices.DeleteFunc(x[p], func(b packed) bool { return b.first.up == first }) // this one follows all others, even if it has the key of an old one
	if value == nil {
		if len(x[p]) == 0 {
			delete(x, p)
		}
		return nil
	}
	b := packed{copy: copyIDOf(record), written: record.Timestamp.Unix()}
	runs := 0
	err = eachRun(first, value, func(r run) bool {
		if b.last = r; runs == 0 {
			b.first, b.epoch = r, int32(binary.BigEndian.Uint32(value[2:]))
		}
		runs++
		return true
	})
	if runs > 1 {
		b.value = bytes.Clone(value) // it was part of all that was fetched with it
	}
	if err != nil || runs == 0 || b.first.up != first {
		return errors.Join(err, errBlock)
	}
	if n := len(x[p]); n > 0 { // offsets that come twice: the target's topic was created again, or has lost its end
		if last := x[p][n-1].last; b.first.down < last.down || p.origin == "" && b.first.down < last.down+last.n {
			if lost := x.lostFrom(p, b.first.down); p.origin == "" && lost.first.n > 0 {
				lost.copy = x[p][n-1].copy
				x[lostPlace(p.TopicPartition)] = append(x[lostPlace(p.TopicPartition)], lost)
			}
			x[p] = nil
		}
	}
	x[p] = append(x[p], b)
	return nil
}

// since returns an index of the blocks of a place that follow the last outdated one, and whether there is such a one.
func (x index) since(p place, outdated func(packed) bool) (rest index, cut bool) {
	for i, b := range slices.Backward(x[p]) {
		if outdated(b) {
			return index{p: x[p][i+1:]}, true
		}
	}
	return x, false
}

// target returns where a reader resumes in the target once it has read all records of the source before an offset, and false if the index does not
// go back so far.
func (x index) target(p place, up int64) (int64, bool) {
	for _, b := range slices.Backward(x[p]) { // records that were copied again are in a later block, too
		if b.first.up <= up {
			var at run
			b.unpack(func(r run) bool {
				if r.up <= up {
					at = r
				}
				return r.up <= up
			})
			return at.down + min(up-at.up, at.n), true
		}
	}
	return 0, false
}

// source returns where a reader resumes in the source once it has read all records of the target before an offset: at the next that was copied after
// it. next is false if there is none yet: only what lies before the returned position is known to have been read.
func (x index) source(p place, down int64) (up provenance.Position, next, known bool) {
	blocks := x[p]
	for i, b := range slices.Backward(blocks) {
		if b.first.down > down {
			continue
		}
		b.unpack(func(r run) bool {
			if down < r.down+r.n {
				up, next = provenance.Position{Epoch: b.epoch, Offset: r.up + max(down-r.down, 0)}, true
			}
			return !next
		})
		switch {
		case next:
			return up, true, true
		case i+1 < len(blocks):
			return provenance.Position{Epoch: blocks[i+1].epoch, Offset: blocks[i+1].first.up}, true, true
		}
		return provenance.Position{Epoch: b.epoch, Offset: b.last.up + b.last.n}, false, true
	}
	return up, false, false
}

// back returns where a reader resumes in the source of a flow once it has read all records of the target before an offset. Records that were copied
// again are in later blocks, and so are those of a recreated source: the reader resumes before all that it has not read there.
func (x index) back(p place, down int64) (up int64, known bool) {
	up = math.MaxInt64
	for _, b := range slices.Backward(x[p]) {
		if b.first.down > down {
			up = min(up, b.first.up)
			continue
		}
		at := b.last.up + b.last.n // what follows may be missing in the index
		b.unpack(func(r run) bool {
			if down < r.down+r.n {
				at = r.up + max(down-r.down, 0)
				return false
			}
			return true
		})
		return min(up, at), true
	}
	return 0, false
}

// epoch returns that of the last record at or before an offset of the source.
func (x index) epoch(p place, up int64) int32 {
	for _, b := range slices.Backward(x[p]) {
		if b.first.up <= up {
			return b.epoch
		}
	}
	return 0
}

// after returns where the first record is that comes after a position in the source. It is for a place whose records were copied once.
func (x index) after(p place, read provenance.Position) (down int64, found bool) {
	blocks := x[p]
	i := sort.Search(len(blocks), func(i int) bool {
		return provenance.Position{Epoch: blocks[i].epoch, Offset: blocks[i].last.up + blocks[i].last.n - 1}.After(read)
	})
	if i == len(blocks) {
		return 0, false
	}
	b := blocks[i]
	b.unpack(func(r run) bool {
		if found = (provenance.Position{Epoch: b.epoch, Offset: r.up + r.n - 1}).After(read); found {
			down = r.down
			if b.epoch <= read.Epoch { // lower: not known
				down += max(read.Offset+1-r.up, 0)
			}
		}
		return !found
	})
	return down, found
}

// each calls f for the runs from an offset of the target on.
func (x index) each(p place, from int64, f func(epoch int32, r run)) {
	for _, b := range x[p] {
		if b.last.down+b.last.n <= from {
			continue
		}
		b.unpack(func(r run) bool {
			if skip := max(from-r.down, 0); skip < r.n {
				f(b.epoch, run{r.up + skip, r.down + skip, r.n - skip})
			}
			return true
		})
	}
}

// of returns the offset in the source of one record of the target.
func (x index) of(p place, down int64) (int64, bool) {
	for _, b := range slices.Backward(x[p]) {
		if b.first.down <= down {
			up, found := int64(0), false
			b.unpack(func(r run) bool {
				if down >= r.down && down < r.down+r.n {
					up, found = r.up+down-r.down, true
				}
				return r.down <= down
			})
			return up, found
		}
	}
	return 0, false
}

// old returns the keys of blocks whose records retention has deleted, given the first offsets that are left; the last block of a place stays.
func (x index) old(start func(place) (int64, bool)) (keys [][]byte) {
	for p, blocks := range x {
		first, is := start(p)
		for i, b := range blocks {
			if !is || i+1 < len(blocks) && blocks[i+1].first.down <= first {
				keys = append(keys, p.key(b.first.up))
			}
		}
	}
	return keys
}
