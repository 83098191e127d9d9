package envelope

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// hidingPattern is one expression of a setting that hides columns.
type hidingPattern struct {
	setting    string
	expression *javaregex.Expression
}

func (f *Frame) hidingPatterns() (all []hidingPattern) {
	for _, e := range f.excluded.Patterns {
		all = append(all, hidingPattern{columnLists.exclude.Info().Name, e})
	}
	for _, m := range f.masks {
		for _, e := range m.columns.Patterns {
			all = append(all, hidingPattern{m.setting, e})
		}
	}
	return all
}

func (p hidingPattern) String() string {
	return p.setting + ": " + strings.TrimPrefix(p.expression.String(), "(?i)")
}

// matching returns the columns that the pattern hides.
func (p hidingPattern) matching(columns []string) []string {
	patterns := columnPatterns{Patterns: Patterns{p.expression}}
	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool { return !patterns.matchesAny(name) })
}

// DescribeHiding says which of the captured columns, named SCHEMA.TABLE.COLUMN, each mask and exclusion matches.
func (f *Frame) DescribeHiding(columns []string) (sentences []string) {
	describe := func(what string, matched []string) {
		const maxNamed = 10
		switch {
		case len(matched) == 0:
			sentences = append(sentences, fmt.Sprintf("%s matches no captured column, so it hides nothing now.", what))
		case len(matched) > maxNamed:
			sentences = append(sentences, fmt.Sprintf("%s matches %s and %d more.", what, strings.Join(matched[:maxNamed], ", "), len(matched)-maxNamed))
		default:
			sentences = append(sentences, fmt.Sprintf("%s matches %s.", what, strings.Join(matched, ", ")))
		}
	}
	for _, p := range f.hidingPatterns() {
		describe(p.String(), p.matching(columns))
	}
	if f.HiddenColumns != nil {
		describe("transforms: MaskField or ReplaceField",
			slices.DeleteFunc(slices.Clone(columns), func(name string) bool { return !f.hiddenByTransform(name) }))
	}
	return sentences
}

// CheckHiding refuses a pattern that hides none of the captured columns only because it is unclear whether it begins with a schema.
// The result has an error for each.
func (f *Frame) CheckHiding(columns []string) (all []error) {
	for _, p := range f.hidingPatterns() {
		at := slices.IndexFunc(columns, func(name string) bool {
			_, short, _ := strings.Cut(name, ".")
			return Patterns{p.expression}.matchesAny(short)
		})
		if at >= 0 && len(p.matching(columns)) == 0 {
			all = append(all, fmt.Errorf("%s would not hide %s. Begin the pattern with the column's schema or database", p, columns[at]))
		}
	}
	return all
}
