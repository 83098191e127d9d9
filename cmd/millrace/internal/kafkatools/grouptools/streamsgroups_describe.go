package grouptools

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/streamsgroups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func (g *streamsGroups) describe() error {
	names, err := g.groupNames()
	if err != nil {
		return err
	}
	show := (*streamsGroups).describeOffsets
	switch {
	case g.Has("members"):
		show = (*streamsGroups).describeMembers
	case g.Has("state"):
		show = (*streamsGroups).describeState
	}
	_, err = forEach(g.consumerGroups, names, func(c *consumerGroups, name string) (streamsgroups.Group, error) {
		own := streamsGroups{c}
		group, err := own.describedOne(name)
		if err != nil {
			return group, executionError(err)
		}
		return group, show(&own, group)
	})
	return err
}

// streamsOffset is a row of --describe --offsets.
type streamsOffset struct {
	groups.Offset
	end, lag int64
}

// offsetsOf returns the partitions that the active tasks of a group read. Where nothing is committed, the lag is the whole log.
func (g *streamsGroups) offsetsOf(group streamsgroups.Group) (map[kafka.TopicPartition]streamsOffset, error) {
	var partitions []kafka.TopicPartition
	for _, m := range group.Members {
		for _, t := range group.Reads(m.Assignment.ActiveTasks).Sorted() {
			partitions = append(partitions, offsets.Partitions(t.Topic, t.Partitions...)...)
		}
	}
	starts, err := g.offsetsAt(partitions, earliest)
	if err != nil {
		return nil, executionError(err)
	}
	ends, err := g.offsetsAt(partitions, latest)
	if err != nil {
		return nil, executionError(err)
	}
	committed, err := g.committed(group.Group)
	if err != nil {
		return nil, err
	}
	offsets := make(map[kafka.TopicPartition]streamsOffset, len(starts))
	for tp, start := range starts {
		o := streamsOffset{end: ends[tp], lag: ends[tp] - start}
		if at, ok := committed[tp]; ok {
			o.Offset, o.lag = at, ends[tp]-*at.At
		}
		offsets[tp] = o
	}
	return offsets, nil
}

func (g *streamsGroups) describeOffsets(group streamsgroups.Group) error {
	offsets, err := g.offsetsOf(group)
	if err != nil || len(group.Members) == 0 {
		return err
	}
	groupWidth, topicWidth := max(15, len(group.Group)), 15
	for tp := range offsets {
		topicWidth = max(topicWidth, len(tp.Topic))
	}
	row := func(group, topic, partition, current, epoch, end, lag string) {
		g.Printf("%-*s %-*s %-10s ", groupWidth, group, topicWidth, topic, partition)
		if g.Has("verbose") {
			g.Printf("%-15s %-15s %-15s %-15s\n", current, epoch, end, lag)
		} else {
			g.Printf("%s\n", lag)
		}
	}
	row("GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET", "OFFSET-LAG")
	for _, tp := range slices.SortedFunc(maps.Keys(offsets), groups.Compare) {
		o := offsets[tp]
		row(group.Group, tp.Topic, strconv.Itoa(int(tp.Partition)), column(o.At), leaderEpoch(o.Offset), strconv.FormatInt(o.end, 10), strconv.FormatInt(o.lag, 10))
	}
	return nil
}

func (g *streamsGroups) describeMembers(group streamsgroups.Group) error {
	if len(group.Members) == 0 {
		return nil
	}
	members := slices.SortedFunc(slices.Values(group.Members), func(a, b kmsg.StreamsGroupDescribeResponseGroupMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	groupWidth, idWidth, processWidth, clientWidth := max(15, len(group.Group)), 15, 15, 15
	for _, m := range members {
		idWidth, processWidth, clientWidth = max(idWidth, len(m.MemberID)), max(processWidth, len(m.ProcessID)), max(clientWidth, len(m.ClientID))
	}
	row := func(group, targetEpoch, topologyEpoch, member, protocol, epoch, process, client, assignments string) {
		g.Printf("%-*s ", groupWidth, group)
		if g.Has("verbose") {
			g.Printf("%-25s %-15s%-*s %-15s %-15s ", targetEpoch, topologyEpoch, idWidth, member, protocol, epoch)
		} else {
			g.Printf("%-*s ", idWidth, member)
		}
		g.Printf("%-*s %-*s %s\n", processWidth, process, clientWidth, client, assignments)
	}
	row("GROUP", "TARGET-ASSIGNMENT-EPOCH", "TOPOLOGY-EPOCH", "MEMBER", "MEMBER-PROTOCOL", "MEMBER-EPOCH", "PROCESS", "CLIENT-ID", "ASSIGNMENTS")
	for _, m := range members {
		protocol, tasks := "streams", tasksOf("", m.Assignment)
		if m.IsClassic {
			protocol = "classic"
		}
		if g.Has("verbose") {
			tasks += tasksOf("TARGET-", m.TargetAssignment)
		}
		row(group.Group, strconv.Itoa(int(group.AssignmentEpoch)), strconv.Itoa(int(group.Topology.Epoch)), m.MemberID, protocol, strconv.Itoa(int(m.MemberEpoch)), m.ProcessID, m.ClientID, tasks)
	}
	return nil
}

// tasksOf shows tasks by kind and subtopology: ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; with a space at the end.
func tasksOf(prefix string, a kmsg.StreamsAssignment) string {
	var b strings.Builder
	for _, kind := range []struct {
		name  string
		tasks []kmsg.TaskIDs
	}{{"ACTIVE", a.ActiveTasks}, {"STANDBY", a.StandbyTasks}, {"WARMUP", a.WarmupTasks}} {
		if len(kind.tasks) == 0 {
			continue
		}
		b.WriteString(prefix + kind.name + ": ")
		for _, task := range kind.tasks {
			b.WriteString(task.SubtopologyID + ":[" + tool.Join(task.Partitions, ",") + "]; ")
		}
	}
	return b.String()
}

func (g *streamsGroups) describeState(group streamsgroups.Group) error {
	switch group.State {
	case "Dead":
		g.printError("Streams group '%s' does not exist.", group.Group)
	case "Empty":
		g.printError("Streams group '%s' has no active members.", group.Group)
	}
	at := group.Coordinator
	coordinator := at.Host + ":" + strconv.Itoa(int(at.Port)) + " (" + strconv.Itoa(int(at.NodeID)) + ")"
	groupWidth, coordinatorWidth := max(15, len(group.Group)), max(25, len(coordinator))
	row := func(group, coordinator, state, epoch, assignmentEpoch, members string) {
		g.Printf("%-*s %-*s %-25s ", groupWidth, group, coordinatorWidth, coordinator, state)
		if g.Has("verbose") {
			g.Printf("%-15s %-25s ", epoch, assignmentEpoch)
		}
		g.Printf("%s\n", members)
	}
	row("GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH", "#MEMBERS")
	row(group.Group, coordinator, group.State, strconv.Itoa(int(group.Epoch)), strconv.Itoa(int(group.AssignmentEpoch)), strconv.Itoa(len(group.Members)))
	return nil
}
