package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// This file reads the configurations of topics with DescribeConfigs. It also interprets the retention and cleanup settings, because the
// mirror must know which cluster deletes records sooner.

// topicConfigs is the configuration of one topic, with the cluster's defaults.
type topicConfigs map[string]kmsg.DescribeConfigsResponseResourceConfig

// describeConfigs returns the configurations of the topics that exist. With an error, it returns those that it could read.
func describeConfigs(ctx context.Context, from kmsg.Requestor, topics []string) (map[string]topicConfigs, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range slices.Sorted(slices.Values(topics)) {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	response, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	all := map[string]topicConfigs{}
	for _, topic := range response.Resources {
		switch failed := kerr.ErrorForCode(topic.ErrorCode); {
		case failed == nil:
			all[topic.ResourceName] = topicConfigs{}
			for _, c := range topic.Configs {
				all[topic.ResourceName][c.Name] = c
			}
		case !errors.Is(failed, kerr.UnknownTopicOrPartition):
			err = cmp.Or(err, fmt.Errorf("reading the settings of the topic %s: %w", topic.ResourceName, failed))
		}
	}
	return all, err
}

// text returns the effective value of a key.
func (t topicConfigs) text(key string) string {
	if value := t[key].Value; value != nil {
		return *value
	}
	return ""
}

// limit returns the effective value of a key such as retention.ms, where a negative number means none.
func (t topicConfigs) limit(key string) int64 {
	if n, err := strconv.ParseInt(t.text(key), 10, 64); err == nil && n >= 0 {
		return n
	}
	return noLimit
}

const noLimit = math.MaxInt64

func (t topicConfigs) compacted() bool { return strings.Contains(t.text("cleanup.policy"), "compact") }

// expires reports whether retention deletes a topic's records.
func (t topicConfigs) expires() bool {
	return strings.Contains(t.text("cleanup.policy"), "delete") && min(t.limit("retention.ms"), t.limit("retention.bytes")) != noLimit
}

// restoring reports whether a restore from a backup is writing the topic, or the topic's link is being promoted, which is also the last
// step of a restore.
func (c topicConfigs) restoring() bool {
	return strings.HasPrefix(c.text(kafka.TopicLink), copyrules.RestoreLinkPrefix) || c.text(kafka.TopicLinkOpening) != ""
}
