package jsonschema

import (
	"maps"
	"slices"
	"strconv"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/registry/format"
)

// A content model says which properties are allowed besides those that a schema names: any (open), none (closed), or those that a pattern
// or a schema allows (partially open).

// rest interprets additionalProperties or a similar keyword. It returns whether unnamed members are allowed, and the schema that they must
// match, or nil for any. absent is the schema to use if the keyword is not set.
func rest(additional any, absent *library.Schema) (allowed bool, of *library.Schema) {
	switch a := additional.(type) {
	case bool:
		return a, nil
	case *library.Schema:
		if a.Bool != nil {
			return *a.Bool, nil
		}
		return true, a
	}
	return true, absent
}

// constraining returns s, or nil if s is the schema true, which allows everything.
func constraining(s *library.Schema) *library.Schema {
	if s == nil || s.Bool != nil && *s.Bool {
		return nil
	}
	return s
}

func isOpen(s *library.Schema) bool {
	allowed, of := rest(s.AdditionalProperties, nil)
	return allowed && of == nil && len(s.PatternProperties) == 0 && constraining(s.UnevaluatedProperties) == nil
}

// covering returns the schema that applies to a property which s does not name, or nil if the property is not allowed.
func (c *comparison) covering(s *library.Schema, name string) *library.Schema {
	for pattern, of := range s.PatternProperties {
		if c.matches(pattern, name) {
			return of
		}
	}
	allowed, of := rest(s.AdditionalProperties, constraining(s.UnevaluatedProperties))
	switch {
	case !allowed || isFalse(of):
		return nil
	case of == nil:
		return &library.Schema{} // no pattern matches the name and nothing else constrains it, so any value is allowed
	}
	return of
}

// matches reports whether a pattern matches a property name. It charges the estimated cost to c.steps, the budget that limits the work of a
// comparison, and returns false once that budget is used up.
func (c *comparison) matches(re library.Regexp, name string) bool {
	// A match costs one step, and one more for every 16 bytes of the name. A pattern from a user's schema may run each of its instructions
	// at each byte, which adds a step for every 1024 of those. The patterns of the JSON Schema meta-schemas are compiled by the library,
	// and have no instruction count.
	steps := int64(1 + len(name)/16)
	if own, is := re.(*pattern); is {
		re, steps = own.Regexp, steps+own.instructions*int64(len(name))/1024
	}
	return c.steps.Take(int(min(steps, maxSteps+1))) && re.MatchString(name)
}

// set makes a list of names searchable.
func set(names []string) map[string]bool {
	all := make(map[string]bool, len(names))
	for _, name := range names {
		all[name] = true
	}
	return all
}

func isFalse(s *library.Schema) bool { return s != nil && s.Bool != nil && !*s.Bool }

func (c *comparison) objects(l *list, from, to *library.Schema, path string) {
	if !c.steps.Take((len(from.Properties) + len(to.Properties) + len(from.Required) + len(to.Required)) / 8) {
		return
	}
	wasRequired, isRequired := set(from.Required), set(to.Required)
	for _, name := range slices.Sorted(maps.Keys(to.Properties)) {
		subpath := below(path, "properties/"+name)
		if from.Properties[name] != nil {
			if isRequired[name] && !wasRequired[name] && to.Properties[name].Default == nil {
				l.add("REQUIRED_ATTRIBUTE_ADDED", below(path, "required/"+name), "The {reader} schema requires the property %s, and the {writer} schema does not", name)
			}
			l.addAll(c.compareSchemas(from.Properties[name], to.Properties[name], subpath))
			continue
		}
		c.propertyAdded(l, from, to.Properties[name], name, isRequired[name], subpath)
	}
	for _, name := range slices.Sorted(maps.Keys(from.Properties)) {
		if to.Properties[name] == nil {
			c.propertyRemoved(l, from, to, name, below(path, "properties/"+name))
		}
	}
	c.patterns(l, from, to, below(path, "patternProperties"))
	c.dependencies(l, from, to, below(path, "dependencies"))
	c.additional(l, "ADDITIONAL_PROPERTIES", from.AdditionalProperties, to.AdditionalProperties, below(path, "additionalProperties"))
	c.unevaluated(l, "UNEVALUATED_PROPERTIES", from.UnevaluatedProperties, to.UnevaluatedProperties, below(path, "unevaluatedProperties"))
	bound(l, "maxProperties", from.MaxProperties, to.MaxProperties, true, path)
	bound(l, "minProperties", from.MinProperties, to.MinProperties, false, path)
}

// propertyAdded evaluates a property that only the reader names.
func (c *comparison) propertyAdded(l *list, from, property *library.Schema, name string, required bool, path string) {
	withDefault := property.Default != nil
	if isOpen(from) {
		switch {
		case c.shapes.of(property).kind == anything && !required:
		case required && withDefault:
			l.add("REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL", path, "The {reader} schema has the required property %s, which may be anything in the {writer} schema", name)
		case required:
			l.add("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", path, "The {reader} schema requires the property %s, which the {writer} schema doesn't name", name)
		default:
			l.add("OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", path, "The {reader} schema has the property %s, which may be anything in the {writer} schema", name)
		}
		return
	}
	if cover := c.covering(from, name); cover != nil {
		if found := c.compareSchemas(cover, property, path); len(found) > 0 {
			l.addAll(found)
			l.add("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path, "The {reader} schema has the property %s, which the {writer} schema allows to be something else", name)
		}
	}
	if required && !withDefault {
		l.add("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", path, "The {reader} schema requires the property %s, which the {writer} schema doesn't name", name)
	}
}

// propertyRemoved evaluates a property that only the writer names.
func (c *comparison) propertyRemoved(l *list, from, to *library.Schema, name, path string) {
	if isOpen(to) || isFalse(from.Properties[name]) {
		return
	}
	cover := c.covering(to, name)
	if cover == nil {
		l.add("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", path, "The {reader} schema has no property %s and allows none that it doesn't name; the {writer} schema has it", name)
		return
	}
	if found := c.compareSchemas(from.Properties[name], cover, path); len(found) > 0 {
		l.addAll(found)
		l.add("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path, "The {reader} schema doesn't name the property %s, and wants it to be something else than the {writer} schema", name)
	}
}

// patterns checks that the reader's patternProperties accept every value that the writer allows under a matching name. Confluent's registry
// does not check that.
func (c *comparison) patterns(l *list, from, to *library.Schema, path string) {
	for pattern, wanted := range to.PatternProperties {
		subpath := below(path, pattern.String())
		var found []format.Difference
		for name, property := range from.Properties {
			if c.matches(pattern, name) {
				found = append(found, c.compareSchemas(property, wanted, subpath)...)
			}
		}
		same := false
		if !c.steps.Take(len(from.PatternProperties)) {
			return
		}
		for other, of := range from.PatternProperties {
			if other.String() == pattern.String() {
				same = true
				found = append(found, c.compareSchemas(of, wanted, subpath)...)
			}
		}
		if allowed, of := rest(from.AdditionalProperties, nil); !same && allowed {
			if of == nil {
				of = &library.Schema{} // anything
			}
			found = append(found, c.compareSchemas(of, wanted, subpath)...)
		}
		if len(found) > 0 {
			l.add("PATTERN_PROPERTIES_NARROWED", subpath, "The {reader} schema wants properties with such names to be something else than the {writer} schema")
		}
	}
}

// additional compares what two schemas allow for the properties or items that they do not name.
func (c *comparison) additional(l *list, kind string, from, to any, path string) {
	fromAllowed, fromOf := rest(from, nil)
	toAllowed, toOf := rest(to, nil)
	switch {
	case !fromAllowed || toAllowed && toOf == nil:
	case !toAllowed:
		l.add(kind+"_REMOVED", path, "The {reader} schema allows nothing that it doesn't name, and the {writer} schema does")
	case fromOf == nil:
		l.add(kind+"_NARROWED", path, "The {reader} schema narrows what it doesn't name, and the {writer} schema does not")
	default:
		l.addAll(c.compareSchemas(fromOf, toOf, path))
	}
}

func (c *comparison) unevaluated(l *list, kind string, from, to *library.Schema, path string) {
	switch from, to = constraining(from), constraining(to); {
	case to == nil || isFalse(from):
	case isFalse(to):
		l.add(kind+"_REMOVED", path, "The {reader} schema allows nothing that no part of it looks at, and the {writer} schema does")
	case from == nil:
		l.add(kind+"_NARROWED", path, "The {reader} schema narrows what no part of it looks at, and the {writer} schema does not")
	default:
		l.addAll(c.compareSchemas(from, to, path))
	}
}

// dependenciesOf merges the keyword dependencies of older drafts with dependentRequired and dependentSchemas of newer ones.
func dependenciesOf(s *library.Schema) (names map[string][]string, schemas map[string]*library.Schema) {
	names, schemas = maps.Clone(s.DependentRequired), maps.Clone(s.DependentSchemas)
	if names == nil {
		names = make(map[string][]string)
	}
	if schemas == nil {
		schemas = make(map[string]*library.Schema)
	}
	for name, d := range s.Dependencies {
		switch d := d.(type) {
		case []string:
			names[name] = d
		case *library.Schema:
			schemas[name] = d
		}
	}
	return names, schemas
}

func (c *comparison) dependencies(l *list, from, to *library.Schema, path string) {
	fromNames, fromSchemas := dependenciesOf(from)
	toNames, toSchemas := dependenciesOf(to)
	for _, name := range slices.Sorted(maps.Keys(toNames)) {
		if !c.steps.Take((len(fromNames[name]) + len(toNames[name])) / 8) {
			return
		}
		before := set(fromNames[name])
		if slices.ContainsFunc(toNames[name], func(other string) bool { return !before[other] }) {
			kind := "DEPENDENCY_ARRAY_EXTENDED"
			if fromNames[name] == nil {
				kind = "DEPENDENCY_ARRAY_ADDED"
			}
			l.add(kind, below(path, name), "The {reader} schema requires more properties beside %s than the {writer} schema", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(toSchemas)) {
		if fromSchemas[name] == nil {
			l.add("DEPENDENCY_SCHEMA_ADDED", below(path, name), "The {reader} schema has a condition for objects with %s, and the {writer} schema has none", name)
			continue
		}
		l.addAll(c.compareSchemas(fromSchemas[name], toSchemas[name], below(path, name)))
	}
}

// itemsOf returns the keywords about array items in one form for all drafts: the schema of all items, the schemas of the first items, and
// the constraint on the remaining items.
func itemsOf(s *library.Schema) (each *library.Schema, first []*library.Schema, others any) {
	if s.DraftVersion >= 2020 {
		if len(s.PrefixItems) == 0 {
			return s.Items2020, nil, nil
		}
		if s.Items2020 == nil {
			return nil, s.PrefixItems, nil
		}
		return nil, s.PrefixItems, s.Items2020
	}
	switch items := s.Items.(type) {
	case *library.Schema:
		return items, nil, nil
	case []*library.Schema:
		return nil, items, s.AdditionalItems
	}
	return nil, nil, nil
}

func (c *comparison) arrays(l *list, from, to *library.Schema, path string) {
	fromEach, fromFirst, fromOthers := itemsOf(from)
	toEach, toFirst, toOthers := itemsOf(to)
	switch {
	case toEach == nil:
	case fromEach != nil:
		l.addAll(c.compareSchemas(fromEach, toEach, below(path, "items")))
	case c.shapes.of(toEach).kind != anything:
		l.add("SCHEMA_ADDED", below(path, "items"), "The {reader} schema has a schema for all items, and the {writer} schema has none")
	}
	fromAllowed, fromOf := rest(fromOthers, constraining(from.UnevaluatedItems))
	toAllowed, toOf := rest(toOthers, constraining(to.UnevaluatedItems))
	for i := range max(len(fromFirst), len(toFirst)) {
		subpath := below(path, "items/"+strconv.Itoa(i))
		switch {
		case i < len(fromFirst) && i < len(toFirst):
			l.addAll(c.compareSchemas(fromFirst[i], toFirst[i], subpath))
		case i < len(fromFirst): // only the writer has it
			if !toAllowed && !isFalse(fromFirst[i]) {
				l.add("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", subpath, "The {reader} schema allows no item there, and the {writer} schema does")
			} else if toOf != nil && len(c.compareSchemas(fromFirst[i], toOf, subpath)) > 0 {
				l.add("ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", subpath, "The {reader} schema wants other items there than the {writer} schema")
			}
		case fromAllowed && fromOf == nil && fromEach == nil:
			if c.shapes.of(toFirst[i]).kind != anything {
				l.add("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", subpath, "The {reader} schema has a schema for an item that may be anything in the {writer} schema")
			}
		case fromAllowed:
			if fromOf == nil {
				fromOf = fromEach
			}
			if len(c.compareSchemas(fromOf, toFirst[i], subpath)) > 0 {
				l.add("ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", subpath, "The {reader} schema wants another item there than the {writer} schema")
			}
		}
	}
	c.additional(l, "ADDITIONAL_ITEMS", fromOthers, toOthers, below(path, "additionalItems"))
	c.unevaluated(l, "UNEVALUATED_ITEMS", from.UnevaluatedItems, to.UnevaluatedItems, below(path, "unevaluatedItems"))
	bound(l, "maxItems", from.MaxItems, to.MaxItems, true, path)
	bound(l, "minItems", from.MinItems, to.MinItems, false, path)
	bound(l, "maxContains", from.MaxContains, to.MaxContains, true, path)
	bound(l, "minContains", from.MinContains, to.MinContains, false, path)
	if to.UniqueItems && !from.UniqueItems {
		l.add("UNIQUE_ITEMS_ADDED", below(path, "uniqueItems"), "The {reader} schema wants each item once, and the {writer} schema does not")
	}
}
