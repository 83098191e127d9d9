package grouptools

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// missing fills a column that has no value.
const missing = "-"

// column returns what a column shows of a value that may be missing.
func column[T any](value *T) string {
	if value == nil {
		return missing
	}
	return fmt.Sprint(*value)
}

func (g *consumerGroups) describe() error {
	names, err := g.groupNames()
	if err != nil {
		return err
	}
	return g.showAll(g.descriptions(names...), func(own *consumerGroups) describer { return own })
}

// hasRows prints Kafka's note on the state of a group, and reports whether any of its rows are shown.
func (g *consumerGroups) hasRows(group *groups.Group, rows int) (bool, error) {
	switch group.State {
	case "Dead":
		g.printError("Consumer group '%s' does not exist.", group.Name)
		return false, nil
	case "Empty":
		g.warn("\nConsumer group '%s' has no active members.", group.Name)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		g.warn("\nWarning: Consumer group '%s' is rebalancing.", group.Name)
	case "Stable":
	default:
		return false, fmt.Errorf("Expected a valid consumer group state, but found '%s'.", group.State)
	}
	return rows > 0, nil
}

// assignedPartition is a row of --describe --offsets.
type assignedPartition struct {
	kafka.TopicPartition
	committed            groups.Offset
	end                  *int64
	consumer, host, name string // of the member; missing if the partition is not assigned
}

// lag is Kafka's figure, which is negative for an offset beyond the end.
func (p assignedPartition) lag() *int64 {
	if p.committed.At == nil || p.end == nil {
		return nil
	}
	return new(*p.end - *p.committed.At)
}

func (g *consumerGroups) describeOffsets(group *groups.Group) error {
	rows, err := g.assignments(group)
	if err != nil {
		return err
	}
	if shown, err := g.hasRows(group, len(rows)); !shown {
		return err
	}
	groupWidth, topicWidth, consumerWidth, hostWidth := max(15, len(group.Name)), 15, 15, 15
	for _, r := range rows {
		topicWidth, consumerWidth, hostWidth = max(topicWidth, len(r.Topic)), max(consumerWidth, len(r.consumer)), max(hostWidth, len(r.host))
	}
	row := func(group, topic, partition, epoch, committed, end, lag, consumer, host, name string) {
		g.Printf("\n%-*s %-*s %-10s ", groupWidth, group, topicWidth, topic, partition)
		if g.Has("verbose") {
			g.Printf("%-15s ", epoch)
		}
		g.Printf("%-15s %-15s %-15s %-*s %-*s %s", committed, end, lag, consumerWidth, consumer, hostWidth, host, name)
	}
	row("GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID")
	for _, r := range rows {
		row(group.Name, r.Topic, strconv.Itoa(int(r.Partition)), leaderEpoch(r.committed), column(r.committed.At), column(r.end), column(r.lag()), r.consumer, r.host, r.name)
	}
	g.Printf("\n")
	return nil
}

// assignments returns the partitions of the members, those with most first, and then the partitions that have
// offsets and are not assigned.
func (g *consumerGroups) assignments(group *groups.Group) ([]assignedPartition, error) {
	committed, err := g.committed(group.Name)
	if err != nil {
		return nil, err
	}
	members := slices.Clone(group.Members)
	slices.SortStableFunc(members, func(a, b groups.Member) int { return cmp.Compare(len(b.Assigned), len(a.Assigned)) })
	var rows []assignedPartition
	assigned := make(map[kafka.TopicPartition]bool)
	for _, m := range members {
		for _, tp := range m.Assigned {
			assigned[tp] = true
			rows = append(rows, assignedPartition{TopicPartition: tp, consumer: m.ID, host: m.Host, name: m.Client})
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(committed), offsets.Compare) {
		if !assigned[tp] {
			rows = append(rows, assignedPartition{TopicPartition: tp, consumer: missing, host: missing, name: missing})
		}
	}
	partitions := make([]kafka.TopicPartition, len(rows))
	for i, r := range rows {
		partitions[i] = r.TopicPartition
	}
	known, err := g.partitions(partitions)
	if err != nil {
		return nil, nestedError(err)
	}
	led := slices.DeleteFunc(partitions, func(tp kafka.TopicPartition) bool { p, ok := known[tp]; return ok && p.Leader < 0 })
	ends, err := g.offsetsAt(led, latest)
	if err != nil {
		return nil, nestedError(err)
	}
	for i := range rows {
		r := &rows[i]
		r.committed = committed[r.TopicPartition]
		if end, ok := ends[r.TopicPartition]; ok {
			r.end = &end
		}
	}
	return rows, nil
}

func (g *consumerGroups) describeMembers(group *groups.Group) error {
	_, err := g.hasRows(group, len(group.Members))
	if err != nil {
		return err
	}
	groupWidth, idWidth, instanceWidth, hostWidth, clientWidth, currentWidth, targetWidth := 15, 15, 17, 15, 15, 20, 20
	var instances, classic, upgraded bool
	for _, m := range group.Members {
		groupWidth, idWidth, instanceWidth = max(groupWidth, len(group.Name)), max(idWidth, len(m.ID)), max(instanceWidth, len(instanceOf(m)))
		hostWidth, clientWidth = max(hostWidth, len(m.Host)), max(clientWidth, len(m.Client))
		currentWidth, targetWidth = max(currentWidth, len(assignment(m.Assigned))), max(targetWidth, len(assignment(m.Target)))
		instances = instances || instanceOf(m) != ""
		classic = classic || m.Upgraded != nil && !*m.Upgraded
		upgraded = upgraded || m.Upgraded != nil && *m.Upgraded
	}
	row := func(group, id, instance, host, client, partitions, epoch, current, targetEpoch, target, isUpgraded string) {
		g.Printf("%-*s %-*s ", groupWidth, group, idWidth, id)
		if instances {
			g.Printf("%-*s ", instanceWidth, instance)
		}
		g.Printf("%-*s %-*s %-15s ", hostWidth, host, clientWidth, client, partitions)
		if g.Has("verbose") {
			g.Printf("%-15s %-*s %-15s %-*s", epoch, currentWidth, current, targetEpoch, targetWidth, target)
			if classic && upgraded { // the group is on its way from one protocol to the other
				g.Printf(" %s", isUpgraded)
			}
		}
		g.Printf("\n")
	}
	g.Printf("\n")
	row("GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT", "UPGRADED")
	for _, m := range group.Members {
		row(group.Name, m.ID, instanceOf(m), m.Host, m.Client, strconv.Itoa(len(m.Assigned)),
			column(m.Epoch), assignment(m.Assigned), column(group.AssignmentEpoch), assignment(m.Target), column(m.Upgraded))
	}
	return nil
}

// assignment shows partitions by topic: a:0,1;b:2.
func assignment(partitions []kafka.TopicPartition) string {
	if len(partitions) == 0 {
		return missing
	}
	var topics []string
	for i, tp := range partitions { // which are sorted
		if i == 0 || partitions[i-1].Topic != tp.Topic {
			topics = append(topics, fmt.Sprintf("%s:%d", tp.Topic, tp.Partition))
		} else {
			topics[len(topics)-1] += "," + strconv.Itoa(int(tp.Partition))
		}
	}
	slices.Sort(topics)
	return strings.Join(topics, ";")
}

func (g *consumerGroups) describeState(group *groups.Group) error {
	if shown, err := g.hasRows(group, 1); !shown {
		return err
	}
	coordinator := fmt.Sprintf("%s:%d  (%d)", group.Coordinator.Host, group.Coordinator.Port, group.Coordinator.NodeID)
	groupWidth, coordinatorWidth := max(15, len(group.Name)), max(25, len(coordinator))
	row := func(group, coordinator, assignor, state, epoch, assignmentEpoch, members string) {
		g.Printf("\n%-*s %-*s %-20s %-20s ", groupWidth, group, coordinatorWidth, coordinator, assignor, state)
		if g.Has("verbose") {
			g.Printf("%-15s %-25s ", epoch, assignmentEpoch)
		}
		g.Printf("%s", members)
	}
	row("GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH", "#MEMBERS")
	row(group.Name, coordinator, cmp.Or(group.Assignor, missing), group.State, column(group.Epoch), column(group.AssignmentEpoch), strconv.Itoa(len(group.Members)))
	g.Printf("\n")
	return nil
}
