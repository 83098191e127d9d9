package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// blocked is the error of a view that is blocked or has failed. It has the view's problems.
type blocked []string

func (b blocked) Error() string { return strings.Join(b, " ") }

const (
	// steadyFor is how long a view must stay blocked before that counts. It tries again sooner, as after a topic was just created.
	steadyFor = 2 * time.Second
	// startTimeout bounds the wait for a worker to run the view. A view that runs may need any time for its backlog.
	startTimeout = time.Minute
)

// awaitStatus waits until a running view has a status that done accepts, or says why it will not get one.
func awaitStatus(cmd *cobra.Command, w worker, v *view.View, done func(view.Status) bool) (s view.Status, err error) {
	ctx, progress := cmd.Context(), command.NewProgress(cmd.ErrOrStderr())
	defer progress.End()
	began := time.Now()
	for running, backoff := began, retry.Between(50*time.Millisecond, time.Second); backoff.Wait(ctx) == nil; {
		if s, err = v.Status(ctx, w.get); err != nil {
			return s, err
		}
		switch stalled := time.Since(running); {
		case s.State == "running" && done(s):
			return s, nil
		case s.State == "running":
			running = time.Now()
		case s.State == "failed", s.State == "blocked" && stalled >= steadyFor:
			return s, blocked(s.Problems)
		case stalled >= startTimeout:
			return s, fmt.Errorf("the view is %s; `millrace view status %s` says more", s.State, v.Name)
		}
		if waited := time.Since(began); waited >= steadyFor && command.Terminal(cmd.ErrOrStderr()) {
			progress.Line(fmt.Sprintf("The view has been reading its sources for %v. It continues if you interrupt.", waited.Round(time.Second)))
		}
	}
	return s, ctx.Err()
}
