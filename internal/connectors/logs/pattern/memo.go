package pattern

// A memo has the outcome of each branch of a linear program at each position at which it ran. No outcome depends on where
// the match began, so one memo serves a whole search.
//
// Inside an atomic group or a look-around, a failure means that the end of the group cannot be reached. A success there does
// not end the search, so the position at which the group ended is remembered as well.
type memo struct {
	failures []table[uint64] // by branch: a bit for each position
	ends     []table[int32]  // by branch: the end + 1 for each position
	shared   bool            // it belongs to a Scan, and serves all its searches
}

func newMemo(branches int) memo {
	return memo{failures: make([]table[uint64], branches), ends: make([]table[int32], branches)}
}

func (m *memo) failed(in *instruction, pos int) bool {
	return m.failures[in.n].get(pos/64)&(1<<(pos%64)) != 0
}

func (m *memo) setFailed(in *instruction, pos int) { *m.failures[in.n].at(pos / 64) |= 1 << (pos % 64) }

func (m *memo) end(in *instruction, pos int) (end int, known bool) {
	end = int(m.ends[in.n].get(pos)) - 1
	return end, end >= 0
}

func (m *memo) setEnd(in *instruction, pos, end int) {
	if in.other != 0 {
		*m.ends[in.n].at(pos) = int32(end + 1)
	}
}

const pageSize = 64

// A table is an array whose pages are made when they are first written: most branches run at few positions.
type table[T any] []*[pageSize]T

func (t table[T]) get(i int) (value T) {
	if page := i / pageSize; page < len(t) && t[page] != nil {
		return t[page][i%pageSize]
	}
	return value
}

func (t *table[T]) at(i int) *T {
	page := i / pageSize
	if missing := page + 1 - len(*t); missing > 0 {
		*t = append(*t, make(table[T], missing)...)
	}
	if (*t)[page] == nil {
		(*t)[page] = new([pageSize]T)
	}
	return &(*t)[page][i%pageSize]
}
