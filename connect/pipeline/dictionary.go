package pipeline

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect/internal/pattern"
)

// dictionary is that of a translate filter. Its values must be cloned.
type dictionary struct {
	exact, regex bool
	entries      *node
	keys         []*pattern.Regexp // with regex one for each entry; without exact one for all
}

func newDictionary(a *arguments) (d *dictionary, refresh func()) {
	a.exclusive("dictionary", "dictionary_path")
	d = &dictionary{exact: a.flag("exact"), regex: a.flag("regex"), entries: &node{}}
	if !a.has("dictionary_path") {
		var pairs []Option
		for _, pair := range a.literal("dictionary").Entries() {
			if pair.numbered {
				a.caution(pair.Start, "As in Logstash, the key %s never matches, because it is a number. Put it in quotes.", pair.Name)
			} else {
				pairs = append(pairs, pair)
			}
		}
		if err := d.add(a.constant(Literal{Kind: Hash, Pairs: pairs}).node, false); err != nil {
			a.reject(a.at("dictionary"), "%v.", err)
		}
		return d, func() {}
	}
	path, streaming, merge := a.text("dictionary_path"), a.text("yaml_load_strategy") == "streaming", a.text("refresh_behaviour") == "merge"
	limit := int(a.number("yaml_dictionary_code_point_limit"))
	if a.has("yaml_dictionary_code_point_limit") && (limit <= 0 || !isYAML(path)) {
		a.reject(a.at("yaml_dictionary_code_point_limit"), "yaml_dictionary_code_point_limit takes a positive number, and applies only to YAML.")
	}
	return d, a.watchText("dictionary_path", a.number("refresh_interval"), func(text string) error {
		if limit > 0 && utf8.RuneCountInString(text) > limit {
			return fmt.Errorf("it has more characters than yaml_dictionary_code_point_limit, %d", limit)
		}
		entries, err := readDictionary(path, text, streaming)
		if err != nil {
			return err
		}
		return d.add(entries, merge)
	})
}

// add leaves the dictionary as it was if it returns an error.
func (d *dictionary) add(entries *node, merge bool) error {
	if merge {
		all := &node{members: slices.Clone(d.entries.members)}
		for _, m := range entries.members {
			all.put(m.name, m.value)
		}
		entries = all
	}
	var expressions []string
	for _, m := range entries.members {
		if !d.exact {
			expressions = append(expressions, pattern.QuoteMeta(m.name))
		} else if d.regex {
			expressions = append(expressions, m.name)
		}
	}
	if !d.exact && expressions != nil {
		expressions = []string{strings.Join(expressions, "|")}
	}
	var keys []*pattern.Regexp
	for _, expression := range expressions {
		re, err := pattern.Compile(expression)
		if err != nil {
			return fmt.Errorf("the key %.100q: %w", expression, err)
		}
		keys = append(keys, re)
	}
	d.entries, d.keys = entries, keys
	return nil
}

func (d *dictionary) find(e *event, key string) (v value, found bool) {
	switch {
	case !d.exact:
		replaced := d.replaceKeys(e, key)
		return textValue(replaced), replaced != key
	case !d.regex:
		v = d.entries.get(key)
	default:
		if i := slices.IndexFunc(d.keys, func(re *pattern.Regexp) bool { return e.matches(re, key) }); i >= 0 {
			v = d.entries.members[i].value
		}
	}
	return v, v.kind != kindMissing
}

func (d *dictionary) replaceKeys(e *event, s string) string {
	b, done := e.bytes, 0
	for from := 0; d.keys != nil; {
		spans := e.search(d.keys[0], s, from)
		if spans == nil {
			break
		}
		word := d.entries.get(s[spans[0]:spans[1]])
		e.affordText(b, word, "")
		b = appendRubyText(append(b, s[done:spans[0]]...), word)
		if done, from = spans[1], spans[1]; spans[0] == spans[1] {
			_, size := utf8.DecodeRuneInString(s[from:])
			from += max(size, 1)
		}
	}
	return e.keep(append(b, s[done:]...))
}

func isYAML(path string) bool { return filepath.Ext(path) == ".yml" || filepath.Ext(path) == ".yaml" }

// readDictionary chooses the format by the name of the file.
func readDictionary(path, text string, streaming bool) (*node, error) {
	var memory event
	switch extension := filepath.Ext(path); {
	case isYAML(path):
		return readYAMLDictionary(text, streaming)
	case extension == ".csv":
		return readCSVDictionary(text)
	case extension != ".json":
		return nil, errors.New("its name must end in .yml, .yaml, .json or .csv")
	}
	v, ok := memory.readLastJSON(text)
	if !ok || v.kind != kindObject && v.kind != kindNull {
		return nil, errors.New("it is no JSON object")
	}
	if v.kind == kindNull {
		return &node{}, nil
	}
	return v.node, nil
}

func readCSVDictionary(text string) (*node, error) {
	var memory event
	entries, format := &node{}, csv{separator: ",", quote: `"`}
	for number := 1; text != ""; number++ {
		memory.used = 0
		row, rest, ok := format.row(&memory, text)
		if !ok {
			return nil, fmt.Errorf("row %d is no valid CSV", number)
		}
		if row = append(row, member{value: null}, member{value: null}); row[0].kind == kindText {
			entries.put(row[0].text, row[1].value)
		}
		text = rest
	}
	return entries, nil
}

// DictionaryLiteral returns the dictionary in a file as a hash of the language. A boolean, null or some texts cannot be written there.
func DictionaryLiteral(path string) (string, error) {
	text, err := (&Settings{}).readText(path)
	if err != nil {
		return "", err
	}
	entries, err := readDictionary(path, text, false)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return literalOf(value{kind: kindObject, node: entries})
}

func literalOf(v value) (string, error) {
	if v.node == nil {
		text := string(appendJavaText(nil, v))
		if quoted, ok := Quote(text); ok && v.kind == kindText {
			return quoted, nil
		} else if v.isNumber() && !strings.ContainsAny(text, "EIN") {
			return text, nil
		}
		return "", fmt.Errorf("%.100q cannot be written in a pipeline as %s", text, v.kind)
	}
	var parts []string
	for _, m := range v.node.members {
		part, err := literalOf(m.value)
		if err == nil && v.kind == kindObject {
			var key string
			key, err = literalOf(textValue(m.name))
			part = key + " => " + part
		}
		if err != nil {
			return "", err
		}
		parts = append(parts, part)
	}
	if v.kind == kindObject {
		return "{ " + strings.Join(parts, " ") + " }", nil
	}
	return "[" + strings.Join(parts, ", ") + "]", nil
}
