package topic

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
	"github.com/millrace-io/millrace/internal/admin/topics"
)

func createCommand() *cobra.Command {
	var (
		c           command.Connection
		out         command.OutputFlag
		shape       topicShape
		like        string
		ifNotExists bool
		dryRun      bool
	)
	cmd := &cobra.Command{
		Use:   "create TOPIC...",
		Short: "Create topics",
		Example: `  millrace topic create orders --partitions 6
  millrace topic create orders-v2 --like orders
  millrace topic create prices --config cleanup.policy=compact --config retention.ms=7d`,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	c.ControllerFlag(cmd)
	out.Flag(cmd, "table")
	f := cmd.Flags()
	f.Int32VarP(&shape.partitions, "partitions", "p", -1, "how many partitions (default the cluster's num.partitions)")
	f.Int16VarP(&shape.replicas, "replication-factor", "r", -1, "how many replicas of each partition (default the cluster's default.replication.factor)")
	f.Lookup("partitions").DefValue, f.Lookup("replication-factor").DefValue = "0", "0" // not shown: the help says it in words
	f.StringVar(&shape.assignment, "assignment", "", "the `BROKERS` of each partition by hand, such as 1:2,2:3 for two partitions of two replicas")
	shape.configFlag(cmd, &c, "a config of the topic, as `KEY=VALUE`; may be repeated")
	f.BoolVar(&ifNotExists, "if-not-exists", false, "a topic that exists is not an error, and is left as it is")
	f.BoolVar(&dryRun, "dry-run", false, "have the cluster check everything, and create nothing")
	f.StringVar(&like, "like", "", "copy the partition count, replication factor and configs of a `TOPIC`; other flags override them")
	cmd.RegisterFlagCompletionFunc("like", command.CompleteTopics(&c, -1))
	command.Exclusive(cmd, "like", "bootstrap-controller")
	command.Exclusive(cmd, "assignment", "partitions")
	command.Exclusive(cmd, "assignment", "replication-factor")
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
		for _, name := range names {
			if strings.Contains(name, "=") {
				return command.Usagef("%s is not the name of a topic; a config follows --config", name)
			}
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		if cmd.Flags().Changed("like") {
			if err := copyShape(cmd.Context(), cl, like, &shape, configs); err != nil {
				return err
			}
		}
		var specs []topics.Spec
		for _, name := range names {
			spec := topics.Spec{Name: name, Partitions: shape.partitions, Replicas: shape.replicas}
			spec.Assign(assignment)
			spec.Set(configs)
			specs = append(specs, spec)
		}
		config.WarnOfUnits(cmd, configs)
		config.WarnOfEffects(cmd, cl, configs)
		created, err := topics.Create(cmd.Context(), cl.Requestor(), dryRun, specs...)
		if err != nil {
			return err
		}
		var failures command.Failures
		for _, topic := range created {
			err := topic.Err
			exists := errors.Is(err, kerr.TopicAlreadyExists)
			switch {
			case exists && ifNotExists:
				cmd.PrintErrf("Topic %s already exists; it was left as it is.\n", topic.Name)
			case exists:
				failures.Add("topic %s already exists; --if-not-exists leaves it as it is", topic.Name)
			case errors.Is(err, kerr.TopicAuthorizationFailed):
				failures.Add("topic %s was not created: %w It needs Create on the topic or on the cluster.", topic.Name, err)
			case err != nil:
				failures.Add("topic %s was not created: %w", topic.Name, config.NearestConfig(cmd.Context(), cl, err, kmsg.ConfigResourceTypeTopic, "", command.SortedKeys(configs)))
			case out.JSON:
				if err := command.PrintJSON(cmd.OutOrStdout(), createdTopic{topic.Name, topic.ID.String(), topic.Partitions, topic.Replicas, dryRun}); err != nil {
					return err
				}
			default:
				did := "Created"
				if dryRun {
					did = "Would create"
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s topic %s with %s of %s.\n", did, topic.Name, command.Plural(int64(topic.Partitions), "partition"), command.Plural(int64(topic.Replicas), "replica"))
			}
		}
		return failures.Error()
	}
	return cmd
}

// createdTopic is a line of `topic create --output json`.
type createdTopic struct {
	Topic             string `json:"topic"`
	ID                string `json:"id"`
	Partitions        int32  `json:"partitions"`
	ReplicationFactor int16  `json:"replicationFactor"`
	DryRun            bool   `json:"dryRun,omitempty"`
}
