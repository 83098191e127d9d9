package pipeline

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

// dictionary is the lookup table of a translate filter. A value must be cloned before it is put into an event.
type dictionary struct {
	exact, regex bool
	entries      *node
	keys         []*pattern.Regexp // with regex one for each entry
	sorted       []int32           // without exact: the indexes of the entries, by their keys
	begins       [256]bool         // without exact: the first bytes of the keys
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
		entries := a.constant(Literal{Kind: Hash, Pairs: pairs}).node
		if err := a.pipeline.compiled.load(new(int64), func(memory *event) error { return d.add(memory, entries, false) }); err != nil {
			a.reject(a.at("dictionary"), "%v.", err)
		}
		return d, func() {}
	}
	path, streaming, merge := a.text("dictionary_path"), a.text("yaml_load_strategy") == "streaming", a.text("refresh_behaviour") == "merge"
	limit := int(a.number("yaml_dictionary_code_point_limit"))
	if a.has("yaml_dictionary_code_point_limit") && (limit <= 0 || !isYAML(path)) {
		a.reject(a.at("yaml_dictionary_code_point_limit"), "yaml_dictionary_code_point_limit takes a positive number, and applies only to YAML.")
	}
	return d, a.watchText("dictionary_path", a.number("refresh_interval"), func(memory *event, text string) error {
		if limit > 0 && utf8.RuneCountInString(text) > limit {
			return fmt.Errorf("it has more characters than yaml_dictionary_code_point_limit, %d", limit)
		}
		entries, err := readDictionary(memory, path, text, streaming)
		if err != nil {
			return err
		}
		return d.add(memory, entries, merge)
	})
}

// add leaves the dictionary as it was if it returns an error.
func (d *dictionary) add(memory *event, entries *node, merge bool) error {
	if merge && len(d.entries.members) > 0 {
		entries = merged(memory, d.entries, entries)
	}
	next := dictionary{exact: d.exact, regex: d.regex, entries: entries}
	for i, m := range entries.members {
		if !d.exact {
			memory.take(8)
			if next.sorted = append(next.sorted, int32(i)); m.name != "" {
				next.begins[m.name[0]] = true
			}
		} else if d.regex {
			re, err := memory.regexp(m.name)
			if err != nil {
				return fmt.Errorf("the key %.100q: %w", m.name, err)
			}
			next.keys = append(next.keys, re)
		}
	}
	slices.SortFunc(next.sorted, func(a, b int32) int { return strings.Compare(entries.members[a].name, entries.members[b].name) })
	*d = next
	return nil
}

// merged keeps the order of the old entries. It shares nothing with them, since one key would keep the whole text of its file in memory.
func merged(memory *event, old, read *node) *node {
	all := &node{}
	for _, m := range old.members {
		if i := read.find(m.name); i >= 0 {
			all.members = append(all.members, read.members[i])
		} else {
			all.members = append(all.members, detached(memory, m))
		}
	}
	for _, m := range read.members {
		all.put(m.name, m.value)
	}
	*read = node{} // memory may refer to it
	return all
}

// detached copies a member with all its texts.
func detached(memory *event, m member) member {
	memory.take(memberBytes + len(m.name) + len(m.text))
	m.name, m.text = strings.Clone(m.name), strings.Clone(m.text)
	if from := m.node; from != nil {
		memory.take(nodeBytes)
		m.node = &node{}
		for _, inner := range from.members {
			m.node.members = append(m.node.members, detached(memory, inner))
		}
	}
	return m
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
	hasEmptyKey := d.entries.find("") >= 0
	e.step(len(s))
	for at := 0; at <= len(s); {
		_, size := utf8.DecodeRuneInString(s[at:])
		if hasEmptyKey || size > 0 && d.begins[s[at]] {
			if word := d.prefixOf(e, s[at:]); word != nil {
				e.requireTextMemory(b, word.value, "")
				b = appendRubyText(append(b, s[done:at]...), word.value)
				done = at + len(word.name)
			}
		}
		at = max(done, at+max(size, 1))
	}
	return e.keep(append(b, s[done:]...))
}

// prefixOf returns the first entry with whose key s begins, or nil.
func (d *dictionary) prefixOf(e *event, s string) *member {
	all, first := d.entries.members, len(d.entries.members)
	for n, left := 0, d.sorted; len(left) > 0; n++ { // the keys of left begin with s[:n]
		if e.step(8); len(all[left[0]].name) == n {
			first, left = min(first, int(left[0])), left[1:]
		}
		if n == len(s) {
			break
		}
		left = left[sort.Search(len(left), func(i int) bool { return all[left[i]].name[n] >= s[n] }):]
		left = left[:sort.Search(len(left), func(i int) bool { return all[left[i]].name[n] > s[n] })]
	}
	if first == len(all) {
		return nil
	}
	return &all[first]
}

func isYAML(path string) bool { return filepath.Ext(path) == ".yml" || filepath.Ext(path) == ".yaml" }

// readDictionary chooses the format by the name of the file.
func readDictionary(memory *event, path, text string, streaming bool) (*node, error) {
	switch extension := filepath.Ext(path); {
	case isYAML(path):
		return readYAMLDictionary(memory, text, streaming)
	case extension == ".csv":
		return readCSVDictionary(memory, text)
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

func readCSVDictionary(memory *event, text string) (*node, error) {
	entries, format := &node{owner: memory}, csv{separator: ",", quote: `"`}
	var pairs, otherSeparator bool
	for number := 1; text != ""; number++ {
		memory.used = 0
		row, rest, ok := format.row(memory, text)
		if !ok {
			return nil, fmt.Errorf("row %d is no valid CSV", number)
		}
		pairs = pairs || len(row) > 1
		otherSeparator = otherSeparator || len(row) == 1 && strings.ContainsAny(row[0].text, ";\t")
		memory.account.Give(nodeBytes + len(row)*memberBytes) // the next row uses the same node
		if row = append(row, member{value: null}, member{value: null}); row[0].kind == kindText {
			entries.put(row[0].text, row[1].value)
		}
		text = rest
	}
	if otherSeparator && !pairs {
		return nil, errors.New("its columns are separated by semicolons or tabs, and must be separated by commas")
	}
	return entries, nil
}

// DictionaryLiteral returns the dictionary in a file as a hash of the language. A boolean, null or some texts cannot be written there.
func DictionaryLiteral(path string) (string, error) {
	text, err := (&Settings{}).readText(path)
	if err != nil {
		return "", err
	}
	entries, err := readDictionary(&event{}, path, text, false)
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
