package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

var errNoMatch = errors.New("no topic matches the pattern")

// prepare finds the source topics, checks that the topology continues the application's state, and creates the internal topics.
func (i *instance) prepare(ctx context.Context) error {
	all, err := i.admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	if err := i.findFormer(all); err != nil {
		return err
	}
	if err := i.findSources(ctx, all); err != nil {
		return err
	}
	counts := maps.Clone(i.partitions)
	for _, topic := range i.top.internalTopics() {
		counts[topic] = int32(len(all[i.name(topic, true)].Partitions))
	}
	tasks, topics, err := i.top.plan(counts)
	if err != nil {
		return err
	}
	i.tasks = tasks
	if err := i.checkDeploy(ctx, all); err != nil {
		return err
	}
	if !i.app.deployed.Load() {
		if err := i.checkHistories(ctx); err != nil {
			return restartIfChanged(err)
		}
		i.app.deployed.Store(true)
	}
	if err := i.ensureTopics(ctx, topics, all); err != nil {
		return err
	}
	i.stateful = make([]bool, i.top.groups)
	for _, s := range i.top.logged() {
		name := i.name(s.changelog, true)
		i.stateful[s.nodes[0].group], i.internals[name] = true, s.changelog
		for _, topic := range i.topicsOf(s.sources...) {
			i.shapes[topic] = append(i.shapes[topic], storeShape{changelogHash(name, i.topicIDs[name]), s.kind, s.size})
		}
	}
	i.layout, i.startAt = i.layoutHash(), i.startTimestamp()
	i.outputs = i.top.outputs().Entries()
	i.planWatermarks()
	return nil
}

// topicsOf returns the full names of the topics that some sources read.
func (i *instance) topicsOf(sources ...*node) (topics []string) {
	for _, n := range sources {
		for _, topic := range n.topics() {
			topics = append(topics, i.name(topic, n.internal))
		}
	}
	return topics
}

// findSources resolves the patterns, and learns the ids and partitions of the source topics.
func (i *instance) findSources(ctx context.Context, all kadm.TopicDetails) error {
	var external []string
	for _, n := range i.top.where(func(n *node) bool { return n.source != nil }) {
		if n.pattern != nil {
			n.matched = i.matching(n, all)
			if len(n.matched) == 0 {
				return fmt.Errorf("%w %s", errNoMatch, n.topic)
			}
		}
		for _, topic := range i.topicsOf(n) {
			if !n.internal {
				external = append(external, topic)
			}
			if n.global {
				continue
			}
			if other := i.sources[topic]; other != nil && other.topic != n.topic {
				return fmt.Errorf("the sources %s and %s both read the topic %s: a pattern must not overlap another source", other.topic, n.topic, topic)
			}
			if topic == i.config.Dropped {
				return fmt.Errorf("the topic %s is both a source and Config.Dropped, so a dropped record would circulate forever", topic)
			}
			i.sources[topic] = n
		}
	}
	found, err := i.admin.ListTopics(ctx, external...) // unlike the list of all topics, this reports a missing permission
	if err != nil {
		return err
	}
	for _, topic := range external {
		if !found.Has(topic) {
			return fmt.Errorf("the source topic %s does not exist", topic)
		}
		if err := found[topic].Err; err != nil {
			return fmt.Errorf("the source topic %s: %w", topic, err)
		}
		i.partitions[topic], i.topicIDs[topic] = int32(len(found[topic].Partitions)), found[topic].ID
	}
	return nil
}

// findFormer keeps the internal topics that have their names from an earlier version of the application or of this package.
func (i *instance) findFormer(all kadm.TopicDetails) error {
	prefix, topics := i.config.ApplicationID+"-", i.top.internalTopics()
	for now, former := range i.top.renamed {
		if all.Has(prefix+former) && !all.Has(prefix+now) {
			i.former[now] = former
		}
	}
	for former, now := range i.config.Renamed {
		if !slices.Contains(topics, now) || !i.looksInternal(prefix+former) || isChangelog(former) != isChangelog(now) {
			return fmt.Errorf("streams.Config.Renamed maps %q to %q: both must be changelogs or repartition topics, without the application id, "+
				"and the second must be one of %q", former, now, topics)
		}
		if other, taken := i.former[now]; taken && other != former {
			return fmt.Errorf("streams.Config.Renamed maps both %q and %q to %q", other, former, now)
		}
		i.former[now] = former
	}
	for _, now := range topics {
		if other := i.config.Renamed[now]; other != "" && i.former[now] == "" {
			return fmt.Errorf("streams.Config.Renamed gives the topic %q to %q, but another operator has that name now: name that operator", now, other)
		}
	}
	for _, s := range i.top.stores {
		s.former = strings.TrimSuffix(i.former[s.changelog], "-changelog")
	}
	return nil
}

// ensureTopics prepares the internal topics concurrently, and learns their ids and partitions.
func (i *instance) ensureTopics(ctx context.Context, partitions map[string]int32, all kadm.TopicDetails) error {
	topics := slices.Sorted(maps.Keys(partitions))
	found, err := parallel.Map(ctx, topics, parallel.Requests, func(ctx context.Context, topic string) (live.Topic, error) {
		return i.ensureTopic(ctx, topic, partitions[topic], all)
	})
	for n, topic := range found {
		name := i.name(topics[n], true)
		i.topicIDs[name] = topic.ID
		i.partitions[name] = topic.Partitions
	}
	return err
}

// ensureTopic creates an internal topic, or checks that the one of an earlier run still fits.
func (i *instance) ensureTopic(ctx context.Context, topic string, partitions int32, all kadm.TopicDetails) (live.Topic, error) {
	name, settings := i.name(topic, true), map[string]*string{}
	for key, value := range i.top.settings(topic) {
		settings[key] = &value
	}
	if all.Has(name) {
		i.extendRetention(ctx, name, i.top.settings(topic))
	}
	found := live.Topic{ID: all[name].ID, Partitions: int32(len(all[name].Partitions))}
	for pause := time.Duration(0); found.Partitions == 0; pause = 20 * time.Millisecond { // until the broker that is asked knows it
		if err := retry.Sleep(ctx, pause); err != nil {
			return found, err
		}
		if _, err := i.admin.CreateTopic(ctx, partitions, -1, settings, name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return found, fmt.Errorf("creating the topic %s: %w", name, err)
		}
		described, err := live.Describe(ctx, i.client, name)
		if err != nil {
			return found, err
		}
		found = described[name]
		if found.Err != nil && !kerr.IsRetriable(found.Err) {
			return found, fmt.Errorf("the topic %s: %w", name, found.Err)
		}
	}
	if found.Partitions != partitions {
		return found, fmt.Errorf("the topic %s has %d partitions, and the source topics need %d, so keys are no longer where their state is: "+
			"reset the application (docs/use/streams-deploys.md#added-partitions)", name, found.Partitions, partitions)
	}
	return found, nil
}

// extendRetention makes a changelog keep its records for as long as its store does now. It never shortens a setting.
func (i *instance) extendRetention(ctx context.Context, topic string, settings map[string]string) {
	for _, key := range []string{"retention.ms", "min.compaction.lag.ms"} {
		if needed, _ := strconv.ParseInt(settings[key], 10, 64); needed > 0 {
			if err := i.raise(ctx, topic, key, needed); err != nil && ctx.Err() == nil {
				// Verdict: harmless.
				i.app.warn(topic, "streams: cannot verify or extend the retention of a changelog topic",
					"topic", topic, key, needed, "cause", err)
			}
		}
	}
}

// raise sets a duration among the settings of a topic, if it is shorter than needed.
func (i *instance) raise(ctx context.Context, topic, key string, needed int64) error {
	described, err := i.admin.DescribeTopicConfigs(ctx, topic)
	current, missing := described.On(topic, nil)
	if err := cmp.Or(err, missing, current.Err); err != nil {
		return err
	}
	for _, setting := range current.Configs {
		was, _ := strconv.ParseInt(setting.MaybeValue(), 10, 64)
		if setting.Key != key || was < 0 || was >= needed {
			continue
		}
		i.config.log().Info("streams: extending the retention of a changelog", "topic", topic, "setting", key, "from", was, "to", needed)
		altered, err := i.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: new(fmt.Sprint(needed))}}, topic)
		result, missing := altered.On(topic, nil)
		return cmp.Or(err, missing, result.Err)
	}
	return nil
}
