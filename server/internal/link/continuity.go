package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// A source cluster can come back with its old cluster id but with less data: empty, restored from a backup, or on older disks. No user has chosen
// to delete what it then lacks, and this cluster may have the only good state. So a link follows the ACLs and quotas of its source, and a standby
// also the offsets and topic settings, only while the source continues the history of the copies.

var errReplaced = errors.New("the source has none of the copied topics, as if it had lost its data")

// replaced reports whether the link has copies, and the source has the original of none. It needs a survey of all topics of the link.
func (s *step) replaced() bool {
	for t := range s.image.LinkedTopics(s.link) {
		if s.hasOriginal(t) {
			return false
		}
	}
	return s.hasCopies()
}

func (s *step) hasOriginal(ours *metadata.Topic) bool {
	theirs := s.source.topics[ours.Name]
	return theirs != nil && s.same(theirs, ours)
}

// comparisonTimeout is how long a link waits for its copies to compare their logs with a source that answers. A partition that stays
// unavailable must not stop the synchronization of all others.
const comparisonTimeout = 30 * time.Second

// checkContinuity returns an error unless the source continues the history of the copies. It reads the source's high watermarks after ours, so
// the source's are lower only if it has lost records. If the source has since written as many new records, the loss is detected when a copy
// reconnects.
func (r *runner) checkContinuity(ctx context.Context, src *source, s *step) error {
	if s.replaced() {
		return errReplaced
	}
	followed := make(map[kafka.TopicPartition]bool)
	for t := range s.image.LinkedTopics(s.link) {
		if s.takesOffsets(t.Name) {
			for _, tp := range partitionsOf(t) {
				followed[tp] = true
			}
		}
	}
	if len(followed) == 0 {
		return nil
	}
	state := r.m.o.Cluster.Copies(ctx, slices.Collect(maps.Keys(followed)))
	longer, uncompared := compareHistories(followed, state, src.ends(ctx, roundLane, s.source, followed))
	if len(uncompared) == 0 {
		r.uncomparedSince = time.Time{}
	} else if r.uncomparedSince.IsZero() {
		r.uncomparedSince = time.Now()
	}
	switch {
	case len(longer) > 0:
		return fmt.Errorf("the source lacks records of %s, so it may have an older state", kafka.SomeOf(longer))
	case len(uncompared) > 0 && time.Since(r.uncomparedSince) < comparisonTimeout:
		return fmt.Errorf("the copies of %s have yet to compare their logs with the source's", kafka.SomeOf(uncompared))
	}
	return nil
}

// compareHistories returns the topics that have records which the source lacks, and the topics for which this is not known yet.
func compareHistories(followed map[kafka.TopicPartition]bool, state copies,
	ends map[kafka.TopicPartition]int64) (longer, uncompared []string) {
	for tp := range followed {
		end, known := ends[tp]
		switch c := state[tp]; {
		case c == nil:
			uncompared = append(uncompared, tp.Topic)
		case c.HighWatermark == 0:
		case linklead.StopCause(c.Stop) == linklead.Diverged, known && end < c.HighWatermark:
			longer = append(longer, tp.Topic)
		case !known, linklead.StopCause(c.Stop) == linklead.Waiting, linklead.StopCause(c.Stop) == linklead.Running && c.SourceEnd < 0:
			uncompared = append(uncompared, tp.Topic)
		}
	}
	slices.Sort(longer)
	slices.Sort(uncompared)
	return slices.Compact(longer), slices.Compact(uncompared)
}

// recheckContinuity is checkContinuity with a new survey. The source may have been replaced since the round began.
func (r *runner) recheckContinuity(ctx context.Context, src *source, image *metadata.Image) error {
	v, err := src.survey(ctx, roundLane, nil, func(name string) bool { return image.LinkOf(name) == r.name })
	if err != nil {
		return err
	}
	return r.checkContinuity(ctx, src, &step{link: r.name, image: image, source: v})
}

// withhold removes the changes from a plan that a source with another history must not make. A restart is a user's decision, and
// a topic with more partitions is newer than its copy.
// A replaced source gets no new copy: 1. a client creates a topic in the empty cluster, 2. the link copies it, 3. the clusters share a
// topic again, so the link deletes all ACLs.
func (s *step) withhold(plan *topicsPlan, reason error) {
	plan.changes = slices.DeleteFunc(plan.changes, func(change wire.CreateTopicsRequestTopics) bool {
		ours := s.image.Topic(change.Name)
		if ours == nil && errors.Is(reason, errReplaced) {
			plan.notes[change.Name] = fmt.Sprintf("not copied: %v; promote, restart or delete the copies first", reason)
			return true
		}
		return ours != nil && !change.Link.Restart && int(change.NumPartitions) <= len(ours.Partitions)
	})
}

// withheldOffsets reports the groups whose offsets a round does not copy.
func (s *step) withheldOffsets(groups []*sourceGroup, reason error) (results []wire.DescribeConfigsResponseCopiedGroups) {
	for _, g := range groups {
		g.offsets = slices.DeleteFunc(g.offsets, func(o offset) bool { return !s.takesOffsets(o.Topic) })
		if len(g.offsets) > 0 {
			results = append(results, wire.DescribeConfigsResponseCopiedGroups{GroupID: g.id, Topics: g.topics(),
				Pending: int32(len(g.offsets)), Note: fmt.Sprintf("it keeps the offsets that it has here, because %v", reason)})
		}
	}
	return results
}
