package pipeline

var jsonFilter = filter{"json", "Reads JSON. Its fields replace existing ones. A bad `@timestamp` gives the tag `_timestampparsefailure`.", []option{
	{"source", aText, required, "The field with the text."},
	{"target", aField, "", "The field that gets the value. Without it the text must be an object, whose members become fields."},
	{"skip_on_invalid_json", aBoolean, "false", "Whether a text that is no JSON passes without tags."},
	{"tag_on_failure", anArray, `["_jsonparsefailure"]`, "The tags for a text that cannot be used."},
}, newJSON}

func newJSON(a *arguments) run {
	source, target, skip, zone := a.field("source"), a.target("target"), a.flag("skip_on_invalid_json"), a.settings.Zone
	tags := a.recoverAsFailure(a.texts("tag_on_failure"))
	return func(e *event) bool {
		text := e.get(source)
		if text.isFalse() {
			return false
		}
		v, ok := e.readLastJSON(text.text)
		switch {
		case !ok || text.kind != kindText:
			return !skip && e.fail("found no JSON", tags)
		case target != nil:
			e.set(target, v)
			return true
		case v.kind != kindObject:
			return e.fail("found no JSON object", tags)
		}
		var given value
		if i := v.node.find(timestampName); i >= 0 {
			given = v.node.members[i].value
			v.node.removeAt(i)
		}
		if e.setAll(v); e.fault == nil && !given.isFalse() && !e.setTimestamp(given, zone) {
			e.data.put("_"+timestampName, textValue(e.rubyText(given)))
		}
		return true
	}
}
