package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

func statusCommand() *cobra.Command {
	var (
		c     command.Connection
		out   command.OutputFlag
		check threshold
	)
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the nodes of a cluster, and its findings",
		Long: `Status shows every node with its roles and its state, whether it leads the metadata quorum, and its metadata lag in records.
Then it shows the partitions that have no leader or are under-replicated, the log directories that are offline, and
the records that object storage lacks. The services that report to the cluster and the mutes follow, and last the findings, as doctor
prints them.

  up           the broker answers, or the quorum's leader hears from the controller
  fenced       the controller has taken the broker out of service
  unreachable  the cluster lists the broker as up, but it does not answer from here
  down         the quorum's leader does not hear from the node
  unknown      the quorum has no leader that could tell

The column BALANCER appears while a broker is draining, drained, filling, held or demoted. In JSON it is the node's activity.

Without a majority of the controllers the metadata does not change, so status says that the leaders and replicas it shows may be out of date.

With --check the exit code is 1 if a finding above a note is not muted. A check that could not be made counts; --check=warning
and --check=error are less strict. Apache Kafka reports no findings of its own, so it needs one of these.

A controller whose disk was replaced runs, but is not a voter until it is added to the quorum again. Status then exits with 1 even
without --check.`,
		Example: `  millrace cluster status
  millrace cluster status --check
  millrace cluster status --output json | jq .underReplicated`,
		Args: command.Arguments(0, 0, "no argument"),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().Var(&check, "check", "exit with 1 if a finding has this severity or a higher one: unknown, warning or error")
	cmd.Flags().Lookup("check").NoOptDefVal = finding.Unknown.String()
	cmd.RegisterFlagCompletionFunc("check", cobra.FixedCompletions([]string{"unknown", "warning", "error"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, _ []string) error {
		report, err := health.Check(cmd.Context(), cl.Client)
		if err != nil {
			return err
		}
		if report.StatusErr != nil && (report.Status == nil || !kafkaerr.Unsupported(report.StatusErr)) { // ZooKeeper has no quorum
			return kafkaerr.Explain(report.StatusErr)
		}
		status := statusOf(cmd.OutOrStdout(), report)
		status.dropDeparted(cmd.Context(), func(ctx context.Context) (QuorumState, error) { return DescribeQuorum(ctx, cl) })
		if len(status.UnderReplicated) > 0 && status.Stale == "" {
			arriving, _ := ReadArrivals(cmd.Context(), cl) // optional, because it needs a separate permission
			status.UnderReplicated = slices.DeleteFunc(status.UnderReplicated, func(p statusPartition) bool {
				return len(arriving.Settled(p.Topic, p.Partition, p.Replicas, p.InSync)) == len(p.InSync)
			})
		}
		status.addActivities(cmd.Context(), cl)
		w := cmd.OutOrStdout()
		if out.JSON {
			err = command.PrintJSON(w, wholeStatus{status, report.Findings, append([]finding.Service{}, report.Services...),
				append([]finding.Mute{}, report.Mutes...)})
		} else {
			status.print(w)
			printServices(w, report.Services)
			printMutes(w, report.Mutes)
			printFindings(w, report.Findings, cl.From)
		}
		return cmp.Or(err, lostVotes(report.Findings), check.outcome(report.Findings))
	})
	return cmd
}

// wholeStatus is what `cluster status --output json` prints.
type wholeStatus struct {
	*Status
	Findings []finding.Finding `json:"findings"`
	Services []finding.Service `json:"services"`
	Mutes    []finding.Mute    `json:"mutes"`
}

// lostVotes returns an error for the controllers that have lost their vote, unless that is muted.
func lostVotes(list []finding.Finding) error {
	var lost []error
	for _, f := range list {
		if f.Code == finding.QuorumVoterLost && f.Severity == finding.Error && f.Muted.IsZero() {
			lost = append(lost, errors.New(f.Text))
		}
	}
	return errors.Join(lost...)
}

// addActivities asks the active controller what the balancer does with each broker. The answer is optional, because it needs a separate permission.
func (s *Status) addActivities(ctx context.Context, cl *command.Cluster) {
	if s.Stale != "" || s.Leader < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, health.DefaultTimeout)
	defer cancel()
	balancer, err := moves.Read(ctx, cl.Client)
	if err != nil {
		return
	}
	for _, b := range balancer.Brokers {
		if i := slices.IndexFunc(s.Nodes, func(n statusNode) bool { return n.ID == b.ID }); i >= 0 {
			s.Nodes[i].Activity = b.Activity()
		}
	}
}

// fetchPoll is the time between two checks at the observers of the quorum.
const fetchPoll = 100 * time.Millisecond

// dropDeparted removes the brokers that have just left. The quorum's leader still lists them as observers, so they look like
// controllers without a vote. A real controller keeps fetching, and a departed broker does not. One new fetch proves nothing,
// because the leader may still answer the broker's last one.
func (s *Status) dropDeparted(ctx context.Context, describe func(context.Context) (QuorumState, error)) {
	fetches := make(map[int32][]int64) // the times of the suspect observers
	for _, n := range s.Nodes {
		if !n.Voter && n.LostVote == "" && !slices.Contains(n.Roles, "broker") {
			fetches[n.ID] = nil
		}
	}
	for deadline := time.Now().Add(silence); len(fetches) > 0 && time.Now().Before(deadline); time.Sleep(fetchPoll) {
		q, err := describe(ctx)
		if err != nil || q.LeaderID != s.Leader {
			return // a new leader may not have heard from a controller yet
		}
		for _, o := range q.Observers {
			if seen, suspect := fetches[o.ReplicaID]; suspect && !slices.Contains(seen, o.LastFetchTimestamp) {
				if fetches[o.ReplicaID] = append(seen, o.LastFetchTimestamp); len(seen) == 2 {
					delete(fetches, o.ReplicaID)
				}
			}
		}
	}
	for i := range s.Nodes {
		if _, departed := fetches[s.Nodes[i].ID]; departed {
			s.Nodes[i].Roles, s.Nodes[i].State = []string{"broker"}, health.Down
		}
	}
	s.Nodes = slices.DeleteFunc(s.Nodes, func(n statusNode) bool {
		_, departed := fetches[n.ID]
		return departed && n.Copies == 0
	})
}

// shownPartitions is how many partitions of a kind the table names.
const shownPartitions = 20

func (s *Status) print(w io.Writer) {
	leader := "none"
	if s.Leader >= 0 {
		leader = fmt.Sprintf("node %d, epoch %d", s.Leader, s.Epoch)
	}
	zooKeeper := s.Leader < 0 && s.Stale == "" // a quorum without a leader is stale
	if zooKeeper {
		leader = "elected in ZooKeeper"
	}
	fmt.Fprintf(w, "Cluster     %s\nController  %s\n\n", s.ID, leader)
	if s.Stale != "" {
		fmt.Fprint(w, command.FitHelp(s.Stale+"."), "\n")
	}
	t := command.NewTable(">NODE", "ROLES", "STATE", "ADDRESS", "QUORUM", ">LAG", ">LEADS", ">REPLICAS", "LAST HEARD", "BALANCER")
	silent, active := false, false
	for _, n := range s.Nodes {
		vote, lag := "observer", "-"
		switch {
		case n.Leader:
			vote = "leader"
		case n.Voter:
			vote = "voter"
		case n.LostVote != "":
			vote = "vote lost"
		}
		if n.Lag >= 0 {
			lag = strconv.FormatInt(n.Lag, 10)
		}
		t.Add(n.ID, strings.Join(n.Roles, ","), n.State, cmp.Or(n.Address, "-"), vote, lag, n.Leads, n.Copies, Clock(n.LastHeard), cmp.Or(n.Activity, "-"))
		silent, active = silent || n.LastHeard != nil, active || n.Activity != ""
	}
	if zooKeeper {
		t.Drop("QUORUM")
		t.Drop("LAG")
	}
	if !silent {
		t.Drop("LAST HEARD")
	}
	if !active {
		t.Drop("BALANCER")
	}
	t.Print(w)
	leaderless := strconv.Itoa(len(s.Leaderless))
	if n := len(s.Unreachable); n > 0 {
		leaderless += fmt.Sprintf(", and %d whose leader does not answer", n)
	}
	fmt.Fprintf(w, "\nPartitions        %d\nWithout a leader  %s\nUnder-replicated  %d\nOffline dirs      %d\n", s.Partitions, leaderless, len(s.UnderReplicated), len(s.OfflineDirs))
	s.printPartitions(w, "Without a leader", s.Leaderless)
	s.printPartitions(w, "With a leader that does not answer", s.Unreachable)
	s.printPartitions(w, "Under-replicated", s.UnderReplicated)
	for _, d := range s.OfflineDirs {
		fmt.Fprintf(w, "\nNode %d: %s is offline: %s\n", d.Node, d.Dir, d.Reason)
	}
	s.printHoles(w)
}

// Clock formats a time: one of today without its date, and nil as a dash.
func Clock(at *time.Time) string {
	switch {
	case at == nil:
		return "-"
	case at.Format(time.DateOnly) == time.Now().Format(time.DateOnly):
		return at.Format(amount.TimeOnly)
	}
	return at.Format(amount.DateTime)
}

func (s *Status) printPartitions(w io.Writer, what string, all []statusPartition) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s:\n", what)
	t := command.NewTable("TOPIC", ">PARTITION", ">LEADER", "REPLICAS", "IN SYNC")
	for _, p := range all[:min(len(all), shownPartitions)] {
		leader := "-"
		if p.Leader >= 0 {
			leader = strconv.Itoa(int(p.Leader))
		}
		t.Add(p.Topic, p.Partition, leader, command.JoinIDs(p.Replicas), command.JoinIDs(p.InSync))
	}
	t.Print(w)
	if more := len(all) - shownPartitions; more > 0 {
		fmt.Fprintf(w, "and %d more; --output json has them all\n", more)
	}
}

// VoterState is a voter as DescribeQuorum shows it.
type VoterState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
