package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/configs"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/kafka"
)

// needs has the topics that something depends on even while it sends no request for them.
type needs struct {
	// why has, by topic, a clause that names what depends on it.
	why map[string]string
	// subscribed has the topics of the members of groups. A member that has paused a topic does not poll it.
	subscribed map[string]bool
	// compacted has the topics that may be the state of a program, which reads them at its start and then only polls them.
	compacted map[string]bool
}

// needsOf looks at some topics. It returns an error if it cannot see all that may depend on them.
func needsOf(ctx context.Context, from *kgo.Client, topics []string) (needs, error) {
	n := needs{why: map[string]string{}, subscribed: map[string]bool{}, compacted: map[string]bool{}}
	if len(topics) == 0 {
		return n, nil
	}
	live, err := groupsWithMembers(ctx, from)
	if err != nil {
		return n, err
	}
	for _, g := range live {
		n.addGroup(g, topics)
	}
	if err := n.addDeadLetters(ctx, from, live); err != nil {
		return n, err
	}
	links, err := settingOf(ctx, from, configs.Query{Kind: configs.Topic, Keys: []string{kafka.TopicLink}}, topics)
	if err != nil {
		return n, err
	}
	policies, err := settingOf(ctx, from, configs.Query{Kind: configs.Topic, Keys: []string{"cleanup.policy"}}, topics)
	if err != nil {
		return n, err
	}
	for _, topic := range topics {
		n.compacted[topic] = strings.Contains(policies[topic], "compact")
		switch {
		case links[topic] != "":
			n.why[topic] = "the link " + command.Printable(links[topic]) + " copies into it"
		case kafka.IsInternalTopic(topic):
			n.why[topic] = "the brokers keep their state in it"
		case client.IsServiceTopic(topic):
			n.why[topic] = "the schema registry, Connect or a mirror keeps its state in it"
		}
	}
	return n, nil
}

func groupsWithMembers(ctx context.Context, from *kgo.Client) ([]*groups.Group, error) {
	all, err := groups.List(ctx, from, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("the groups cannot be listed: %w", err)
	}
	all = slices.DeleteFunc(all, (*groups.Group).Idle)
	groups.Describe(ctx, from, all...)
	for _, g := range all {
		if g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("the group %s cannot be described: %w", command.Printable(g.Name), g.Err)
		}
	}
	return slices.DeleteFunc(all, func(g *groups.Group) bool { return len(g.Members) == 0 }), nil
}

func (n needs) addGroup(g *groups.Group, topics []string) {
	for _, topic := range g.Reads() {
		n.subscribed[topic] = true
	}
	for _, topic := range topics {
		if slices.Contains(g.Internal, topic) || namedAsStateOf(g.Name, topic) {
			n.why[topic] = "the application " + command.Printable(g.Name) + " keeps its state in it"
		}
	}
}

// namedAsStateOf reports whether Kafka Streams would give the name to a topic of an application. A classic group does not list those.
func namedAsStateOf(application, topic string) bool {
	rest, found := strings.CutPrefix(topic, application)
	if !found || !strings.HasPrefix(rest, "-") {
		return false
	}
	ofJoin := strings.Contains(strings.ToLower(rest), "-subscription-") && strings.HasSuffix(rest, "-topic") // by a foreign key
	return ofJoin || strings.HasSuffix(rest, "-changelog") || strings.HasSuffix(rest, "-repartition")
}

func (n needs) addDeadLetters(ctx context.Context, from *kgo.Client, live []*groups.Group) error {
	var shared []string
	for _, g := range live {
		if g.Type == groups.Share {
			shared = append(shared, g.Name)
		}
	}
	topics, err := settingOf(ctx, from, configs.Query{Kind: configs.Group, Keys: []string{"errors.deadletterqueue.topic.name"}}, shared)
	for _, group := range slices.Sorted(maps.Keys(topics)) {
		n.why[topics[group]] = "it takes the dead letters of the group " + command.Printable(group)
	}
	return err
}

// settingOf returns the value of the query's only key, for each resource that has one.
func settingOf(ctx context.Context, from *kgo.Client, q configs.Query, names []string) (map[string]string, error) {
	described, err := q.Describe(ctx, from, names...)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, name := range names {
		d := described[name]
		if d.Err != nil && !errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("the settings of %s cannot be read: %w", command.Printable(name), d.Err)
		}
		if value := d.Value(q.Keys[0]); value != nil && *value != "" {
			values[name] = *value
		}
	}
	return values, nil
}
