package pattern

import (
	"math"
	"strings"
	"unicode/utf8"
)

// A frame is an entry of the backtracking stack. Its meaning depends on the instruction at pc:
//
//	opSplit     go on at other, from pos
//	opRun       give characters back: the run ends at pos, and may not end before n
//	opLazyRun   take more characters: the run ends at pos
//	opSaveUndo  the slot was pos
//	opEnter     the group began at pos, and its body has failed
//	opMemo      the branch has failed at pos
type frame struct{ pc, pos, n int32 }

// A machine runs a program over a text. It is used again for other programs and texts, so that a match allocates nothing.
type machine struct {
	*program
	text  string
	from  int // where the search began, for \G
	steps int // what is left of the budget
	depth int // the maximum number of frames that the stack may have
	slots []int
	stack []frame
	memo  memo
}

// attempt runs the program from pos, and returns the end of the match or -1. It also gives up when m.steps is negative.
//
// This is the hot loop: the common case of each instruction is inline, since a call costs as much as an instruction.
func (m *machine) attempt(pos int) int {
	code, s, pc := m.code, m.text, m.entry
	for {
		in := &code[pc]
		ok := true
		switch in.op {
		case opByte:
			ok = uint(pos) < uint(len(s)) && s[pos] == byte(in.n)
			pos++
		case opText:
			ok = strings.HasPrefix(s[pos:], in.text)
			pos += len(in.text)
		case opChar:
			if uint(pos) < uint(len(s)) && s[pos] < utf8.RuneSelf {
				ok = in.set.bytes[s[pos]]
				pos++
			} else {
				pos, ok = in.set.step(s, pos)
			}
		case opRun:
			pos, ok = m.run(in, pc, pos)
		case opLazyRun:
			pos, ok = m.lazyRun(in, pc, pos)
		case opSplit:
			m.steps-- // each turn of a loop passes here, also one that leaves no frame
			switch in.guard.at(s, pos) {
			case wayOther:
				pc = in.other
				continue
			case wayNext | wayOther:
				m.push(pc, pos, 0)
			case 0:
				ok = false
			}
		case opSave:
			m.slots[in.n] = pos
		case opSaveUndo:
			m.push(pc, m.slots[in.n], 0)
			m.slots[in.n] = pos
		case opProgress:
			if m.slots[in.n] == pos {
				pc = in.other
				continue
			}
		case opAnchor:
			ok = m.anchor(byte(in.n), pos)
		case opPeek:
			ok = in.set.peek(s, pos, in.behind) != in.negated
		case opEnter:
			m.push(pc, pos, 0)
		case opLeave:
			pos, ok = m.leave(in, pos)
		case opBack:
			pos, ok = back(s, pos, int(in.n))
		case opMemo:
			if end, known := m.memo.end(in, pos); known {
				pc, pos = in.other, end
				continue
			}
			if ok = !m.memo.failed(in, pos); ok {
				m.push(pc, pos, 0)
			}
		case opMatch:
			return pos
		}
		if ok {
			pc = in.next
		} else if pc, pos = m.backtrack(); pos < 0 {
			return -1
		}
	}
}

func (m *machine) push(pc int32, pos, n int) {
	if m.steps--; len(m.stack) < m.depth {
		m.stack = append(m.stack, frame{pc, int32(pos), int32(n)})
	} else {
		m.steps = tooDeep
	}
}

// m.steps is tooDeep or less after a frame did not fit. The outcome of that attempt is void.
const tooDeep = math.MinInt / 2

func (m *machine) pop() frame {
	f := m.stack[len(m.stack)-1]
	m.stack = m.stack[:len(m.stack)-1]
	return f
}

// backtrack returns the next instruction and position to try, or a negative position.
func (m *machine) backtrack() (pc int32, pos int) {
	for len(m.stack) > 0 && m.steps >= 0 {
		f := m.pop()
		in, pos, ok := &m.code[f.pc], int(f.pos), false
		switch in.op {
		case opSplit:
			return in.other, pos
		case opRun:
			pos, ok = m.giveBack(in, f.pc, int(f.n), pos-1)
		case opLazyRun:
			if pos, ok = in.set.step(m.text, pos); ok {
				pos, ok = m.takeMore(in, f.pc, pos)
			}
		case opSaveUndo:
			m.slots[in.n] = pos
		case opEnter:
			if in.negated {
				return in.other, pos
			}
		case opMemo:
			m.memo.setFailed(in, pos)
		}
		if ok {
			return in.next, pos
		}
	}
	return 0, -1
}

// leave ends an atomic group or a look-around whose body has matched up to pos. Of the body's frames it keeps those that restore slots.
func (m *machine) leave(in *instruction, pos int) (int, bool) {
	if m.steps <= tooDeep {
		return pos, false
	}
	enter := len(m.stack) - 1
	for m.code[m.stack[enter].pc].op != opEnter {
		enter--
	}
	began, kept := int(m.stack[enter].pos), m.stack[:enter]
	for _, f := range m.stack[enter+1:] {
		switch inner := &m.code[f.pc]; inner.op {
		case opSaveUndo:
			kept = append(kept, f)
		case opMemo:
			m.memo.setEnd(inner, int(f.pos), pos)
		}
	}
	m.stack = kept
	if in.assertion {
		return began, !in.negated && m.steps >= 0 // look-aheads can read a text many times without a failure
	}
	return pos, true
}

func (m *machine) anchor(anchor byte, pos int) bool {
	s := m.text
	switch anchor {
	case 'b', 'B':
		return atWordBoundary(s, pos) == (anchor == 'b')
	case '^':
		return pos == 0 || s[pos-1] == '\n' && pos < len(s)
	case '$':
		return pos == len(s) || s[pos] == '\n'
	case 'A':
		return pos == 0
	case 'Z':
		return pos == len(s) || s[pos:] == "\n"
	case 'G':
		return pos == m.from
	}
	return pos == len(s)
}

func atWordBoundary(s string, pos int) bool {
	var before, after byte
	if pos > 0 {
		before = s[pos-1]
	}
	if pos < len(s) {
		after = s[pos]
	}
	if before|after < utf8.RuneSelf {
		return isWordByte(before) != isWordByte(after)
	}
	last, _ := utf8.DecodeLastRuneInString(s[:pos])
	next, _ := utf8.DecodeRuneInString(s[pos:])
	return isWord(last) != isWord(next)
}

func back(s string, pos, chars int) (int, bool) {
	for ; chars > 0 && pos > 0; chars-- {
		_, size := utf8.DecodeLastRuneInString(s[:pos])
		pos -= size
	}
	return pos, chars == 0
}
