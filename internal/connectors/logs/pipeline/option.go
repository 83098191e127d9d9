package pipeline

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

// option declares one option of a filter or output plugin.
type option struct {
	name     string
	shape    shape
	fallback string // the default in Logstash's syntax, or the constant required, or empty
	doc      string // for an unsupported option (notBuilt), it says what to do instead
}

const required = "required"

// shape is the type of an option: one of the constants below, or a comma-separated list of the allowed words.
type shape string

const (
	aText    shape = "text"
	aField   shape = "field"
	aNumber  shape = "number"
	aBoolean shape = "true, false"
	anArray  shape = "array"
	aHash    shape = "hash"
	noEffect shape = "no effect" // accepted with a warning
	notBuilt shape = "not built" // refused
)

// arguments gives access to the options of one plugin in a pipeline. A method that finds a problem reports it and returns a harmless value.
type arguments struct {
	*compiler
	plugin  *Plugin
	options []option
	step    *step // of a filter
}

func (c *compiler) arguments(plugin *Plugin, options []option) *arguments {
	return &arguments{compiler: c, plugin: plugin, options: options}
}

func (a *arguments) option(name string) *option {
	if i := slices.IndexFunc(a.options, func(o option) bool { return o.name == name }); i >= 0 {
		return &a.options[i]
	}
	return nil
}

func (a *arguments) refuseUnknown() {
	var names []string
	for _, o := range a.options {
		names = append(names, o.name)
	}
	for _, given := range a.plugin.Options {
		if slices.Contains(names, given.Name) {
			continue
		}
		hint := "docs/connect/pipelines.md lists the options."
		if nearest := config.Nearest(given.Name, slices.Values(names)); nearest != "" {
			hint = "The nearest known option is " + nearest + "."
		}
		a.reject(given.Start, "There is no option %s. %s", given.Name, hint)
	}
}

// check reports whether the options that the table knows have their shapes.
func (a *arguments) check() (ok bool) {
	ok = true
	for _, o := range a.options {
		switch given := a.plugin.Get(o.name); {
		case given == nil && o.fallback == required:
			a.reject(a.plugin.Start, "The option %s is required.", o.name)
			ok = false
		case given == nil:
		case o.shape == noEffect:
			a.caution(given.Start, "%s has no effect. %s", o.name, o.doc)
		case o.shape == notBuilt:
			a.reject(given.Start, "%s is not supported. %s", o.name, o.doc)
		default:
			if wanted := a.mismatch(o.shape, given); wanted != "" {
				a.reject(given.Start, "%s takes %s.", o.name, wanted)
				ok = false
			}
			a.checkRepeated(o.name, given)
		}
	}
	return ok
}

// mismatch returns what a shape wants, or nothing if the literal has it.
func (a *arguments) mismatch(s shape, l *Literal) (wanted string) {
	items := l.list()
	single := len(items) == 1 && items[0].isScalar()
	switch s {
	case anArray:
		if slices.ContainsFunc(items, func(item Literal) bool { return !item.isScalar() }) {
			return "an array of texts"
		}
	case aHash:
		fits := l.Kind == Hash || len(items)%2 == 0
		for i := 0; l.Kind != Hash && i < len(items); i += 2 {
			fits = fits && items[i].isScalar()
		}
		if !fits {
			return `a hash such as { "key" => "value" }, or an array of keys and values`
		}
	case aText:
		if !single {
			return "one text"
		}
	case aField:
		if !single || fieldOf(items[0].Text).scope == invalid {
			return `one field, such as "name" or "[outer][inner]"`
		}
	case aNumber:
		if _, isNumber := readDecimal(strings.Join(l.Texts(), " ")); !single || !isNumber {
			return "one number"
		}
	default:
		if !single || !slices.Contains(strings.Split(string(s), ", "), items[0].Text) {
			return "one of " + string(s)
		}
	}
	return ""
}

func (a *arguments) checkRepeated(name string, merged *Literal) {
	for _, o := range a.plugin.Options {
		if o.Name == name && merged.Kind == Hash && o.Value.Kind != Hash {
			a.caution(o.Start, "As in Logstash, this %s has no effect, because an array cannot add to a hash. Write it as a hash.", name)
		}
	}
}

func (a *arguments) reject(at Position, format string, args ...any) {
	a.refuse(at, a.plugin.Name, format, args...)
}

func (a *arguments) caution(at Position, format string, args ...any) {
	a.warn(at, a.plugin.Name, format, args...)
}

func (a *arguments) has(name string) bool { return a.plugin.Get(name) != nil }

// at returns the position of an option's value, or of the plugin if the option is not set.
func (a *arguments) at(name string) Position {
	if l := a.plugin.Get(name); l != nil {
		return l.Start
	}
	return a.plugin.Start
}

// exclusive refuses two options that are both set.
func (a *arguments) exclusive(first, second string) {
	if a.has(first) && a.has(second) {
		a.reject(a.at(second), "%s and %s exclude each other. Remove one.", first, second)
	}
}

// literal returns the value of an option, its default, or nil.
func (a *arguments) literal(name string) *Literal {
	l, fallback := a.plugin.Get(name), a.option(name).fallback
	if l == nil && fallback != "" {
		parsed := newParser("", fallback).value()
		return &parsed
	}
	return l
}

func (a *arguments) texts(name string) (texts []string) {
	for _, item := range a.literal(name).list() {
		texts = append(texts, a.textOf(item))
	}
	return texts
}

func (a *arguments) text(name string) string    { return strings.Join(a.texts(name), "") }
func (a *arguments) flag(name string) bool      { return a.text(name) == "true" }
func (a *arguments) number(name string) float64 { return leadingFloat(a.text(name)).float() }

// pairs returns the entries of a hash in the order of the text.
func (a *arguments) pairs(name string) []Option {
	pairs := slices.Clone(a.literal(name).Entries())
	for i := range pairs {
		pairs[i].Name = a.unescape(pairs[i].Name)
	}
	return pairs
}

// legacy reports whether the plugin names its fields as before the Elastic Common Schema.
func (a *arguments) legacy() bool {
	if a.has("ecs_compatibility") {
		return a.text("ecs_compatibility") == "disabled"
	}
	return a.settings.Legacy
}

// byECS chooses between a legacy name and that of the Elastic Common Schema.
func (a *arguments) byECS(legacy, ecs string) string {
	if a.legacy() {
		return legacy
	}
	return ecs
}

// target returns nil for an option that is not set or empty.
func (a *arguments) target(name string) *field {
	if a.text(name) == "" {
		return nil
	}
	return a.field(name)
}

func (a *arguments) field(name string) *field { return a.fieldAt(a.at(name), a.text(name)) }

// fieldAt only warns of an invalid reference, since Logstash starts with it.
func (a *arguments) fieldAt(at Position, reference string) *field {
	f := fieldOf(reference)
	if f.scope == invalid {
		a.caution(at, "%q is no valid name of a field, so each event fails here. Write name or [outer][inner].", reference)
	}
	return f
}

func (a *arguments) templateAt(at Position, text string) *template {
	t, err := newTemplate(text)
	if err != nil {
		a.reject(at, "%v.", err)
	}
	for _, part := range t.parts {
		if part.field != nil && part.field.scope == invalid {
			a.fieldAt(at, part.field.name)
		}
	}
	return t
}

func (a *arguments) template(name string) *template { return a.templateAt(a.at(name), a.text(name)) }

func (a *arguments) templates(name string) (all []*template) {
	for _, text := range a.texts(name) {
		all = append(all, a.templateAt(a.at(name), text))
	}
	return all
}

func (a *arguments) fieldTemplateAt(at Position, text string) fieldTemplate {
	t := fieldTemplate{template: a.templateAt(at, text)}
	if t.isConstant() {
		t.constant = a.fieldAt(at, text)
	}
	return t
}

func (a *arguments) regexpAt(at Position, expression string) *pattern.Regexp {
	re, err := a.pipeline.compiled.regexp(expression)
	if err != nil {
		a.reject(at, "%v.", err)
	}
	return re
}

// regexpTemplateAt returns a function that gives the expression for an event, or nil after a fault.
func (a *arguments) regexpTemplateAt(at Position, t *template) func(e *event) *pattern.Regexp {
	if t.isConstant() {
		re := a.regexpAt(at, t.text)
		return func(*event) *pattern.Regexp { return re }
	}
	const remembered = 64
	compiled := newCache[string, *pattern.Regexp](remembered)
	return func(e *event) *pattern.Regexp {
		expression := t.expand(e)
		re, found := compiled.get(expression)
		if !found {
			var err error
			expression = strings.Clone(expression)
			if re, err = e.regexp(expression); err != nil {
				e.raise("%w", err)
				return nil
			}
			if re.Size() <= keptBytes/4 {
				compiled.put(expression, re)
			}
		}
		return re
	}
}

// recoverAsFailure makes a fault in the filter or in its common options a failure with these tags.
func (a *arguments) recoverAsFailure(tags []string) []string {
	a.step.rescues, a.step.canFail, a.step.tags = true, true, tags
	return tags
}
