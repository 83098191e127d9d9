package pattern

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

// endOfText is a pseudo byte value that stands for the end of the text.
const endOfText = 256

// A guard is a lookahead table. For each value of the next input byte it says which successors of an instruction (next, other or both) can
// succeed, so that the matcher skips the rest.
type guard struct {
	ways [endOfText + 1]uint8
	only int // the one ASCII byte at which next can succeed, or -1
}

const (
	wayNext = 1 << iota
	wayOther
)

func (g *guard) at(s string, pos int) uint8 {
	if uint(pos) < uint(len(s)) {
		return g.ways[s[pos]]
	}
	return g.ways[endOfText]
}

// A byteSet has a bit for each byte and one for the end of the text.
type byteSet [5]uint64

func (s *byteSet) add(b int)     { s[b/64] |= 1 << (b % 64) }
func (s byteSet) has(b int) bool { return s[b/64]&(1<<(b%64)) != 0 }

func (s byteSet) or(t byteSet) byteSet {
	return byteSet{s[0] | t[0], s[1] | t[1], s[2] | t[2], s[3] | t[3], s[4] | t[4]}
}

func (s byteSet) and(t byteSet) byteSet {
	return byteSet{s[0] & t[0], s[1] & t[1], s[2] & t[2], s[3] & t[3], s[4] & t[4]}
}

func anyByte() byteSet { return byteSet{1<<64 - 1, 1<<64 - 1, 1<<64 - 1, 1<<64 - 1, 1} }

// firstBytes returns the bytes with which a character of the set can begin.
func (s *set) firstBytes() (first byteSet) {
	for b, in := range s.bytes {
		if in || b >= utf8.RuneSelf && s.decode {
			first.add(b)
		}
	}
	return first
}

// addGuards computes the bytes at which each instruction can succeed, and gives the branches their guards.
func (p *program) addGuards() {
	first := make([]byteSet, len(p.code))
	for changed := true; changed; { // only loops point to later instructions, so a few rounds reach the fixed point
		changed = false
		for pc := range p.code {
			if now := p.code[pc].firstBytes(first); now != first[pc] {
				first[pc], changed = now, true
			}
		}
	}
	guards := map[[2]byteSet]*guard{}
	shared := func(next, other byteSet) *guard {
		key := [2]byteSet{next, other}
		if guards[key] == nil {
			guards[key] = newGuard(next, other)
		}
		return guards[key]
	}
	for pc := range p.code {
		switch in := &p.code[pc]; in.op {
		case opSplit:
			in.guard = shared(first[in.next], first[in.other])
		case opRun, opLazyRun:
			in.guard = shared(first[in.next], byteSet{})
			if in.whole = in.set.firstBytes().and(first[in.next]) == (byteSet{}); in.whole {
				in.op = opRun
			}
		}
	}
	p.starts = shared(first[p.entry], byteSet{})
}

func newGuard(next, other byteSet) *guard {
	g := &guard{only: -1}
	count := 0
	for b := range g.ways {
		if next.has(b) {
			g.ways[b] |= wayNext
			g.only = b
			count++
		}
		if other.has(b) {
			g.ways[b] |= wayOther
		}
	}
	if count != 1 || g.only >= utf8.RuneSelf {
		g.only = -1
	}
	return g
}

// firstBytes returns the bytes at which the instruction can succeed, given those of its successors.
func (in *instruction) firstBytes(first []byteSet) (own byteSet) {
	switch in.op {
	case opByte:
		own.add(int(in.n))
		return own
	case opText:
		own.add(int(in.text[0]))
		return own
	case opChar, opRun, opLazyRun:
		if own = in.set.firstBytes(); in.op != opChar && in.min == 0 {
			return own.or(first[in.next])
		}
		return own
	case opSplit, opProgress:
		return first[in.next].or(first[in.other])
	case opEnter:
		if in.negated {
			return first[in.other]
		} else if in.assertion {
			return first[in.next].and(first[in.other])
		}
	case opLeave, opBack, opMatch: // what follows an atomic group must not choose among the outcomes of its body
		return anyByte()
	}
	return first[in.next]
}

// requiredTexts returns up to three texts that every match contains. Most lines of another format lack one of them.
func requiredTexts(tree *node) []string {
	var texts []string
	var walk func(n *node)
	walk = func(n *node) {
		switch {
		case n.kind == kindText:
			texts = append(texts, n.text)
		case n.kind == kindSequence, n.kind == kindCapture, n.kind == kindAtomic, n.kind == kindRepeat && n.min > 0:
			for _, part := range n.parts {
				walk(part)
			}
		}
	}
	walk(tree)
	rarity := func(text string) int { return 2*len(text) - strings.Count(text, " ") }
	slices.SortFunc(texts, func(a, b string) int { return cmp.Or(rarity(b)-rarity(a), cmp.Compare(a, b)) })
	texts = slices.Compact(texts)
	return texts[:min(3, len(texts))]
}

// leading returns the node with which every match begins.
func (n *node) leading() *node {
	for (n.kind == kindSequence || n.kind == kindCapture) && len(n.parts) > 0 {
		n = n.parts[0]
	}
	return n
}

// takesAnything reports whether n is .* or .*? with a dot that matches line feeds.
func (n *node) takesAnything() bool {
	return n.kind == kindRepeat && n.max == unbounded && n.parts[0].kind == kindClass && len(n.parts[0].class.negated()) == 0
}
