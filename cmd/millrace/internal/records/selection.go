package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// selectionFlags choose the records of `export` and `resend`.
type selectionFlags struct {
	command.Connection
	schemas                                readSchemas
	where, from, to, partitions, isolation string
	records                                []string
	count                                  int64

	filter *query.Filter // of where, once choose has returned
}

func (o *selectionFlags) flags(cmd *cobra.Command) {
	o.Flags(cmd)
	o.schemas.flags(cmd)
	f := cmd.Flags()
	command.WhereFlag(f, &o.where, "only the records that meet a `CONDITION` in SQL, such as \"total > 100\"")
	f.StringSliceVar(&o.records, "record", nil, "only these records, each as `PARTITION/OFFSET`")
	f.StringVar(&o.from, "from", "start", "the `POSITION` of the first record: "+command.PositionHelp)
	f.StringVar(&o.to, "to", "end", "the `POSITION` to stop before, in the format of --from")
	f.StringVarP(&o.partitions, "partition", "p", "", "the partitions to read, such as 0,2-4 (default all)")
	f.Int64VarP(&o.count, "count", "n", 0, "stop after this many records (default no limit)")
	f.StringVar(&o.isolation, "isolation", "",
		"read_committed (the default) leaves out records of transactions that are open or aborted, read_uncommitted does not")
	cmd.RegisterFlagCompletionFunc("isolation",
		cobra.FixedCompletions([]string{"read_committed", "read_uncommitted"}, cobra.ShellCompDirectiveNoFileComp))
}

// readerOptions are those of a client that scans.
func readerOptions(p dial.Properties) ([]kgo.Opt, error) {
	limit, err := unpack.Limit(p)
	return []kgo.Opt{unpack.Option(limit)}, err
}

// leaderTimeout is how long a partition may lack a leader. Kafka notices a lost broker after 9 s.
const leaderTimeout = 15 * time.Second

// chosenRecords reads the values of --record. A flag that is given must name a record: an empty variable must not select all.
func chosenRecords(cmd *cobra.Command, words []string) ([]transfer.Position, error) {
	if cmd.Flags().Changed("record") && len(words) == 0 {
		return nil, command.Usagef("--record is empty; leave it out for all records")
	}
	positions, err := transfer.ParsePositions(words)
	if err != nil {
		return nil, command.Usagef("--record: %w", err)
	}
	return positions, nil
}

// choose returns what the flags select of a topic now.
func (o *selectionFlags) choose(cmd *cobra.Command, cl *command.Cluster, topic string) (s transfer.Selection, err error) {
	if o.count <= 0 && cmd.Flags().Changed("count") {
		return s, command.Usagef("--count is %d; it is how many records to take at most", o.count)
	}
	if o.partitions == "" && cmd.Flags().Changed("partition") {
		return s, command.Usagef("--partition is empty; leave it out for all partitions")
	}
	s.Limit = o.count
	if s.Chosen, err = chosenRecords(cmd, o.records); err != nil {
		return s, err
	}
	s.Topic = &scan.Topic{Client: cl.Client, Timeout: leaderTimeout}
	if s.Topic.Committed, err = o.committed(cmd); err != nil {
		return s, err
	}
	if s.Topic.Detail, err = cl.Topic(cmd.Context(), topic); err != nil {
		return s, err
	}
	if s.Ranges, err = o.ranges(cmd, cl, s.Topic); err != nil || !cmd.Flags().Changed("where") {
		return s, err
	}
	return s, o.narrow(cmd.Context(), &s)
}

func (o *selectionFlags) committed(cmd *cobra.Command) (bool, error) {
	level := o.isolation
	if level == "" {
		p, err := o.Load(cmd)
		if err != nil {
			return false, err
		}
		level = p["isolation.level"]
	}
	if level != "" && level != "read_committed" && level != "read_uncommitted" {
		return false, command.Usagef("the isolation is %q; it is read_committed or read_uncommitted", level)
	}
	return level != "read_uncommitted", nil
}

func (o *selectionFlags) ranges(cmd *cobra.Command, cl *command.Cluster, topic *scan.Topic) (ranges []scan.Range, _ error) {
	partitions, err := command.ParsePartitions("--partition", o.partitions, topic.Detail.Partitions.Numbers())
	if err != nil {
		return nil, err
	}
	leaders := cl.Leaders(topic.Committed)
	spans, err := leaders.Spans(cmd.Context(), offsets.Partitions(topic.Detail.Topic, partitions...))
	if err != nil {
		return nil, err
	}
	find := func(flag, text string) (offsets.Map, error) {
		position, err := command.ParsePosition(flag, text, time.Now())
		if err != nil {
			return nil, err
		}
		return findBound(cmd, flag, position, leaders, spans)
	}
	first, err := find("--from", o.from)
	if err != nil {
		return nil, err
	}
	last, err := find("--to", o.to)
	if err != nil {
		return nil, err
	}
	for _, tp := range first.Sorted() {
		ranges = append(ranges, scan.Range{Partition: tp.Partition, From: max(first[tp], spans[tp].Start), To: min(last[tp], spans[tp].End)})
	}
	return ranges, nil
}

// narrow applies --where.
func (o *selectionFlags) narrow(ctx context.Context, s *transfer.Selection) (err error) {
	cfg := query.Config{Client: s.Topic.Client, Budget: scan.Budget{Time: 30 * time.Second, Memory: 256 << 20}}
	if err := o.schemas.Lookups(&cfg); err != nil {
		return err
	}
	table := syntax.Table{Topic: s.Topic.Detail.Topic, KeySchema: o.schemas.key, ValueSchema: o.schemas.value}
	o.filter, err = query.NewTableFilter(ctx, cfg, table, o.where)
	if _, mistake := errors.AsType[*syntax.Error](err); mistake {
		return command.Usagef("--where: %w", err)
	}
	if err != nil {
		return err
	}
	s.Match = func(r *scan.Record) bool { return o.filter.Match(r.Partition, &r.Record) }
	for i, r := range s.Ranges {
		if !o.filter.Bounds().Partition(r.Partition) {
			s.Ranges[i].From = r.To
		}
	}
	return query.Narrow(ctx, s.Topic, s.Ranges, o.filter.Bounds())
}

// run transfers the records, and shows the progress on stderr.
func (o *selectionFlags) run(cmd *cobra.Command, s transfer.Selection, to transfer.Sink) (transfer.Progress, error) {
	report, end := showTransfer(cmd)
	defer end()
	withheld := s.Withheld(cmd.Context())
	p, err := s.Run(cmd.Context(), to, report)
	p.Note(withheld...)
	if err == nil && p.Matched == 0 && len(p.Problems) == 0 {
		p.Note(fmt.Sprintf("No record of %s was selected (%s read).", s.Topic.Detail.Topic, command.Grouped(p.Read)))
	}
	if o.filter != nil {
		p.Problems, p.Notes = append(p.Problems, o.filter.Problems()...), append(p.Notes, o.filter.Notes()...)
	}
	return p, err
}

func showTransfer(cmd *cobra.Command) (report func(transfer.Progress) error, end func()) {
	line := command.NewProgress(cmd.ErrOrStderr())
	return func(p transfer.Progress) error {
		total := command.Plural(p.Total, "record")
		line.Line(fmt.Sprintf("read %s of %s, %s selected", command.Grouped(p.Read), total, command.Grouped(p.Matched)))
		return nil
	}, line.End
}

// ExitIncomplete is the exit code of a transfer that lacks records, as that of an incomplete answer in SQL.
const ExitIncomplete = 3

// conclude prints the notes and the problems of a transfer, and returns what the command ends with.
func conclude(cmd *cobra.Command, p transfer.Progress, err error) error {
	for _, text := range p.Notes {
		cmd.PrintErrln(text)
	}
	for _, text := range p.Problems {
		cmd.PrintErrln("millrace: incomplete:", text)
	}
	if err == nil && len(p.Problems) > 0 {
		return command.ExitCode(ExitIncomplete)
	}
	return err
}
