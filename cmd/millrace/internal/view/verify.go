package view

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/connectors/view"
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
	Reason  string `json:"reason,omitempty"` // why the result, or some rows, are unknown
	Rows    int64  `json:"rows"`
	Missing int64  `json:"missing"`
	Changed int64  `json:"changed"`
	Extra   int64  `json:"extra"`
	Unknown int64  `json:"unknown"`         // rows that differ, and may be right nevertheless
	State   string `json:"state,omitempty"` // of the view, as in its status
}

func resultOf(name string, v view.Verdict, failure error) verifyResult {
	r := verifyResult{View: name, Result: equal, Reason: v.Doubt, Rows: v.Rows, Missing: v.Missing, Changed: v.Changed, Extra: v.Extra, Unknown: v.Unknown}
	switch {
	case failure != nil:
		return verifyResult{View: name, Result: unknown, Reason: failure.Error()}
	case v.Missing+v.Changed+v.Extra > 0:
		r.Result = different
	case v.Unknown > 0:
		r.Result = unknown
	}
	return r
}

// text also says if the view is not running, because the comparison ends at its offsets, however old those are.
func (v verifyResult) text() string {
	switch v.State {
	case "blocked", "failed", "paused", "stopped":
		return v.verdict() + fmt.Sprintf("\nThe view's state is %s, so it lacks the records since its last refresh; `millrace view status %s` says more.",
			v.State, v.View)
	}
	return v.verdict()
}

func (v verifyResult) verdict() string {
	unknownRows := ""
	if v.Unknown > 0 {
		unknownRows = fmt.Sprintf(" It is unknown for %s, because %s.", amount.Of(v.Unknown, "row"), v.Reason)
	}
	switch {
	case v.Result == equal:
		return fmt.Sprintf("The view %s equals its query: %s.", v.View, amount.Of(v.Rows, "row"))
	case v.Result == different:
		return fmt.Sprintf("The view %s differs from its query, which has %s: %s missing, %s changed, %s extra.", v.View,
			amount.Of(v.Rows, "row"), amount.Grouped(v.Missing), amount.Grouped(v.Changed), amount.Grouped(v.Extra)) + unknownRows
	case v.Unknown > 0:
		return fmt.Sprintf("No row of the view %s is known to differ from its query, which has %s.", v.View, amount.Of(v.Rows, "row")) + unknownRows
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
		Long: `Verify runs the view's query with your credentials, compares each row with the view's topic, and writes nothing. The query reads up to
the view's offsets, leaves out the records that the view has skipped or rejected, and gets the now() of the last refresh. So the sources
need not be quiet, except those of a view that reruns its query.

It exits with 0 if they are equal, and with 1 if they differ. It exits with 3 if it cannot tell, as when the answer is incomplete, or for
rows whose input has expired.`,
		Example: "  millrace view verify revenue",
		Args:    command.Arguments(1, 1, "the name of a view"), ValidArgsFunction: completeNames,
		RunE: withWorker(func(cmd *cobra.Command, w worker, args []string) error {
			v, err := w.view(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			cfg, cl, err := openQuery(cmd, &to, &registry, memory)
			if err != nil {
				return err
			}
			defer cl.Close()
			verdict, err := v.Verify(cmd.Context(), cfg, w.get)
			if cmd.Context().Err() != nil {
				return cmd.Context().Err()
			}
			result := resultOf(v.Name, verdict, err)
			if status, err := v.Status(cmd.Context(), w.get); err != nil {
				command.Unchecked(cmd, "whether the view is blocked: "+err.Error())
			} else {
				result.State = status.State
			}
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
