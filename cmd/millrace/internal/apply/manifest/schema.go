package manifest

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a schema that a subject has. A reference with the version 0 means the schema that the same files declare for the referenced subject
// or, if they declare none, the latest version.
type Schema struct {
	Header
	subjects.Draft
	// Compatibility is "" if the resource does not say.
	Compatibility string
}

func (r *reader) schema(one resource) {
	spec := one.spec.only("subject", "type", "schema", "file", "references", "compatibility", "normalize", "state")
	s := Schema{Header: one.Header}
	s.Name, s.Absent = cmp.Or(spec.get("subject").name(), s.Name), one.absent()
	if s.Name == "." || s.Name == ".." {
		r.problem(s.Line, "a subject cannot have the name %q", s.Name)
	}
	s.Subject, s.Normalize = s.Name, spec.get("normalize").flag(false)
	var levels []string
	for _, level := range format.Levels {
		levels = append(levels, string(level))
	}
	s.Compatibility = spec.get("compatibility").oneOf(levels...)
	if !s.Absent {
		s.Schema = r.schemaText(spec)
	}
	for _, item := range spec.get("references").items() {
		m := item.mapping().only("name", "subject", "version")
		version, _ := m.get("version").integer(1, math.MaxInt32)
		s.Schema.References = append(s.Schema.References,
			format.Reference{Name: m.get("name").required().name(), Subject: m.get("subject").required().name(), Version: int(version)})
	}
	if r.claim(s.Header, "subject "+s.Name) {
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

// orderSchemas puts each schema after those that it refers to.
func (r *reader) orderSchemas() {
	bySubject := make(map[string]*Schema)
	for i := range r.set.Schemas {
		bySubject[r.set.Schemas[i].Name] = &r.set.Schemas[i]
	}
	var ordered []Schema
	done := make(map[string]bool) // false while its references are visited
	var visit func(s *Schema)
	visit = func(s *Schema) {
		if _, seen := done[s.Name]; seen {
			return
		}
		done[s.Name] = false
		for _, ref := range s.Schema.References {
			other := bySubject[ref.Subject]
			if other == nil {
				continue
			}
			visit(other)
			switch r.name = s.File; {
			case other.Absent && !s.Absent:
				r.problem(s.Line, "subject %s refers to %s, which is marked absent at %s", s.Name, other.Name, other.Location())
			case !done[other.Name] && ref.Version == 0:
				r.problem(s.Line, "subject %s refers to itself through %s; give that reference a version", s.Name, other.Name)
			}
		}
		done[s.Name], ordered = true, append(ordered, *s)
	}
	for i := range r.set.Schemas {
		visit(&r.set.Schemas[i])
	}
	r.set.Schemas = ordered
}
