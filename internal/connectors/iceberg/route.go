package iceberg

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// router selects the tables of a record.
type router struct {
	tables   []string                // nil: the field has the name
	field    []string                // its path; nil: each table gets every record
	patterns []*javaregex.Expression // of the tables
	selected []string                // the buffer of route
}

func newRouter(c connect.Config) (*router, error) {
	r := &router{tables: Tables.Get(c)}
	if field := routeField.Get(c); field != "" {
		r.field = strings.Split(field, ".")
	}
	switch {
	case dynamic.Get(c) && r.tables != nil:
		return nil, errors.New("iceberg.tables and iceberg.tables.dynamic-enabled=true exclude each other")
	case dynamic.Get(c) && r.field == nil:
		return nil, errors.New("iceberg.tables.dynamic-enabled=true needs iceberg.tables.route-field")
	case !dynamic.Get(c) && r.tables == nil:
		return nil, errors.New("the sink needs iceberg.tables, or iceberg.tables.dynamic-enabled=true")
	}
	for i, name := range r.tables {
		key, text := "iceberg.table."+name+".route-regex", ofTable(c, name, "route-regex", "")
		switch {
		case name == "" || slices.Contains(r.tables[:i], name):
			return nil, errors.New("iceberg.tables has an empty name, or a name twice")
		case r.field == nil && text != "":
			return nil, fmt.Errorf("%s has no effect without iceberg.tables.route-field", key)
		case r.field == nil:
			continue
		case text == "":
			return nil, fmt.Errorf("with iceberg.tables.route-field, the table %s gets no record unless %s is set", name, key)
		}
		pattern, err := expression.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		r.patterns = append(r.patterns, pattern)
	}
	return r, nil
}

// tableName keeps a record from naming a path, since the name of a table without a catalog is its directory.
var tableName = regexp.MustCompile(`^[\w-]{1,128}(\.[\w-]{1,128}){0,7}$`)

// route returns the names of tables, which are valid until the next call. An error is that of the record.
func (r *router) route(value connect.Value) ([]string, error) {
	if r.field == nil {
		return r.tables, nil
	}
	for _, name := range r.field {
		value, _ = value.Field(name)
	}
	if value.IsNull() {
		return nil, nil
	}
	text := value.Text()
	if r.tables == nil {
		text = strings.ToLower(text)
		if (len(r.selected) == 0 || r.selected[0] != text) && !tableName.MatchString(text) {
			return nil, errors.New("the route field has no name of a table, which consists of letters, digits, _ and -, with dots between its parts")
		}
		r.selected = append(r.selected[:0], text)
		return r.selected, nil
	}
	r.selected = r.selected[:0]
	for i, pattern := range r.patterns {
		matches, err := pattern.Match(text)
		if err != nil {
			return nil, fmt.Errorf("the route-regex of the table %s: %w", r.tables[i], err)
		}
		if matches {
			r.selected = append(r.selected, r.tables[i])
		}
	}
	return r.selected, nil
}
