package rows

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// ParseColumns reads a list of optional columns. A name that is not a word is in double quotes, with the escapes of Go:
//
//	id long, price decimal(12, 2), "sent at" timestamptz, extra json, tags list<string>, to struct<town string>, counts map<string, long>
func ParseColumns(text string) ([]schema.Field, error) {
	p := &parser{rest: text}
	if p.skipSpace(); p.rest == "" {
		return nil, nil
	}
	fields, err := p.fields()
	if p.skipSpace(); err == nil && p.rest != "" {
		err = p.expected("a comma")
	}
	return fields, err
}

type parser struct {
	rest  string
	depth int
}

var (
	word      = regexp.MustCompile(`^[\pL\pN_]+`)
	primitive = regexp.MustCompile(`^\w+(\([^)]*\)|\[[^]]*\])?`)
)

func (p *parser) skipSpace() { p.rest = strings.TrimSpace(p.rest) }

func (p *parser) take(token string) (found bool) {
	p.skipSpace()
	p.rest, found = strings.CutPrefix(p.rest, token)
	return found
}

func (p *parser) expected(what string) error {
	if p.rest == "" {
		return fmt.Errorf("the columns end where %s is expected", what)
	}
	return fmt.Errorf("%s is expected at %.30q", what, p.rest)
}

func (p *parser) fields() (fields []schema.Field, _ error) {
	for more := true; more; more = p.take(",") {
		name, err := p.name()
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(fields, func(f schema.Field) bool { return f.Name == name }) {
			return nil, fmt.Errorf("the column %s is declared twice", name)
		}
		f, err := p.field(name)
		if err != nil {
			return nil, err
		}
		fields = append(fields, f)
	}
	return fields, nil
}

func (p *parser) name() (string, error) {
	p.skipSpace()
	if name := word.FindString(p.rest); name != "" {
		p.rest = p.rest[len(name):]
		return name, nil
	}
	quoted, err := strconv.QuotedPrefix(p.rest)
	if err != nil {
		return "", p.expected("the name of a column")
	}
	p.rest = p.rest[len(quoted):]
	return strconv.Unquote(quoted)
}

// field reads the type of a field with this name.
func (p *parser) field(name string) (f schema.Field, err error) {
	if p.depth++; p.depth > 2*maxDepth {
		return f, errors.New("the columns are nested too deeply")
	}
	defer func() { p.depth-- }()
	f.Name = name
	switch {
	case p.take("struct<"):
		f.Type.Kind = schema.Struct
		f.Type.Fields, err = p.fields()
	case p.take("list<"):
		var item schema.Field
		item, err = p.field("element")
		f.Type = listOf(item)
	case p.take("map<"):
		f.Type, err = p.keyAndValue()
	default:
		return p.scalar(name)
	}
	if err == nil && !p.take(">") {
		err = p.expected(">")
	}
	return f, err
}

func (p *parser) keyAndValue() (schema.Type, error) {
	key, err := p.field("key")
	if err != nil {
		return schema.Type{}, err
	}
	if !p.take(",") {
		return schema.Type{}, p.expected("a comma")
	}
	value, err := p.field("value")
	return mapOf(key, value), err
}

func (p *parser) scalar(name string) (schema.Field, error) {
	text := primitive.FindString(p.rest)
	if text == "" {
		return schema.Field{}, p.expected("a type")
	}
	p.rest = p.rest[len(text):]
	if strings.EqualFold(text, "json") {
		return jsonField(name), nil
	}
	t, err := schema.ParseType(strings.ToLower(text))
	if err != nil || scalarSchema(t) == nil {
		return schema.Field{}, fmt.Errorf("the column %s has the type %.40s; the types are boolean, int, long, float, double, decimal(P, S) of up to "+
			"38 digits, date, time, timestamp, timestamptz, string, json, uuid, binary, struct<…>, list<…> and map<…>", name, text)
	}
	return schema.Field{Name: name, Type: t}, nil
}

// FormatColumns is the inverse of [ParseColumns].
func FormatColumns(fields []schema.Field) string {
	var all []string
	for _, f := range fields {
		name := f.Name
		if name == "" || word.FindString(name) != name {
			name = strconv.Quote(name)
		}
		all = append(all, name+" "+FormatType(f))
	}
	return strings.Join(all, ", ")
}

// FormatType returns the type of a field as [ParseColumns] reads it.
func FormatType(f schema.Field) string {
	switch parts := f.Type.Fields; {
	case isJSON(f):
		return "json"
	case f.Type.Kind == schema.Struct:
		return "struct<" + FormatColumns(parts) + ">"
	case f.Type.Kind == schema.List:
		return "list<" + FormatType(parts[0]) + ">"
	case f.Type.Kind == schema.Map:
		return "map<" + FormatType(parts[0]) + ", " + FormatType(parts[1]) + ">"
	}
	return f.Type.String()
}
