package pipeline

import (
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

var pruneFilter = filter{"prune", "Removes fields of the top level by regular expressions.", []option{
	{"whitelist_names", anArray, "", "Only fields whose names match one of these stay."},
	{"blacklist_names", anArray, `["%\{[^}]+\}"]`, "Fields whose names match one of these go."},
	{"whitelist_values", aHash, "", "For a field, what its value or each of its items must match to stay."},
	{"blacklist_values", aHash, "", "For a field, what its value or each of its items must not match to stay."},
	{"interpolate", aBoolean, "false", "Whether the expressions and the names of fields are templates."},
}, newPrune}

// pruneRule is one entry of a whitelist or blacklist. name is set if the rule matches the values of a field, and nil if it matches field names.
// field and re are the results of name and expression for the current event.
type pruneRule struct {
	name       *template
	expression func(e *event) *pattern.Regexp
	keeps      bool

	field string
	re    *pattern.Regexp
}

func newPrune(a *arguments) run {
	text := func(at Position, text string) *template {
		if a.flag("interpolate") {
			return a.templateAt(at, text)
		}
		return &template{text: text}
	}
	var rules []pruneRule
	for _, list := range []string{"whitelist", "blacklist"} {
		keeps, at := list == "whitelist", a.at(list+"_names")
		for _, expression := range a.texts(list + "_names") {
			rules = append(rules, pruneRule{expression: a.regexpTemplateAt(at, text(at, expression)), keeps: keeps})
		}
		for _, pair := range a.pairs(list + "_values") {
			expression := a.regexpTemplateAt(pair.Value.Start, text(pair.Value.Start, a.textOf(pair.Value)))
			rules = append(rules, pruneRule{name: text(pair.Start, pair.Name), expression: expression, keeps: keeps})
		}
	}
	whitelisted := len(a.texts("whitelist_names")) > 0
	return func(e *event) bool {
		for i := range rules { // all templates see the event before any removal
			if rules[i].re = rules[i].expression(e); rules[i].name != nil {
				rules[i].field = rules[i].name.expand(e)
			}
		}
		if e.fault == nil {
			e.data.removeIf(func(m member) bool {
				return whitelisted && !isNamed(e, rules, m, true) || isNamed(e, rules, m, false) || prune(e, rules, m)
			})
		}
		return true
	}
}

func isNamed(e *event, rules []pruneRule, m member, keeps bool) bool {
	return slices.ContainsFunc(rules, func(r pruneRule) bool { return r.name == nil && r.keeps == keeps && e.matches(r.re, m.name) })
}

// prune removes the unwanted items of an array, and reports whether the whole field goes.
func prune(e *event, rules []pruneRule, m member) (remove bool) {
	for _, r := range rules {
		if r.name == nil || r.field != m.name || m.isFalse() {
			continue
		}
		unwanted := func(item member) bool { return e.matches(r.re, e.rubyText(item.value)) != r.keeps }
		if m.kind != kindArray {
			remove = remove || unwanted(m)
		} else if len(m.node.members) > 0 {
			m.node.removeIf(unwanted)
			remove = remove || len(m.node.members) == 0
		}
	}
	return remove
}
