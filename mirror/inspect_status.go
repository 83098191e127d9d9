package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// This file measures the replication lag of a flow for `millrace mirror status`. It compares the positions that the flow has stored in the
// target with the end offsets of the source, so it works without the process that runs the flow.

// Status is the replication lag of a flow.
type Status struct {
	Flow
	Topics  int           // how many topics the flow copies
	Records int64         // how many records the source has and the target does not
	Behind  time.Duration // the age of the oldest of those records
	Err     error         // why the lag could not be measured
	Gaps    []Gap         // offsets that will never be copied; Records does not count them
	Away    bool          // the source is unreachable, and Err has the cause
	Hidden  []string      // topics that the mirror has copied but is no longer authorized to see; the counts leave them out
	// Transactions are the open transactions in the source. Records does not count the records that they hold back.
	Transactions OpenTransactions

	nextRecords  []nextRecord       // the next offset to copy in each partition that lags and is being read
	ends         kadm.ListedOffsets // the end offsets of the source
	gapSkippedAt map[Gap]time.Time  // when the flow skipped each gap; the keys have First set to 0, since it can change
	positionSum  int64              // the sum of all partitions' stored positions, which shows whether the flow advances
	indexed      bool               // the target has the flow's mapping from source to target offsets
}

// Doubt returns the reason why the lag may be understated although the source is reachable: a failed measurement, or topics that the mirror
// is not authorized to see. It returns nil if there is none.
func (s Status) Doubt() error {
	if s.Away {
		return nil
	}
	return cmp.Or(s.Err, unauthorizedError(s.Hidden))
}

func unauthorizedError(topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	return fmt.Errorf("the flow is no longer authorized for %s: restore its ACLs, or add the names to topics.exclude",
		strings.Join(topics, ", "))
}

// Lost returns the number of offsets in the gaps.
func (s Status) Lost() (n int64) {
	for _, gap := range s.Gaps {
		n += gap.Last + 1 - gap.First
	}
	return n
}

// measureTimeout bounds one measurement of a flow.
const measureTimeout = 30 * time.Second

// measureTo counts the records below a cutoff that the target lacks, and finds the transactions that are open below that cutoff. If a
// client quota may have caused a timeout, the error says so.
func (s *session) measureTo(ctx context.Context, out *Status, end *cutoffOffsets) error {
	return s.withQuotaCause(s.measureWith(ctx, out, end, func(nextRecord) bool { return true }))
}

// measure counts the records that the flow could copy now. For each partition that lags, shouldRead decides whether its next record is
// fetched. That fetch gives the age of the lag, and skips leading offsets without a record, such as transaction markers. Without it, every
// remaining offset counts as a record.
func (s *session) measure(ctx context.Context, out *Status, shouldRead func(nextRecord) bool) error {
	return s.withQuotaCause(s.measureWith(ctx, out, nil, shouldRead))
}

// measureWith implements measure and measureTo. It counts up to the last stable offsets, and no further than cutoff unless that is nil.
func (s *session) measureWith(ctx context.Context, out *Status, cutoff *cutoffOffsets, shouldRead func(nextRecord) bool) error {
	metadata, err := s.matchingTopics(ctx, s.source)
	if err != nil {
		out.Away = !isRefusal(err) && !refusedHandshake(err)
		return err
	}
	if err := s.excludeTopics(ctx, metadata); err != nil {
		return err
	}
	stored, err := s.progress(ctx, metadata)
	if err != nil {
		return err
	}
	if out.Hidden, err = s.hiddenTopics(ctx, stored.unlisted); err != nil {
		return err
	}
	if cutoff != nil {
		if _, err := cutoff.list(ctx, metadata, metadata.topics.Names(), stored); err != nil {
			return err
		}
	}
	out.Topics = len(metadata.topics)
	if out.Topics == 0 {
		return nil
	}
	starts, ends, err := listBounds(ctx, metadata.admin, metadata.topics.Names()...)
	if err != nil {
		return err
	}
	if out.Gaps, err = s.gaps(ctx, metadata, stored, starts); err != nil {
		return err
	}
	if cutoff != nil {
		out.Transactions = transactionsBelow(cutoff, ends)
	}
	out.ends = ends
	out.indexed = len(stored.index) > 0
	out.gapSkippedAt = stored.gapSkipTimes()
	behind := map[string][]scan.Range{}
	ends.Each(func(end kadm.ListedOffset) {
		start, _ := starts.Lookup(end.Topic, end.Partition)
		tp := connect.TopicPartition{Topic: end.Topic, Partition: end.Partition}
		at := max(stored.next[tp], start.Offset)
		if cutoff != nil {
			end.Offset = min(end.Offset, cutoff.partitions[tp].requiredEnd)
		}
		if at < end.Offset {
			behind[end.Topic] = append(behind[end.Topic], scan.Range{Partition: end.Partition, From: at, To: end.Offset})
		}
	})
	for _, topic := range s.registryTopics(ctx, metadata) {
		if len(behind[topic]) > 0 && s.mayShareRegistry(topic) {
			if r, err := s.registries(ctx, topic); err == nil && r.conflict() { // waiting does not help; Compare names the conflict
				delete(behind, topic)
			}
		}
	}
	err = metadata.countBehind(ctx, out, behind, shouldRead)
	out.nextRecords = slices.DeleteFunc(out.nextRecords, func(w nextRecord) bool { return stored.queued[w.TopicPartition] })
	slices.SortFunc(out.nextRecords, func(a, b nextRecord) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, next := range stored.next {
		out.positionSum += next
	}
	return err
}

// hiddenTopics takes topics that are missing from the source's listing, and returns those that the mirror is not authorized to describe. A
// listing of all topics omits such topics without an error.
func (s *session) hiddenTopics(ctx context.Context, unlisted []string) (names []string, err error) {
	found, err := s.source.describe(ctx, unlisted)
	for name, topic := range found {
		if errors.Is(topic.Err, kerr.TopicAuthorizationFailed) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// progress reads the progress that a flow has stored in its target. In connector mode, it also removes the heartbeat topics from metadata.
func (s *session) progress(ctx context.Context, metadata *clusterMetadata) (progress, error) {
	if s.provenance {
		return s.provenanceProgress(ctx, metadata)
	}
	return s.connectorProgress(ctx, metadata)
}

// sampleTimeout bounds the time for fetching the first record of each backlog. Each fetch transfers a whole batch, over a network that the
// backlog already fills.
const sampleTimeout = 10 * time.Second

// countBehind adds the offset ranges that a flow has yet to copy to its status. A range that turns out to have no records does not count.
func (m *clusterMetadata) countBehind(ctx context.Context, s *Status, behind map[string][]scan.Range, shouldRead func(nextRecord) bool) error {
	type backlog struct {
		nextRecord
		first, end int64
		age        time.Duration
	}
	var all []*backlog
	for topic, ranges := range behind {
		for _, r := range ranges {
			all = append(all, &backlog{nextRecord: nextRecord{connect.TopicPartition{Topic: topic, Partition: r.Partition}, r.From}, first: r.From,
				end: r.To})
		}
	}
	slices.SortFunc(all, func(a, b *backlog) int { return cmp.Compare(a.end-a.first, b.end-b.first) }) // short ones may have only markers
	chosen := slices.DeleteFunc(slices.Clone(all), func(r *backlog) bool { return !shouldRead(r.nextRecord) })
	sampling, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	errs := make([]error, len(chosen))
	parallel.Do(len(chosen), parallel.Requests, func(i int) {
		if sampling.Err() != nil {
			return
		}
		r := chosen[i]
		first, err := m.sample(sampling, r.Topic, scan.Range{Partition: r.Partition, From: r.first, To: r.end}, scan.Committed)
		if first != nil {
			r.first, r.age = first.Offset, time.Since(first.Timestamp)
		} else if err == nil || sampling.Err() == nil { // an unreadable range is reported by its error, which a promotion can accept
			r.first, errs[i] = r.end, err
		}
	})
	for _, r := range all {
		if r.first < r.end {
			s.Records += r.end - r.first
			s.nextRecords = append(s.nextRecords, r.nextRecord)
			s.Behind = max(s.Behind, r.age)
		}
	}
	return cmp.Or(ctx.Err(), cmp.Or(errs...))
}

// nextRecord is a record of the source that the flow copies next.
type nextRecord struct {
	connect.TopicPartition
	offset int64
}
