package pattern

import (
	"fmt"
	"slices"
	"unicode/utf8"
)

const maxInstructions = 200_000

// op is the opcode of an instruction. The comments below refer to the fields of instruction.
type op uint8

const (
	opByte     op = iota // the byte n
	opText               // text
	opChar               // one character of set
	opRun                // min to max characters of set, the most first
	opLazyRun            // min or more characters of set, the fewest first
	opSplit              // go on at next; if that fails, at other
	opSave               // slot n takes the position; every match passes here, so a failure need not restore the slot
	opSaveUndo           // slot n takes the position until backtracking restores it
	opProgress           // go on at next if the position has moved since slot n took it, else leave the loop at other
	opAnchor             // the anchor n
	opPeek               // a look-around at one character of set
	opEnter              // begin an atomic group or a look-around; other is what follows its opLeave
	opLeave              // end it
	opBack               // go back n characters
	opMemo               // branch n of the linear program; other is the opLeave of its group, if the group's end may be remembered
	opMatch
)

// An instruction is one step of a compiled expression. next and other are the indexes of its successors in program.code.
type instruction struct {
	op                         op
	assertion, behind, negated bool // opPeek, opEnter, opLeave
	// whole is set for an opRun that never backtracks, because what follows cannot begin with a character of the run.
	whole       bool
	next, other int32
	n           int32
	min, max    int32
	set         *set
	guard       *guard // opSplit and the runs
	text        string
}

// A set is a character class with a lookup table for fast matching.
type set struct {
	class
	bytes  [256]bool // the bytes that match without decoding their character
	ascii  bool      // the class has only ASCII characters
	decode bool      // the class has some non-ASCII characters but not all, so these must be decoded
	lacks  int       // the only byte that is false in bytes, or else lacksNone or lacksSeveral
}

const (
	lacksNone    = -1
	lacksSeveral = -2
)

func newSet(c class) *set {
	some, all := c.beyondASCII()
	s := &set{class: c, ascii: !some, decode: some && !all, lacks: lacksNone}
	for b := range s.bytes {
		switch {
		case all && b >= utf8.RuneSelf, b < utf8.RuneSelf && c.has(rune(b)):
			s.bytes[b] = true
		case s.lacks == lacksNone:
			s.lacks = b
		default:
			s.lacks = lacksSeveral
		}
	}
	return s
}

type program struct {
	code     []instruction
	entry    int32
	slots    int    // two for the match and for each group, then one for each loop whose body can be empty
	branches int    // the number of opMemo
	starts   *guard // the bytes at which a match can begin
}

// A compiler emits each node after what follows it, so that every instruction names its successor and only loops are patched.
type compiler struct {
	program
	linear bool
	sets   map[string]*set
	leave  int32 // see opMemo; 0 if there is none
}

func compile(tree *node, groups int, linear bool) (*program, error) {
	c := &compiler{linear: linear, sets: map[string]*set{}}
	c.slots = 2 * (groups + 1)
	c.entry = c.node(tree, c.emit(instruction{op: opMatch}), false)
	if c.full() {
		return nil, fmt.Errorf("the expression is too large: with its repeats written out, it has more than %d parts", maxInstructions)
	}
	c.addGuards()
	return &c.program, nil
}

// full limits the fast program only. The linear one is at most a few times as large.
func (c *compiler) full() bool { return !c.linear && len(c.code) > maxInstructions }

func (c *compiler) emit(in instruction) int32 {
	c.code = append(c.code, in)
	return int32(len(c.code) - 1)
}

// branch emits an instruction that has several outcomes.
func (c *compiler) branch(in instruction) int32 {
	pc := c.emit(in)
	if !c.linear {
		return pc
	}
	c.branches++
	return c.emit(instruction{op: opMemo, n: int32(c.branches - 1), next: pc, other: c.leave})
}

func (c *compiler) set(of class) *set {
	key := make([]byte, 0, 6*len(of))
	for _, r := range of {
		key = append(key, byte(r.low), byte(r.low>>8), byte(r.low>>16), byte(r.high), byte(r.high>>8), byte(r.high>>16))
	}
	if c.sets[string(key)] == nil {
		c.sets[string(key)] = newSet(of)
	}
	return c.sets[string(key)]
}

// node emits n and returns its first instruction. optional says that a match may go round n, or through it several times.
func (c *compiler) node(n *node, next int32, optional bool) int32 {
	switch n.kind {
	case kindText:
		if len(n.text) == 1 {
			return c.emit(instruction{op: opByte, n: int32(n.text[0]), next: next})
		}
		return c.emit(instruction{op: opText, text: n.text, next: next})
	case kindClass:
		return c.emit(instruction{op: opChar, set: c.set(n.class), next: next})
	case kindAnchor:
		return c.emit(instruction{op: opAnchor, n: int32(n.anchor), next: next})
	case kindChoice:
		return c.choice(n.parts, func(part *node) int32 { return c.node(part, next, true) })
	case kindRepeat:
		return c.repeat(n, next)
	case kindCapture:
		return c.capture(n, next, optional)
	case kindAtomic, kindLookaround:
		return c.enclosed(n, next, optional)
	}
	for _, part := range slices.Backward(n.parts) {
		next = c.node(part, next, optional)
	}
	return next
}

func (c *compiler) choice(parts []*node, emit func(*node) int32) int32 {
	rest := emit(parts[len(parts)-1])
	for _, part := range slices.Backward(parts[:len(parts)-1]) {
		rest = c.branch(instruction{op: opSplit, next: emit(part), other: rest})
	}
	return rest
}

func (c *compiler) capture(n *node, next int32, optional bool) int32 {
	if n.group == 0 {
		return c.node(n.parts[0], next, optional)
	}
	save := opSave
	if optional {
		save = opSaveUndo
	}
	end := c.emit(instruction{op: save, n: int32(2*n.group + 1), next: next})
	return c.emit(instruction{op: save, n: int32(2 * n.group), next: c.node(n.parts[0], end, optional)})
}

// enclosed emits an atomic group or a look-around: once its body has matched, the body's other outcomes are dropped.
func (c *compiler) enclosed(n *node, next int32, optional bool) int32 {
	in := instruction{assertion: n.kind == kindLookaround, behind: n.behind, negated: n.negated, next: next}
	if one, ok := n.parts[0].oneChar(); ok && in.assertion && len(n.parts) == 1 {
		in.op, in.set = opPeek, c.set(one)
		return c.emit(in)
	}
	in.op = opLeave
	leave := c.emit(in)
	defer func(outer int32) { c.leave = outer }(c.leave)
	if c.leave = leave; n.captures() && !n.negated {
		c.leave = 0
	}
	in.op, in.other = opEnter, next
	in.next = c.choice(n.parts, func(part *node) int32 {
		body := c.node(part, leave, optional || n.negated || len(n.parts) > 1)
		if !n.behind {
			return body
		}
		width, _ := part.width()
		return c.emit(instruction{op: opBack, n: int32(width), next: body})
	})
	return c.emit(in)
}

func (c *compiler) repeat(n *node, next int32) int32 {
	body, required := n.parts[0], n.min
	if one, ok := body.oneChar(); ok && (!n.lazy || n.max == unbounded && !c.linear) {
		return c.run(n, c.set(one), next)
	}
	if n.max == unbounded {
		head, first := c.loop(n, next)
		if next = head; required > 0 && first != 0 {
			next, required = first, required-1
		}
	} else {
		for exit, i := next, n.min; i < n.max && !c.full(); i++ {
			next = c.branch(split(c.node(body, next, true), exit, n.lazy))
		}
	}
	for ; required > 0 && !c.full(); required-- {
		before := next
		if next = c.node(body, next, true); next == before {
			break // the body has no instructions
		}
	}
	return next
}

// run emits the repeat of one character. In the linear program an unbounded one is a loop, so that each position has its memo.
func (c *compiler) run(n *node, s *set, next int32) int32 {
	in := instruction{op: opRun, set: s, min: int32(n.min), max: int32(n.max), next: next}
	if n.max == unbounded && c.linear {
		in.next, _ = c.loop(n, next)
		in.max = in.min
	} else if n.lazy {
		in.op = opLazyRun
	}
	switch {
	case in.max == 0:
		return in.next
	case in.min == in.max:
		return c.emit(in)
	}
	return c.branch(in)
}

// loop emits any number of n's body. It returns the loop's head, and the body's first instruction if a match may begin there.
// As in Ruby, a turn that takes no character is the last.
func (c *compiler) loop(n *node, next int32) (head, first int32) {
	at := int32(len(c.code))
	head = c.branch(instruction{op: opSplit})
	var body int32
	if low, _ := n.parts[0].width(); low > 0 {
		body = c.node(n.parts[0], head, true)
		first = body
	} else {
		slot := int32(c.slots)
		c.slots++
		end := c.emit(instruction{op: opProgress, n: slot, next: head, other: next})
		body = c.emit(instruction{op: opSaveUndo, n: slot, next: c.node(n.parts[0], end, true)})
	}
	c.code[at] = split(body, next, n.lazy)
	return head, first
}

func split(body, exit int32, lazy bool) instruction {
	if lazy {
		body, exit = exit, body
	}
	return instruction{op: opSplit, next: body, other: exit}
}

// oneChar returns the class of a node that takes exactly one character and captures nothing.
func (n *node) oneChar() (class, bool) {
	switch {
	case n.kind == kindCapture && n.group == 0:
		return n.parts[0].oneChar()
	case n.kind == kindText:
		r, size := utf8.DecodeRuneInString(n.text)
		return class{{r, r}}, size == len(n.text)
	}
	return n.class, n.kind == kindClass
}

func (n *node) captures() bool { return n.group > 0 || slices.ContainsFunc(n.parts, (*node).captures) }
