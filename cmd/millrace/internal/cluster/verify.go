package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/replicas"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

const (
	exitDiffers    = 1
	exitIncomplete = 3

	defaultVerifyRate = "100MiB"
	minVerifyRate     = 4 << 10
	// omissionsShown is how many partitions are named for one reason.
	omissionsShown = 5
)

func verifyCommand() *cobra.Command {
	var (
		c       command.Connection
		out     command.OutputFlag
		rate    string
		request verifyproto.CompareRequest
	)
	cmd := &cobra.Command{
		Use:   "verify [TOPIC...]",
		Short: "Check that the replicas of each partition hold the same records",
		Long: `Verify has each leader compare the in-sync replicas of its partitions, of all topics or of those named. The brokers read their own
disks and exchange digests. Clients keep working meanwhile.

It compares the committed batches, the latest value of each key in a compacted topic, aborted and open transactions, log start offsets, and the
objects of a tiered topic. It names each replica that differs, with the first offset or key.

The exit code is 1 if a replica differs, and 3 if none differs but something could not be compared.`,
		Example: `  millrace cluster verify
  millrace cluster verify orders --rate 20MiB
  millrace cluster verify archive --read-tier --output json`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: command.CompleteTopics(&c, -1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	cmd.Flags().StringVar(&rate, "rate", defaultVerifyRate, "the `size` that each broker may read per second; 0 for no limit"+command.RateUnit)
	cmd.Flags().BoolVar(&request.ReadTier, "read-tier", false, "download the segments in object storage too, and not only their indexes")
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		request.Rate, err = parseVerifyRate(rate)
		return err
	}
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, topics []string) error {
		partitions, err := partitionsOf(cmd.Context(), cl, topics)
		if err != nil {
			return err
		}
		var hidden []*verifyproto.Result
		if len(topics) == 0 {
			if hidden, err = replicas.Hidden(cmd.Context(), cl.Client, partitions); err != nil {
				return kafkaerr.Explain(err)
			}
		}
		return verifier{cl, cmd, out.JSON}.run(partitions, request, hidden...)
	})
	return cmd
}

func parseVerifyRate(text string) (int64, error) {
	if text == "0" {
		return 0, nil
	}
	rate, err := command.ParseRate("--rate", text)
	if err == nil && rate < minVerifyRate {
		err = command.Usagef("--rate is %s: give 0 for no limit, or at least %s", text, command.Size(minVerifyRate))
	}
	return rate, err
}

// partitionsOf lists the partitions of some topics, or of all that the user may describe.
func partitionsOf(ctx context.Context, cl *command.Cluster, names []string) (all []replicas.Partition, err error) {
	topics := kadm.TopicDetails{}
	if len(names) == 0 {
		if topics, err = cl.Admin.ListTopicsWithInternal(ctx); err != nil {
			return nil, kafkaerr.Explain(err)
		}
	}
	for _, name := range names {
		if topics[name], err = cl.Topic(ctx, name); err != nil {
			return nil, err
		}
	}
	for _, t := range topics.Sorted() {
		if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Topic, kafkaerr.Explain(t.Err))
		}
		for _, p := range t.Partitions.Sorted() {
			all = append(all, replicas.Partition{Topic: t.Topic, ID: kafka.TopicID(t.ID), Index: p.Partition, Leader: p.Leader})
		}
	}
	return all, nil
}

type verifier struct {
	*command.Cluster
	cmd  *cobra.Command
	json bool
}

// verification is what `cluster verify --output json` prints.
type verification struct {
	// Outcome is differs, incomplete or equal.
	Outcome    verifyproto.Outcome   `json:"verdict"`
	Partitions []*verifyproto.Result `json:"partitions"`
	// Commands copy the replicas again that a majority has outvoted.
	Commands []string `json:"commands"`
}

// run compares the partitions, and prints their results with those of the hidden ones.
func (v verifier) run(partitions []replicas.Partition, request verifyproto.CompareRequest, hidden ...*verifyproto.Result) error {
	all := verification{Outcome: verifyproto.Equal, Partitions: append([]*verifyproto.Result{}, hidden...), Commands: []string{}}
	progress := v.newProgress(partitions)
	run := replicas.Verification{Client: v.Client, Request: request, Progress: progress.reads}
	run.Size = func(p replicas.Partition) (int64, bool) {
		log, known := progress.sizes[kafka.TopicPartition{Topic: p.Topic, Partition: p.Index}]
		return log.Size, known
	}
	run.Done = func(p replicas.Partition, result *verifyproto.Result) {
		all.Partitions = append(all.Partitions, result)
		progress.finishes(p)
	}
	err := run.Run(v.cmd.Context(), partitions)
	progress.line.End()
	if err != nil {
		return kafkaerr.Explain(err)
	}
	slices.SortFunc(all.Partitions, func(a, b *verifyproto.Result) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var exit error
	switch counts := all.counts(); {
	case counts[verifyproto.Differs] > 0:
		all.Outcome, exit = verifyproto.Differs, command.ExitCode(exitDiffers)
	case counts[verifyproto.Equal]+counts[verifyproto.Single] < len(partitions)+len(hidden):
		all.Outcome, exit = verifyproto.Incomplete, command.ExitCode(exitIncomplete)
	}
	if !v.json {
		v.print(v.cmd.OutOrStdout(), &all)
		return exit
	}
	for _, r := range all.Partitions {
		outvoted, _ := v.recopyCommands(r)
		all.Commands = append(all.Commands, outvoted...)
	}
	return cmp.Or(command.PrintJSON(v.cmd.OutOrStdout(), all), exit)
}

func (v *verification) counts() map[verifyproto.Outcome]int {
	counts := map[verifyproto.Outcome]int{}
	for _, r := range v.Partitions {
		counts[r.Outcome]++
	}
	return counts
}

// recopyCommands returns those for the replicas that a majority has outvoted, and those among which the operator must choose.
func (v verifier) recopyCommands(r *verifyproto.Result) (outvoted, tied []string) {
	for _, d := range r.Differences {
		line := v.From.Suggest("cluster", "recopy", r.Topic, strconv.Itoa(int(r.Partition)), "--node", strconv.Itoa(int(d.Node)))
		switch {
		case !d.Part.NeedsRecopy():
		case d.Tie && !slices.Contains(tied, line):
			tied = append(tied, line)
		case !d.Tie && !slices.Contains(outvoted, line):
			outvoted = append(outvoted, line)
		}
	}
	return outvoted, tied
}

func (v verifier) print(w io.Writer, all *verification) {
	for _, r := range all.Partitions {
		if len(r.Differences) > 0 {
			v.printDifferences(w, r)
		}
	}
	printOmissions(w, all.Partitions)
	counts := all.counts()
	parts := []string{fmt.Sprintf("%d with equal replicas", counts[verifyproto.Equal])}
	for _, rest := range []struct {
		outcome verifyproto.Outcome
		text    string
	}{
		{verifyproto.Single, "with a single, sound replica"},
		{verifyproto.Differs, "with a difference"},
		{verifyproto.Incomplete, "not compared in full"},
	} {
		if n := counts[rest.outcome]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, rest.text))
		}
	}
	if counts[verifyproto.Equal] == 0 && len(parts) > 1 {
		parts = parts[1:]
	}
	fmt.Fprintf(w, "%s: %s.\n", command.Plural(int64(len(all.Partitions)), "partition"), strings.Join(parts, ", "))
}

func (v verifier) printDifferences(w io.Writer, r *verifyproto.Result) {
	fmt.Fprintf(w, "%s-%d differs:\n", r.Topic, r.Partition)
	for _, d := range r.Differences {
		switch d.Part {
		case verifyproto.InTier:
			fmt.Fprintf(w, "  Object storage %s. Put the object back from a copy or an earlier version.\n", d.Text)
		case verifyproto.InDamage:
			fmt.Fprintf(w, "  The replica on node %d %s. It is rebuilt by itself if another replica is in sync.\n", d.Node, d.Text)
		default:
			fmt.Fprintf(w, "  The replica on node %d %s.\n", d.Node, d.Text)
		}
		if d.Key != nil {
			fmt.Fprintf(w, "    The key is %q.\n", d.Key)
		}
	}
	outvoted, tied := v.recopyCommands(r)
	if len(outvoted) > 0 {
		fmt.Fprintf(w, "  To copy it anew from the others:\n    %s\n", strings.Join(outvoted, "\n    "))
	}
	if len(tied) > 0 {
		fmt.Fprintf(w, "  No majority agrees, or a copy would lose records. Find out which replica is wrong, and run the command for "+
			"that one only:\n    %s\n", strings.Join(tied, "\n    "))
	}
	fmt.Fprintln(w)
}

// printOmissions prints each reason once.
func printOmissions(w io.Writer, results []*verifyproto.Result) {
	partitions := map[string][]string{}
	for _, r := range results {
		for _, o := range r.LeftOut {
			why := o.Text
			if o.Node != kafka.NoNode {
				why = fmt.Sprintf("node %d: %s", o.Node, o.Text)
			}
			partitions[why] = append(partitions[why], fmt.Sprintf("%s-%d", r.Topic, r.Partition))
		}
	}
	if len(partitions) == 0 {
		return
	}
	fmt.Fprintln(w, "Not compared:")
	for _, why := range command.SortedKeys(partitions) {
		names := partitions[why]
		list := strings.Join(names[:min(len(names), omissionsShown)], ", ")
		if more := len(names) - omissionsShown; more > 0 {
			list += fmt.Sprintf(" and %d more", more)
		}
		fmt.Fprintf(w, "  %s: %s\n", list, why)
	}
	fmt.Fprintln(w)
}

// verifyProgress measures by the size of each partition's largest replica.
type verifyProgress struct {
	line  *command.ProgressLine
	begun time.Time
	sizes map[kafka.TopicPartition]moves.Replica
	// running has what was read of the partitions under way.
	running        map[replicas.Partition]int64
	done, count    int
	bytes, bytesOf int64
}

func (v verifier) newProgress(partitions []replicas.Partition) *verifyProgress {
	dirs, _ := moves.Logs(v.cmd.Context(), v.Client, nil) // without sizes it counts partitions
	p := &verifyProgress{line: command.NewProgress(v.cmd.ErrOrStderr()), begun: time.Now(), sizes: moves.Largest(dirs)}
	p.running, p.count = map[replicas.Partition]int64{}, len(partitions)
	for _, one := range partitions {
		p.bytesOf += p.sizeOf(one)
	}
	return p
}

func (p *verifyProgress) sizeOf(one replicas.Partition) int64 {
	return p.sizes[kafka.TopicPartition{Topic: one.Topic, Partition: one.Index}].Size
}

func (p *verifyProgress) reads(one replicas.Partition, read int64) {
	p.running[one] = min(read, p.sizeOf(one))
	p.show()
}

func (p *verifyProgress) finishes(one replicas.Partition) {
	delete(p.running, one)
	p.done++
	p.bytes += p.sizeOf(one)
	p.show()
}

func (p *verifyProgress) show() {
	text, bytes := fmt.Sprintf("Compared %d of %s", p.done, command.Plural(int64(p.count), "partition")), p.bytes
	for _, read := range p.running {
		bytes += read
	}
	if bytes > 0 {
		left := time.Duration(float64(time.Since(p.begun)) * float64(p.bytesOf-bytes) / float64(bytes))
		text += fmt.Sprintf(", %s of %s%s", command.Size(bytes), command.Size(p.bytesOf), command.About(left))
	}
	p.line.Line(text)
}
