package link

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// followerNotes names the topics of this cluster whose copies in the source do not replicate. A planned swap of such a topic could not
// be completed, and would leave both sides read-only. A source that denies the link DESCRIBE on its cluster reports no copies.
func (s *source) followerNotes(ctx context.Context, local *step) (notes []string, _ error) {
	v := local.source
	request := &wire.DescribeLogDirsRequest{Rates: true} // asks for the private tags
	for _, name := range v.names() {
		if t := v.topics[name]; t.settings[kafka.TopicLink] != "" && local.writableHere(t) {
			one := wire.DescribeLogDirsRequestTopics{Topic: name}
			for _, p := range t.partitions {
				one.Partitions = append(one.Partitions, p.PartitionIndex)
			}
			request.Topics = append(request.Topics, one)
		}
	}
	if len(request.Topics) == 0 {
		return nil, nil
	}
	standby := linkproto.IsStandby(local.image.Link(local.link))
	stalled, errs := make([][]string, len(v.brokers)), make([]error, len(v.brokers))
	each(len(v.brokers), func(i int) {
		var response *wire.DescribeLogDirsResponse
		response, errs[i] = call[*wire.DescribeLogDirsResponse](ctx, s, v.brokers[i], viewLane, request)
		if errs[i] == nil {
			stalled[i] = stalledCopies(response, standby)
		}
	})
	names := slices.Concat(stalled...)
	slices.Sort(names)
	if len(names) > 0 {
		notes = append(notes, linkproto.NotFollowing+" "+kafka.SomeOf(slices.Compact(names)))
	}
	return notes, cmp.Or(errs...)
}

// stalledCopies returns the topics of the copies that need an operator's decision, or may need one once their transactions have ended. For a
// standby, it also returns those that are paused, waiting or stale.
func stalledCopies(response *wire.DescribeLogDirsResponse, standby bool) (topics []string) {
	for _, dir := range response.Results {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if p.Link == nil {
					continue
				}
				why := linklead.StopCause(p.Link.Stop)
				runs := why == linklead.Running && agrees(p.Link)
				stopped := why > linklead.Waiting && why != linklead.Stale // a stale copy may catch up only once the writes have ended
				if stopped || metadata.LinkState(p.Link.State) == metadata.LinkBecomingReadOnly || standby && !runs {
					topics = append(topics, t.Name)
				}
			}
		}
	}
	return topics
}

// swapNotes asks the standby of this cluster what would keep it from promoting all its copies.
func (s *source) swapNotes(ctx context.Context, local *step) (notes []string, _ error) {
	v := local.source
	names := v.names()
	copied := slices.IndexFunc(names, func(name string) bool {
		return v.topics[name].settings[kafka.TopicLink] != "" && local.writableHere(v.topics[name])
	})
	if copied < 0 || !linkproto.IsStandby(local.image.Link(local.link)) {
		return nil, nil
	}
	theirLink := v.topics[names[copied]].settings[kafka.TopicLink]
	// The last round of that link may not have seen a deletion yet.
	absent, err := s.survey(ctx, viewLane, nil, func(name string) bool { return local.image.Topic(name) == nil })
	if err != nil {
		return nil, err
	}
	orphans := slices.DeleteFunc(absent.names(), func(name string) bool { return absent.topics[name].settings[kafka.TopicLink] != theirLink })
	if len(orphans) > 0 {
		return []string{linkproto.SwapBlocked + ": it has copies of topics that were deleted here: " + kafka.SomeOf(orphans)}, nil
	}
	obstacles, groups, errs := make([]string, len(v.brokers)), make([]string, len(v.brokers)), make([]error, len(v.brokers))
	each(len(v.brokers), func(i int) { obstacles[i], groups[i], errs[i] = s.describeLink(ctx, v.brokers[i], theirLink) })
	if patterns := cmp.Or(groups...); patterns != "" {
		notes = append(notes, linkproto.StandbyGroups+patterns)
	}
	if obstacle := cmp.Or(obstacles...); obstacle != "" {
		notes = append(notes, linkproto.SwapBlocked+": "+obstacle)
	}
	return notes, cmp.Or(errs...)
}

// describeLink returns the first obstacle that a broker of the source reports about one of its own links, or "", and its link.groups.
func (s *source) describeLink(ctx context.Context, node int32, link string) (obstacle, groups string, _ error) {
	state, settings, err := s.queryLink(ctx, node, link, &wire.DescribeConfigsRequestLink{})
	if err != nil {
		return "", "", err
	}
	moved := func(t wire.DescribeConfigsResponseLinkedTopics) bool {
		return strings.HasPrefix(t.Note, linkproto.Writable)
	}
	report := Report{Topics: slices.DeleteFunc(state.LinkedTopics, moved), Groups: state.CopiedGroups}
	if state.Source != nil {
		for _, note := range state.Source.Notes {
			if text, unready := strings.CutPrefix(note, linkproto.Unready); unready {
				report.Unready = append(report.Unready, text)
			}
		}
	}
	return cmp.Or(state.Trouble, report.Obstacle()), settings[kafka.LinkGroups], nil
}

// queryLink asks a broker of the source about one of its own links. It also returns the settings that say what that link copies.
func (s *source) queryLink(ctx context.Context, node int32, link string, question *wire.DescribeConfigsRequestLink) (
	*wire.DescribeConfigsResponseLink, map[string]string, error) {
	request := wire.NewDescribeConfigsRequest()
	request.Resources = []wire.DescribeConfigsRequestResources{{ResourceType: int8(kafka.ResourceLink), ResourceName: link,
		ConfigurationKeys: []string{kafka.LinkGroups, linkproto.SyncKey, linkproto.StandbyKey}, Link: question}}
	response, err := call[*wire.DescribeConfigsResponse](ctx, s, node, viewLane, request)
	if err != nil {
		return nil, nil, err
	}
	if len(response.Results) != 1 || response.Results[0].Link == nil {
		return nil, nil, errors.New("that needs DESCRIBE_CONFIGS on its cluster")
	}
	if result := response.Results[0]; result.ErrorCode != kafka.None {
		return nil, nil, errors.New(messageOf(result.ErrorCode, result.ErrorMessage))
	}
	settings := make(map[string]string)
	for _, c := range response.Results[0].Configs {
		settings[c.Name] = deref(c.Value)
	}
	return response.Results[0].Link, settings, nil
}
