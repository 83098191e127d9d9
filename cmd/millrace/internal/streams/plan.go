package streams

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/streamscommit"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// resetPlan is what the reset of an application changes, and what it leaves.
type resetPlan struct {
	group    *groups.Group
	inputs   []string
	steps    groups.Plan // of all inputs
	internal []string
	outputs  streamscommit.Outputs
	readers  map[string][]string // the other groups with offsets in each output
}

// planReset finds the topics of an application, and changes nothing.
func planReset(ctx context.Context, cl *command.Cluster, application string) (p resetPlan, err error) {
	all, err := groups.List(ctx, cl.Client, nil, nil)
	if err != nil {
		return p, kafkaerr.Explain(err)
	}
	switch p.group = groups.Find(all, application); {
	case p.group == nil || p.group.Type == groups.Share:
		return p, fmt.Errorf("there is no application %s; `millrace group list` shows the applications among the groups", application)
	case !p.group.Idle():
		return p, fmt.Errorf("the application %s is running; stop all its instances, and wait for their session timeout", application)
	}
	groups.FetchOffsets(ctx, cl.Client, all...)
	if p.group.OffsetsErr != nil {
		return p, fmt.Errorf("the offsets of %s: %w", application, kafkaerr.Explain(p.group.OffsetsErr))
	}
	existing, err := cl.Admin.ListTopics(ctx)
	if err != nil {
		return p, kafkaerr.Explain(err)
	}
	p.outputs = recordedOutputs(p.group)
	p.readers = readersOf(p.outputs.Topics, slices.DeleteFunc(slices.Clone(all), func(g *groups.Group) bool { return g == p.group }))

	var names []string
	for _, g := range all {
		names = append(names, g.Name)
	}
	read := topicsOf(p.group)
	for _, topic := range existing.Names() {
		isInput := slices.Contains(read, topic)
		switch {
		case slices.Contains(p.outputs.Topics, topic) && !isInput:
		case copyrules.OwnedBy(topic, application, names) && !(isInput && copyrules.RoleOf(topic) == copyrules.Changelog):
			p.internal = append(p.internal, topic) // an application commits no offsets in its own changelogs
		case isInput:
			p.inputs = append(p.inputs, topic)
		}
	}
	if len(p.inputs) == 0 {
		return p, fmt.Errorf("the application %s has no committed offsets, so its inputs are unknown; "+
			"`millrace kafka-streams-application-reset` takes their names", application)
	}
	var partitions []kafka.TopicPartition
	for _, topic := range p.inputs {
		partitions = append(partitions, offsets.Partitions(topic, existing[topic].Partitions.Numbers()...)...)
	}
	start := groups.Target{To: offsets.Position{Kind: offsets.Start}}
	if p.steps, err = p.group.PlanReset(ctx, offsets.Leaders{Client: cl.Client}, partitions, start); err != nil {
		return p, err
	}
	for i, step := range p.steps {
		if slices.Contains(p.outputs.Topics, step.Topic) { // the application will write these records again
			p.steps[i].After = step.End
		}
	}
	return p, parallel.Each(ctx, p.internal, parallel.Requests, func(ctx context.Context, topic string) error {
		policy, _ := topics.PolicyOf(ctx, cl.Client, topic) // without the permission to read the settings, the deletion itself is refused
		return policy.CheckDelete()
	})
}

// topicsOf returns the topics in which a group has committed offsets.
func topicsOf(g *groups.Group) []string {
	found := map[string]bool{}
	for tp, offset := range g.Offsets {
		if offset.At != nil {
			found[tp.Topic] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}

// recordedOutputs merges the outputs that an application has recorded with its offsets. Those of its earlier versions count too.
func recordedOutputs(g *groups.Group) (all streamscommit.Outputs) {
	for _, offset := range g.Offsets {
		metadata, _ := streamscommit.Parse(offset.Metadata)
		outputs := metadata.Outputs()
		all.Topics = append(all.Topics, outputs.Topics...)
		all.Complete = all.Complete || outputs.Complete
	}
	slices.Sort(all.Topics)
	all.Topics = slices.Compact(all.Topics)
	return all
}

func readersOf(outputs []string, others []*groups.Group) map[string][]string {
	readers := map[string][]string{}
	for _, g := range others {
		for _, topic := range topicsOf(g) {
			if slices.Contains(outputs, topic) {
				readers[topic] = append(readers[topic], g.Name)
			}
		}
	}
	return readers
}
