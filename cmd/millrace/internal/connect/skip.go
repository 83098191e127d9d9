package connect

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func (c workerClient) skip() *cobra.Command {
	var yes command.YesFlag
	cmd := &cobra.Command{
		Use: "skip NAME", Short: "Show the record that has failed a sink or blocks a view, and skip it",
		Long: `Skip shows the record on which each failed task of a sink has stopped, and restarts the task without that one record.
The record goes to the dead-letter queue if the sink has one, and it stays in its topic. A finding reports the skip until you dismiss it.

For a blocked view, it shows the record that the view cannot process. The view leaves it out from then on, and "view status" counts it.`,
		Example: `  millrace connect skip search --dry-run
  millrace connect skip search`,
		Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			bad, err := c.badRecords(cmd, args[0])
			if err != nil {
				return err
			}
			fate := "without a dead-letter queue"
			if bad.DeadLetterTopic != "" {
				fate = "into the dead-letter queue " + bad.DeadLetterTopic
			}
			for _, r := range bad.Records {
				printBadRecord(cmd.OutOrStdout(), r)
				if err := yes.Confirm(cmd, "Skip this record, %s?", fate); err != nil {
					return err
				}
				if !command.DryRun(cmd) {
					if _, err := c.call(cmd, "POST", skipPath(args[0]), r.Position); err != nil {
						return err
					}
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s the record at %s, %s.\n", command.Did(cmd, "Skipping", "Would skip"), r.Position, fate)
			}
			return nil
		},
	}
	yes.Flag(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

func skipPath(name string) string { return "/connectors/" + url.PathEscape(name) + "/skip" }

// badRecords returns the records on which the tasks of a connector have failed. It polls for several seconds, because a failed task restarts
// automatically, and is running until it reaches the record again.
func (c workerClient) badRecords(cmd *cobra.Command, name string) (bad connectors.BadRecords, err error) {
	if _, err := c.config(cmd, name); err != nil {
		return bad, err
	}
	for range 20 {
		err = c.read(cmd, skipPath(name), &bad)
		if refused, ok := errors.AsType[*workerError](err); ok && refused.status == http.StatusNotFound {
			return bad, errors.New("this worker cannot skip a record: it is an Apache Kafka worker or an older Millrace worker")
		}
		if err != nil || len(bad.Records) > 0 {
			return bad, err
		}
		if err := retry.Sleep(cmd.Context(), 250*time.Millisecond); err != nil {
			return bad, err
		}
	}
	return bad, fmt.Errorf("no task of %s has failed on a record; `millrace connect explain %s` shows its state", name, command.Quoted(name))
}

func printBadRecord(w io.Writer, r connectors.BadRecord) {
	reason, _, _ := strings.Cut(r.Error, "\n")
	fmt.Fprintf(w, "Task %d has failed: %s\n", r.Task, command.Printable(reason))
	if r.Unread != "" {
		fmt.Fprintf(w, "The record cannot be shown: %s.\n", r.Unread)
		return
	}
	text := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return strconv.Quote(string(b))
	}
	fmt.Fprintf(w, "  key:   %s\n  value: %s\n", text(r.Key), text(r.Value))
	if r.ValueBytes > len(r.Value) {
		fmt.Fprintf(w, "  These are the first %d of %d bytes.\n", len(r.Value), r.ValueBytes)
	}
}
