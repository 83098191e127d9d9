package view

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// doubt is a reason why a row of a view may be right although the rerun has another.
type doubt struct {
	why         string
	until       time.Time // the rows of later windows are not in doubt; zero if all are
	onlyMissing bool      // it explains only rows that the view's topic lacks
}

func (d doubt) covers(id rowID, isMissing bool) bool {
	return (isMissing || !d.onlyMissing) && (d.until.IsZero() || !id.window.After(d.until))
}

// maxZoneOffset is how far a date or a timestamp without a zone can be ahead of the instants that it stands for.
const maxZoneOffset = 14 * time.Hour

// windowsUpTo returns the last window that a record with this time can count in, or zero if it can count in any row.
func (c *verification) windowsUpTo(at time.Time) time.Time {
	switch {
	case c.window < 0, hasSessions(c.Query): // a session that has lost its first records begins later
		return time.Time{}
	case c.value.types[c.window].name != "timestamptz":
		return at.Add(maxZoneOffset)
	}
	return at
}

// findDoubts takes what the two queries have found of their topics, and the extents from before them.
func (c *verification) findDoubts(ctx context.Context, output query.Source, sources []query.Source, before map[string]Extent) error {
	for _, s := range append(sources, output) {
		if s.Overtaken {
			c.doubts = append(c.doubts, doubt{why: s.Topic + " was compacted and has changed since the view's offsets; try again"})
		}
	}
	if !c.Stored {
		return nil
	}
	if c.shardCount() > 1 { // each shard stores its offsets at another time
		for topic, e := range before {
			if sum(c.last.Positions[topic]) != e.End && topic != c.Name {
				c.doubts = append(c.doubts, doubt{why: "its shards are at different offsets; try again when the sources are quiet"})
			}
		}
	}
	if frozen := c.last.Frozen; !frozen.IsZero() {
		d := doubt{why: "the view has kept rows from before a rebuild or a change of its query"}
		if !c.Append {
			d.until = c.windowsUpTo(frozen.Add(-time.Microsecond))
		}
		c.doubts = append(c.doubts, d)
	}
	if c.Append && sum(output.Start) > 0 {
		c.doubts = append(c.doubts, doubt{why: "the first records of the view's topic have expired", onlyMissing: true})
	}
	return c.doubtExpired(ctx, sources)
}

// doubtExpired adds a doubt for each stream that has lost records which the view had read.
func (c *verification) doubtExpired(ctx context.Context, sources []query.Source) error {
	checkpoints, err := c.Checkpoints(ctx, c.cfg.Client)
	if err != nil {
		return err
	}
	if checkpoints == nil || slices.Contains(checkpoints, nil) {
		return fmt.Errorf("%s has no checkpoint; `millrace view status %s` says more", c.StateTopic(), c.Name)
	}
	for _, s := range sources {
		latest, hasExpired := int64(math.MinInt64), false // of the times of those records, in milliseconds
		for _, checkpoint := range checkpoints {
			for partition, at := range checkpoint.Sources[s.Topic].Partitions {
				if start := s.Start[partition]; !s.Latest && start > at.First {
					latest, hasExpired = max(latest, at.Times.Before(start)), true
				}
			}
		}
		if !hasExpired {
			continue
		}
		d := doubt{why: "records of " + s.Topic + " that the view has read have expired"}
		if latest != math.MaxInt64 {
			d.until = c.windowsUpTo(time.UnixMilli(latest))
		}
		c.doubts = append(c.doubts, d)
	}
	return nil
}

// leftOut returns the records that the view has skipped or rejected.
func (c *verification) leftOut(ctx context.Context) (map[connectors.Position]bool, error) {
	all := make(map[connectors.Position]bool)
	for _, p := range c.last.Skipped {
		all[p] = true
	}
	if c.last.Rejected == 0 {
		return all, nil
	}
	copied, err := c.readRejects(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the view's rejects: %w", err)
	}
	if int64(len(copied)) < c.last.Rejected {
		c.doubts = append(c.doubts, doubt{why: "it is no longer known which records the view has rejected"})
	}
	// Older copies are from before a rebuild, which has judged those records again.
	newest := slices.SortedFunc(maps.Keys(copied), func(a, b connectors.Position) int { return cmp.Compare(copied[b], copied[a]) })
	for _, p := range newest[:min(int64(len(newest)), c.last.Rejected)] {
		all[p] = true
	}
	return all, nil
}

// readRejects returns the time of the last copy of each rejected record before the view's offsets.
func (c *verification) readRejects(ctx context.Context) (map[connectors.Position]int64, error) {
	copied := make(map[connectors.Position]int64)
	if c.Rejects == "" {
		return copied, nil
	}
	tail := scan.Tail{Client: c.cfg.Client, Topic: c.Rejects}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return nil, err
	}
	return copied, tail.Read(ctx, ranges, func(part scan.Part) error {
		for _, r := range part.Records {
			headers := make(map[string]string) // the last of each name is this view's, if the original was a reject too
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			partition, _ := strconv.ParseInt(headers[RejectPartitionHeader], 10, 32)
			offset, err := strconv.ParseInt(headers[RejectOffsetHeader], 10, 64)
			p := connectors.Position{Topic: headers[RejectTopicHeader], Partition: int32(partition), Offset: offset}
			if err == nil && p.Offset < c.last.Positions[p.Topic][p.Partition] {
				copied[p] = max(copied[p], r.Timestamp.UnixMilli())
			}
		}
		return nil
	})
}

// selectsOf returns a checked query's outermost select, and then all selects in from and in unions.
func selectsOf(statement string) []*syntax.Select {
	outermost, _ := syntax.Parse(statement)
	all := []*syntax.Select{outermost}
	for i := 0; i < len(all); i++ {
		all = append(all, all[i].Union...)
		for _, t := range all[i].From {
			if t.Select != nil && !slices.Contains(all, t.Select) {
				all = append(all, t.Select)
			}
		}
	}
	return all
}

// picksAnyRow reports whether a query has distinct on without order by, other than an outermost one whose candidates were compared.
func picksAnyRow(statement string, hasCandidates bool) bool {
	all := selectsOf(statement)
	if hasCandidates {
		all = all[1:]
	}
	return slices.ContainsFunc(all, func(s *syntax.Select) bool { return s.DistinctOn != nil && len(s.OrderBy) == 0 })
}

func hasSessions(statement string) (has bool) {
	for _, s := range selectsOf(statement) {
		for _, e := range s.Exprs() {
			e.Walk(func(e *syntax.Expr) bool {
				has = has || e.Over != nil && strings.EqualFold(e.Text, "session_start")
				return true
			})
		}
	}
	return has
}
