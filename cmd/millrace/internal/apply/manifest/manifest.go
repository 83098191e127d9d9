// Package manifest reads the YAML files of `millrace apply`: Strimzi's KafkaTopic, KafkaUser and KafkaConnector, and Millrace's Schema,
// Group, UserGroup, TopicPolicy, MaterializedView, ClusterDefaults and RegistryDefaults.
//
// Every field is read, noted as having no effect, or refused by name with its file and line. Nothing here talks to a cluster.
package manifest

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// Header has the fields that all resources share.
type Header struct {
	Kind string
	// Name is the name in the cluster: that of the topic, the user, the connector or the subject.
	Name string
	File string
	Line int
	// Absent is spec.state: absent.
	Absent bool
	// Notes name the fields that have no effect.
	Notes []string
}

// Location returns FILE:LINE.
func (h Header) Location() string { return fmt.Sprintf("%s:%d", h.File, h.Line) }

// Skipped is a document that is not applied.
type Skipped struct {
	Header
	Why string
}

// Set has the resources that the manifest files declare. Resources keep the order of the files, except that a schema follows those that it refers to.
type Set struct {
	ClusterDefaults  []ClusterDefaults // at most one
	RegistryDefaults []RegistryDefaults

	Policies   []Policy
	Topics     []Topic
	Groups     []ClientGroup
	Users      []User
	Schemas    []Schema
	Connectors []Connector
	Skipped    []Skipped
}

// Add appends the resources of another set, which must have other names.
func (s *Set) Add(other *Set) {
	s.Policies, s.Topics = append(s.Policies, other.Policies...), append(s.Topics, other.Topics...)
	s.Groups, s.Users = append(s.Groups, other.Groups...), append(s.Users, other.Users...)
	s.Schemas, s.Connectors = append(s.Schemas, other.Schemas...), append(s.Connectors, other.Connectors...)
	s.ClusterDefaults, s.RegistryDefaults = append(s.ClusterDefaults, other.ClusterDefaults...), append(s.RegistryDefaults, other.RegistryDefaults...)
	s.Skipped = append(s.Skipped, other.Skipped...)
}

// OrderSchemas does for the schemas of added sets what Read does for those of its files. The error names the circular references.
func (s *Set) OrderSchemas() error {
	r := &reader{set: *s}
	r.orderSchemas()
	s.Schemas = r.set.Schemas
	return errors.Join(r.problems...)
}

// Source says where the resources are.
type Source struct {
	// Paths are files, directories, or Stdin.
	Paths []string
	Input io.Reader
	// Secrets is the directory that has the file NAME/KEY for each secretKeyRef; "" for none.
	Secrets string
	// Clusters are values of the label strimzi.io/cluster. If there are any, resources with another value are skipped.
	Clusters []string
}

// Stdin is the path that means Source.Input.
const Stdin = "-"

// Read reads all files. The error has one line for each problem. The stamp is valid with an error, too.
func (s Source) Read() (*Set, Stamp, error) {
	r := newReader(s)
	files, err := list(s.Paths)
	if err != nil {
		return nil, Stamp{}, err
	}
	for _, f := range files {
		r.file(f)
	}
	if r.documents == 0 && len(r.problems) == 0 {
		return nil, r.stamp, errors.New("the input has no resource")
	}
	set, err := r.finish()
	return set, r.stamp, err
}

// reader collects the resources and the problems of all files.
type reader struct {
	set       Set
	problems  []error
	documents int
	groups    []group
	source    Source
	stamp     Stamp
	left      limits
	open      func(string) (*os.File, error) // fuzzing opens no file
	name      string                         // of the file that is being read
	claims    map[string]Header              // the resource that manages a topic, a principal, a connector or a subject
	clusters  map[bool]labelled              // the first label strimzi.io/cluster; connectors have their own
}

func newReader(s Source) *reader {
	return &reader{
		source: s, open: os.Open, stamp: Stamp{}, left: limits{maxBytes, maxEntries, maxExpanded},
		claims: make(map[string]Header), clusters: make(map[bool]labelled),
	}
}

// maxProblems is how many problems an error names.
const maxProblems = 20

// full reports whether further problems would not be shown.
func (r *reader) full() bool { return len(r.problems) > maxProblems }

// problem records a problem in the current file. Line 0 means the whole file.
func (r *reader) problem(line int, format string, args ...any) {
	location := r.name
	if line > 0 {
		location = fmt.Sprintf("%s:%d", r.name, line)
	}
	if !r.full() {
		r.problems = append(r.problems, fmt.Errorf("%s: %s", location, fmt.Sprintf(format, args...)))
	}
}

// claim refuses a second resource for the same thing: the two would undo each other at every run.
func (r *reader) claim(h Header, what string) bool {
	first, taken := r.claims[what]
	if taken {
		r.problem(h.Line, "%s is also declared at %s", what, first.Location())
		return false
	}
	r.claims[what] = h
	return true
}

func (r *reader) finish() (*Set, error) {
	if len(r.problems) == 0 {
		r.orderSchemas()
		r.expandGroups()
	}
	if r.full() {
		r.problems[maxProblems] = errors.New("there are more problems")
	}
	if len(r.problems) > 0 {
		return nil, errors.Join(r.problems...)
	}
	return &r.set, nil
}
