package jdbc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// A table name also resolves to a table whose name differs in letter case, or is PostgreSQL's truncated form of it. Two source tables would
// then overwrite each other's rows in one table. A task's memory is no guard against that, because the task restarts, and other tasks have
// other topics. So a task compares the names of all subscribed topics before it uses a table. Names that come from records can be
// compared in advance only if the topics have the form PREFIX.SCHEMA.TABLE. Of two names that reach one table, at least one is not exactly the
// table's name, so the task that uses the inexact name raises a note.

// Subscription is what a worker knows about the topics of a task's connector.
type Subscription interface {
	// Routes returns Feed.Routes.
	Routes(context.Context) (map[string]string, error)
	// HasConsumed reports whether the connector has committed an offset after a record of a topic.
	HasConsumed(ctx context.Context, topic string) (bool, error)
	// OwnOffsets returns the committed offsets that a task has committed itself, and that no reset has changed since.
	OwnOffsets(context.Context) (map[connect.TopicPartition]int64, error)
}

// listedTopics is the Subscription of a task outside a worker.
type listedTopics struct{ c connect.Config }

func (l listedTopics) Routes(context.Context) (map[string]string, error) {
	routes := map[string]string{}
	if transforms, _ := l.c.Lookup("transforms"); transforms == "" {
		topics, _ := l.c.Lookup("topics")
		for topic := range strings.SplitSeq(topics, ",") {
			routes[topic] = strings.TrimSpace(topic)
		}
	}
	return routes, nil
}

func (listedTopics) HasConsumed(context.Context, string) (bool, error) { return false, nil }

func (listedTopics) OwnOffsets(context.Context) (map[connect.TopicPartition]int64, error) {
	return nil, nil
}

// collisions is the state of the check for topics that are written to the same table.
type collisions struct {
	// claims has the name that has passed the check, by target.id. It also stops a second name that comes from the content of records.
	claims map[string]string
	// topics has the subscribed topics by the name of their table, as they were in a round of the sink.
	topics map[string][]string
	round  int
	// incomplete says that topics may lack names, because they depend on the content of records.
	incomplete bool
}

func splitName(name string) (qualifier, table string) {
	at := strings.LastIndexByte(name, '.')
	return name[:at+1], name[at+1:]
}

// mayCollide reports whether two names differ only in ways that a database may ignore. A name with and without its schema is one name.
func mayCollide(a, b string) bool {
	qualifierA, tableA := splitName(a)
	qualifierB, tableB := splitName(b)
	if tableA == tableB {
		return qualifierA != qualifierB && strings.EqualFold(qualifierA, qualifierB)
	}
	return strings.EqualFold(truncated(tableA, maxName), truncated(tableB, maxName))
}

// checkCollisions fails if another name reaches the table of a name. A task may use a table of exactly its name as long as the other
// topic has not been consumed, because the task that gets that topic's first record fails.
func (s *sink) checkCollisions(ctx context.Context, name string, t *target) error {
	switch claimed := s.collisions.claims[t.id]; {
	case claimed == name:
		return nil
	case claimed != "" && mayCollide(claimed, name):
		return s.collision(claimed, name, t)
	case t.exact && !s.db.respells(name):
		s.collisions.claims[t.id] = name
		return nil
	}
	topics, err := s.topicsByTable(ctx)
	if err != nil {
		return connect.Retry(fmt.Errorf("listing the subscribed topics before the table %s is used: %w", t.name, err))
	}
	fromSource := sourceField.MatchString(s.mapper.table)
	for _, other := range slices.Sorted(maps.Keys(topics)) {
		if !mayCollide(name, other) || fromSource && topics[name] == nil { // the other may be the renamed topic of this very table
			continue
		}
		if collides, err := s.collides(ctx, t, other, topics[other]); err != nil {
			return err
		} else if collides {
			return s.collision(other, name, t)
		}
	}
	if !t.exact && (s.collisions.incomplete || fromSource) {
		s.t.ReportLoss(possibleCollision(name, t))
	}
	s.collisions.claims[t.id] = name
	return nil
}

// possibleCollision is a note, because a sink with one name for the table loses nothing.
func possibleCollision(name string, t *target) connect.Loss {
	text := fmt.Sprintf("The sink writes the records for %q to the table %s, whose name is spelled differently. Table names come from "+
		"records, so the sink cannot check whether a second name reaches that table, such as one that differs only in letter case. "+
		"Their rows would overwrite each other. If the source has such a name, give each name its own table, and write both tables "+
		"again. Otherwise no data is lost. To let the sink check this, take the table names from topics.", name, t.name)
	// Verdict: exception: Confluent's sinks have created truncated names, so refusing such a name would start a second column.
	return connect.Loss{Subject: name, Cause: "spelling", Text: text, Expected: true}
}

// isTruncation reports whether a column has the name of a field only in PostgreSQL's truncated form.
func isTruncation(column, field string) bool {
	return len(field) > maxName && strings.EqualFold(column, truncated(field, maxName))
}

// possibleColumnCollision is possibleCollision for a column. The names of fields always come from records.
func possibleColumnCollision(r *row, field, column string) connect.Loss {
	// Verdict: setting delete.enabled truncate.enabled: The JDBC sink deletes nothing unless the user asks for it, and keeps rows that may be
	// another's.
	loss := tableLoss(r, "truncated "+column, "gets the field %q in the column %s, because PostgreSQL keeps %d bytes of a name. "+
		"The sink cannot check whether a second field with the same beginning reaches that column. Their values would overwrite each other. "+
		"If the records have such a field, give each field its own column, and write the table again. Otherwise no data is lost. "+
		"To avoid this note, rename the column to %s, and restart the sink.", field, quoted(column), maxName, quoted(shortened(field)))
	loss.Expected = true
	return loss
}

// collides reports whether another name, which some topics have, keeps the task from using a table.
func (s *sink) collides(ctx context.Context, t *target, other string, topics []string) (bool, error) {
	reached, err := s.db.lookUp(ctx, other)
	switch {
	case err != nil && classify(err) != transient: // the sink could not write that topic either
		return false, nil
	case err != nil || reached.id != t.id:
		return false, err
	case !t.exact:
		return true, nil
	}
	for _, topic := range topics {
		if consumed, err := s.subscription().HasConsumed(ctx, topic); err != nil {
			return false, connect.Retry(fmt.Errorf("reading the offsets of %s before the table %s is used: %w", topic, t.name, err))
		} else if consumed {
			return true, nil
		}
	}
	return false, nil
}

func (s *sink) subscription() Subscription {
	if s.worker.Subscription == nil {
		return listedTopics{s.c}
	}
	return s.worker.Subscription
}

// topicsByTable takes a source's schema and table from the topic's name, and leaves out other names that depend on the content of records.
func (s *sink) topicsByTable(ctx context.Context) (map[string][]string, error) {
	if c := &s.collisions; c.topics != nil && c.round == s.round {
		return c.topics, nil
	}
	routes, err := s.subscription().Routes(ctx)
	if err != nil {
		return nil, err
	}
	topics := map[string][]string{}
	s.collisions.incomplete = false
	for topic, routed := range routes {
		format := s.mapper.tableOf(routed)
		name := withSourceOf(topic, format)
		if name != format || strings.Contains(name, AnyName) {
			s.collisions.incomplete = true
		}
		if !strings.Contains(name, AnyName) {
			topics[name] = append(topics[name], topic)
		}
	}
	s.collisions.topics, s.collisions.round = topics, s.round
	return topics, nil
}

func (s *sink) collision(first, second string, t *target) error {
	if strings.EqualFold(first, second) && sourceField.MatchString(s.mapper.table) {
		return errorf(fatal, "%q and %q both map to the table %s, because they differ only in letter case; "+
			"give each a table with exactly its name, or remove one's topic from the subscription", first, second, t.name)
	}
	if strings.EqualFold(first, second) {
		return errorf(fatal, "%q and %q both map to the table %s, because they differ only in letter case; "+
			"give one of them another name with the RegexRouter transform, or remove its topic from the subscription", first, second, t.name)
	}
	longer := second
	if len(first) > len(second) {
		longer = first
	}
	_, table := splitName(longer)
	return errorf(fatal, "%q and %q both map to the table %s, because PostgreSQL keeps %d bytes of a name; create the table %s for %q, "+
		"or shorten the names with the RegexRouter transform", first, second, t.name, maxName, quoted(shortened(s.normal(table))), longer)
}
