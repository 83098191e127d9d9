package pattern

import (
	"embed"
	"strings"
	"sync"
)

// The files in names/ define the built-in patterns. They match what the patterns of the same names match in Logstash
// (logstash-patterns-core 4.3), and name the same fields. One definition serves both sets of field names:
//
//	NAME expression        a definition; a line that begins with a tab continues it
//	name expression        a part in lower case: it replaces %{name} in its file, and users cannot refer to it
//	[legacy] [ecs] [both]  the set to which the following definitions belong; a file begins with both
//	%{INT:port|url.port}   the legacy field, then that of ECS, here [url][port]; either may be empty
//	%-{INT:port|url.port}  the same, and with ECS a dash stands for no value
//	«legacy¦ecs»           any other difference between the sets
//
//go:embed names/*.txt
var nameFiles embed.FS

var (
	legacyNames = sync.OnceValue(func() map[string]string { return readNames(false) })
	ecsNames    = sync.OnceValue(func() map[string]string { return readNames(true) })
)

// builtIn returns the definitions of one set, in grok's own syntax.
func builtIn(ecs bool) map[string]string {
	if ecs {
		return ecsNames()
	}
	return legacyNames()
}

func readNames(ecs bool) map[string]string {
	otherSet := "[ecs]"
	if ecs {
		otherSet = "[legacy]"
	}
	names := map[string]string{}
	files, _ := nameFiles.ReadDir("names") // embedded files can always be read
	for _, file := range files {
		text, _ := nameFiles.ReadFile("names/" + file.Name())
		parts, skip := map[string]string{}, false
		joined := strings.NewReplacer("\r\n\t", "", "\n\t", "", "\r", "").Replace(string(text))
		for line := range strings.SplitSeq(joined, "\n") {
			name, expr, _ := strings.Cut(line, " ")
			switch {
			case strings.HasPrefix(line, "["):
				skip = line == otherSet
			case skip || line == "" || line[0] == '#':
			case name == strings.ToLower(name):
				parts[name] = translate(expr, ecs, parts)
			default:
				names[name] = translate(expr, ecs, parts)
			}
		}
	}
	return names
}

// translate writes a definition of the files in grok's syntax.
func translate(expr string, ecs bool, parts map[string]string) string {
	expr = replaceBetween(expr, "«", "»", func(both string) string {
		legacy, modern, _ := strings.Cut(both, "¦")
		if ecs {
			return modern
		}
		return legacy
	})
	expr = replaceBetween(expr, "%-{", "}", func(ref string) string {
		if ecs {
			return "(?:-|%{" + ref + "})"
		}
		return "%{" + ref + "}"
	})
	return replaceBetween(expr, "%{", "}", func(ref string) string {
		if part, ok := parts[ref]; ok {
			return part
		}
		name, fields, _ := strings.Cut(ref, ":")
		field, modern, both := strings.Cut(fields, "|")
		if both && ecs {
			field = bracketed(modern)
		}
		return "%{" + strings.TrimSuffix(name+":"+field, ":") + "}"
	})
}

// bracketed turns a.b:int into [a][b]:int.
func bracketed(field string) string {
	path, _, _ := strings.Cut(field, ":")
	if !strings.Contains(path, ".") {
		return field
	}
	return "[" + strings.ReplaceAll(path, ".", "][") + "]" + field[len(path):]
}

// replaceBetween replaces each text from open to end by what replace makes of its inside.
func replaceBetween(s, open, end string, replace func(string) string) string {
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(s, open)
		out.WriteString(before)
		if !found {
			return out.String()
		}
		var inside string
		inside, s, _ = strings.Cut(rest, end)
		out.WriteString(replace(inside))
	}
}
