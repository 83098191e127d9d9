package pipeline

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

const noTimeout = "The steps of each event are limited instead."

var grokFilter = filter{"grok", "Finds named parts of a text.", []option{
	{"match", aHash, "", "For each field an expression or an array of them. A missing field is matched as an empty text."},
	{"break_on_match", aBoolean, "true", "Whether the first match ends the filter. Otherwise the last expression of a field decides whether it matched."},
	{"keep_empty_captures", aBoolean, "false", "Whether empty captures, and those that took no part, are set."},
	{"named_captures_only", aBoolean, "true", "With false, `%{NAME}` sets the field NAME."},
	{"overwrite", anArray, "", "Fields that a capture replaces. Any other existing text becomes an array."},
	{"target", aText, "", "The object that gets the captures."},
	{"pattern_definitions", aHash, "", "More patterns, by name."},
	{"patterns_dir", anArray, "", "Files of patterns, or directories with such files."},
	{"patterns_files_glob", aText, `"*"`, "The files to read in these directories."},
	{"tag_on_failure", anArray, `["_grokparsefailure"]`, "The tags for an event that does not match."},
	{"tag_on_timeout", noEffect, "", noTimeout},
	{"timeout_millis", noEffect, "", noTimeout},
	{"timeout_scope", noEffect, "", noTimeout},
}, newGrok}

type grok struct {
	sources          []grokSource
	first, keepEmpty bool
}

type grokSource struct {
	field       *field
	expressions []grokExpression
}

type grokExpression struct {
	*pattern.Grok
	captures []capture // one for each of Fields
}

type capture struct {
	*field
	overwrite bool
	convert   func(string) value // nil: it stays a text
}

func newGrok(a *arguments) run {
	g := &grok{first: a.flag("break_on_match"), keepEmpty: a.flag("keep_empty_captures")}
	library := pattern.Library{ECS: !a.legacy(), Definitions: grokDefinitions(a), AllCaptures: !a.flag("named_captures_only")}
	for _, pair := range a.pairs("match") {
		source := grokSource{field: a.fieldAt(pair.Start, pair.Name)}
		for _, l := range pair.Value.list() {
			source.expressions = append(source.expressions, newGrokExpression(a, library, l))
		}
		g.sources = append(g.sources, source)
	}
	tags := a.texts("tag_on_failure")
	return func(e *event) bool { return g.match(e) || e.fail("did not match", tags) }
}

func grokDefinitions(a *arguments) map[string]string {
	definitions := map[string]string{}
	for _, name := range a.texts("patterns_dir") {
		for _, path := range a.filesIn("patterns_dir", name, a.text("patterns_files_glob")) {
			a.watchFile("patterns_dir", path, 0, func(memory *event, text string) error {
				memory.take(strings.Count(text, "\n") * 2 * memberBytes)
				maps.Copy(definitions, pattern.ParseDefinitions(text))
				return nil
			})
		}
	}
	for _, pair := range a.pairs("pattern_definitions") {
		definitions[pair.Name] = strings.TrimSuffix(strings.TrimSuffix(a.textOf(pair.Value), "\n"), "\r")
	}
	return definitions
}

func newGrokExpression(a *arguments, library pattern.Library, l Literal) (x grokExpression) {
	if !l.isScalar() {
		a.reject(l.Start, "match takes a text or an array of texts for each field.")
		return x
	}
	err := a.pipeline.compiled.load(new(int64), func(memory *event) error {
		compiled, err := library.Compile(a.textOf(l))
		if err == nil {
			memory.take(compiled.Size() + len(compiled.Fields)*(fieldBytes+len(a.text("target"))))
			x.Grok = compiled
		}
		return err
	})
	if err != nil {
		a.reject(l.Start, "%v.", err)
		return x
	}
	target, overwrite := strings.TrimSpace(a.text("target")), a.texts("overwrite")
	for _, f := range x.Fields {
		c, name := capture{overwrite: slices.Contains(overwrite, f.Name)}, f.Name
		if target != "" {
			name = below(target, name)
		}
		switch c.field = a.fieldAt(l.Start, name); f.Type {
		case "":
		case "int":
			c.convert = leadingInteger
		case "float":
			c.convert = leadingFloat
		default:
			a.caution(l.Start, "As in Logstash, %s stays a text: the types are int and float, not %s.", f.Name, f.Type)
		}
		x.captures = append(x.captures, c)
	}
	return x
}

func (g *grok) match(e *event) (matched bool) {
	for i := range g.sources {
		source, found := &g.sources[i], false
		if v := e.get(source.field); v.kind != kindArray {
			found = g.matchText(e, source, e.rubyText(v))
		} else {
			for _, item := range v.node.members {
				found = g.matchText(e, source, e.rubyText(item.value)) || found
			}
		}
		if e.fault != nil { // a capture could not be set
			e.fault, found = nil, false
		}
		if matched = matched || found; found && g.first {
			break
		}
	}
	return matched
}

func (g *grok) matchText(e *event, source *grokSource, text string) (matched bool) {
	for i := range source.expressions {
		x := &source.expressions[i]
		spans := e.search(x.Regexp, text, 0)
		if matched = spans != nil; !matched {
			continue
		}
		for j := range x.captures {
			switch start, end, found := x.Fields[j].Span(spans); {
			case found && x.captures[j].convert != nil:
				x.captures[j].store(e, x.captures[j].convert(text[start:end]))
			case found && (start < end || g.keepEmpty):
				x.captures[j].store(e, textValue(text[start:end]))
			case g.keepEmpty:
				x.captures[j].store(e, null)
			}
		}
		if g.first {
			break
		}
	}
	return matched
}

func (c *capture) store(e *event, v value) {
	if c.isReserved() {
		e.set(c.field, c.combine(e, e.clone(e.get(c.field)), v))
		return
	}
	if e.fault != nil {
		return
	}
	if _, slot := e.slotOf(c.field); slot != nil && slot.kind == kindMissing {
		slot.assign(v)
	} else if slot != nil {
		slot.assign(c.combine(e, *slot, v))
	}
}

// combine leaves an existing number, boolean, time or object as it is.
func (c *capture) combine(e *event, old, v value) value {
	switch {
	case c.overwrite || old.isNil():
		return v
	case old.kind == kindText:
		return e.array(old, v)
	case old.kind == kindArray:
		old.node.add(v)
	}
	return old
}
