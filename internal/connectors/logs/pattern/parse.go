package pattern

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	unbounded = -1
	maxRepeat = 100_000 // as in Oniguruma
	maxDepth  = 1000
)

type kind uint8

const (
	kindText kind = iota
	kindClass
	kindSequence
	kindChoice
	kindRepeat
	kindCapture
	kindAtomic
	kindLookaround
	kindAnchor
)

// A node is a part of a parsed expression.
type node struct {
	kind     kind
	parts    []*node
	text     string // kindText; the name of a kindCapture
	class    class
	min, max int  // kindRepeat
	lazy     bool // kindRepeat
	behind   bool // kindLookaround
	negated  bool // kindLookaround
	anchor   byte // kindAnchor: one of ^ $ A z Z b B G
	group    int  // kindCapture: its number, or 0 if it captures nothing
}

func wrap(k kind, parts ...*node) *node { return &node{kind: k, parts: parts} }

// flags are the options that (?imx) sets.
type flags struct{ fold, dotAll, extended bool }

type parser struct {
	expr string
	pos  int
	flags
	depth    int
	captures []*node
	err      error // the first one; the position is then at the end, which ends all loops
}

// parse returns the tree of an expression and the names of its groups.
func parse(expr string, f flags) (*node, []string, error) {
	if !utf8.ValidString(expr) {
		return nil, nil, fmt.Errorf("the expression %q is not UTF-8", expr)
	}
	p := &parser{expr: expr, flags: f}
	tree := p.choice()
	if p.more() {
		p.pos++
		p.fail(`")" closes no group; write \) for the character`)
	}
	named := slices.ContainsFunc(p.captures, func(n *node) bool { return n.text != "" })
	var names []string
	for _, n := range p.captures {
		if n.text != "" || !named {
			names = append(names, n.text)
			n.group = len(names)
		}
	}
	return tree, names, p.err
}

// fail records an error with the text before the position: an offset would mean nothing once grok has expanded the names.
func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		before := strings.ToValidUTF8(p.expr[max(0, p.pos-30):p.pos], "")
		p.err = fmt.Errorf("invalid expression at the end of `%s`: %s", before, fmt.Sprintf(format, args...))
	}
	p.pos = len(p.expr)
}

func (p *parser) more() bool            { return p.pos < len(p.expr) }
func (p *parser) at(prefix string) bool { return strings.HasPrefix(p.expr[p.pos:], prefix) }

func (p *parser) take(prefix string) bool {
	found := p.at(prefix)
	if found {
		p.pos += len(prefix)
	}
	return found
}

func (p *parser) char() rune {
	r, size := utf8.DecodeRuneInString(p.expr[p.pos:])
	p.pos += size
	return r
}

// until returns the text before the next end, and moves past that.
func (p *parser) until(end string) string {
	text, _, found := strings.Cut(p.expr[p.pos:], end)
	if !found {
		p.fail("%q is missing", end)
		return ""
	}
	p.pos += len(text) + len(end)
	return text
}

// enter counts one level of nesting. The caller restores p.depth.
func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		p.fail("it is nested more than %d deep", maxDepth)
	}
}

func (p *parser) choice() *node {
	defer func(depth int) { p.depth = depth }(p.depth)
	p.enter()
	parts := []*node{p.sequence()}
	for p.take("|") {
		parts = append(parts, p.sequence())
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return wrap(kindChoice, parts...)
}

func (p *parser) sequence() *node {
	var parts []*node
	for p.skipComments(); p.more() && !p.at("|") && !p.at(")"); p.skipComments() {
		n := p.repeats(p.atom())
		if last := len(parts) - 1; last >= 0 && n.kind == kindText && parts[last].kind == kindText && len(parts[last].text) < 256 {
			parts[last].text += n.text
		} else {
			parts = append(parts, n)
		}
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return wrap(kindSequence, parts...)
}

func (p *parser) skipComments() {
	for p.more() {
		switch {
		case p.take("(?#"):
			p.until(")")
		case p.extended && p.at("#"):
			line, _, _ := strings.Cut(p.expr[p.pos:], "\n")
			p.pos += len(line)
		case p.extended && strings.IndexByte(" \t\n\r\f", p.expr[p.pos]) >= 0:
			p.pos++
		default:
			return
		}
	}
}

// repeats reads the quantifiers after n. As in Ruby, {n}? is an optional {n}, and {n,m}+ repeats {n,m}.
func (p *parser) repeats(n *node) *node {
	defer func(depth int) { p.depth = depth }(p.depth)
	for {
		p.skipComments()
		r := &node{kind: kindRepeat, parts: []*node{n}, max: unbounded}
		braces, exact := false, false
		switch {
		case p.take("*"):
		case p.take("+"):
			r.min = 1
		case p.take("?"):
			r.max = 1
		default:
			if braces, exact = p.interval(r); !braces {
				return n
			}
		}
		p.enter()
		n, r.lazy = r, !exact && p.take("?")
		if !r.lazy && !braces && p.take("+") {
			n = wrap(kindAtomic, r)
		}
	}
}

// interval reads {n}, {n,}, {,m} or {n,m} into r. Any other brace is a character.
func (p *parser) interval(r *node) (found, exact bool) {
	if !p.at("{") {
		return false, false
	}
	rest := strings.TrimLeft(p.expr[p.pos+1:], "0123456789,")
	low, high, comma := strings.Cut(p.expr[p.pos+1:len(p.expr)-len(rest)], ",")
	if !strings.HasPrefix(rest, "}") || low+high == "" || strings.Contains(high, ",") {
		return false, false
	}
	p.pos = len(p.expr) - len(rest) + 1
	r.min, _ = strconv.Atoi("0" + low) // a number out of range gives the largest int
	if !comma {
		r.max = r.min
	} else if high != "" {
		r.max, _ = strconv.Atoi(high)
	}
	if max(r.min, r.max) > maxRepeat {
		p.fail("a repeat may count up to %d", maxRepeat)
	} else if r.max != unbounded && r.min > r.max {
		p.fail("the first number of a repeat is larger than the second")
	}
	return true, !comma
}

func (p *parser) atom() *node {
	if found, _ := p.interval(&node{}); found {
		p.fail("there is nothing to repeat")
	}
	switch r := p.char(); r {
	case '(':
		return p.group()
	case '[':
		return &node{kind: kindClass, class: p.brackets()}
	case '.':
		if p.dotAll {
			return &node{kind: kindClass, class: class{}.negated()}
		}
		return &node{kind: kindClass, class: classOf("\n\n").negated()}
	case '^', '$':
		return &node{kind: kindAnchor, anchor: byte(r)}
	case '\\':
		return p.escape()
	case '*', '+', '?':
		p.fail(`there is nothing to repeat; write \%c for the character`, r)
		return wrap(kindSequence)
	default:
		return p.literal(r)
	}
}

func (p *parser) literal(r rune) *node {
	c := class{{r, r}}
	if p.fold {
		c = c.folded()
	}
	if len(c) > 1 || c[0].low != c[0].high || r == utf8.RuneError {
		return &node{kind: kindClass, class: c}
	}
	return &node{kind: kindText, text: string(r)}
}

// group reads what follows an opening parenthesis.
func (p *parser) group() *node {
	defer func(outer flags) { p.flags = outer }(p.flags)
	var n *node
	switch {
	case !p.take("?"):
		n = p.capture("")
	case p.take(":"):
		n = p.choice()
	case p.take(">"):
		n = wrap(kindAtomic, p.choice())
	case p.at("="), p.at("!"), p.at("<="), p.at("<!"):
		n = p.lookaround()
	case p.take("<"):
		n = p.capture(p.groupName(">"))
	case p.take("'"):
		n = p.capture(p.groupName("'"))
	default:
		p.options()
		if p.take(")") {
			return p.choice() // the options hold to the end of the enclosing group, its other alternatives included
		}
		if !p.take(":") {
			p.char()
			p.fail("this kind of group is not supported; there are (?:, (?<name>, (?=, (?!, (?<=, (?<!, (?> and the options i, m, x")
		}
		n = p.choice()
	}
	if !p.take(")") {
		p.fail(`")" is missing; write \( for the character`)
	}
	return n
}

func (p *parser) options() {
	for on := true; ; {
		switch {
		case p.take("-"):
			on = false
		case p.take("i"):
			p.fold = on
		case p.take("m"):
			p.dotAll = on
		case p.take("x"):
			p.extended = on
		default:
			return
		}
	}
}

func (p *parser) groupName(end string) string {
	name := p.until(end)
	if name == "" {
		p.fail("the name of a group is empty")
	}
	return name
}

func (p *parser) capture(name string) *node {
	n := &node{kind: kindCapture, text: name}
	p.captures = append(p.captures, n)
	n.parts = []*node{p.choice()}
	return n
}

// lookaround reads a look-around. The parts of a look-behind are its alternatives, each of a fixed width.
func (p *parser) lookaround() *node {
	n := &node{kind: kindLookaround, behind: p.take("<")}
	n.negated = p.char() == '!'
	body := p.choice()
	n.parts = []*node{body}
	if n.behind && body.kind == kindChoice {
		n.parts = body.parts
	}
	for _, part := range n.parts {
		if low, high := part.width(); n.behind && low != high {
			p.fail("each alternative of a look-behind must have a fixed length")
		}
	}
	return n
}

// width returns the least and the greatest number of characters that n takes. Both stop growing at a large number.
func (n *node) width() (low, high int) {
	const large = 1 << 30
	switch n.kind {
	case kindText:
		low = utf8.RuneCountInString(n.text)
		return low, low
	case kindClass:
		return 1, 1
	case kindLookaround, kindAnchor:
		return 0, 0
	case kindRepeat:
		low, high = n.parts[0].width()
		times := int64(n.max)
		if n.max == unbounded {
			times = large
		}
		return int(min(int64(low)*int64(n.min), large/2)), int(min(int64(high)*times, large-1))
	}
	for i, part := range n.parts {
		l, h := part.width()
		if n.kind == kindChoice && i > 0 {
			low, high = min(low, l), max(high, h)
		} else {
			low, high = min(low+l, large/2), min(high+h, large-1)
		}
	}
	return low, high
}
