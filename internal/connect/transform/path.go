package transform

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

var pathSyntax = connect.Optional("field.syntax.version", "V1",
	"V1: a name refers to a top-level field. V2: it may refer to a nested field, as a.b, with names that have dots in backticks: `a.b`.c.",
	connect.Importance("HIGH"), connect.Trimmed(), connect.Check(func(v string) error {
		if !strings.EqualFold(v, "V1") && !strings.EqualFold(v, "V2") {
			return fmt.Errorf("String must be one of (case insensitive): V1, V2")
		}
		return nil
	}))

// parsePath returns the steps to a field (KIP-821). A name in backticks ends at a backtick before a dot or the end; there a backslash
// keeps the backtick as a part of the name.
func parsePath(text string, nested bool) ([]string, error) {
	if !nested {
		return []string{text}, nil
	}
	var steps []string
	for rest := text; ; {
		if !strings.HasPrefix(rest, "`") {
			step, more, found := strings.Cut(rest, ".")
			steps = append(steps, step)
			if !found {
				return steps, nil
			}
			rest = more
			continue
		}
		var name strings.Builder
		at := 1
		for start := 1; ; at++ {
			next := strings.IndexByte(rest[at:], '`')
			if next < 0 {
				return nil, fmt.Errorf("Incomplete backtick pair in path: [%s], consider adding a backslash before backtick at position %d to escape it", text, len(text)-len(rest))
			}
			at += next
			last := at == len(rest)-1
			if !last && rest[at+1] != '.' {
				continue
			}
			if rest[at-1] != '\\' {
				name.WriteString(rest[start:at])
				break
			}
			if last {
				return nil, fmt.Errorf("Incomplete backtick pair in path: [%s], consider adding a backslash before backtick at position %d to escape it", text, len(text)-len(rest))
			}
			name.WriteString(rest[start:at-1] + "`")
			start = at + 1
		}
		steps = append(steps, name.String())
		if at == len(rest)-1 {
			return steps, nil
		}
		rest = rest[at+2:]
	}
}
