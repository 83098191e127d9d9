// Package state is the format of a stored view's state topic, and reads a partition of it. README.md describes the records.
package state

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/murmur3"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// Version is that of the records which this release writes. It reads all older versions.
const Version = 1

// The records of a partition:
//
//	             key                                             value
//	checkpoint   magic │ 'c'                                     version │ JSON
//	entry        magic │ 'e' │ generation │ the operator's key   version │ the operator's value, or a tombstone
//
// The version is one byte, and the generation an unsigned varint.
const (
	magic                     = "\xffmrv"
	checkpointKind, entryKind = 'c', 'e'
)

// IsKey reports whether a key is that of a state topic.
func IsKey(key []byte) bool { return bytes.HasPrefix(key, []byte(magic)) }

// Checkpoint ends each transaction of a shard. It says which input the entries before it stand for, and which output they have produced.
type Checkpoint struct {
	View   string `json:"view"`
	Shard  int    `json:"shard"`
	Shards int    `json:"shards"`
	Append bool   `json:"append,omitempty"`

	Query     string          `json:"query"`
	Columns   string          `json:"columns"`   // a hash of the declared columns, the key and the format
	Types     json.RawMessage `json:"types"`     // of the fields of plain JSON
	Operators []string        `json:"operators"` // the canonical text of each operator that has entries

	Generation uint64 `json:"generation"` // of the entries that count; 0 until the view has a state
	Step       int64  `json:"step"`       // rises with each transaction, also across generations
	// Entries and Checksum are those of the generation. They show that an entry is missing or outdated.
	Entries  int64  `json:"entries"`
	Checksum uint64 `json:"checksum"`
	// Unfinished says that the output may differ from the state, because the rows of a step have needed several transactions.
	Unfinished bool `json:"unfinished,omitempty"`
	// BeganEmpty says that the output had no rows before the view, so that an unfinished first generation has nothing to lose.
	BeganEmpty bool `json:"beganEmpty,omitempty"`

	// Sources has the name of its topic for a stream. A table or a second use of a topic has a suffix that begins with #.
	Sources map[string]Topic `json:"sources"`
	Output  Topic            `json:"output"`
	// Rejects is the topic for rejects, once the view has claimed it.
	Rejects string `json:"rejects,omitempty"`

	At        time.Time             `json:"at"` // the value of now()
	Watermark time.Time             `json:"watermark,omitzero"`
	Frozen    time.Time             `json:"frozen,omitzero"`
	Closed    bool                  `json:"closed,omitempty"` // the output has rows that the state no longer has
	Rows      int64                 `json:"rows"`
	Skipped   []connectors.Position `json:"skipped,omitempty"`
	Rejected  int64                 `json:"rejected,omitempty"`
	Rebuilt   int64                 `json:"rebuilt,omitempty"` // the last request that was carried out
}

// Topic has the positions of a view in one topic.
type Topic struct {
	ID         string             `json:"id"`
	Count      int                `json:"count,omitempty"` // of its partitions
	Partitions map[int32]Position `json:"partitions,omitempty"`
	// HistoryFrom is the time before which compaction may have removed versions of an as-of join's table that the view has not read.
	HistoryFrom time.Time `json:"historyFrom,omitzero"`
}

// Position is the place behind what a view has read or written of a partition.
type Position struct {
	First int64 `json:"first,omitempty"` // where the view has begun
	Next  int64 `json:"next"`
	// Last is the offset of the last record, and Hash is its HashRecord, or 0 if there was none. The id of a topic does not show that the
	// position is valid: a restore changes it, and an unclean election or a forced promotion keeps it while other records get the offsets.
	Last int64  `json:"last,omitempty"`
	Hash uint64 `json:"hash,omitempty"`
	// Times shows up to which event time deleted records matter.
	Times Times `json:"times,omitempty"`
}

// HashRecord identifies a record by what a mirror keeps of it. stamp is the timestamp of a source's record, and the step of one of the output.
// The result is not 0.
func HashRecord(key, value []byte, stamp int64) uint64 {
	high, low := murmur3.SeedSum128(uint64(stamp), 0, key)
	hash, _ := murmur3.SeedSum128(high, low, value)
	return max(hash, 1)
}

// Related reports whether two ids are those of a topic and of its restored copy, or the same.
func Related(a, b string) bool {
	x, _ := base64.StdEncoding.DecodeString(a)
	y, _ := base64.StdEncoding.DecodeString(b)
	size := len(kafka.TopicID{})
	return a == b || len(x) == size && len(y) == size && copyrules.Related(kafka.TopicID(x), kafka.TopicID(y))
}

// Record is a record of the state topic. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Record returns the record of the checkpoint.
func (c *Checkpoint) Record() (Record, error) {
	text, err := json.Marshal(c)
	return Record{append([]byte(magic), checkpointKind), append([]byte{Version}, text...)}, err
}

// Entry returns the record of an entry. It copies an operator's key and value, which is nil for a removed entry.
func Entry(generation uint64, key, value []byte) Record {
	b := make([]byte, 0, len(magic)+2+binary.MaxVarintLen64+len(key)+len(value))
	b = append(binary.AppendUvarint(append(append(b, magic...), entryKind), generation), key...)
	r := Record{Key: b[:len(b):len(b)]}
	if value != nil {
		r.Value = append(append(b[len(b):], Version), value...)
	}
	return r
}

// ErrForeign is the error of a record that no view has written.
var ErrForeign = errors.New("it is not a record of a view's state")

// parsed is a checkpoint, or else an entry.
type parsed struct {
	checkpoint *Checkpoint
	generation uint64
	key, value []byte
}

func parse(r Record) (p parsed, _ error) {
	rest, is := bytes.CutPrefix(r.Key, []byte(magic))
	switch {
	case !is || len(rest) == 0 || r.Value != nil && len(r.Value) == 0:
		return p, ErrForeign
	case r.Value != nil && r.Value[0] > Version:
		return p, fmt.Errorf("it has version %d of the format, and this release reads up to version %d; upgrade the worker", r.Value[0], Version)
	case r.Value != nil:
		p.value = r.Value[1:]
	}
	if rest[0] == checkpointKind {
		if json.Unmarshal(p.value, &p.checkpoint) != nil || p.checkpoint == nil {
			return p, errors.New("it is a damaged or deleted checkpoint")
		}
		return p, nil
	}
	generation, size := binary.Uvarint(rest[1:])
	if rest[0] != entryKind || size <= 0 {
		return p, ErrForeign
	}
	p.generation, p.key = generation, rest[1+size:]
	return p, nil
}
