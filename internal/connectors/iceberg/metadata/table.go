// Package metadata is the JSON document that describes an Iceberg table, and the changes that a commit makes to it.
//
// Every object keeps the members that this package does not know, so a commit loses nothing that other writers have recorded.
package metadata

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// Main is the branch that readers see by default.
const Main = "main"

// Table is one version of a table's metadata. It is immutable.
type Table struct {
	FormatVersion      int               `json:"format-version"`
	UUID               string            `json:"table-uuid"`
	Location           string            `json:"location"`
	LastSequenceNumber int64             `json:"last-sequence-number"`
	LastUpdatedMs      int64             `json:"last-updated-ms"`
	LastColumnID       int               `json:"last-column-id"`
	CurrentSchemaID    int               `json:"current-schema-id"`
	Schemas            []*schema.Schema  `json:"schemas"`
	DefaultSpecID      int               `json:"default-spec-id"`
	Specs              []partition.Spec  `json:"partition-specs"`
	LastPartitionID    int               `json:"last-partition-id"`
	Properties         map[string]string `json:"properties"`
	CurrentSnapshotID  *int64            `json:"current-snapshot-id,omitzero"` // nil or -1 if there is none
	NextRowID          *int64            `json:"next-row-id,omitzero"`         // since format version 3
	Refs               map[string]Ref    `json:"refs"`
	Snapshots          []*Snapshot       `json:"snapshots"`
	Statistics         []SnapshotNote    `json:"statistics,omitzero"`
	PartitionStats     []SnapshotNote    `json:"partition-statistics,omitzero"`
	SnapshotLog        []SnapshotNote    `json:"snapshot-log"`
	MetadataLog        []PreviousVersion `json:"metadata-log"`
	Other              jsontext.Value    `json:",embed"`

	byID map[int64]*Snapshot
}

// Snapshot is the state of a table's files after a commit.
type Snapshot struct {
	ID             int64             `json:"snapshot-id"`
	ParentID       *int64            `json:"parent-snapshot-id,omitzero"`
	SequenceNumber int64             `json:"sequence-number,omitzero"`
	TimestampMs    int64             `json:"timestamp-ms"`
	ManifestList   string            `json:"manifest-list,omitzero"` // a snapshot from format version 1 may lack it
	Summary        map[string]string `json:"summary,omitzero"`
	SchemaID       *int              `json:"schema-id,omitzero"`
	FirstRowID     *int64            `json:"first-row-id,omitzero"` // since format version 3
	AddedRows      *int64            `json:"added-rows,omitzero"`   // the number of row ids that the snapshot has taken
	Other          jsontext.Value    `json:",embed"`
}

// Ref is a branch or a tag.
type Ref struct {
	SnapshotID       int64          `json:"snapshot-id"`
	Type             string         `json:"type"`
	MinSnapshots     *int64         `json:"min-snapshots-to-keep,omitzero"`
	MaxSnapshotAgeMs *int64         `json:"max-snapshot-age-ms,omitzero"`
	Other            jsontext.Value `json:",embed"`
}

// IsBranch reports whether commits may move the ref.
func (r Ref) IsBranch() bool { return r.Type == "branch" }

// SnapshotNote is an entry of a list that is about a snapshot, and ends with it.
type SnapshotNote struct {
	SnapshotID  int64          `json:"snapshot-id"`
	TimestampMs *int64         `json:"timestamp-ms,omitzero"`
	Other       jsontext.Value `json:",embed"`
}

// PreviousVersion is an entry of the metadata log.
type PreviousVersion struct {
	File        string         `json:"metadata-file"`
	TimestampMs int64          `json:"timestamp-ms"`
	Other       jsontext.Value `json:",embed"`
}

// Definition describes a new table.
type Definition struct {
	Schema     *schema.Schema
	Spec       partition.Spec
	Properties map[string]string // "format-version" chooses the version, as in Iceberg's library
}

// New returns the first version of a table.
func New(location string, d Definition, now time.Time) (*Table, error) {
	t := &Table{
		FormatVersion: 2, UUID: uuid.New().String(), Location: location, LastUpdatedMs: now.UnixMilli(),
		LastColumnID: d.Schema.LastID(), Schemas: []*schema.Schema{d.Schema},
		Specs: []partition.Spec{d.Spec}, LastPartitionID: partition.FirstFieldID - 1 + len(d.Spec.Fields),
		Properties: maps.Clone(d.Properties), CurrentSnapshotID: new(int64(-1)),
		Other: jsontext.Value(`{"default-sort-order-id":0,"sort-orders":[{"order-id":0,"fields":[]}]}`),
	}
	t.FormatVersion = int(t.Number("format-version", 2))
	delete(t.Properties, "format-version")
	if t.FormatVersion == 3 {
		t.NextRowID, t.CurrentSnapshotID = new(int64(0)), nil
	}
	return t, t.index()
}

// Parse reads a metadata file of format version 2 or 3.
func Parse(text []byte) (*Table, error) {
	t := new(Table)
	if err := json.Unmarshal(text, t); err != nil {
		return nil, fmt.Errorf("the table's metadata is invalid: %w", err)
	}
	return t, t.index()
}

// index checks what the methods rely on, and completes the table.
func (t *Table) index() error {
	switch {
	case t.FormatVersion == 1:
		return errors.New("the table has format version 1; upgrade it with ALTER TABLE … SET TBLPROPERTIES ('format-version'='2')")
	case t.FormatVersion != 2 && t.FormatVersion != 3:
		return fmt.Errorf("the table has format version %d; versions 2 and 3 are supported", t.FormatVersion)
	case t.UUID == "" || t.Location == "":
		return errors.New("the table's metadata has no table-uuid or no location")
	case slices.Contains(t.Schemas, nil) || slices.Contains(t.Snapshots, nil) || t.Schema() == nil:
		return errors.New("the table's metadata lacks a schema or a snapshot")
	case t.FormatVersion == 3 && t.NextRowID == nil:
		return errors.New("the table's metadata has no next-row-id")
	}
	if _, found := t.SpecByID(t.DefaultSpecID); !found {
		return errors.New("the table's metadata lacks its default partition spec")
	}
	t.byID = make(map[int64]*Snapshot, len(t.Snapshots))
	for _, s := range t.Snapshots {
		t.byID[s.ID] = s
	}
	if _, has := t.Refs[Main]; !has && t.CurrentSnapshotID != nil && *t.CurrentSnapshotID != -1 {
		t.Refs = with(t.Refs, map[string]Ref{Main: {SnapshotID: *t.CurrentSnapshotID, Type: "branch"}})
	}
	for name, ref := range t.Refs {
		if t.byID[ref.SnapshotID] == nil {
			return fmt.Errorf("the table's metadata lacks the snapshot %d of %s", ref.SnapshotID, name)
		}
	}
	return nil
}

// with returns a new map with the entries of both.
func with[V any](old, added map[string]V) map[string]V {
	both := make(map[string]V, len(old)+len(added))
	maps.Copy(both, old)
	maps.Copy(both, added)
	return both
}

// Marshal returns the content of a metadata file.
func (t *Table) Marshal() ([]byte, error) { return json.Marshal(t, json.Deterministic(true)) }

// Schema returns the current schema.
func (t *Table) Schema() *schema.Schema { return t.SchemaByID(t.CurrentSchemaID) }

// SchemaByID returns nil if the table has no such schema.
func (t *Table) SchemaByID(id int) *schema.Schema {
	if i := slices.IndexFunc(t.Schemas, func(s *schema.Schema) bool { return s.ID == id }); i >= 0 {
		return t.Schemas[i]
	}
	return nil
}

// Spec returns the spec by which new files are partitioned.
func (t *Table) Spec() partition.Spec {
	spec, _ := t.SpecByID(t.DefaultSpecID)
	return spec
}

// SpecByID returns a current or former partition spec.
func (t *Table) SpecByID(id int) (partition.Spec, bool) {
	if i := slices.IndexFunc(t.Specs, func(s partition.Spec) bool { return s.ID == id }); i >= 0 {
		return t.Specs[i], true
	}
	return partition.Spec{}, false
}

// Snapshot returns nil if the table has no such snapshot.
func (t *Table) Snapshot(id int64) *Snapshot { return t.byID[id] }

// Head returns the snapshot of a branch or a tag, or nil.
func (t *Table) Head(name string) *Snapshot {
	if ref, found := t.Refs[name]; found {
		return t.byID[ref.SnapshotID]
	}
	return nil
}

// Ancestors yields a snapshot, which may be nil, and then its ancestors up to the first that has expired.
func (t *Table) Ancestors(s *Snapshot) iter.Seq[*Snapshot] {
	return func(yield func(*Snapshot) bool) {
		next := s
		for range len(t.Snapshots) { // damaged metadata may have a cycle
			if next == nil || !yield(next) || next.ParentID == nil {
				return
			}
			next = t.byID[*next.ParentID]
		}
	}
}

// Number returns a property, or otherwise if it is not set to a number.
func (t *Table) Number(property string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(strings.TrimSpace(t.Properties[property]), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// Enabled returns a property as Java reads a boolean, or otherwise if it is not set.
func (t *Table) Enabled(property string, otherwise bool) bool {
	if text, set := t.Properties[property]; set {
		return strings.EqualFold(text, "true")
	}
	return otherwise
}
