package pipeline

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

const (
	// MaxText is the size of the largest pipeline. It must fit into a record of the config topic.
	MaxText = 512 << 10

	maxNesting = 100 // of blocks, values and conditions
)

// Parse reads the text of a pipeline, which [smallfile.Text] or a JSON parser has decoded.
// file is its name in messages. The error is a [*Problem].
func Parse(file, text string) (*Tree, error) {
	p := newParser(file, text)
	if len(text) > MaxText {
		p.fail("The text has %d bytes, and the limit is %d. Move dictionaries into files.", len(text), MaxText)
	}
	tree := &Tree{}
	for p.more() {
		tree.Sections = append(tree.Sections, p.section())
	}
	if p.err != nil {
		return nil, p.err
	}
	return tree, nil
}

// parser parses Logstash's pipeline language. After the first error it jumps to the end of the text, which ends every loop.
type parser struct {
	text  string
	at    int
	depth int
	known Position // the last one that was computed
	err   *Problem
}

func newParser(file, text string) *parser {
	at := len(text) - len(smallfile.TrimMark(text))
	return &parser{text: text, at: at, known: Position{file, 1, 1, at}}
}

// position must be called with offsets that do not decrease.
func (p *parser) position() Position {
	for _, r := range p.text[p.known.Offset:p.at] {
		if p.known.Column++; r == '\n' {
			p.known.Line, p.known.Column = p.known.Line+1, 1
		}
	}
	p.known.Offset = p.at
	return p.known
}

// start skips to the next token and returns its position.
func (p *parser) start() Position {
	p.more()
	return p.position()
}

func (p *parser) fail(format string, args ...any) { p.failAt(p.position(), format, args...) }

func (p *parser) failAt(at Position, format string, args ...any) {
	if p.err == nil {
		p.err = &Problem{Position: at, Message: fmt.Sprintf(format, args...), Refused: true}
	}
	p.at = len(p.text)
}

func (p *parser) expected(what string) {
	if !p.more() {
		p.fail("Expected %s, but the text ends.", what)
		return
	}
	rest := p.text[p.at:]
	if end := strings.IndexAny(rest, " \t\r\n"); end >= 0 {
		rest = rest[:end]
	}
	p.fail("Expected %s, but found %.30q.", what, rest)
}

// more skips blanks and comments, and reports whether a token follows.
func (p *parser) more() bool {
	for ; p.at < len(p.text); p.at++ {
		switch p.text[p.at] {
		case ' ', '\t', '\r', '\n':
		case '#':
			for p.at+1 < len(p.text) && p.text[p.at+1] != '\n' && p.text[p.at+1] != '\r' {
				p.at++
			}
		default:
			return true
		}
	}
	return false
}

func (p *parser) sees(token string) bool { return p.more() && strings.HasPrefix(p.text[p.at:], token) }

func (p *parser) takes(token string) bool {
	if !p.sees(token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) need(token, what string) {
	if !p.takes(token) {
		p.expected(what)
	}
}

// word returns the letters, digits, _ and - that follow, without taking them.
func (p *parser) word() string {
	p.more()
	end := p.at
	for end < len(p.text) && (isLetter(p.text[end]) || isDigit(p.text[end]) || p.text[end] == '_' || p.text[end] == '-') {
		end++
	}
	return p.text[p.at:end]
}

func (p *parser) keyword(word string) bool { return p.word() == word && p.takes(word) }

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
func isDigit(c byte) bool  { return c >= '0' && c <= '9' }

// nest is used as defer p.nest()().
func (p *parser) nest() (leave func()) {
	if p.depth++; p.depth > maxNesting {
		p.fail("The text is nested more than %d levels deep.", maxNesting)
	}
	return func() { p.depth-- }
}

// until calls item up to the closing brace of a block, and returns the offset behind it.
func (p *parser) until(what string, item func()) (end int) {
	defer p.nest()()
	opened := p.start()
	p.need("{", "{ to begin "+what)
	for !p.takes("}") {
		if !p.more() {
			p.failAt(opened, "The { of %s is not closed.", what)
			break
		}
		item()
	}
	return p.at
}

func (p *parser) section() (s Section) {
	s.Start, s.Kind = p.start(), p.word()
	if !p.keyword("input") && !p.keyword("filter") && !p.keyword("output") {
		p.expected("input, filter or output")
	}
	s.Body, s.End = p.block(s.Kind)
	return s
}

func (p *parser) block(what string) (body []Statement, end int) {
	end = p.until(what, func() {
		if p.word() == "if" {
			body = append(body, Statement{Branches: p.branches()})
			return
		}
		if p.word() == "else" {
			p.fail("This else has no if before it.")
		}
		body = append(body, Statement{Plugin: p.plugin(p.start(), p.name("a plugin, if or }"))})
	})
	return body, end
}

func (p *parser) branches() (all []Branch) {
	for {
		b := Branch{Span: Span{Start: p.start()}}
		if word := p.word(); len(all) > 0 && word != "else" && word != "elseif" {
			return all
		}
		p.takes("else")
		if p.keyword("if") {
			b.Condition = p.condition()
		}
		b.Body, b.End = p.block("the branch")
		if all = append(all, b); b.Condition == nil {
			return all
		}
	}
}

func (p *parser) name(what string) string {
	if p.sees(`"`) || p.sees(`'`) {
		return p.quoted()
	}
	word := p.word()
	if p.at += len(word); word == "" {
		p.expected(what)
	}
	return word
}

func (p *parser) plugin(start Position, name string) *Plugin {
	plugin := &Plugin{Span: Span{Start: start}, Name: name}
	plugin.End = p.until(name, func() { plugin.Options = append(plugin.Options, p.pair("an option of "+name+" or }")) })
	return plugin
}

func (p *parser) pair(what string) (o Option) {
	if o.Start = p.start(); p.sees(",") {
		p.fail("Blanks separate options and the entries of a hash. Remove the comma.")
	}
	if o.numbered = p.seesNumber(); o.numbered {
		o.Name = p.number()
	} else {
		o.Name = p.name(what)
	}
	p.need("=>", "=> after "+o.Name)
	o.Value = p.value()
	o.End = o.Value.End
	return o
}

func (p *parser) value() (l Literal) {
	l.Start = p.start()
	switch word := p.word(); {
	case p.sees(`"`), p.sees(`'`):
		l.Kind, l.Text = Quoted, p.quoted()
	case p.seesNumber():
		l.Kind, l.Text = Number, p.number()
	case p.sees("["):
		l.Kind, l.Items = Array, p.array()
	case p.sees("{"):
		l.Kind, l.Pairs = Hash, p.hash()
	case word == "":
		p.expected("a value")
	default:
		p.at += len(word)
		l.Kind, l.Text, l.End = Bareword, word, p.at
		if !p.sees("{") {
			return l
		}
		l.Kind, l.Plugin = Nested, p.plugin(l.Start, word)
	}
	l.End = p.at
	return l
}

// quoted reads up to the next delimiter that has no backslash before it. The text keeps its backslashes.
func (p *parser) quoted() string {
	delimiter := p.text[p.at]
	for i := p.at + 1; i < len(p.text); i++ {
		if p.text[i] == delimiter && p.text[i-1] != '\\' {
			text := p.text[p.at+1 : i]
			p.at = i + 1
			return text
		}
	}
	p.fail("This %c is not closed. A backslash before a %[1]c keeps it from closing a text.", delimiter)
	return ""
}

func (p *parser) seesNumber() bool {
	digits := strings.TrimPrefix(p.word(), "-")
	return digits != "" && leadingDigits(digits) == len(digits)
}

func (p *parser) number() string {
	start := p.at
	if p.at += len(p.word()); strings.HasPrefix(p.text[p.at:], ".") {
		p.at += 1 + leadingDigits(p.text[p.at+1:])
	}
	return p.text[start:p.at]
}

func leadingDigits(s string) (n int) {
	for n < len(s) && isDigit(s[n]) {
		n++
	}
	return n
}

func (p *parser) array() (items []Literal) {
	defer p.nest()()
	if p.takes("["); p.takes("]") {
		return nil
	}
	for more := true; more; more = p.takes(",") {
		items = append(items, p.value())
	}
	p.need("]", "a comma or ]")
	return items
}

func (p *parser) hash() (pairs []Option) {
	seen := map[string]bool{}
	p.until("the hash", func() {
		pair := p.pair("a key or }")
		if seen[pair.Name] {
			p.failAt(pair.Start, "The key %q is in this hash twice. Give it an array of both values.", pair.Name)
		}
		seen[pair.Name], pairs = true, append(pairs, pair)
	})
	return pairs
}
