package mysql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// lists are the include and exclude lists that select the captured tables. A position stores them, so that the task detects their change.
type lists struct {
	Databases    string `json:"databases,omitempty"`
	NotDatabases string `json:"not_databases,omitempty"`
	Tables       string `json:"tables,omitempty"`
	NotTables    string `json:"not_tables,omitempty"`
	Signals      string `json:"signals,omitempty"`
}

func listsOf(c connect.Config) lists {
	return lists{envelope.List(c, "database.include.list"), envelope.List(c, "database.exclude.list"),
		envelope.List(c, "table.include.list"), envelope.List(c, "table.exclude.list"), capture.SignalTable.Get(c)}
}

// capture reports whether the lists let a table pass. An expression that is too costly to decide lets it pass.
func (l lists) capture(r relation) bool {
	inDatabase, errDatabase := passing([]relation{r}, func(r relation) string { return r.Database }, l.Databases, l.NotDatabases)
	found, errTable := passing(inDatabase, relation.String, l.Tables, l.NotTables)
	return len(found) > 0 || errDatabase != nil || errTable != nil
}

// passing returns the tables whose name two lists of regular expressions let pass. An empty list lets all pass.
func passing(tables []relation, name func(relation) string, include, exclude string) (found []relation, err error) {
	wanted, errWanted := envelope.ParsePatterns(include)
	unwanted, errUnwanted := envelope.ParsePatterns(exclude)
	err = cmp.Or(errWanted, errUnwanted)
	for _, r := range tables {
		in, errIn := wanted.Match(name(r))
		out, errOut := unwanted.Match(name(r))
		err = cmp.Or(err, errIn, errOut)
		if (in || len(wanted) == 0) && !out {
			found = append(found, r)
		}
	}
	return found, err
}

var withoutQuotes = strings.NewReplacer(`"`, "", "`", "")

// matching returns the tables that a list of a signal names.
func matching(tables []relation, expressions string) ([]relation, error) {
	expressions = withoutQuotes.Replace(expressions)
	if strings.Trim(expressions, ", ") == "" {
		return nil, nil
	}
	return passing(tables, relation.String, expressions, "")
}

// jobsFor returns a job for each of the tables that the settings allow to snapshot without a signal.
func jobsFor(c connect.Config, tables []relation) (jobs []job, err error) {
	expressions, _ := c.Lookup(capture.SnapshotTables.Info().Name)
	tables, err = passing(tables, relation.String, withoutQuotes.Replace(expressions), "")
	for _, r := range tables {
		jobs = append(jobs, job{Table: r})
	}
	return jobs, err
}

// withoutJobs returns the tables that none of the jobs copies.
func withoutJobs(tables []relation, jobs []job) []relation {
	copied := map[relation]bool{}
	for _, j := range jobs {
		copied[j.Table] = true
	}
	return slices.DeleteFunc(slices.Clone(tables), func(r relation) bool { return copied[r] })
}
