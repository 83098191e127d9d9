package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools"
	"github.com/millrace-io/millrace/cmd/millrace/internal/mirror"
)

// kafkaCommand makes one of Kafka's own tools a command. It parses its own options, as Kafka's do.
func kafkaCommand(s kafkatools.Script) *cobra.Command {
	return &cobra.Command{
		Use:                s.Name,
		Short:              s.About,
		GroupID:            command.KafkaGroup,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			code := s.Run(cmd.Context(), args, cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			if code != 0 {
				return command.ExitCode(code)
			}
			return nil
		},
	}
}

// addKafka adds Kafka's own tools to the root.
func addKafka(root *cobra.Command) {
	root.AddGroup(&cobra.Group{ID: command.KafkaGroup, Title: "Kafka's own tools, also as names of the binary, with or without .sh:"})
	for _, s := range kafkatools.All() {
		root.AddCommand(kafkaCommand(s))
	}
	root.AddCommand(kafkaServerStart(), kafkaServerStop(), connect.Script("connect-standalone", true), connect.Script("connect-distributed", false), mirror.Script())
}

// missingScripts are Kafka's scripts that the binary lacks. Called by such a name, it prints an error.
var missingScripts = strings.Fields(`
	connect-plugin-path kafka-client-metrics
	kafka-e2e-latency kafka-jmx kafka-metadata-shell
	kafka-replica-verification kafka-run-class
	kafka-verifiable-consumer kafka-verifiable-producer kafka-verifiable-share-consumer trogdor`)
