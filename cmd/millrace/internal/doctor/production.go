package doctor

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/checklist"
	"github.com/millrace-io/millrace/internal/admin/health"
)

// exitIncomplete is the exit code of a checklist without failures, for which some evidence was missing.
const exitIncomplete = 3

// productionFlags are the flags of `doctor --production`.
type productionFlags struct {
	on   bool
	skip []string
}

func (p *productionFlags) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.on, "production", false, "evaluate the production checklist")
	cmd.Flags().StringSliceVar(&p.skip, "skip", nil, "with --production: the `ITEMS` to leave out, because you accept their risk")
	cmd.RegisterFlagCompletionFunc("skip", cobra.FixedCompletions(checklist.IDs(), cobra.ShellCompDirectiveNoFileComp))
	command.Exclusive(cmd, "production", "host")
	command.Exclusive(cmd, "production", "bundle")
}

// check refuses what would have no effect.
func (p *productionFlags) check() error {
	if !p.on && len(p.skip) > 0 {
		return command.Usagef("--skip needs --production")
	}
	for _, id := range p.skip {
		if !slices.Contains(checklist.IDs(), id) {
			return command.Usagef("--skip has %q, which is not an item; the items are %s", id, strings.Join(checklist.IDs(), ", "))
		}
	}
	return nil
}

func (p *productionFlags) run(cmd *cobra.Command, c *command.Connection, out command.OutputFlag) error {
	var settings dial.Properties
	cl, err := c.Open(cmd, func(own dial.Properties) ([]kgo.Opt, error) {
		settings = own
		return nil, nil
	})
	if err != nil {
		return err
	}
	defer cl.Close()
	report, err := health.Check(cmd.Context(), cl.Client)
	if err != nil {
		return err
	}
	all := checklist.Evaluate(cmd.Context(), cl.Client, report, settings)
	results := slices.DeleteFunc(all, func(r checklist.Result) bool { return slices.Contains(p.skip, r.ID) })
	for i := range results {
		results[i].Fix = cluster.Remedy(results[i].Fix, c)
	}
	if err := p.print(cmd.OutOrStdout(), results, out); err != nil {
		return err
	}
	switch {
	case slices.ContainsFunc(results, func(r checklist.Result) bool { return r.Status == checklist.Failed }):
		return command.ExitCode(1)
	case slices.ContainsFunc(results, isIncomplete):
		return command.ExitCode(exitIncomplete)
	}
	return nil
}

func isIncomplete(r checklist.Result) bool { return r.Incomplete }

func (p *productionFlags) print(w io.Writer, results []checklist.Result, out command.OutputFlag) error {
	if !out.JSON {
		_, err := io.WriteString(w, p.text(results))
		return err
	}
	for _, r := range results {
		if err := command.PrintJSON(w, r); err != nil {
			return err
		}
	}
	return nil
}

func (p *productionFlags) text(results []checklist.Result) string {
	var b strings.Builder
	fmt.Fprintln(&b, checklist.Summary(results))
	if len(p.skip) > 0 {
		fmt.Fprintf(&b, "Skipped: %s.\n", strings.Join(p.skip, ", "))
	}
	for _, outcome := range checklist.Outcomes {
		separator := "\n"
		for _, r := range results {
			if r.Outcome != outcome {
				continue
			}
			fmt.Fprintf(&b, "%s%-14s %s [%s]\n", separator, outcome, r.Text, r.ID)
			separator = ""
			for _, detail := range r.Details {
				fmt.Fprintf(&b, "%-14s - %s\n", "", detail)
			}
			if r.Fix != "" {
				fmt.Fprintf(&b, "%-14s → %s\n", "", r.Fix)
			}
		}
	}
	return b.String()
}
