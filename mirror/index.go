package mirror

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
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
// The origin "fork" marks where a failback begins.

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

// packed is a block as it is kept in memory: few bytes for a run. It does not change once it is in an index.
type packed struct {
	first, last run
	epoch       int32
	stretch     int32 // never descends within a place; see stretches
	highest     int64 // no block up to this one has a higher key, so a new key needs no search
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

// inGeneration returns the block with another generation.
func (p *packed) inGeneration(at place, generation int32) *block {
	b := &block{place: at, epoch: generation}
	p.unpack(func(r run) bool {
		b.runs = append(b.runs, r)
		return true
	})
	return b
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
type index map[place][]*packed // in the order in which they were written, which is that of the target

// stretches yields the parts of a place, the last first, each with the position of its first block. Within a stretch, the source's
// offsets ascend and the epoch and the copy stay the same, so a binary search finds a key. A place has few: a new one begins only after
// a leader change, a recreated topic, or a restart that copies records again.
func stretches(blocks []*packed) iter.Seq2[int, []*packed] {
	return func(yield func(int, []*packed) bool) {
		for end := len(blocks); end > 0; {
			start := sort.Search(end, func(i int) bool { return blocks[i].stretch == blocks[end-1].stretch })
			if !yield(start, blocks[start:end]) {
				return
			}
			end = start
		}
	}
}

// floorUp returns the position of the last block of a stretch that begins at or before an offset of the source, or -1.
func floorUp(stretch []*packed, up int64) int {
	return sort.Search(len(stretch), func(i int) bool { return stretch[i].first.up > up }) - 1
}

// floorDown returns the position of the last block of a place that begins at or before an offset of the target, or -1.
func floorDown(blocks []*packed, down int64) int {
	return sort.Search(len(blocks), func(i int) bool { return blocks[i].first.down > down }) - 1
}

// lowestUp returns the lowest offset of the source in some blocks, or math.MaxInt64.
func lowestUp(blocks []*packed) int64 {
	up := int64(math.MaxInt64)
	for _, stretch := range stretches(blocks) {
		up = min(up, stretch[0].first.up)
	}
	return up
}

// runAt returns the last run that begins at or before an offset of the source.
func (p *packed) runAt(up int64) (at run) {
	p.unpack(func(r run) bool {
		if r.up <= up {
			at = r
		}
		return r.up <= up
	})
	return at
}

// without removes the block that begins at an offset of the source.
func without(blocks []*packed, first int64) []*packed {
	if len(blocks) > 0 && blocks[0].first.up == first { // pruning must not move all other blocks
		return blocks[1:]
	}
	if len(blocks) == 0 || first > blocks[len(blocks)-1].highest {
		return blocks
	}
	for start, stretch := range stretches(blocks) {
		if i := floorUp(stretch, first); i >= 0 && stretch[i].first.up == first {
			return slices.Delete(blocks, start+i, start+i+1)
		}
	}
	return blocks
}

// push appends a block that is in no index yet.
func push(blocks []*packed, b *packed) []*packed {
	b.highest = b.first.up
	if len(blocks) > 0 {
		last := blocks[len(blocks)-1]
		b.stretch, b.highest = last.stretch, max(b.highest, last.highest)
		if b.first.up <= last.first.up || b.epoch != last.epoch || b.copy != last.copy {
			b.stretch++
		}
	}
	return append(blocks, b)
}

// add takes a record of the topic.
func (x index) add(record *kgo.Record) error {
	p, first, err := decodePlace(record.Key)
	if err != nil {
		return err
	}
	return x.put(p, first, record)
}

// put is add for a record whose key is decoded. It overwrites the slice of that place, and no other.
func (x index) put(p place, first int64, record *kgo.Record) (err error) {
	x[p] = without(x[p], first) // this one follows all others, even if it has the key of an old one
	if len(x[p]) == 0 {
		delete(x, p)
	}
	value := record.Value
	if value == nil {
		return nil
	}
	b := &packed{copy: copyIDOf(record), written: record.Timestamp.Unix()}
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
				x[lostPlace(p.TopicPartition)] = push(slices.Clip(x[lostPlace(p.TopicPartition)]), lost)
			}
			x[p] = nil
		}
	}
	x[p] = push(x[p], b)
	return nil
}

// since returns an index of the blocks of a place that follow the last outdated one, and whether there is such a one.
// outdated may look only at the epoch and the copy.
func (x index) since(p place, outdated func(*packed) bool) (rest index, cut bool) {
	for start, stretch := range stretches(x[p]) {
		if outdated(stretch[0]) {
			return index{p: x[p][start+len(stretch):]}, true
		}
	}
	return x, false
}

// target returns where a reader resumes in the target once it has read all records of the source before an offset, and false if the index does not
// go back so far.
func (x index) target(p place, up int64) (int64, bool) {
	b := x.blockAt(p, up)
	if b == nil {
		return 0, false
	}
	at := b.runAt(up)
	return at.down + min(up-at.up, at.n), true
}

// copiedEnd returns the offset of the source behind the last copy in a partition of a flow, and the generation of that copy. Both are 0
// if the index has none.
func (x index) copiedEnd(tp connect.TopicPartition) (up int64, generation int32) {
	blocks := x[place{TopicPartition: tp}]
	if len(blocks) == 0 {
		return 0, 0
	}
	b := blocks[len(blocks)-1]
	return b.last.up + b.last.n, b.epoch
}

// blockAt returns the last block that begins at or before an offset of the source, or nil. Records that were copied again are in
// several.
func (x index) blockAt(p place, up int64) *packed {
	for _, stretch := range stretches(x[p]) {
		if i := floorUp(stretch, up); i >= 0 {
			return stretch[i]
		}
	}
	return nil
}

// source returns where a reader resumes in the source once it has read all records of the target before an offset: at the next that was copied after
// it. next is false if there is none yet: only what lies before the returned position is known to have been read.
func (x index) source(p place, down int64) (up provenance.Position, next, known bool) {
	blocks := x[p]
	if floorDown(blocks, down) < 0 {
		return up, false, false
	}
	for epoch, r := range x.runs(p, down) {
		return provenance.Position{Epoch: epoch, Offset: r.up}, true, true
	}
	b := blocks[len(blocks)-1]
	return provenance.Position{Epoch: b.epoch, Offset: b.last.up + b.last.n}, false, true
}

// back returns where a reader resumes in the source of a flow once it has read all records of the target before an offset. Records that were copied
// again are in later blocks, and so are those of a recreated source: the reader resumes before all that it has not read there.
func (x index) back(p place, down int64) (up int64, known bool) {
	i := floorDown(x[p], down)
	if i < 0 {
		return 0, false
	}
	b := x[p][i]
	up = b.last.up + b.last.n // what follows may be missing in the index
	b.unpack(func(r run) bool {
		if down < r.down+r.n {
			up = r.up + max(down-r.down, 0)
			return false
		}
		return true
	})
	return min(up, lowestUp(x[p][i+1:])), true
}

// before returns the offset in the source behind the last record whose only copy is before an offset of the target, or 0.
func (x index) before(p place, down int64) (up int64) {
	i := floorDown(x[p], down-1)
	if i < 0 {
		return 0
	}
	x[p][i].unpack(func(r run) bool {
		if r.down < down {
			up = r.up + min(r.n, down-r.down)
		}
		return r.down < down
	})
	return min(up, lowestUp(x[p][i+1:]))
}

// epoch returns that of the last record at or before an offset of the source.
func (x index) epoch(p place, up int64) int32 {
	if b := x.blockAt(p, up); b != nil {
		return b.epoch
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

// runs yields the runs from an offset of the target on, with their epochs.
func (x index) runs(p place, from int64) iter.Seq2[int32, run] {
	return func(yield func(int32, run) bool) {
		blocks, more := x[p], true
		for i := max(floorDown(blocks, from), 0); more && i < len(blocks); i++ {
			blocks[i].unpack(func(r run) bool {
				if skip := max(from-r.down, 0); skip < r.n {
					more = yield(blocks[i].epoch, run{r.up + skip, r.down + skip, r.n - skip})
				}
				return more
			})
		}
	}
}

// of returns the offset in the source of one record of the target.
func (x index) of(p place, down int64) (int64, bool) {
	for _, r := range x.runs(p, down) {
		return r.up, r.down == down
	}
	return 0, false
}

// old returns the keys of blocks whose records retention has deleted, given the first offsets that are left. The block of the last
// deleted record stays, because it says which records of the source the target no longer has.
func (x index) old(start func(place) (int64, bool)) (keys [][]byte) {
	for p, blocks := range x {
		first, is := start(p)
		for i, b := range blocks {
			if is && (i+1 == len(blocks) || blocks[i+1].first.down >= first) {
				break
			}
			keys = append(keys, p.key(b.first.up))
		}
	}
	return keys
}
