package view

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// explained is the line of `view explain --output json`.
type explained struct {
	view.Choice
	Appends bool `json:"canAppend"`
}

func explainCommand() *cobra.Command {
	var (
		to       command.Connection
		registry schema.RegistryFlag
		out      command.OutputFlag
	)
	cmd := &cobra.Command{
		Use: "explain QUERY", Short: "Say which plan a view of a query would get, and what its memory would grow with",
		Long: `Explain reads the schemas of the query's topics, runs nothing, and prints the best of three plans that the query allows:

  stored     follows each record, and keeps its state in a topic, so its streams may expire
  resident   follows each record, but reads its sources from their start whenever it starts
  rerun      runs the whole query again at an interval

"millrace view status" shows the plan of an existing view.`,
		Example: `  millrace view explain "select region, sum(amount) as total from stream(orders) group by 1"`,
		Args:    command.Arguments(1, 1, "a query in quotes"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if kafka.CheckTopicName(args[0]) == nil {
				return command.Usagef("%s is no query; `millrace view status %[1]s` shows the plan of an existing view", args[0])
			}
			if _, err := query.Check(args[0]); err != nil {
				return command.Usagef("%w", err)
			}
			cfg, cl, err := openQuery(cmd, &to, &registry, memoryFlag{defaultMemory})
			if err != nil {
				return err
			}
			defer cl.Close()
			choice, err := view.Explain(cmd.Context(), cfg, args[0])
			if err != nil {
				return aboutMissing(cmd, cl, err)
			}
			var f fields
			f.addChoice(choice)
			if choice.Appends {
				f.add("Output", "only gains rows, so --append can write it to a topic without keys")
			}
			return out.Print(cmd, explained{choice, choice.Appends}, f.text())
		},
	}
	to.Flags(cmd)
	registry.Flag(cmd)
	out.Flag(cmd, "text")
	return cmd
}

// aboutMissing adds what a user can do to the error of a query whose topic does not exist, and returns other errors unchanged.
func aboutMissing(cmd *cobra.Command, cl *command.Cluster, err error) error {
	missing, is := errors.AsType[*scan.Missing](err)
	if !is {
		return err
	}
	if _, unknown := cl.Topic(cmd.Context(), missing.Topic); unknown != nil {
		err = unknown
	}
	if strings.Count(missing.Topic, ".") < 2 { // CDC names a topic PREFIX.SCHEMA.TABLE
		return err
	}
	return fmt.Errorf("%w\nA captured table has no topic while it has no rows; `millrace topic create %s --config cleanup.policy=compact` creates it",
		err, missing.Topic)
}
