package jdbc

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
)

// maxName is the number of bytes that PostgreSQL keeps of a name.
const maxName = 63

// quoted returns a name for SQL. Its parts are the schema and the table, or a column.
func quoted(parts ...string) string { return pgx.Identifier(parts).Sanitize() }

// folded returns what PostgreSQL makes of a name without quotes. The connectors fold names themselves and always quote them, so that a name in a
// record is never read as SQL.
func folded(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// truncated shortens a name as PostgreSQL does: between characters.
func truncated(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	for limit > 0 && !utf8.RuneStart(name[limit]) {
		limit--
	}
	return name[:limit]
}

// shortened returns the name that the sink creates for a table or column. Long names that differ only at the end stay different.
// Users' tables have these names: the result must never change.
func shortened(name string) string {
	if len(name) <= maxName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s_%x", truncated(name, maxName-9), sum[:4])
}

// spellings returns the names that an existing table or column may have, the preferred first.
func spellings(name string, fold bool) []string {
	all := []string{shortened(name)}
	if len(name) > maxName {
		all = append(all, truncated(name, maxName))
	}
	if fold && folded(name) != name {
		all = append(all, spellings(folded(name), false)...)
	}
	return all
}

// relation names a table or view.
type relation struct{ Schema, Name string }

func (r relation) String() string { return r.Schema + "." + r.Name }

func (r relation) quoted() string { return quoted(r.Schema, r.Name) }

// formatRelations writes the tables of a task as lines of "schema"."table". Task configurations are stored, so the format must stay.
func formatRelations(all []relation) string {
	lines := make([]string, len(all))
	for i, r := range all {
		lines[i] = r.quoted()
	}
	return strings.Join(lines, "\n")
}

var relationLine = regexp.MustCompile(`^"((?:[^"]|"")+)"\."((?:[^"]|"")+)"(?:\n|$)`)

func parseRelations(text string) (all []relation, err error) {
	for text != "" {
		m := relationLine.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf(`%s: expected "schema"."table" at %.100q`, taskTables, text)
		}
		all = append(all, relation{strings.ReplaceAll(m[1], `""`, `"`), strings.ReplaceAll(m[2], `""`, `"`)})
		text = text[len(m[0]):]
	}
	return all, nil
}
