package topic

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func alterCommand() *cobra.Command {
	var (
		c      command.Connection
		shape  topicShape
		unset  []string
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "alter TOPIC...",
		Short: "Change the partitions, replication factor or configs of topics",
		Long: `Alter adds partitions to topics, and sets or deletes their configs.

Partitions cannot be removed. Adding partitions changes which partition a key maps to, so the records of one key can be in two partitions
and lose their ordering.

--replication-factor starts a reassignment, which continues after the command. It places new replicas by rack and load, keeps the
leaders, and refuses to go below min.insync.replicas. balance.bytes.per.second throttles it, unless balancing is off.`,
		Example: `  millrace topic alter orders --partitions 12
  millrace topic alter orders --replication-factor 3
  millrace topic alter orders --config retention.ms=3600000 --delete-config segment.bytes`,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&c, -1),
	}
	c.Flags(cmd)
	f := cmd.Flags()
	f.Int32VarP(&shape.partitions, "partitions", "p", 0, "the new total number of partitions")
	f.StringVar(&shape.assignment, "assignment", "", "the `BROKERS` of each new partition by hand, such as 1:2,2:3")
	shape.configFlag(cmd, &c, "a config to set, as `KEY=VALUE`; may be repeated")
	f.StringArrayVar(&unset, "delete-config", nil, "the `KEY` of a config to put back to its default; may be repeated")
	f.BoolVar(&dryRun, "dry-run", false, "have the cluster check everything, and alter nothing")
	f.Int16VarP(&shape.replicas, "replication-factor", "r", 0, "the new number of replicas of each partition")
	for _, other := range []string{"partitions", "config", "delete-config"} {
		command.Exclusive(cmd, "replication-factor", other)
	}
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		configs, err := command.KeyValues("--config", shape.configs)
		if err == nil {
			err = config.ResolveUnits(cmd, configs)
		}
		if err != nil {
			return err
		}
		assignment, err := parseAssignment(shape.assignment)
		if err != nil {
			return err
		}
		more := cmd.Flags().Changed("partitions")
		switch {
		case cmd.Flags().Changed("replication-factor") && shape.replicas < 1:
			return command.Usagef("--replication-factor is %d; it is at least 1", shape.replicas)
		case !more && shape.replicas == 0 && len(configs) == 0 && len(unset) == 0:
			return command.Usagef("nothing to alter: say --partitions, --replication-factor, --config or --delete-config")
		case assignment != nil && !more:
			return command.Usagef("--assignment needs the new number of partitions in --partitions")
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		config.WarnOfEffects(cmd, cl, configs)
		if shape.replicas > 0 { // the placement of each topic depends on that of those before it
			return forEach(cmd, names, 1, func(cmd *cobra.Command, name string) error {
				return alterReplicas(cmd, cl, name, int(shape.replicas))
			})
		}
		return forEach(cmd, names, parallel.Requests, func(cmd *cobra.Command, name string) error {
			return alterTopic(cmd, cl, name, more, shape.partitions, assignment, configs, unset, dryRun)
		})
	}
	return cmd
}

func alterTopic(cmd *cobra.Command, c *command.Cluster, name string, more bool, partitions int32, assignment [][]int32, configs map[string]string, unset []string, dryRun bool) error {
	detail, err := c.Topic(cmd.Context(), name)
	if err != nil {
		return err
	}
	did := "Altered"
	if dryRun {
		did = "Would alter"
	}
	if more {
		growth := topics.Growth{Name: name, Total: partitions, Assignment: assignment}
		if err := topics.One(topics.Grow(cmd.Context(), c.Requestor(), dryRun, growth)); err != nil {
			return fmt.Errorf("topic %s: %w", name, err)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s topic %s: %d partitions, there were %d.\n", did, name, partitions, len(detail.Partitions))
	}
	if len(configs)+len(unset) > 0 {
		return config.Alter(cmd, c, config.Entity{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, configs, unset, dryRun)
	}
	return nil
}

func alterReplicas(cmd *cobra.Command, cl *command.Cluster, name string, factor int) error {
	if _, err := cl.Topic(cmd.Context(), name); err != nil {
		return err
	}
	changed, err := apply.ReplicationFactor(cmd.Context(), cl, name, factor, command.DryRun(cmd))
	switch replicas := command.Plural(int64(factor), "replica"); {
	case err != nil:
		return fmt.Errorf("topic %s: %w", name, err)
	case !changed:
		fmt.Fprintf(cmd.OutOrStdout(), "Topic %s is already assigned %s.\n", name, replicas)
	case command.DryRun(cmd):
		if err := cl.May(cmd, kmsg.ACLOperationAlter); err != nil {
			return err
		}
		return command.Would(cmd, "reassign topic %s to %s", name, replicas)
	default:
		fmt.Fprintf(cmd.OutOrStdout(), "Reassigning topic %s to %s; %s shows which are in sync.\n",
			name, replicas, cl.From.Suggest("topic", "describe", name))
	}
	return nil
}
