// Package txn is `millrace txn`.
package txn

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/system/amount"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "txn",
		Aliases: []string{"transaction"},
		Short:   "List and describe transactions, and find and abort hanging ones",
		GroupID: command.ClientGroup,
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(listCommand(), describeCommand(), abortCommand())
	return cmd
}

func listCommand() *cobra.Command {
	var (
		c       command.Connection
		out     command.OutputFlag
		states  []string
		longer  time.Duration
		hanging bool
	)
	cmd := &cobra.Command{
		Use:     "list [REGEXP]",
		Aliases: []string{"ls"},
		Short:   "List transactional ids, or hanging transactions",
		Long: `List lists the transactional ids of the cluster with the state of their transactions.

With --hanging it looks into every partition instead, for transactions that have been open for longer than the maximum transaction timeout and
that no coordinator will end. Consumers with read_committed cannot read past such a transaction; millrace txn abort ends it.`,
		Example: `  millrace txn list
  millrace txn list 'billing-.*' --state Ongoing
  millrace txn list --hanging`,
		Args: command.Arguments(0, 1, "at most one regular expression"),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only transactions in these comma-separated `STATES`: Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort")
	command.DurationFlag(cmd.Flags(), &longer, "longer", 0, "list transactions that began longer ago than this; with --hanging 15m by default")
	cmd.Flags().BoolVar(&hanging, "hanging", false, "list open transactions that no coordinator will end")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if hanging && (len(args) > 0 || len(states) > 0) {
			return command.Usagef("--hanging takes neither a regular expression nor --state: hanging transactions have no known transactional id")
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		if hanging {
			if !cmd.Flags().Changed("longer") {
				longer = 15 * time.Minute
			}
			return listHanging(cmd, cl, longer, out)
		}
		filter := txns.Filter{States: states, Longer: -1}
		if longer > 0 {
			filter.Longer = longer.Milliseconds()
		}
		if len(args) > 0 {
			filter.Pattern = args[0]
		}
		all, err := txns.List(cmd.Context(), cl.Client, filter)
		if err != nil {
			return err
		}
		list := out.Listing(cmd, "TRANSACTIONAL ID", "STATE", ">PRODUCER", ">COORDINATOR")
		for _, l := range all {
			list.Add(l, l.ID, l.State, l.ProducerID, l.Coordinator)
		}
		return list.End("No transactional id matches.")
	}
	return cmd
}

// hangingLine is a line of `txn list --hanging --output json`.
type hangingLine struct {
	Topic       string    `json:"topic"`
	Partition   int32     `json:"partition"`
	StartOffset int64     `json:"startOffset"`
	ProducerID  int64     `json:"producerId"`
	Epoch       int32     `json:"producerEpoch"`
	LastWrite   time.Time `json:"lastWrite"`
}

func listHanging(cmd *cobra.Command, c *command.Cluster, longer time.Duration, out command.OutputFlag) error {
	partitions, err := txns.All(cmd.Context(), c.Client, "", -1)
	if err != nil {
		return err
	}
	hanging, err := txns.Hanging(cmd.Context(), c.Client, partitions, -1, longer)
	if err != nil {
		return err
	}
	list := out.Listing(cmd, "PARTITION", ">START OFFSET", ">PRODUCER", ">EPOCH", "LAST WRITE")
	for _, p := range hanging {
		at := time.UnixMilli(p.LastTimestamp)
		line := hangingLine{p.Topic, p.Partition.Partition, p.CurrentTxnStartOffset, p.ProducerID, p.ProducerEpoch, at}
		partition := fmt.Sprintf("%s/%d", p.Topic, p.Partition.Partition)
		shown := at.Format(amount.DateTime)
		list.Add(line, partition, p.CurrentTxnStartOffset, p.ProducerID, p.ProducerEpoch, shown)
	}
	err = list.End(fmt.Sprintf("No transaction hangs in %d partitions.", len(partitions)))
	if len(list.Rows) > 0 {
		p := hanging[0]
		cmd.PrintErrf("\nmillrace txn abort %s/%d %d ends the first of them.\n",
			p.Topic, p.Partition.Partition, p.CurrentTxnStartOffset)
	}
	return err
}

func describeCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:     "describe ID",
		Short:   "Describe a transactional id and its transaction",
		Example: `  millrace txn describe billing-1`,
		Args:    command.Arguments(1, 1, "a transactional id"),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		d, err := txns.Describe(cmd.Context(), cl.Client, args[0])
		if errors.Is(err, kerr.TransactionalIDNotFound) {
			return fmt.Errorf("no producer has the transactional id %q; `millrace txn list` shows those that are known", args[0])
		}
		if err != nil {
			return err
		}
		partitions := []string{}
		for _, p := range d.Partitions() {
			partitions = append(partitions, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
		}
		if out.JSON {
			return command.PrintJSON(cmd.OutOrStdout(), map[string]any{"transactionalId": args[0], "state": d.State, "producerId": d.ProducerID, "producerEpoch": d.ProducerEpoch,
				"coordinator": d.Coordinator, "timeoutMs": d.TimeoutMillis, "startMs": d.StartTimestamp, "partitions": partitions})
		}
		w := cmd.OutOrStdout()
		fmt.Fprintf(w, "Transactional id  %s\nState             %s\nProducer          %d, epoch %d\nCoordinator       %d\nTimeout           %v\n",
			args[0], d.State, d.ProducerID, d.ProducerEpoch, d.Coordinator, time.Duration(d.TimeoutMillis)*time.Millisecond)
		if d.StartTimestamp >= 0 {
			fmt.Fprintf(w, "Began             %s\n", time.UnixMilli(d.StartTimestamp).Format(amount.DateTime))
		}
		if len(partitions) > 0 {
			fmt.Fprintf(w, "Partitions        %s\n", strings.Join(partitions, ", "))
		}
		return nil
	})
	return cmd
}

func abortCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use:   "abort TOPIC/PARTITION OFFSET",
		Short: "Abort a hanging transaction in one partition",
		Long: `Abort ends the transaction that begins at an offset of a partition: consumers with read_committed skip its records and
continue after it. Use it only for transactions that hang (millrace txn list --hanging): it would break the atomicity of one that a
coordinator still knows. It asks for confirmation on a terminal, but not in a script.`,
		Example: `  millrace txn abort orders/3 4711`,
		Args:    command.Arguments(2, 2, "a partition as TOPIC/PARTITION and the offset that the transaction begins at"),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		topic, partition, _ := strings.CutLast(args[0], "/")
		number, wrong := strconv.ParseInt(partition, 10, 32)
		offset, bad := strconv.ParseInt(args[1], 10, 64)
		if topic == "" || wrong != nil || bad != nil {
			return command.Usagef("%s %s is no partition and offset, such as orders/3 4711", args[0], args[1])
		}
		p := txns.Partition{Topic: topic, Partition: int32(number)}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		producers, err := txns.Producers(cmd.Context(), cl.Client, []txns.Partition{p}, -1)
		if err != nil {
			return err
		}
		for _, one := range producers {
			if one.CurrentTxnStartOffset != offset {
				continue
			}
			if command.DryRun(cmd) {
				if err := cl.May(cmd, kmsg.ACLOperationAlter, kmsg.ACLOperationClusterAction); err != nil {
					return err
				}
				return command.Would(cmd, "abort the transaction of producer %d in %s", one.ProducerID, args[0])
			}
			if err := yes.Confirm(cmd, "Abort the transaction of producer %d in %s?", one.ProducerID, args[0]); err != nil {
				return err
			}
			if err := txns.Abort(cmd.Context(), cl.Client, one); err != nil {
				return fmt.Errorf("the transaction was not aborted: %w", err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Aborted the transaction of producer %d in %s.\n", one.ProducerID, args[0])
			return nil
		}
		return fmt.Errorf("no transaction that is open in %s begins at offset %d; `millrace txn list --hanging` shows where they begin", args[0], offset)
	}
	return cmd
}
