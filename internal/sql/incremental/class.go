package incremental

import (
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Kind is the way in which a view keeps its result current.
type Kind int

// The kinds, from the least to the most capable.
const (
	Rerun    Kind = iota // the query runs again for each result
	Resident             // operators follow the input, and read all of it again after a restart
	Stored               // operators follow the input, and store what they keep of streams
)

func (k Kind) String() string { return [...]string{"rerun", "resident", "stored"}[k] }

// Output says how the result is written.
type Output struct {
	Append bool
	Key    []string // the columns that identify a row; they are not checked with Append
}

// Class is what the operators can do for a statement.
type Class struct {
	Kind   Kind     // the best that is possible; a plan that can be stored can also be resident, unless MustStore is set
	Reason string   // a sentence that says why
	Growth []string // what the memory grows with, as a phrase for each operator

	MustStore bool // the statement declares a lateness, or the output is appended
	Appends   bool // the result only gains rows; after loading, a stored plan does not repeat them
	Compares  bool // the result also depends on a table or on the clock, so it may have changed while the state was stored

	Unsharded string // why the records of the stream cannot be divided among engines by their key, or ""
	ByKey     bool   // such a division is only right if all records with one key go to the same engine

	// Operators has the canonical text of each operator that stores state. An engine can load the state of another with equal texts,
	// unless a window has closed.
	Operators []string
	Window    int // the column of the result that has the window of a row, or -1
	Inputs    []Input
}

// Input is a topic that the engine needs in one role.
type Input struct {
	Topic    string
	Role     Role
	Lateness bool
	SinceMs  int64 // no record with an earlier timestamp can matter; 0 for no such bound
}

// Role is how a statement reads a topic.
type Role int

// The roles. A stored engine continues a stream after the last record that its state has, and needs the others from their start.
const (
	Stream   Role = iota
	Table         // table() and captured()
	Versions      // the table of an as-of join
)

// Classify returns the class of a plan. The error says why the statement can have no view with this output.
func Classify(p *plan.Plan, out Output) (Class, error) {
	continuous, err := p.Continuous()
	if err != nil {
		return Class{}, err
	}
	g, err := build(continuous, out, newCore(nil))
	if err != nil {
		return Class{}, err
	}
	return g.class, nil
}

// survey looks at a select and all within it.
func survey(p *plan.Plan) (obstacle string, hasLateness bool) {
	if p.Lineage != nil { // a subquery has none
		obstacle = p.Lineage.Obstacle
	}
	var inner []*plan.Plan
	for _, s := range p.Sources {
		inner, hasLateness = append(inner, s.Selects()...), hasLateness || s.Lateness != nil
	}
	for _, s := range p.Subqueries {
		inner = append(inner, s.Plan)
	}
	for _, p := range inner {
		why, has := survey(p)
		if hasLateness = hasLateness || has; obstacle == "" {
			obstacle = why
		}
	}
	return obstacle, hasLateness
}

// rerun returns the class of a statement that has an obstacle.
func rerun(obstacle string, hasLateness bool, out Output) (Class, error) {
	switch {
	case out.Append:
		return Class{}, fmt.Errorf("the output cannot be appended, because the query must be run again for each result: %s", obstacle)
	case hasLateness:
		return Class{}, fmt.Errorf("lateness would free nothing, because the query must be run again for each result: %s", obstacle)
	}
	return Class{Kind: Rerun, Reason: fmt.Sprintf("The query is run again for each result, because %s.", obstacle), Window: -1,
		Unsharded: "the query is run again for each result"}, nil
}

// classify completes the class of a graph, whose last rows are those of a flow.
func (g *graph) classify(result flow, hasLateness bool, out Output) error {
	c := &g.class
	c.Appends, c.MustStore, c.Window = result.onlyInserts, hasLateness || out.Append, -1
	switch {
	case out.Append && !result.onlyInserts:
		return errors.New("the output cannot be appended, because a row of the query can change or disappear, as that of a group, " +
			"a table or a top-N does; give the view a key instead, or join a table with for system_time as of")
	case !result.isFromStream:
		g.notStored("it reads no stream, and its tables are read again at each start")
	case result.isStream && !result.onlyInserts:
		g.notStored("its result mixes the rows of a stream with rows that can change")
	case result.isStream && !out.Append && len(g.stored) == 0:
		g.notStored("the rows of a stream go straight into its result; appended output can be stored")
	}
	closes := g.settleWindows()
	for i, column := range result.columns {
		if c.Window < 0 && column.window != nil && column.window.isChosen() {
			c.Window = i
		}
	}
	for _, describe := range g.growth {
		c.Growth = append(c.Growth, describe())
	}
	c.Kind, c.Reason = Stored, "The view can be stored, because it needs each record of its streams only once."
	if g.whyNotStored != "" {
		c.Kind, c.Reason = Resident, fmt.Sprintf("The view needs its whole input at each start, because %s.", g.whyNotStored)
		c.Operators, c.Compares = nil, false
		g.notSharded("it cannot be stored")
	}
	switch {
	case out.Append && c.Kind != Stored:
		return fmt.Errorf("the output cannot be appended, because the view cannot be stored: %s", g.whyNotStored)
	case hasLateness && c.Kind != Stored:
		return fmt.Errorf("lateness needs a view that can be stored, and this one cannot, because %s", g.whyNotStored)
	case hasLateness && !closes:
		return fmt.Errorf("lateness would free nothing, because %s", g.whyNothingCloses())
	}
	return nil
}
