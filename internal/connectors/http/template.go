package http

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// template makes the URL and the text of a record.
type template struct {
	url      string
	json     bool
	rewrites []rewrite
	hasKey   bool // the URL or a replacement has the record's key

	rawDecimals bool // json.decimal.format=BASE64
}

var placeholder = regexp.MustCompile(`\$\{([^{}]+)\}`)

func (t template) fill(r *connect.SinkRecord) (address, text string, err error) {
	if address, err = t.address(r); err != nil || r.Value.IsNull() {
		return address, "", err
	}
	text = t.text(r.Value)
	if kind := r.Value.Type(); t.json && (kind == connect.TypeString || kind == connect.TypeBytes) && !json.Valid([]byte(text)) {
		text = string(r.Value.AppendJSON(nil))
	}
	for _, w := range t.rewrites {
		if text, err = w.apply(text, r.Topic, func() string { return t.text(r.Key) }); err != nil {
			return "", "", fmt.Errorf("regex.patterns: %w", err)
		}
	}
	return address, text, nil
}

// address replaces the placeholders of the URL. A value is escaped, so that it cannot add a path segment or a parameter.
func (t template) address(r *connect.SinkRecord) (string, error) {
	if !strings.Contains(t.url, "${") {
		return t.url, nil
	}
	var out strings.Builder
	end := 0
	for _, m := range placeholder.FindAllStringSubmatchIndex(t.url, -1) {
		name := t.url[m[2]:m[3]]
		value, found := t.valueOf(name, r)
		if !found {
			return "", fmt.Errorf("the record has no field %s, which http.api.url names", name)
		}
		out.WriteString(t.url[end:m[0]])
		switch {
		case strings.Contains(t.url[:m[0]], "?"):
			out.WriteString(url.QueryEscape(value))
		case value == "." || value == "..": // servers resolve these even if they are escaped
			return "", fmt.Errorf("${%s} is %q, which cannot be a segment of a path", name, value)
		default:
			out.WriteString(url.PathEscape(value))
		}
		end = m[1]
	}
	return out.String() + t.url[end:], nil
}

// valueOf returns the text of a placeholder. Dots in the name of a field select nested fields.
func (t template) valueOf(name string, r *connect.SinkRecord) (text string, found bool) {
	switch name {
	case "topic":
		return r.Topic, true
	case "key":
		return t.text(r.Key), true
	}
	d := r.Value
	for field := range strings.SplitSeq(name, ".") {
		d = fieldOf(d, field)
	}
	return t.text(d), !d.IsNull()
}

// fieldOf returns a field of a struct or a map with its schema, or null.
func fieldOf(d connect.Datum, name string) connect.Datum {
	v, found := d.Field(name)
	switch s := d.StructSchema(); {
	case found && s != nil:
		return connect.Datum{Schema: s.Fields()[s.FieldIndex(name)].Schema, Value: v}
	case found && d.Schema != nil:
		return connect.Datum{Schema: d.Schema.Values(), Value: v}
	}
	return connect.Datum{Value: v}
}

// rewrite is one of regex.patterns with its replacement.
type rewrite struct {
	pattern     *javaregex.Expression
	replacement string
	fixed       *javaregex.Substitution // nil: the replacement depends on the record
}

// maxRewrites bounds regex.patterns. The shortest expression takes kilobytes when it is compiled.
const maxRewrites = 1000

func newRewrites(c connect.Config, patterns string) (all []rewrite, err error) {
	if patterns == "" {
		return nil, nil
	}
	if strings.Count(patterns, regexSeparator.Get(c)) >= maxRewrites {
		return nil, fmt.Errorf("regex.patterns has more than %d expressions", maxRewrites)
	}
	from, to := strings.Split(patterns, regexSeparator.Get(c)), strings.Split(replacements.Get(c), regexSeparator.Get(c))
	if len(from) != len(to) {
		return nil, fmt.Errorf("regex.patterns has %d expressions, and regex.replacements has %d replacements", len(from), len(to))
	}
	for i := range from {
		w := rewrite{replacement: to[i]}
		if w.pattern, err = expression.Parse(from[i]); err != nil {
			return nil, fmt.Errorf("regex.patterns: %w", err)
		}
		if w.fixed, err = w.substitution("", ""); err != nil {
			return nil, fmt.Errorf("regex.replacements: %w", err)
		}
		if strings.Contains(to[i], "${topic}") || strings.Contains(to[i], "${key}") {
			w.fixed = nil
		}
		all = append(all, w)
	}
	return all, nil
}

// literal escapes a text for a replacement.
var literal = strings.NewReplacer(`\`, `\\`, `$`, `\$`)

func (w rewrite) substitution(topic, key string) (*javaregex.Substitution, error) {
	return w.pattern.Substitution(strings.NewReplacer("${topic}", literal.Replace(topic), "${key}", literal.Replace(key)).Replace(w.replacement))
}

func (w rewrite) apply(text, topic string, key func() string) (_ string, err error) {
	s := w.fixed
	if s == nil {
		if s, err = w.substitution(topic, key()); err != nil {
			return "", err
		}
	}
	return s.All(text)
}
