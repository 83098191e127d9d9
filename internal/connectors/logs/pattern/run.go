package pattern

import (
	"strings"
	"unicode/utf8"
)

// step takes one character of the set.
func (set *set) step(s string, pos int) (int, bool) {
	if pos >= len(s) {
		return pos, false
	}
	r, size := utf8.DecodeRuneInString(s[pos:])
	return pos + size, set.bytes[s[pos]] || set.decode && set.has(r)
}

// peek reports whether the character before or after pos is in the set.
func (set *set) peek(s string, pos int, behind bool) (ok bool) {
	at := pos
	if behind {
		at--
	}
	if uint(at) >= uint(len(s)) {
		return false
	}
	if !set.decode {
		return set.bytes[s[at]]
	}
	if behind {
		pos, _ = back(s, pos, 1)
	}
	_, ok = set.step(s, pos)
	return ok
}

// take takes up to maxCount characters of the set, and returns where they end and how many are missing.
func (set *set) take(s string, pos int, maxCount int32) (end int, missing int32) {
	for ; maxCount != 0; maxCount-- {
		next, ok := set.step(s, pos)
		if !ok {
			break
		}
		pos = next
	}
	return pos, maxCount
}

// span returns where the bytes of the set end.
func (set *set) span(s string, pos int) int {
	for uint(pos) < uint(len(s)) && set.bytes[s[pos]] {
		pos++
	}
	return pos
}

// extent returns the first and the last position at which a run can end. The first is larger if there is none.
func (in *instruction) extent(s string, pos int) (low, high int) {
	set := in.set
	if in.max == unbounded && in.min <= 1 && !set.decode { // giveBack does not stop inside a character, so bytes will do
		if set.lacks == lacksSeveral {
			return pos + int(in.min), set.span(s, pos)
		}
		if set.lacks != lacksNone {
			if i := strings.IndexByte(s[pos:], byte(set.lacks)); i >= 0 {
				return pos + int(in.min), pos + i
			}
		}
		return pos + int(in.min), len(s)
	}
	low, missing := set.take(s, pos, in.min)
	if missing > 0 {
		return low + 1, low
	}
	high, _ = set.take(s, low, in.max-in.min) // negative, and so without an end, if the run is unbounded
	return low, high
}

// run takes as many characters as it can.
func (m *machine) run(in *instruction, pc int32, pos int) (int, bool) {
	s := m.text
	var low, high int
	if in.set.ascii {
		if in.max != unbounded {
			s = s[:min(len(s), pos+int(in.max))]
		}
		low, high = pos+int(in.min), in.set.span(s, pos)
	} else {
		low, high = in.extent(s, pos)
	}
	m.steps -= high - pos
	if in.whole || low >= high {
		return high, low <= high
	}
	return m.giveBack(in, pc, low, high)
}

// giveBack ends a run at the last position from low to high at which the next instruction can succeed.
func (m *machine) giveBack(in *instruction, pc int32, low, high int) (int, bool) {
	for ; high >= low; high-- {
		if in.guard.at(m.text, high) != 0 && !insideChar(m.text, high) {
			if high > low {
				m.push(pc, high, low)
			}
			return high, true
		}
	}
	return 0, false
}

// lazyRun takes as few characters as it must.
func (m *machine) lazyRun(in *instruction, pc int32, pos int) (int, bool) {
	pos, missing := in.set.take(m.text, pos, in.min)
	if missing > 0 {
		return 0, false
	}
	return m.takeMore(in, pc, pos)
}

// takeMore ends a lazy run at the first position from pos on at which the next instruction can succeed.
func (m *machine) takeMore(in *instruction, pc int32, pos int) (int, bool) {
	s, end, ok := m.text, pos, true
	if in.set.lacks == lacksNone && in.guard.only >= 0 {
		i := strings.IndexByte(s[pos:], byte(in.guard.only))
		if end, ok = pos+i, i >= 0; !ok {
			end = len(s)
		}
	}
	for ok && in.guard.at(s, end) == 0 {
		if end < len(s) && s[end] < utf8.RuneSelf {
			end, ok = end+1, in.set.bytes[s[end]]
		} else {
			end, ok = in.set.step(s, end)
		}
	}
	m.steps -= end - pos
	if ok {
		m.push(pc, end, 0)
	}
	return end, ok
}

// insideChar reports whether pos lies between two bytes of one character.
func insideChar(s string, pos int) bool {
	return pos < len(s) && !utf8.RuneStart(s[pos]) && continuesChar(s, pos)
}

func continuesChar(s string, pos int) bool {
	for start := pos - 1; start >= max(0, pos-3); start-- {
		if utf8.RuneStart(s[start]) {
			_, size := utf8.DecodeRuneInString(s[start:])
			return start+size > pos
		}
	}
	return false
}
