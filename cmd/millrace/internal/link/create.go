package link

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

// linkShape has the flags that configure a link.
type linkShape struct {
	file, profile string
	set           []string
	brokerFiles   bool
	plan          bool
}

// linkFlags are the flags that stand for one setting.
var linkFlags = []struct{ flag, key, help string }{
	{"from", kafka.LinkServers, "the brokers of the source, as a comma-separated list of `HOST:PORT`"},
	{"topics", kafka.LinkTopics, "the topics to replicate, as comma-separated Java regex `PATTERNS` that each match a whole name"},
	{"groups", kafka.LinkGroups, "the groups whose offsets are copied, as `PATTERNS`"},
	{"sync", linkproto.SyncKey, "further `KINDS` of metadata to replicate, separated by a comma: acls, quotas"},
	{"rate", kafka.LinkRate, "the maximum `BYTES` per second that each broker replicates, such as 50MiB" + command.RateUnit},
	{"writes", kafka.LinkWrites, "the `MODE` for writes to a linked topic: wait lets producers retry until the promotion, refuse fails them"},
	{"replication-factor", "link.replication.factor", "`N` replicas for each partition of a new linked topic (default as at the source)"},
}

func (s *linkShape) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	for _, one := range linkFlags {
		f.String(one.flag, "", one.help)
		complete := cobra.NoFileCompletions
		switch one.key {
		case kafka.LinkWrites:
			complete = cobra.FixedCompletions([]string{"wait", "refuse"}, cobra.ShellCompDirectiveNoFileComp)
		case linkproto.SyncKey:
			complete = cobra.FixedCompletions([]string{"acls", "quotas", "acls,quotas"}, cobra.ShellCompDirectiveNoFileComp)
		}
		cmd.RegisterFlagCompletionFunc(one.flag, complete)
	}
	f.Bool("standby", false, "keep this cluster ready for a failover: the source decides its ACLs, quotas, group offsets and topic names")
	f.StringVar(&s.file, "config", "", "a `FILE` of Kafka client properties for the source, such as security.protocol, sasl.* and ssl.*")
	f.StringVar(&s.profile, "from-profile", "", "the `NAME` of a profile, in place of --config")
	f.StringArrayVar(&s.set, "set", nil, "a setting of the link, as `KEY=VALUE`; overrides --config; may be repeated")
	f.BoolVar(&s.brokerFiles, "broker-files", false, "the paths of key stores are those on the brokers; otherwise the stores are read here and sent")
	planFlags(cmd, &s.plan, "have a broker test the connection and permissions at the source, and store nothing")
	command.Exclusive(cmd, "config", "from-profile")
	cmd.MarkFlagFilename("config", "properties")
	cmd.RegisterFlagCompletionFunc("set", cobra.NoFileCompletions)
	cmd.RegisterFlagCompletionFunc("from-profile", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return command.Profiles(), cobra.ShellCompDirectiveNoFileComp
	})
}

// settings reads the file and the flags.
func (s *linkShape) settings(cmd *cobra.Command) (map[string]string, error) {
	settings, err := s.fromFile(cmd)
	if err != nil {
		return nil, err
	}
	set, err := command.KeyValues("--set", s.set)
	if err != nil {
		return nil, err
	}
	maps.Copy(settings, set)
	for _, one := range linkFlags {
		if cmd.Flags().Changed(one.flag) {
			settings[one.key] = command.FlagText(cmd, one.flag)
		}
	}
	if f := cmd.Flags().Lookup("standby"); f.Changed {
		settings[linkproto.StandbyKey] = f.Value.String()
	}
	if cmd.Flags().Changed("rate") {
		rate, err := command.ParseRate("--rate", settings[kafka.LinkRate])
		if err != nil {
			return nil, err
		}
		settings[kafka.LinkRate] = fmt.Sprint(rate)
	}
	if !s.brokerFiles {
		if err := links.InlineStores(settings); err != nil {
			return nil, fmt.Errorf("%w; with --broker-files the brokers read it", err)
		}
	}
	return settings, nil
}

func (s *linkShape) fromFile(cmd *cobra.Command) (map[string]string, error) {
	file := s.file
	if s.profile != "" {
		profile, err := command.ChooseProfile(s.profile)
		if err != nil {
			return nil, err
		}
		file = profile.File
	}
	p, err := dial.LoadUnder(file, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot read the properties of the source: %w", err)
	}
	maps.DeleteFunc(p, func(key, _ string) bool { return command.IsServiceKey(key) })
	settings, ignored, err := links.Settings(p)
	if err != nil {
		return nil, command.Usagef("%s: %w", file, err)
	}
	if len(ignored) > 0 {
		cmd.PrintErrf("millrace: ignored, as they have no effect on a link: %s\n", strings.Join(ignored, ", "))
	}
	return settings, nil
}

func createCommand() *cobra.Command {
	var (
		c     command.Connection
		out   command.OutputFlag
		shape linkShape
	)
	cmd := &cobra.Command{
		Use:   "create LINK",
		Short: "Start replicating topics from another cluster",
		Long: `Create stores a link, and the brokers start replicating the matching topics, including those created later.

A broker first authenticates with the source and tests its permissions there. It needs READ and DESCRIBE_CONFIGS on the topics, and DESCRIBE
on the groups. For --sync it needs DESCRIBE (acls) and DESCRIBE_CONFIGS (quotas) on the cluster. The command names each missing permission.
The settings of groups also need DESCRIBE_CONFIGS on the groups, without which a planned promotion is refused.

With --standby, the defaults are --topics '.*' --groups '.*' --sync acls,quotas. The link then deletes the ACLs and quotas of clients
that the source lacks, and overwrites offsets that were committed here.`,
		Example: `  millrace link create eu --from kafka-1.eu:9092 --topics 'orders.*,_schemas' --groups '.*'
  millrace link create eu --config eu.properties --topics '.*' --rate 50MiB --plan
  millrace link create east --from east-1:9092 --standby`,
		Args:              command.Arguments(1, 1, "a name for the link"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	shape.flags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		settings, err := shape.settings(cmd)
		if err != nil {
			return err
		}
		if settings[kafka.LinkServers] == "" {
			return command.Usagef("say where the source is: --from HOST:PORT, or bootstrap.servers in the file of --config")
		}
		if linkproto.IsStandby(settings) {
			settings = withStandbyDefaults(settings)
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		var replaced []string
		if linkproto.IsStandby(settings) && !shape.plan {
			replaced, _ = links.RulesReplaced(cmd.Context(), cl.Client, args[0], settings, nil) // Create makes the same checks
		}
		l, err := links.Create(cmd.Context(), cl.Client, args[0], settings, shape.plan)
		switch {
		case err != nil:
			return fmt.Errorf("the link %s was not created: %w", args[0], err)
		case shape.plan:
			replaced, err := links.RulesReplaced(cmd.Context(), cl.Client, args[0], settings, nil)
			if err != nil {
				return err
			}
			return printChecked(cmd, out, args[0], replaced)
		}
		printReplaced(cmd, replaced)
		return printLinked(cmd, &c, out, l, withSource)
	}
	return cmd
}

func withStandbyDefaults(given map[string]string) map[string]string {
	settings := map[string]string{kafka.LinkTopics: ".*", kafka.LinkGroups: ".*", linkproto.SyncKey: "acls,quotas"}
	maps.Copy(settings, given)
	return settings
}

func printReplaced(cmd *cobra.Command, replaced []string) {
	if len(replaced) > 0 {
		cmd.PrintErrf("The link deletes or overwrites these ACLs and quotas:\n  %s\n", strings.Join(replaced, "\n  "))
	}
}

func printChecked(cmd *cobra.Command, out command.OutputFlag, link string, replaced []string) error {
	command.Unchecked(cmd, "settings of topics; `millrace link promote --plan` names those that differ once the topics are linked")
	if out.JSON {
		return command.PrintJSON(cmd.OutOrStdout(), struct {
			Link     string   `json:"link"`
			Ready    bool     `json:"ready"`
			Replaced []string `json:"replacedRules,omitempty"`
		}{link, true, replaced})
	}
	if len(replaced) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "The link would delete or overwrite these ACLs and quotas:\n  %s\n", strings.Join(replaced, "\n  "))
	}
	fmt.Fprintln(cmd.OutOrStdout(), "The source answers, and no right is missing there. Nothing was changed.")
	return nil
}

// sourceUse says whether a command may wait for the source of a link.
type sourceUse int

const (
	withSource sourceUse = iota
	withoutSource
)

// printLinked prints what a link replicates. With the source, it first waits for a synchronization, and it compares the two clusters.
func printLinked(cmd *cobra.Command, c *command.Connection, out command.OutputFlag, l *links.Link, use sourceUse) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), 30*time.Second)
	defer cancel()
	var s *links.Status
	var err error
	if use == withSource {
		s, err = l.Refresh(ctx)
	} else {
		s, err = l.Status(ctx)
	}
	if err != nil {
		return fmt.Errorf("the link is stored, but has not reported yet; %s shows it: %w", c.Suggest("link", "status", l.Name), err)
	}
	if out.JSON {
		return command.PrintJSON(cmd.OutOrStdout(), s)
	}
	w, linked := cmd.OutOrStdout(), int64(0)
	if s.Problem != "" {
		fmt.Fprintf(w, "%s: %s\n", s.Link, s.Problem)
	}
	for _, t := range s.Topics {
		if t.State == links.NotCopied {
			fmt.Fprintf(w, "%s is not copied: %s\n", t.Topic, t.Note)
		} else {
			linked++
		}
	}
	if use == withSource {
		behind, err := l.Behind(ctx)
		printLinkFindings(w, behind)
		if err != nil {
			fmt.Fprintf(w, "note: the groups and settings were not compared with the source's: %v\n", err)
		}
	}
	if linked > 0 && s.GroupPatterns == "" {
		fmt.Fprintln(w, "note: without --groups, the link copies no offsets of groups")
	}
	switch {
	case linked > 0:
		fmt.Fprintf(w, "Linked %s of %s. %s shows how far the copies are.\n", command.Plural(linked, "topic"), l.Name, c.Suggest("link", "status", l.Name))
	case linkproto.IsStandby(l.Settings):
		fmt.Fprintf(w, "The link %s has no copies. In the active cluster, it waits for `link back`.\n", l.Name)
	case s.TopicPatterns == "":
		fmt.Fprintf(w, "The link %s copies no topics until `link alter --topics` or `link back` names some.\n", l.Name)
	default:
		fmt.Fprintf(w, "The link %s copies no topic yet. A topic that its user may not describe at the source is hidden from it.\n", l.Name)
	}
	return nil
}

func alterCommand() *cobra.Command {
	var (
		c     command.Connection
		out   command.OutputFlag
		shape linkShape
		unset []string
	)
	cmd := &cobra.Command{
		Use:   "alter LINK",
		Short: "Change what a link replicates, or how it authenticates",
		Long: `Alter changes settings of a link. --config replaces all of security.protocol, sasl.* and ssl.*. A new address needs the
secrets again. A linked topic that no longer matches --topics keeps replicating until it is promoted or deleted.`,
		Example: `  millrace link alter eu --topics 'orders.*,invoices'
  millrace link alter eu --config eu.properties
  millrace link alter eu --unset link.rate`,
		Args:              command.Arguments(1, 1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, nil),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	shape.flags(cmd)
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "the `KEY` of a setting to delete; may be repeated")
	cmd.RegisterFlagCompletionFunc("unset", cobra.NoFileCompletions)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		settings, err := shape.settings(cmd)
		if err != nil {
			return err
		}
		if len(settings)+len(unset) == 0 {
			return command.Usagef("nothing to alter: say --topics, --groups, --config or another flag of `%s --help`", cmd.CommandPath())
		}
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			for _, key := range unset {
				if _, set := l.Settings[key]; !set {
					// Verdict: harmless.
					command.Warn(cmd, key+" is not set on the link "+l.Name)
				}
			}
			for _, key := range command.SortedKeys(l.Settings) {
				if _, again := settings[key]; shape.file+shape.profile != "" && links.Connects(key) && key != kafka.LinkServers && !again {
					unset = append(unset, key)
				}
			}
			use := withSource
			if links.IsDismissal(settings, unset) {
				use = withoutSource
			}
			var replaced []string
			if (linkproto.IsStandby(settings) || linkproto.IsStandby(l.Settings)) && !shape.plan && use == withSource {
				replaced, _ = l.RulesReplaced(cmd.Context(), settings, unset) // Alter makes the same checks
			}
			switch l, err := l.Alter(cmd.Context(), settings, unset, shape.plan); {
			case err != nil:
				return fmt.Errorf("the link %s was not altered: %w", args[0], err)
			case shape.plan:
				replaced, err := l.RulesReplaced(cmd.Context(), settings, unset)
				if err != nil {
					return err
				}
				return printChecked(cmd, out, args[0], replaced)
			default:
				printReplaced(cmd, replaced)
				return printLinked(cmd, &c, out, l, use)
			}
		})
	}
	return cmd
}
