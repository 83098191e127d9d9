package pattern

import (
	"math"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/work"
)

// A Regexp is a compiled expression. It is safe for concurrent use.
type Regexp struct {
	source    string
	groups    []string
	required  []string // texts that every match contains
	onlyFirst bool     // if no match begins where the search begins, none begins later
	lineStart bool     // a match begins at the start of a line
	fast      *program
	linear    func() *program
}

// Compile compiles one of Ruby's regular expressions.
func Compile(expr string) (*Regexp, error) { return newRegexp(expr, expr, flags{}) }

// MustCompile is Compile for an expression that is part of the program. It panics if the expression is invalid.
func MustCompile(expr string) *Regexp {
	re, err := Compile(expr)
	if err != nil {
		panic(err)
	}
	return re
}

func newRegexp(source, expr string, f flags) (*Regexp, error) {
	tree, groups, err := parse(expr, f)
	if err != nil {
		return nil, err
	}
	fast, err := compile(tree, len(groups), false)
	if err != nil {
		return nil, err
	}
	lead := tree.leading()
	return &Regexp{
		source: source, groups: groups, required: requiredTexts(tree), fast: fast,
		onlyFirst: lead.anchor == 'A' || lead.anchor == 'G' || lead.takesAnything(),
		lineStart: lead.anchor == '^',
		linear: sync.OnceValue(func() *program { // few expressions ever need it, so the tree is not kept
			tree, groups, _ := parse(expr, f)
			p, _ := compile(tree, len(groups), true)
			return p
		}),
	}, nil
}

// QuoteMeta returns an expression that matches the text s.
func QuoteMeta(s string) string {
	var quoted strings.Builder
	for _, b := range []byte(s) {
		if strings.IndexByte(`\.+*?()|[]{}^$-#& `, b) >= 0 {
			quoted.WriteByte('\\')
		}
		quoted.WriteByte(b)
	}
	return quoted.String()
}

// String returns the expression as it was written.
func (re *Regexp) String() string { return re.source }

// Size returns about how many bytes of memory the compiled expression takes.
func (re *Regexp) Size() int {
	const instructionBytes, tableBytes = 80, 320
	tables := map[any]bool{} // instructions share them
	for i := range re.fast.code {
		tables[re.fast.code[i].set], tables[re.fast.code[i].guard] = true, true
	}
	return len(re.source) + len(re.fast.code)*instructionBytes + len(tables)*tableBytes
}

// Groups returns the names of the groups from 1 on; a group without a name has "". If one group has a name, only those with names count.
func (re *Regexp) Groups() []string { return re.groups }

// MatchString reports whether s contains a match.
func (re *Regexp) MatchString(s string) bool { return re.Match(nil, s) }

// Match is MatchString for a unit of work. Like all methods that take an account, it charges its steps and its memory there, and finds
// nothing once the account is exhausted. A nil account has no limits.
func (re *Regexp) Match(a *work.Account, s string) bool {
	if !re.possible(s) {
		return false
	}
	m := machines.Get().(*machine)
	found := re.search(m, a, s, 0)
	m.release()
	return found
}

// Find appends to dst[:0] the start and the end of the first match at or after from, then those of each group.
// A group that took no part has -1. Find returns nil if there is no match.
func (re *Regexp) Find(a *work.Account, dst []int, s string, from int) []int {
	if from > len(s) || !re.possible(s[from:]) {
		return nil
	}
	m := machines.Get().(*machine)
	var offsets []int
	if re.search(m, a, s, from) {
		offsets = append(dst[:0], m.slots[:2*len(re.groups)+2]...)
	}
	m.release()
	return offsets
}

func (re *Regexp) possible(s string) bool {
	for _, text := range re.required {
		if !strings.Contains(s, text) {
			return false
		}
	}
	return true
}

var machines = sync.Pool{New: func() any { return new(machine) }}

const (
	// keptFrames is the stack that a machine keeps. A search charges only a deeper one.
	keptFrames = 1 << 14
	frameBytes = 12
)

func (m *machine) release() {
	if cap(m.stack) > keptFrames {
		m.stack = nil
	}
	m.program, m.text, m.memo = nil, "", memo{}
	machines.Put(m)
}

// search leaves the offsets of the first match in m.slots.
func (re *Regexp) search(m *machine, a *work.Account, s string, from int) bool {
	found := re.searchWithin(m, a, re.fast, s, from, fastSteps(len(s)-from))
	if found || m.steps >= 0 || a != nil && a.Err() != nil {
		return found
	}
	return re.searchWithin(m, a, re.linear(), s, from, math.MaxInt/2)
}

// fastSteps returns the steps that the fast program may take for a text of this length.
func fastSteps(length int) int {
	// A step is a branch, a frame or a byte of a run. A line that fits its expression takes about two for each byte.
	const stepsAtLeast, stepsPerByte = 4096, 48
	return stepsAtLeast + stepsPerByte*min(length, math.MaxInt/(4*stepsPerByte))
}

// searchWithin runs a program for at most so many steps. When the stack is full, it charges a larger one and begins again.
func (re *Regexp) searchWithin(m *machine, a *work.Account, p *program, s string, from, steps int) bool {
	if a == nil {
		m.depth = math.MaxInt
		return re.searchWith(m, p, s, from, steps)
	}
	steps, m.depth = int(min(int64(steps), a.StepsLeft())), keptFrames
	found, charged := re.searchWith(m, p, s, from, steps), 0
	for m.steps <= tooDeep {
		if m.depth *= 4; !a.Step(m.depth) || !a.Take(m.depth*frameBytes-charged) {
			return false
		}
		m.stack, charged = make([]frame, 0, m.depth), m.depth*frameBytes
		found = re.searchWith(m, p, s, from, steps)
	}
	a.Give(charged)
	passed := len(s) - from // the positions at which no match begins cost little each
	if found {
		passed = m.slots[0] - from
	}
	return a.Step(1+steps-m.steps+passed/4) && found
}

func (re *Regexp) searchWith(m *machine, p *program, s string, from, steps int) bool {
	m.program, m.text, m.from, m.steps, m.stack = p, s, from, steps, m.stack[:0]
	if p != re.fast && !m.memo.shared {
		m.memo = newMemo(p.branches)
	}
	if cap(m.slots) < p.slots {
		m.slots = make([]int, p.slots)
	}
	m.slots = m.slots[:p.slots]
	for i := range m.slots {
		m.slots[i] = -1
	}
	for start := from; start <= len(s) && m.steps >= 0; start = re.nextStart(s, start) {
		if p.starts.at(s, start) == 0 {
			continue
		}
		end := m.attempt(start)
		if end >= 0 {
			m.slots[0], m.slots[1] = start, end
			return true
		}
	}
	return false
}

// nextStart returns the next position after start at which a match may begin, or one past the end.
func (re *Regexp) nextStart(s string, start int) int {
	switch {
	case re.onlyFirst || start == len(s):
		return len(s) + 1
	case re.lineStart:
		line, _, _ := strings.Cut(s[start:], "\n")
		return start + len(line) + 1
	case s[start] >= utf8.RuneSelf:
		return start + charSize(s, start)
	}
	ways := &re.fast.starts.ways
	for start++; start < len(s) && s[start] < utf8.RuneSelf && ways[s[start]] == 0; {
		start++
	}
	return start
}

// charSize returns the size of the character at pos, and 1 at the end of the text.
func charSize(s string, pos int) int {
	_, size := utf8.DecodeRuneInString(s[pos:])
	return max(size, 1)
}
