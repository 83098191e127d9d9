package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mysql"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// Some connectors are right alone, and give a wrong copy together. The worker refuses the one that completes such a pair. A pair that is
// stored already stays, also through a change of other settings.

// configured is a connector with its variables resolved. It is zero if its configuration is invalid.
type configured struct {
	name, class string
	props       map[string]string
	config      connect.Config
}

func (a *api) configure(name string, props map[string]string) configured {
	class, err := a.plugins.Connector(props["connector.class"])
	if err != nil {
		return configured{}
	}
	config, err := class.Config().Parse(props)
	if err != nil {
		return configured{}
	}
	return configured{name, class.Class(), props, config}
}

// storedOf returns the stored connectors of some classes.
func (a *api) storedOf(classes ...string) (all []configured) {
	stored := a.storedProps()
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if class, err := a.plugins.Connector(stored[name]["connector.class"]); err != nil || !slices.Contains(classes, class.Class()) {
			continue
		}
		if props, err := a.expand(stored[name]); err == nil {
			all = append(all, a.configure(name, props))
		}
	}
	return all
}

func (c configured) keeping() jdbc.Keeping { return jdbc.KeepingOf(c.class, c.props) }

func (c configured) consumes(topic string) bool {
	return verifyKafka{sinkProps: c.props}.Consumes(topic)
}

func (c configured) feed(topics ...string) jdbc.Feed {
	return jdbc.Feed{Connector: c.name, Class: c.class, Config: c.config, Routes: routesOf(c.props, topics)}
}

// checkPairs implements plugin.Rules.Pairs.
func (a *api) checkPairs(ctx context.Context, props map[string]string) []connect.KeyError {
	now, former := a.configure(props["name"], props), configured{}
	if now.class != jdbc.Source.Class && !now.keeping().Upserts {
		return nil
	}
	for _, c := range a.storedOf(now.class) {
		if c.name == now.name {
			former = a.configure(c.name, withLoginOf(now.props, c.props))
		}
	}
	if now.class == jdbc.Source.Class {
		sinks := a.storedOf(jdbc.Sink.Class, jdbc.DebeziumSink.Class)
		return firstNew("topic.prefix", func(source configured) []string { return overwrites(ctx, source, sinks) }, now, former)
	}
	sources, key := a.storedOf(jdbc.Source.Class), "topics"
	if props[key] == "" {
		key = "topics.regex"
	}
	overwritten := func(sink configured) (all []string) {
		for _, source := range sources {
			all = append(all, overwrites(ctx, source, []configured{sink})...)
		}
		return all
	}
	uncascaded := func(sink configured) []string { return a.missingCascades(ctx, sink) }
	return append(firstNew(key, overwritten, now, former), firstNew(key, uncascaded, now, former)...)
}

// withLoginOf returns a former configuration with the present connection. After a change of the password or a failover, its own would
// fail, and all its problems would count as new.
func withLoginOf(now, former map[string]string) map[string]string {
	merged := maps.Clone(former)
	maps.DeleteFunc(merged, func(key, _ string) bool { return strings.HasPrefix(key, "connection.") })
	for key, value := range now {
		if strings.HasPrefix(key, "connection.") {
			merged[key] = value
		}
	}
	return merged
}

// firstNew returns the first problem of a connector that its former configuration lacks.
func firstNew(key string, problems func(configured) []string, now, former configured) []connect.KeyError {
	found := problems(now)
	if len(found) > 0 && former.class != "" {
		known := problems(former)
		found = slices.DeleteFunc(found, func(problem string) bool { return slices.Contains(known, problem) })
	}
	if len(found) == 0 {
		return nil
	}
	return []connect.KeyError{{Key: key, Err: errors.New(found[0])}}
}

// overwrites returns a sentence for each topic of a JDBC source in which a sink takes the rows of several tables for the same, because it
// upserts them by an integer. A source that routes its topics has declared which tables belong together.
func overwrites(ctx context.Context, source configured, sinks []configured) (all []string) {
	prefix := source.props["topic.prefix"]
	sinks = slices.DeleteFunc(slices.Clone(sinks), func(sink configured) bool { return !sink.keeping().Upserts || !sink.mayConsume(prefix) })
	if len(sinks) == 0 || source.class == "" || chainOf(source.props).RenamesTopics() {
		return nil
	}
	isConsumed := func(topic string) bool {
		return slices.ContainsFunc(sinks, func(sink configured) bool { return sink.consumes(topic) })
	}
	for _, clash := range jdbc.Clashes(ctx, source.config, isConsumed) {
		for _, sink := range sinks {
			key, ofKey := sink.feed().KeyFields()
			if len(key) == 0 && ofKey {
				key = slices.Concat(keyedFields(source.props), keyedFields(sink.props))
			}
			if sink.consumes(clash.Topic) && len(key) == 1 && slices.Contains(clash.Integers, key[0]) {
				all = append(all, fmt.Sprintf("The source %s writes tables of one name in several schemas, such as %s, to the topic %s. The sink "+
					"%s upserts its records by the integer %s, so the rows of one table would overwrite those of another. Use one source, "+
					"with its own topic.prefix, for each schema. If their keys never collide, declare the merge with a RegexRouter on the source.",
					source.name, clash.Table, clash.Topic, sink.name, key[0]))
			}
		}
	}
	return all
}

// mayConsume spares the sources whose topics a sink cannot read a connection to their databases.
func (c configured) mayConsume(prefix string) bool {
	return c.props["topics.regex"] != "" || slices.ContainsFunc(topicsOf(c.props), func(topic string) bool { return strings.HasPrefix(topic, prefix) })
}

// keyedFields returns the fields that a connector's transform ValueToKey puts into the key.
func keyedFields(props map[string]string) (fields []string) {
	for _, name := range routing.List(props["transforms"]) {
		if strings.HasSuffix(props["transforms."+name+".type"], "ValueToKey") {
			fields = routing.List(props["transforms."+name+".fields"])
		}
	}
	return fields
}

// missingCascades returns a sentence for each table of a deleting sink that would keep the rows which a foreign key deletes in MySQL.
func (a *api) missingCascades(ctx context.Context, sink configured) (all []string) {
	if !sink.keeping().Deletes {
		return nil
	}
	for _, topic := range a.cascadingTopics(ctx, sink.mayConsume) {
		if !sink.consumes(topic) {
			continue
		}
		if table := sink.feed(topic).LacksCascade(ctx, topic); table != "" {
			all = append(all, fmt.Sprintf("The table of the topic %s has a foreign key with CASCADE or SET NULL, whose changes the binlog lacks, "+
				"so the table %s would keep the old rows. Create it with that foreign key. If the application changes those rows itself, "+
				"or they may stay, set %s=ignore.", topic, table, jdbc.MissingCascadeKey))
		}
	}
	return all
}

// cascading implements view.Worker.Cascading.
func (a *api) cascading(ctx context.Context, topics []string) string {
	matters := func(prefix string) bool {
		return slices.ContainsFunc(topics, func(topic string) bool { return strings.HasPrefix(topic, prefix) })
	}
	for _, topic := range a.cascadingTopics(ctx, matters) {
		if slices.Contains(topics, topic) {
			return topic
		}
	}
	return ""
}

// cascadingTopics returns the topics of the tables that foreign keys change without change events. It asks only the sources whose
// topic.prefix matters, and those that rename their topics.
func (a *api) cascadingTopics(ctx context.Context, matters func(prefix string) bool) (all []string) {
	for _, source := range a.storedOf(mysql.Source.Class, mysql.MariaDBSource.Class) {
		chain := chainOf(source.props)
		if source.class == "" || !chain.RenamesTopics() && !matters(source.props["topic.prefix"]) {
			continue
		}
		for _, topic := range mysql.CascadingTopics(ctx, source.config) {
			if path := chain.Follow(routing.Path{Topic: topic}); !path.ByContent {
				all = append(all, path.Topic)
			}
		}
	}
	return all
}
