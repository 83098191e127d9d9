package pipeline

var commonOptions = []option{
	{"add_field", aHash, "", "Fields to add. An existing field becomes an array. Names and values are templates."},
	{"remove_field", anArray, "", "Fields to remove; templates."},
	{"add_tag", anArray, "", "Tags to add, also if the event has them; templates."},
	{"remove_tag", anArray, "", "Tags to remove; templates."},
	{"ecs_compatibility", "disabled, v1, v8", "", "Replaces the setting `ecs` for this filter."},
	{"id", noEffect, "", "Counts name a filter by its file and line."},
	{"enable_metric", noEffect, "", "Filters are always counted."},
	{"periodic_flush", noEffect, "", "No filter holds events back."},
	{"type", notBuilt, "", `Put the filter into if [type] == "name" { … }.`},
	{"tags", notBuilt, "", `Put the filter into if "name" in [tags] { … }.`},
	{"exclude_tags", notBuilt, "", `Put the filter into if "name" not in [tags] { … }.`},
}

// common has the options that apply after any filter has succeeded: add_field, remove_field, add_tag and remove_tag.
type common struct {
	addFields           []addedField
	removeFields        []fieldTemplate
	addTags, removeTags []*template
}

type addedField struct {
	name   fieldTemplate
	values []*template
}

// newCommon returns nil if there is nothing to do.
func newCommon(a *arguments) *common {
	c := &common{addTags: a.templates("add_tag"), removeTags: a.templates("remove_tag")}
	for _, pair := range a.pairs("add_field") {
		added := addedField{name: a.fieldTemplateAt(pair.Start, pair.Name)}
		for _, item := range a.constants.asArray(a.constant(pair.Value)).node.members {
			added.values = append(added.values, a.templateAt(pair.Value.Start, a.constants.rubyText(item.value)))
		}
		c.addFields = append(c.addFields, added)
	}
	for _, name := range a.texts("remove_field") {
		c.removeFields = append(c.removeFields, a.fieldTemplateAt(a.at("remove_field"), name))
	}
	if len(c.addFields)+len(c.removeFields)+len(c.addTags)+len(c.removeTags) == 0 {
		return nil
	}
	return c
}

func (c *common) apply(e *event) {
	for _, added := range c.addFields {
		f := added.name.resolve(e)
		for _, t := range added.values {
			v := textValue(t.expand(e))
			if old := e.get(&f); old.kind != kindMissing {
				all := e.clone(e.asArray(old))
				all.node.add(v)
				v = all
			}
			e.set(&f, v)
		}
	}
	for _, name := range c.removeFields {
		f := name.resolve(e)
		e.remove(&f)
	}
	if c.addTags != nil {
		changeTags(e, c.addTags, func(tags *node, tag string) { tags.add(textValue(tag)) })
	}
	if c.removeTags != nil && !e.data.get(tagsName).isNil() {
		changeTags(e, c.removeTags, func(tags *node, tag string) { tags.removeIf(func(m member) bool { return m.text == tag }) })
	}
}

// changeTags works on a copy, since a template may read the tags.
func changeTags(e *event, templates []*template, change func(tags *node, tag string)) {
	tags := e.clone(e.asArray(e.data.get(tagsName)))
	for _, t := range templates {
		change(tags.node, t.expand(e))
	}
	if e.fault == nil {
		e.data.put(tagsName, tags)
	}
}
