package connectors

import (
	"encoding/json"
	"slices"
)

// fields is a JSON object whose values are kept as written, so that no integer passes through a float.
type fields map[string]json.RawMessage

// String is the same text for equal objects.
func (f fields) String() string {
	text, _ := json.Marshal(f) // its values were decoded from JSON
	return string(text)
}

func (f fields) text(key string) (s string) {
	_ = json.Unmarshal(f[key], &s) // "" for a value of another type
	return s
}

func (f fields) integer(key string) (n int64, is bool) {
	is = string(f[key]) != "null" && json.Unmarshal(f[key], &n) == nil
	return n, is
}

// entry is the offset of one partition. Kafka's worker finds a source's offset by the bytes of its partition, so the order of its keys is preserved.
type entry struct {
	Partition json.RawMessage `json:"partition"`
	Offset    fields          `json:"offset"` // nil removes it
}

func (e entry) partition() (f fields) {
	_ = json.Unmarshal(e.Partition, &f) // nil for the partition null, which some sources have
	return f
}

type offsets []entry

// held returns the entries that have an offset.
func (all offsets) held() offsets {
	return slices.DeleteFunc(all, func(e entry) bool { return e.Offset == nil })
}

// changesTo returns the entries of a PATCH request that turns these offsets into the wanted ones.
func (all offsets) changesTo(wanted offsets) (changes offsets) {
	have := make(map[string]fields, len(all))
	for _, e := range all {
		have[e.partition().String()] = e.Offset
	}
	for _, e := range wanted {
		key := e.partition().String()
		if have[key].String() != e.Offset.String() {
			changes = append(changes, e)
		}
		delete(have, key)
	}
	for _, e := range all {
		if have[e.partition().String()] != nil {
			changes = append(changes, entry{Partition: e.Partition})
		}
	}
	return changes
}

func (all offsets) equal(others offsets) bool { return len(all.changesTo(others)) == 0 }
