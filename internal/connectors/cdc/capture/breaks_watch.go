package capture

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// Cluster is what Breaks needs of the Kafka cluster and of the Connect cluster.
type Cluster interface {
	Routing
	// Destination returns the name of a topic after the connector's transforms, or "" if that depends on the content of records.
	Destination(topic string) string
	// TopicIDs returns the ids of those destinations that exist.
	TopicIDs(ctx context.Context, topics []string) (map[string]string, error)
	// Announce writes to completeness.Topic, and Announced reads it.
	Announce(ctx context.Context, all []completeness.Announcement) error
	Announced(ctx context.Context, topics []string) ([]completeness.Announcement, error)

	// Copies returns the views and the upserting sinks of the Connect cluster.
	Copies() []Copy
	// Raise stores a lasting finding of a sink, and Clear removes one. The user may keep the rows of PausedForRows, so that ends a Baseline.
	Raise(ctx context.Context, sink string, loss connect.Loss) error
	Clear(ctx context.Context, sink string, id FindingID) error
	// Compare compares a table with its copy in a sink. It changes neither. If an exclusive sink has no extra rows, it records a Baseline.
	Compare(ctx context.Context, sink, table string, w completeness.Writer) (Comparison, error)
}

type clusterKey struct{}

// WithCluster returns the context for a source task.
func WithCluster(ctx context.Context, c Cluster) context.Context {
	return context.WithValue(WithRouting(ctx, c), clusterKey{}, c)
}

const (
	// watchStep is the pause of the watch while something is due, and watchInterval the longest time between two looks at the topics.
	watchStep     = 200 * time.Millisecond
	watchInterval = 2 * time.Second
	watchTimeout  = 30 * time.Second
)

// watch follows the ids of the tables' topics, and announces their breaks. Its failures never fail the task.
func (b *Breaks[ID]) watch(ctx context.Context) error {
	var next time.Time
	var failure string
	due := func(t *trackedTable) bool {
		f := t.settled()
		return t.written && f.TopicID == "" || f.TopicID != "" && f.State.Version > t.announced
	}
	for retry.Sleep(ctx, watchStep) == nil {
		if time.Now().Before(next) && (failure != "" || b.tablesWhere(due) == nil) {
			continue
		}
		err := b.look(ctx)
		next = time.Now().Add(watchInterval)
		switch {
		case err == nil || ctx.Err() != nil:
			failure = ""
		case err.Error() != failure:
			failure = err.Error()
			// Verdict: exception: A CDC task that stops fills the database's disk. The next record of the table still has its breaks.
			b.task.Warn("cannot follow the topics of the tables, or announce their breaks. Queries and views learn of a break only "+
				"from the table's next record", "error", err)
		}
	}
	return nil
}

func (b *Breaks[ID]) look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	errIDs := b.followTopics(ctx)
	if err := b.saveUrgent(ctx); err != nil {
		return err
	}
	const maxSaved = 500 // the first look at thousands of tables must not delay the next one
	unsaved := b.tablesWhere(func(t *trackedTable) bool { return t.unsaved })
	return cmp.Or(b.announce(ctx), b.tendSinks(ctx), b.save(ctx, unsaved[:min(len(unsaved), maxSaved)]), errIDs)
}

// followTopics records the id of each topic. A topic with another id has lost all its records, the deletions that nobody has read included.
func (b *Breaks[ID]) followTopics(ctx context.Context) error {
	var topics []string
	tables := b.tablesWhere(func(t *trackedTable) bool {
		topics, t.written = append(topics, t.fact.State.Topic), t.written && t.fact.TopicID == "" && t.looks < maxQuickLooks
		return true
	})
	if tables == nil {
		return nil
	}
	ids, err := b.cluster.TopicIDs(ctx, topics)
	if b.tablesWhere(func(t *trackedTable) bool { return t.fact.TopicID == "" && ids[t.fact.State.Topic] != "" }) != nil {
		err = cmp.Or(err, b.inherit(ctx, topics, ids))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, t := range tables {
		id := ids[topics[i]]
		if t.written {
			t.looks++
		}
		if id == "" || id == t.fact.TopicID {
			continue
		}
		if t.fact.TopicID != "" {
			b.note(t, Break{Kinds: completeness.Missing | completeness.Removed})
		}
		t.change(func(f *tableFact) { f.TopicID = id })
		t.announced = 0
	}
	return err
}

// maxQuickLooks is how often the watch looks for the topic of a table's first records after watchStep. A transform may drop them all.
const maxQuickLooks = 50

func (b *Breaks[ID]) announce(ctx context.Context) error {
	var all []completeness.Announcement
	tables := b.tablesWhere(func(t *trackedTable) bool {
		f := t.settled()
		if f.TopicID == "" || f.State.Version <= t.announced || t.urgent {
			return false
		}
		all = append(all, completeness.Announcement{State: f.State, TopicID: f.TopicID})
		return true
	})
	if tables == nil {
		return nil
	}
	if err := b.cluster.Announce(ctx, all); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, t := range tables {
		t.announced = all[i].Version
	}
	return nil
}
