package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
)

// groupDescription is a line of `group describe --output json`.
type groupDescription struct {
	groupLine
	Assignor   string           `json:"assignor"`
	Epoch      *int32           `json:"epoch,omitempty"` // classic groups have none
	Members    []groupMember    `json:"members"`
	Lag        int64            `json:"lag"`
	Retained   int64            `json:"retained"`          // the part of the lag that retention has not deleted
	LagSeconds *float64         `json:"lagSeconds"`        // null if it is unknown for some partition
	Waiting    int64            `json:"waiting,omitempty"` // the part of the lag that waits for a retry
	Stuck      string           `json:"stuck,omitempty"`   // the reason, if the status is stuck
	Status     string           `json:"status,omitempty"`  // the coordinator's assessment, if it has one
	Reason     string           `json:"reason,omitempty"`
	Blocked    string           `json:"blocked,omitempty"` // the open transaction that the group has reached
	Partitions []groupPartition `json:"partitions"`

	WithoutCommit   int64  `json:"withoutCommit,omitempty"`   // see grouplag.Total
	DeadLetterTopic string `json:"deadLetterTopic,omitempty"` // of a share group
}

type groupPartition struct {
	Topic      string   `json:"topic"`
	Partition  int32    `json:"partition"`
	Offset     *int64   `json:"offset"` // null if nothing is committed
	Start      *int64   `json:"start"`  // null, like end, if the leader did not answer
	End        *int64   `json:"end"`
	Lag        *int64   `json:"lag"`
	Retained   *int64   `json:"retained"`
	LagSeconds *float64 `json:"lagSeconds"`
	Waiting    int64    `json:"waiting,omitempty"`
	Member     *string  `json:"member"`
	Members    []string `json:"members,omitempty"` // instead of member, if several members of a share group read the partition
	Metadata   string   `json:"metadata,omitempty"`
}

// describeWidth is how many groups are described at once. Each opens a consumer, which reads a batch of every partition.
const describeWidth = 8

func describeCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show the offsets of groups, and their lag in records and in time",
		Long: `Describe shows the offset of a group in each partition, and its lag: in records, and in time, which is the age of the first record that the group has not committed.

A partition without a committed offset has no lag, because auto.offset.reset decides where a consumer begins there. The records in such partitions are counted beside the lag.

If retention has deleted records that the group has not read, the column RETAINED shows how many records of the lag are still there.

The offset of a share group is its first unfinished record, and its lag counts only unfinished records. With share.retry.backoff.ms, the column WAITING counts those that have failed and will be delivered again. A streams group has offsets in its input topics and in its repartition topics.`,
		Example:           `  millrace group describe billing`,
		Args:              command.Arguments(1, -1, "the name of a group"),
		ValidArgsFunction: command.CompleteGroups(&c, -1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		cl, reader, err := openWithReader(cmd, &c)
		if err != nil {
			return err
		}
		defer cl.Close()
		all, err := cl.Groups(cmd.Context())
		if err != nil {
			return err
		}
		named := slices.DeleteFunc(slices.Clone(all), func(g *groups.Group) bool { return !slices.Contains(names, g.Name) })
		groups.FetchAssessments(cmd.Context(), cl.Client, named...) // once, because a coordinator answers for all of its groups
		return command.DescribeEach(cmd, out, names, describeWidth, func(name string) (*groupDescription, error) {
			g, err := describeGroup(cmd.Context(), cl, all, name)
			if err != nil {
				return nil, err
			}
			return measure(cmd, cl, reader, g)
		}, (*groupDescription).print)
	}
	return cmd
}

// measure finds out how far a group is behind, in the partitions that it has committed or that its members have.
func measure(cmd *cobra.Command, c *command.Cluster, reader []kgo.Opt, g *groups.Group) (*groupDescription, error) {
	ctx := cmd.Context()
	if err := c.FetchOffsets(ctx, g); err != nil {
		return nil, err
	}
	starts, startsErr := g.LogOffsets(ctx, offsets.Leaders{Client: c.Client}, kafka.TimestampEarliest)
	ends, endsErr := g.LogOffsets(ctx, offsets.Leaders{Client: c.Client}, kafka.TimestampLatest)
	if err := cmp.Or(startsErr, endsErr); err != nil {
		return nil, err
	}
	lags, next := g.Lags(starts, ends), map[kafka.TopicPartition]int64{}
	for _, l := range lags {
		if l.Retained != nil && *l.Retained > 0 {
			next[l.TopicPartition] = max(*l.At, *l.Start)
		}
	}
	since, err := timestampsAt(ctx, reader, next)
	if err != nil {
		return nil, err
	}
	d := &groupDescription{groupLine: lineOf(g), Assignor: g.Assignor, Epoch: g.Epoch, Members: membersOf(g), LagSeconds: new(0.0), Partitions: []groupPartition{}}
	now := time.Now()
	for _, l := range lags {
		p := groupPartition{Topic: l.Topic, Partition: l.Partition, Offset: l.At, Start: l.Start, End: l.End, Lag: l.Behind, Retained: l.Retained,
			Waiting: l.Waiting, Metadata: l.Metadata}
		for _, m := range l.Members {
			p.Members = append(p.Members, m.Name())
		}
		if len(p.Members) == 1 {
			p.Member, p.Members = &p.Members[0], nil
		}
		if at, ok := since[l.TopicPartition]; at.None {
			p.LagSeconds = new(0.0)
		} else if ok {
			p.LagSeconds = new(max(0, now.Sub(at.Time).Seconds()))
		}
		d.add(p)
	}
	d.Blocked = groups.BlockingTransaction(ctx, c.Client, lags, since)
	bounded, cancel := context.WithTimeout(ctx, lagsTimeout)
	defer cancel()
	total := groups.Measure(bounded, c.Admin, offsets.Leaders{Client: c.Client}, g)[g.Name]
	d.WithoutCommit = total.WithoutCommit
	warnOfUncounted(cmd, g.Name, total)
	if assessment := g.Assessment.WithLag(d.total()); assessment != nil {
		d.Status, d.Reason = assessment.Condition, assessment.Reason
	}
	groups.FindOutOfRange(ctx, c.Client, lags)
	if g.Assessment == nil || g.Assessment.Healthy() { // the coordinator may be Apache Kafka, or may not watch the group
		unjudged := *g
		unjudged.Assessment = nil
		if own := new(groups.Pace).Assess(&unjudged, lags); own != nil && own.Condition == groups.OutOfRange {
			d.Status, d.Reason = own.Condition, own.WithLag(d.total()).Reason
		}
	}
	if d.Status == groups.Stuck {
		d.Stuck = d.Reason
	}
	if strings.EqualFold(d.Type, "share") {
		if q, err := transfer.FindQueue(ctx, c.Client, g.Name); err == nil && !q.Internal() { // the user may lack DescribeConfigs
			d.DeadLetterTopic = q.Topic
		}
	}
	return d, nil
}

func (d *groupDescription) total() grouplag.Total {
	return grouplag.Total{Lag: d.Lag, WithoutCommit: d.WithoutCommit}
}

// add adds a partition to the list and to the totals.
func (d *groupDescription) add(p groupPartition) {
	if p.Lag != nil {
		retained := *cmp.Or(p.Retained, p.Lag)
		if retained == 0 { // no record waits
			p.LagSeconds = new(0.0)
		}
		d.Lag, d.Retained = d.Lag+*p.Lag, d.Retained+retained
		if p.LagSeconds == nil || d.LagSeconds != nil && *p.LagSeconds > *d.LagSeconds {
			d.LagSeconds = p.LagSeconds
		}
	}
	d.Waiting += p.Waiting
	d.Partitions = append(d.Partitions, p)
}

func (d *groupDescription) print(cmd *cobra.Command) {
	w := cmd.OutOrStdout()
	fmt.Fprintf(w, "%-11s %s\n%-11s %s\n%-11s %s\n%-11s %s\n%-11s %d\n%-11s %d\n", "Group", d.Group, "Type", d.Type, "State", d.State, "Assignor", cmp.Or(d.Assignor, "-"), "Coordinator", d.Coordinator, "Members", len(d.Members))
	if d.Epoch != nil {
		fmt.Fprintf(w, "%-11s %d\n", "Epoch", *d.Epoch)
	}
	behind := command.Plural(d.Lag, "record")
	if d.LagSeconds != nil && d.Retained > 0 {
		behind += ", " + lagTime(d.LagSeconds)
	}
	if d.Retained < d.Lag {
		behind += fmt.Sprintf("; %s still there, %s deleted before the group read them", command.Grouped(d.Retained), command.Grouped(d.Lag-d.Retained))
	}
	if total := d.total(); total.WithoutCommit > 0 {
		behind += " (" + total.Remark() + ")"
	}
	fmt.Fprintf(w, "%-11s %s\n", "Lag", behind)
	if d.Waiting > 0 {
		fmt.Fprintf(w, "%-11s %s, for a retry\n", "Waiting", command.Plural(d.Waiting, "record"))
	}
	if d.DeadLetterTopic != "" {
		fmt.Fprintf(w, "%-11s %s; `millrace group dead-letters` lists its records\n", "DLQ", command.Printable(d.DeadLetterTopic))
	}
	assessment := groups.Finding{Condition: d.Status}
	if d.Stuck != "" {
		fmt.Fprintf(w, "%-11s %s\n", "Stuck", command.Printable(d.Stuck))
	} else if d.Status == groups.OutOfRange || d.Status != "" && len(d.Members) > 0 && !assessment.Healthy() {
		fmt.Fprintf(w, "%-11s %s\n", "Status", command.Printable(d.Status+". "+d.Reason))
	}
	if d.Blocked != "" {
		fmt.Fprintf(w, "%-11s %s\n", "Blocked", command.Printable(d.Blocked))
	}
	if len(d.Partitions) == 0 {
		return
	}
	fmt.Fprintln(w)
	t := command.NewTable("TOPIC", ">PARTITION", ">OFFSET", ">END", ">LAG", ">RETAINED", ">WAITING", ">LAG TIME", "MEMBER")
	for _, p := range d.Partitions {
		member := "-"
		if p.Member != nil {
			member = *p.Member
		} else if len(p.Members) > 0 {
			member = command.Plural(int64(len(p.Members)), "member")
		}
		t.Add(p.Topic, p.Partition, command.OrDash(p.Offset), command.OrDash(p.End),
			command.OrDash(p.Lag), command.OrDash(p.Retained), p.Waiting, lagTime(p.LagSeconds), member)
	}
	if d.Retained == d.Lag {
		t.Drop("RETAINED")
	}
	if d.Waiting == 0 {
		t.Drop("WAITING")
	}
	if !t.Fits(w) {
		for _, row := range t.Rows {
			row[len(row)-1] = shortMemberID(row[len(row)-1])
		}
	}
	t.Print(w)
}

// shortMemberID keeps the client id, and the first 8 digits of the UUID that follows it. `group members` shows the whole id.
func shortMemberID(id string) string {
	const uuidLength, kept = 36, 8
	if start := len(id) - uuidLength; start >= 0 && strings.Count(id[start:], "-") == 4 && id[start+kept] == '-' {
		return id[:start+kept] + "…"
	}
	return id
}

// lagTime writes seconds as people read them: 0s, 1.5s, 2m3s.
func lagTime(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	d := time.Duration(*seconds * float64(time.Second))
	if d < 10*time.Second {
		return d.Round(10 * time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
