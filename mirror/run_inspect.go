package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/system/parallel"
)

// This file has the methods of Runner that report on flows: their lag, their health, and the differences between their clusters. The
// methods read all of that from the clusters, so they also work in a process that runs no flow.

// Status compares the positions that the flows have stored with the ends of the source's topics.
func (r *Runner) Status(ctx context.Context) ([]Status, error) {
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	out := make([]Status, len(flows))
	parallel.Do(len(flows), parallel.Requests, func(i int) {
		out[i].Flow = flows[i]
		ctx, cancel := context.WithTimeout(ctx, measureTimeout)
		defer cancel()
		out[i].Err = r.with(flows[i], func(s *session) error {
			err := s.measureTo(ctx, &out[i], &cutoffOffsets{})
			s.source.nameTransactions(ctx, out[i].Transactions)
			return err
		})
	})
	return out, nil
}

// Groups returns how many records each group would read twice after a failover. It covers provenance mode, where clients write to one topic
// in several regions, so that the records are in a different order in each.
func (r *Runner) Groups(ctx context.Context) (out []GroupStatus, err error) {
	return r.GroupsAfter(ctx, nil)
}

// GroupsAfter is [Runner.Groups] for a caller that has just called [Runner.Status] and passes its result. It skips the flows that had an
// error there, so that it does not wait for an unreachable region again.
func (r *Runner) GroupsAfter(ctx context.Context, measured []Status) (out []GroupStatus, err error) {
	copiers, err := r.provenanceCopiers()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, target := range slices.Sorted(maps.Keys(copiers)) {
		m := copiers[target]
		m.flows = slices.DeleteFunc(m.flows, func(f Flow) bool {
			return slices.ContainsFunc(measured, func(s Status) bool { return s.Err != nil && s.Source == f.Source && s.Target == target })
		})
		again, err := m.rereadCounts(ctx)
		if err != nil {
			errs = append(errs, fmt.Errorf("groups in %s: %w", target, err))
		}
		for _, group := range slices.Sorted(maps.Keys(again)) {
			out = append(out, GroupStatus{group, target, again[group]})
		}
	}
	return out, errors.Join(errs...)
}

// Compare returns how the target of a flow differs from its source, apart from the records that [Runner.Status] counts. It compares
// topics, retained records, ACLs, schemas, the configurations of topics and groups, and the offsets of groups. It changes nothing.
// topics are names in the source; without any, it compares all that are copied.
func (r *Runner) Compare(ctx context.Context, f Flow, topics ...string) ([]Mismatch, error) {
	all, err := r.compare(ctx, f, scope{topics: topics})
	return all.found, err
}

func (r *Runner) compare(ctx context.Context, f Flow, covered scope) (all findings, err error) {
	err = r.with(f, func(s *session) error {
		all, err = s.compareAll(ctx, covered)
		return err
	})
	return all, err
}

// Probe checks that a flow is copying, given a recent result of [Runner.Status] without an error. It returns [ErrNotRunning] if no
// process runs the flow, and [ErrStalled] if a connector has an invalid setting, if a task has failed, or if the offsets of groups are stale.
// Otherwise it waits until each partition that was behind has
// advanced. It returns [ErrStalled] after 15 seconds, plus offset.flush.interval.ms for a flow that stores its progress only that often,
// unless the flow is busy with the backlog of other partitions. Any other error means that the state of the flow is unknown.
// That includes [ErrThrottled], because a quota can pause a healthy flow for longer.
func (r *Runner) Probe(ctx context.Context, measured Status) error {
	return r.with(measured.Flow, func(s *session) error {
		for _, check := range []func(context.Context) error{s.checkMembers, s.checkSettings, s.checkTasks, s.checkOffsets} {
			if err := check(ctx); err != nil {
				return s.withQuotaCause(err)
			}
		}
		return s.awaitProgress(ctx, measured)
	})
}

// Verify compares the records in the source and the target of each flow, as far as the flow has copied them. It compares checksums over
// ranges of offsets, or the last value of each key in a compacted topic. chosen has topic names in the source; without any, all copied
// topics are verified. [Runner.Compare] checks everything else.
func (r *Runner) Verify(ctx context.Context, chosen ...string) ([]Verified, error) {
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	out := make([]Verified, len(flows))
	unknown, allEmpty := slices.Clone(chosen), true
	for i, f := range flows {
		out[i].Flow = f
		v := verification{layout: r.Layout, open: r.open, Verified: &out[i], hasher: hasher{seed: maphash.MakeSeed()},
			pipelinesLock: make(channelLock, 1)}
		v.hasFlowIntoSource = f.provenance && slices.ContainsFunc(flows, func(back Flow) bool { return back.provenance && back.Target == f.Source })
		out[i].Err = r.with(f, func(s *session) error { return s.withQuotaCause(v.run(ctx, s, chosen)) })
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return out[i].Err != nil || v.source.topics.Has(name) })
		allEmpty = allEmpty && v.empty
	}
	if allEmpty {
		for i := range out {
			out[i].Err = cmp.Or(out[i].Err, errors.New("none of the topics is copied"))
		}
	} else if len(unknown) > 0 {
		out[0].Err = fmt.Errorf("not compared, since no flow finds and copies them: %s", strings.Join(unknown, ", "))
	}
	return out, nil
}
