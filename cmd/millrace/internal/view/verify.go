package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// The results of a verification.
const (
	equal     = "equal"
	different = "different"
	unknown   = "unknown"
)

var exitCodes = map[string]command.ExitCode{different: 1, unknown: 3}

// verifyResult is the line of `view verify --output json`.
type verifyResult struct {
	View    string `json:"view"`
	Result  string `json:"result"`
	Reason  string `json:"reason,omitempty"` // why the result is unknown
	Rows    int64  `json:"rows"`
	Missing int64  `json:"missing"`
	Changed int64  `json:"changed"`
	Extra   int64  `json:"extra"`
}

func (v verifyResult) text() string {
	switch v.Result {
	case equal:
		return fmt.Sprintf("The view %s equals its query: %s.", v.View, amount.Of(v.Rows, "row"))
	case different:
		return fmt.Sprintf("The view %s differs from its query, which has %s: %s missing, %s changed, %s extra.", v.View,
			amount.Of(v.Rows, "row"), amount.Grouped(v.Missing), amount.Grouped(v.Changed), amount.Grouped(v.Extra))
	}
	return fmt.Sprintf("It is unknown whether the view %s equals its query: %s.", v.View, strings.TrimSuffix(v.Reason, "."))
}

func verifyCommand() *cobra.Command {
	var (
		to       command.Connection
		registry schema.RegistryFlag
		memory   memoryFlag
		out      command.OutputFlag
	)
	cmd := &cobra.Command{
		Use: "verify NAME", Short: "Compare the topic of a view with its query",
		Long: `Verify runs the view's query with your credentials, compares each row with the view's topic, and writes nothing. The query gets the
now() of the last refresh.

It exits with 0 if they are equal, and with 1 if they differ. It exits with 3 if it cannot tell: the answer is incomplete, a topic has
changed during the comparison, or rows differ and the sources have changed since the last refresh.`,
		Example: "  millrace view verify revenue",
		Args:    command.Arguments(1, 1, "the name of a view"), ValidArgsFunction: completeNames,
		RunE: withWorker(func(cmd *cobra.Command, w worker, args []string) error {
			cfg, err := memory.config()
			if err != nil {
				return err
			}
			v, err := w.view(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if err := registry.Lookups(&cfg); err != nil {
				return err
			}
			cl, err := to.Open(cmd, nil)
			if err != nil {
				return err
			}
			defer cl.Close()
			cfg.Client = cl.Client
			result, err := verify(cmd.Context(), w, v, cfg)
			if cmd.Context().Err() != nil {
				return cmd.Context().Err()
			}
			if err != nil {
				result = verifyResult{Result: unknown, Reason: err.Error()}
			}
			result.View = v.Name
			if err := out.Print(cmd, result, result.text()+"\n"); err != nil || result.Result == equal {
				return err
			}
			return exitCodes[result.Result]
		}),
	}
	to.Flags(cmd)
	registry.Flag(cmd)
	memory.add(cmd)
	workerFlag(cmd)
	out.Flag(cmd, "text")
	return cmd
}

// verify returns an error if the result is unknown.
func verify(ctx context.Context, w worker, v *view.View, cfg query.Config) (none verifyResult, _ error) {
	topics := append([]string{v.Name}, v.Topics...)
	before, err := view.Extents(ctx, cfg.Client, topics...)
	if err != nil {
		return none, err
	}
	last, err := view.LastRefresh(ctx, w.get, v.Name)
	switch {
	case err != nil:
		return none, err
	case last == nil:
		return none, fmt.Errorf("it has not completed a refresh; `millrace view status %s` says why", v.Name)
	case last.Replaced(before) != "":
		return none, fmt.Errorf("the topic %s was deleted and created again", last.Replaced(before))
	}
	cfg.Now = last.At
	d, err := v.Compare(ctx, cfg, last)
	if err != nil {
		return none, err
	}
	after, err := view.Extents(ctx, cfg.Client, topics...)
	if err != nil {
		return none, err
	}
	if !maps.Equal(before, after) {
		return none, errors.New("its topic or its sources have changed during the comparison")
	}
	if d.Equal() {
		return verifyResult{Result: equal, Rows: d.Rows}, nil
	}
	for _, topic := range v.Topics {
		if last.Sources[topic].End != after[topic].End {
			return none, fmt.Errorf("%s has changed since the last refresh; try again after the next one", topic)
		}
	}
	return verifyResult{Result: different, Rows: d.Rows, Missing: d.Missing, Changed: d.Changed, Extra: d.Extra}, nil
}
