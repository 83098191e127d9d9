package format

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// Kind is the consistency guarantee of a restore point. A greater value guarantees less.
type Kind uint8

// The kinds of points.
const (
	Exact   Kind = iota // each transaction is whole or absent, with its offsets
	Loose               // no application skips a record; the last transactions may be incomplete
	Partial             // all that was copied, without promises
)

var kindNames = []string{"exact", "loose", "partial"}

func (k Kind) String() string { return kindNames[k] }

// MarshalText returns the name of the kind.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// ParseKind reads the name of a kind.
func ParseKind(name string) (Kind, error) {
	if i := slices.Index(kindNames, name); i >= 0 {
		return Kind(i), nil
	}
	return 0, fmt.Errorf("%q is no kind of point; the kinds are exact, loose and partial", name)
}

// Header is the beginning of a point. Points are numbered from 1 without gaps.
type Header struct {
	Number int64
	Kind   Kind
	Time   time.Time // of the cut; it never decreases
	// Needs is the oldest point whose contents, packs or settings this point or a later one needs. It never decreases.
	Needs int64
	// LastExact is the newest exact point up to this one, and LastLoose the newest that is exact or loose; 0 for none.
	LastExact, LastLoose int64
}

// Last returns the number of the newest point up to this one that is of a kind or better, or 0.
func (h Header) Last(accept Kind) int64 {
	return [...]int64{h.LastExact, h.LastLoose, h.Number}[accept]
}

// Point is a restore point: the state of the cluster at one moment. The last point is also the whole state of the writer.
type Point struct {
	Header
	Digest Digest // set by Backup.Point
	Packs  []Pack // written since the point before

	Settings     store.Ref
	SettingsTime time.Time // when that object was written
	Topics       []Topic   // sorted by name
	Groups       []Group   // sorted by name
	Deleted      []Deleted // oldest first
	Tallies      []Tally   // oldest first

	Keep, Renew time.Duration // the writer's options
	LastCopy    CopyID        // the greatest id so far
	Missed      int64         // offsets that the source deleted before they were copied, since the backup began
	Reasons     []string      // why the point is not exact
	Warnings    []string      // what else the backup lacks
}

// Copies yields the copies that the writer goes on with, including the renewals, each after its topic.
func (p *Point) Copies(yield func(string, Copy) bool) {
	for _, t := range p.Topics {
		for _, part := range t.Partitions {
			for _, c := range part.Copies {
				if !yield(t.Name, c) {
					return
				}
			}
		}
	}
}

// Topic is a topic of a point.
type Topic struct {
	Name       string
	ID         kafka.TopicID
	Linked     bool        // a link writes it, so its transactions may be incomplete in any kind of point
	Partitions []Partition // by number
}

// CopyID identifies a copy within a backup. Ids begin at 1.
type CopyID int64

// Cut is the part of a copy that a point restores. The first batch may begin before Start, and the copy may go on after End.
type Cut struct {
	Copy       CopyID
	Start, End int64
	A          int64 // an exact point has no commit marker in [A, End)
	FirstPoint int64 // no earlier point lists a piece in [Start, End); 0 if that range is empty
}

// Partition is a partition of a point.
type Partition struct {
	Cut
	LeaderEpoch int32
	Copies      []Copy // for the writer: the current copy, and the one that renews it
}

// Copy is the progress of a sequence of pieces of one partition. A copy only grows.
type Copy struct {
	ID          CopyID
	First, Next int64     // its pieces cover [First, Next)
	Epoch       int32     // the leader epoch of its last batch, or -1
	Complete    time.Time // when it last had the whole log of the source; at first, when it began
	CaughtUp    bool      // it has had the whole log
	Stale       bool      // it may lack tombstones, because catching up took longer than delete.retention.ms
	Marks       []Mark    // by offset; the first is at or before First
}

// Mark says that the pieces of a copy from an offset on are listed by a point or later ones.
type Mark struct {
	Offset, Point int64
	Time          time.Time
}

// Group has the committed offsets of a group, or the start offsets of a share group.
type Group struct {
	Name    string
	Share   bool
	Offsets []Offset // sorted by topic and partition
}

// Offset is the position of a group in a partition. It may lie outside the partition's cut.
type Offset struct {
	Topic       string
	Partition   int32
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// Deleted is a topic that the source no longer has.
type Deleted struct {
	Name  string
	ID    kafka.TopicID
	Time  time.Time // when the backup noticed
	Point int64     // has all that was copied of the topic, its settings and its last offsets
}

// Pack is an object that consists of pieces, without any bytes between them.
type Pack struct {
	store.Ref
	Size   int64
	Pieces []Piece // by position
}

// Piece is a run of whole batches of one partition, as the source sent them.
type Piece struct {
	Copy CopyID
	// First is the Next of the piece before. Compaction may have removed any offsets in [First, Next), even all.
	First, Next      int64
	Position, Length int64
	MaxTimestamp     int64
	CRC              uint32
	Epoch            int32 // the leader epoch of the last batch
	Transactional    bool  // some batch is part of a transaction, or ends one
}
