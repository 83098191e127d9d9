package connectors

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// selecting matches the keys with which a JDBC source selects its tables.
var selecting = regexp.MustCompile(`^(table\.(whitelist|blacklist|include\.list|exclude\.list|types)|(schema|catalog)\.pattern|query)$`)

// tables returns those that the tasks of a JDBC source read, as SCHEMA.TABLE. A stopped connector has none.
func (p *placed) tables(ctx context.Context) (all []string, err error) {
	var tasks []struct{ Config map[string]string }
	if err := p.call(ctx, "GET", "/tasks", nil, &tasks); err != nil {
		return nil, err
	}
	key, separator := "task.tables", "\n"
	if p.on.java() {
		key, separator = "tables", ","
	}
	for _, task := range tasks {
		for name := range strings.SplitSeq(strings.ReplaceAll(task.Config[key], `"`, ""), separator) {
			if parts := strings.Split(name, "."); len(parts) > 1 {
				all = append(all, strings.Join(parts[len(parts)-2:], "."))
			}
		}
	}
	slices.Sort(all)
	return all, nil
}

// tablesToKeep returns those of a JDBC source that moves between Java and Millrace, which select tables by different rules.
func (m Move) tablesToKeep(ctx context.Context, origin *placed) ([]string, error) {
	if m.From.java() == m.To.java() || shortClass(origin.class()) != "JdbcSource" {
		return nil, nil
	}
	return origin.tables(ctx)
}

// keepsTables returns an error if the running target leaves out one of the origin's tables. No worker shows them before it starts tasks.
func (m Move) keepsTables(ctx context.Context, target *placed, before []string) error {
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
	if len(left) == 0 {
		return nil
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(m.Changes)), selecting.MatchString) {
		m.Report(fmt.Sprintf("Warning: it no longer reads %s.", strings.Join(left, ", ")))
		return nil
	}
	return fmt.Errorf("%s has moved to %s, and does not read %s there. Java's source reads the partitions of a table, and Millrace's "+
		"their parent. The offsets are kept: change its tables there, or move it back. See docs/connect/java.md",
		m.Name, m.To, strings.Join(left, ", "))
}

// without returns the names that the sorted others lack.
func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, found := slices.BinarySearch(others, name); return found })
}
