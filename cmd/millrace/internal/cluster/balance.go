package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

func balanceCommand() *cobra.Command {
	var (
		c    command.Connection
		p    planFlags
		mode string
	)
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Show the balancer's reassignments, or plan a balanced cluster",
		Long: `Balance shows which replicas the cluster's balancer is reassigning, which are pending, and why. --mode sets what it does:

  off     it only empties brokers that are being drained
  needed  it also fills new brokers, relieves full disks, gives internal topics their replicas, and moves hot leaders
  even    it also restores rack awareness and rebalances existing brokers, with at most 5 % of all bytes a day

--plan works with any Kafka and changes nothing. It shows what each broker has, and would have in a balanced cluster; 100 % is the broker's
fair share, which depends on its disks and its rack. --moves, --file, --execute and --without imply it.`,
		Example: `  millrace cluster balance
  millrace cluster balance --mode even
  millrace cluster balance --plan --moves
  millrace cluster balance --execute --without 4 --throttle 20m`,
		Args: command.Arguments(0, 0, "no argument"),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	p.out.Flag(cmd, "table")
	f := cmd.Flags()
	f.StringVar(&mode, "mode", "", "set balance.mode of the cluster: off, needed or even")
	f.BoolVar(&p.plan, "plan", false, "show the reassignments that would balance the cluster")
	f.BoolVar(&p.moves, "moves", false, "list the moves of the plan")
	f.StringVar(&p.file, "file", "", "write the plan to a `FILE` for kafka-reassign-partitions")
	f.BoolVar(&p.execute, "execute", false, "execute the plan, a few partitions at a time, and wait until it completes")
	f.Int32SliceVar(&p.without, "without", nil, "plan for a cluster without these `BROKERS`, which are emptied")
	f.StringVar(&p.throttle, "throttle", "64m",
		"with --execute: the replication throttle of each broker, in `BYTES` per second; off sets no throttle"+command.RateUnit)
	cmd.RegisterFlagCompletionFunc("mode", cobra.FixedCompletions([]string{"off", "needed", "even"}, cobra.ShellCompDirectiveNoFileComp))
	planning := []string{"plan", "moves", "file", "execute", "without"}
	for _, name := range planning {
		command.Exclusive(cmd, "mode", name)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if _, known := balance.ParseMode(mode); f.Changed("mode") && !known {
			return command.Usagef("--mode is %q; it is off, needed or even", mode)
		}
		if err := p.check(cmd); err != nil {
			return err
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		if slices.ContainsFunc(planning, f.Changed) || command.DryRun(cmd) && mode == "" {
			return p.run(cmd, cl)
		}
		if mode != "" {
			if err := moves.SetMode(cmd.Context(), cl.Client, mode, command.DryRun(cmd)); err != nil {
				return kafkaerr.Explain(err)
			}
		}
		if command.DryRun(cmd) && !p.out.JSON {
			return command.Would(cmd, "set balance.mode=%s", mode)
		}
		return showBalance(cmd.Context(), cmd.OutOrStdout(), cl, p.out.JSON)
	}
	return cmd
}

// balanceStatus is what `cluster balance --output json` prints.
type balanceStatus struct {
	Mode        string        `json:"mode"` // empty if the cluster has no balancer
	Note        string        `json:"note,omitempty"`
	Planned     int           `json:"planned"`
	Blocked     int           `json:"blocked"`
	BytesLeft   int64         `json:"bytesLeft"`
	SecondsLeft int64         `json:"secondsLeft"`
	Moving      []balanceMove `json:"moving"`
	Waiting     []balanceMove `json:"waiting"` // the first thousand
}

type balanceMove struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int32  `json:"from"` // -1 for none
	To        int32  `json:"to"`
	Bytes     int64  `json:"bytes"`
	Done      int64  `json:"done"`
	Why       string `json:"why"`
	Blocked   bool   `json:"blocked"`
	ByHand    bool   `json:"byHand"`
}

// showBalance prints the state of the balancer.
func showBalance(ctx context.Context, w io.Writer, cl *command.Cluster, json bool) error {
	s, err := moves.Read(ctx, cl.Client)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	if !json {
		printBalance(w, s, cl.From.Called)
		return nil
	}
	status := balanceStatus{s.Mode, s.Note, s.Planned, s.Blocked, s.BytesLeft, int64(s.Left.Seconds()), []balanceMove{}, []balanceMove{}}
	for _, m := range s.Moving {
		status.Moving = append(status.Moving, balanceMove(m))
	}
	for _, m := range s.Waiting {
		status.Waiting = append(status.Waiting, balanceMove(m))
	}
	return command.PrintJSON(w, status)
}

func printBalance(w io.Writer, s *moves.Status, called string) {
	switch {
	case !s.Supported:
		fmt.Fprintf(w, "This cluster has no balancer; `%s cluster balance --plan` works with any Kafka. ", called)
	case s.Mode == balance.Off.String():
		fmt.Fprint(w, "Balancing is off; only brokers that drain are emptied. ")
	default:
		fmt.Fprintf(w, "Balancing is on (%s). ", s.Mode)
	}
	switch {
	case len(s.Moving)+s.Planned+s.Blocked == 0:
		fmt.Fprintln(w, "Nothing moves.")
	case !s.Supported:
		fmt.Fprintf(w, "On their way: %s.\n", command.Plural(int64(len(s.Moving)), "replica"))
	default:
		fmt.Fprintf(w, "%s on the way, %s planned, %s blocked: %s%s.\n", command.Plural(int64(len(s.Moving)), "replica"), command.Grouped(int64(s.Planned)),
			command.Grouped(int64(s.Blocked)), command.Size(s.BytesLeft), command.About(s.Left))
	}
	if s.Note != "" {
		fmt.Fprintf(w, "Note: %s.\n", s.Note)
	}
	t := command.NewTable("PARTITION", ">FROM", ">TO", ">DONE", "WHY")
	for _, m := range s.Moving[:min(len(s.Moving), shownPartitions)] {
		done := "-"
		if m.Bytes > 0 {
			done = fmt.Sprint(100*m.Done/m.Bytes, " %")
		}
		t.Add(PartitionOf(m), brokerOrDash(m.From), brokerOrDash(m.To), done, m.Why)
	}
	blocked := slices.DeleteFunc(slices.Clone(s.Waiting), func(m moves.Move) bool { return !m.Blocked })
	for _, m := range blocked[:min(len(blocked), shownPartitions)] {
		t.Add(PartitionOf(m), brokerOrDash(m.From), brokerOrDash(m.To), "-", "waits: "+m.Why)
	}
	if len(t.Rows) > 0 {
		fmt.Fprintln(w)
		t.Print(w)
	}
	if more := len(s.Moving) + s.Blocked - len(t.Rows); more > 0 {
		fmt.Fprintf(w, "and %s more; --output json lists them\n", command.Grouped(int64(more)))
	}
}

// PartitionOf names the partition of a move, or the broker where the wait is about a whole broker.
func PartitionOf(m moves.Move) string {
	if m.Topic == "" {
		return "broker " + brokerOrDash(max(m.From, m.To))
	}
	return fmt.Sprintf("%s-%d", m.Topic, m.Partition)
}

func brokerOrDash(id int32) string {
	if id < 0 {
		return "-"
	}
	return strconv.Itoa(int(id))
}
