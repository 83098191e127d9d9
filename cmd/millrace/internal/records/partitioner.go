package records

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/producer"
)

// partitionerFlag adds --partitioner.
func partitionerFlag(cmd *cobra.Command) {
	names := producer.PartitionerNames()
	cmd.Flags().String("partitioner", "", "the `NAME` of a partitioner of librdkafka, whose own default is consistent_random: "+
		strings.Join(names, ", ")+" (default murmur2_random, as in Java)")
	cmd.RegisterFlagCompletionFunc("partitioner", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))
}

// takePartitioner returns the partitioner of the flag, or nil. It also accepts kcat's -X partitioner=NAME, and removes that from the
// properties, since Kafka's clients have none of that name.
func takePartitioner(cmd *cobra.Command, flags *command.PropertyFlags) (producer.KeyPartitioner, error) {
	var name *string
	flags.Properties = slices.DeleteFunc(slices.Clone(flags.Properties), func(word string) bool {
		value, is := strings.CutPrefix(word, "partitioner=")
		if is {
			name = &value
		}
		return is
	})
	if cmd.Flags().Changed("partitioner") {
		name = new(command.FlagText(cmd, "partitioner"))
	}
	if name == nil {
		return nil, nil
	}
	chosen, err := producer.ParsePartitioner(*name)
	if err != nil {
		return nil, command.Usagef("%w", err)
	}
	return chosen, nil
}
