package link

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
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
		response, errs[i] = ask[*wire.DescribeLogDirsResponse](ctx, s, v.brokers[i], viewLane, request)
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

// stalledCopies returns the topics of the copies that need a decision, or may need one once their transactions have ended. For a standby,
// it also returns those that are paused, waiting or stale.
func stalledCopies(response *wire.DescribeLogDirsResponse, standby bool) (topics []string) {
	for _, dir := range response.Results {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if p.Link == nil {
					continue
				}
				why := linklead.Why(p.Link.Stop)
				runs := why == linklead.Runs && agrees(p.Link)
				stopped := why > linklead.Waiting && why != linklead.Stale // a stale copy may catch up only once the writes have ended
				if stopped || metadata.LinkState(p.Link.State) == metadata.LinkClosing || standby && !runs {
					topics = append(topics, t.Name)
				}
			}
		}
	}
	return topics
}
