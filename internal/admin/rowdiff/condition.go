package rowdiff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Condition compares a column of the sink's table with a constant. It is not SQL, because the worker would run that with the sink's
// credentials.
type Condition struct {
	Column   string `json:"column"`
	Operator string `json:"operator"`
	Value    string `json:"value"`
}

// Valid reports whether the operator is one of SQL's comparisons.
func (c Condition) Valid() bool {
	return slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, c.Operator)
}

// comparison matches a column, an operator, a constant, and then AND or the end.
var comparison = regexp.MustCompile(`^\s*([\pL_][\pL\d_$]*|"(?:[^"]|"")+")\s*(<>|!=|<=|>=|=|<|>)\s*` +
	`(-?\d+(?:\.\d+)?|'(?:[^']|'')*')(\s+(?i:and)\b|\s*$)`)

// ParseConditions reads comparisons that are joined by AND, such as "created_at >= '2026-01-01' AND region <> 'eu'".
func ParseConditions(text string) (all []Condition, _ error) {
	for rest := text; ; {
		m := comparison.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("%q is not a comparison of a column with a number or a quoted constant, such as "+
				"created_at >= '2026-01-01'; only AND can join several", strings.TrimSpace(rest))
		}
		all = append(all, Condition{unquoted(m[1], `"`), strings.Replace(m[2], "!=", "<>", 1), unquoted(m[3], "'")})
		if rest = rest[len(m[0]):]; strings.TrimSpace(m[4]) == "" {
			return all, nil
		}
	}
}

func unquoted(text, quote string) string {
	if !strings.HasPrefix(text, quote) {
		return text
	}
	return strings.ReplaceAll(text[1:len(text)-1], quote+quote, quote)
}
