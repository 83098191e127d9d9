package cluster

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

// planFlags are the flags of `cluster balance` that make a plan in the client.
type planFlags struct {
	plan, moves, execute bool
	file, throttle       string
	without              []int32
	out                  command.OutputFlag
	rate                 int64 // of throttle; 0 for off
}

func (p *planFlags) check(cmd *cobra.Command) (err error) {
	switch {
	case cmd.Flags().Changed("throttle") && !p.execute:
		return command.Usagef("--throttle needs --execute; the balancer's own rate is the setting balance.bytes.per.second")
	case cmd.Flags().Changed("file") && p.file == "":
		return command.Usagef("--file needs the name of a file")
	case p.throttle != "off" && p.execute:
		p.rate, err = command.ParseRate("--throttle", p.throttle)
	}
	return err
}

func (p *planFlags) run(cmd *cobra.Command, cl *command.Cluster) error {
	l, err := ReadPlacement(cmd.Context(), cl)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	if err := l.leaveOut(p.without); err != nil {
		return err
	}
	for i := range l.Brokers {
		l.Brokers[i].Rate = p.rate
	}
	plan := plannedPlacement{l, balance.Plan(l.Cluster)}
	if p.out.JSON {
		err = command.PrintJSON(cmd.OutOrStdout(), plan.json())
	} else {
		plan.print(cmd.OutOrStdout(), p)
	}
	if err == nil && p.file != "" && !command.DryRun(cmd) {
		err = os.WriteFile(p.file, []byte(plan.reassignments().Wanted().File(nil)+"\n"), 0o644)
	}
	if err != nil || !p.execute {
		return err
	}
	if command.DryRun(cmd) {
		return cmp.Or(cl.May(cmd, kmsg.ACLOperationAlter), p.leftBehind(plan))
	}
	return p.carryOut(cmd, cl, plan)
}

func (p *planFlags) carryOut(cmd *cobra.Command, cl *command.Cluster, plan plannedPlacement) error {
	progress := command.NewProgress(cmd.ErrOrStderr())
	skipped, err := plan.reassignments().Run(cmd.Context(), cl.Client, p.rate, func(done int) {
		progress.Line(fmt.Sprintf("%d of %s done", done, command.Plural(int64(len(plan.Moves)), "partition")))
	})
	if progress.End(); err != nil {
		return err
	}
	if !p.out.JSON && len(plan.Moves) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "Reassigned %s.\n", command.Plural(int64(len(plan.Moves)-skipped), "partition"))
	}
	if skipped > 0 {
		return fmt.Errorf("%s changed meanwhile, and was not reassigned; run the command again",
			command.Plural(int64(skipped), "partition"))
	}
	return p.leftBehind(plan)
}

// leftBehind returns an error if the plan does not empty the brokers of --without.
func (p *planFlags) leftBehind(plan plannedPlacement) error {
	stay := 0
	for _, w := range plan.Waits {
		if w.Index >= 0 && slices.Contains(p.without, w.Broker) {
			stay++
		}
	}
	if stay > 0 {
		return fmt.Errorf("%s could not leave the brokers of --without", command.Plural(int64(stay), "replica"))
	}
	return nil
}

// plannedPlacement is a cluster with the plan for it.
type plannedPlacement struct {
	*placement
	balance.Proposal
}

func (p plannedPlacement) replicasOf(index int) (ids []int32) {
	for _, r := range p.Partitions[index].Replicas {
		ids = append(ids, r.Broker)
	}
	return ids
}

func (p plannedPlacement) reassignments() moves.Plan {
	all := make(moves.Plan, len(p.Moves))
	for i, m := range p.Moves {
		all[i] = moves.Step{TopicPartition: p.Names[m.Index], From: p.replicasOf(m.Index), To: m.Replicas}
	}
	return all
}

func (p plannedPlacement) print(w io.Writer, flags *planFlags) {
	t := command.NewTable(">BROKER", "RACK", ">REPLICAS", ">DISK", ">WRITTEN", ">LED")
	change := func(before, after float64) string { return fmt.Sprintf("%.0f → %3.0f %%", 100*before, 100*after) }
	for i, s := range p.Shares {
		a, b := s.Before, s.After
		t.Add(s.Broker, cmp.Or(p.Brokers[i].Rack, "-"), change(a.Replicas, b.Replicas), change(a.Bytes, b.Bytes), change(a.Written, b.Written), change(a.Led, b.Led))
	}
	if len(p.Partitions) == 0 {
		fmt.Fprintln(w, "There are no partitions.")
		return
	}
	for column, value := range map[string]float64{"DISK": p.Shares[0].Before.Bytes, "WRITTEN": p.Shares[0].Before.Written} {
		if math.IsNaN(value) {
			t.Drop(column)
		}
	}
	t.Print(w)
	if flags.moves && len(p.Moves) > 0 {
		t = command.NewTable("PARTITION", "FROM", "TO", ">SIZE", "WHY")
		for _, m := range p.Moves {
			t.Add(p.Names[m.Index], command.JoinIDs(p.replicasOf(m.Index)), command.JoinIDs(m.Replicas), command.Size(m.Bytes), m.Why)
		}
		fmt.Fprintln(w)
		t.Print(w)
	}
	fmt.Fprintf(w, "\n%s\n", p.summary())
	p.printWaits(w)
	if len(p.Moves) > 0 && !flags.moves && !flags.execute && flags.file == "" {
		fmt.Fprintln(w, "--moves lists them, --file writes them for kafka-reassign-partitions, --execute carries them out.")
	}
}

func (p plannedPlacement) summary() string {
	if len(p.Moves) == 0 {
		return "Nothing to move."
	}
	leaders := int64(0)
	for _, m := range p.Moves {
		if m.Replicas[0] != p.Partitions[m.Index].Leader {
			leaders++
		}
	}
	text := fmt.Sprintf("To move: %s and %s, %s", command.Plural(int64(p.Work.Replicas), "replica"), command.Plural(leaders, "leader"), command.Size(p.Work.Bytes))
	if p.MinBytes > 0 {
		text += fmt.Sprintf(", which is %.2f times the least possible", max(float64(p.Work.Bytes)/float64(p.MinBytes), 1))
	}
	return text + "."
}

func (p plannedPlacement) printWaits(w io.Writer) {
	for _, wait := range p.Waits[:min(len(p.Waits), shownPartitions)] {
		switch {
		case wait.Index >= 0:
			fmt.Fprintf(w, "%s stays on broker %d: %s.\n", p.Names[wait.Index], wait.Broker, wait.Why)
		case wait.Why.Reason == balance.Coarse:
			fmt.Fprintf(w, "Uneven: %s.\n", wait.Why)
		default:
			fmt.Fprintf(w, "Broker %d does not get to its share: %s.\n", wait.Broker, wait.Why)
		}
	}
	if more := len(p.Waits) - shownPartitions; more > 0 {
		fmt.Fprintf(w, "And %s more; --output json lists them.\n", command.Grouped(int64(more)))
	}
	for _, i := range p.Large[:min(len(p.Large), namedPartitions)] {
		fmt.Fprintf(w, "%s alone is more than half a broker's share: its topic needs more partitions.\n", p.Names[i])
	}
}

// planJSON is what `cluster balance --plan --output json` prints.
type planJSON struct {
	Brokers  []planBroker `json:"brokers"`
	Moves    []planMove   `json:"moves"`
	Waits    []planWait   `json:"waits"`
	Bytes    int64        `json:"bytes"`
	MinBytes int64        `json:"leastBytes"`
}

// planBroker has the loads of a broker as multiples of its fair share. A resource that the cluster does not report is left out.
type planBroker struct {
	ID     int32              `json:"id"`
	Before map[string]float64 `json:"before"`
	After  map[string]float64 `json:"after"`
}

type planMove struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Bytes     int64   `json:"bytes"`
	Why       string  `json:"why"`
}

type planWait struct {
	Partition string `json:"partition,omitempty"`
	Broker    int32  `json:"broker"`
	Why       string `json:"why"`
}

func (p plannedPlacement) json() planJSON {
	parts := func(u balance.Usage) map[string]float64 {
		all := make(map[string]float64)
		for name, part := range map[string]float64{"replicas": u.Replicas, "disk": u.Bytes, "written": u.Written, "led": u.Led} {
			if !math.IsNaN(part) {
				all[name] = math.Round(1000*part) / 1000
			}
		}
		return all
	}
	j := planJSON{Moves: []planMove{}, Waits: []planWait{}, Bytes: p.Work.Bytes, MinBytes: p.MinBytes}
	for _, s := range p.Shares {
		j.Brokers = append(j.Brokers, planBroker{s.Broker, parts(s.Before), parts(s.After)})
	}
	for _, m := range p.Moves {
		tp := p.Names[m.Index]
		j.Moves = append(j.Moves, planMove{tp.Topic, tp.Partition, p.replicasOf(m.Index), m.Replicas, m.Bytes, m.Why.String()})
	}
	for _, w := range p.Waits {
		wait := planWait{Broker: w.Broker, Why: w.Why.String()}
		if w.Index >= 0 {
			wait.Partition = p.Names[w.Index].String()
		}
		j.Waits = append(j.Waits, wait)
	}
	return j
}

// namedPartitions is how many partitions a sentence names before it only counts them.
const namedPartitions = 5
