package pipeline

import (
	"cmp"
	"slices"
	"strconv"
)

var translateFilter = filter{"translate", "Looks a value up in a dictionary. Its keys are texts: a number without quotes never matches.", []option{
	{"source", aField, "", "The field to look up. Of an array the first item counts."},
	{"target", aField, "", "The field that gets the result: the source itself, or `translation` without ECS."},
	{"field", aText, "", "The former name of source."},
	{"destination", aText, "", "The former name of target."},
	{"override", aBoolean, "", "Whether an existing target is replaced; by default only if it is the source."},
	{"fallback", aText, "", "A template for a value that the dictionary lacks."},
	{"iterate_on", aText, "", "An array. If it is the source, each item is looked up; otherwise source and target are fields of each item."},
	{"exact", aBoolean, "true", "With false, each key within the value is replaced."},
	{"regex", aBoolean, "false", "Whether the keys are regular expressions, of which the first that matches counts; with exact."},
	{"dictionary", aHash, "", "The dictionary."},
	{"dictionary_path", aText, "", "A file with the dictionary, in place of dictionary: `.yml`, `.yaml`, `.json` or `.csv`."},
	{"refresh_interval", aNumber, "300", "The seconds between looks for a change of that file; 0 for none."},
	{"refresh_behaviour", "merge, replace", "merge", "With merge, keys that a changed file lacks stay."},
	{"yaml_load_strategy", "one_shot, streaming", "one_shot", "streaming reads `yes`, `no`, `on`, `off` and `0x1F` as texts."},
	{"yaml_dictionary_code_point_limit", aNumber, "", "The most characters that a YAML file may have."},
}, newTranslate}

type translate struct {
	words          *dictionary
	source, target *field
	fallback       *template // nil: none
}

func newTranslate(a *arguments) run {
	a.exclusive("source", "field")
	a.exclusive("target", "destination")
	source := cmp.Or(a.text("source"), a.text("field"))
	target := cmp.Or(a.text("target"), a.text("destination"), a.byECS("translation", source))
	inPlace, array := source == target, a.text("iterate_on")
	if source == "" {
		a.reject(a.plugin.Start, "The option source is required.")
	} else if inPlace && a.text("override") == "false" {
		a.reject(a.at("override"), "With override => false nothing happens, because the target is the source. Remove it, or set a target.")
	}
	t := &translate{source: a.fieldAt(a.at("field"), source), target: a.fieldAt(a.at("destination"), target)}
	if a.has("fallback") {
		t.fallback = a.template("fallback")
	}
	var refresh func()
	t.words, refresh = newDictionary(a)
	needed, override, update := t.source, inPlace || a.flag("override"), t.one
	if array == source {
		update = t.items
	} else if array != "" {
		needed, override = a.field("iterate_on"), true
		update = t.objects(array, source, target)
	}
	a.recoverAsFailure(nil)
	return func(e *event) bool {
		refresh()
		v := e.get(needed)
		return v.kind != kindMissing && (override || !e.has(t.target)) && (update(e, v) || inPlace)
	}
}

func (t *translate) lookUp(e *event, v value) (result value, found bool) {
	if result, found = t.words.find(e, e.rubyText(v)); found {
		return e.clone(result), true
	}
	if t.fallback != nil {
		return textValue(t.fallback.expand(e)), true
	}
	return null, false
}

func (t *translate) one(e *event, v value) (found bool) {
	if v, found = t.lookUp(e, v.first()); found {
		e.set(t.target, v)
	}
	return found
}

func (t *translate) items(e *event, v value) (found bool) {
	results := e.array()
	for _, item := range e.asArray(v).node.members {
		result, _ := t.lookUp(e, item.value)
		results.node.add(result)
	}
	e.set(t.target, results)
	return slices.ContainsFunc(results.node.members, func(m member) bool { return !m.isFalse() })
}

// objects translates a field of each item of the array that has this name.
func (t *translate) objects(name, source, target string) func(e *event, array value) bool {
	return func(e *event, array value) (found bool) {
		for i := range e.asArray(array).node.members {
			of := func(inner string) field { return e.field(e.concat("[", name, "][", strconv.Itoa(i), "][", inner, "]")) }
			from, to := of(source), of(target)
			if v := e.get(&from); !v.isNil() {
				if result, ok := t.lookUp(e, v); ok {
					e.set(&to, result)
					found = true
				}
			}
		}
		return found
	}
}
