package links

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

const (
	keyCleanup = "cleanup.policy"
	keyTiered  = "remote.storage.enable"
)

// localTopic is a topic of this cluster.
type localTopic struct {
	name       string
	id         kafka.UUID
	partitions int
	epoch      int32             // the highest leader epoch
	settings   map[string]string // those that say how it is linked
}

func (t localTopic) tiered() bool { return config.IsTrue(t.settings[keyTiered]) }

func (t localTopic) allowedTruncation() int64 {
	n, _ := strconv.ParseInt(t.settings[kafka.TopicLinkCut], 10, 64) // 0 where it is not set
	return n
}

// localTopics is sorted by name.
type localTopics []localTopic

// Of returns the link of each of the topics that is a copy.
func Of(ctx context.Context, client *kgo.Client, topics []string) (map[string]string, error) {
	settings, err := describe(ctx, client, kmsg.ConfigResourceTypeTopic, topics, kafka.TopicLink)
	of := make(map[string]string)
	for topic, s := range settings {
		if link := s[kafka.TopicLink]; link != "" {
			of[topic] = link
		}
	}
	return of, err
}

// Topics returns the names of the link's copies, sorted.
func (l *Link) Topics(ctx context.Context) ([]string, error) {
	all, err := l.topics(ctx)
	return all.where(l.copies).names(), err
}

// topics returns all topics of this cluster whose settings the client may read, except internal ones.
func (l *Link) topics(ctx context.Context) (localTopics, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, l.client)
	if err != nil {
		return nil, err
	}
	byName := make(map[string]localTopic)
	for _, t := range response.Topics {
		if t.Topic != nil && !t.IsInternal {
			one := localTopic{name: *t.Topic, id: t.TopicID, partitions: len(t.Partitions)}
			for _, p := range t.Partitions {
				one.epoch = max(one.epoch, p.LeaderEpoch)
			}
			byName[one.name] = one
		}
	}
	names := slices.Sorted(maps.Keys(byName))
	settings, err := describe(ctx, l.client, kmsg.ConfigResourceTypeTopic, names,
		kafka.TopicLink, kafka.LinkPaused, kafka.TopicLinkOpening, kafka.TopicLinkRestart, kafka.TopicLinkCut, kafka.TopicLinkSince,
		keyCleanup, keyTiered)
	var all localTopics
	for _, name := range names {
		if t := byName[name]; settings[name] != nil {
			t.settings = settings[name]
			all = append(all, t)
		}
	}
	return all, err
}

// copies returns an error unless a topic is a copy of this link.
func (l *Link) copies(t localTopic) error {
	switch link := t.settings[kafka.TopicLink]; link {
	case l.Name:
		return nil
	case "":
		return refusef("the topic %s is not a copy", t.name)
	default:
		return refusef("the topic %s is a copy of the link %s", t.name, link)
	}
}

// opening reports whether a topic of this link is promoted, but does not take writes yet.
func (l *Link) opening(t localTopic) bool {
	source := t.settings[kafka.TopicLinkOpening]
	return source != "" && source == l.Settings[kafka.LinkClusterID]
}

// copiesOrOpens is copies, and accepts a topic whose promotion is under way.
func (l *Link) copiesOrOpens(t localTopic) error {
	if l.opening(t) {
		return nil
	}
	return l.copies(t)
}

// promoted reports whether a topic was a copy of this link, and takes writes now.
func (l *Link) promoted(t localTopic) bool {
	return t.settings[kafka.TopicLink] == "" && l.Settings[kafka.LinkLeft+t.name] != "" && t.epoch >= linkproto.PromotedEpoch
}

func (all localTopics) where(fits func(localTopic) error) localTopics {
	return slices.DeleteFunc(slices.Clone(all), func(t localTopic) bool { return fits(t) != nil })
}

// choose returns the named topics, which must all fit.
func (all localTopics) choose(names []string, fits func(localTopic) error) (chosen localTopics, err error) {
	known := all.names()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		i, found := slices.BinarySearch(known, name)
		if !found {
			if near := config.Nearest(name, slices.Values(known)); near != "" {
				return nil, refusef("there is no topic %q here; did you mean %s?", name, near)
			}
			return nil, refusef("there is no topic %q here", name)
		}
		if err := fits(all[i]); err != nil {
			return nil, err
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

func (all localTopics) names() []string {
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = t.name
	}
	return names
}

func (all localTopics) partitions() (n int) {
	for _, t := range all {
		n += t.partitions
	}
	return n
}

// partitionsAtOnce is how many partitions the controller links or promotes in one request.
const partitionsAtOnce = 5000

// relink sets or deletes the setting link of topics. Each request takes effect as a whole.
func (l *Link) relink(ctx context.Context, topics localTopics, set map[string]string, unset ...string) error {
	for len(topics) > 0 {
		n, partitions := 1, topics[0].partitions
		for ; n < len(topics) && partitions+topics[n].partitions <= partitionsAtOnce; n++ {
			partitions += topics[n].partitions
		}
		if err := alter(ctx, l.client, l.CheckOnly, changeTopics(topics[:n].names(), set, unset...)...); err != nil {
			return err
		}
		topics = topics[n:]
	}
	return nil
}
