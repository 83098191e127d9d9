package catalog

import (
	"encoding/json/jsontext"
	"maps"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// commitRequest is the body of a commit to a REST catalog, which applies the updates only if all requirements hold.
type commitRequest struct {
	Identifier   identifier    `json:"identifier"`
	Requirements []requirement `json:"requirements"`
	Updates      []update      `json:"updates"`
}

type identifier struct {
	Namespace []string `json:"namespace"`
	Name      string   `json:"name"`
}

type requirement struct {
	Type         string         `json:"type"`
	UUID         string         `json:"uuid,omitzero"`
	Ref          string         `json:"ref,omitzero"`
	SnapshotID   jsontext.Value `json:"snapshot-id,omitzero"` // null: the ref must not exist
	SchemaID     *int           `json:"current-schema-id,omitzero"`
	LastColumnID *int           `json:"last-assigned-field-id,omitzero"`
}

type update struct {
	Action       string             `json:"action"`
	Schema       *schema.Schema     `json:"schema,omitzero"`
	LastColumnID int                `json:"last-column-id,omitzero"` // deprecated, but older catalogs require it
	SchemaID     int                `json:"schema-id,omitzero"`
	Snapshot     *metadata.Snapshot `json:"snapshot,omitzero"`
	Properties   map[string]string  `json:"updates,omitzero"`
	SnapshotIDs  []int64            `json:"snapshot-ids,omitzero"`

	RefName string        `json:"ref-name,omitzero"`
	Ref     *metadata.Ref `json:",embed"`
}

// lastAddedSchema stands for the id that the catalog gives the schema of the same request.
const lastAddedSchema = -1

func commitRequestOf(a address, base *metadata.Table, c metadata.Change) commitRequest {
	r := commitRequest{Identifier: identifier{a.namespace, a.name}, Requirements: []requirement{{Type: "assert-table-uuid", UUID: base.UUID}}}
	if c.Schema != nil {
		r.Requirements = append(r.Requirements,
			requirement{Type: "assert-current-schema-id", SchemaID: &base.CurrentSchemaID},
			requirement{Type: "assert-last-assigned-field-id", LastColumnID: &base.LastColumnID})
		r.Updates = append(r.Updates,
			update{Action: "add-schema", Schema: c.Schema, LastColumnID: max(base.LastColumnID, c.Schema.LastID())},
			update{Action: "set-current-schema", SchemaID: lastAddedSchema})
	}
	if c.Snapshot != nil {
		r.Requirements = append(r.Requirements, unmoved(base, c.Branch))
		r.Updates = append(r.Updates,
			update{Action: "add-snapshot", Snapshot: c.Snapshot},
			update{Action: "set-snapshot-ref", RefName: c.Branch, Ref: new(base.MovedRef(c))})
	}
	if len(c.Properties) > 0 {
		r.Updates = append(r.Updates, update{Action: "set-properties", Properties: c.Properties})
	}
	if len(c.RemoveSnapshots) > 0 {
		for _, name := range slices.Sorted(maps.Keys(base.Refs)) { // a ref may have been set back to one of the snapshots
			r.Requirements = append(r.Requirements, unmoved(base, name))
		}
		for _, id := range c.RemoveSnapshots { // Iceberg's library before 1.10 takes only one id in each update
			r.Updates = append(r.Updates, update{Action: "remove-snapshots", SnapshotIDs: []int64{id}})
		}
	}
	return r
}

func unmoved(base *metadata.Table, name string) requirement {
	id := "null"
	if ref, exists := base.Refs[name]; exists {
		id = strconv.FormatInt(ref.SnapshotID, 10)
	}
	return requirement{Type: "assert-ref-snapshot-id", Ref: name, SnapshotID: jsontext.Value(id)}
}
