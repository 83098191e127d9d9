package backup

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// restoring has the flags of `backup restore` and of `topic undelete`.
type restoring struct {
	restore.Options
	c          command.Connection
	out        command.OutputFlag
	yes        command.YesFlag
	from, rate string
	without    []string
	plan       bool
}

func restoreCommand() *cobra.Command {
	var r restoring
	var when moment
	cmd := &cobra.Command{
		Use:   "restore [TOPIC...]",
		Short: "Restore a whole cluster or some topics to a point in time",
		Long: `Restore creates topics with the records and offsets of a restore point, and restores the committed offsets of their consumer
groups. It never changes an existing topic. A TOPIC may be a regular expression. Without a TOPIC it restores all topics and, unless
they are renamed, the cluster's default configs, quotas, users and ACLs.

--groups also resets the named groups to the restore point in topics that are not restored. With --groups and no TOPIC, only those
offsets are restored.

The brokers fetch the records from this command, so they must be able to reach it. The topics are read-only until all records have
arrived. To resume an interrupted restore, run the same command again. --plan runs only the checks, and exits with 1 if one fails.`,
		Example: `  millrace backup restore --from s3://acme/prod -b new:9092 --plan
  millrace backup restore --at 2026-12-26T11:40:00Z
  millrace backup restore orders --at -1h --as orders-before
  millrace backup restore 'shop\..*' --at -1h --prefix before.
  millrace backup restore invoices --groups billing --at -1h`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	r.flags(cmd)
	when.flags(cmd)
	cmd.Flags().StringSliceVar(&r.Exclude, "exclude", nil, "`TOPICS` to leave out, as names or regular expressions")
	cmd.Flags().StringSliceVar(&r.Groups, "groups", nil, "`GROUPS` whose offsets are restored in all topics, as names or regular expressions")
	cmd.Flags().StringVar(&r.Prefix, "prefix", "", "prefix each topic name with this `TEXT`, and restore no group offsets")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if r.At, r.Accept, err = when.read(cmd, time.Now()); err != nil {
			return err
		}
		r.AtText = when.at
		return r.run(cmd, args)
	}
	return cmd
}

// UndeleteCommand returns `millrace topic undelete`.
func UndeleteCommand() *cobra.Command {
	var r restoring
	r.Undelete = true
	cmd := &cobra.Command{
		Use:   "undelete TOPIC",
		Short: "Restore a deleted topic from a backup",
		Long: `Undelete restores all that "millrace backup run" had copied of a deleted topic, with its settings and the offsets of its
groups. Records that the backup had not fetched before the deletion are missing. Without a backup there is no undelete.`,
		Example: `  millrace topic undelete invoices
  millrace topic undelete invoices --from s3://acme/prod --as invoices-old`,
		Args:              command.Arguments(1, 1, "the name of a topic"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              r.run,
	}
	r.flags(cmd)
	return cmd
}

const (
	skipDamagedHelp = "read all records first, list the damaged offsets, and skip them"
	withErasedHelp  = "include the values that \"topic erase\" has removed"
)

func (r *restoring) flags(cmd *cobra.Command) {
	cmd.PreRunE = command.FindBackupOfUp
	r.c.Flags(cmd)
	r.out.Flag(cmd, "text")
	r.yes.Flag(cmd)
	f := cmd.Flags()
	f.StringVar(&r.from, "from", "", "the `LOCATION` of the backup (default $"+locationVariable+", or "+locationKey+" of the profile)")
	f.BoolVar(&r.plan, "plan", false, "run the checks, and change nothing")
	f.BoolVar(&r.plan, "dry-run", false, "the same as --plan")
	f.StringVar(&r.As, "as", "", "restore the topic under another `NAME`, and restore no group offsets")
	f.StringSliceVar(&r.without, "without", nil, "`PARTS` to leave out: groups, letters, defaults, quotas, users, acls")
	f.BoolVar(&r.SkipDamaged, "skip-damaged", false, skipDamagedHelp)
	f.BoolVar(&r.WithErased, "with-erased", false, withErasedHelp)
	f.BoolVar(&r.IgnoreSchemas, "ignore-schemas", false, "restore records even if their schema ids mean other schemas in this cluster's registry")
	f.BoolVar(&r.IgnoreMirror, "ignore-mirror", false, "restore topics that a mirror in provenance mode writes in this cluster")
	f.BoolVar(&r.OriginalRetention, "original-retention", false, "do not add the age of the restore point to retention.ms and min.compaction.lag.ms")
	f.StringVar(&r.rate, "rate", "", "the maximum `BYTES` per second that each broker fetches"+command.RateUnit+" (default: no limit)")
	f.StringVar(&r.Listen, "listen", "", "where the brokers connect to this command, as `HOST:PORT` (default: a free port)")
	f.StringVar(&r.Advertise, "advertise", "", "the `HOST:PORT` at which the brokers reach --listen, if that differs")
	command.DurationFlag(f, &r.Timeout, "wait", restore.DefaultTimeout, "how long to wait without progress before giving up")
}

func (r *restoring) read(names []string) (err error) {
	for _, name := range names {
		if strings.Contains(name, "/") {
			return command.Usagef("%s is not a topic; --from names the backup", name)
		}
	}
	r.Topics = names
	if r.As != "" && len(names) != 1 {
		return command.Usagef("--as needs exactly one topic")
	}
	if r.Advertise != "" && r.Listen == "" {
		return command.Usagef("--advertise needs --listen")
	}
	for _, word := range r.without {
		if !slices.Contains(restore.Parts, restore.Part(word)) {
			return command.Usagef("--without takes groups, letters, defaults, quotas, users and acls, not %q", word)
		}
		r.Without = append(r.Without, restore.Part(word))
	}
	r.Rate, err = parseRate(r.rate)
	return err
}

func (r *restoring) run(cmd *cobra.Command, names []string) error {
	if err := refuseEmpty(cmd, "from", "as", "prefix", "groups"); err != nil {
		return err
	}
	if err := r.read(names); err != nil {
		return err
	}
	return withStore(&r.c.PropertyFlags, r.from, func(s store.Store) (err error) {
		if r.Backup, err = format.Open(cmd.Context(), s); err != nil {
			return err
		}
		return r.c.Run(r.into)(cmd, nil)
	})
}

func (r *restoring) into(cmd *cobra.Command, cl *command.Cluster, _ []string) error {
	line, w := command.NewProgress(cmd.ErrOrStderr()), cmd.OutOrStdout()
	r.Client, r.Progress = cl.Client, showProgress(line)
	prepared, err := restore.Prepare(cmd.Context(), r.Options)
	line.End()
	if err != nil {
		return err
	}
	defer prepared.Close()
	if r.out.JSON {
		err, w = command.PrintJSON(w, prepared.Plan), io.Discard
	}
	r.printPlan(w, &prepared.Plan)
	if err = cmp.Or(prepared.Plan.Err(), err); err != nil || r.plan {
		return err
	}
	if err := r.yes.Confirm(cmd, "Restore this into %s?", r.c.Address); err != nil {
		return err
	}
	planned := len(prepared.Plan.Notes)
	err = prepared.Run(cmd.Context())
	line.End()
	printEach(cmd.ErrOrStderr(), "millrace:", prepared.Plan.Notes[planned:])
	if err != nil {
		if !format.Unavailable(err) {
			fmt.Fprintln(cmd.ErrOrStderr(), "millrace: the restore is unfinished; the same command continues it")
		}
		return err
	}
	r.printResult(w, &prepared.Plan)
	return nil
}

func (r *restoring) printResult(w io.Writer, p *restore.Plan) {
	switch {
	case r.Whole():
		fmt.Fprintln(w, "Restored the cluster. Delete the state directories of stream applications, and restart all clients.")
	case len(p.Topics) > 0:
		fmt.Fprintf(w, "Restored %s.\n", kafka.SomeOf(p.Topics))
	}
	if len(r.Groups) > 0 {
		fmt.Fprintf(w, "Restored the offsets of %s.\n", kafka.SomeOf(r.Groups))
	}
	if len(p.Missing) > 0 {
		fmt.Fprintf(w, "The damaged offsets are missing: %s, listed above.\n", count(len(p.Missing), "range"))
	}
}

// contentsShown is the number of topics up to which a plan has a line for each.
const contentsShown = 20

func (r *restoring) printPlan(w io.Writer, p *restore.Plan) {
	if p.Continues {
		fmt.Fprintln(w, "This continues an unfinished restore.")
	}
	fmt.Fprintf(w, "Point %s, %s: %s, %s", format.Stamp(p.Time), p.Kind, count(len(p.Topics), "topic"), count(p.Groups, "group"))
	if r.Whole() {
		fmt.Fprintf(w, ", %s, %s, %s", count(p.Users, "user"), count(p.ACLs, "ACL"), count(p.Quotas, "quota"))
	}
	fmt.Fprintf(w, ". Needs %s per broker.\n", command.Size(p.Disk))
	if len(p.Contents) <= contentsShown {
		for _, c := range p.Contents {
			fmt.Fprintf(w, "topic: %s, up to %s, %s\n", c.Topic, command.Plural(c.Offsets, "record"), command.Size(c.Bytes))
		}
	}
	for _, change := range p.Rewinds {
		fmt.Fprintf(w, "group: %s in %s-%d, from %s to %s\n", command.Printable(change.Group), change.Topic, change.Partition,
			offsetText(change.From), offsetText(change.To))
	}
	printMissing(w, p.Missing)
	printEach(w, "note:", p.Notes)
}

func offsetText(offset int64) string {
	if offset < 0 {
		return "no offset"
	}
	return strconv.FormatInt(offset, 10)
}

func printMissing(w io.Writer, all []restore.Missing) {
	for _, m := range all {
		fmt.Fprintln(w, "missing:", m)
	}
}

func showProgress(line *command.ProgressLine) func(restore.Progress) {
	var began time.Time
	var first int64 // an earlier run may have copied these bytes
	return func(p restore.Progress) {
		text := p.Step
		switch {
		case p.Step == restore.StepIndex:
			counting(line, p.Step)(int(p.Done), int(p.Total))
			return
		case p.Total > 0:
			text += fmt.Sprintf(": %s of %s", command.Size(p.Done), command.Size(p.Total))
			if first == 0 {
				began, first = time.Now(), p.Done
			} else if p.Done > first {
				text += command.About(time.Duration(float64(time.Since(began)) * float64(p.Total-p.Done) / float64(p.Done-first)))
			}
		}
		line.Line(strings.TrimSuffix(text+"; "+p.Note, "; "))
	}
}
