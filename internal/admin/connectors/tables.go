package connectors

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// selecting matches the keys with which a JDBC source selects tables without naming them.
var selecting = regexp.MustCompile(`^(table\.(include\.list|exclude\.list|types)|(schema|catalog)\.pattern|query)$`)

const (
	partitioned  = "PARTITIONED TABLE"
	tablesDiffer = "Java's source reads the partitions of a table, and Millrace's their parent; see docs/connect/java.md"
)

type task struct{ Config map[string]string }

// tablesOf returns the tables of a JDBC source's tasks on this worker.
func (w *Worker) tablesOf(tasks []task) []string {
	key, separator := "task.tables", "\n"
	if w.java() {
		key, separator = "tables", ","
	}
	var names []string
	for _, t := range tasks {
		names = append(names, strings.Split(t.Config[key], separator)...)
	}
	return tableSet(names)
}

var unquote = strings.NewReplacer(`"`, "", "`", "")

// tableSet returns each table once, as SCHEMA.TABLE, sorted.
func tableSet(names []string) (all []string) {
	for _, name := range names {
		if parts := strings.Split(unquote.Replace(name), "."); len(parts) > 1 {
			all = append(all, strings.Join(parts[len(parts)-2:], "."))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// tables returns those that the tasks read. A stopped connector has none.
func (p *deployment) tables(ctx context.Context) ([]string, error) {
	var tasks []task
	err := p.call(ctx, "GET", "/tasks", nil, &tasks)
	return p.on.tablesOf(tasks), err
}

// plan returns the keys that a Millrace worker would add to a configuration for each task.
func (w *Worker) plan(ctx context.Context, config map[string]string) (tasks []task, err error) {
	_, err = w.call(ctx, "PUT", "/connector-plugins/"+url.PathEscape(config["connector.class"])+"/config/plan", config, &tasks)
	return tasks, err
}

// plannedTables returns those that a Millrace worker would read with a configuration.
func (w *Worker) plannedTables(ctx context.Context, config map[string]string) ([]string, error) {
	tasks, err := w.plan(ctx, config)
	return w.tablesOf(tasks), err
}

// ownTables is like tables, but also works for a source without tasks. On a Java worker, it then finds only the tables that have an offset.
func (p *deployment) ownTables(ctx context.Context) ([]string, error) {
	names, err := p.tables(ctx)
	if err != nil || len(names) > 0 {
		return names, err
	}
	if !p.on.java() {
		if names, err := p.on.plannedTables(ctx, p.Config); err == nil { // a source must be able to leave a worker where it fails
			return names, nil
		}
	}
	stored, err := p.offsets(ctx)
	for _, e := range stored {
		names = append(names, e.partition().text("table"))
	}
	return tableSet(names), err
}

// targetTables returns the tables that the target is going to read. Java's worker cannot say, so the origin lists the partitioned
// tables, which Java's source skips unless table.types names them.
func (m Move) targetTables(ctx context.Context, origin *deployment, before []string) ([]string, error) {
	config := m.config(origin)
	if !m.To.java() {
		return m.To.plannedTables(ctx, config)
	}
	if strings.Contains(strings.ToUpper(config["table.types"]), partitioned) {
		return before, nil
	}
	config = maps.Clone(origin.Config)
	config["table.types"] = partitioned
	parents, err := m.From.plannedTables(ctx, config)
	return without(before, parents), err
}

// checkTables compares the tables of a JDBC source that moves between Java and Millrace, which select them by different rules.
func (m Move) checkTables(ctx context.Context, origin, target *deployment, v *Assessment) error {
	if m.From.java() == m.To.java() || shortClass(origin.class()) != "JdbcSource" || origin.Config["query"]+origin.Config["query.masked"] != "" {
		return nil
	}
	before, err := origin.ownTables(ctx)
	if err != nil {
		return err
	}
	if v.tables, err = m.targetTables(ctx, origin, before); err != nil {
		if m.To.java() || missing(err) { // an earlier release lacks the route
			v.tables, v.Warnings = before, append(v.Warnings, fmt.Sprintf("Its tables are compared only after the start: %v.", err))
		} else {
			v.Obstacles = append(v.Obstacles, fmt.Sprintf("Its tables cannot be listed: %v.", err))
		}
		return nil
	}
	if added := without(v.tables, before); len(added) > 0 {
		v.Warnings = append(v.Warnings, fmt.Sprintf("On %s it also reads %s.", m.To, strings.Join(added, ", ")))
	}
	// An interrupted move has passed this check with the tasks' tables. The offsets may also name tables that were dropped.
	continues := m.From.java() && origin.stopped() && target.Config != nil
	left := without(before, v.tables)
	if lost := m.stillSelected(left); len(lost) > 0 && !continues {
		v.Obstacles = append(v.Obstacles, fmt.Sprintf("It would not read %s on %s. Select its tables with KEY=VALUE. %s.",
			strings.Join(lost, ", "), m.To, tablesDiffer))
	} else if len(left) > 0 {
		v.Warnings = append(v.Warnings, fmt.Sprintf("On %s it no longer reads %s.", m.To, strings.Join(left, ", ")))
	}
	return nil
}

// stillSelected returns the tables that the changes are not meant to leave out.
func (m Move) stillSelected(tables []string) []string {
	if slices.ContainsFunc(slices.Collect(maps.Keys(m.Changes)), selecting.MatchString) {
		return nil
	}
	white, black := m.Changes["table.whitelist"], m.Changes["table.blacklist"]
	return slices.DeleteFunc(slices.Clone(tables), func(table string) bool {
		return listed(black, table) || white != "" && !listed(white, table)
	})
}

// listed reports whether a list of [[DATABASE.]SCHEMA.]TABLE has a SCHEMA.TABLE.
func listed(list, table string) bool {
	return slices.ContainsFunc(strings.Split(unquote.Replace(list), ","), func(name string) bool {
		name = "." + strings.TrimSpace(name)
		return strings.HasSuffix(table, name) || strings.HasSuffix(name, "."+table)
	})
}

// keepsTables returns an error if the running target leaves out one of the tables that checkTables has expected.
func (m Move) keepsTables(ctx context.Context, target *deployment, before []string) error {
	if len(before) == 0 || target.failed() {
		return nil
	}
	var left, added []string
	began := time.Now()
	err := target.await(ctx, "listed its tables", func() (bool, error) {
		now, err := target.tables(ctx)
		left, added = without(before, now), without(now, before)
		return len(now) > 0 || time.Since(began) > planning, err // Java's source may start a task before it has the tables
	})
	if err != nil {
		return err
	}
	if len(added) > 0 {
		m.Report(fmt.Sprintf("Warning: it now also reads %s.", strings.Join(added, ", ")))
	}
	if lost := m.stillSelected(left); len(lost) > 0 {
		return fmt.Errorf("%s has moved to %s, and does not read %s there. The offsets are kept: change its tables there, "+
			"or move it back. %s", m.Name, m.To, strings.Join(lost, ", "), tablesDiffer)
	}
	if len(left) > 0 {
		m.Report(fmt.Sprintf("Warning: it no longer reads %s.", strings.Join(left, ", ")))
	}
	return nil
}

// without returns the names that the sorted others lack.
func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, found := slices.BinarySearch(others, name); return found })
}
