package capture

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// RequiredTables is the setting by which `millrace capture` detects a mistyped table name.
var RequiredTables = connect.Optional("table.required.list", "",
	"Regular expressions that must each match a captured table when the connector is created or changed. Debezium lacks this key.",
	envelope.CheckPatterns)

// SharedTopics is the format of a finding about tables.
const SharedTopics = "The tables %s share topics, so a sink mixes their rows: a topic has _ for each character other than " +
	"a-z, A-Z, 0-9, the dot and the hyphen. Capture them with separate connectors, or rename them."

// Findings are sentences for a report.
type Findings []string

// Add adds a sentence if the condition is true.
func (f *Findings) Add(is bool, format string, args ...any) {
	if is {
		*f = append(*f, fmt.Sprintf(format, args...))
	}
}

// Names lists the first five tables on one line. It must be one line, because the following lines of a validation error are SQL.
func Names[T fmt.Stringer](tables []T) string {
	var names []string
	for _, t := range tables[:min(len(tables), 5)] {
		names = append(names, strings.ReplaceAll(t.String(), "\n", " "))
	}
	if len(tables) > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(tables)-len(names))
	}
	return strings.Join(names, ", ")
}

// listItem is an expression of a list: see envelope.ParsePatterns.
var listItem = regexp.MustCompile(`(\\,|[^,])+`)

// Unmatched returns the expressions of a list that match none of some tables.
func Unmatched[T fmt.Stringer](list string, tables []T) (all []string) {
	names := map[string]bool{}
	for _, t := range tables {
		escaped := regexp.QuoteMeta(t.String())
		names[escaped], names[strings.ReplaceAll(escaped, `\.`, ".")] = true, true
	}
	for _, expression := range listItem.FindAllString(list, -1) {
		expression = strings.TrimSpace(expression)
		if expression == "" || names[expression] { // a long list has plain names, and matching each with all tables would take its square
			continue
		}
		pattern, err := envelope.ParsePatterns(strings.ReplaceAll(expression, `"`, ""))
		mayMatch := func(t T) bool {
			is, err := pattern.Match(t.String())
			return is || err != nil
		}
		if err == nil && !slices.ContainsFunc(tables, mayMatch) {
			all = append(all, expression)
		}
	}
	return all
}

// Offsets returns the position that a connector has stored under a partition, or nil.
type Offsets func(partition connect.Fields) connect.Fields

// Of returns the position of a connector, or nil.
func (load Offsets) Of(c connect.Config) connect.Fields {
	return load(connect.Fields{"server": envelope.TopicPrefix.Get(c)})
}
