package jdbc

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// taskTables is the key with the tables of a task; see formatRelations.
const taskTables = "task.tables"

// hasType reports whether a value of table.types allows a type. TABLE includes partitioned tables.
func hasType(allowed []string, kind string) bool {
	return slices.ContainsFunc(allowed, func(name string) bool {
		return strings.EqualFold(name, kind) || strings.EqualFold("PARTITIONED "+name, kind)
	})
}

// catalogEntry is a table or view of the database.
type catalogEntry struct {
	relation
	kind    string // as in table.types
	oid     uint32
	parents []uint32 // the tables that show its rows with all their columns
	visible bool     // it matches schema.pattern and catalog.pattern
}

// findTables lists the tables that a configuration selects.
func findTables(ctx context.Context, c connect.Config) ([]relation, error) {
	d, err := parseAddress(address.Get(c))
	if err != nil {
		return nil, err
	}
	catalog, err := d.catalog(ctx, c)
	if err != nil {
		return nil, err
	}
	return selectTables(c, d.database(), catalog)
}

// selectTables applies the settings to the catalog. It leaves out a partition whose rows come with a selected parent, unless table.whitelist names it.
func selectTables(c connect.Config, database string, catalog []catalogEntry) (out []relation, err error) {
	include, err := compilePatterns(includeList.Get(c))
	if err != nil {
		return nil, err
	}
	exclude, err := compilePatterns(excludeList.Get(c))
	if err != nil {
		return nil, err
	}
	white, black, types, fold := whitelist.Get(c), blacklist.Get(c), sourceTypes.Get(c), quoting.Get(c) == "never"
	named := func(list []string, r relation) bool {
		names := []string{r.Name, r.String(), database + "." + r.String()}
		return slices.ContainsFunc(list, func(name string) bool {
			return slices.Contains(names, name) || fold && slices.Contains(names, folded(name))
		})
	}
	selected, parents := map[uint32]bool{}, map[uint32][]uint32{}
	for _, e := range catalog {
		parents[e.oid] = e.parents
		if !e.visible || !hasType(types, e.kind) || len(white) > 0 && !named(white, e.relation) || named(black, e.relation) {
			continue
		}
		if e.Name == progressTable && len(white) == 0 {
			continue
		}
		included, err := include.matching(database, e.relation)
		if err != nil {
			return nil, err
		}
		excluded, err := exclude.matching(database, e.relation)
		if err != nil {
			return nil, err
		}
		selected[e.oid] = (len(include) == 0 || len(included) > 0) && len(excluded) == 0
	}
	var covered func(oid uint32) bool
	covered = func(oid uint32) bool {
		return slices.ContainsFunc(parents[oid], func(parent uint32) bool { return selected[parent] || covered(parent) })
	}
	for _, e := range catalog {
		if selected[e.oid] && (len(white) > 0 || !covered(e.oid)) {
			out = append(out, e.relation)
		}
	}
	return out, nil
}

// plan shares the tables among the tasks. Without tables there is one task, which reports that.
func plan(ctx context.Context, c connect.Config, maxTasks int) ([]connect.Config, error) {
	if queryOf(c) != "" {
		return []connect.Config{c}, nil
	}
	tables, err := findTables(ctx, c)
	if err != nil {
		return nil, err
	}
	parts := make([][]relation, max(1, min(maxTasks, len(tables))))
	for i, t := range tables {
		parts[i%len(parts)] = append(parts[i%len(parts)], t)
	}
	out := make([]connect.Config, len(parts))
	for i, part := range parts {
		out[i] = c.With(taskTables, formatRelations(part))
	}
	return out, nil
}

// watch asks for another plan when tables are created or dropped.
func watch(ctx context.Context, c connect.Config, replan func()) error {
	if queryOf(c) != "" {
		return nil
	}
	before, err := findTables(ctx, c)
	known := err == nil
	for retry.Sleep(ctx, tableInterval.Get(c)) == nil {
		now, err := findTables(ctx, c)
		if errors.Is(err, javaregex.ErrUndecided) {
			return err
		}
		if err != nil {
			continue // the tasks report a database that is down
		}
		if !known || !slices.Equal(before, now) {
			replan()
		}
		before, known = now, true
	}
	return nil
}
