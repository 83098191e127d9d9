package records

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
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
		Use:   "consume TOPIC...",
		Short: "Print the records of topics",
		Long: `Consume prints the records of topics, from their start to their current end. With --follow or --from end it continues
with new records until Ctrl-C. Records of one partition are in order; those of different partitions are interleaved.

With --group it is a member of a consumer group: the members divide the partitions, start at the group's committed offsets,
and commit what they have printed. With --share it is a member of a share group: the members take records as from
a queue, and acknowledge what they have printed. It then stops when the group has finished all records, or none comes for 15 seconds.

Records that were written with a schema of the registry are printed as JSON; --registry off prints them as they are. With
--output json the bytes are printed, so that "millrace produce --input json" can write them again, and --decode adds the JSON beside
them. Without --decode, the JSON replaces the bytes if --registry, --payload or a schema is given.

Records of open and aborted transactions are left out, unless --isolation is read_uncommitted.

` + formatHelp,
		Example: `  millrace consume orders
  millrace consume orders refunds --format '%t %v\n'
  millrace consume orders --from -10 --follow
  millrace consume orders --from @-1h --format '%T{rfc3339} %p/%o %k=%v\n'
  millrace consume orders --partition 0 --from 100 --to 200 --output json
  millrace consume orders --output json --decode
  millrace consume payments --value-schema pay.proto#Payment
  millrace consume orders --group billing --follow
  millrace consume jobs --share workers --count 10`,
		GroupID:           command.ClientGroup,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&o.Connection, -1),
		RunE:              func(cmd *cobra.Command, args []string) error { return consume(cmd, o, args) },
	}
	o.Flags(cmd)
	o.registry.flags(cmd)
	o.out.Flag(cmd, "text")
	f := cmd.Flags()
	f.StringVar(&o.from, "from", "start", "the `POSITION` of the first record: "+command.PositionHelp)
	f.StringVar(&o.to, "to", "end", "the `POSITION` to stop before, in the format of --from")
	f.StringVarP(&o.partitions, "partition", "p", "", "the partitions to read of each topic, such as 0,2-4 (default all)")
	f.StringVarP(&o.group, "group", "g", "", "read as a member of a consumer `GROUP`")
	f.StringVar(&o.share, "share", "", "read as a member of a share `GROUP`")
	f.Int64VarP(&o.count, "count", "n", 0, "stop after this many records (default no limit)")
	f.BoolVarP(&o.follow, "follow", "f", false, "do not stop at the end; print new records as they arrive")
	f.StringVarP(&o.format, "format", "F", `%v\n`, "how to print a record; see above")
	f.StringVar(&o.null, "null", "", "what to print for a key or value that is null")
	f.StringVar(&o.isolation, "isolation", "",
		"read_committed (the default) leaves out records of transactions that are open or aborted, read_uncommitted does not")
	command.Exclusive(cmd, "format", "output")
	cmd.RegisterFlagCompletionFunc("isolation", cobra.FixedCompletions([]string{"read_committed", "read_uncommitted"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("group", command.CompleteGroups(&o.Connection, -1))
	cmd.RegisterFlagCompletionFunc("share", command.CompleteGroups(&o.Connection, -1))
	cmd.RegisterFlagCompletionFunc("from", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("to", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func consume(cmd *cobra.Command, o consumeOptions, topics []string) error {
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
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
		o.Implied = append(o.Implied, "isolation.level="+o.isolation)
	}
	warn := func(format string, args ...any) { cmd.PrintErrf("millrace: "+format+"\n", args...) }
	for _, name := range []string{"partition", "group", "share"} {
		if cmd.Flags().Changed(name) && command.FlagText(cmd, name) == "" {
			warn("--%s is empty, and is ignored", name)
		}
	}
	if o.group != "" {
		if err := o.checkGroup(cmd, from); err != nil {
			return err
		}
	}
	parts, err := parseFormat(o.format, o.null)
	if err != nil {
		return err
	}
	o.Implied = append(o.Implied, "allow.auto.create.topics=false") // reading must not create a mistyped or deleted topic
	r := &reader{topics: topics, out: bufio.NewWriterSize(cmd.OutOrStdout(), 1<<16), maxRecords: o.count, warn: warn,
		outages: newOutages(cmd.ErrOrStderr())}
	print := r.text(parts)
	if o.out.JSON {
		print = r.json()
	}
	if r.print, err = o.registry.decoding(cmd, o.format, o.out.JSON, print); err != nil {
		return err
	}
	switch {
	case o.share != "":
		err = (&shareReader{reader: r, group: o.share, follow: o.follow}).run(cmd, &o)
	case o.group != "":
		err = (&groupReader{reader: r, group: o.group, follow: o.follow}).run(cmd, &o)
	default:
		err = r.run(cmd, &o, from, to)
	}
	if flushErr := r.out.Flush(); err == nil && flushErr != nil {
		err = fmt.Errorf("cannot write the records: %w", flushErr)
	}
	return err
}

// reader reads partitions from one offset each to another.
type reader struct {
	*command.Cluster                // of the client that fetches
	source           *live.Consumer // nil in a share group
	topics           []string
	details          kadm.TopicDetails // of the topics whose ends are in last
	out              *bufio.Writer
	print            func(*kgo.Record) error
	isolation        string // isolation.level, or "" for the default
	maxRecords       int64  // records to print; 0 is no limit
	warn             func(format string, args ...any)
	outages          *outages

	follows  bool   // it waits for records, so an offset in last may lie beyond the end of its log
	endless  bool   // it reads partitions without an end
	reported string // the last warning about a fetch
	printed  int64
	next     offsets.Map // the offset that comes next, of partitions that are not at their end
	last     offsets.Map // the offset to stop before
}

func (r *reader) committed() bool {
	return !strings.EqualFold(strings.TrimSpace(r.isolation), "read_uncommitted")
}

// spans returns what the reader can read of some partitions now, and their high watermarks. If a reader that stops at these ends has not
// chosen its isolation level, it says what an open transaction holds back.
func (r *reader) spans(ctx context.Context, partitions []cursor.Partition, follow bool) (map[cursor.Partition]offsets.Span, offsets.Map, error) {
	// The high watermarks come first, so that records which arrive in between do not count. Spans reports a leader that does not answer.
	high, _ := offsets.Leaders{Client: r.Client}.List(ctx, partitions, kafka.TimestampLatest)
	spans, err := r.Leaders(r.committed()).Spans(ctx, partitions)
	var withheld int64
	for p, span := range spans {
		withheld += max(high[p]-span.End, 0)
	}
	if err == nil && withheld > 0 && !follow && r.isolation == "" {
		r.warn("an open transaction holds back up to %s at the end of %s; --isolation read_uncommitted prints them",
			command.Plural(withheld, "record"), r.names())
	}
	return spans, high, err
}

// names lists the topics for a message.
func (r *reader) names() string { return strings.Join(r.topics, ", ") }

// prefix begins a message about a partition with its topic, if there are several.
func (r *reader) prefix(topic string) string {
	if len(r.topics) == 1 {
		return ""
	}
	return "topic " + topic + ": "
}

// describe looks up the topics, which must all exist.
func (r *reader) describe(ctx context.Context) (err error) {
	r.details = kadm.TopicDetails{}
	for _, topic := range r.topics {
		if r.details[topic], err = r.Cluster.Topic(ctx, topic); err != nil {
			return err
		}
	}
	return nil
}

// opener returns what opens the client that fetches, with the options of a consumer and those that own returns.
func (r *reader) opener(cmd *cobra.Command, o *consumeOptions, own func(dial.Properties) ([]kgo.Opt, error)) live.Opener {
	return func(more ...kgo.Opt) (*kgo.Client, error) {
		cluster, err := o.Open(cmd, func(p dial.Properties) ([]kgo.Opt, error) {
			r.isolation = p["isolation.level"]
			if o.share == "" { // a share group has its own setting
				p = maps.Clone(p)
				p["isolation.level"] = cmp.Or(r.isolation, "read_committed")
			}
			options, err := p.Consumer()
			if err != nil {
				return nil, err
			}
			added, err := own(p)
			return slices.Concat(options, added, more, []kgo.Opt{kgo.WithHooks(r.outages)}), err
		})
		if err != nil {
			return nil, err
		}
		r.Cluster = cluster
		return cluster.Client, nil
	}
}

// open opens the consumer. It returns the properties, and a policy with their auto.offset.reset.
func (r *reader) open(cmd *cobra.Command, o *consumeOptions, config live.ConsumerConfig) (p dial.Properties, _ cursor.Policy, _ error) {
	var policy cursor.Policy
	r.source = live.NewConsumer(config)
	err := r.source.Open(r.opener(cmd, o, func(loaded dial.Properties) ([]kgo.Opt, error) {
		reset, err := loaded.Reset()
		p, policy = loaded, live.WithReset(policy, reset)
		if err != nil || o.group == "" {
			return nil, err
		}
		membership, err := loaded.Member(o.group)
		return live.ForFetching(membership), err
	}))
	return p, policy, err
}

// run reads partitions without a group.
func (r *reader) run(cmd *cobra.Command, o *consumeOptions, from, to offsets.Position) error {
	_, policy, err := r.open(cmd, o, live.ConsumerConfig{})
	if err != nil {
		return err
	}
	defer r.source.Close()
	policy.OutOfRange = cursor.KeepOldest
	r.source.SetPolicy(policy)
	if err := r.assign(cmd, o.partitions, from, to, o.follow || from.Kind == offsets.End); err != nil {
		return err
	}
	return r.read(cmd.Context())
}

func (r *reader) text(parts []part) printer {
	var b []byte
	return func(record *kgo.Record, _ decodedFields) error {
		b = b[:0]
		for _, p := range parts {
			b = p(b, record)
		}
		_, err := r.out.Write(b)
		return err
	}
}

// json prints the lines that `produce --input json` reads.
func (r *reader) json() printer {
	e := json.NewEncoder(r.out)
	e.SetEscapeHTML(false)
	return func(record *kgo.Record, decoded decodedFields) error {
		return e.Encode(struct {
			transfer.Line
			decodedFields
		}{newJSONRecord(record), decoded})
	}
}

// assign sets the first and the last offset of each partition.
func (r *reader) assign(cmd *cobra.Command, list string, from, to offsets.Position, follow bool) error {
	ctx := cmd.Context()
	if err := r.describe(ctx); err != nil {
		return err
	}
	var partitions []cursor.Partition
	for _, topic := range r.topics {
		numbers, err := command.ParsePartitions("--partition", list, r.details[topic].Partitions.Numbers())
		if err != nil {
			return fmt.Errorf("%s%w", r.prefix(topic), err)
		}
		partitions = append(partitions, offsets.Partitions(topic, numbers...)...)
	}
	leaders := r.Leaders(r.committed())
	spans, high, err := r.spans(ctx, partitions, follow)
	if err != nil {
		return err
	}
	first, err := findBound(cmd, "--from", from, leaders, spans)
	if err != nil {
		return err
	}
	last, err := findBound(cmd, "--to", to, leaders, spans)
	if err != nil {
		return err
	}
	r.next, r.last = first, last
	for _, p := range first.Sorted() {
		s := spans[p]
		switch next := r.next[p]; {
		case next < s.Start:
			r.warn("%spartition %d begins with offset %d: earlier records are deleted", r.prefix(p.Topic), p.Partition, s.Start)
			r.next[p] = s.Start
		case next > max(s.End, high[p]):
			return fmt.Errorf("%soffset %d is beyond the end of partition %d, which is %d", r.prefix(p.Topic), next, p.Partition, max(s.End, high[p]))
		}
		switch {
		case follow && to.Kind == offsets.End:
			r.last[p] = math.MaxInt64
		case !follow:
			r.last[p] = min(r.last[p], s.End)
		}
		if r.next[p] >= r.last[p] {
			delete(r.next, p)
		}
	}
	if len(r.next) == 0 && (from.Kind != offsets.Start || to.Kind != offsets.End) {
		r.warn("there are no records between --from %s and --to %s", command.FlagText(cmd, "from"), command.FlagText(cmd, "to"))
	}
	for topic, detail := range r.details {
		r.source.Expect(topic, cursor.Topic{ID: detail.ID, Partitions: int32(len(detail.Partitions))})
	}
	r.source.Assign(r.next.Sorted(), r.next)
	r.follows, r.endless = follow, follow && to.Kind == offsets.End
	if r.endless && list == "" {
		r.source.Follow(r.topics...)
	}
	return nil
}

// idle is how long the reader waits for records before it checks whether any are left.
const idle = time.Second

// read prints records until every partition is at its end, there are enough of them, or it is interrupted.
func (r *reader) read(ctx context.Context) error {
	for len(r.next) > 0 {
		polled, err := r.poll(ctx, r.endless)
		if err != nil {
			return err
		}
		for _, b := range polled.Batches {
			if enough, err := r.printBatch(b); enough || err != nil {
				return err
			}
		}
		if err := r.out.Flush(); err != nil {
			return fmt.Errorf("cannot write the records: %w", err)
		}
		errs := slices.DeleteFunc(polled.Errors, func(e kgo.FetchError) bool { // those behind the end of a partition
			last, assigned := r.last[partitionOf(e)]
			at, _ := r.source.Cursor(partitionOf(e))
			return assigned && at.At.Offset >= last
		})
		if e, failed := r.fatal(polled.NumRecords(), errs); failed {
			return fmt.Errorf("reading partition %d of %s from offset %d on: %w",
				e.Partition, cmp.Or(e.Topic, r.names()), r.next[partitionOf(e)], kafkaerr.Explain(e.Err))
		}
		if len(polled.Batches) > 0 || len(polled.Notices) > 0 {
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

func partitionOf(e kgo.FetchError) cursor.Partition {
	return cursor.Partition{Topic: e.Topic, Partition: e.Partition}
}

// printBatch prints the records of a batch up to the end of its partition, and reports whether there are enough now.
func (r *reader) printBatch(b live.Batch) (enough bool, err error) {
	p := b.Lease.Partition
	if r.endless { // the partition may be one that was added
		r.next[p], r.last[p] = 0, math.MaxInt64
	}
	if _, reading := r.next[p]; !reading {
		return false, nil
	}
	last := r.last[p]
	for _, record := range b.Records {
		if record.Offset >= last {
			break
		}
		if err := r.print(record); err != nil {
			return false, fmt.Errorf("cannot write the records: %w", err)
		}
		r.printed++
		if r.printed == r.maxRecords {
			return true, nil
		}
	}
	r.next[p] = b.Next.Offset
	if b.Next.Offset >= last {
		r.end(p)
	}
	return false, nil
}

// poll waits briefly for records. follow is that of tell.
func (r *reader) poll(ctx context.Context, follow bool) (live.Consumed, error) {
	waiting, cancel := context.WithTimeout(ctx, idle)
	defer cancel()
	polled := r.source.Poll(waiting, 0)
	return polled, cmp.Or(r.report(polled.Notices, follow), ctx.Err())
}

// report reports changes to the topic. The reader continues with a re-created topic only if follow is set.
func (r *reader) report(notices []live.Notice, follow bool) error {
	for _, n := range notices {
		switch {
		case n.Kind == live.Replaced && !follow:
			return replaced(n.Topic)
		case n.Kind != live.Failing, follow && errors.Is(n.Err, kerr.UnknownTopicID): // fatal evaluates the other errors
			r.warn("%v", n)
		}
	}
	return nil
}

func replaced(topic string) error {
	return fmt.Errorf("topic %s was deleted and created again while it was read", topic)
}

// fatal returns the fetch error that retrying does not fix; the client would retry at damaged records, too, in silence. Of the other
// errors it reports the noteworthy ones, each once until records come again.
func (r *reader) fatal(records int, errs []kgo.FetchError) (failed kgo.FetchError, is bool) {
	if records > 0 {
		r.reported = ""
	}
	for _, e := range errs {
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
func (r *reader) end(p cursor.Partition) {
	delete(r.next, p)
	r.source.Pause(p, true)
}

// passed reports whether the consumer has gone on behind the start of a range, and then prints its notices.
func (r *reader) passed(topic string, gone scan.Range) bool {
	at, _ := r.source.Cursor(cursor.Partition{Topic: topic, Partition: gone.Partition})
	if at.At.Offset <= gone.From {
		return false
	}
	for _, n := range r.source.Notices() {
		r.warn("%v", n)
	}
	return true
}

// skipGaps moves partitions to their ends if their last offsets have no records: compaction has removed them, or DeleteRecords
// has while we read. The client would wait for them for ever.
func (r *reader) skipGaps(ctx context.Context) error {
	for _, topic := range r.topics {
		if err := r.skipGapsOf(ctx, topic); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) skipGapsOf(ctx context.Context, topic string) error {
	detail, err := r.Cluster.Topic(ctx, topic)
	if err != nil || r.endless {
		return err
	}
	if cursor.Differ(detail.ID, r.details[topic].ID) {
		return replaced(topic)
	}
	var left []scan.Range
	for p, next := range r.next {
		if p.Topic == topic {
			left = append(left, scan.Range{Partition: p.Partition, From: next, To: r.last[p]})
		}
	}
	deleted := map[int32]scan.Range{}
	tail := scan.Tail{Client: r.Client, Topic: topic, ID: r.details[topic].ID, Isolation: scan.IsolationOf(r.committed()),
		Deleted: func(gone scan.Range) { deleted[gone.Partition] = gone }}
	err = tail.Skip(ctx, left)
	for _, l := range left {
		r.next[cursor.Partition{Topic: topic, Partition: l.Partition}] = l.From
		if gone, is := deleted[l.Partition]; is && l.From >= l.To && !r.passed(topic, gone) { // otherwise the consumer reports it
			r.warn("%v", live.Notice{Kind: live.Skipped, Topic: topic, Partition: l.Partition, From: gone.From, To: gone.To})
		}
	}
	if r.follows && errors.Is(err, scan.ErrTruncated) {
		return nil
	}
	return err
}
