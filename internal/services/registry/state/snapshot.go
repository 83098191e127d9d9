// Package state folds the records of the topic _schemas into what the registry knows, as immutable snapshots.
package state

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/schemalog"
	"github.com/millrace-io/millrace/internal/system/ordered"
	"github.com/millrace-io/millrace/registry/format"
)

// Version is a schema under a subject. It is immutable, so a soft deletion replaces it with a copy.
type Version struct {
	format.Schema
	Subject string
	Version int
	ID      int
	Hash    format.Hash
	Deleted bool
	// Timestamp is that of the record which last stored the version, in milliseconds since 1970. It is 0 until there is one.
	Timestamp int64
}

// Skipped is a version whose record cannot be read.
type Skipped struct {
	Subject string
	Version int
	ID      int // 0 if it cannot be read either
	Deleted bool
	Cause   error
}

// Snapshot is the state of the registry at one moment.
type Snapshot struct {
	versions   ordered.Tree[*Version]  // by subject and version
	skipped    ordered.Tree[*Skipped]  // likewise
	ids        ordered.Tree[use]       // the subjects of an id
	hashes     ordered.Tree[hashed]    // the id of a content
	references ordered.Tree[reference] // which ids refer to a version
	configs    ordered.Tree[entry[*Config]]
	modes      ordered.Tree[entry[string]]
	contexts   ordered.Tree[string]
	mirrored   ordered.Tree[schemalog.MirroredID]
	maxIDs     map[string]int // the highest id ever given, by context; replaced, not changed
	reads      *Reads         // of a watched snapshot, nil otherwise
}

type entry[V any] struct {
	key   string
	value V
}

// use links an id in a context to a version.
type use struct {
	context string
	id      int
	subject string
	version int
}

type hashed struct {
	context string
	hash    format.Hash
	id      int
}

// reference says that the schema with an id refers to a version.
type reference struct {
	subject string
	version int
	ContextID
}

// ContextID is an id, which means something within its context only.
type ContextID struct {
	Context string `json:"context"`
	ID      int    `json:"id"`
}

func newSnapshot() *Snapshot {
	return &Snapshot{
		versions: ordered.New(func(a, b *Version) bool {
			return cmp.Or(strings.Compare(a.Subject, b.Subject), a.Version-b.Version) < 0
		}),
		skipped: ordered.New(func(a, b *Skipped) bool {
			return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version)) < 0
		}),
		ids: ordered.New(func(a, b use) bool {
			return cmp.Or(strings.Compare(a.context, b.context), a.id-b.id, strings.Compare(a.subject, b.subject)) < 0
		}),
		hashes: ordered.New(func(a, b hashed) bool {
			return cmp.Or(strings.Compare(a.context, b.context), slices.Compare(a.hash[:], b.hash[:])) < 0
		}),
		references: ordered.New(func(a, b reference) bool {
			return cmp.Or(strings.Compare(a.subject, b.subject), a.version-b.version, strings.Compare(a.Context, b.Context), a.ID-b.ID) < 0
		}),
		configs:  ordered.New(func(a, b entry[*Config]) bool { return a.key < b.key }),
		modes:    ordered.New(func(a, b entry[string]) bool { return a.key < b.key }),
		contexts: ordered.New(func(a, b string) bool { return a < b }),
		mirrored: ordered.New(mirroredIDBefore),
		maxIDs:   map[string]int{},
	}
}

// clone costs the same however much is known: the trees are copied as they are written to.
func (s *Snapshot) clone() *Snapshot {
	return &Snapshot{s.versions.Clone(), s.skipped.Clone(), s.ids.Clone(), s.hashes.Clone(), s.references.Clone(),
		s.configs.Clone(), s.modes.Clone(), s.contexts.Clone(), s.mirrored.Clone(), s.maxIDs, nil}
}

// Version returns a version of a subject, also a deleted one; nil for none.
func (s *Snapshot) Version(subject string, version int) *Version {
	v, _ := s.versions.Get(&Version{Subject: subject, Version: version})
	s.reads.add(func(other *Snapshot) bool { return other.Version(subject, version) == v })
	return v
}

// Versions lists the versions of a subject, the deleted ones too.
func (s *Snapshot) Versions(subject string) iter.Seq[*Version] {
	if s.reads != nil {
		all := slices.Collect(s.listVersions(subject))
		s.reads.add(func(other *Snapshot) bool { return slices.Equal(slices.Collect(other.listVersions(subject)), all) })
	}
	return s.listVersions(subject)
}

func (s *Snapshot) listVersions(subject string) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		s.versions.AscendRange(&Version{Subject: subject}, &Version{Subject: subject, Version: math.MaxInt}, yield)
	}
}

// Latest returns the last version of a subject that is not deleted; nil for none.
func (s *Snapshot) Latest(subject string) *Version {
	var latest *Version
	s.versions.DescendLessOrEqual(&Version{Subject: subject, Version: math.MaxInt}, func(v *Version) bool {
		if v.Subject != subject || !v.Deleted {
			if v.Subject == subject {
				latest = v
			}
			return false
		}
		return true
	})
	s.reads.add(func(other *Snapshot) bool { return other.Latest(subject) == latest })
	return latest
}

// LastSkipped returns the last skipped version of a subject whose number is at most upTo; nil for none.
func (s *Snapshot) LastSkipped(subject string, upTo int) (last *Skipped) {
	s.skipped.DescendLessOrEqual(&Skipped{Subject: subject, Version: upTo}, func(k *Skipped) bool {
		if k.Subject == subject {
			last = k
		}
		return false
	})
	s.reads.add(func(other *Snapshot) bool { return other.LastSkipped(subject, upTo) == last })
	return last
}

// AllSkipped lists the versions whose records cannot be read.
func (s *Snapshot) AllSkipped() iter.Seq[*Skipped] {
	return func(yield func(*Skipped) bool) { s.skipped.Ascend(yield) }
}

// SkippedByID returns a skipped version that has an id; nil for none.
func (s *Snapshot) SkippedByID(context string, id int) (found *Skipped) {
	s.skipped.Ascend(func(k *Skipped) bool {
		if k.ID == id && id != 0 && Context(k.Subject) == context {
			found = k
		}
		return found == nil
	})
	return found
}

// Has reports whether a subject has a version, or whether any subject in a context has one; deleted ones count if
// it is said so.
func (s *Snapshot) Has(subject string, deleted bool) bool {
	found := false
	matches := func(v *Version) bool {
		found = deleted || !v.Deleted
		return !found
	}
	if context, name := Split(subject); name == "" {
		for v := range s.All(Join(context, "")) {
			if Context(v.Subject) == context && !matches(v) {
				break
			}
		}
		return found
	}
	s.Versions(subject)(matches)
	return found
}

// All lists the versions of all subjects that have a prefix, as HasPrefix defines it, in their order.
func (s *Snapshot) All(prefix string) iter.Seq[*Version] {
	first := strings.TrimPrefix(prefix, DefaultPrefix) // all matching subjects begin with it
	if Context(prefix) == anyContext {
		first = ""
	}
	return func(yield func(*Version) bool) {
		s.versions.AscendGreaterOrEqual(&Version{Subject: first}, func(v *Version) bool {
			return strings.HasPrefix(v.Subject, first) && (!HasPrefix(v.Subject, prefix) || yield(v))
		})
	}
}

// ByID returns a version that has an id, one that is not deleted before others; nil for none.
func (s *Snapshot) ByID(context string, id int) *Version {
	var found *Version
	for v := range s.Uses(context, id) {
		if found = v; !v.Deleted {
			break
		}
	}
	return found
}

// Uses lists the versions that have an id, one of each subject.
func (s *Snapshot) Uses(context string, id int) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		s.ids.AscendRange(use{context: context, id: id}, use{context: context, id: id + 1}, func(u use) bool {
			v := s.Version(u.subject, u.version)
			return v == nil || yield(v)
		})
	}
}

// IDOf returns the id that a content has in a context.
func (s *Snapshot) IDOf(context string, hash format.Hash) (int, bool) {
	h, found := s.hashes.Get(hashed{context: context, hash: hash})
	if !found || s.ByID(context, h.id) == nil {
		return 0, false
	}
	return h.id, true
}

// MaxID is the highest id that was ever given in a context.
func (s *Snapshot) MaxID(context string) int { return s.maxIDs[context] }

// ReferencedBy lists the ids of the schemas that refer to a version, by its number or, to the last one, as the latest.
func (s *Snapshot) ReferencedBy(subject string, version int, deleted bool) []ContextID {
	var ids []ContextID
	find := func(number int) {
		s.references.AscendRange(reference{subject: subject, version: number}, reference{subject: subject, version: number + 1}, func(r reference) bool {
			if v := s.ByID(r.Context, r.ID); v != nil && (deleted || !v.Deleted) && !slices.Contains(ids, r.ContextID) {
				ids = append(ids, r.ContextID)
			}
			return true
		})
	}
	find(version)
	if last := s.Latest(subject); last != nil && last.Version == version {
		find(-1)
	}
	s.reads.add(func(other *Snapshot) bool { return slices.Equal(other.ReferencedBy(subject, version, deleted), ids) })
	return ids
}

// Contexts lists the contexts, the default one first.
func (s *Snapshot) Contexts() []string {
	contexts := []string{DefaultContext}
	s.contexts.Ascend(func(c string) bool { contexts = append(contexts, c); return true })
	return contexts
}

// Len is how many versions there are, the deleted ones too.
func (s *Snapshot) Len() int { return s.versions.Len() }
