package link

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// chainNotes returns notes about chained links. They name the linked and promoted topics whose source is itself a copy of a third cluster. The
// checks see neither that cluster's producers nor the source's lag. In a planned swap the source is a copy too, but of this cluster.
func (s *source) chainNotes(ctx context.Context, local *step, ourCluster string) (notes []string) {
	image, v := local.image, local.source
	byLink := map[string][]string{}
	for _, name := range v.names() {
		copied := image.LinkOf(name) != "" || image.Promoted(local.link, name)
		if theirs := v.topics[name].settings[kafka.TopicLink]; theirs != "" && copied {
			byLink[theirs] = append(byLink[theirs], name)
		}
	}
	// Two topics can copy each other only after `link back` on one side. That shows without a permission on the source's cluster.
	cannotBeSwap := func(topic string) bool {
		if image.LinkOf(topic) == "" { // the source may have re-replicated it from here
			return false
		}
		return v.topics[topic].settings[kafka.TopicLinkSince] == "" && image.Config(kafka.ResourceTopic, topic)[kafka.TopicLinkSince] == ""
	}
	for _, link := range slices.Sorted(maps.Keys(byLink)) {
		topics := kafka.SomeOf(byLink[link])
		switch cluster := s.clusterOfLink(ctx, v, link); {
		case cluster == ourCluster:
		case cluster == "" && !slices.ContainsFunc(byLink[link], cannotBeSwap):
			notes = append(notes, fmt.Sprintf("the source's link %s copies %s, and the source did not say from where, which needs "+
				"DESCRIBE_CONFIGS on its cluster; %s", link, topics, linkproto.MaybeChained))
		default:
			notes = append(notes, fmt.Sprintf("%s: its link %s copies %s", linkproto.Chained, link, topics))
		}
	}
	return notes
}

// clusterOfLink returns the id of the cluster that a link of the source copies, or "" if the source does not say.
func (s *source) clusterOfLink(ctx context.Context, v *survey, link string) string {
	request := wire.NewDescribeConfigsRequest()
	request.Resources = []wire.DescribeConfigsRequestResources{
		{ResourceType: int8(kafka.ResourceLink), ResourceName: link, ConfigurationKeys: []string{kafka.LinkClusterID}},
	}
	response, err := call[*wire.DescribeConfigsResponse](ctx, s, v.node, viewLane, request)
	if err != nil || len(response.Results) == 0 {
		return ""
	}
	for _, c := range response.Results[0].Configs {
		if c.Name == kafka.LinkClusterID && c.Value != nil {
			return *c.Value
		}
	}
	return ""
}
