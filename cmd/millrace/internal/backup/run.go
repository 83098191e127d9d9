package backup

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

func runCommand() *cobra.Command {
	var (
		c                   command.Connection
		rate, address, thin string
		o                   = backup.Options{Every: backup.DefaultEvery, Prove: backup.DefaultProve}
	)
	cmd := &cobra.Command{
		Use:   "run [LOCATION]",
		Short: "Back up a cluster continuously",
		Long: `Run reads the cluster as a client, and writes to no topic. It writes a last restore point when it is stopped, and continues from
its last restore point after a shutdown or a crash. It deletes what is older than --keep, if the store allows that. It watches the
store, and rewrites any objects that the store has lost. If two runs write to one location, the one that started later exits.

` + locationHelp,
		Example: `  millrace backup run s3://acme/prod -b kafka-1:9092 --keep 7d
  millrace backup run /mnt/backup --exclude 'logs-.*' --metrics :9645
  millrace backup run /mnt/backup --once`,
		Args: optionalLocation,
	}
	c.Flags(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&o.Topics, "topics", nil,
		"the `TOPICS` to copy, as names or regular expressions (default without --exclude: as in the last run, initially all)")
	f.StringSliceVar(&o.Exclude, "exclude", nil, "`TOPICS` to leave out")
	f.BoolVar(&o.Narrow, "narrow", false, "allow --topics and --exclude to drop topics that the last restore point contains")
	f.StringSliceVar(&o.Positions, "positions", nil,
		"`TOPICS` that store connector offsets, in addition to those recognized by their Connect record keys (default "+backup.DefaultPositions+")")
	f.StringSliceVar(&o.Schemas, "schemas", nil, "the `TOPICS` of schema registries (default _schemas)")
	f.StringSliceVar(&o.RenewNow, "renew-now", nil, "`TOPICS` to copy again in full")
	f.Var(span{&o.Every}, "every", "the time between two restore points")
	f.Var(span{&o.Keep}, "keep", "how long a restore point is kept; at least 1d (default: as in the last run, initially 7d)")
	f.Var(span{&o.Renew}, "renew",
		"the age at which records that the cluster still has are copied again (default: as in the last run, initially 14d)")
	f.StringVar(&thin, "thin", "",
		"beyond --keep, keep one restore point per PERIOD for TIME: `PERIOD:TIME`, such as 1d:365d, or off (default: as in the last run, initially off)")
	f.Var(optionalSpan{span{&o.Prove}}, "prove",
		"the interval at which the newest restore point is verified by reading all of it, or off; a shorter --keep shortens the default")
	f.StringVar(&rate, "rate", "", "the maximum number of `BYTES` to read per second, such as 50MiB"+command.RateUnit+" (default: no limit)")
	f.BoolVar(&o.Once, "once", false, "exit after one exact restore point")
	f.BoolVar(&o.Existing, "existing", false, "fail if the location has no backup, as when its disk is not mounted")
	f.StringVar(&address, "metrics", "", "serve /metrics and /findings at `HOST:PORT`")
	command.RunLogged(cmd, "warn", func(cmd *cobra.Command, args []string, log command.Logger) (err error) {
		o.ProveGiven = f.Changed("prove")
		if o.Rate, err = parseRate(rate); err != nil {
			return err
		}
		if o.Thin, err = parseThin(thin); err != nil {
			return err
		}
		if o.Keep != 0 && o.Keep < backup.MinKeep {
			return command.Usagef("--keep is at least %s", span{new(backup.MinKeep)})
		}
		return withStore(&c.PropertyFlags, cmp.Or(args...), func(s store.Store) error {
			o.Store, o.Log, o.Metrics = s, log, new(backup.Metrics)
			reports, stop, err := Watch(cmd, &o, "--metrics", address)
			if err != nil {
				return err
			}
			defer stop()
			return run(cmd, &c, o, reports)
		})
	})
	return cmd
}

// Watch gives a backup a watchdog, and serves its metrics and findings at the address of a flag until stop is called.
// The caller starts the reporter.
func Watch(cmd *cobra.Command, o *backup.Options, flag, address string) (_ *reporter.Reporter, stop func(), _ error) {
	r := reporter.New(reporter.Config{Service: finding.BackupKind + "/" + o.Store.String(), Log: o.Log,
		Otherwise: flag + " serves /findings and /metrics"})
	o.Watchdog = backup.NewWatchdog(r.Board, *o)
	own, figures := reporter.Group{r}, o.Metrics
	write := func(w io.Writer) {
		metrics.Write(w, figures.Families()...)
		own.Metrics(w)
	}
	stop, err := command.ServeMetrics(cmd, "backup", address, o.Log, write, own.ServeHTTP)
	return r, stop, err
}

func run(cmd *cobra.Command, c *command.Connection, o backup.Options, reports *reporter.Reporter) error {
	cl, err := c.Open(cmd, func(p dial.Properties) (_ []kgo.Opt, err error) { // it explains a wrong address or login
		reports.WatchCertificates(p)
		o.Client, err = dial.Options(cmd.Context(), p)
		return nil, err
	})
	if err != nil {
		return err
	}
	o.Client = transport.LogTimeouts(o.Client, o.Log)
	reports.WatchTimeouts(o.Client)
	warnOfUnmatched(cmd, cl, o.Exclude)
	cl.Close()
	fmt.Fprintf(cmd.OutOrStdout(), "Backing up %s to %s.\n", c.Address, o.Store)
	quiet, leftOut := false, ""
	var positions []string
	o.OnPoint = func(p backup.Progress) {
		reports.SetChecks(checkCoverage(p))
		reports.Enrol()
		if p.Number == 1 {
			fmt.Fprintln(cmd.OutOrStdout(), "This is a new backup: the location had no points.")
		}
		if p.LeftOut != leftOut {
			leftOut = p.LeftOut
			fmt.Fprintln(cmd.OutOrStdout(), "note:", leftOut)
		}
		if len(p.Positions) > 0 && !slices.Equal(p.Positions, positions) {
			positions = p.Positions
			fmt.Fprintf(cmd.OutOrStdout(), "Topics with positions of connectors: %s.\n", strings.Join(positions, ", "))
		}
		if !quiet || p.Kind == format.Partial || cmd.Context().Err() != nil {
			printPoint(cmd.OutOrStdout(), p)
		}
		quiet = p.Kind != format.Partial && !o.Once
	}
	if o.Once { // its exit code is its report
		reports.Start(nil)
	} else {
		reports.Start(o.Client)
	}
	err = backup.Run(cmd.Context(), o)
	reports.Stop(err)
	return kafkaerr.Explain(err)
}

// checkCoverage evaluates the production checklist for the topics that a backup leaves out.
func checkCoverage(p backup.Progress) finding.Checks {
	withData := func(topics []string) []string {
		return slices.DeleteFunc(slices.Sorted(slices.Values(topics)), copyrules.OfCanary)
	}
	checks := finding.Checks{finding.CheckCoverage: nil, finding.CheckExclusions: nil}
	for _, topic := range withData(p.Unselected) {
		checks.Fail(finding.CheckCoverage, "--topics leaves out the topic %s", topic)
	}
	excluded := withData(p.Excluded)
	for _, topic := range excluded {
		checks.Fail(finding.CheckExclusions, "--exclude leaves out the topic %s", topic)
	}
	if len(excluded) > 0 && p.Topics == 0 {
		checks.Fail(finding.CheckCoverage, "--exclude leaves no topic to back up")
	}
	return checks
}

// warnOfUnmatched names the values of --exclude that match no topic. They are no error, because the topic may be created later.
func warnOfUnmatched(cmd *cobra.Command, cl *command.Cluster, exclude []string) {
	if len(exclude) == 0 {
		return
	}
	topics, err := cl.Admin.ListTopicsWithInternal(cmd.Context())
	if err != nil {
		return // the backup reports it
	}
	names := topics.Names()
	for _, text := range exclude {
		if pattern, err := format.ParseTopics(text); err == nil && !slices.ContainsFunc(names, pattern.Match) {
			// Verdict: setting --topics --exclude: The user has changed what the backup has.
			command.Warn(cmd, "--exclude "+text+" matches no topic")
		}
	}
}

func printPoint(w io.Writer, p backup.Progress) {
	fmt.Fprintf(w, "Point %s, %s: %s, %s, %s copied", format.Stamp(p.Time), p.Kind,
		count(p.Topics, "topic"), count(p.Groups, "group"), command.Size(p.Bytes))
	if p.Kind == format.Partial && p.Lag > 0 {
		fmt.Fprintf(w, ", %s to go", command.Plural(p.Lag, "record"))
	}
	fmt.Fprintln(w, strings.Join(append([]string{""}, p.Reasons...), "; ")+".")
}
