package protoread

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Items is a position in the elements of a list.
type Items struct {
	// Value is the element that [Reader.Next] has found.
	Value Value

	in     Opened
	field  *Field
	next   int32  // the occurrence
	packed []byte // the rest of a packed list
}

// Items returns the position before the first element of a list.
func (r *Reader) Items(o *Opened, f *Field) Items {
	return Items{in: *o, field: f, next: r.lists[int(o.lists)+f.index].first}
}

// Next finds the next element. It reports false at the end, and after an error.
func (r *Reader) Next(items *Items) bool {
	f := items.field
	for len(items.packed) == 0 {
		if items.next == 0 || r.err != nil {
			return false
		}
		found := r.occurrences[items.next-1]
		if items.next = found.next; !found.packed {
			items.Value = r.valueOf(&items.in, f, found.bits)
			return r.err == nil
		}
		items.packed = items.in.content(found.bits)
	}
	if r.err != nil {
		return false
	}
	bits, end := r.consume(items.packed, 0, f.number, f.wire)
	if r.err != nil {
		r.err = fmt.Errorf("the packed field %s is cut short", f.Descriptor.FullName())
		return false
	}
	items.Value, items.packed = Value{Bits: f.fromWire(bits)}, items.packed[end:]
	return true
}

// Count returns how many elements a list has.
func (r *Reader) Count(o *Opened, f *Field) (count int) {
	for items := r.Items(o, f); r.Next(&items); {
		count++
	}
	return count
}

// Entry is an entry of a map.
type Entry struct{ Key, Value Value }

// entryBytes is the memory of an entry, with the space of a slice that grows.
const entryBytes = 160

// KeyAndValue returns the fields of the entries of a map.
func (f *Field) KeyAndValue() (key, value *Field) {
	return f.Message.Field(1), f.Message.Field(2)
}

// Entries returns the last entry of each key of a map, in the order of the keys.
func (r *Reader) Entries(o *Opened, f *Field) []Entry {
	key, value := f.KeyAndValue()
	var entries []Entry
	for items := r.Items(o, f); r.Next(&items) && r.Take(entryBytes); {
		var e Entry
		entry := r.Open(f.Message, items.Value)
		e.Key, _ = r.Get(&entry, key)
		e.Value, _ = r.Get(&entry, value)
		e.Value.absent = false // an entry always has a message
		r.Close(&entry)
		entries = append(entries, e)
	}
	unsigned := key.Kind == protoreflect.Uint64Kind || key.Kind == protoreflect.Fixed64Kind
	byKey := func(a, b Entry) int {
		if unsigned {
			return cmp.Compare(a.Key.Bits, b.Key.Bits)
		}
		return cmp.Or(cmp.Compare(a.Key.Int(), b.Key.Int()), bytes.Compare(a.Key.Bytes, b.Key.Bytes))
	}
	slices.SortStableFunc(entries, byKey)
	last := entries[:0]
	for i, e := range entries {
		if i == len(entries)-1 || byKey(e, entries[i+1]) != 0 {
			last = append(last, e)
		} else if value.Message != nil {
			r.check(value.Message, e.Value)
		}
	}
	return last
}
