package view

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// The plans of a view.
const (
	PlanStored   = "stored"   // it follows its sources, and keeps its state in a topic
	PlanResident = "resident" // it follows its sources, and reads them whole at each start
	PlanRerun    = "rerun"    // each refresh runs the query again
)

// Choice says how a view computes its rows, and why.
type Choice struct {
	Plan   string `json:"plan,omitempty"`
	Reason string `json:"reason,omitempty"`
	Grows  string `json:"memoryGrowsWith,omitempty"`
	Window string `json:"windowColumn,omitempty"` // the column that has the window of a row, or ""

	Appends     bool `json:"-"` // the query only inserts rows
	NeedsStored bool `json:"-"` // the query declares a lateness
}

// Explain returns the best plan that a query allows, which a view gets if its manifest says `stored: true` where that plan is stored.
func Explain(ctx context.Context, cfg query.Config, statement string) (Choice, error) {
	cfg.Strict = true
	q, err := query.Prepare(ctx, cfg, statement)
	if err != nil {
		return Choice{}, err
	}
	class, err := incremental.Classify(q.Plan(), incremental.Output{})
	return (&View{Spec: Spec{Stored: true}}).choiceOf(class, q.Columns()), err
}

func (v *View) choiceOf(class incremental.Class, columns []string) Choice {
	c := Choice{Plan: class.Kind.String(), Reason: class.Reason, Grows: strings.Join(class.Growth, "; "), Appends: class.Appends,
		NeedsStored: class.MustStore}
	if class.Window >= 0 && class.Window < len(columns) {
		c.Window = columns[class.Window]
	}
	if class.Kind == incremental.Stored && !v.Stored {
		c.Plan, c.Reason = PlanResident, "The manifest does not say `stored: true`, so the view reads its whole input at each start."
	}
	return c
}

func (v *View) output() incremental.Output {
	if v.Append {
		return incremental.Output{Append: true}
	}
	return incremental.Output{Key: v.Key}
}

// checkClass refuses a query that cannot have the plan which the manifest declares.
func (v *View) checkClass(class incremental.Class) error {
	switch {
	case class.MustStore && !v.Stored:
		return errors.New("only a stored view can close windows; add `stored: true` to its manifest, or remove the lateness from its query")
	case v.Stored && class.Kind != incremental.Stored:
		return fmt.Errorf("the view cannot be stored, so remove `stored: true` from its manifest, or change its query. %s", class.Reason)
	case v.Shards > 1 && class.Unsharded != "":
		return fmt.Errorf("the view cannot have shards: %s", class.Unsharded)
	}
	return nil
}

// checkPlan is checkClass without a cluster. It passes a query that it cannot plan without the schemas of its topics.
func (v *View) checkPlan() error {
	s, err := syntax.Parse(v.Query)
	if err != nil {
		return err
	}
	p, err := plan.ResolveStrict(s, nil, time.Now())
	if err != nil {
		return nil
	}
	class, err := incremental.Classify(p, v.output())
	if err != nil {
		return err
	}
	return v.checkClass(class)
}

// prepared is the query of a view with the types that its sources have now.
type prepared struct {
	query *query.Query
	class incremental.Class
	types *inference
}

// prepare adds the types that it infers to those that are known. The context must last for as long as the query runs.
func (v *View) prepare(ctx context.Context, cfg query.Config, types *inference) (_ *prepared, err error) {
	p := &prepared{types: types}
	cfg.Strict, cfg.Inferred, cfg.ByValue = true, types.Topics, types.ByValue
	cfg.Final = v.Stored // another type would need a new state, which cannot be built once input has expired
	if p.query, err = query.Prepare(ctx, cfg, v.Query); err != nil {
		return nil, err
	}
	p.class, err = incremental.Classify(p.query.Plan(), v.output())
	return p, err
}

// signature is equal for two plans of one statement if each expression has the same type in both.
func (p *prepared) signature() string {
	var all []string
	for e, b := range p.query.Bindings() {
		all = append(all, fmt.Sprint(e.At, e.End, b.Type))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ",")
}

// lanes returns the number of goroutines that decode records for each of so many shards of a task, beside the one that runs the operators.
func lanes(shards int) int {
	const maxLanes = 4 // more would wait for the operators
	if n := min(runtime.GOMAXPROCS(0)/shards, maxLanes); n > 1 {
		return n
	}
	return 0
}
