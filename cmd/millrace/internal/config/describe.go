package config

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
)

func describeCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
		all bool
	)
	cmd := &cobra.Command{
		Use:   "describe " + entityUse + " [KEY...]",
		Short: "Show configs, where each comes from, and what a key means",
		Long: `Describe shows the configs that were set somewhere, and with --all the defaults too. SOURCE says where the value comes
from: the topic, the group, the broker, the cluster, the broker's properties file, or the default.

With keys it shows all about them: type, where else a value comes from, and what the key means.`,
		Example: `  millrace config describe topic orders
  millrace config describe topic orders retention.ms
  millrace config describe broker 1 --all`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeEntity(&c, ""),
	}
	c.Flags(cmd)
	c.ControllerFlag(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().BoolVarP(&all, "all", "a", false, "show configs that are at their default too")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, keys, err := parseEntity(cmd, args)
		if err != nil {
			return err
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		entries, err := pick(cmd, cl, e, keys, len(keys) > 0 || out.JSON)
		if err != nil {
			return err
		}
		if !all && len(keys) == 0 {
			entries = slices.DeleteFunc(entries, func(c configLine) bool { return c.Source == kmsg.ConfigSourceDefaultConfig.String() })
		}
		w := cmd.OutOrStdout()
		switch {
		case out.JSON:
			for _, line := range entries {
				if err := command.PrintJSON(w, line); err != nil {
					return err
				}
			}
		case len(keys) > 0:
			for i, line := range entries {
				if i > 0 {
					fmt.Fprintln(w)
				}
				line.explain(w)
			}
		case len(entries) == 0:
			cmd.PrintErrf("Nothing is set for %s; --all shows the defaults.\n", e)
		default:
			t := command.NewTable("KEY", "VALUE", "SOURCE")
			for _, line := range entries {
				t.Add(line.Key, line.shown(), sourceWords[line.Source])
			}
			t.Print(w)
		}
		return nil
	}
	return cmd
}

func getCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:   "get " + entityUse + " KEY...",
		Short: "Print only the value of a key, for scripts; several keys print as KEY=VALUE",
		Example: `  millrace config get topic orders retention.ms
  millrace config get broker 1 log.dirs`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeEntity(&c, ""),
	}
	c.Flags(cmd)
	c.ControllerFlag(cmd)
	out.Flag(cmd, "text")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, keys, err := parseEntity(cmd, args)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			c.Called = command.Called(cmd)
			return command.Usagef("%s needs a key; %s shows them", cmd.CommandPath(), c.Suggest(append([]string{"config", "describe"}, append(e.words(), "--all")...)...))
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		entries, err := pick(cmd, cl, e, keys, out.JSON)
		if err != nil {
			return err
		}
		var failures command.Failures
		for _, line := range entries {
			switch {
			case line.Sensitive && !out.JSON:
				failures.Add("%s is a secret, which no broker shows", line.Key)
			case out.JSON:
				if err := command.PrintJSON(cmd.OutOrStdout(), line); err != nil {
					return err
				}
			case len(keys) == 1:
				fmt.Fprintln(cmd.OutOrStdout(), command.OrNull(line.Value))
			default:
				fmt.Fprintf(cmd.OutOrStdout(), "%s=%s\n", line.Key, command.OrNull(line.Value))
			}
		}
		return failures.Error()
	}
	return cmd
}

// Entries returns the configs of an entity by name, with what the keys mean if that is wanted.
func Entries(ctx context.Context, c *command.Cluster, e Entity, docs bool) ([]configs.Entry, error) {
	entries, err := configs.Query{Kind: e.Kind, Synonyms: true, Docs: docs}.Of(ctx, c.Requestor(), e.Name)
	if err != nil {
		return nil, fmt.Errorf("the configs of %s: %w", e, err)
	}
	return entries, nil
}

// pick returns the configs of an entity: those of the keys, in their order, or all.
func pick(cmd *cobra.Command, c *command.Cluster, e Entity, keys []string, docs bool) ([]configLine, error) {
	ctx := cmd.Context()
	if e.Kind == kmsg.ConfigResourceTypeTopic && c.Controllers == nil {
		if _, err := c.Topic(ctx, e.Name); err != nil {
			return nil, err
		}
	}
	entries, err := Entries(ctx, c, e, docs)
	if err != nil {
		return nil, err
	}
	configured := slices.ContainsFunc(entries, func(entry configs.Entry) bool { return entry.Source == kmsg.ConfigSourceGroupConfig })
	if e.Kind == configs.Group && !configured && c.Client != nil {
		if group := effects.Group(ctx, c.Client, e.Name); group.Warning != "" {
			// Verdict: harmless.
			command.Warn(cmd, group.Warning)
		}
	}
	lines := make([]configLine, len(entries))
	for i, entry := range entries {
		lines[i] = newConfigLine(entry)
	}
	if len(keys) == 0 {
		return lines, nil
	}
	var picked []configLine
	for _, key := range keys {
		i := slices.IndexFunc(lines, func(l configLine) bool { return l.Key == key })
		if i < 0 {
			near := config.Nearest(key, func(yield func(string) bool) {
				for _, l := range lines {
					if !yield(l.Key) {
						return
					}
				}
			})
			switch {
			case near != "":
				return nil, fmt.Errorf("%s has no config %q; did you mean %s?", e, key, near)
			case e.Name == "" && e.Kind == kmsg.ConfigResourceTypeBroker:
				return nil, fmt.Errorf("%s has no config %q: here are only those that were set for all brokers; %s shows what a broker uses", e, key, c.From.Suggest("config", "describe", "broker", "ID"))
			}
			return nil, fmt.Errorf("%s has no config %q; %s shows what there is", e, key, c.From.Suggest(append([]string{"config", "describe"}, append(e.words(), "--all")...)...))
		}
		picked = append(picked, lines[i])
	}
	return picked, nil
}

// configLine is a line of `config describe --output json`.
type configLine struct {
	Key       string          `json:"key"`
	Value     *string         `json:"value"` // null also when it is a secret
	Source    string          `json:"source"`
	Type      string          `json:"type"`
	Sensitive bool            `json:"sensitive"`
	ReadOnly  bool            `json:"readOnly"`
	Synonyms  []configSynonym `json:"synonyms"`
	Doc       string          `json:"doc,omitempty"`
}

type configSynonym struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

func newConfigLine(entry configs.Entry) configLine {
	line := configLine{
		Key: entry.Name, Value: entry.Value, Source: entry.Source.String(), Type: strings.ToLower(entry.ConfigType.String()),
		Sensitive: entry.IsSensitive, ReadOnly: entry.ReadOnly, Synonyms: []configSynonym{},
	}
	if entry.Documentation != nil {
		line.Doc = *entry.Documentation
	}
	for _, s := range entry.ConfigSynonyms {
		line.Synonyms = append(line.Synonyms, configSynonym{s.Name, s.Value, s.Source.String()})
	}
	return line
}

// sourceWords say for people where a value comes from.
var sourceWords = map[string]string{
	kmsg.ConfigSourceDynamicTopicConfig.String():         "topic",
	kmsg.ConfigSourceGroupConfig.String():                "group",
	kmsg.ConfigSourceDynamicBrokerConfig.String():        "broker",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig.String(): "cluster",
	kmsg.ConfigSourceStaticBrokerConfig.String():         "file",
	kmsg.ConfigSourceDefaultConfig.String():              "default",
}

func (l configLine) shown() string {
	if l.Sensitive {
		return "(secret)"
	}
	return command.OrNull(l.Value)
}

// explain prints all about a key.
func (l configLine) explain(w io.Writer) {
	fmt.Fprintf(w, "%s = %s\n\n", l.Key, l.shown())
	fmt.Fprintf(w, "  %-8s %s\n", "Type", l.Type)
	fmt.Fprintf(w, "  %-8s %s\n", "Source", cmp.Or(sourceWords[l.Source], l.Source))
	if l.ReadOnly {
		fmt.Fprintf(w, "  %-8s only in the properties file, with a restart\n", "Change")
	}
	for i, s := range l.Synonyms {
		head := ""
		if i == 0 {
			head = "From"
		}
		value := command.OrNull(s.Value)
		if l.Sensitive {
			value = "(secret)"
		}
		fmt.Fprintf(w, "  %-8s %s=%s (%s)\n", head, s.Key, value, cmp.Or(sourceWords[s.Source], s.Source))
	}
	if l.Doc != "" {
		fmt.Fprintln(w)
		command.Fill(w, "  ", 2, l.Doc)
	}
}
