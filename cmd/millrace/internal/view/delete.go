package view

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// deleter is the command view delete.
type deleter struct {
	command.Connection
	yes     command.YesFlag
	discard bool
}

func deleteCommand() *cobra.Command {
	var d deleter
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a view, but keep its topic",
		Long: `Delete removes the view's connector. The topic stays with its rows, and "millrace topic delete" removes it.

A stored view also leaves its state in the topic NAME-state, and a new view with the same name continues from there. --discard deletes
that state, also of a view that is deleted already. Totals whose input has expired cannot be computed again afterwards, so the
topic of a stored view has deletion.protection.enable=true.
It asks for confirmation on a terminal, but not in a script.`,
		Example: `  millrace view delete revenue
  millrace view delete revenue --discard`,
		Args: command.Arguments(1, 1, "the name of a view"), ValidArgsFunction: completeNames,
		RunE: withWorker(func(cmd *cobra.Command, w worker, args []string) error {
			if d.discard {
				return d.deleteWithState(cmd, w, view.Spec{Name: args[0]})
			}
			return d.delete(cmd, w, view.Spec{Name: args[0]})
		}),
	}
	d.Flags(cmd)
	workerFlag(cmd)
	command.DryRunFlag(cmd)
	d.yes.Flag(cmd)
	cmd.Flags().BoolVar(&d.discard, "discard", false, "also delete the state of a stored view")
	return cmd
}

func (d *deleter) delete(cmd *cobra.Command, w worker, v view.Spec) error {
	props, err := w.config(cmd.Context(), v.Name)
	if err != nil {
		return err
	}
	if !command.DryRun(cmd) {
		if err := d.yes.Confirm(cmd, "Delete the view %s?", v.Name); err != nil {
			return err
		}
		if err := w.call(cmd.Context(), http.MethodDelete, pathOf(v.Name), nil, nil); err != nil {
			return err
		}
	}
	stays := "Its topic stays."
	if view.IsStored(props) {
		stays = fmt.Sprintf("Its topic stays, and so does its state in %s.", v.StateTopic())
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s the view %s. %s\n", command.Did(cmd, "Deleted", "Would delete"), v.Name, stays)
	return err
}

func (d *deleter) deleteWithState(cmd *cobra.Command, w worker, v view.Spec) error {
	ctx := cmd.Context()
	var props map[string]string
	if err := w.get(ctx, pathOf(v.Name)+"/config", &props); err != nil {
		return err
	}
	cl, err := d.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	// Only the topic's records prove that it is this view's.
	switch owns, err := v.OwnsStateTopic(ctx, cl.Client); {
	case err != nil:
		return fmt.Errorf("nothing was deleted, because it is unknown whether %s has the view's state: %w", v.StateTopic(), err)
	case !owns || props != nil && !view.Is(props):
		return d.delete(cmd, w, v)
	}
	if err := command.Permitted(cmd, access.OnTopic(ctx, cl.Client, v.StateTopic(), kmsg.ACLOperationDelete)); err != nil {
		return fmt.Errorf("topic %s: %w", v.StateTopic(), err)
	}
	if !command.DryRun(cmd) {
		if err := d.yes.Confirm(cmd, "Only a backup can undo this. Delete the view %s and its state?", v.Name); err != nil {
			return err
		}
		if props != nil {
			if err := w.deleteWithOffsets(ctx, v.Name); err != nil {
				return err
			}
		}
		if err := deleteState(cmd, cl, v.StateTopic()); err != nil {
			return fmt.Errorf("the view is deleted, but not its state in %s; run the command again: %w", v.StateTopic(), err)
		}
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s the view %s and its state. Its topic stays.\n", command.Did(cmd, "Deleted", "Would delete"), v.Name)
	return err
}

// deleteState lifts the protection with which the view has created its state topic, and deletes the topic.
func deleteState(cmd *cobra.Command, cl *command.Cluster, topic string) error {
	ctx := cmd.Context()
	if policy, err := topics.PolicyOf(ctx, cl.Client, topic); err == nil && policy.CheckDelete() != nil {
		editor := configs.Editor{To: cl.Client, Kind: kmsg.ConfigResourceTypeTopic}
		if err := editor.Alter(ctx, topic, configs.To(topicpolicy.DeletionProtection, new("false"))); err != nil {
			return err
		}
	}
	return topics.One(topics.Delete(ctx, cl.Client, topic))
}
