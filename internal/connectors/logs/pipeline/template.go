package pipeline

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/java/javadate"
)

// template is a text with %{field}, %{+Joda pattern}, %{{Java pattern}} and %{+%s}.
type template struct {
	text  string
	parts []templatePart // none: the text is constant
}

// templatePart is a field reference, a time format or literal text. If the field is missing, the reference is written literally, from text.
type templatePart struct {
	text  string
	field *field
	time  func(dst []byte, t time.Time) []byte
	now   bool // the time is that of the arrival
}

func newTemplate(text string) (*template, error) {
	t, rest := &template{text: text}, text
	for {
		before, after, _ := strings.Cut(rest, "%{")
		inner, after, found := strings.Cut(after, "}")
		if !found {
			break
		}
		if strings.HasPrefix(inner, "{") && strings.HasPrefix(after, "}") {
			inner, after = inner+"}", after[1:]
		}
		part, err := newTemplatePart(inner)
		if err != nil {
			return &template{text: text}, fmt.Errorf("%%{%s}: %w", inner, err)
		}
		if before != "" {
			t.parts = append(t.parts, templatePart{text: before})
		}
		t.parts, rest = append(t.parts, part), after
	}
	if t.parts != nil && rest != "" {
		t.parts = append(t.parts, templatePart{text: rest})
	}
	return t, nil
}

func newTemplatePart(inner string) (templatePart, error) {
	switch {
	case strings.HasPrefix("+%s", inner):
		return templatePart{time: func(dst []byte, t time.Time) []byte { return strconv.AppendInt(dst, t.Unix(), 10) }}, nil
	case inner == "{TIME_NOW}":
		return templatePart{time: javadate.AppendInstant, now: true}, nil
	case inner[0] == '{' && strings.HasSuffix(inner, "}"):
		pattern, err := javadate.NewModern(inner[1 : len(inner)-1])
		return templatePart{time: pattern.Append}, err
	case inner[0] == '+':
		pattern, err := javadate.NewJoda(inner[1:], javadate.English())
		return templatePart{time: pattern.Append}, err
	}
	return templatePart{text: "%{" + inner + "}", field: fieldOf(inner)}, nil
}

func (t *template) isConstant() bool { return t.parts == nil }

// lacksField reports whether expand would leave a reference as it is written.
func (t *template) lacksField(e *event) bool {
	for i := range t.parts {
		if name := t.parts[i].field; name != nil && e.get(name).isNil() {
			return true
		}
	}
	return false
}

func (t *template) expand(e *event) string {
	if t.isConstant() {
		return t.text
	}
	b := e.bytes
	for i := range t.parts {
		switch part := &t.parts[i]; {
		case part.now:
			b = part.time(b, e.arrival)
		case part.time != nil:
			if at, ok := e.timestamp(); ok {
				b = part.time(b, at)
			}
		case part.field != nil:
			if v := e.get(part.field); !v.isNil() {
				e.requireTextMemory(b, v, "")
				b = appendTemplateText(b, v)
				break
			}
			fallthrough
		default:
			b = append(b, part.text...)
		}
	}
	return e.keep(b)
}

// fieldTemplate is a template that gives the name of a field.
type fieldTemplate struct {
	*template
	constant *field
}

func (t fieldTemplate) resolve(e *event) field {
	if t.constant != nil {
		return *t.constant
	}
	return e.field(t.expand(e))
}
