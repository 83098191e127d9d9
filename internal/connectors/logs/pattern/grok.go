package pattern

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// maxExpansion limits the size in bytes of an expression after each %{NAME} has been replaced by its definition.
const maxExpansion = 1 << 20

// A Library resolves the pattern names in grok expressions. The zero value has the built-in patterns, with the legacy (non-ECS) field names.
type Library struct {
	ECS         bool              // the built-in patterns name their fields by the Elastic Common Schema
	Definitions map[string]string // the user's patterns; they replace built-in ones of the same name
	AllCaptures bool              // %{NAME} captures into the field NAME: Logstash's named_captures_only => false
}

// A Grok is a compiled grok expression.
type Grok struct {
	*Regexp
	Fields []Field // one for each capture, in the order in which Logstash sets them; several may have one name
}

// A Field is a capture of a grok expression.
type Field struct {
	Name  string // as written: a or [a][b]
	Type  string // what follows the name, such as int or float; or ""
	group int
}

// Span returns the field's part of the text, given the offsets from Find. ok is false if the capture took no part in the match.
func (f *Field) Span(offsets []int) (start, end int, ok bool) {
	start, end = offsets[2*f.group], offsets[2*f.group+1]
	return start, end, start >= 0
}

// Compile compiles a regular expression that may contain %{NAME}, %{NAME:field} and %{NAME:field:type}. A dot matches line feeds, too.
func (l Library) Compile(expr string) (*Grok, error) {
	e := expansion{Library: l}
	if err := e.expand(expr, nil); err != nil {
		return nil, err
	}
	re, err := newRegexp(expr, e.out.String(), flags{dotAll: true})
	if err != nil {
		return nil, err
	}
	return &Grok{re, fieldsOf(re.groups)}, nil
}

// fieldsOf reads the names of groups, which are field, NAME:field or NAME:field:type.
// Groups with one name follow the first of them, and as in Logstash only that one has the type.
func fieldsOf(groups []string) []Field {
	numbers := map[string][]int{}
	for i, name := range groups {
		numbers[name] = append(numbers[name], i+1)
	}
	var fields []Field
	for i, name := range groups {
		if name == "" || numbers[name][0] != i+1 {
			continue
		}
		parts := strings.Split(strings.TrimRight(name, ":"), ":")
		f := Field{Name: parts[min(1, len(parts)-1)]}
		if len(parts) > 2 {
			f.Type = parts[2]
		}
		for _, f.group = range numbers[name] {
			fields = append(fields, f)
			f.Type = ""
		}
	}
	return fields
}

// Names returns the names that an expression may use, sorted.
func (l Library) Names() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(l.Definitions)), maps.Keys(builtIn(l.ECS)))
	slices.Sort(names)
	return slices.Compact(names)
}

// Uses returns the names that some expressions need, also through other names, sorted. Names without a definition are among them.
func (l Library) Uses(exprs ...string) []string {
	used := map[string]bool{}
	for _, expr := range exprs {
		e := expansion{Library: l, used: used}
		e.expand(expr, nil)
	}
	return slices.Sorted(maps.Keys(used))
}

// ParseDefinitions reads a file of patterns: each line has a name, blanks and an expression, or begins with #.
func ParseDefinitions(text string) map[string]string {
	definitions := map[string]string{}
	for line := range strings.Lines(smallfile.TrimMark(text)) {
		line = strings.TrimLeft(strings.TrimRight(line, "\r\n"), " \t")
		if i := strings.IndexAny(line, " \t"); i > 0 && line[0] != '#' {
			definitions[line[:i]] = strings.TrimLeft(line[i:], " \t")
		}
	}
	return definitions
}

// A reference is %{name:field=definition}. Logstash ignores anything else before the closing brace.
type reference struct{ name, field, definition string }

// splitAtReference returns the first reference in expr, and the text around it.
func splitAtReference(expr string) (before string, ref reference, after string, found bool) {
	span := func(s, others string) (string, string) {
		rest := strings.TrimLeftFunc(s, func(r rune) bool {
			return 'A' <= r && r <= 'z' || '0' <= r && r <= '9' || strings.ContainsRune(others, r)
		})
		return s[:len(s)-len(rest)], rest
	}
	for at := 0; ; at += 2 {
		i := strings.Index(expr[at:], "%{")
		if i < 0 {
			return expr, reference{}, "", false
		}
		at += i
		if ref.name, after = span(expr[at+2:], ""); ref.name == "" {
			continue
		}
		if strings.HasPrefix(after, ":") {
			ref.field, after = span(after[1:], "@:.-")
		}
		if strings.HasPrefix(after, "=") {
			ref.definition, after = splitAtBrace(after[1:])
		}
		if _, after, found = strings.Cut(after, "}"); !found {
			return expr, reference{}, "", false
		}
		return expr[:at], ref, after, true
	}
}

// splitAtBrace splits s before the first closing brace that has no opening one.
func splitAtBrace(s string) (before, rest string) {
	for i, depth := 0, 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '{':
			depth++
		case '}':
			if depth--; depth < 0 {
				return s[:i], s[i:]
			}
		}
	}
	return "", s
}

type expansion struct {
	Library
	inline map[string]string // what the expression itself defines
	used   map[string]bool   // collects the names, unless it is nil
	out    strings.Builder
}

// expand writes expr with each reference replaced by a group. within has the names whose definitions are being written.
func (e *expansion) expand(expr string, within []string) error {
	for {
		before, ref, after, found := splitAtReference(expr)
		e.out.WriteString(before)
		if e.out.Len() > maxExpansion || len(within) > maxDepth {
			return fmt.Errorf("the expression is too large: with its patterns written out, it may have %d bytes and %d levels", maxExpansion, maxDepth)
		}
		if !found {
			return nil
		}
		if slices.Contains(within, ref.name) {
			return fmt.Errorf("the pattern %s is defined by itself: %s -> %[1]s", ref.name, strings.Join(within, " -> "))
		}
		definition, err := e.definition(ref)
		if e.used != nil {
			e.used[ref.name] = true
		} else if err != nil {
			return err
		}
		switch {
		case ref.field != "":
			e.out.WriteString("(?<" + ref.name + ":" + ref.field + ">")
		case e.AllCaptures:
			e.out.WriteString("(?<" + ref.name + ">")
		default:
			e.out.WriteString("(?:")
		}
		if err := e.expand(definition, append(within, ref.name)); err != nil {
			return err
		}
		e.out.WriteByte(')')
		expr = after
	}
}

func (e *expansion) definition(ref reference) (string, error) {
	if ref.definition != "" {
		if e.inline == nil {
			e.inline = map[string]string{}
		}
		e.inline[ref.name] = ref.definition
	}
	for _, definitions := range []map[string]string{e.inline, e.Definitions, builtIn(e.ECS)} {
		if definition, ok := definitions[ref.name]; ok {
			return definition, nil
		}
	}
	hint := ""
	if _, ok := builtIn(!e.ECS)[ref.name]; ok {
		hint = " (it is built in only with ecs_compatibility => " + map[bool]string{true: "disabled", false: "v8"}[e.ECS] + ")"
	} else if near := config.Nearest(ref.name, slices.Values(e.Names())); near != "" {
		hint = " (did you mean " + near + "?)"
	}
	return "", fmt.Errorf(`the pattern %s is not defined%s: define it with pattern_definitions => { "%[1]s" => "…" }`, ref.name, hint)
}
