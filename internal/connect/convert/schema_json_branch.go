package convert

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/registry/format"
)

// A jsonSchema is a JSON Schema in the terms of Connect.
type jsonSchema struct {
	schema *connect.Schema
	// guide has the structure of schema, and within unions also the constraints that tell their branches apart. They are parameters,
	// which must not reach the records: a converter would write them to its own schemas.
	guide *connect.Schema
}

// The keys of a guide's parameters. The first two are followed by a value of enum or const, and by the name of a property.
const (
	allowedParam  = "\x00allowed."
	requiredParam = "\x00required."
	closedParam   = "\x00closed"
)

// constraints returns the parameters that a guide has for a schema.
func constraints(n *format.Node) (params []connect.Param) {
	add := func(prefix string, values ...*format.Node) {
		for _, v := range values {
			params = append(params, connect.Param{Key: prefix + v.Text})
		}
	}
	if value := n.Get("const"); value != nil {
		add(allowedParam, value)
	} else if values := n.Get("enum"); values != nil {
		add(allowedParam, values.Items...)
	}
	if names := n.Get("required"); names != nil {
		add(requiredParam, names.Items...)
	}
	if others := n.Get("additionalProperties"); others != nil && others.Text == "false" && n.Get("patternProperties") == nil {
		params = append(params, connect.Param{Key: closedParam})
	}
	return params
}

// violates reports whether a value breaks a constraint of its guide. It does not look at the values within it.
func (m *meter) violates(guide *connect.Schema, v connect.Value) bool {
	if v.IsNull() || !m.Step(len(guide.Params())*(1+len(v.Entries())/valueSteps)) {
		return false
	}
	undeclared := func(e connect.Entry) bool { return guide.FieldIndex(e.Key.Str()) < 0 }
	listed, allowed := false, false
	for _, p := range guide.Params() {
		if text, is := strings.CutPrefix(p.Key, allowedParam); is {
			listed = true
			allowed = allowed || equalsLiteral(v, text)
		}
		if name, is := strings.CutPrefix(p.Key, requiredParam); is && v.Type() == connect.TypeMap {
			if _, present := v.Field(name); !present {
				return true
			}
		}
		if p.Key == closedParam && slices.ContainsFunc(v.Entries(), undeclared) {
			return true
		}
	}
	return listed && !allowed
}

// equalsLiteral compares a scalar with the text of a JSON value. Objects and arrays are not compared, and pass.
func equalsLiteral(v connect.Value, text string) bool {
	switch v.Type() {
	case connect.TypeString:
		return v.Str() == text
	case connect.TypeBoolean:
		return strconv.FormatBool(v.Bool()) == text
	case connect.TypeInt64, connect.TypeFloat64:
		number, err := strconv.ParseFloat(text, 64)
		return err == nil && number == v.Float()
	}
	return true
}

// A mismatch says how badly a value fits a guide.
type mismatch struct {
	violations int // values that break a constraint
	dropped    int // values for which the schema has no field
	rounded    int // numbers with more digits than their float

	loses bool   // a dropped property is not null
	lost  string // the name of one such property
}

// drop counts a property for which the schema has no field.
func (a *mismatch) drop(property connect.Entry) {
	a.dropped += valueCount(property.Value)
	if !property.Value.IsNull() {
		a.loses, a.lost = true, property.Key.Str()
	}
}

func (a mismatch) less(b mismatch) bool {
	return cmp.Or(a.violations-b.violations, a.dropped-b.dropped, a.rounded-b.rounded) < 0
}

// branch is shaped for a union. Of the branches whose types fit, the one with the smallest mismatch wins. The converter does not validate
// records, so it also accepts a value that violates all of them.
func (m *meter) branch(s *connect.Schema, v connect.Value, total *mismatch) connect.Value {
	var best connect.Entry
	var minMismatch mismatch
	for _, f := range s.Fields() {
		var found mismatch
		before := m.Used()
		branch := m.shaped(f.Schema, v, &found)
		m.Step(found.dropped)
		_, err := m.fit("", f.Schema, branch, true)
		m.Give(int(m.Used() - before)) // fit charges the chosen branch again
		if err != nil || (!best.Value.IsNull() && !found.less(minMismatch)) {
			continue
		}
		best = connect.Entry{Key: connect.StringValue(f.Name), Value: branch}
		minMismatch = found
		if minMismatch == (mismatch{}) {
			break
		}
	}
	if best.Value.IsNull() {
		return connect.StringValue("no type of the union") // which fit refuses
	}
	total.violations += minMismatch.violations
	total.dropped += minMismatch.dropped
	total.rounded += minMismatch.rounded
	if minMismatch.loses {
		total.loses, total.lost = true, minMismatch.lost
	}
	return connect.MapValue(best)
}
