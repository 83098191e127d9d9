package records

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// consumeOptions are the flags of `millrace consume`.
type consumeOptions struct {
	command.Connection
	registry                     recordJSON
	out                          command.OutputFlag
	from, to, partitions, format string
	isolation, null              string
	group, share                 string
	count                        int64
	follow                       bool
}

func ConsumeCommand() *cobra.Command {
	var o consumeOptions
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Print the records of a topic",
		Long: `Consume prints the records of a topic, from its start to its current end. With --follow or --from end it continues
with new records until Ctrl-C. Records of one partition are in order; those of different partitions are interleaved.

With --group it is a member of a consumer group: the members divide the partitions, start at the group's committed offsets,
and commit what they have printed. With --share it is a member of a share group: the members take records as from
a queue, and acknowledge what they have printed. It then stops when the group has finished all records, or none comes for 15 seconds.

Records that were written with a schema of the registry are printed as JSON; --registry off prints them as they are. With
--output json they are so only when --registry is given, so that "produce --input json" copies them.

` + formatHelp,
		Example: `  millrace consume orders
  millrace consume orders --from -10 --follow
  millrace consume orders --from @-1h --format '%T{rfc3339} %p/%o %k=%v\n'
  millrace consume orders --partition 0 --from 100 --to 200 --output json
  millrace consume orders --group billing --follow
  millrace consume jobs --share workers --count 10`,
		GroupID:           command.ClientGroup,
		Args:              command.Arguments(1, 1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&o.Connection, 1),
		RunE:              func(cmd *cobra.Command, args []string) error { return consume(cmd, o, args[0]) },
	}
	o.Flags(cmd)
	o.registry.flags(cmd)
	o.out.Flag(cmd, "text")
	f := cmd.Flags()
	f.StringVar(&o.from, "from", "start", "the `POSITION` of the first record: "+command.PositionHelp)
	f.StringVar(&o.to, "to", "end", "the `POSITION` to stop before, likewise")
	f.StringVarP(&o.partitions, "partition", "p", "", "the partitions to read, such as 0,2-4 (default all)")
	f.StringVarP(&o.group, "group", "g", "", "read as a member of a consumer `GROUP`")
	f.StringVar(&o.share, "share", "", "read as a member of a share `GROUP`")
	f.Int64VarP(&o.count, "count", "n", 0, "stop after this many records (default no limit)")
	f.BoolVarP(&o.follow, "follow", "f", false, "do not stop at the end; print new records as they arrive")
	f.StringVarP(&o.format, "format", "F", `%v\n`, "how to print a record; see above")
	f.StringVar(&o.null, "null", "", "what to print for a key or value that is null")
	f.StringVar(&o.isolation, "isolation", "", "read_committed leaves out records of transactions that are open or aborted, read_uncommitted (the default) does not")
	command.Exclusive(cmd, "format", "output")
	cmd.RegisterFlagCompletionFunc("isolation", cobra.FixedCompletions([]string{"read_committed", "read_uncommitted"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("group", command.CompleteGroups(&o.Connection, -1))
	cmd.RegisterFlagCompletionFunc("share", command.CompleteGroups(&o.Connection, -1))
	cmd.RegisterFlagCompletionFunc("from", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("to", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func consume(cmd *cobra.Command, o consumeOptions, topic string) error {
	from, err := command.ParsePosition("--from", o.from, time.Now())
	if err != nil {
		return err
	}
	to, err := command.ParsePosition("--to", o.to, time.Now())
	if err != nil {
		return err
	}
	if o.count < 0 {
		return command.Usagef("--count is %d; it is how many records to print at most", o.count)
	}
	if o.share != "" {
		if err := o.checkShare(cmd); err != nil {
			return err
		}
	}
	if o.isolation != "" {
		o.Properties = append(o.Properties, "isolation.level="+o.isolation)
	}
	warn := func(format string, args ...any) { cmd.PrintErrf("millrace: "+format+"\n", args...) }
	member := &groupReader{group: o.group, from: from, follow: o.follow, mine: map[int32]bool{}, warn: warn}
	if o.group != "" {
		if err := o.checkGroup(cmd, from); err != nil {
			return err
		}
	}
	parts, err := parseFormat(o.format, o.null)
	if err != nil {
		return err
	}
	o.Properties = append(o.Properties, "allow.auto.create.topics=false") // reading must not create a mistyped or deleted topic
	committed := false
	hooks := newOutages(cmd.ErrOrStderr())
	options := func(p dial.Properties) ([]kgo.Opt, error) {
		committed = p["isolation.level"] == "read_committed"
		options, err := p.Consumer()
		if o.share != "" && err == nil {
			var membership []kgo.Opt
			membership, err = o.shareOptions(p, topic, warn)
			return append(append(options, kgo.WithHooks(hooks)), membership...), err
		}
		if o.group != "" && err == nil {
			var membership []kgo.Opt
			membership, err = member.options(p, topic)
			options = append(options, membership...)
		}
		return append(options, kgo.WithHooks(hooks)), err
	}
	r := &reader{topic: topic, out: bufio.NewWriterSize(cmd.OutOrStdout(), 1<<16), most: o.count, warn: warn, outages: hooks}
	// A partition that ends in the marker of a transaction must be read to its end, too.
	config := live.ReaderConfig{Markers: true, Share: o.share != "", Commits: func() bool { return member.commits }}
	config.Open = func(more ...kgo.Opt) (*kgo.Client, error) {
		cl, err := o.Open(cmd, func(p dial.Properties) ([]kgo.Opt, error) {
			own, err := options(p)
			return append(own, more...), err
		})
		if err != nil {
			return nil, err
		}
		r.Cluster = cl
		return cl.Client, nil
	}
	if r.source, err = live.NewReader(config); err != nil {
		return err
	}
	defer r.source.Close()
	r.committed = committed
	r.print = r.text(parts)
	if o.out.JSON {
		r.print = r.json()
	}
	if r.print, err = o.registry.decoding(cmd, o.format, o.out.JSON, r.print); err != nil {
		return err
	}
	read := r.read
	switch {
	case o.share != "":
		read = (&shareReader{reader: r, group: o.share, follow: o.follow}).read
		_, err = r.Cluster.Topic(cmd.Context(), topic)
	case o.group != "":
		member.reader, read = r, member.read
		var detail kadm.TopicDetail
		detail, err = r.Cluster.Topic(cmd.Context(), topic)
		r.id = detail.ID
	default:
		err = r.assign(cmd, o.partitions, from, to, o.follow || from.Kind == offsets.End)
	}
	if err != nil {
		return err
	}
	err = read(cmd.Context())
	if flushErr := r.out.Flush(); err == nil && flushErr != nil {
		err = fmt.Errorf("cannot write the records: %w", flushErr)
	}
	return err
}

// reader reads partitions from one offset each to another.
type reader struct {
	*command.Cluster // of the source's present client
	source           *live.Reader
	topic            string
	id               kadm.TopicID // of the topic whose ends are in last
	out              *bufio.Writer
	print            func(*kgo.Record) error
	committed        bool
	most             int64 // records to print; 0 is no limit
	warn             func(format string, args ...any)
	outages          *outages

	follows  bool   // it waits for records, so an offset in last may lie beyond the end of its log
	endless  bool   // it reads partitions without an end
	whole    bool   // and all that the topic has or gets
	reported string // the last warning about a fetch
	printed  int64
	next     map[int32]int64 // the offset that comes next, of partitions that are not at their end
	last     map[int32]int64 // the offset to stop before
}

func (r *reader) text(parts []part) func(*kgo.Record) error {
	var b []byte
	return func(record *kgo.Record) error {
		b = b[:0]
		for _, p := range parts {
			b = p(b, record)
		}
		_, err := r.out.Write(b)
		return err
	}
}

func (r *reader) json() func(*kgo.Record) error {
	e := json.NewEncoder(r.out)
	e.SetEscapeHTML(false)
	return func(record *kgo.Record) error { return e.Encode(newJSONRecord(record)) }
}

// assign sets the first and the last offset of each partition.
func (r *reader) assign(cmd *cobra.Command, list string, from, to offsets.Position, follow bool) error {
	ctx := cmd.Context()
	detail, err := r.Cluster.Topic(ctx, r.topic)
	if err != nil {
		return err
	}
	r.id = detail.ID
	partitions, err := command.ParsePartitions("--partition", list, detail.Partitions.Numbers())
	if err != nil {
		return err
	}
	leaders := r.Leaders(r.committed)
	spans, err := leaders.Spans(ctx, offsets.Partitions(r.topic, partitions...))
	if err != nil {
		return err
	}
	first, err := scan.Find(ctx, leaders, from, spans)
	if err != nil {
		return err
	}
	last, err := scan.Find(ctx, leaders, to, spans)
	if err != nil {
		return err
	}
	r.next, r.last = make(map[int32]int64), make(map[int32]int64)
	assignment := make(map[int32]kgo.Offset)
	for _, tp := range first.Sorted() {
		p, s := tp.Partition, spans[tp]
		r.next[p], r.last[p] = first[tp], last[tp]
		switch next := r.next[p]; {
		case next < s.Start:
			cmd.PrintErrf("millrace: partition %d begins with offset %d: earlier records are deleted\n", p, s.Start)
			r.next[p] = s.Start
		case next > s.End:
			return fmt.Errorf("offset %d is beyond the end of partition %d, which is %d", next, p, s.End)
		}
		switch {
		case follow && to.Kind == offsets.End:
			r.last[p] = math.MaxInt64
		case !follow:
			r.last[p] = min(r.last[p], s.End)
		}
		if r.next[p] >= r.last[p] {
			delete(r.next, p)
			continue
		}
		assignment[p] = kgo.NewOffset().At(r.next[p])
	}
	r.source.Assign(live.Offsets{r.topic: assignment})
	r.follows, r.endless = follow, follow && to.Kind == offsets.End
	if r.whole = r.endless && list == ""; r.whole {
		r.source.Follow(r.topic, int32(len(partitions)))
	}
	return nil
}

// idle is how long the reader waits for records before it checks whether any are left.
const idle = time.Second

// read prints records until every partition is at its end, there are enough of them, or it is interrupted.
func (r *reader) read(ctx context.Context) error {
	for len(r.next) > 0 {
		polled, err := r.poll(ctx, 0, r.endless)
		if err != nil {
			return err
		}
		fetches := polled.Fetches
		for records := fetches.RecordIter(); !records.Done(); {
			record := records.Next()
			if _, known := r.last[record.Partition]; !known && r.whole { // it was added
				r.next[record.Partition], r.last[record.Partition] = 0, math.MaxInt64
			}
			last, reading := r.last[record.Partition], false
			if _, reading = r.next[record.Partition]; !reading || record.Offset >= last {
				r.end(record.Partition)
				continue
			}
			if !record.Attrs.IsControl() {
				if err := r.print(record); err != nil {
					return fmt.Errorf("cannot write the records: %w", err)
				}
				if r.printed++; r.printed == r.most {
					return nil
				}
			}
			if r.next[record.Partition] = record.Offset + 1; record.Offset+1 >= last {
				r.end(record.Partition)
			}
		}
		if err := r.out.Flush(); err != nil {
			return fmt.Errorf("cannot write the records: %w", err)
		}
		if e, failed := r.fatal(polled); failed {
			return fmt.Errorf("reading partition %d of %s from offset %d on: %w", e.Partition, r.topic, r.next[e.Partition], faults.Explain(e.Err))
		}
		if fetches.NumRecords() > 0 {
			continue
		}
		err = r.skipGaps(ctx)
		for p, next := range r.next {
			if next >= r.last[p] {
				r.end(p)
			}
		}
		if _, deleted := errors.AsType[*command.UnknownTopic](err); err != nil && !(deleted && r.endless) && !r.outages.explains(err) {
			return err
		}
	}
	return nil
}

// poll waits briefly for records, returns no more than most, and reports changes to the topic. The reader continues with a
// re-created topic only if follow is set.
func (r *reader) poll(ctx context.Context, most int, follow bool) (live.Polled, error) {
	waiting, cancel := context.WithTimeout(ctx, idle)
	defer cancel()
	polled := r.source.Poll(waiting, most)
	for _, n := range polled.Notices {
		switch {
		case n.Kind == live.Replaced && !follow:
			return polled, r.replaced()
		case n.Kind != live.Failing, follow && errors.Is(n.Err, kerr.UnknownTopicID): // fatal judges the other errors
			r.warn("%v", n)
		}
	}
	return polled, ctx.Err()
}

func (r *reader) replaced() error {
	return fmt.Errorf("topic %s was deleted and created again while it was read", r.topic)
}

// fatal returns the fetch error that retrying does not fix; the client would retry at damaged records, too, in silence. Of the other
// errors it reports the noteworthy ones, each once until records come again.
func (r *reader) fatal(polled live.Polled) (failed kgo.FetchError, is bool) {
	if polled.Fetches.NumRecords() > 0 {
		r.reported = ""
	}
	for _, e := range polled.Errors {
		if !dial.Passing(e.Err) {
			return e, true
		}
		if news := dial.News(e.Err); news != nil && news.Error() != r.reported && !r.outages.explains(news) {
			r.reported = news.Error()
			r.warn("%v", news)
		}
	}
	return failed, false
}

// end stops reading a partition.
func (r *reader) end(p int32) {
	delete(r.next, p)
	r.Client.PauseFetchPartitions(map[string][]int32{r.topic: {p}})
}

// skipGaps moves partitions to their ends if their last offsets have no records: compaction has removed them, or DeleteRecords
// has while we read. The client would wait for them for ever.
func (r *reader) skipGaps(ctx context.Context) error {
	detail, err := r.Cluster.Topic(ctx, r.topic)
	if err != nil || r.endless {
		return err
	}
	if detail.ID != r.id {
		return r.replaced()
	}
	var left []scan.Range
	for p, next := range r.next {
		left = append(left, scan.Range{Partition: p, From: next, To: r.last[p]})
	}
	deleted := map[int32]scan.Range{}
	tail := scan.Tail{Client: r.Client, Topic: r.topic, ID: r.id, Isolation: scan.IsolationOf(r.committed),
		Deleted: func(gone scan.Range) { deleted[gone.Partition] = gone }}
	err = tail.Skip(ctx, left)
	for _, l := range left {
		r.next[l.Partition] = l.From
		if gone, is := deleted[l.Partition]; is && l.From >= l.To { // otherwise the client reports it with the next record
			r.warn("%v", live.Notice{Kind: live.Skipped, Topic: r.topic, Partition: l.Partition, From: gone.From, To: gone.To})
		}
	}
	if r.follows && errors.Is(err, scan.ErrTruncated) {
		return nil
	}
	return err
}
