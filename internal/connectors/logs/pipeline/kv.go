package pipeline

import (
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

const aCase shape = "lowercase, uppercase, capitalize"

var kvFilter = filter{"kv", "Reads pairs such as `key=value`. A key that comes again gets an array.", []option{
	{"source", aField, `"message"`, "The field with a text or an array of texts."},
	{"target", aField, "", "The field that becomes an object of the pairs. Without it they become fields."},
	{"field_split", aText, `" "`, "The characters between pairs, as in a class of a regular expression."},
	{"field_split_pattern", aText, "", "A regular expression in place of field_split."},
	{"value_split", aText, `"="`, "The characters between a key and its value."},
	{"value_split_pattern", aText, "", "A regular expression in place of value_split."},
	{"whitespace", "lenient, strict", "lenient", "lenient allows blanks around value_split."},
	{"include_brackets", aBoolean, "true", "Whether `()`, `[]` and `<>` enclose a value, as quotes do."},
	{"trim_key", aText, "", "Characters to remove at both ends of a key."},
	{"trim_value", aText, "", "Characters to remove at both ends of a value."},
	{"remove_char_key", aText, "", "Characters to remove from a key."},
	{"remove_char_value", aText, "", "Characters to remove from a value."},
	{"transform_key", aCase, "", "Changes the letters of a key."},
	{"transform_value", aCase, "", "Changes the letters of a value."},
	{"include_keys", anArray, "", "The only keys to take; templates."},
	{"exclude_keys", anArray, "", "Keys to leave out; templates."},
	{"prefix", aText, "", "A template to put before each key."},
	{"default_keys", aHash, "", "Values for keys that the text lacks."},
	{"allow_duplicate_values", aBoolean, "true", "Whether a key gets a value that it already has."},
	{"allow_empty_values", aBoolean, "false", "Whether a key without a value is taken."},
	{"recursive", aBoolean, "false", "Whether a value that has pairs becomes an object."},
	{"tag_on_failure", anArray, `["_kv_filter_error"]`, "The tags for a key that cannot be set."},
	{"tag_on_timeout", noEffect, "", noTimeout},
	{"timeout_millis", noEffect, "", noTimeout},
}, newKV}

type kv struct {
	// pair matches a key in its first group, and the value in the next group that took part in the match.
	pair, between             *pattern.Regexp
	key, value                kvCleaner
	include, exclude          []*template
	prefix                    *template
	duplicates, empty, nested bool
}

type kvCleaner struct {
	removers []*pattern.Regexp
	recase   string
}

func newKV(a *arguments) run {
	a.recoverAsFailure(a.texts("tag_on_failure"))
	k := &kv{
		key: newKVCleaner(a, "key"), value: newKVCleaner(a, "value"),
		include: a.templates("include_keys"), exclude: a.templates("exclude_keys"), prefix: a.template("prefix"),
		duplicates: a.flag("allow_duplicate_values"), empty: a.flag("allow_empty_values"), nested: a.flag("recursive"),
	}
	k.pair, k.between = kvPatterns(a)
	source, target, defaults := a.field("source"), a.target("target"), a.constant(Literal{Kind: Hash, Pairs: a.pairs("default_keys")})
	return func(e *event) bool {
		pairs := e.object()
		if v := e.get(source); v.kind == kindText {
			k.read(e, v.text, pairs.node, 0)
		} else if v.kind == kindArray {
			k.readAll(e, v.node, pairs.node)
		}
		for _, m := range defaults.node.members {
			if pairs.node.find(m.name) < 0 {
				pairs.node.put(m.name, e.clone(m.value))
			}
		}
		switch {
		case len(pairs.node.members) == 0:
			return false
		case target != nil:
			e.set(target, pairs)
		default:
			e.setAll(pairs)
		}
		return true
	}
}

func kvPatterns(a *arguments) (pair, between *pattern.Regexp) {
	separator := func(option string) string {
		expression := "[" + a.text(option) + "]"
		if a.has(option + "_pattern") {
			option += "_pattern"
			expression = "(?:" + a.text(option) + ")"
		}
		if a.text(option) == "" {
			a.reject(a.at(option), "%s must not be empty.", option)
		} else if a.regexpAt(a.at(option), expression) != nil {
			return expression
		}
		return "="
	}
	outside := func(class string) string { return `((?:\\.|[^` + class + `])+)` }
	before := func(expression string) string { return `((?:(?!` + expression + `)(?:\\.|.))+)` }
	problems := len(a.problems)
	end, middle := separator("field_split"), separator("value_split")
	if len(a.problems) > problems {
		return nil, nil
	}
	if a.text("whitespace") == "lenient" {
		middle = " *" + middle + " *"
	}
	key, bare := outside(a.text("value_split")+a.text("field_split")), outside(a.text("field_split"))
	if a.has("field_split_pattern") {
		bare = before(end)
	}
	if a.has("field_split_pattern") || a.has("value_split_pattern") {
		key = before(middle + "|" + end)
	}
	enclosures := [][2]string{{`"`, `"`}, {`'`, `'`}, {`\(`, `\)`}, {`\[`, `\]`}, {`<`, `>`}}
	if !a.flag("include_brackets") {
		enclosures = enclosures[:2]
	}
	var enclosed string
	for _, marks := range enclosures {
		enclosed += marks[0] + outside(marks[1]) + "?" + marks[1] + "|"
	}
	return a.regexpAt(a.plugin.Start, key+middle+"(?:"+enclosed+bare+")?(?:"+end+"|$)"), a.regexpAt(a.plugin.Start, middle)
}

func newKVCleaner(a *arguments, part string) kvCleaner {
	c := kvCleaner{recase: a.text("transform_" + part)}
	if option := "trim_" + part; a.has(option) {
		c.removers = append(c.removers, a.regexpAt(a.at(option), "^["+a.text(option)+"]+|["+a.text(option)+"]+$"))
	}
	if option := "remove_char_" + part; a.has(option) {
		c.removers = append(c.removers, a.regexpAt(a.at(option), "["+a.text(option)+"]"))
	}
	return c
}

func (c *kvCleaner) clean(e *event, s string) string {
	for _, re := range c.removers {
		s = e.replaceAll(re, s, "")
	}
	if c.recase != "" {
		return e.recase(s, c.recase)
	}
	return s
}

func (k *kv) readAll(e *event, texts, into *node) {
	for _, item := range texts.members {
		if item.kind == kindText {
			k.read(e, item.text, into, 0)
		} else if item.kind != kindNull {
			e.raise("an item of the source is %s", item.kind)
		}
	}
}

func (k *kv) read(e *event, text string, into *node, depth int) {
	if depth > maxPath || !e.matches(k.between, text) {
		return
	}
	scan := k.pair.Scan(text) // each bracket that is not closed has the search read to the end
	for from := 0; ; {
		spans := scan.Find(&e.account, e.spans, from)
		if e.step(1); spans == nil {
			return
		}
		e.spans, from = spans, spans[1]
		key, content := text[max(spans[2], 0):max(spans[3], 0)], ""
		for groups := spans[4:]; len(groups) > 0; groups = groups[2:] {
			if groups[0] >= 0 {
				content = text[groups[0]:groups[1]]
				break
			}
		}
		if content != "" || k.empty {
			k.add(e, k.key.clean(e, key), content, into, depth)
		}
	}
}

func (k *kv) add(e *event, key, content string, into *node, depth int) {
	isKey := func(t *template) bool { return t.expand(e) == key }
	if k.include != nil && !slices.ContainsFunc(k.include, isKey) || slices.ContainsFunc(k.exclude, isKey) {
		return
	}
	if k.prefix.text != "" {
		key = e.concat(k.prefix.expand(e), key)
	}
	v, old := textValue(k.value.clean(e, content)), into.get(key)
	if !k.duplicates {
		if e.step(len(old.text) / 4); includes(old, v) {
			return
		}
	}
	if k.nested {
		inner := e.object()
		if k.read(e, v.text, inner.node, depth+1); len(inner.node.members) > 0 {
			v = inner
		}
	}
	switch old.kind {
	case kindMissing:
		into.put(key, v)
	case kindArray:
		old.node.add(v)
	default:
		into.put(key, e.array(old, v))
	}
}

// includes is Ruby's include?, which also finds a part of a text, and a key of an object.
func includes(whole, text value) bool {
	if whole.kind == kindObject {
		return whole.node.find(text.text) >= 0
	}
	return isIn(text, whole, false)
}
