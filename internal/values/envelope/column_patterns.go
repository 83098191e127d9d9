package envelope

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// columnPatterns are the expressions of a setting that hides columns. They match SCHEMA.TABLE.COLUMN. One that was written without the
// schema would hide nothing, so it matches TABLE.COLUMN instead.
type columnPatterns struct {
	Patterns
	onlyFull bool // see forKey
}

// forKey returns the patterns for a column of a key, which only its full name can match. Release 0.10.0 has published such a table in
// spite of a pattern without the schema, and hiding its key would withhold the table.
func (p columnPatterns) forKey(inKey bool) columnPatterns {
	p.onlyFull = inKey
	return p
}

// Match takes SCHEMA.TABLE.COLUMN.
func (p columnPatterns) Match(name string) (bool, error) {
	if matches, err := p.Patterns.Match(name); matches || err != nil || p.onlyFull {
		return matches, err
	}
	_, short, _ := strings.Cut(name, ".")
	return slices.ContainsFunc(p.Patterns, func(e *javaregex.Expression) bool { return lacksSchema(e, short) }), nil
}

// matchesAny counts an expression that is too costly to decide as a match.
func (p columnPatterns) matchesAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		matches, err := p.Match(name)
		return matches || err != nil
	})
}

// lacksSchema reports whether an expression matches TABLE.COLUMN, and cannot have been written for a name with a schema. The answer does
// not depend on the catalog, so it is the same before and after a migration. These expressions have a schema:
//
//	(?!public\.).*\.email   matches users.email, but also that column in any other schema
//	audit\..*               matches audit.id, but also all tables of a schema audit
//	shop.orders.note        matches shop_orders.note only because a dot matches any character
func lacksSchema(e *javaregex.Expression, short string) bool {
	if matches, _ := e.Match(short); !matches {
		return false
	}
	const anyName = "\x00"
	table, column, _ := strings.Cut(short, ".")
	full := []string{anyName + "." + short, table + "." + anyName + "." + column}
	for at, c := range table {
		if c == '_' {
			full = append(full, table[:at]+"."+short[at+1:])
		}
	}
	return !Patterns{e}.matchesAny(full...)
}
