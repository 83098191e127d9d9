package logstash

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
)

// A connector is the configuration that an input or an output becomes.
type connector struct {
	props   map[string]string
	summary string
}

// A conversion reads the options of one plugin and writes the settings of a connector. Each option must be read, reported as having no
// effect (idle), or refused. finish refuses the remaining options as unknown.
type conversion struct {
	*mover
	file   *file
	plugin *pipeline.Plugin
	props  map[string]string
	known  map[string]bool
	failed *bool // shared with the conversion of its codec
}

func (m *mover) convert(f *file, plugin *pipeline.Plugin) *conversion {
	c := &conversion{m, f, plugin, map[string]string{}, map[string]bool{}, new(bool)}
	c.accept("id enable_metric") // they name and measure a plugin in Logstash's API
	return c
}

// codec returns the conversion of the plugin's codec, which writes to the same settings.
func (c *conversion) codec(fallback string) *conversion {
	codec := &pipeline.Plugin{Span: c.plugin.Span, Name: fallback}
	if l := c.option("codec"); l != nil && l.Kind == pipeline.Nested {
		codec = l.Plugin
	} else if l != nil {
		codec = &pipeline.Plugin{Span: l.Span, Name: l.Text}
	}
	inner := c.convert(c.file, codec)
	inner.props, inner.failed = c.props, c.failed
	return inner
}

// Lists of names are separated by blanks. Several names for one value are those of different versions of Logstash.

func (c *conversion) accept(names string) {
	for name := range strings.FieldsSeq(names) {
		c.known[name] = true
	}
}

func (c *conversion) option(names string) *pipeline.Literal {
	c.accept(names)
	for name := range strings.FieldsSeq(names) {
		if l := c.plugin.Get(name); l != nil {
			return l
		}
	}
	return nil
}

func (c *conversion) texts(names string) []string {
	texts := c.option(names).Texts()
	for i, text := range texts {
		texts[i] = c.file.unescape(text)
	}
	return texts
}

func (c *conversion) text(names string) string { return strings.Join(c.texts(names), ",") }

// set gives a key a value, unless that is empty.
func (c *conversion) set(key, value string) {
	if value != "" {
		c.props[key] = value
	}
}

// copy gives a key the value of an option.
func (c *conversion) copy(key, names string) { c.set(key, c.text(names)) }

// copyList gives a key a list, whose items cannot have commas.
func (c *conversion) copyList(key, names string, items []string) {
	if i := slices.IndexFunc(items, func(item string) bool { return strings.Contains(item, ",") }); i >= 0 {
		c.refuse(names, "cannot have %q, because commas separate the items of the setting %s.", items[i], key)
	}
	c.set(key, strings.Join(items, ","))
}

// copyPaths gives a key the absolute paths of files.
func (c *conversion) copyPaths(key, names string) {
	paths := c.texts(names)
	for i, path := range paths {
		paths[i] = c.file.locate(path)
	}
	c.copyList(key, names, paths)
}

// copyMillis gives a key the milliseconds of an option. That is a number of units of so many seconds, or a text such as "2 weeks".
func (c *conversion) copyMillis(key, names string, unit float64) {
	text := c.text(names)
	if text == "" {
		return
	}
	number := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyz")
	units := map[string]float64{"": unit, "ms": 1e-3, "msec": 1e-3, "s": 1, "sec": 1, "second": 1, "m": 60, "min": 60, "minute": 60,
		"h": 3600, "hour": 3600, "d": 86400, "day": 86400, "w": 604800, "week": 604800}
	seconds, ok := units[text[len(number):]]
	if !ok {
		seconds, ok = units[strings.TrimSuffix(text[len(number):], "s")]
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || !ok {
		c.refuse(names, "is %q, which is no duration.", text)
	}
	c.props[key] = strconv.FormatFloat(math.Round(n*seconds*1000), 'f', 0, 64)
}

// each calls f for the options of these names that the plugin has.
func (c *conversion) each(names string, f func(o pipeline.Option)) {
	c.accept(names)
	for _, o := range c.plugin.Options {
		if slices.Contains(strings.Fields(names), o.Name) {
			f(o)
		}
	}
}

// addNote adds a note about the plugin at a position.
func (c *conversion) addNote(at pipeline.Position, notMoved bool, format string, args ...any) {
	c.note(locationOf(at), notMoved, "%s: %s", c.plugin.Name, fmt.Sprintf(format, args...))
	*c.failed = *c.failed || notMoved
}

// refuse refuses options if they are set. The sentence follows the name of the option.
func (c *conversion) refuse(names, format string, args ...any) {
	c.each(names, func(o pipeline.Option) { c.addNote(o.Start, true, "%s %s", o.Name, fmt.Sprintf(format, args...)) })
}

// refuseUnless refuses options that have another value than those that say what the connector does anyway.
func (c *conversion) refuseUnless(names string, values []string, instead string) {
	for name := range strings.FieldsSeq(names) {
		if text := c.text(name); c.option(name) != nil && !slices.Contains(values, text) {
			c.refuse(name, "=> %q is not supported. %s", text, instead)
		}
	}
}

// idle reports options that have no effect here.
func (c *conversion) idle(names, why string) {
	c.each(names, func(o pipeline.Option) { c.addNote(o.Start, false, "%s has no effect. %s", o.Name, why) })
}

// require refuses a plugin that lacks an option.
func (c *conversion) require(names string) {
	if c.option(names) == nil {
		c.addNote(c.plugin.Start, true, "the option %s is missing.", strings.Fields(names)[0])
	}
}

// finish refuses unknown options, and reports whether nothing was refused.
func (c *conversion) finish() bool {
	for _, o := range c.plugin.Options {
		if c.known[o.Name] {
			continue
		}
		advice := "Remove it."
		if near := config.Nearest(o.Name, slices.Values(slices.Sorted(maps.Keys(c.known)))); near != "" {
			advice = "Did you mean " + near + "?"
		}
		c.addNote(o.Start, true, "the option %s is unknown. %s", o.Name, advice)
	}
	return !*c.failed
}

// check finishes the conversion, and refuses values that the connector would refuse.
func (c *conversion) check(class string, keys connect.ConfigDef) bool {
	c.props["connector.class"] = class[strings.LastIndexByte(class, '.')+1:]
	if !c.finish() {
		return false
	}
	if _, err := keys.Parse(c.props); err != nil {
		c.addNote(c.plugin.Start, true, "%v", err)
	}
	return !*c.failed
}

// Reasons that several plugins share.
const (
	tunedItself = "The connector manages its own threads, buffers and retries."
	pemOnly     = "is not supported. Export the store as PEM files, and name them in ssl_certificate, ssl_key and ssl_certificate_authorities."
)
