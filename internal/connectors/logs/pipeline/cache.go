package pipeline

// cache remembers up to a number of results. When it is full it forgets one at random, which costs nothing on a hit.
type cache[K comparable, V any] struct {
	size    int
	entries map[K]V
}

func newCache[K comparable, V any](size int) *cache[K, V] { return &cache[K, V]{size, map[K]V{}} }

func (c *cache[K, V]) get(key K) (v V, found bool) {
	v, found = c.entries[key]
	return v, found
}

func (c *cache[K, V]) put(key K, v V) {
	if c.size <= 0 {
		return
	}
	if len(c.entries) >= c.size {
		for old := range c.entries {
			delete(c.entries, old)
			break
		}
	}
	c.entries[key] = v
}
