package records

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/registry/serde"
)

// This file has the dry run of produce. It reads and encodes the input as the action does.

// checkCreation returns the number of partitions with which the cluster would create a topic for its first record.
func checkCreation(cmd *cobra.Command, c *command.Cluster, name string) (int, error) {
	const key = "auto.create.topics.enable"
	ctx := cmd.Context()
	var enabled *string
	if brokers, _ := c.Admin.ListBrokers(ctx); len(brokers) > 0 {
		settings, _ := configs.Query{Kind: configs.Broker, Keys: []string{key}}.Of(ctx, c.Client, fmt.Sprint(brokers[0].NodeID))
		enabled = settings.Value(key)
	}
	if enabled == nil {
		command.Unchecked(cmd, key)
	} else if !config.IsTrue(*enabled) {
		return 0, noTopic(ctx, c, name)
	}
	created, err := topics.Create(ctx, c.Client, true, topics.Spec{Name: name, Partitions: topics.Default, Replicas: topics.Default})
	if err := topics.One(created, err); err != nil {
		return 0, fmt.Errorf("topic %s: %w", name, err)
	}
	cmd.PrintErrf("Topic %s does not exist; the cluster would create it.\n", name)
	return int(created[0].Partitions), nil
}

// checkSchema says whether the registry would take a file.
func checkSchema(cmd *cobra.Command, registry *serde.Registry, topic, file string, draft subjects.Draft) error {
	if draft.Subject != topic+"-value" && draft.Subject != topic+"-key" { // only the writer knows the name of the record
		command.Unchecked(cmd, "the compatibility of "+file)
		return nil
	}
	outcome, err := schema.CheckRegister(cmd, registry.Client(), file, draft)
	if err == nil {
		cmd.PrintErrln(outcome)
	}
	return err
}

// checker checks that the topic takes the user's writes, and returns the check of one record.
func (w *writer) checker(cmd *cobra.Command, compressed bool) (func(*kgo.Record) error, error) {
	ctx := cmd.Context()
	if err := command.Permitted(cmd, access.OnTopic(ctx, w.Client, w.topic, kmsg.ACLOperationWrite)); err != nil {
		return nil, fmt.Errorf("topic %s: %w", w.topic, err)
	}
	policy, err := topics.PolicyOf(ctx, w.Client, w.topic)
	if err != nil {
		command.Unchecked(cmd, "the settings of the topic")
	}
	if err := policy.CheckWrite(); err != nil {
		return nil, err
	}
	maxBytes := w.maxMessageBytes(ctx)
	if compressed {
		command.Unchecked(cmd, "max.message.bytes, which counts compressed bytes")
	}
	return func(r *kgo.Record) error {
		if err := policy.CheckKey(r.Key); err != nil {
			return err
		}
		alone := record.NewBuilder(record.NewBuilderOptions())
		alone.Append(record.Record{Key: r.Key, Value: r.Value, Headers: appendHeaders(nil, r)})
		if !compressed && len(alone.Build(nil)) > maxBytes {
			return kerr.MessageTooLarge
		}
		return w.records.Check(r)
	}, nil
}
