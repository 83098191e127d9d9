package connect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/connectors"
)

func (c workerClient) set() *cobra.Command {
	var unset []string
	cmd := &cobra.Command{
		Use: "set NAME [KEY=VALUE…]", Short: "Change some settings of a connector, and keep the others",
		Example: "  millrace connect set archive tasks.max=4\n  millrace connect set archive --unset errors.tolerance",
		Args:    command.Arguments(1, -1, "the name of a connector"),
	}
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "the `KEY` of a setting to remove; may be repeated")
	command.DryRunFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		patch, err := parsePatch(args[1:], unset)
		if err != nil {
			return err
		}
		stored, err := c.config(cmd, name)
		if err != nil {
			return err
		}
		wanted := maps.Clone(stored)
		for _, key := range command.SortedKeys(patch) {
			switch _, exists := stored[key]; {
			case patch[key] != nil:
				wanted[key] = *patch[key]
			case exists:
				delete(wanted, key)
			default:
				// Verdict: harmless.
				command.Warn(cmd, key+" is not set there")
			}
		}
		switch {
		case maps.Equal(wanted, stored):
			fmt.Fprintf(cmd.OutOrStdout(), "Nothing to change in connector %s.\n", name)
			return nil
		case command.DryRun(cmd):
			err = Setup{}.checkValid(cmd, wanted)
		default:
			err = c.patch(cmd, name, patch, wanted)
		}
		if err != nil {
			return err
		}
		keys := strings.Join(command.SortedKeys(patch), ", ")
		fmt.Fprintf(cmd.OutOrStdout(), "%s %s of connector %s.\n", command.Did(cmd, "Changed", "Would change"), keys, name)
		if command.DryRun(cmd) {
			c.printChanges(cmd, command.SortedKeys(patch), stored, wanted)
		}
		return nil
	}
	return cmd
}

// withoutSecrets returns a configuration that can be printed.
func (c workerClient) withoutSecrets(cmd *cobra.Command, config map[string]string) map[string]string {
	var declared []connectors.Setting // none from a worker before Kafka 3.2
	_ = c.read(cmd, "/connector-plugins/"+url.PathEscape(config["connector.class"])+"/config", &declared)
	return connectors.WithoutSecrets(config, declared)
}

func (c workerClient) printChanges(cmd *cobra.Command, keys []string, stored, wanted map[string]string) {
	before, after := c.withoutSecrets(cmd, stored), c.withoutSecrets(cmd, wanted)
	for _, key := range keys {
		fmt.Fprintf(cmd.OutOrStdout(), "  %s: from %s to %s\n", key, cmp.Or(before[key], "(none)"), cmp.Or(after[key], "(none)"))
	}
	if stored["topics"] != wanted["topics"] {
		command.Unchecked(cmd, "whether the topics exist, which a worker does not report; compare them with `millrace topic list`")
	}
}

// parsePatch returns the new values by key, with nil for a key to remove.
func parsePatch(pairs, unset []string) (map[string]*string, error) {
	values, err := command.KeyValues("a setting", pairs)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(worker.ReadValues(values, "."), connectors.RefuseHidden(values)); err != nil {
		return nil, err
	}
	patch := map[string]*string{}
	for key, value := range values {
		patch[key] = &value
	}
	for _, key := range unset {
		if patch[key] != nil {
			return nil, command.Usagef("%s is both set and unset", key)
		}
		patch[key] = nil
	}
	if _, renames := patch["name"]; renames {
		return nil, command.Usagef("a connector cannot be renamed")
	}
	if len(patch) == 0 {
		return nil, command.Usagef("nothing to change: give KEY=VALUE or --unset KEY")
	}
	return patch, nil
}

// patch sends only the changes, so that concurrent changes of other keys survive. Workers before Kafka 3.8 need the whole configuration.
func (c workerClient) patch(cmd *cobra.Command, name string, patch map[string]*string, whole map[string]string) error {
	path := "/connectors/" + url.PathEscape(name) + "/config"
	_, err := c.call(cmd, "PATCH", path, patch)
	if refused, ok := errors.AsType[*workerError](err); ok && refused.status == http.StatusMethodNotAllowed {
		_, err = c.call(cmd, "PUT", path, whole)
	}
	return err
}
