package view

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// rebuilder is the command view rebuild.
type rebuilder struct {
	yes         command.YesFlag
	request     view.Rebuild
	since, file string

	worker
	name     string
	before   map[string]string   // the view's configuration
	declared *manifest.Connector // of the file; nil without one
	at       time.Time           // of the request
}

func rebuildCommand() *cobra.Command {
	var r rebuilder
	cmd := &cobra.Command{
		Use: "rebuild NAME", Short: "Compute the state of a stored view again, or remove a person from it",
		Long: `Rebuild stops a stored view, computes its state again from its sources, and waits until it has caught up. If the view has
totals whose input has expired, it is refused unless a flag says what becomes of them:

  --since TIME   keeps the rows of the windows before TIME as they are, and computes the later ones again
  --discard      gives them up, and begins with the records that are left

With --file, the view also gets its definition from that manifest, such as a changed query that "millrace apply" has refused.
After a refusal the view runs on as it was. Appended records are never rewritten, so an appending view may write rows a second time.

--forget computes nothing again. It removes each entry of the state that has this value in its key, and deletes its rows.
It asks for confirmation on a terminal, but not in a script.`,
		Example: `  millrace view rebuild daily --since 2027-01-01T00:00Z --file daily.yaml
  millrace view rebuild daily --discard
  millrace view rebuild spending --forget u42`,
		Args: command.Arguments(1, 1, "the name of a view"), ValidArgsFunction: completeNames,
		RunE: withWorker(r.run),
	}
	workerFlag(cmd)
	command.DryRunFlag(cmd)
	r.yes.Flag(cmd)
	f := cmd.Flags()
	f.StringVar(&r.since, "since", "", "the `TIME` from which on the rows are computed again, such as 2027-01-01T00:00Z or -48h")
	f.BoolVar(&r.request.Discard, "discard", false, "give up the totals whose input has expired")
	f.StringArrayVar(&r.request.Forget, "forget", nil, "a `VALUE` of a key, such as a person's id, to remove from the state; may be repeated")
	f.StringVarP(&r.file, "file", "f", "", "a manifest `FILE` with the view's new definition; its other resources are not applied")
	for _, pair := range [][2]string{{"since", "discard"}, {"forget", "since"}, {"forget", "discard"}, {"forget", "file"}} {
		command.Exclusive(cmd, pair[0], pair[1])
	}
	for _, flag := range []string{"since", "forget"} {
		cmd.RegisterFlagCompletionFunc(flag, cobra.NoFileCompletions)
	}
	return cmd
}

func (r *rebuilder) run(cmd *cobra.Command, w worker, args []string) (err error) {
	r.worker, r.name, r.at = w, args[0], time.Now()
	if err := r.readFlags(cmd); err != nil {
		return err
	}
	ctx := cmd.Context()
	if r.before, err = w.config(ctx, r.name); err != nil {
		return err
	}
	if !view.IsStored(r.before) {
		return fmt.Errorf("the view %s is not stored, so it has no state; `millrace connect restart %[1]s` computes it again", r.name)
	}
	if command.DryRun(cmd) {
		command.Unchecked(cmd, "whether the sources have the records for that")
		return command.Would(cmd, "%s", r.action())
	}
	if err := r.yes.Confirm(cmd, "This will %s. Continue?", r.action()); err != nil {
		return err
	}
	whole := context.WithoutCancel(ctx) // an interrupt must not leave the view stopped
	if err := r.submit(whole); err != nil {
		return r.withdraw(whole, err)
	}
	return r.await(cmd)
}

func (r *rebuilder) readFlags(cmd *cobra.Command) (err error) {
	if cmd.Flags().Changed("since") {
		command.NoteLocalTime(cmd, "--since")
		if r.request.Since, err = command.ParseTime(strings.TrimPrefix(r.since, "@"), r.at); err != nil {
			return command.Usagef("--since is %q; it is a time such as 2027-01-01T00:00Z, or a time ago such as -48h", r.since)
		}
		if r.request.Since.After(r.at) {
			return command.Usagef("--since %s is in the future, so all rows would be frozen; a time ago has a minus, as in -48h", r.since)
		}
	}
	if slices.Contains(r.request.Forget, "") {
		return command.Usagef("--forget is empty; it is a value of a key, such as a person's id")
	}
	if !cmd.Flags().Changed("file") {
		return nil
	}
	set, _, err := manifest.Source{Paths: []string{r.file}, Input: cmd.InOrStdin()}.Read()
	if err != nil {
		return command.Usagef("%w", err)
	}
	i := slices.IndexFunc(set.Connectors, func(c manifest.Connector) bool { return c.Name == r.name && view.IsStored(c.Config) })
	if i < 0 {
		return command.Usagef("%s declares no stored view %s", r.file, r.name)
	}
	r.declared = &set.Connectors[i]
	return nil
}

// action says what the request does.
func (r *rebuilder) action() string {
	switch {
	case r.request.Forget != nil:
		return fmt.Sprintf("remove %s from the view %s", amount.Of(int64(len(r.request.Forget)), "value"), r.name)
	case r.request.Discard:
		return fmt.Sprintf("rebuild the view %s from the records that are left, and give up all older totals", r.name)
	case !r.request.Since.IsZero():
		return fmt.Sprintf("rebuild the view %s from %s on, and freeze its earlier rows", r.name, r.request.Since.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("rebuild the view %s from its whole input", r.name)
}

// submit stores the request and the new definition while the view is stopped, and starts it.
func (r *rebuilder) submit(ctx context.Context) error {
	if err := r.stop(ctx, r.name); err != nil {
		return err
	}
	if err := r.call(ctx, http.MethodPatch, pathOf(r.name)+"/offsets", r.request.Offsets(r.at), nil); err != nil {
		return err
	}
	if r.declared != nil {
		stopped := *r.declared
		stopped.State = manifest.Stopped
		var failure error
		new(apply.Applier).Apply(ctx, &manifest.Set{Connectors: []manifest.Connector{stopped}}, apply.Targets{Worker: r.Service}, func(result apply.Result) {
			if result.Error != "" {
				failure = errors.New(result.Failure())
			}
		})
		if failure != nil {
			return failure
		}
	}
	return r.resume(ctx, r.name)
}

// await waits until the view has carried the request out. It takes a request back that the view refuses, because that would keep it blocked.
func (r *rebuilder) await(cmd *cobra.Command) error {
	ctx, whole := cmd.Context(), context.WithoutCancel(cmd.Context())
	v, err := r.view(ctx, r.name)
	if err != nil {
		return err
	}
	s, err := awaitStatus(cmd, r.worker, v, func(s view.Status) bool { return s.Current && s.Refresh.Rebuilt == r.at.UnixMilli() })
	if _, isBlocked := errors.AsType[blocked](err); isBlocked {
		if begun, unknown := view.HasBegunRebuild(ctx, r.get, r.name, r.at); unknown == nil && !begun && len(s.Bad) == 0 {
			return r.withdraw(whole, err)
		}
	}
	if err != nil {
		return fmt.Errorf("the rebuild is not complete, and the view keeps trying. %w", err)
	}
	// The request may name a person, and the view would repeat it after a restore of its earlier state.
	if err := r.removeRequest(whole, nil); err != nil {
		return fmt.Errorf("the view is rebuilt, but may be stopped, and its offsets still have the request; run the command again: %w", err)
	}
	if r.request.Forget == nil {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Rebuilt the view %s, which has %s.\n", r.name, amount.Of(s.Refresh.Rows, "row"))
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "The view %s has %s left. Its topics keep the older records until they are compacted.\n",
		r.name, amount.Of(s.Refresh.Rows, "row"))
	return err
}

// withdraw lets the view run as it did before the command, and returns the error with which the command ends.
func (r *rebuilder) withdraw(ctx context.Context, cause error) error {
	var config map[string]string
	if r.declared != nil {
		config = r.before
	}
	if err := r.removeRequest(ctx, config); err != nil {
		return fmt.Errorf("the view was not rebuilt. %w\nIt may be stopped, or still have the request: %w", cause, err)
	}
	return fmt.Errorf("the view was not rebuilt, and runs as before. %w", cause)
}

// removeRequest deletes the request from the view's offsets. It first gives the view a configuration unless that is nil, because a worker
// accepts any query while a request is pending.
func (r *rebuilder) removeRequest(ctx context.Context, config map[string]string) error {
	if err := r.stop(ctx, r.name); err != nil {
		return err
	}
	if config != nil {
		if err := r.call(ctx, http.MethodPut, pathOf(r.name)+"/config", config, nil); err != nil {
			return err
		}
	}
	if err := r.call(ctx, http.MethodPatch, pathOf(r.name)+"/offsets", view.WithoutRebuild(), nil); err != nil {
		return err
	}
	return r.resume(ctx, r.name)
}
