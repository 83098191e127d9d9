package commitlog

import "hash/maphash"

// KeyMap maps each key to its last offset for compaction, like Kafka's OffsetMap. It is a hash table of a fixed size. It stores only
// 80 bits of a key's hash, whose seed is random. Among a billion keys, the chance that any two collide is about one in a million.
//
//	slot     0                      8            10                      16
//	         ┌──────────────────────┬────────────┬───────────────────────┐
//	         │ 64 bits of the hash  │ 16 more    │ 1 + offset, less that │
//	         │                      │            │ of the first; 0: free │
//	         └──────────────────────┴────────────┴───────────────────────┘
type KeyMap struct {
	seeds   [2]maphash.Seed
	slots   []keySlot
	maxKeys int // the capacity in keys
	used    int
	base    int64 // the slots store offsets relative to this one
}

type keySlot struct{ hash, rest uint64 }

const (
	// KeyBytes is the memory that one key takes, in bytes.
	KeyBytes   = 16
	offsetBits = 48
	offsetMask = 1<<offsetBits - 1
)

// NewKeyMap makes a map of the given size in bytes, filled up to the fraction load. If fewer keys are expected, it is made just large
// enough for those.
func NewKeyMap(bytes int64, load float64, keys int64) *KeyMap {
	maxKeys := max(int64(float64(bytes/KeyBytes)*min(max(load, 0), 1)), 1)
	slots := max(bytes/KeyBytes, 2)
	if keys < maxKeys {
		maxKeys = max(keys, 1)
		slots = min(slots, maxKeys+maxKeys/2+2)
	}
	m := &KeyMap{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, slots: make([]keySlot, slots)}
	m.maxKeys = int(min(maxKeys, slots-1)) // one slot stays free, so that every search ends
	return m
}

// reset empties the map. The offsets that are put afterwards must be at or above base.
func (m *KeyMap) reset(base int64) {
	clear(m.slots)
	m.used, m.base = 0, base
}

// find returns the slot of a key, or the free one that it would get.
func (m *KeyMap) find(key []byte) (slot *keySlot, hash, rest uint64) {
	hash, more := maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)
	rest = more &^ offsetMask
	n := uint64(len(m.slots))
	for i := (more & 0xffffffff) * n >> 32; ; {
		s := &m.slots[i]
		if s.rest == 0 || s.hash == hash && s.rest&^offsetMask == rest {
			return s, hash, rest
		}
		if i++; i == n {
			i = 0
		}
	}
}

// put records the offset of a key. It returns false if the key is new and the map is full.
func (m *KeyMap) put(key []byte, offset int64) bool {
	s, hash, rest := m.find(key)
	if s.rest == 0 {
		if m.used == m.maxKeys {
			return false
		}
		m.used++
	}
	s.hash, s.rest = hash, rest|uint64(offset-m.base+1)
	return true
}

// last returns the last offset of a key; -1 when it is not in the map.
func (m *KeyMap) last(key []byte) int64 {
	s, _, _ := m.find(key)
	if s.rest == 0 {
		return -1
	}
	return m.base + int64(s.rest&offsetMask) - 1
}

// utilization is the fraction of the map's capacity that is used.
func (m *KeyMap) utilization() float64 { return float64(m.used) / float64(m.maxKeys) }
