package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// This file replays the metadata records of client quotas. Delta.next is the image that is being built. It shares each tree with the
// previous image until the first write, for which Successor makes a copy-on-write clone. markTouched records which keys the delta
// has written.

// QuotaKey returns a canonical string for a quota entity. The parts are sorted by type. Each is the length and the text of its type,
// followed by the byte 0 for the default, or by the byte 1 and the length and the text of its name.
func QuotaKey(entity []QuotaEntity) string {
	entity = slices.SortedFunc(slices.Values(entity), func(a, b QuotaEntity) int { return cmp.Compare(a.Type, b.Type) })
	var key strings.Builder
	text := func(s string) {
		key.WriteByte(byte(len(s) >> 8)) // the strings of the protocol are shorter than 32 KiB
		key.WriteByte(byte(len(s)))
		key.WriteString(s)
	}
	for _, part := range entity {
		text(part.Type)
		if part.Name == nil {
			key.WriteByte(0)
		} else {
			key.WriteByte(1)
			text(*part.Name)
		}
	}
	return key.String()
}

func (d *Delta) replayQuota(m *wire.ClientQuotaRecord) error {
	entity := make([]QuotaEntity, len(m.Entity))
	for i, part := range m.Entity {
		entity[i] = QuotaEntity{part.EntityType, part.EntityName}
	}
	slices.SortFunc(entity, func(a, b QuotaEntity) int { return cmp.Compare(a.Type, b.Type) })
	for i := 1; i < len(entity); i++ {
		if entity[i].Type == entity[i-1].Type {
			return replayErrorf(m, "the entity has two parts of the type %s", entity[i].Type)
		}
	}
	q := &Quota{Entity: entity, key: QuotaKey(entity)}
	if old := d.next.Quota(entity); old != nil {
		q.Values = maps.Clone(old.Values)
	}
	if m.Remove {
		delete(q.Values, m.Key)
	} else {
		setEntry(&q.Values, m.Key, m.Value)
	}
	if !d.copied.quotas {
		d.copied.quotas = true
		d.next.quotas = d.next.quotas.Successor()
	}
	if len(q.Values) == 0 {
		d.next.quotas.Delete(q)
	} else {
		d.next.quotas.ReplaceOrInsert(q)
	}
	markTouched(&d.touched.quotas, q.key)
	return nil
}
