package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/records"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/erasure"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// eraseOptions are the flags of `millrace topic erase`.
type eraseOptions struct {
	command.Connection
	yes                 command.YesFlag
	schemas             records.KeySchemas
	keysFile, keyFormat string
	timeout             time.Duration
}

func eraseCommand() *cobra.Command {
	var o eraseOptions
	cmd := &cobra.Command{
		Use:   "erase TOPIC [KEY...]",
		Short: "Erase all values of some keys from a compacted topic",
		Long: `Erase finds keys in every partition of a compacted topic, writes tombstones there, and compacts every replica. The brokers
then delete the replaced segments and empty their journals. Finally it reads the topic again to verify that the values are gone.
A key with a schema is given as JSON, as "consume --payload" prints it.

It exits with 0 once no file of the topic on any broker has the values, and with 1 if it finds none of the keys. If values may remain,
as on an offline broker, it says where and exits with 3. It also exits with 3 if it finds keys that are equal as JSON, or apart from quotes
and spaces; it names those, and does not erase them. It does not reach other topics or clusters, or consumers, but it names
the views that keep values of the topic.
A backup keeps the bytes until they expire, but once it has read the tombstones, its restores leave the values out.
It asks for confirmation on a terminal, but not in a script.`,
		Example: `  millrace topic erase customers ada
  millrace topic erase customers --keys-file keys.txt --dry-run
  millrace topic erase shop.public.customers '{"id":42}'`,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&o.Connection, 1),
		RunE:              func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1:]) },
	}
	o.Flags(cmd)
	o.yes.Flag(cmd)
	o.schemas.Flags(cmd)
	viewsFlag(cmd)
	command.DryRunFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&o.keysFile, "keys-file", "", "a `FILE` with one key in each line, or - for stdin")
	f.StringVar(&o.keyFormat, "key-format", "text", "the `FORMAT` of the keys: text, hex, base64, int32 or int64")
	command.DurationFlag(f, &o.timeout, "timeout", 10*time.Minute, "how long to wait for open transactions and for compaction")
	cmd.RegisterFlagCompletionFunc("key-format", cobra.FixedCompletions(command.SortedKeys(keyFormats), cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// eraser is one run of the command.
type eraser struct {
	*eraseOptions
	cmd     *cobra.Command
	cluster *command.Cluster
	writing []kgo.Opt
	tail    *scan.Tail
	policy  topics.Policy
	query   erasure.Query
	typed   []string // the keys of the query, as the user gave them
}

func (o *eraseOptions) run(cmd *cobra.Command, topic string, args []string) error {
	if o.timeout <= 0 {
		return command.Usagef("--timeout is %v; it is a positive duration, such as 10m", o.timeout)
	}
	typed, keys, err := o.keys(cmd, args)
	if err != nil {
		return err
	}
	e := &eraser{eraseOptions: o, cmd: cmd, typed: typed, query: erasure.Query{Keys: keys, SchemaHeader: decode.KeyPart.Header()}}
	if o.keyFormat == "text" {
		e.query.Text = true
		if e.query.Decode, err = o.schemas.Decoder(cmd.Context()); err != nil {
			return err
		}
	}
	o.Implied = append(o.Implied, "acks=all")
	if e.cluster, err = o.Open(cmd, e.clientOptions); err != nil {
		return err
	}
	defer e.cluster.Close()
	warnOfViews(cmd, e.cluster, view.Dependent.OnErasure, topic)
	brokers, err := e.check(topic)
	if err != nil {
		return err
	}
	found, err := e.find()
	if err != nil {
		return err
	}
	if len(found.Missing) == len(typed) {
		return e.purgeOnly(found, brokers)
	}
	if !command.DryRun(cmd) {
		return e.erase(found)
	}
	cmd.Printf("Would write %s.\n", command.Plural(int64(found.Tombstones()), "tombstone"))
	if err := compactTopic(cmd, e.cluster, topic); err != nil {
		return err
	}
	problems := slices.Concat(brokers.Unreached(), undecoded(found), unsearched(found))
	if found.Tombstones() > 0 {
		problems = append(problems, e.compactionLag()...)
	}
	return e.conclude(problems, e.nearMatches(found))
}

// eraseFetchBytes bounds the response of each broker, and so the memory of a search.
const eraseFetchBytes = 4 << 20

// clientOptions returns the options for reading, and keeps those for writing.
func (e *eraser) clientOptions(p dial.Properties) ([]kgo.Opt, error) {
	writing, errWriting := p.Writer()
	limit, errLimit := unpack.Limit(p)
	e.writing = append(writing, kgo.ProducerBatchCompression(kgo.NoCompression()))
	return []kgo.Opt{unpack.Option(limit), kgo.FetchMaxBytes(eraseFetchBytes)}, errors.Join(errWriting, errLimit)
}

// check refuses what would fail after the tombstones are written. It returns the state of the brokers.
func (e *eraser) check(topic string) (erasure.Brokers, error) {
	ctx, client := e.cmd.Context(), e.cluster.Client
	detail, err := e.cluster.Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	if e.policy, err = topics.PolicyOf(ctx, client, topic); err != nil {
		return nil, fmt.Errorf("the settings of topic %s: %w", topic, err)
	}
	if err := e.policy.CheckWrite(); err != nil {
		return nil, err
	}
	if !e.policy.Compacted() {
		return nil, fmt.Errorf("topic %s is not compacted, so single keys cannot be erased. Wait for its retention, delete its oldest "+
			"records with `millrace topic trim`, or copy the other keys with `millrace resend --where` and delete the topic", topic)
	}
	if err := command.Permitted(e.cmd, access.OnTopic(ctx, client, topic, kmsg.ACLOperationWrite)); err != nil {
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	e.tail = &scan.Tail{Client: client, Topic: topic, ID: detail.ID, Isolation: scan.Uncommitted}
	brokers, err := erasure.Purge(ctx, e.tail, verifyproto.PurgeRequest{DryRun: true})
	if err == nil {
		err = brokers.Refusal()
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was erased from %s: %w", topic, err)
	}
	return brokers, nil
}

// find searches the topic, and prints the result.
func (e *eraser) find() (*erasure.Result, error) {
	found, err := e.query.Search(e.cmd.Context(), e.tail)
	if err != nil {
		return nil, fmt.Errorf("nothing was erased from %s: %w", e.tail.Topic, err)
	}
	if len(found.Trimmed) > 0 {
		e.cmd.Printf("Not searched: the deleted records of %s, which may still be on disk. Each key that is found gets a tombstone there.\n",
			command.Plural(int64(len(found.Trimmed)), "partition"))
	}
	if len(found.Missing) == len(e.typed) {
		return found, nil
	}
	e.cmd.Printf("Found %s of %s in %s of %s.\n", command.Plural(found.Values, "value"),
		command.Plural(int64(len(e.typed)-len(found.Missing)), "key"), command.Plural(int64(len(found.Ends)), "partition"), e.tail.Topic)
	for _, i := range found.Missing {
		e.cmd.PrintErrf("millrace: there is no record with the key %q, so restores do not leave it out\n", e.typed[i])
	}
	return found, nil
}

// purgeOnly ends a run that has found none of the keys. Values that compaction removed earlier may still be in a journal.
func (e *eraser) purgeOnly(found *erasure.Result, brokers erasure.Brokers) (err error) {
	if !command.DryRun(e.cmd) {
		if brokers, err = erasure.Purge(e.cmd.Context(), e.tail, verifyproto.PurgeRequest{}); err != nil {
			return fmt.Errorf("the journals were not purged; run the command again: %w", err)
		}
		if len(brokers.Unreached()) == 0 {
			e.cmd.Println("Purged the journals and the replaced segments, which can hold the values of keys that were deleted earlier.")
		}
	}
	var keys []string
	for _, key := range e.typed {
		keys = append(keys, strconv.Quote(key))
	}
	e.cmd.PrintErrf("millrace: nothing was erased: %s has no record with the key %s; --key-format takes binary keys\n",
		e.tail.Topic, kafka.SomeOf(keys))
	e.cmd.PrintErrln("millrace: a backup may still have a key that was deleted earlier; produce a tombstone for it, and erase it then")
	e.printProblems(slices.Concat(brokers.Unreached(), undecoded(found), unsearched(found), e.nearMatches(found)))
	if len(found.Near) > 0 {
		return command.ExitCode(records.ExitIncomplete)
	}
	return command.ExitCode(1)
}

func (e *eraser) nearMatches(r *erasure.Result) (problems []string) {
	for _, near := range r.Near {
		problems = append(problems, fmt.Sprintf("the key %#q resembles %#q, and keeps its values; "+
			"if both identify the same entity, name it exactly to erase it, and otherwise ignore this line", near.Key, e.typed[near.Index]))
	}
	if len(r.Near) == erasure.MaxNear {
		problems = append(problems, fmt.Sprintf("only the first %d similar keys are named", erasure.MaxNear))
	}
	return problems
}

func (e *eraser) printProblems(problems []string) {
	for _, text := range problems {
		e.cmd.PrintErrln("millrace: incomplete:", text)
	}
}

func (e *eraser) erase(found *erasure.Result) error {
	if err := e.yes.Confirm(e.cmd, "Compaction also removes the replaced values of all other keys. Erase these keys?"); err != nil {
		return err
	}
	ctx, began := e.cmd.Context(), time.Now()
	writer, err := live.NewWriter(live.WriterConfig{Options: slices.Concat(e.cluster.Client.Opts(), e.writing)})
	if err != nil {
		return err
	}
	defer writer.Close()
	if err := found.WriteTombstones(ctx, writer, e.tail.Topic); err != nil {
		return err
	}
	e.cmd.Printf("Wrote %s. Waiting up to %v for compaction.\n", command.Plural(int64(found.Tombstones()), "tombstone"), e.timeout)
	var problems []string
	if err := e.compact(found.Ends); err != nil {
		problems = append(problems, err.Error())
	}
	brokers, err := erasure.Purge(ctx, e.tail, verifyproto.PurgeRequest{})
	if err != nil {
		return fmt.Errorf("the erasure is not complete; run the command again: %w", err)
	}
	left, err := e.query.Search(ctx, e.tail)
	if err != nil {
		return fmt.Errorf("the erasure is not verified; run the command again: %w", err)
	}
	// The ends of the second search cover a value and a tombstone that were written meanwhile.
	for partition, end := range left.Ends {
		found.Ends[partition] = max(found.Ends[partition], end)
	}
	if behind := brokers.Behind(found.Ends); len(behind) > 0 {
		problems = slices.Concat(problems, behind, e.compactionLag())
	}
	if left.Live() {
		problems = append(problems, "a producer has written one of the keys again")
	}
	if left.Values > 0 {
		problems = append(problems, command.Plural(left.Values, "value")+" can still be read")
	}
	problems = slices.Concat(problems, brokers.Unreached(), undecoded(left), unsearched(found))
	near := e.nearMatches(left)
	switch {
	case len(problems) > 0:
	case len(near) > 0:
		e.cmd.Println("The keys that match exactly are erased, but similar keys remain.")
	default:
		e.cmd.Printf("Erased in %.1f s: the values are gone from the segments and journals of %s.\n",
			time.Since(began).Seconds(), command.Plural(int64(len(brokers)), "broker"))
	}
	return e.conclude(problems, near)
}

// maxCompactions bounds the requests of one erasure. A request misses the tombstones on a follower that has not fetched them yet, and
// in a segment that ends with an open transaction.
const maxCompactions = 4

// compact requests compaction until the online replicas are compacted up to the ends.
func (e *eraser) compact(ends map[int32]int64) error {
	timedOut := fmt.Errorf("compaction has not finished within %v (--timeout)", e.timeout)
	ctx, cancel := context.WithTimeoutCause(e.cmd.Context(), e.timeout, timedOut)
	defer cancel()
	defer e.cmd.SetContext(e.cmd.Context())
	e.cmd.SetContext(ctx)
	for attempt := range maxCompactions {
		retry.Sleep(ctx, time.Duration(attempt)*time.Second)
		done, err := e.compactOnce(ctx, ends)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if done || err != nil || e.policy.CompactionLagMs > 0 {
			return err
		}
	}
	return nil
}

func (e *eraser) compactOnce(ctx context.Context, ends map[int32]int64) (done bool, err error) {
	if err := e.awaitTransactions(ctx, offsets.Partitions(e.tail.Topic, slices.Sorted(maps.Keys(ends))...)); err != nil {
		return false, err
	}
	if err := compactTopic(e.cmd, e.cluster, e.tail.Topic); err != nil {
		return false, err
	}
	brokers, err := erasure.Purge(ctx, e.tail, verifyproto.PurgeRequest{DryRun: true})
	return len(brokers.Behind(ends)) == 0, err
}

// awaitTransactions waits for the transactions that are open now, because compaction stops at the first of them.
func (e *eraser) awaitTransactions(ctx context.Context, partitions []kafka.TopicPartition) error {
	high, err := e.cluster.Leaders(false).Spans(ctx, partitions)
	if err != nil {
		return err
	}
	explain := sync.OnceFunc(func() { e.cmd.PrintErrln("millrace: waiting for an open transaction; `millrace txn list` shows it") })
	for {
		stable, err := e.cluster.Leaders(true).Spans(ctx, partitions)
		if err != nil || !slices.ContainsFunc(partitions, func(tp kafka.TopicPartition) bool { return stable[tp].End < high[tp].End }) {
			return err
		}
		explain()
		if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

func (e *eraser) compactionLag() []string {
	if e.policy.CompactionLagMs <= 0 {
		return nil
	}
	return []string{fmt.Sprintf("min.compaction.lag.ms=%d keeps the values until the tombstones are that old", e.policy.CompactionLagMs)}
}

func undecoded(r *erasure.Result) []string {
	if r.Undecoded == nil {
		return nil
	}
	return []string{r.Undecoded.Error()}
}

// unsearched reports the keys that get no tombstone although a segment may have their values below the log start offset.
func unsearched(r *erasure.Result) (problems []string) {
	if len(r.Trimmed) == 0 {
		return nil
	}
	if len(r.Missing) > 0 {
		problems = append(problems, "a key that was not found may have values below the log start offset; produce a tombstone for it")
	}
	if r.Decoded {
		problems = append(problems, "a key may have values with an older schema below the log start offset; "+
			"give its bytes for each version of the schema with --key-format hex")
	}
	return problems
}

// conclude names what the erasure does not reach, and returns what the command ends with. Another run cannot resolve near matches.
func (e *eraser) conclude(problems, near []string) error {
	e.cmd.Println("Not reached: copies in other topics or clusters, sinks and consumers.")
	e.cmd.Println("A backup keeps the values until they expire. Its restores leave them out once it has read the tombstones.")
	e.cmd.Println("The tombstones contain the keys, and stay for at least delete.retention.ms.")
	if len(problems)+len(near) == 0 {
		return nil
	}
	if len(problems) > 0 {
		e.printProblems(problems)
		e.cmd.PrintErrln("millrace: run the command again when that is resolved")
	}
	e.printProblems(near)
	return command.ExitCode(records.ExitIncomplete)
}
