package grouptools

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

// groupsNamed returns groups of a type that are known by name only.
func groupsNamed(kind string, names ...string) []*groups.Group {
	all := make([]*groups.Group, len(names))
	for i, name := range names {
		all[i] = &groups.Group{Name: name, Type: kind}
	}
	return all
}

// descriptions describes groups of consumers, in the order of their names. Like Kafka's admin client, it tries the consumer protocol
// first and then the classic one.
func (g *consumerGroups) descriptions(names ...string) []*groups.Group {
	c, cancel := g.bounded()
	defer cancel()
	all := groupsNamed(groups.Consumer, names...)
	groups.Describe(c, g.admin.Raw, all...)
	var classic []*groups.Group
	for _, group := range all {
		if errors.Is(group.Err, kerr.GroupIDNotFound) || kafkaerr.Unsupported(group.Err) {
			group.Type, classic = groups.Classic, append(classic, group)
		}
	}
	groups.Describe(c, g.admin.Raw, classic...)
	for _, group := range classic {
		if group.Err == nil && !group.OfConsumers() {
			group.Err = fmt.Errorf("java.lang.IllegalArgumentException: GroupId %s is not a consumer group (%s).", group.Name, group.Protocol)
		}
		if i := slices.IndexFunc(group.Members, func(m groups.Member) bool { return m.Err != nil }); i >= 0 {
			group.Err = fmt.Errorf("the assignment of member %s of group %s cannot be read: %w", group.Members[i].ID, group.Name, group.Members[i].Err)
		}
	}
	return all
}

// describer prints the parts of one kind of group.
type describer interface {
	describeOffsets(*groups.Group) error
	describeMembers(*groups.Group) error
	describeState(*groups.Group) error
}

// showAll prints the part of each group that the command line asks for. It prints nothing if one of them could not be described.
func (g *consumerGroups) showAll(all []*groups.Group, as func(*consumerGroups) describer) error {
	if i := slices.IndexFunc(all, func(group *groups.Group) bool { return group.Err != nil }); i >= 0 {
		return executionError(all[i].Err)
	}
	show := describer.describeOffsets
	switch {
	case g.Has("members"):
		show = describer.describeMembers
	case g.Has("state"):
		show = describer.describeState
	}
	_, err := forEach(g, all, func(own *consumerGroups, group *groups.Group) (*groups.Group, error) {
		return group, show(as(own), group)
	})
	return err
}

// fetchOffsets reads the offsets of a group. Like Kafka's tools, it skips a partition with an error and prints a warning.
func (g *consumerGroups) fetchOffsets(kind, name, warning string) (map[kafka.TopicPartition]groups.Offset, error) {
	c, cancel := g.bounded()
	defer cancel()
	group := groupsNamed(kind, name)[0]
	groups.FetchOffsets(c, g.admin.Raw, group)
	for _, l := range group.Lags(nil, nil) {
		if l.Err != nil {
			g.warn(warning, l.Topic, l.Partition, l.Err)
		}
		if l.Err != nil || l.At == nil && kind != groups.Share {
			delete(group.Offsets, l.TopicPartition)
		}
	}
	return group.Offsets, group.OffsetsErr
}

// committed returns the offsets that a group has committed.
func (g *consumerGroups) committed(name string) (map[kafka.TopicPartition]groups.Offset, error) {
	offsets, err := g.fetchOffsets(groups.Classic, name, "WARN Skipping return offset for %s-%d due to error: %s")
	if err != nil {
		return nil, nestedError(err)
	}
	return offsets, nil
}

// leaderEpoch is the column LEADER-EPOCH of a committed offset.
func leaderEpoch(o groups.Offset) string {
	if o.At == nil || o.LeaderEpoch < 0 {
		return missing
	}
	return fmt.Sprint(o.LeaderEpoch)
}

// instanceOf is the instance id of a static member, and "" of any other.
func instanceOf(m groups.Member) string {
	if m.Instance == nil {
		return ""
	}
	return *m.Instance
}
