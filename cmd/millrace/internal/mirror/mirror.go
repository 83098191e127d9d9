// Package mirror is `millrace mirror`.
package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/mirror"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "mirror",
		GroupID: command.ClientGroup,
		Short:   "Copy topics between clusters",
		Long:    `Mirror copies topics between clusters, from a MirrorMaker 2 configuration file (mm2.properties).`,
		Example: `  millrace mirror plan mm2.properties
  millrace mirror run mm2.properties
  millrace mirror status mm2.properties
  millrace mirror promote mm2.properties us`,
		Args: cobra.ArbitraryArgs,
		RunE: command.Parent,
	}
	cmd.AddCommand(planCommand(), runCommand(), statusCommand(), promoteCommand(), failbackCommand(), verifyCommand())
	return cmd
}

func planCommand() *cobra.Command {
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use:   "plan FILE",
		Short: "Draw the replication flows of a file, and check them for loops",
		Long: `Plan reads a file and connects to no cluster. It draws the replication flows, and explains why no record can return to a
cluster that it came from. If there is such a loop, it prints the path and fails.`,
		Example: `  millrace mirror plan mm2.properties`,
		Args:    command.Arguments(1, 1, "the path of a properties file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			layout, err := readLayout(args[0])
			if err != nil {
				return err
			}
			plan, err := layout.Plan()
			if err != nil {
				return err
			}
			if err := out.Print(cmd, newPlanJSON(plan), plan.String()); err != nil {
				return err
			}
			var faults []error
			for _, fault := range plan.Faults {
				faults = append(faults, errors.New(fault))
			}
			return errors.Join(faults...)
		},
	}
	out.Flag(cmd, "text")
	return cmd
}

// readLayout reads a file for MirrorMaker 2, whose mirror another program may run with handlers of its own.
func readLayout(file string) (*mirror.Layout, error) { return parseLayout(file, mirror.Inspect) }

func parseLayout(file string, parse func(map[string]string) (*mirror.Layout, error)) (*mirror.Layout, error) {
	properties, err := worker.ReadFile(file)
	if err != nil {
		return nil, err
	}
	layout, err := parse(properties)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return layout, nil
}

func runCommand() *cobra.Command {
	var metrics string
	var clusters []string
	cmd := &cobra.Command{
		Use:   "run FILE",
		Short: "Run the replication flows of a file",
		Long: `Run copies topics between clusters until it is stopped, as the file says. Source offsets are kept in the target clusters, where
Apache Kafka's MirrorMaker 2 finds them, too. Several processes with the same file share the work.`,
		Example: `  millrace mirror run mm2.properties
  millrace mirror run mm2.properties --clusters us   only what is copied to us`,
		Args: command.Arguments(1, 1, "the path of a properties file"),
	}
	cmd.Flags().StringVar(&metrics, "metrics", "", "where GET /metrics for Prometheus and GET /findings are served, as HOST:PORT")
	cmd.Flags().StringSliceVar(&clusters, "clusters", nil, "the clusters to copy to; by default all of the file")
	command.RunLogged(cmd, "warn", func(cmd *cobra.Command, args []string, log command.Logger) error {
		return runMirror(cmd, args[0], clusters, metrics, log)
	})
	return cmd
}

func runMirror(cmd *cobra.Command, file string, clusters []string, metrics string, log command.Logger) error {
	layout, err := parseLayout(file, mirror.Parse)
	if err != nil {
		return err
	}
	plan, err := layout.Plan()
	if err != nil {
		return err
	}
	for _, fault := range plan.Faults {
		// Verdict: harmless.
		log.Warn(fault)
	}
	var out sync.Mutex
	r := mirror.Runner{Layout: layout, Targets: clusters, Client: command.ConnectClientIn(cmd.Context()), Log: log, Report: true,
		Started: func(source, target string) {
			out.Lock()
			defer out.Unlock()
			fmt.Fprintf(cmd.OutOrStdout(), "The flow %s->%s runs.\n", source, target)
		}}
	stop, err := command.ServeMetrics(cmd, "mirror", metrics, log, r.Metrics, r.ServeFindings)
	if err != nil {
		return err
	}
	defer stop()
	return kafkaerr.Explain(r.Run(cmd.Context()))
}

func statusCommand() *cobra.Command {
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use:   "status FILE",
		Short: "Show the lag of each replication flow",
		Long: `Status compares the source offsets that flows have stored with the end offsets of the topics that they copy: how many records
the target does not have yet, and how old the first of them is. LOST counts the offsets that the source deleted before they were copied, and
those whose copies the target has lost. BEHIND TRANSACTIONS counts the offsets from the first open transaction of each partition on, which
RECORDS BEHIND leaves out. Where several regions write to the same topics, their logs interleave differently: a second table says how many
records a group would read again at most if it failed over to another region.

It also compares topics, retained records, configurations, ACLs, schemas and the offsets of groups, names each difference, and says by
the rules of promote whether each region is ready for a failover. It is not if a flow on a route into it is stopped or stalled; status waits
15 seconds or more for a partition that does not advance. Neither that nor a difference changes the exit status; verify fails on differences.`,
		Example: `  millrace mirror status mm2.properties`,
		Args:    command.Arguments(1, 1, "the path of a properties file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			layout, err := readLayout(args[0])
			if err != nil {
				return err
			}
			r := mirror.Runner{Layout: layout, Client: command.ConnectClientIn(cmd.Context())}
			flows, err := r.Status(cmd.Context())
			if err != nil {
				return err
			}
			t := command.NewTable("FLOW", ">TOPICS", ">RECORDS BEHIND", ">TIME BEHIND", ">LOST", ">BEHIND TRANSACTIONS")
			var errs []error
			for _, f := range flows {
				if f.Err != nil {
					t.Add(f.Flow, "?", "?", "?", "?", "?")
					errs = append(errs, fmt.Errorf("%s: %w", f.Flow, kafkaerr.Explain(f.Err)))
					continue
				}
				t.Add(f.Flow, f.Topics, f.Records, f.Behind.Round(time.Second), f.Lost(), f.Transactions.Records())
				if err := f.Doubt(); err != nil {
					cmd.PrintErrf("millrace: %s: %v\n", f.Flow, err)
				}
			}
			if !out.JSON {
				t.Print(cmd.OutOrStdout())
			}
			printGaps(cmd, flows)
			assessed := r.Assess(cmd.Context(), flows)
			for i, f := range assessed.Flows {
				if f.Err != nil && flows[i].Err == nil {
					errs = append(errs, fmt.Errorf("%s: %w", f.Flow, kafkaerr.Explain(f.Err)))
				}
			}
			groups, err := r.GroupsAfter(cmd.Context(), assessed.Flows)
			if err != nil {
				errs = append(errs, kafkaerr.Explain(err))
			}
			if out.JSON {
				return errors.Join(append(errs, command.PrintJSON(cmd.OutOrStdout(), newStatusJSON(assessed, groups)))...)
			}
			if len(groups) > 0 {
				fmt.Fprintln(cmd.OutOrStdout())
				t := command.NewTable("GROUP", "GOING ON IN", ">READS AGAIN AT MOST")
				for _, g := range groups {
					t.Add(g.Group, g.Region, g.Again)
				}
				t.Print(cmd.OutOrStdout())
			}
			fmt.Fprintln(cmd.OutOrStdout())
			for _, f := range flows {
				printTransactions(cmd, f.Flow, f.Transactions)
			}
			printMismatches(cmd, assessed.Mismatches)
			printExcluded(cmd, assessed.Verdicts...)
			for _, v := range assessed.Verdicts {
				fmt.Fprintln(cmd.OutOrStdout(), v.Summary)
			}
			return errors.Join(errs...)
		},
	}
	out.Flag(cmd, "table")
	return cmd
}

// Script is Kafka's script that starts MirrorMaker 2.
func Script() *cobra.Command {
	const usage = "usage: connect-mirror-maker [-h] [--clusters CLUSTER [CLUSTER ...]] mm2.properties"
	return &cobra.Command{
		Use:                "connect-mirror-maker",
		Short:              "Kafka's script that starts MirrorMaker 2, as `millrace mirror run` does",
		GroupID:            command.KafkaGroup,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			var file string
			var clusters []string
			for i, word := range args {
				switch {
				case word == "-h" || word == "--help":
					cmd.Println(usage)
					return nil
				case word == "-daemon":
					return fmt.Errorf("-daemon is not there: have a service manager run it, or `nohup connect-mirror-maker %s &`", strings.Join(args[i+1:], " "))
				case word == "--clusters":
				case strings.HasPrefix(word, "-"):
					return command.Usagef("unrecognized argument %s; %s", word, usage)
				case slices.Contains(args[:i], "--clusters") && (file != "" || i < len(args)-1):
					clusters = append(clusters, word)
				case file == "":
					file = word
				default:
					return command.Usagef("unrecognized argument %s; %s", word, usage)
				}
			}
			if file == "" {
				return command.Usagef("too few arguments; %s", usage)
			}
			return runMirror(cmd, file, clusters, "", command.NewLogger(cmd.ErrOrStderr(), 0))
		},
	}
}
