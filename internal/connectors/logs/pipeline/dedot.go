package pipeline

import "strings"

var deDotFilter = filter{"de_dot", "Replaces the dots in names of fields.", []option{
	{"fields", anArray, "", "The fields to rename; by default those of the top level. `[a.b][c]` removes all of `[a.b]`, as in Logstash."},
	{"separator", aText, `"_"`, "What replaces a dot."},
	{"nested", aBoolean, "false", "Whether `a.b` becomes `[a][b]` instead."},
	{"recursive", aBoolean, "false", "Whether the fields in these objects are renamed too, at any depth. Arrays stay as they are."},
	{"tag_on_failure", aText, `"_de_dot_error"`, "The tag for a field that cannot be set. It and the later ones keep their names."},
}, newDeDot}

type deDot struct {
	separator string
	recursive bool
}

func newDeDot(a *arguments) run {
	d := deDot{a.text("separator"), a.flag("recursive")}
	if strings.Contains(d.separator, ".") {
		a.reject(a.at("separator"), "The separator cannot have a dot.")
	}
	if a.flag("nested") {
		d.separator = "]["
	}
	a.recoverAsFailure(a.texts("tag_on_failure"))
	if !a.has("fields") {
		return func(e *event) bool {
			d.members(e, "", e.data)
			return e.fault == nil
		}
	}
	var steps []func(e *event)
	for _, reference := range a.texts("fields") {
		steps = append(steps, d.named(a.fieldAt(a.at("fields"), reference)))
	}
	return func(e *event) bool {
		for _, step := range steps {
			step(e)
		}
		return e.fault == nil
	}
}

// named returns a function that renames one of the fields that the option fields lists.
func (d deDot) named(from *field) func(e *event) {
	reference := from.String()
	renamed := strings.ReplaceAll(reference, ".", d.separator)
	before, after, dotted := strings.Cut(reference, ".")
	rest, _, _ := strings.Cut(after, "]")
	to, firstDotted := fieldOf(renamed), fieldOf(before+"."+rest+"]")
	return func(e *event) {
		v := e.get(from)
		if v.kind == kindMissing || e.fault != nil {
			return
		}
		if dotted {
			setOrRaise(e, to, v)
			e.remove(firstDotted)
		}
		if d.recursive && v.kind == kindObject {
			d.members(e, renamed, v.node)
		}
	}
}

// members renames the members of object, whose own field reference is given. It removes the old members in one pass.
func (d deDot) members(e *event, reference string, object *node) {
	moved := 0
	for i := 0; i < len(object.members) && e.fault == nil; i++ {
		if m := object.members[i]; strings.Contains(m.name, ".") {
			if d.setRenamed(e, reference, object, m); e.fault == nil {
				moved++
			}
		}
	}
	e.step(len(object.members))
	object.removeIf(func(m member) bool {
		if moved == 0 || !strings.Contains(m.name, ".") {
			return false
		}
		moved--
		return true
	})
	for i := 0; d.recursive && i < len(object.members) && e.fault == nil; i++ {
		if m := object.members[i]; m.kind == kindObject {
			d.members(e, e.concat(reference, "[", m.name, "]"), m.node)
		}
	}
}

// setRenamed sets a member of an object under its new name.
func (d deDot) setRenamed(e *event, reference string, object *node, m member) {
	defer func(kept int) { e.names = e.names[:kept] }(len(e.names))
	if reference != "" {
		parent := e.field(reference)
		if e.step(len(parent.path) * indexFrom); e.get(&parent).node != object { // brackets in a name lead to another object
			e.raise("%.100q is no valid name of a field", reference)
		}
	}
	e.requireMemory(len(m.name) + strings.Count(m.name, ".")*len(d.separator))
	to := e.field(e.concat(reference, "[", strings.ReplaceAll(m.name, ".", d.separator), "]"))
	e.step(2 * len(to.path) * indexFrom)
	setOrRaise(e, &to, m.value)
}

// setOrRaise raises a fault for a name below an array, which set ignores.
func setOrRaise(e *event, f *field, v value) {
	if e.set(f, v); !e.has(f) {
		e.raise("%s cannot be set, because it is below an array", f.String())
	}
}
