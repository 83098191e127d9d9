package worker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// storedProps returns the configuration of each connector, with its variables unresolved.
func (a *api) storedProps() map[string]map[string]string {
	stored := map[string]map[string]string{}
	a.View(func(c *herder.Configs) {
		for _, name := range c.Names() {
			stored[name] = c.Get(name).Props
		}
	})
	return stored
}

// feeds implements jdbc.Feeds. Paused and stopped connectors count, because their rows are still in the table.
func (a *api) feeds(ctx context.Context) (all []jdbc.Feed) {
	stored := a.storedProps()
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		class, err := a.plugins.Connector(stored[name]["connector.class"])
		if err != nil || class.Class() != jdbc.Sink.Class && class.Class() != jdbc.DebeziumSink.Class {
			continue
		}
		feed := jdbc.Feed{Connector: name, Class: class.Class()}
		if err := a.describeFeed(ctx, &feed); err != nil {
			feed.Routes = nil
			// Verdict: harmless.
			a.log.Warn("the worker cannot determine which tables a JDBC sink connector writes to. As a precaution, `millrace capture "+
				"verify --repair` does not delete extra rows from target tables. Check this connector's configuration",
				"connector", name, "err", redactingWorker{a}.secretsOf(name).hideIn(err))
		}
		feed.Renamers = a.renamers(stored, feed.Routes)
		all = append(all, feed)
	}
	return all
}

// renamers returns jdbc.Feed.Renamers. Without topic tracking (KIP-558), a source may have written to any topic.
func (a *api) renamers(stored map[string]map[string]string, routes map[string]string) map[string][]string {
	byTopic := map[string][]string{}
	for name, props := range stored {
		if props["topic.prefix"] == "" || !chainOf(props).RenamesTopics() {
			continue
		}
		topics := a.statuses.Topics(name)
		if !keyTopicTracking.Get(a.settings) {
			topics = slices.Collect(maps.Keys(routes))
		}
		for _, topic := range topics {
			byTopic[topic] = append(byTopic[topic], name)
		}
	}
	return byTopic
}

func (a *api) describeFeed(ctx context.Context, feed *jdbc.Feed) error {
	class, props, err := a.class(feed.Connector)
	if err != nil {
		return err
	}
	if feed.Config, err = class.Config().Parse(props); err != nil {
		return err
	}
	topics, err := a.subscribedTopics(ctx, props)
	if err != nil {
		return err
	}
	feed.Routes = routesOf(props, topics)
	return nil
}

// routesOf returns jdbc.Feed.Routes for some topics of a sink.
func routesOf(props map[string]string, topics []string) map[string]string {
	chain, routes := chainOf(props), map[string]string{}
	for _, topic := range topics {
		path := chain.Follow(routing.Path{Topic: topic})
		if path.ByContent {
			path.Topic = jdbc.AnyName
		}
		routes[topic] = path.Topic
	}
	return routes
}

func (a *api) subscribedTopics(ctx context.Context, props map[string]string) ([]string, error) {
	if strings.TrimSpace(props["topics.regex"]) == "" {
		return topicsOf(props), nil
	}
	admin, err := a.sinkAdmin(props)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	return verifyKafka{admin: admin, sinkProps: props}.Topics(ctx)
}
