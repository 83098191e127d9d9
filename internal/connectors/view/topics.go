package view

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// leaderTimeout is how long a refresh waits for a partition without a leader. Kafka notices a lost broker after 9 s.
const leaderTimeout = 15 * time.Second

// Extent is the identity and the offsets of a topic at one time.
type Extent struct {
	ID         string
	Start, End int64 // the sums over its partitions, up to the first open transaction
}

// Extents returns the extents of some topics, by name. They are equal only while no record is added or deleted.
func Extents(ctx context.Context, client *kgo.Client, names ...string) (map[string]Extent, error) {
	all := make(map[string]Extent, len(names))
	for _, name := range names {
		e, _, err := extentOf(ctx, client, name)
		if err != nil {
			return nil, err
		}
		all[name] = e
	}
	return all, nil
}

// extentOf also returns the end of each partition.
func extentOf(ctx context.Context, client *kgo.Client, name string) (e Extent, ends map[int32]int64, _ error) {
	detail, err := scan.Describe(ctx, client, name)
	if err != nil {
		return e, nil, err
	}
	topic := scan.Topic{Client: client, Detail: detail, Committed: true, Timeout: leaderTimeout}
	ranges, err := topic.Ranges(ctx, detail.Partitions.Numbers())
	e.ID, ends = detail.ID.String(), make(map[int32]int64, len(ranges))
	for _, r := range ranges {
		e.Start, e.End, ends[r.Partition] = e.Start+r.From, e.End+r.To, r.To
	}
	return e, ends, err
}

// checkSources returns an error if the query's result may lack rows although the query has read all records that it could find.
func (c *comparison) checkSources(ctx context.Context) error {
	for _, s := range c.sources {
		rules, err := query.CleanupOf(ctx, c.cfg.Client, s.Topic)
		if err != nil {
			return err
		}
		// The query asks for offsets by the topic's name, so a topic that was replaced meanwhile may have seemed empty.
		now, err := scan.Describe(ctx, c.cfg.Client, s.Topic)
		if err != nil {
			return err
		}
		if now.ID != s.ID {
			return &scan.Missing{Topic: s.Topic, Deleted: true}
		}
		note, err := c.checkSource(s, rules)
		if err != nil {
			return err
		}
		if note != "" && !slices.Contains(c.Notes, note) {
			c.Notes = append(c.Notes, note)
		}
	}
	return nil
}

// checkSource also returns a note if the view will stop when retention begins to delete.
func (c *comparison) checkSource(s query.Source, rules query.Cleanup) (note string, _ error) {
	if err := c.checkCompaction(s.Topic, s.Latest, rules); err != nil {
		return "", err
	}
	retained := !s.Since.IsZero() && rules.Retains(time.Since(s.Since))
	lacks := !s.Latest && len(s.Truncated) > 0
	if c.last.hasRead(s.Topic) {
		lacks = lacks && !c.last.spares(s) || c.last.hasLost(s)
	} else if retained { // a view begins with the records that are left
		lacks = false
	}
	switch {
	case lacks && retained:
		return "", fmt.Errorf("records of %s that may lie within the query's bound on rowtime were deleted, so stream(%[1]s) may lack rows. "+
			"Narrow that bound, or accept the loss of those rows with %s", s.Topic, c.resetCommands())
	case lacks:
		return "", fmt.Errorf("the first records of %s were deleted, so stream(%[1]s) may lack rows; limit the query to records that "+
			"the topic retains, with a condition on rowtime or rowoffset", s.Topic)
	case rules.Expires() && !retained && !s.Partial:
		return retentionNote(s.Topic), nil
	}
	return "", nil
}

func retentionNote(topic string) string {
	return fmt.Sprintf("Retention will delete records of %s that the view needs, and the view will then stop. "+
		"`millrace topic alter %[1]s --config retention.ms=-1 --config retention.bytes=-1` keeps them.", topic)
}

// checkCompaction refuses a source from which compaction could remove what the view needs.
func (v *View) checkCompaction(topic string, isTable bool, rules query.Cleanup) error {
	switch {
	case isTable && rules.Compacts && rules.DeleteRetentionMs <= v.Timeout.Milliseconds():
		// The cleaner could remove a row that the scan has read, and then its tombstone, which the scan has not reached.
		return fmt.Errorf("compaction could remove tombstones of %s during a refresh; raise its delete.retention.ms above "+
			"refresh.timeout.ms (%d), as with `millrace topic alter %[1]s --config delete.retention.ms=%[3]d`",
			topic, v.Timeout.Milliseconds(), compactionLag(v.Timeout).Milliseconds())
	case !isTable && rules.Compacts:
		return fmt.Errorf("%s is compacted, so stream(%[1]s) loses records; read it as table(%[1]s)", topic)
	}
	return nil
}

// compactionLag is a time for which compaction must spare a record, so that any refresh finds it.
func compactionLag(timeout time.Duration) time.Duration { return max(time.Hour, 2*timeout) }

// resetCommands says how a user makes a view forget what it has seen of its sources.
func (v *View) resetCommands() string {
	return fmt.Sprintf("`millrace connect stop %s`, `millrace connect reset %[1]s` and `millrace connect resume %[1]s`", v.Name)
}
