package config

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/internal/system/redact"
)

func setCommand() *cobra.Command {
	var (
		c      command.Connection
		file   string
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "set " + entityUse + " KEY=VALUE...",
		Short: "Set configs",
		Long: `Set sets configs atomically. KEY+=VALUE adds to a list, and KEY-=VALUE removes from it.

These dynamic configs are stored in the cluster metadata and survive restarts; a broker's properties file stays as it is.

A key that ends in .ms also takes a time in s, min, h, d, w or y, and one that ends in .bytes a size such as 500MB or 8GiB.`,
		Example: `  millrace config set topic orders retention.ms=7d
  millrace config set topic orders cleanup.policy+=compact
  millrace config set group workers share.auto.offset.reset=earliest
  millrace config set broker 1 log.cleaner.threads=2`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeEntity(&c, "="),
	}
	c.Flags(cmd)
	c.ControllerFlag(cmd)
	cmd.Flags().StringVar(&file, "file", "", "a properties `FILE` of configs to set")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "have the cluster check everything, and set nothing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, words, err := parseEntity(cmd, args)
		if err != nil {
			return err
		}
		values, err := command.KeyValues("the config", words)
		if err != nil {
			return err
		}
		if file != "" {
			p, err := dial.Load(file, "")
			if err != nil {
				return fmt.Errorf("cannot read --file: %w", err)
			}
			for key, value := range p {
				if _, twice := values[key]; twice {
					return command.Usagef("%s is set in %s and on the command line", key, file)
				}
				values[key] = value
			}
		}
		if len(values) == 0 {
			return command.Usagef("%s needs KEY=VALUE", cmd.CommandPath())
		}
		if err := ResolveUnits(cmd, values); err != nil {
			return err
		}
		return alterEntity(cmd, &c, e, values, nil, dryRun)
	}
	return cmd
}

func deleteCommand() *cobra.Command {
	var (
		c      command.Connection
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:               "delete " + entityUse + " KEY...",
		Aliases:           []string{"unset"},
		Short:             "Reset configs to their inherited or default values",
		Example:           `  millrace config delete topic orders retention.ms`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeEntity(&c, ""),
	}
	c.Flags(cmd)
	c.ControllerFlag(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "have the cluster check everything, and delete nothing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, keys, err := parseEntity(cmd, args)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			return command.Usagef("%s needs the key of a config", cmd.CommandPath())
		}
		return alterEntity(cmd, &c, e, nil, keys, dryRun)
	}
	return cmd
}

func alterEntity(cmd *cobra.Command, c *command.Connection, e Entity, values map[string]string, unset []string, dryRun bool) error {
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	if e.Kind == kmsg.ConfigResourceTypeTopic && cl.Controllers == nil {
		if _, err := cl.Topic(cmd.Context(), e.Name); err != nil {
			return err
		}
	}
	if err := Alter(cmd, cl, e, values, unset, dryRun); err != nil {
		return err
	}
	WarnOfEffects(cmd, cl, values)
	return nil
}

// Alter is AlterConfigs for a change that the user has typed. It prints the outcome with its warnings.
func Alter(cmd *cobra.Command, cl *command.Cluster, e Entity, values map[string]string, unset []string, dryRun bool) error {
	changes := changesOf(values, unset)
	preview := effects.Preview{Warnings: effects.OfUnits(changes)}
	if cl.Client != nil { // controllers know no offsets
		preview = effects.OfSettings(cmd.Context(), cl.Client, e.Kind, e.Name, changes)
	}
	if err := AlterConfigs(cmd.Context(), cl, e, values, unset, dryRun); err != nil {
		return err
	}
	if preview.NoChange {
		fmt.Fprintf(cmd.OutOrStdout(), "Nothing to change in %s.\n", e)
	} else {
		fmt.Fprintf(cmd.OutOrStdout(), "%s %s: %s.\n", command.Did(cmd, "Altered", "Would alter"), e, Alterations(values, unset))
	}
	// Verdict: harmless.
	command.Warn(cmd, preview.Warnings...)
	return nil
}

// Alterations says what was altered in words, without the values of secrets.
func Alterations(values map[string]string, unset []string) string {
	var words []string
	for _, key := range command.SortedKeys(values) {
		value := values[key]
		if redact.IsSecret(strings.TrimRight(key, "+-")) {
			value = redact.Hidden
		}
		words = append(words, key+"="+value)
	}
	if len(unset) > 0 {
		words = append(words, "without "+strings.Join(unset, ", "))
	}
	return strings.Join(words, ", ")
}

// changesOf returns the changes that set and delete keys. A key that ends in + or - adds to a list or removes from it.
func changesOf(values map[string]string, unset []string) []configs.Change {
	changes := configs.Changes(values, unset)
	for i := range changes {
		change := &changes[i]
		if list, ok := strings.CutSuffix(change.Name, "+"); ok && change.Value != nil {
			change.Name, change.Op = list, kmsg.IncrementalAlterConfigOpAppend
		} else if list, ok := strings.CutSuffix(change.Name, "-"); ok && change.Value != nil {
			change.Name, change.Op = list, kmsg.IncrementalAlterConfigOpSubtract
		}
	}
	return changes
}

// AlterConfigs sets and deletes configs of an entity.
func AlterConfigs(ctx context.Context, c *command.Cluster, e Entity, values map[string]string, unset []string, dryRun bool) error {
	var keys []string
	changes := changesOf(values, unset)
	for _, change := range changes {
		keys = append(keys, change.Name)
	}
	editor := configs.Editor{To: c.Requestor(), Kind: e.Kind, CheckOnly: dryRun}
	refused, err := editor.AlterEach(ctx, map[string][]configs.Change{e.Name: changes})
	if refused[e.Name] != nil {
		return fmt.Errorf("%s was not changed: %w", e, NearestConfig(ctx, c, refused[e.Name], e.Kind, e.Name, keys))
	}
	return err
}

// NearestConfig adds to the error of a key that does not exist the one that was meant.
func NearestConfig(ctx context.Context, c *command.Cluster, err error, kind kmsg.ConfigResourceType, name string, keys []string) error {
	if !errors.Is(err, kerr.InvalidConfig) && !errors.Is(err, kerr.InvalidRequest) || strings.Contains(err.Error(), "did you mean") {
		return err
	}
	known := configKeys(ctx, c, kind, name)
	for _, key := range keys {
		if len(known) == 0 || slices.Contains(known, key) || !strings.Contains(err.Error(), key) || strings.HasPrefix(key, topicpolicy.KeyPrefix) {
			continue
		}
		if near := config.Nearest(key, slices.Values(known)); near != "" {
			return fmt.Errorf("%w; did you mean %s?", err, near)
		}
	}
	return err
}
