package state

import (
	"maps"

	"github.com/millrace-io/millrace/internal/rules/schemalog"
)

// Restore returns the records that write the state s into a recreated topic, whose current state is now. The recreated topic has priority:
// keys has the keys of all its records, including tombstones, and those are not written. displaced are the versions of s whose id or
// version number belongs to another schema in that topic.
func (s *Snapshot) Restore(now *Snapshot, keys map[string]bool) (records []Record, displaced []*Version) {
	ahead := On(now)
	add := func(r Record) (applied bool) {
		if applied = !keys[string(r.Key)] && ahead.Apply(r) == nil; applied {
			records = append(records, r)
		}
		return applied
	}
	for context, id := range s.maxIDs {
		ahead.raise(context, id)
	}
	if !maps.Equal(ahead.now.maxIDs, now.maxIDs) { // first, so that no instance gives out one of the ids meanwhile
		records = append(records, ahead.now.Noop())
	}
	s.contexts.Ascend(func(context string) bool { add(SetContext(context, true)); return true })
	s.configs.Ascend(func(e entry[*Config]) bool { add(SetConfig(e.key, e.value)); return true })
	s.modes.Ascend(func(e entry[string]) bool { add(SetMode(e.key, e.value)); return true })
	s.mirrored.Ascend(func(id schemalog.MirroredID) bool { add(Record{Key: id.Key(), Value: []byte("{}")}); return true })
	s.versions.Ascend(func(v *Version) bool {
		there := now.Version(v.Subject, v.Version)
		if there == nil && add(v.Record()) {
			return true
		}
		if other := now.ByID(Context(v.Subject), v.ID); other != nil && other.Text != v.Text || there != nil && there.ID != v.ID {
			displaced = append(displaced, v)
		}
		return true
	})
	return records, displaced
}

// ReserveIDs returns the record, if one is needed, after which a context assigns only higher ids.
func (s *Snapshot) ReserveIDs(context string, upTo int) []Record {
	if upTo <= s.MaxID(context) {
		return nil
	}
	raised := &Snapshot{maxIDs: maps.Clone(s.maxIDs)}
	raised.maxIDs[context] = upTo
	return []Record{raised.Noop()}
}
