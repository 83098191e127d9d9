package link

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// A link copies the settings of the groups whose offsets it copies. It cannot tell a setting that it has copied from one that a user has made
// here, so it deletes none, and replaces a value only in a standby. It changes no setting of a group that is in use here.

const deadLetterTopicKey = "errors.deadletterqueue.topic.name"

// copyGroupConfigs brings the settings of the groups in results up to date, and adds to their notes what still differs. running are the
// share groups that may be in use here.
func (r *runner) copyGroupConfigs(ctx context.Context, src *source, s *step, groups []*sourceGroup, running []string,
	results []wire.DescribeConfigsResponseCopiedGroups) {
	byID := make(map[string]*wire.DescribeConfigsResponseCopiedGroups, len(results))
	for i := range results {
		byID[results[i].GroupID] = &results[i]
	}
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *sourceGroup) bool { return !g.configurable || byID[g.id] == nil })
	for some := range slices.Chunk(groups, groupsAtOnce) {
		theirs := src.groupConfigs(ctx, s.source.node, some)
		for _, g := range some {
			result := byID[g.id]
			runs := slices.Contains(running, g.id) || strings.HasPrefix(result.Note, linkproto.LeftAlone) || result.Note == notMoved
			switch note := r.applyGroupConfigs(ctx, s, g.id, theirs[g.id], runs); {
			case note == "", linkproto.OffsetsAdvance(result.Note): // commands recognize that note by its end, and a promotion waits for it
			case result.Note == "":
				result.Note = note
			default:
				result.Note += "; " + note
			}
		}
	}
}

// groupConfigs are the settings that a group overrides, or the reason why they are unknown.
type groupConfigs struct {
	values map[string]string
	err    error
}

// groupConfigs returns an entry for each of the groups.
func (s *source) groupConfigs(ctx context.Context, node int32, groups []*sourceGroup) map[string]groupConfigs {
	request := wire.NewDescribeConfigsRequest()
	for _, g := range groups {
		request.Resources = append(request.Resources,
			wire.DescribeConfigsRequestResources{ResourceType: int8(kafka.ResourceGroup), ResourceName: g.id})
	}
	response, err := call[*wire.DescribeConfigsResponse](ctx, s, node, roundLane, request)
	all := make(map[string]groupConfigs, len(groups))
	for _, g := range groups {
		all[g.id] = groupConfigs{err: cmp.Or[error](err, kafka.UnknownServerError)}
	}
	if err != nil {
		return all
	}
	for _, result := range response.Results {
		one := groupConfigs{values: make(map[string]string)}
		switch result.ErrorCode {
		case kafka.None, kafka.InvalidRequest: // groups have no settings before Kafka 4.0
		case kafka.GroupAuthorizationFailed:
			one.err = result.ErrorCode.Errorf("the source denies the link DESCRIBE_CONFIGS on the group")
		default:
			one.err = result.ErrorCode
		}
		for _, c := range result.Configs {
			if c.Value != nil && config.Source(c.ConfigSource) == config.SourceGroup {
				one.values[c.Name] = *c.Value
			}
		}
		all[result.ResourceName] = one
	}
	return all
}

// applyGroupConfigs changes the settings of one group, and returns a note about those that are not the source's afterwards.
func (r *runner) applyGroupConfigs(ctx context.Context, s *step, group string, theirs groupConfigs, runs bool) (note string) {
	if theirs.err != nil {
		return fmt.Sprintf("%s: %v", linkproto.GroupConfigsUnknown, theirs.err)
	}
	ours := s.image.Config(kafka.ResourceGroup, group)
	decisive, others := s.groupConfigChanges(ours, theirs.values, runs)
	for _, p := range []*groupConfigPlan{&decisive, &others} { // in two requests, or a refused timeout would hold back a decisive setting
		if len(p.changes) == 0 {
			continue
		}
		if err := r.setGroupConfigs(ctx, group, p.changes); err != nil {
			p.differing = append(p.differing, fmt.Sprintf("this cluster refuses the source's values (%v)", err))
			continue
		}
		for _, c := range p.changes {
			r.log.Info("a cluster link has copied a setting of a group", "group", group, "key", c.Name, "old", ours[c.Name], "new", *c.Value)
		}
	}
	switch {
	case len(decisive.differing) > 0:
		return linkproto.GroupConfigsDiffer + ": " + strings.Join(decisive.differing, ", ")
	case len(others.differing) > 0:
		return "these differences in its settings stop no promotion: " + strings.Join(others.differing, ", ")
	}
	return ""
}

// groupConfigPlan is what a round does about some settings of a group. differing describes those that it must leave different.
type groupConfigPlan struct {
	changes   []wire.IncrementalAlterConfigsRequestConfigs
	differing []string
}

// groupConfigChanges compares the settings of a group. A difference among the decisive ones stops a promotion.
func (s *step) groupConfigChanges(ours, theirs map[string]string, runs bool) (decisive, others groupConfigPlan) {
	standby := linkproto.IsStandby(s.image.Link(s.link))
	for _, key := range slices.Sorted(maps.Keys(theirs)) {
		value, p := theirs[key], &others
		if copyrules.DecidesRecords(key) {
			p = &decisive
		}
		switch here, set := ours[key]; {
		case set && strings.EqualFold(strings.TrimSpace(here), strings.TrimSpace(value)) && key != deadLetterTopicKey, set && here == value:
		case key == deadLetterTopicKey && !s.mayTakeDeadLetters(strings.TrimSpace(value)):
			p.differing = append(p.differing, fmt.Sprintf("%s is %s there, which the link does not copy", key, value))
		case runs, set && !standby:
			p.differing = append(p.differing, fmt.Sprintf("%s is %s there and %s here", key, value, cmp.Or(here, "not set")))
		default:
			p.changes = append(p.changes, wire.IncrementalAlterConfigsRequestConfigs{Name: key, ConfigOperation: opSet, Value: &value})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(ours)) {
		if _, set := theirs[key]; set {
			continue
		}
		p := &others
		skipsNothing := key == "share.auto.offset.reset" && strings.EqualFold(strings.TrimSpace(ours[key]), "earliest")
		if standby && copyrules.DecidesRecords(key) && !skipsNothing { // the active cluster may have removed it, and a failback would copy it there again
			p = &decisive
		}
		p.differing = append(p.differing, fmt.Sprintf("%s is not set there and %s here", key, cmp.Or(ours[key], "empty")))
	}
	return decisive, others
}

// mayTakeDeadLetters reports whether a topic belongs to the link. Brokers write dead-letter records with their own permissions, so a
// source could otherwise have them written into any topic of this cluster.
func (s *step) mayTakeDeadLetters(topic string) bool {
	if s.image.Topic(topic) == nil {
		return topic == "" || s.coverage()(topic)
	}
	return s.belongsToLink(topic)
}

// belongsToLink reports whether the link copies a topic of this cluster, or has promoted it.
func (s *step) belongsToLink(topic string) bool {
	return s.image.LinkOf(topic) == s.link || s.image.Promoted(s.link, topic)
}

func (r *runner) setGroupConfigs(ctx context.Context, group string, changes []wire.IncrementalAlterConfigsRequestConfigs) error {
	response, err := r.m.o.Cluster.Decide(ctx, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{
		{ResourceType: int8(kafka.ResourceGroup), ResourceName: group, Configs: changes}}})
	if err != nil {
		return err
	}
	for _, result := range response.(*wire.IncrementalAlterConfigsResponse).Responses {
		if result.ErrorCode != kafka.None {
			return result.ErrorCode.Errorf("%s", messageOf(result.ErrorCode, result.ErrorMessage))
		}
	}
	return nil
}
