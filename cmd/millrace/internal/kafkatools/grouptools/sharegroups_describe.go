package grouptools

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
)

func (g *shareGroups) describe() error {
	names, err := g.groupNames()
	if err != nil {
		return err
	}
	return g.showAll(g.descriptions(names...), func(own *consumerGroups) describer { return &shareGroups{own} })
}

// descriptions describes share groups, in the order of their names.
func (g *shareGroups) descriptions(names ...string) []*groups.Group {
	c, cancel := g.bounded()
	defer cancel()
	all := groupsNamed(groups.Share, names...)
	groups.Describe(c, g.admin.Raw, all...)
	for _, group := range all {
		group.SortMembers()
	}
	return all
}

// offsetsOf returns the start offsets of a group: all records before them are acknowledged or archived.
func (g *shareGroups) offsetsOf(name string) (map[kafka.TopicPartition]groups.Offset, error) {
	return g.fetchOffsets(groups.Share, name, "WARN Skipping return offset for %s-%d due to error %s.")
}

func (g *shareGroups) warnOfNoMembers(group *groups.Group) {
	if len(group.Members) == 0 {
		g.warn("\nShare group '%s' has no active members.", group.Name)
	}
}

func (g *shareGroups) describeOffsets(group *groups.Group) error {
	offsets, err := g.offsetsOf(group.Name)
	if err != nil {
		return nestedError(err)
	}
	if len(offsets) == 0 {
		g.Printf("\nShare group '%s' has no offset information.\n", group.Name)
		return nil
	}
	groupWidth, topicWidth := max(15, len(group.Name)), 15
	for tp := range offsets {
		topicWidth = max(topicWidth, len(tp.Topic))
	}
	row := func(group, topic, partition, epoch, start, lag string) {
		g.Printf("\n%-*s %-*s %-10s ", groupWidth, group, topicWidth, topic, partition)
		if g.Has("verbose") {
			g.Printf("%-13s ", epoch)
		}
		g.Printf("%-13s %s", start, lag)
	}
	row("GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "START-OFFSET", "LAG")
	for _, tp := range slices.SortedFunc(maps.Keys(offsets), groups.Compare) {
		o, epoch := offsets[tp], missing
		if o.At != nil {
			epoch = fmt.Sprint(o.LeaderEpoch)
		}
		row(group.Name, tp.Topic, strconv.Itoa(int(tp.Partition)), epoch, column(o.At), column(o.Unfinished))
	}
	g.Printf("\n")
	return nil
}

func (g *shareGroups) describeMembers(group *groups.Group) error {
	if g.warnOfNoMembers(group); len(group.Members) == 0 {
		return nil
	}
	groupWidth, idWidth, hostWidth, clientWidth := max(15, len(group.Name)), 15, 15, 15
	for _, m := range group.Members {
		idWidth, hostWidth, clientWidth = max(idWidth, len(m.ID)), max(hostWidth, len(m.Host)), max(clientWidth, len(m.Client))
	}
	row := func(group, id, host, client, partitions, epoch, assigned string) {
		g.Printf("\n%-*s %-*s %-*s %-*s %-12s ", groupWidth, group, idWidth, id, hostWidth, host, clientWidth, client, partitions)
		if g.Has("verbose") {
			g.Printf("%-13s ", epoch)
		}
		g.Printf("%s", assigned)
	}
	row("GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT")
	for _, m := range group.Members {
		assigned := ""
		if len(m.Assigned) > 0 {
			assigned = assignment(m.Assigned)
		}
		row(group.Name, m.ID, m.Host, m.Client, strconv.Itoa(len(m.Assigned)), column(m.Epoch), assigned)
	}
	g.Printf("\n")
	return nil
}

func (g *shareGroups) describeState(group *groups.Group) error {
	g.warnOfNoMembers(group)
	coordinator := fmt.Sprintf("%s:%d  (%d)", group.Coordinator.Host, group.Coordinator.Port, group.Coordinator.NodeID)
	groupWidth, coordinatorWidth := max(15, len(group.Name)), max(25, len(coordinator))
	row := func(group, coordinator, state, epoch, assignmentEpoch, members string) {
		g.Printf("\n%-*s %-*s %-15s ", groupWidth, group, coordinatorWidth, coordinator, state)
		if g.Has("verbose") {
			g.Printf("%-12s %-17s ", epoch, assignmentEpoch)
		}
		g.Printf("%s", members)
	}
	row("GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "ASSIGNMENT-EPOCH", "#MEMBERS")
	row(group.Name, coordinator, group.State, column(group.Epoch), column(group.AssignmentEpoch), strconv.Itoa(len(group.Members)))
	g.Printf("\n")
	return nil
}
