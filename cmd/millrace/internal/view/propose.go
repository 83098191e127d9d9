package view

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// propose fills in what the flags leave open: whether the view is stored, its interval, and the types of its columns.
func (c *creator) propose(cmd *cobra.Command) error {
	cfg, cl, err := openQuery(cmd, &c.Connection, &c.registry, c.memory)
	if err != nil {
		return err
	}
	defer cl.Close()
	choice, err := view.Explain(cmd.Context(), cfg, c.spec.Query)
	if err != nil {
		return aboutMissing(cmd, cl, err)
	}
	if err := c.proposePlan(cmd, choice); err != nil {
		return err
	}
	return c.proposeTypes(cmd, cfg, choice.Plan != view.PlanRerun)
}

func (c *creator) proposePlan(cmd *cobra.Command, choice view.Choice) error {
	canStore, declines := choice.Plan == view.PlanStored, cmd.Flags().Changed("stored") && !c.spec.Stored
	switch {
	case c.spec.Append && !choice.Appends:
		return command.Usagef("--append needs a query that never changes or deletes a row; leave it out, and name the columns of a row with --key")
	case c.storedFlag() != "" && !canStore:
		return command.Usagef("%s needs a query that can be stored, but its plan is %s. %s", c.storedFlag(), choice.Plan, choice.Reason)
	case choice.NeedsStored && declines:
		return command.Usagef("a query with a lateness needs a stored view, but --stored is false")
	}
	c.spec.Stored = canStore && !declines
	if choice.Plan == view.PlanRerun {
		c.spec.Every = cmp.Or(c.spec.Every, view.DefaultEvery)
		cmd.PrintErrf("The view will run its whole query again every %v. %s\n", c.spec.Every, choice.Reason)
	} else {
		c.spec.Every = cmp.Or(c.spec.Every, view.IncrementalEvery)
	}
	return nil
}

// sampleTime bounds the run that proposes the types of an incremental view, whose input may be far larger than a query can hold.
const sampleTime = 10 * time.Second

// proposeTypes runs the query, and fills in the types that are not declared. An incremental view needs that run only for a type that depends
// on values, and accepts a part of the answer: what else is wrong with its input, the view reports itself, with the remedy.
func (c *creator) proposeTypes(cmd *cobra.Command, cfg query.Config, incremental bool) error {
	if incremental {
		cfg.Budget.Time = sampleTime
	}
	q, err := query.Prepare(cmd.Context(), cfg, c.spec.Query)
	if err != nil {
		return err
	}
	if err := c.declareColumns(q.Columns()); err != nil {
		return err
	}
	proposals, needsValues := make([]view.Proposal, len(c.spec.Columns)), !incremental
	for i, t := range q.Types() {
		proposals[i].Of = t.ID
		needsValues = needsValues || c.spec.Columns[i].Type == "" && proposals[i].Type() == ""
	}
	var partial error // why not all rows were seen
	if needsValues {
		if partial = observeRows(cmd, q, proposals); partial != nil && (!incremental || cmd.Context().Err() != nil) {
			return partial
		}
	}
	for i, column := range c.spec.Columns {
		c.spec.Columns[i].Type = cmp.Or(column.Type, proposals[i].Type())
		if c.spec.Columns[i].Type == "" {
			return errors.Join(partial,
				fmt.Errorf("no row has a value for the column %s, so its type is unknown; declare it with --column %[1]s=TYPE", column.Name))
		}
	}
	if partial != nil {
		cmd.PrintErrln("The types are proposed from a part of the input, so check them.")
	}
	return nil
}

// observeRows shows the rows of a query to the proposals. It returns an error unless those were all.
func observeRows(cmd *cobra.Command, q *query.Query, proposals []view.Proposal) error {
	a, err := q.Stream(cmd.Context(), func(row query.Row) error {
		for i := range proposals {
			proposals[i].Observe(row[i])
		}
		return nil
	}, nil)
	if err == nil && len(a.Incomplete) > 0 {
		return errors.New("the answer of the query is incomplete. " + strings.Join(a.Incomplete, " "))
	}
	return err
}
