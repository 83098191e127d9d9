package connect

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/connectors"
)

func (c workerClient) replay() *cobra.Command {
	var to string
	var force bool
	cmd := &cobra.Command{
		Use: "replay NAME", Short: "Replay a sink's dead-letter queue to the original topics",
		Long: `Replay writes the records of a sink's dead-letter queue back to their original topics, with their original headers. It stops
after the records that existed when it started, and the next replay continues from there.

If the sink writes by key, the later records of each row follow its dead letter again, so that the row ends in its newest state.
The replay stops at a dead letter whose later records are unknown, as after retention.`,
		Example: `  millrace connect replay search
  millrace connect replay search --to orders-again`,
		Args: command.Arguments(1, 1, "the name of a connector"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if command.DryRun(cmd) {
				return c.checkReplay(cmd, args[0], to)
			}
			body := map[string]any{"topic": to}
			if force {
				body["force"] = true
			}
			total := map[string]int{}
			report := func() {
				var parts []string
				for _, topic := range command.SortedKeys(total) {
					parts = append(parts, fmt.Sprintf("%d to %s", total[topic], topic))
				}
				if len(parts) == 0 {
					parts = []string{"none"}
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Records put back: %s.\n", strings.Join(parts, ", "))
			}
			for {
				out, err := c.call(cmd, "POST", "/connectors/"+url.PathEscape(args[0])+"/replay", body)
				if refused, ok := errors.AsType[*workerError](err); ok && refused.status == http.StatusNotFound && !strings.Contains(refused.message, args[0]) {
					return errors.New("this worker cannot replay: it is one of Apache Kafka, or an older one")
				}
				if err != nil {
					if len(total) > 0 {
						report()
					}
					return err
				}
				var done struct {
					Topics map[string]int
					Until  json.RawMessage
					More   bool
				}
				if err := json.Unmarshal(out, &done); err != nil {
					return err
				}
				for topic, n := range done.Topics {
					total[topic] += n
				}
				if !done.More {
					report()
					return nil
				}
				body["until"] = done.Until
			}
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "write all records to this `TOPIC` instead")
	cmd.Flags().BoolVar(&force, "force", false, "also replay the dead letters that could replace a newer row")
	command.DryRunFlag(cmd)
	return cmd
}

// checkReplay is the dry run. It cannot check the records, because only the worker reads the dead-letter queue, and only during a replay.
func (c workerClient) checkReplay(cmd *cobra.Command, name, to string) error {
	config, err := c.config(cmd, name)
	queue := connectors.DeadLetterTopic(config)
	switch {
	case err != nil:
		return err
	case queue == "":
		return fmt.Errorf("connector %s has no dead-letter queue: errors.deadletterqueue.topic.name is not set", name)
	case queue == to:
		return fmt.Errorf("%s is the dead-letter queue itself", to)
	}
	command.Unchecked(cmd, "the records of the queue, their topics, and whether this worker can replay")
	return command.Would(cmd, "put the new records of %s back to %s", queue, cmp.Or(to, "their topics"))
}
