package grouptools

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/streamsgroups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// delete deletes whole groups, of those that are streams groups and empty, and their internal topics with --delete-all-internal-topics.
func (g *streamsGroups) delete() error {
	names, refused, err := g.deletable("does not exist or is not a streams group")
	if err != nil {
		return err
	}
	internal := make(map[string][]string)
	if g.Has("delete-all-internal-topics") {
		// Their coordinators forget the topics with the group.
		found, err := forEach(g.consumerGroups, names, func(c *consumerGroups, name string) ([]string, error) {
			return (&streamsGroups{c}).internalTopics(name), nil
		})
		if err != nil {
			return err
		}
		for i, topics := range found {
			if len(topics) > 0 {
				internal[names[i]] = topics
			}
		}
	}
	_, failed := g.requestDelete(names)
	deleted := slices.DeleteFunc(names, func(name string) bool { return failed[name] != "" })
	left := g.deleteInternalTopics(deleted, internal)
	maps.Copy(failed, refused)
	if len(failed) == 0 {
		g.Printf("Deletion of requested streams groups (%s) was successful.\n", quoted(deleted))
	} else {
		g.printError("Deletion of some streams groups failed:")
		for _, name := range slices.Sorted(maps.Keys(failed)) {
			g.Printf("* Group '%s' could not be deleted due to: %s\n", name, failed[name])
		}
		if len(deleted) > 0 {
			g.Printf("\nThese streams groups were deleted successfully: %s.\n", quoted(deleted))
		}
	}
	switch {
	case len(internal) == 0 || len(deleted) == 0:
	case len(left) == 0:
		g.Printf("Deletion of associated internal topics of the streams groups (%s) was successful.\n",
			quoted(slices.DeleteFunc(deleted, func(name string) bool { return len(internal[name]) == 0 })))
	default:
		g.Printf("Deletion of some associated internal topics failed:\n")
		for _, name := range slices.Sorted(maps.Keys(left)) {
			g.Printf("* Internal topics of the streams group '%s' could not be deleted due to: %s\n", name, javaText(left[name]))
		}
	}
	return nil
}

// deleteInternalTopics deletes the topics of groups that are gone. It returns the errors by group.
func (g *streamsGroups) deleteInternalTopics(groups []string, internal map[string][]string) map[string]error {
	errs := changeEach(g.consumerGroups, groups, func(g *consumerGroups, name string) error {
		if len(internal[name]) == 0 {
			return nil
		}
		left, err := g.deleteTopics(internal[name])
		for _, topic := range left {
			g.Printf("Failed to delete internal topic: %s\n", topic)
		}
		return err
	})
	failed := make(map[string]error)
	for i, err := range errs {
		if err != nil {
			failed[groups[i]] = err
		}
	}
	return failed
}

// inputOffsets returns the partitions of input topics that a group has committed offsets of.
func (g *streamsGroups) inputOffsets(name string) ([]kafka.TopicPartition, error) {
	group, err := g.describedOne(name)
	if err != nil {
		return nil, nestedError(err)
	}
	committed, err := g.committed(name)
	inputs := group.Inputs()
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(committed), offsets.Compare), func(tp kafka.TopicPartition) bool {
		_, input := slices.BinarySearch(inputs, tp.Topic)
		return !input
	}), err
}

// deleteOffsets deletes the offsets that a group has committed of input topics.
func (g *streamsGroups) deleteOffsets() error {
	results := make(map[kafka.TopicPartition]error)
	find := func() ([]kafka.TopicPartition, error) { return g.partitionsToDelete(g.Of["input-topic"], results) }
	if g.Has("all-input-topics") {
		find = func() ([]kafka.TopicPartition, error) { return g.inputOffsets(g.Get("group")) }
	}
	partitions, err := find()
	if err != nil {
		return err
	}
	g.deleteOffsetsOf(g.Get("group"), partitions, results)
	return nil
}

// reset plans new offsets for groups that have no members. With --execute it commits them, and deletes the internal topics that the options name.
func (g *streamsGroups) reset() error {
	names, err := g.groupNames()
	if err != nil {
		return err
	}
	groups, err := g.described(names...)
	if err != nil {
		return nestedError(err)
	}
	planned, planErr := forEach(g.consumerGroups, names, func(c *consumerGroups, name string) (offsets.Map, error) {
		return (&streamsGroups{c}).planGroup(name, groups[name])
	})
	names = names[:len(planned)] // Kafka's tool also resets the groups before one whose plan fails
	plans := make(map[string]offsets.Map, len(names))
	for i, name := range names {
		plans[name] = planned[i]
	}
	var errs []error
	if g.Has("execute") {
		errs = changeEach(g.consumerGroups, names, func(c *consumerGroups, name string) error {
			return (&streamsGroups{c}).execute(name, groups[name], plans[name])
		})
	}
	if err := cmp.Or(append(errs, planErr)...); err != nil {
		return err
	}
	if g.Has("export") {
		g.export(plans)
		return nil
	}
	g.printPlanRows(plans, func(group, topic string, partition, offset any) {
		g.Printf("\n%-30s %-30s %-10v %-15v", group, topic, partition, offset)
	})
	return nil
}

func inactive(group streamsgroups.Group) bool {
	return group.Err == nil && (group.State == "Empty" || group.State == "Dead")
}

// planGroup returns the new offsets of a group that is inactive or does not exist.
func (g *streamsGroups) planGroup(name string, group streamsgroups.Group) (offsets.Map, error) {
	switch {
	case inactive(group) || errors.Is(group.Err, kerr.GroupIDNotFound):
		partitions, err := g.scope(name)
		if err != nil {
			return nil, err
		}
		return g.plan(name, partitions)
	case group.Err != nil:
		return nil, nestedError(group.Err)
	}
	g.printError("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.", name, group.State)
	return nil, nil
}

// execute commits the plan of a group, and then deletes its internal topics.
func (g *streamsGroups) execute(name string, group streamsgroups.Group, plan offsets.Map) error {
	if len(plan) > 0 {
		if err := g.commit(name, plan); err != nil {
			return err
		}
	}
	if inactive(group) {
		g.deleteInternalAfterReset(name)
	}
	return nil
}

// scope returns the partitions that are reset: those of --all-input-topics or --input-topic. --from-file names its own.
func (g *streamsGroups) scope(name string) ([]kafka.TopicPartition, error) {
	if g.Has("all-input-topics") {
		return g.inputOffsets(name)
	}
	partitions, err := g.namedScope("input-topic")
	if err != nil || !g.Has("input-topic") {
		return nil, err
	}
	committed, err := g.committed(name)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(partitions, func(tp kafka.TopicPartition) bool { _, ok := committed[tp]; return !ok }) {
		g.printError("One or more topics are not part of the group '%s'.", name)
		return nil, nil
	}
	return partitions, nil
}

// deleteInternalAfterReset deletes the internal topics that the command line means.
func (g *streamsGroups) deleteInternalAfterReset(name string) {
	topics := g.Of["delete-internal-topic"]
	if g.Has("delete-all-internal-topics") {
		topics = g.internalTopics(name)
	}
	if len(topics) == 0 {
		return
	}
	switch _, err := g.deleteTopics(topics); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		g.printError("Deleting internal topics for group '%s' failed because the topics do not exist.", name)
	case err != nil:
		g.printError("Deleting internal topics for group '%s' failed due to %s", name, javaText(err))
	}
}
