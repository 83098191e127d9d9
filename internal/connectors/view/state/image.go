package state

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
)

// Image is what the records of one partition add up to.
type Image struct {
	Checkpoint *Checkpoint // the last; nil if there is none

	// Both maps have the values of entries by the keys of their records. A mirror or a restore may end within a transaction, so the records
	// after the last checkpoint do not count.
	settled, after map[string][]byte
	generations    uint64 // the highest that any record has
	bytes          int64
}

// imageEntrySize is what an entry of an Image takes besides its key and its value, in bytes.
const imageEntrySize = 96

// NewImage returns the image of an empty partition.
func NewImage() *Image {
	return &Image{settled: make(map[string][]byte), after: make(map[string][]byte)}
}

// Add takes the next committed record, and copies what it keeps.
func (im *Image) Add(r Record) error {
	p, err := parse(r)
	if err != nil {
		return err
	}
	if p.checkpoint == nil {
		im.generations = max(im.generations, p.generation)
		im.put(im.after, string(r.Key), bytes.Clone(p.value))
		return nil
	}
	im.Checkpoint, im.generations = p.checkpoint, max(im.generations, p.checkpoint.Generation)
	for key, value := range im.after {
		im.remove(im.after, key)
		if value == nil {
			im.remove(im.settled, key)
		} else {
			im.put(im.settled, key, value)
		}
	}
	im.after = make(map[string][]byte) // a map that was large stays slow to walk through
	return nil
}

func (im *Image) put(into map[string][]byte, key string, value []byte) {
	im.remove(into, key)
	into[key] = value
	im.bytes += int64(imageEntrySize + len(key) + len(value))
}

func (im *Image) remove(from map[string][]byte, key string) {
	if old, has := from[key]; has {
		im.bytes -= int64(imageEntrySize + len(key) + len(old))
		delete(from, key)
	}
}

// Bytes returns the memory that the image takes.
func (im *Image) Bytes() int64 { return im.bytes }

// NextGeneration returns a generation that no record has.
func (im *Image) NextGeneration() uint64 { return im.generations + 1 }

// All returns the operators' keys and values of the checkpoint's generation, in the order of the keys.
func (im *Image) All() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for _, recordKey := range slices.Sorted(maps.Keys(im.settled)) {
			if generation, key := generationOf(recordKey); generation == im.Checkpoint.Generation && !yield([]byte(key), im.settled[recordKey]) {
				return
			}
		}
	}
}

// Undo returns the records that take back those after the last checkpoint. They must precede the next checkpoint.
func (im *Image) Undo() (records []Record) {
	for _, recordKey := range slices.Sorted(maps.Keys(im.after)) {
		generation, key := generationOf(recordKey)
		records = append(records, Entry(generation, []byte(key), im.settled[recordKey]))
	}
	return records
}

// Obsolete returns the tombstones for the entries of all generations but one.
func (im *Image) Obsolete(current uint64) (records []Record) {
	for _, recordKey := range slices.Sorted(maps.Keys(im.settled)) {
		if generation, _ := generationOf(recordKey); generation != current {
			records = append(records, Record{Key: []byte(recordKey)})
		}
	}
	return records
}

// generationOf returns the generation in the key of an entry's record, and the operator's key.
func generationOf(recordKey string) (generation uint64, key string) {
	rest := recordKey[len(magic)+1:]
	generation, size := binary.Uvarint([]byte(rest[:min(len(rest), binary.MaxVarintLen64)]))
	return generation, rest[size:]
}
