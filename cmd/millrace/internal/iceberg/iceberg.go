// Package iceberg is `millrace iceberg`.
package iceberg

import (
	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "iceberg", GroupID: command.ClientGroup, Short: "Keep the records of a topic in a table of Apache Iceberg",
		Long: `A sink in a Connect worker appends each record of a topic to the table, exactly once. The table is in a directory, a bucket
or a REST catalog, where query engines read it.

The sink is a connector, so "millrace connect" pauses, changes and deletes it. Its table stays when it is deleted.`,
		Example: `  millrace iceberg create orders ./lake
  millrace iceberg status orders`,
		Args: cobra.ArbitraryArgs, RunE: command.Parent,
	}
	cmd.AddCommand(createCommand(), statusCommand())
	return cmd
}

// connectorOf returns the default name of the connector for a topic.
func connectorOf(topic string) string { return "iceberg-" + topic }
