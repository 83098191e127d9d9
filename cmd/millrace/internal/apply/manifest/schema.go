package manifest

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a schema that a subject has. A reference with the version 0 means the last schema that the same files declare for the referenced
// subject or, if they declare none, the latest version. A reference to a Version that the files declare means that schema, whichever number
// the registry gives it.
type Schema struct {
	Header
	subjects.Draft
	RegistryConfig
	// Version orders the resources of one subject. It is 0 if the resource does not say.
	Version int
	// Superseded says that the files declare a later version too.
	Superseded bool
	// Earlier is the Version that the files declare before this one, or 0.
	Earlier int
}

// Label identifies a declared schema.
type Label struct {
	Subject string
	Version int // 0 for the last one
}

// Referenced returns the label that a reference of the schema names.
func (s *Schema) Referenced(ref format.Reference) Label {
	return Label{state.ResolveReference(s.Name, ref.Subject), ref.Version}
}

// Labels returns those under which references find the schema.
func (s *Schema) Labels() (all []Label) {
	if s.Version > 0 {
		all = append(all, Label{s.Name, s.Version})
	}
	if !s.Superseded {
		all = append(all, Label{Subject: s.Name})
	}
	return all
}

func (r *reader) schema(one resource) {
	spec := one.spec.only("subject", "version", "type", "schema", "file", "references", "metadata", "ruleSet", "compatibility", "config",
		"normalize", "state")
	s := Schema{Header: one.Header, RegistryConfig: registryConfig(spec)}
	s.Name, s.Absent = cmp.Or(spec.get("subject").name(), s.Name), one.absent()
	if s.Name == "." || s.Name == ".." {
		r.problem(s.Line, "a subject cannot have the name %q", s.Name)
	}
	s.Subject, s.Normalize = s.Name, spec.get("normalize").flag(false)
	version, _ := spec.get("version").integer(1, math.MaxInt32)
	if s.Version = int(version); s.Absent && s.Version > 0 {
		spec.get("version").refuse("cannot go with state: absent, which deletes the whole subject")
	}
	if !s.Absent {
		s.Schema = r.schemaText(spec)
		spec.get("metadata").decode(&s.Schema.Metadata)
		spec.get("ruleSet").decode(&s.Schema.RuleSet)
	}
	for _, item := range spec.get("references").items() {
		m := item.mapping().only("name", "subject", "version")
		version, _ := m.get("version").integer(1, math.MaxInt32)
		s.Schema.References = append(s.Schema.References,
			format.Reference{Name: m.get("name").required().name(), Subject: m.get("subject").required().name(), Version: int(version)})
	}
	what := "subject " + s.Name
	if s.Version > 0 {
		what = fmt.Sprintf("version %d of %s", s.Version, what)
	}
	if r.claim(s.Header, what) {
		r.set.Schemas = append(r.set.Schemas, s)
	}
}

// schemaText reads the type and the text of a schema. The text comes from spec.schema, or from the file that spec.file names.
func (r *reader) schemaText(spec mapping) (s format.Schema) {
	text, file := spec.get("schema"), spec.get("file")
	name := file.name()
	switch {
	case text.null() == file.null():
		spec.refuse("must have either schema or file")
	case text.is(yaml.MappingNode) || text.is(yaml.SequenceNode):
		text.refuse("must be a string; write schema: | and the schema on the lines below")
	case name != "":
		s.Text = r.schemaFile(file, name)
	default:
		s.Text, _ = text.scalar()
	}
	s.Type = cmp.Or(format.Type(strings.ToUpper(spec.get("type").oneOf("avro", "json", "protobuf"))), subjects.TypeOf(name, s.Text))
	return s
}

// schemaFile reads a schema file. A relative path is resolved against the directory of the manifest.
func (r *reader) schemaFile(v value, path string) string {
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.name), path)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		v.refuse("names %s, which is not a regular file", path)
		return ""
	}
	data, err := r.load(path)
	if err != nil {
		v.refuse("is not usable: %v", err)
	}
	text, err := smallfile.Text(data, smallfile.Slashes)
	if err != nil {
		v.refuse("is not usable: %s: %v", path, err)
	}
	return text
}

// linkVersions marks the superseded schemas, and returns the earlier version of each schema that has one.
func (r *reader) linkVersions() map[*Schema]*Schema {
	var sorted []*Schema
	for i := range r.set.Schemas {
		sorted = append(sorted, &r.set.Schemas[i])
	}
	slices.SortFunc(sorted, func(a, b *Schema) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version)) })
	earlier := make(map[*Schema]*Schema)
	for i := 1; i < len(sorted); i++ {
		before, s := sorted[i-1], sorted[i]
		if before.Name != s.Name {
			continue
		}
		before.Superseded, s.Earlier, earlier[s] = true, before.Version, before
		switch r.name = before.File; {
		case before.Version == 0:
			r.problem(before.Line, "subject %s is also declared at %s, so this resource needs a version too", s.Name, s.Location())
		case before.Compatibility != "" || before.Config != nil:
			r.problem(before.Line, "only the last version of subject %s may have compatibility or config; it is at %s or later", s.Name, s.Location())
		}
	}
	return earlier
}

// orderSchemas puts each schema after its earlier versions, and after those that it refers to.
func (r *reader) orderSchemas() {
	earlier, byLabel := r.linkVersions(), make(map[Label]*Schema)
	for i := range r.set.Schemas {
		for _, label := range r.set.Schemas[i].Labels() {
			byLabel[label] = &r.set.Schemas[i]
		}
	}
	var ordered []Schema
	done := make(map[*Schema]bool) // false while its references are visited
	var visit func(s *Schema)
	visit = func(s *Schema) {
		if _, seen := done[s]; seen || s == nil {
			return
		}
		done[s] = false
		visit(earlier[s])
		for _, ref := range s.Schema.References {
			label := s.Referenced(ref)
			other := cmp.Or(byLabel[label], byLabel[Label{Subject: label.Subject}])
			if other == nil {
				continue
			}
			visit(other)
			switch r.name = s.File; {
			case other.Absent && !s.Absent:
				r.problem(s.Line, "subject %s refers to %s, which is marked absent at %s", s.Name, other.Name, other.Location())
			case !done[other] && ref.Version == 0:
				r.problem(s.Line, "subject %s refers to itself through %s; give that reference a version", s.Name, other.Name)
			case !done[other] && ref.Version == other.Version:
				r.problem(s.Line, "subject %s refers to itself through version %d of %s", s.Name, other.Version, other.Name)
			}
		}
		done[s], ordered = true, append(ordered, *s)
	}
	for i := range r.set.Schemas {
		visit(&r.set.Schemas[i])
	}
	r.set.Schemas = ordered
}
