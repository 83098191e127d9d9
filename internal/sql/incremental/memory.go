package incremental

// What the runtime needs in bytes, with the space that a map or a slice has on average after it has grown.
const (
	entrySize  = 48 // an entry of a map from a string to one word, without the bytes of the string
	memberSize = 32 // such an entry without a value, or an entry of an expiry
	mapSize    = 256
	sliceSize  = 24
	wordSize   = 8
)

// reserveStep is the change of memory after which the owner of the engine hears of it.
const reserveStep = 64 << 10

// memory counts the bytes that the operators keep. An operator finishes its row beyond the limit, and the engine ends afterwards.
type memory struct {
	reserve         func(int64) error // nil for no limit
	bytes, reserved int64
	refusal         error
}

// keep adds bytes; a negative number gives them back.
func (m *memory) keep(bytes int) {
	m.bytes += int64(bytes)
	if change := m.bytes - m.reserved; change > reserveStep || change < -reserveStep {
		if m.reserved = m.bytes; m.reserve != nil && m.refusal == nil {
			m.refusal = m.reserve(m.bytes)
		}
	}
}

// maxIdleItems bounds the capacity that a reused slice keeps after a large step.
const maxIdleItems = 1 << 16

// emptied returns a slice for reuse.
func emptied[T any](s []T) []T {
	if cap(s) > maxIdleItems {
		return nil
	}
	clear(s)
	return s[:0]
}
