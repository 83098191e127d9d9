package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

// applying holds the flags of `apply` and runs the command.
type applying struct {
	command.Connection
	registry           schema.RegistryFlag
	out                command.OutputFlag
	yes                command.YesFlag
	files              manifest.Source
	applier            Applier
	watch              bool
	interval           time.Duration
	probes             string
	export, undeclared bool
	kinds              []string
	driftCode          int
}

func Command() *cobra.Command {
	var a applying
	cmd := &cobra.Command{
		Use:   "apply -f PATH",
		Short: "Make topics, groups, users, connectors and schemas match YAML files",
		Long: `Apply reads Strimzi's KafkaTopic, KafkaUser and KafkaConnector, and Millrace's Schema, Group, UserGroup, TopicPolicy,
MaterializedView, ClusterDefaults and RegistryDefaults, and changes what differs. It reads all files before it changes anything.

It deletes a resource only if its spec has "state: absent". A section that a resource has (config, authorization, quotas) is authoritative:
settings, ACLs and quotas that it does not list are removed. A section that it lacks is left alone. Defaults keep the settings
that they do not list. If they would shorten the retention of existing topics, apply asks on a terminal, and otherwise needs --yes.

--export prints what exists as such files, without secrets. Applying them changes nothing, and gives an empty cluster the same resources.

It exits with 1 if a resource has failed. With --dry-run it exits with --drift-exit-code if none has failed, and one differs.`,
		Example: `  millrace apply -f topics.yaml --dry-run
  millrace apply -f kafka/ --watch
  millrace apply --export --kinds KafkaTopic,Group
  kubectl get kafkatopics,kafkausers -o yaml | millrace apply -f -`,
		GroupID: command.ClientGroup,
		Args:    command.Arguments(0, 0, "files with -f"),
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.run(cmd) },
	}
	a.Connection.Flags(cmd)
	a.registry.Flag(cmd)
	a.out.Flag(cmd, "text")
	a.yes.Flag(cmd)
	f := cmd.Flags()
	f.String("connect", "", command.WorkerService.Usage("the `URL` of a Connect worker's REST API"))
	f.StringArrayVarP(&a.files.Paths, "file", "f", nil, "the `PATH` of a file or a directory, or - for stdin; may be repeated")
	f.StringVar(&a.files.Secrets, "secrets", "", "the `DIR` that has the file NAME/KEY for each secretKeyRef of a password")
	f.StringSliceVar(&a.files.Clusters, "cluster", nil, "skip resources whose label strimzi.io/cluster is not one of these `NAMES`")
	f.BoolVar(&a.applier.DryRun, "dry-run", false, "show the differences, have the cluster check them, and change nothing")
	f.BoolVarP(&a.watch, "watch", "w", false, "keep running, and apply again when the files change and after each --interval")
	command.DurationFlag(f, &a.interval, "interval", 5*time.Minute, "with --watch, the longest time between two runs")
	f.StringVar(&a.probes, "probes", "", "with --watch, answer /healthz and /readyz at `HOST:PORT`; it is ready after a run without a failure")
	command.DurationFlag(f, &a.applier.Wait, "wait", 0, "wait this long for the connectors to reach their states, and fail those that do not")
	f.IntVar(&a.driftCode, "drift-exit-code", 1, "with --dry-run, the exit `CODE` if a resource differs: 1, or 3 to 125")
	f.BoolVar(&a.undeclared, "undeclared", false, "also list the resources that exist and that no file names; they are not changed")
	f.BoolVar(&a.export, "export", false, "print the resources that exist as manifests, and change nothing")
	f.StringSliceVar(&a.kinds, "kinds", ExportedKinds(), "the `KINDS` that --export and --undeclared read: "+strings.Join(ExportedKinds(), ", "))
	f.Lookup("kinds").DefValue = "all"
	for _, other := range []string{"file", "secrets", "cluster", "dry-run", "watch", "wait", "undeclared", "output"} {
		command.Exclusive(cmd, "export", other)
	}
	command.Exclusive(cmd, "wait", "dry-run")
	cmd.RegisterFlagCompletionFunc("kinds", cobra.FixedCompletions(ExportedKinds(), cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("drift-exit-code", cobra.NoFileCompletions)
	cmd.RegisterFlagCompletionFunc("connect", cobra.NoFileCompletions)
	return cmd
}

func (a *applying) run(cmd *cobra.Command) error {
	a.applier.ConfirmRetention = func() bool {
		return a.yes.Yes || !a.watch && a.yes.WillPrompt(cmd) &&
			a.yes.Confirm(cmd, "The new defaults make existing topics keep fewer records; --dry-run counts them. Change the defaults?") == nil
	}
	unknown := slices.IndexFunc(a.kinds, func(kind string) bool { return !slices.Contains(ExportedKinds(), kind) })
	switch {
	case unknown >= 0 || len(a.kinds) == 0:
		return command.Usagef("--kinds is %q; the kinds are %s", strings.Join(a.kinds, ","), strings.Join(ExportedKinds(), ", "))
	case cmd.Flags().Changed("kinds") && !a.export && !a.undeclared:
		return command.Usagef("--kinds needs --export or --undeclared")
	case cmd.Flags().Changed("drift-exit-code") && (!a.applier.DryRun || a.watch):
		return command.Usagef("--drift-exit-code needs --dry-run, without --watch")
	case a.driftCode < 1 || a.driftCode == 2 || a.driftCode > 125:
		return command.Usagef("--drift-exit-code is %d; it is 1, or from 3 to 125", a.driftCode)
	case a.applier.Wait < 0:
		return command.Usagef("--wait is %v; it cannot be negative", a.applier.Wait)
	case !a.watch && cmd.Flags().Changed("interval"):
		return command.Usagef("--interval needs --watch")
	case !a.watch && a.probes != "":
		return command.Usagef("--probes needs --watch")
	case a.export:
		return a.printExport(cmd)
	case len(a.files.Paths) == 0 || slices.Contains(a.files.Paths, ""):
		return command.Usagef("%s needs -f with a file, a directory, or - for the input", cmd.CommandPath())
	case a.watch && slices.Contains(a.files.Paths, manifest.Stdin):
		return command.Usagef("--watch reads the files again and again, so it does not go together with -f -")
	case a.interval < time.Second:
		return command.Usagef("--interval is %v; it is at least 1s", a.interval)
	case a.watch:
		return a.keepApplying(cmd)
	}
	a.files.Input = cmd.InOrStdin()
	set, _, err := a.files.Read()
	if err != nil {
		return err
	}
	a.applier.Confirm = func(topic string) error {
		if a.yes.Confirm(cmd, "Delete %s and all records in it?", topic) != nil {
			return errors.New("the topic was not deleted")
		}
		return nil
	}
	tally, err := a.once(cmd, set, true)
	switch {
	case err != nil:
		return err
	case tally[Failed] > 0:
		return command.ExitCode(1)
	case a.applier.DryRun && tally.Differs():
		return command.ExitCode(a.driftCode)
	}
	return nil
}

// printExport is --export.
func (a *applying) printExport(cmd *cobra.Command) error {
	to, done, err := a.targets(cmd, new(manifest.Set))
	if err != nil {
		return err
	}
	defer done()
	manifests, warnings, err := Export(cmd.Context(), to, a.kinds)
	if err != nil {
		return err
	}
	for _, warning := range warnings {
		// Verdict: harmless: An export changes nothing, and names each resource that it leaves out.
		command.Warn(cmd, warning)
	}
	_, err = cmd.OutOrStdout().Write(manifests)
	return err
}

// keepApplying is --watch. Only a wrong command line ends it: files and clusters may recover.
func (a *applying) keepApplying(cmd *cobra.Command) (fatal error) {
	if _, err := a.Read(); err != nil {
		return err
	}
	var applied atomic.Bool
	if a.probes != "" {
		stop, err := serveProbes(cmd, a.probes, applied.Load)
		if err != nil {
			return err
		}
		defer stop()
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	first := true
	Watch(ctx, a.files, a.interval, func(set *manifest.Set, err error, fresh bool) bool {
		var tally Tally
		if err == nil {
			tally, err = a.once(cmd, set, fresh)
		}
		if _, usage := errors.AsType[command.UsageError](err); usage && first {
			fatal = err
			cancel()
		} else if err != nil && ctx.Err() == nil {
			for line := range strings.SplitSeq(err.Error(), "\n") {
				cmd.PrintErrln("millrace:", line)
			}
		}
		first = false
		applied.Store(err == nil && tally[Failed] == 0)
		return applied.Load()
	})
	return fatal
}

// once applies the resources. Unless the files are fresh, it prints only changes and failures.
func (a *applying) once(cmd *cobra.Command, set *manifest.Set, fresh bool) (Tally, error) {
	to, done, err := a.targets(cmd, set)
	if err != nil {
		return nil, err
	}
	defer done()
	w := cmd.OutOrStdout()
	report := func(r Result) {
		switch {
		case !fresh && (r.Outcome == Unchanged || r.Outcome == Skipped):
		case a.out.JSON:
			err = errors.Join(err, command.PrintJSON(w, r))
		default:
			fmt.Fprint(w, r.Text())
		}
		if r.Error != "" {
			cmd.PrintErrln("millrace:", r.Failure())
		}
	}
	tally := a.applier.Apply(cmd.Context(), set, to, report)
	if a.undeclared && fresh {
		existing, _, unlisted := Inventory(cmd.Context(), to, a.kinds)
		for _, r := range Undeclared(existing, set) {
			tally[r.Outcome]++
			report(r)
		}
		err = errors.Join(err, unlisted)
	}
	if err = errors.Join(err, cmd.Context().Err()); err != nil || a.out.JSON || !fresh && !tally.Differs() && tally[Failed] == 0 {
		return tally, err
	}
	summary := tally.String()
	if a.applier.DryRun {
		summary += " in a dry run, which changes nothing"
	}
	if a.watch {
		summary = time.Now().Format(time.RFC3339) + " " + summary
	}
	_, err = fmt.Fprintln(w, summary+".")
	return tally, err
}

// targets opens the clients that the resources need. Each run reads the properties again, so that --watch takes up new credentials.
func (a *applying) targets(cmd *cobra.Command, set *manifest.Set) (to Targets, done func(), err error) {
	lists := func(kinds ...string) bool {
		return (a.export || a.undeclared) && slices.ContainsFunc(kinds, func(kind string) bool { return slices.Contains(a.kinds, kind) })
	}
	if len(set.Schemas)+len(set.RegistryDefaults) > 0 || lists(manifest.KindSchema, manifest.KindRegistryDefaults) {
		if to.Registry, err = a.registry.Client(); err != nil {
			return to, nil, err
		}
	}
	if len(set.Connectors) > 0 || lists(manifest.KindConnector, manifest.KindView) {
		to.RegistryURL = RegistryURL(cmd)
		worker := command.WorkerService
		worker.Flag = "connect"
		if to.Worker, err = worker.Open(cmd); err != nil {
			return to, nil, err
		}
		to.Worker.Client.Timeout = 0 // some answers wait for a rebalance; each resource has a deadline
	}
	if len(set.Topics)+len(set.Groups)+len(set.Users)+len(set.Policies)+len(set.ClusterDefaults) > 0 ||
		lists(manifest.KindTopic, manifest.KindClientGroup, manifest.KindUser, manifest.KindPolicy, manifest.KindClusterDefaults) {
		cl, err := a.Open(cmd, func(p dial.Properties) ([]kgo.Opt, error) {
			to.Properties = p
			return nil, nil
		})
		if err != nil {
			return to, nil, err
		}
		to.Kafka, to.Placement = cl.Client, func(ctx context.Context) (balance.Cluster, []kafka.TopicPartition, error) { return placed(ctx, cl) }
	}
	return to, func() {
		if to.Kafka != nil {
			to.Kafka.Close()
		}
		if to.Worker != nil {
			to.Worker.Client.CloseIdleConnections()
		}
	}, nil
}

// RegistryURL returns the address of the schema registry that a command has, without credentials. It is "" if there is none.
func RegistryURL(cmd *cobra.Command) string {
	p, err := command.RegistryService.Properties(cmd)
	if address := p["schema.registry.url"]; err == nil && address != "off" {
		return withoutLogin(address)
	}
	return ""
}

// placed is ReadPlacement for package apply.
func placed(ctx context.Context, c *command.Cluster) (balance.Cluster, []kafka.TopicPartition, error) {
	l, err := cluster.ReadPlacement(ctx, c)
	if err != nil {
		return balance.Cluster{}, nil, err
	}
	return l.Cluster, l.Names, nil
}
