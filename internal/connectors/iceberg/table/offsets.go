package table

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
)

const (
	offsetsPrefix  = "millrace.offsets."
	offsetsVersion = 1
)

// ErrRolledBack says that the table's rows are not those that its offsets stand for.
var ErrRolledBack = errors.New("the table was rolled back or replaced")

// Stream is the records that one connector writes to one branch.
type Stream struct {
	Writer string // the name of the connector
	Branch string // "" is main
}

func (s Stream) branch() string { return cmp.Or(s.Branch, metadata.Main) }

// summaryKey has no branch, so the offsets follow the rows when one branch is set to the head of another.
func (s Stream) summaryKey() string { return offsetsPrefix + s.Writer }

func (s Stream) property() string {
	if s.branch() == metadata.Main {
		return s.summaryKey()
	}
	return s.summaryKey() + "@" + s.Branch
}

// Offsets says, by topic, which records a table has.
type Offsets map[string]TopicOffsets

// TopicOffsets has the next offset of each partition of a topic.
type TopicOffsets struct {
	ID   string // "" if the cluster has no topic ids
	Next map[int32]int64
}

// storedTopic is compact, because the metadata repeats it in every snapshot.
type storedTopic struct {
	ID   string  `json:"id,omitzero"`
	Next []int64 `json:"next"` // by partition, with NoOffset in the gaps
}

// maxPartitions is far more than a topic has.
const maxPartitions = 1 << 20

// MarshalJSON returns the stored form.
func (o TopicOffsets) MarshalJSON() ([]byte, error) {
	stored := storedTopic{ID: o.ID}
	for partition, next := range o.Next {
		if partition < 0 || partition >= maxPartitions {
			return nil, fmt.Errorf("a topic has no partition %d", partition)
		}
		for len(stored.Next) <= int(partition) {
			stored.Next = append(stored.Next, NoOffset)
		}
		stored.Next[partition] = next
	}
	return json.Marshal(stored)
}

// UnmarshalJSON reads the stored form.
func (o *TopicOffsets) UnmarshalJSON(text []byte) error {
	var stored storedTopic
	err := json.Unmarshal(text, &stored)
	*o = TopicOffsets{ID: stored.ID, Next: map[int32]int64{}}
	for partition, next := range stored.Next {
		if next != NoOffset {
			o.Next[int32(partition)] = next
		}
	}
	return err
}

// position is the value of the property and of the summary's key.
type position struct {
	Version        int     `json:"version"`
	Writer         string  `json:"writer"`
	SnapshotID     int64   `json:"snapshot-id"` // of the commit that has stored it
	SequenceNumber int64   `json:"sequence-number"`
	Topics         Offsets `json:"topics"`
}

func parsePosition(text string) (p position, err error) {
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return p, fmt.Errorf("the offsets in the table are invalid: %w", err)
	}
	if p.Version != offsetsVersion {
		return p, fmt.Errorf("the offsets in the table have version %d, and this release knows version %d; use the release that wrote them", p.Version,
			offsetsVersion)
	}
	if p.Topics == nil {
		p.Topics = Offsets{}
	}
	return p, nil
}

// record makes a draft store offsets.
func (d *Draft) record(s Stream, o Offsets) error {
	text, err := json.Marshal(position{offsetsVersion, s.Writer, d.snapshot.ID, d.snapshot.SequenceNumber, o}, json.Deterministic(true))
	d.snapshot.Summary[s.summaryKey()] = string(text)
	d.properties = map[string]string{s.property(): string(text)}
	return err
}

// RepeatOffsets copies the offsets of all writers from the branch's history into the summary of a draft that adds no rows. Without that:
// 1. the table is rolled back, 2. files are merged, 3. the last append expires, 4. nothing contradicts the property any more.
func (d *Draft) RepeatOffsets() {
	for s := range d.Base.Ancestors(d.parent) {
		for key, text := range s.Summary {
			if strings.HasPrefix(key, offsetsPrefix) && d.snapshot.Summary[key] == "" {
				d.snapshot.Summary[key] = text
			}
		}
	}
}

// Offsets loads the table, and returns which records of a stream it has. The caller may change the result.
func (t *Table) Offsets(ctx context.Context, s Stream) (Offsets, error) {
	m, err := t.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	return offsetsOf(m, s)
}

// offsetsOf compares the property with the branch's history. The property outlives the expiry of snapshots, and only the history notices
// a rollback, which leaves the properties as they are.
func offsetsOf(m *metadata.Table, s Stream) (Offsets, error) {
	var summary string
	var oldest *metadata.Snapshot
	for oldest = range m.Ancestors(Head(m, s.branch())) {
		if summary = oldest.Summary[s.summaryKey()]; summary != "" {
			break
		}
	}
	property := m.Properties[s.property()]
	if property == "" && summary == "" {
		return Offsets{}, nil
	}
	p, err := parsePosition(cmp.Or(property, summary))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.property(), err)
	}
	if property == "" || summary == property || summary == "" && mayDescend(m, oldest, p) {
		return p.Topics, nil
	}
	return nil, fmt.Errorf("%w: its property %s has the offsets of the snapshot %d, which the branch %s does not have. To write the missing records "+
		"again, remove the property. To keep the rows, set the branch back to that snapshot", ErrRolledBack, s.property(), p.SnapshotID, s.branch())
}

// mayDescend reports whether a branch, whose known history begins with oldest, can have had the snapshot of p before that.
func mayDescend(m *metadata.Table, oldest *metadata.Snapshot, p position) bool {
	switch {
	case oldest == nil || oldest.SequenceNumber <= p.SequenceNumber:
		return false
	case oldest.ParentID != nil:
		return true
	}
	// REPLACE TABLE starts a new history. But PyIceberg also removes the id of a parent that it expires, and then the snapshot
	// of p has expired as well, unless a ref keeps it.
	for _, ref := range m.Refs {
		if ref.SnapshotID == p.SnapshotID {
			return true
		}
	}
	return m.Snapshot(p.SnapshotID) == nil
}

// SetOffsets replaces the offsets of a stream, whatever they are, and changes no rows.
func (t *Table) SetOffsets(ctx context.Context, s Stream, o Offsets) error {
	return t.Commit(ctx, &Proposal{Branch: s.branch(), Operation: "append"}, func(d *Draft) error { return d.record(s, o) })
}

// Writers returns the offsets of each connector that writes to the table, as they were last read.
func (t *Table) Writers() map[string]Offsets {
	all := map[string]Offsets{}
	for key, text := range t.Metadata().Properties {
		if !strings.HasPrefix(key, offsetsPrefix) {
			continue
		}
		if p, err := parsePosition(text); err == nil {
			maps.Copy(p.Topics, all[p.Writer]) // of its other branches
			all[p.Writer] = p.Topics
		}
	}
	return all
}

// ApacheOffsets returns the summary of the newest snapshot that Apache's sink has committed to a branch, as the table was last read.
func (t *Table) ApacheOffsets(branch string) (summary map[string]string, found bool) {
	m := t.Metadata()
	for s := range m.Ancestors(Head(m, cmp.Or(branch, metadata.Main))) {
		for key := range s.Summary {
			if strings.HasPrefix(key, "kafka.connect.") {
				return s.Summary, true
			}
		}
	}
	return nil, false
}
