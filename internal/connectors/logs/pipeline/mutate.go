package pipeline

import (
	"strings"
)

var mutateFilter = filter{"mutate", "Changes fields, in the order of this table. A step that fails ends the filter; earlier ones stay.", []option{
	{"coerce", aHash, "", "Values for fields that are null; templates."},
	{"rename", aHash, "", "Old and new names; templates."},
	{"update", aHash, "", "New values for fields that exist; templates."},
	{"replace", aHash, "", "New values for fields; templates."},
	{"convert", aHash, "", "New types: string, integer, float, boolean, integer_eu or float_eu. The last two read `1.234,5`."},
	{"gsub", anArray, "", "A field, a regular expression and its replacement, and so on. The last two are templates."},
	{"uppercase", anArray, "", "Fields to put in upper case."},
	{"capitalize", anArray, "", "Fields whose first letter becomes upper case, and the rest lower case."},
	{"lowercase", anArray, "", "Fields to put in lower case."},
	{"strip", anArray, "", "Fields that lose the white space at both ends."},
	{"split", aHash, "", "Fields to make arrays of, with their separators."},
	{"join", aHash, "", "Arrays to make texts of, with their separators."},
	{"merge", aHash, "", "For a field, the fields whose items or members it gets."},
	{"copy", aHash, "", "Sources and targets."},
	{"tag_on_failure", anArray, `["_mutate_error"]`, "The tags for a step that fails."},
}, newMutate}

type mutation func(e *event)

func newMutate(a *arguments) run {
	a.recoverAsFailure(a.texts("tag_on_failure"))
	var steps []mutation
	each := func(option string, compile func(*arguments, Option) mutation) {
		for _, pair := range a.pairs(option) {
			steps = append(steps, compile(a, pair))
		}
	}
	each("coerce", assignIf(func(old value) bool { return old.kind == kindNull }))
	each("rename", newRename)
	each("update", assignIf(func(old value) bool { return old.kind != kindMissing }))
	each("replace", assignIf(func(value) bool { return true }))
	each("convert", newConvert)
	steps = append(steps, newSubstitutions(a)...)
	for _, how := range []string{"uppercase", "capitalize", "lowercase"} {
		for _, name := range a.texts(how) {
			steps = append(steps, changeTexts(a.fieldAt(a.at(how), name), func(e *event, s string) string { return e.recase(s, how) }))
		}
	}
	for _, name := range a.texts("strip") {
		steps = append(steps, newStrip(a.fieldAt(a.at("strip"), name)))
	}
	each("split", newSplit)
	each("join", newJoin)
	each("merge", newMerge)
	each("copy", newCopy)
	return func(e *event) bool {
		for _, step := range steps {
			step(e)
		}
		return true
	}
}

func assignIf(applies func(old value) bool) func(*arguments, Option) mutation {
	return func(a *arguments, pair Option) mutation {
		f, t := a.fieldAt(pair.Start, pair.Name), a.templateAt(pair.Value.Start, a.textOf(pair.Value))
		return func(e *event) {
			if applies(e.get(f)) {
				e.set(f, textValue(t.expand(e)))
			}
		}
	}
}

func newRename(a *arguments, pair Option) mutation {
	from, to := a.fieldTemplateAt(pair.Start, pair.Name), a.fieldTemplateAt(pair.Value.Start, a.textOf(pair.Value))
	return func(e *event) {
		if source, target := from.resolve(e), to.resolve(e); e.has(&source) {
			e.set(&target, e.remove(&source))
		}
	}
}

// changeEach changes a value that is not nil, or each such item of an array. After a fault the field stays as it was.
func changeEach(f *field, change func(e *event, v value) value) mutation {
	return func(e *event) {
		switch v := e.get(f); {
		case v.isNil(), v.kind == kindObject:
		case v.kind != kindArray:
			e.set(f, change(e, v))
		default:
			changed := e.array()
			for _, item := range v.node.members {
				if !item.isNil() {
					item.value = change(e, item.value)
				}
				changed.node.add(item.value)
			}
			e.set(f, changed)
		}
	}
}

func changeTexts(f *field, change func(e *event, s string) string) mutation {
	return changeEach(f, func(e *event, v value) value {
		if v.kind == kindText {
			v.text = change(e, v.text)
		}
		return v
	})
}

func newSubstitutions(a *arguments) (steps []mutation) {
	items := a.literal("gsub").list()
	if len(items)%3 != 0 {
		a.reject(a.at("gsub"), "gsub takes three texts for each change: a field, a regular expression and its replacement.")
	}
	for ; len(items) >= 3; items = items[3:] {
		expression := a.regexpTemplateAt(items[1].Start, a.templateAt(items[1].Start, a.textOf(items[1])))
		replacement := a.templateAt(items[2].Start, a.textOf(items[2]))
		steps = append(steps, changeTexts(a.fieldAt(items[0].Start, a.textOf(items[0])), func(e *event, s string) string {
			if re := expression(e); re != nil {
				return e.replaceAll(re, s, replacement.expand(e))
			}
			return s
		}))
	}
	return steps
}

func newStrip(f *field) mutation {
	change := changeTexts(f, func(_ *event, s string) string { return strip(s) })
	return func(e *event) {
		if v := e.get(f); v.kind == kindArray && !areTags(v) {
			e.raise("strip: an item of %s is no text", f)
		}
		change(e)
	}
}

func newSplit(a *arguments, pair Option) mutation {
	f, separator := a.fieldAt(pair.Start, pair.Name), a.textOf(pair.Value)
	return func(e *event) {
		if v := e.get(f); v.kind == kindText {
			e.set(f, e.split(v.text, separator))
		}
	}
}

func newJoin(a *arguments, pair Option) mutation {
	f, separator := a.fieldAt(pair.Start, pair.Name), a.textOf(pair.Value)
	return func(e *event) {
		if v := e.get(f); v.kind == kindArray {
			e.requireTextMemory(e.bytes, v, separator)
			e.set(f, textValue(e.keep(appendJoined(e.bytes, v, separator, appendRubyText))))
		}
	}
}

// newMerge skips a pair of which only one is an object.
func newMerge(a *arguments, pair Option) mutation {
	target := a.fieldAt(pair.Start, pair.Name)
	var sources []*field
	for _, l := range pair.Value.list() {
		sources = append(sources, a.fieldAt(l.Start, a.textOf(l)))
	}
	return func(e *event) {
		all := e.get(target)
		for _, source := range sources {
			added := e.clone(e.get(source))
			switch {
			case (all.kind == kindObject) != (added.kind == kindObject):
			case all.kind == kindObject:
				all = e.clone(all)
				for _, m := range added.node.members {
					all.node.put(m.name, m.value)
				}
				e.set(target, all)
			default: // as in Logstash, of several sources only an array keeps all
				merged := e.clone(e.asArray(all))
				merged.node.members = append(merged.node.members, e.asArray(added).node.members...)
				if e.set(target, merged); all.kind == kindArray {
					all = merged
				}
			}
		}
	}
}

func newCopy(a *arguments, pair Option) mutation {
	if !pair.Value.isScalar() {
		a.reject(pair.Value.Start, "copy takes one target for %s. Use a second mutate for a second copy.", pair.Name)
		return nil
	}
	from, to := a.fieldAt(pair.Start, pair.Name), a.fieldAt(pair.Value.Start, a.textOf(pair.Value))
	return func(e *event) {
		if v := e.get(from); !v.isNil() {
			e.set(to, e.clone(v))
		}
	}
}

func newConvert(a *arguments, pair Option) mutation {
	f, name := a.fieldAt(pair.Start, pair.Name), a.textOf(pair.Value)
	var convert func(v value) (value, bool)
	switch name {
	case "string":
		return changeEach(f, func(e *event, v value) value { return textValue(e.rubyText(v)) })
	case "boolean":
		return changeEach(f, toBoolean)
	case "integer", "integer_eu":
		convert = toInteger
	case "float", "float_eu":
		convert = toFloat
	default:
		a.reject(pair.Value.Start, "convert takes one of string, integer, float, boolean, integer_eu, float_eu, not %s.", name)
	}
	european := strings.HasSuffix(name, "_eu")
	return changeEach(f, func(e *event, v value) value {
		if v.kind == kindText && european {
			v.text = strings.ReplaceAll(strings.ReplaceAll(strip(v.text), ".", ""), ",", ".")
		} else if v.kind == kindText {
			v.text = strings.ReplaceAll(strip(v.text), ",", "")
		}
		converted, ok := convert(v)
		if !ok {
			e.raise("%s cannot be converted to %s", f, name)
		}
		e.take(len(converted.text)) // 1e999 has a thousand digits
		return converted
	})
}

// toBoolean leaves other values as they are.
func toBoolean(e *event, v value) value {
	switch s := e.recase(e.rubyText(v), "lowercase"); {
	case s == "true", s == "t", s == "yes", s == "y", s == "1", len(s) == 3 && s[0] == '1' && s[2] == '0':
		return boolValue(true)
	case s == "false", s == "f", s == "no", s == "n", s == "0", len(s) == 3 && s[0] == '0' && s[2] == '0', s == "":
		return boolValue(false)
	}
	return v // Logstash's pattern for 1.0 and 0.0 takes any character for the point
}

func toInteger(v value) (value, bool) {
	switch {
	case v.kind == kindBool:
		return intValue(v.num), true
	case v.kind != kindText:
		return truncate(v)
	case isHex(v.text) && !strings.Contains(v.text, "."):
		return strictInteger(v.text)
	case isHex(v.text):
		f, _ := strictFloat(v.text)
		return truncate(f)
	}
	if d, ok := readDecimal(withoutGroups(v.text)); ok {
		return d.integer()
	}
	return value{}, false
}

func toFloat(v value) (value, bool) {
	if v.kind == kindText {
		return strictFloat(v.text)
	}
	return floatValue(v.float()), v.node == nil
}
