package pipeline

import (
	"fmt"
	"slices"
	"strings"
)

// Position is a location in the text of a pipeline. Line and Column count from 1, Offset counts bytes from 0.
type Position struct {
	File                 string
	Line, Column, Offset int
}

func (p Position) String() string { return fmt.Sprintf("%s:%d", p.line(), p.Column) }

// line is the position without its column.
func (p Position) line() string {
	if p.File == "" {
		return fmt.Sprintf("line %d", p.Line)
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Span is the part of the text that a node was read from: text[Start.Offset:End].
type Span struct {
	Start Position
	End   int
}

// Problem is an error in a pipeline, or a warning about a part that does not act as its author may expect.
type Problem struct {
	Position
	Plugin, Message string
	Refused         bool // false: a warning
}

func (p *Problem) Error() string {
	if p.Plugin == "" {
		return fmt.Sprintf("%s: %s", p.Position, p.Message)
	}
	return fmt.Sprintf("%s: %s: %s", p.Position, p.Plugin, p.Message)
}

// Tree is a parsed pipeline.
type Tree struct{ Sections []Section }

// Section is an input, filter or output block.
type Section struct {
	Span
	Kind string
	Body []Statement
}

// Statement is a plugin, or an if with its else if and else.
type Statement struct {
	Plugin   *Plugin
	Branches []Branch
}

// Branch is one arm of an if. That of an else has no condition.
type Branch struct {
	Span
	Condition *Expression
	Body      []Statement
}

// Plugin is an input, filter, output or codec with its options.
type Plugin struct {
	Span
	Name    string
	Options []Option
}

// Option is NAME => VALUE, in a plugin or in a hash.
type Option struct {
	Span
	Name  string
	Value Literal

	numbered bool // the name is a number without quotes
}

// LiteralKind says how a value is written.
type LiteralKind uint8

// The last two kinds occur only in conditions.
const (
	Quoted LiteralKind = iota
	Bareword
	Number
	Array
	Hash
	Nested // a codec with options
	Selector
	Regexp
)

// Literal is a value in the text. Text is as it was written, without quotes or slashes.
type Literal struct {
	Span
	Kind   LiteralKind
	Text   string
	Items  []Literal
	Pairs  []Option
	Plugin *Plugin
}

// Expression is a condition or a part of one.
//
// The operators and, or, xor and nand have two Operands, and ! has one. A comparison has two Values. A single value has no operator.
type Expression struct {
	Start    Position
	Operator string
	Operands []*Expression
	Values   []Literal

	regrouped bool // see parser.condition
}

// Plugins returns the plugins of all sections of a kind, in the order of the text.
func (t *Tree) Plugins(kind string) (all []*Plugin) {
	for _, s := range t.Sections {
		if s.Kind == kind {
			all = appendPlugins(all, s.Body)
		}
	}
	return all
}

func appendPlugins(all []*Plugin, body []Statement) []*Plugin {
	for _, s := range body {
		if s.Plugin != nil {
			all = append(all, s.Plugin)
		}
		for _, b := range s.Branches {
			all = appendPlugins(all, b.Body)
		}
	}
	return all
}

// Get returns the value of an option, or nil. As in Logstash, a repeated option adds to the first, and an array that follows a hash is lost.
func (p *Plugin) Get(name string) (all *Literal) {
	for _, o := range p.Options {
		switch next := o.Value; {
		case o.Name != name:
		case all == nil:
			all = &next
		case all.Kind == Hash:
			all.Pairs = mergePairs(slices.Concat(all.Pairs, next.Pairs), true)
		case all.Kind == Array:
			all.Items = slices.Concat(all.Items, next.list())
		default:
			*all = all.with(next, true)
		}
	}
	return all
}

// Texts returns the items of an array, or the one text. l may be nil.
func (l *Literal) Texts() (texts []string) {
	for _, item := range l.list() {
		texts = append(texts, item.Text)
	}
	return texts
}

// Entries returns the pairs of a hash, or of an array of keys and values. There a repeated key gets an array of its values. l may be nil.
func (l *Literal) Entries() (pairs []Option) {
	if l != nil && l.Kind == Hash {
		return l.Pairs
	}
	for items := l.list(); len(items) >= 2; items = items[2:] {
		pairs = append(pairs, Option{Span{items[0].Start, items[1].End}, items[0].Text, items[1], items[0].Kind == Number})
	}
	return mergePairs(pairs, false)
}

func (l *Literal) list() []Literal {
	switch {
	case l == nil:
		return nil
	case l.Kind == Array:
		return l.Items
	}
	return []Literal{*l}
}

func (l *Literal) isScalar() bool { return l.Kind == Quoted || l.Kind == Bareword || l.Kind == Number }

// with returns an array of the items of both. If distinct, a scalar that l has is not added again.
func (l *Literal) with(next Literal, distinct bool) Literal {
	same := func(item Literal) bool { return item.isScalar() && item.Text == next.Text }
	if distinct && next.isScalar() && slices.ContainsFunc(l.list(), same) {
		return *l
	}
	return Literal{Span: l.Span, Kind: Array, Items: slices.Concat(l.list(), next.list())}
}

func mergePairs(pairs []Option, distinct bool) (merged []Option) {
	index := make(map[string]int, len(pairs))
	for _, pair := range pairs {
		if i, seen := index[pair.Name]; seen {
			merged[i].Value = merged[i].Value.with(pair.Value, distinct)
			continue
		}
		index[pair.Name] = len(merged)
		merged = append(merged, pair)
	}
	return merged
}

// Quote writes a text in the language, for a pipeline without config.support_escapes. A text that ends in a backslash cannot be written,
// nor one that has both kinds of quotes without a backslash before them.
func Quote(text string) (literal string, ok bool) {
	for _, quote := range []string{`"`, `'`} {
		if !strings.Contains(strings.ReplaceAll(text, `\`+quote, ""), quote) && !strings.HasSuffix(text, `\`) {
			return quote + text + quote, true
		}
	}
	return "", false
}
