package pipeline

import (
	"slices"
	"strings"
)

// condition is the compiled condition of an if. If it cannot be evaluated, it sets event.fault, as Logstash would raise an exception.
type condition func(e *event) bool

// operand is a field or a constant.
type operand struct {
	field    *field
	constant value
}

func (o operand) of(e *event) value {
	if o.field == nil {
		return o.constant
	}
	return e.get(o.field)
}

func (c *compiler) condition(x *Expression) condition {
	if x.Values != nil {
		return c.comparison(x)
	}
	left := c.condition(x.Operands[0])
	if x.Operator == "!" {
		return not(left)
	}
	if x.regrouped {
		c.warn(x.Start, "", "As in Logstash, a and b and c or d means a and ((b and c) or d). Add parentheses to say what is meant.")
	}
	right := c.condition(x.Operands[1])
	switch x.Operator {
	case "and":
		return func(e *event) bool { return left(e) && right(e) }
	case "or":
		return func(e *event) bool { return left(e) || right(e) }
	case "xor":
		return func(e *event) bool { return left(e) != right(e) }
	}
	return func(e *event) bool { return !(left(e) && right(e)) }
}

func not(holds condition) condition { return func(e *event) bool { return !holds(e) } }

func (c *compiler) comparison(x *Expression) condition {
	left := c.operand(x.Values[0], false)
	switch x.Operator {
	case "":
		return func(e *event) bool { return isTrue(left.of(e)) }
	case "=~":
		return c.match(left, x.Values[1])
	case "!~":
		return not(c.match(left, x.Values[1]))
	case "in":
		return membership(left, c.operand(x.Values[1], true))
	case "not in":
		return not(membership(left, c.operand(x.Values[1], true)))
	}
	right := c.operand(x.Values[1], false)
	if x.Operator == "==" || x.Operator == "!=" {
		if left.field != nil && right.constant.isNumber() && slices.Contains(c.dissected, left.field.String()) {
			c.warn(x.Start, "", "As in Logstash, a number that convert_datatype made equals no number. Convert %s with mutate instead.", left.field)
		}
		wanted := x.Operator == "=="
		return func(e *event) bool { return left.of(e).equal(right.of(e)) == wanted }
	}
	less, same := x.Operator[0] == '<', len(x.Operator) == 2
	return func(e *event) bool {
		a, b := left.of(e), right.of(e)
		order, ok := a.compare(b)
		if !ok {
			e.raise("the condition at %s cannot compare %s with %s", x.Start.line(), a.kind, b.kind)
		}
		return order == 0 && same || order != 0 && order < 0 == less
	}
}

func (c *compiler) operand(l Literal, afterIn bool) operand {
	switch {
	case l.Kind == Regexp:
		c.refuse(l.Start, "", "A regular expression is allowed only after =~ or !~.")
	case l.Kind == Array && !afterIn:
		c.refuse(l.Start, "", "An array is allowed only after in. To test for an empty array, write ![field][0].")
	case l.Kind == Selector:
		inner := strings.TrimSpace(l.Text[1 : len(l.Text)-1])
		if afterIn && inner != "" && strings.IndexByte(`"'0123456789`, inner[0]) >= 0 && !strings.Contains(inner, "[") {
			c.warn(l.Start, "", "As in Logstash, %s is a field, since an array needs a comma. To compare with one value, use == or !=.", l.Text)
		}
		return operand{field: fieldOf(l.Text)}
	}
	return operand{constant: c.constant(l)}
}

func isTrue(v value) bool {
	return !v.isFalse() && !(v.kind == kindText && (v.text == "" || v.text == "false"))
}

func (c *compiler) match(left operand, right Literal) condition {
	expression := right.Text
	if right.Kind == Quoted {
		expression = c.textOf(right)
	} else if right.Kind != Regexp {
		c.refuse(right.Start, "", "Expected a /regular expression/ or a quoted text.")
		return nil
	}
	re, err := c.pipeline.compiled.regexp(expression)
	if err != nil {
		c.refuse(right.Start, "", "%v.", err)
	}
	return func(e *event) bool {
		v := left.of(e)
		return v.kind == kindText && e.matches(re, v.text)
	}
}

// membership follows Logstash, which has other rules for each combination of fields and constants.
func membership(item, among operand) condition {
	switch {
	case item.field == nil && among.field == nil:
		same := item.constant.equal(among.constant)
		return func(*event) bool { return same }
	case among.field != nil:
		return func(e *event) bool { return isIn(item.of(e), e.get(among.field), item.field != nil) }
	case among.constant.kind != kindArray:
		whole := string(appendJavaText(nil, among.constant))
		return func(e *event) bool {
			v := e.get(item.field)
			return v.kind == kindText && strings.Contains(whole, v.text)
		}
	}
	var texts []string
	for _, m := range among.constant.node.members {
		texts = append(texts, string(appendJavaText(nil, m.value)))
	}
	return func(e *event) bool {
		v := e.get(item.field)
		return v.kind != kindMissing && slices.Contains(texts, e.rubyText(v))
	}
}

func isIn(item, among value, orEqual bool) bool {
	switch {
	case item.kind == kindMissing || item.node != nil:
		return false
	case item.kind == kindText && among.kind == kindText:
		return strings.Contains(among.text, item.text)
	case among.kind == kindArray:
		return among.node.contains(item)
	}
	return orEqual && item.equal(among)
}
