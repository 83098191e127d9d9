package state

import (
	"cmp"
	"crypto/sha256"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/schemalog"
)

func mirroredIDBefore(a, b schemalog.MirroredID) bool {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID), strings.Compare(a.Digest, b.Digest)) < 0
}

// mirroredID applies a NOOP if a mirror says with it what an id stands for in a topic.
func (m *Machine) mirroredID(r Record) {
	switch id, has := schemalog.MirroredIDOf(r.Key); {
	case !has:
	case r.Value == nil:
		m.now.mirrored.Delete(id)
	default:
		m.now.mirrored.ReplaceOrInsert(id)
	}
}

// Misreads reports whether a mirror has stored records in a topic whose id is that of v, and stands for another schema.
func (s *Snapshot) Misreads(topic string, v *Version) (misreads bool) {
	s.mirrored.AscendGreaterOrEqual(schemalog.MirroredID{Topic: topic, ID: v.ID}, func(id schemalog.MirroredID) bool {
		if id.Topic != topic || id.ID != v.ID {
			return false
		}
		misreads = id.Digest != schemalog.Digest(schemalog.Version{Subject: v.Subject, Version: v.Version}, s.content)
		return !misreads
	})
	return misreads
}

// content implements schemalog.Content.
func (s *Snapshot) content(of schemalog.Version) (text [sha256.Size]byte, references []schemalog.Version) {
	v := s.Version(of.Subject, of.Version)
	if v == nil {
		return text, nil
	}
	for _, r := range v.References {
		references = append(references, schemalog.Version{Subject: r.Subject, Version: r.Version})
	}
	return sha256.Sum256([]byte(v.Text)), references
}
