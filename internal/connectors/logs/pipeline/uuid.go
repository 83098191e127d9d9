package pipeline

import (
	"crypto/sha1"
	"encoding/binary"
	"uuid"
)

var uuidFilter = filter{"uuid", "Sets a UUID that is made of topic, partition, offset and time: a record always gets the same one.", []option{
	{"target", aText, required, "The field that gets it."},
	{"overwrite", aBoolean, "false", "Whether it replaces an existing value."},
}, newUUID}

func newUUID(a *arguments) run {
	target, overwrite, seed := a.field("target"), a.flag("overwrite"), a.seed()
	return func(e *event) bool {
		if overwrite || e.get(target).isNil() {
			e.set(target, e.uuid(seed))
		}
		return true
	}
}

// seed returns a different number for each filter that needs one. Adding or removing filters that need no seed does not change the numbers.
func (c *compiler) seed() uint64 {
	c.seeds++
	return c.seeds
}

func (e *event) random(seed uint64) [sha1.Size]byte {
	name := append(e.bytes, e.origin.Topic...)
	for _, n := range [...]uint64{uint64(e.origin.Partition), uint64(e.origin.Offset), uint64(e.arrival.UnixMilli()), seed} {
		name = binary.BigEndian.AppendUint64(name, n)
	}
	return sha1.Sum(bytesOf(e.keep(name)))
}

// uuid returns a version 5 (name-based) UUID, derived from the record's origin, its arrival time and the seed.
func (e *event) uuid(seed uint64) value {
	id := e.random(seed)
	id[6], id[8] = id[6]&0x0f|0x50, id[8]&0x3f|0x80
	b, _ := uuid.UUID(id[:16]).AppendText(e.bytes) // it never fails
	return textValue(e.keep(b))
}
