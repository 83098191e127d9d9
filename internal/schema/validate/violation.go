package validate

import (
	"slices"
	"strconv"
	"strings"
)

// Violation says how a record breaks its schema.
type Violation struct {
	// Field leads from the record to what is wrong, as in items[2].price. It is empty for the whole record. It has only names that the
	// schema declares, because the key of a map is data. A * stands for each other name.
	Field string
	// Reason is the rule that is broken, as a clause.
	Reason string
	// Undeclared is the name for which the last * of Field stands, if the violation is that the schema allows no such field. It comes from
	// the record, so only the producer may see it.
	Undeclared string
}

// String describes the violation without any content of the record.
func (v *Violation) String() string {
	if v.Field == "" {
		return v.Reason
	}
	return "field " + v.Field + ": " + v.Reason
}

// ForProducer is String with the name of an undeclared field.
func (v *Violation) ForProducer() string {
	if v.Undeclared == "" {
		return v.String()
	}
	return "field " + strings.TrimSuffix(v.Field, anyName) + strconv.Quote(v.Undeclared) + ": " + v.Reason
}

const (
	anyName = "*"
	// maxText bounds each text of a violation, since a response may have one for each record.
	maxText = 200
)

// path collects the steps to a field, from the innermost to the outermost, while a failed validation returns.
type path []string

func (p *path) inField(name string) { *p = append(*p, "."+shortened(name)) }
func (p *path) inItem(index int)    { *p = append(*p, "["+strconv.Itoa(index)+"]") }

func (p path) violation(reason string) *Violation {
	slices.Reverse(p)
	field := strings.TrimPrefix(strings.Join(p, ""), ".")
	if len(field) > maxText {
		field = "…" + strings.ToValidUTF8(field[len(field)-maxText:], "")
	}
	return &Violation{Field: field, Reason: shortened(reason)}
}

func shortened(text string) string {
	if len(text) > maxText {
		return strings.ToValidUTF8(text[:maxText], "") + "…"
	}
	return text
}
