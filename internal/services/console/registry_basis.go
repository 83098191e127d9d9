package console

import (
	"cmp"
	"slices"
)

// subjectState is a subject in a preview.
type subjectState struct {
	Versions []int       `json:"versions"`
	Deleted  []int       `json:"deleted,omitempty"` // the soft-deleted versions, in the preview of a deletion
	Schema   *schemaLine `json:"schema"`            // the version that the path names, or else the latest; null if the subject has none
}

// subjectBasis has the versions of a subject. It includes a schema, to distinguish the subject from one that is recreated with the same name.
func (c *Console) subjectBasis(r *call) (basis, error) {
	if c.registry == nil {
		return basis{}, errNoRegistry
	}
	name, s := r.PathValue("subject"), subjectState{Versions: []int{}}
	err := c.registry.call(r.ctx, "GET", pathOf("subjects", name, "versions"), nil, &s.Versions)
	switch {
	case missing(err) && r.Method != "DELETE":
		err = nil
	case err == nil:
		s.Schema = new(schemaLine)
		err = c.registry.call(r.ctx, "GET", pathOf("subjects", name, "versions", cmp.Or(r.PathValue("version"), "latest")), nil, s.Schema)
		s.Schema.fill()
	}
	if err == nil && r.Method == "DELETE" {
		err = c.registry.call(r.ctx, "GET", pathOf("subjects", name, "versions")+"?deleted=true", nil, &s.Deleted)
		s.Deleted = slices.DeleteFunc(s.Deleted, func(version int) bool { return slices.Contains(s.Versions, version) })
	}
	return basis{what: "The subject " + name, shown: s, fixed: s, absent: s.Schema == nil}, err
}

// compatibilityBasis has the level of a subject, which is "" if the global one applies, or the global level.
func (c *Console) compatibilityBasis(r *call) (basis, error) {
	if c.registry == nil {
		return basis{}, errNoRegistry
	}
	at := "/config"
	if subject := r.PathValue("subject"); subject != "" {
		at = pathOf("config", subject)
	}
	var own level
	if err := c.registry.call(r.ctx, "GET", at, nil, &own); err != nil && !missing(err) {
		return basis{}, err
	}
	return basis{what: "The compatibility level", shown: own.Level, fixed: own.Level}, nil
}
