package streams

import (
	"fmt"
	"go/format"
	"go/token"
	"strings"
	"unicode"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// goTable has the schemas of a captured topic.
type goTable struct {
	topic               string
	key, row, oldestRow *connect.Schema
}

// goWriter writes the declarations of a Go file, and notes the packages that they need.
type goWriter struct {
	strings.Builder
	usesJSON, usesTime, usesCDC bool
}

// goFile returns the source of the types that package streams/cdc needs for some topics.
func goFile(pkg string, tables []goTable) (string, error) {
	var w goWriter
	var topics []string
	taken := identifiers{}
	for _, t := range tables {
		topics = append(topics, t.topic)
		name := taken.add(t.topic[strings.LastIndexByte(t.topic, '.')+1:])
		fmt.Fprintf(&w, "\n// %sKey is the key of the topic %s.\n", name, t.topic)
		if columns := t.key.Fields(); len(columns) == 1 {
			fmt.Fprintf(&w, "type %sKey = %s\n", name, w.typeOf(columns[0].Schema.Required()))
		} else {
			w.writeStruct(name+"Key", t.key, t.key)
		}
		fmt.Fprintf(&w, "\n// %sRow is a row of the topic %s.\n", name, t.topic)
		w.writeStruct(name+"Row", t.row, t.oldestRow)
	}
	source, err := format.Source(fmt.Appendf(nil, "// Printed by `millrace streams types %s`.\n\npackage %s\n%s%s",
		strings.Join(topics, " "), pkg, w.imports(), w.String()))
	return string(source), err
}

func (w *goWriter) imports() string {
	var lines string
	if w.usesJSON {
		lines += "\"encoding/json\"\n"
	}
	if w.usesTime {
		lines += "\"time\"\n"
	}
	if w.usesCDC {
		lines += "\n\"github.com/millrace-io/millrace/streams/cdc\"\n"
	}
	if lines == "" {
		return ""
	}
	return "\nimport (\n" + lines + ")\n"
}

func (w *goWriter) writeStruct(name string, s, oldest *connect.Schema) {
	fmt.Fprintf(w, "type %s struct {\n", name)
	taken := identifiers{}
	for _, f := range s.Fields() {
		if strings.ContainsAny(f.Name, "`\"\\,'\n") {
			fmt.Fprintf(w, "// A json tag cannot name the column %q; give the connector field.name.adjustment.mode=avro.\n", f.Name)
			continue
		}
		of, tag := f.Schema, fmt.Sprintf(`json:"%s"`, f.Name)
		if at := oldest.FieldIndex(f.Name); at < 0 {
			of, tag = of.Optional(), tag+` cdc:"optional"`
		} else if oldest.Fields()[at].Schema.IsOptional() {
			of = of.Optional()
		}
		fmt.Fprintf(w, "%s %s `%s`\n", taken.add(f.Name), w.typeOf(of), tag)
	}
	w.WriteString("}\n")
}

// typeOf returns the Go type of a column. Integers and floats have 64 bits, so that the type survives the widening of its column.
func (w *goWriter) typeOf(s *connect.Schema) string {
	var name string
	switch kind := logical.ByName(s.LogicalType()).Kind; {
	case kind == logical.Decimal:
		name, w.usesCDC = "cdc.Decimal", true
	case kind == logical.Date, kind == logical.Timestamp:
		name, w.usesTime = "time.Time", true
	case kind == logical.Time, s.Type() == connect.TypeString:
		name = "string"
	case s.Type() == connect.TypeBoolean:
		name = "bool"
	case s.Type() == connect.TypeFloat32, s.Type() == connect.TypeFloat64:
		name = "float64"
	case s.Type() == connect.TypeBytes:
		return "[]byte"
	case s.Type() == connect.TypeArray:
		return "[]" + w.typeOf(s.Values())
	case s.Type() == connect.TypeMap, s.Type() == connect.TypeStruct:
		w.usesJSON = true
		return "json.RawMessage"
	default:
		name = "int64"
	}
	if s.IsOptional() {
		return "*" + name
	}
	return name
}

// identifiers has the Go names that are taken.
type identifiers map[string]bool

// add returns a new exported name for a column or a table, such as CustomerID for customer_id.
func (taken identifiers) add(text string) string {
	var name string
	for _, word := range strings.FieldsFunc(text, func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) }) {
		switch letters := []rune(word); word {
		case "id", "ip", "url", "uuid", "json":
			name += strings.ToUpper(word)
		default:
			name += string(unicode.ToUpper(letters[0])) + string(letters[1:])
		}
	}
	if !token.IsExported(name) {
		name = "X" + name
	}
	for taken[name] {
		name += "_"
	}
	taken[name] = true
	return name
}
