package jdbc

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

func (s *mysqlWriter) printed(t *target, column string) string {
	if c := t.columns[column]; c.holdsBytes() || c.isVector() {
		return "CONCAT(CHAR(92, 120 USING ascii), LOWER(HEX(" + s.quote(column) + ")))"
	}
	return "CONVERT(" + s.quote(column) + " USING utf8mb4)"
}

// equality compares the bytes of texts, because a collation may ignore case and trailing spaces.
func (s *mysqlWriter) equality(t *target, column, term string) string {
	switch c := t.columns[column]; {
	case c.declared == "json":
		term = "CAST(" + term + " AS JSON)"
	case c.isVector():
		return "HEX(" + s.quote(column) + ") <=> HEX(" + term + ")"
	case !c.time && !c.holdsBytes() && !slices.Contains(mysqlNumbers, c.declared):
		return "CAST(" + s.printed(t, column) + " AS BINARY) <=> CAST(" + term + " AS BINARY)"
	}
	return s.quote(column) + " <=> " + term
}

// beyond has a term for each column, because the server does not use its index for a row constructor comparison.
func (s *mysqlWriter) beyond(names, terms []string) string {
	condition := names[0] + " > " + terms[0]
	if len(names) > 1 {
		condition += " OR " + names[0] + " = " + terms[0] + " AND (" + s.beyond(names[1:], terms[1:]) + ")"
	}
	return condition
}

func (s *mysqlWriter) number(_ *statement, n int) string { return strconv.Itoa(n) }

func (s *mysqlWriter) selectAll(ctx context.Context, all []*statement) (rows [][]string, _ error) {
	const maxQueries, maxBytes = 50, 256 << 10 // the server opens the table once for each part of a union
	for len(all) > 0 {
		var parts []string
		for size := 0; len(all) > 0 && len(parts) < maxQueries && size < maxBytes; all = all[1:] {
			parts = append(parts, all[0].sql())
			size += len(parts[len(parts)-1])
		}
		found, err := s.conn.All(ctx, strings.Join(parts, " UNION ALL "))
		if err != nil {
			return nil, err
		}
		rows = append(rows, found...)
	}
	return rows, nil
}

func (s *mysqlWriter) digest(text string) string { return "CRC32(" + text + ")" }
