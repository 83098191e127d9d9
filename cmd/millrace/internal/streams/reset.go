package streams

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/streamscommit"
	"github.com/millrace-io/millrace/internal/system/amount"
)

func resetCommand() *cobra.Command {
	var (
		c       command.Connection
		execute bool
	)
	cmd := &cobra.Command{
		Use:   "reset APPLICATION",
		Short: "Make an application process its input again, from empty state",
		Long: `Reset deletes the changelogs and repartition topics of a stopped application, and moves its offsets to the start of its input topics,
which it finds by those offsets. Without --execute it prints the plan and changes nothing. Repeat the command if it is interrupted.

Output topics keep their old results. The plan names them, and the groups that have read them. An application that uses Kafka Streams does
not record its outputs, and needs a call of KafkaStreams.cleanUp() to delete its local stores.`,
		Example: `  millrace streams reset fraud
  millrace streams reset fraud --execute`,
		Args:              command.Arguments(1, 1, "the id of an application"),
		ValidArgsFunction: command.CompleteGroups(&c, 1),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().BoolVar(&execute, "execute", false, "carry out the plan")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		plan, err := planReset(cmd.Context(), cl, args[0])
		if err != nil {
			return err
		}
		plan.print(cmd.OutOrStdout())
		if !execute || command.DryRun(cmd) {
			fmt.Fprintln(cmd.OutOrStdout(), "Nothing was changed; --execute does it.")
			return nil
		}
		if err := plan.execute(cmd.Context(), cl); err != nil {
			return fmt.Errorf("%w; keep the application stopped, and repeat the command", err)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Reset the application %s.\n", args[0])
		return nil
	})
	return cmd
}

func (p resetPlan) print(out io.Writer) {
	table := command.NewTable("TOPIC", "ROLE", "CHANGE")
	var warnings []string
	records, trimmed := map[string]int64{}, map[string]bool{}
	for _, step := range p.steps {
		records[step.Topic] += step.End - step.After
		trimmed[step.Topic] = trimmed[step.Topic] || step.Start > 0
	}
	for _, topic := range p.inputs {
		if slices.Contains(p.outputs.Topics, topic) {
			table.Add(topic, "output and input", "its old results are skipped")
			continue
		}
		table.Add(topic, "input", "up to "+amount.Of(records[topic], "record")+" to read again")
		if trimmed[topic] {
			warnings = append(warnings, fmt.Sprintf("the oldest records of %s are deleted, so the new state will lack them.", topic))
		}
	}
	for _, topic := range p.internal {
		table.Add(topic, "internal", "is deleted")
	}
	for _, topic := range p.outputs.Topics {
		if !slices.Contains(p.inputs, topic) {
			table.Add(topic, "output", "keeps its old results")
		}
		if readers := p.readers[topic]; len(readers) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s is read by %s. What they made of old results stays, unless a new result replaces it.",
				topic, strings.Join(readers, ", ")))
		}
	}
	if !p.outputs.Complete {
		warnings = append(warnings, "the application may have outputs that it has not recorded, which keep their old results too. If it also "+
			"reads one of them, move it to its end with `millrace group reset` afterwards.")
	}
	table.Print(out)
	for _, warning := range warnings {
		fmt.Fprintln(out, "Warning:", warning)
	}
}

// execute deletes the state first. An application that starts between the two steps then refuses to run without its state, whereas in
// the other order it would count its input twice.
func (p resetPlan) execute(ctx context.Context, cl *command.Cluster) error {
	if len(p.internal) > 0 {
		results, err := topics.Delete(ctx, cl.Client, p.internal...)
		if err != nil {
			return err
		}
		for _, r := range results {
			if r.Err != nil {
				return fmt.Errorf("the topic %s was not deleted: %w", r.Name, r.Err)
			}
		}
	}
	metadata := ""
	if outputs := p.outputs.Entries(); len(outputs) > 0 { // a second reset must not take an output for an input
		metadata = streamscommit.Metadata{Entries: outputs, ByReset: true}.String()
	}
	refused, err := groups.CommitWithMetadata(ctx, cl.Admin, p.group, p.steps.Offsets(), metadata)
	if err == nil && len(refused) > 0 {
		err = fmt.Errorf("the offset in partition %d of %s was not reset: %w", refused[0].Partition, refused[0].Topic, refused[0].Err)
	}
	return err
}
