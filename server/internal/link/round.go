package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const (
	// roundTimeout bounds a round, which is one refresh of the topics, group offsets, ACLs and quotas from the source.
	roundTimeout = time.Minute
	// soon is the delay of the next round after a round that has changed topics, because the groups of those topics wait for it.
	soon = 500 * time.Millisecond
	// settledFor is for how long an offset that has not changed at the source is not sent again.
	settledFor = time.Minute
	// recordsAtOnce keeps a request well below the controller's limit of 10,000 records.
	recordsAtOnce = 5000
)

// The operations of IncrementalAlterConfigs.
const opSet, opDelete = 0, 1

// Report is what a round has found.
type Report struct {
	// Ended is when the last successful round ended; zero if none has.
	Ended time.Time
	// Problem says why the last round failed.
	Problem string
	Topics  []wire.DescribeConfigsResponseLinkedTopics
	Groups  []wire.DescribeConfigsResponseCopiedGroups
	// Unready says what else would make a failover wrong, and Unverified what the link cannot verify.
	Unready, Unverified []string
	// Remarks name differences that may be intended.
	Remarks []string

	// groupsUnlisted says that Groups may lack some, because the source has not listed all. Without it: 1. the source is lost during a
	// round, after it has listed its topics, 2. that round reports no groups, 3. all later rounds fail earlier, and keep that report,
	// 4. `link status` and a forced promotion say that no offsets were copied.
	groupsUnlisted bool
}

// runner runs the rounds of a link that this broker coordinates.
type runner struct {
	m      *Manager
	name   string
	log    *slog.Logger
	stop   context.CancelFunc
	wake   chan struct{} // has a token when the settings have changed
	report atomic.Pointer[Report]

	// turn has a token during a round. Rounds must not overlap: the slower one would commit older offsets.
	turn chan struct{}
	// settled has, by group, the offsets that the group coordinators have accepted since settledAt. The holder of the turn uses them.
	settled   map[string]map[kafka.TopicPartition]offset
	settledAt time.Time
	// descent tells the source's applications from this cluster's own. The holder of the turn uses it.
	descent descent
	// unverified caches what the link cannot verify, for as long as the settled offsets, because the source logs each request that it denies. It
	// is nil when a new check is due.
	unverified []string
	// uncomparedSince is since when copies have been waiting although the source answers: see comparisonTimeout.
	uncomparedSince time.Time
}

func (r *runner) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		report, changed := r.round(ctx, nil, false)
		if ctx.Err() != nil {
			return
		}
		r.publish(report)
		pause := refreshOf(r.m.o.Image().Link(r.name))
		if changed {
			pause = min(pause, soon)
		}
		timer.Reset(pause)
	}
}

// publish makes a report the current one, and logs what is new in it.
func (r *runner) publish(report *Report) {
	before := r.report.Load()
	switch {
	case report.Problem != "":
		report.Ended = before.Ended
		if report.Topics == nil {
			report.Topics, report.Groups = before.Topics, before.Groups
			report.Unready, report.Unverified, report.Remarks = before.Unready, before.Unverified, before.Remarks
		} else if report.groupsUnlisted {
			report.Groups = withEarlierGroups(report.Groups, before.Groups)
		} else if before.Problem == "" && len(before.Groups) > 0 {
			// The source may have been lost later in the round. Its copies then wait, and offsets that were copied long ago look pending.
			// If the source is still there, the next round reports the groups.
			report.Groups = before.Groups
		}
		if before.Problem == "" {
			// Verdict: stops: The copy is withheld or paused, and the status says so.
			r.log.Warn("a cluster link cannot synchronize with its source cluster; see `millrace link status`", "err", report.Problem)
		}
	case before.Problem != "":
		r.log.Info("a cluster link synchronizes with its source cluster again")
	}
	noted := make(map[string]string)
	for _, t := range before.Topics {
		noted[t.Name] = t.Note
	}
	for _, t := range report.Topics {
		if t.Note != "" && t.Note != noted[t.Name] {
			// Verdict: stops: The copy is withheld or paused, and the status says so.
			r.log.Warn("a cluster link cannot synchronize a topic; see `millrace link status`", "topic", t.Name, "reason", t.Note)
		}
	}
	r.report.Store(report)
}

// withEarlierGroups completes the groups of a round with what an earlier one knew of those whose offsets the source has not given now.
func withEarlierGroups(now, earlier []wire.DescribeConfigsResponseCopiedGroups) []wire.DescribeConfigsResponseCopiedGroups {
	byID := make(map[string]wire.DescribeConfigsResponseCopiedGroups, len(earlier))
	for _, g := range earlier {
		byID[g.GroupID] = g
	}
	for _, g := range now {
		if _, known := byID[g.GroupID]; !known || len(g.Topics) > 0 {
			byID[g.GroupID] = g
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b wire.DescribeConfigsResponseCopiedGroups) int {
		return strings.Compare(a.GroupID, b.GroupID)
	})
}

// round looks at the source once, and acts on it. only limits it to some topics; refresh sends the settled offsets, too.
func (r *runner) round(ctx context.Context, only []string, refresh bool) (report *Report, changed bool) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return &Report{Problem: "the round before has not ended in time"}, false
	}
	if refresh || time.Since(r.settledAt) > settledFor {
		r.settled, r.settledAt = make(map[string]map[kafka.TopicPartition]offset), time.Now()
		r.unverified = nil
	}
	report = &Report{}
	changed, err := r.follow(ctx, only, refresh, report)
	if err != nil {
		report.Problem = err.Error()
	} else {
		report.Ended = time.Now()
	}
	return report, changed
}

func (r *runner) follow(ctx context.Context, only []string, refresh bool, report *Report) (changed bool, err error) {
	image := r.m.o.Image()
	settings := image.Link(r.name)
	if config.IsTrue(settings[kafka.LinkPaused]) && !refresh {
		report.Topics, report.Groups = r.report.Load().Topics, r.report.Load().Groups
		return false, nil
	}
	src, err := r.m.source(r.name)
	if err != nil {
		return false, err
	}
	wanted := linkproto.PatternsOf(settings, kafka.LinkTopics)
	standby := linkproto.IsStandby(settings)
	whole := only == nil || standby // the role of a standby depends on all its topics
	v, err := src.survey(ctx, roundLane, nil, func(name string) bool {
		return (image.LinkOf(name) == r.name || wanted.Match(name)) && (whole || slices.Contains(only, name))
	})
	if err != nil {
		r.uncomparedSince = time.Time{}
		return false, err
	}
	s := &step{link: r.name, image: image, source: v, keys: r.m.o.TopicKeys, defaults: r.m.o.Defaults(image)}
	plan := s.topics()
	var discontinuity error
	if standby {
		r.checkInventory(ctx, src, s, plan.notes, report)
		discontinuity = r.checkContinuity(ctx, src, s)
	} else if whole && settings[linkproto.SyncKey] != "" && s.replaced() {
		discontinuity = errReplaced
	}
	if discontinuity != nil {
		s.withhold(&plan, discontinuity)
	}
	// A pause that began during the survey acts, too: the survey may hold what the source changed after it.
	if config.IsTrue(settings[kafka.LinkPaused]) || config.IsTrue(r.m.o.Image().Link(r.name)[kafka.LinkPaused]) {
		plan.changes = nil
	}
	changed, err = r.changeTopics(ctx, plan)
	report.Topics = []wire.DescribeConfigsResponseLinkedTopics{}
	for _, name := range slices.Sorted(maps.Keys(plan.notes)) {
		if only == nil || slices.Contains(only, name) {
			report.Topics = append(report.Topics, wire.DescribeConfigsResponseLinkedTopics{Name: name, Note: plan.notes[name]})
		}
	}
	s.image = r.m.o.Image()
	err = errors.Join(err, r.storeSettings(ctx, s.sourceIDs()), r.storeSettings(ctx, s.roleSettings()), r.storeSettings(ctx, s.expiredMarks()))
	var groups []*sourceGroup
	var unlisted error
	if wanted := linkproto.PatternsOf(settings, kafka.LinkGroups); len(wanted) > 0 {
		if groups, unlisted = src.groups(ctx, roundLane, v, wanted.Match); unlisted != nil {
			unlisted = fmt.Errorf("%s: %w", linkproto.GroupsUnknown, unlisted)
			report.groupsUnlisted = true
		}
	}
	if discontinuity != nil {
		report.Groups = s.withheldOffsets(groups, discontinuity)
	} else {
		r.descent.observe(s, groups, unlisted == nil, time.Now())
		report.Groups = r.copyGroups(ctx, src, s, groups)
	}
	if whole && (r.unverified == nil || changed || !s.hasCopies()) {
		r.unverified = append([]string{}, src.unverified(ctx, s)...)
	}
	report.Unverified = append(report.Unverified, r.unverified...)
	return changed, errors.Join(err, unlisted, r.clearTruncateLimits(ctx, s), r.copyRules(ctx, src, s, image, report))
}

// changeTopics sends the changes of a plan to the controller, and adds its refusals to the notes.
func (r *runner) changeTopics(ctx context.Context, plan topicsPlan) (changed bool, err error) {
	for rest := plan.changes; len(rest) > 0; {
		request := wire.NewCreateTopicsRequest()
		for records := 0; len(rest) > 0; rest = rest[1:] {
			if records += int(rest[0].NumPartitions) + len(rest[0].Configs) + 2; records > recordsAtOnce && len(request.Topics) > 0 {
				break
			}
			request.Topics = append(request.Topics, rest[0])
		}
		response, err := r.m.o.Cluster.Decide(ctx, request)
		if err != nil {
			return changed, fmt.Errorf("the controller did not take the topics of the source: %w", err)
		}
		for _, t := range response.(*wire.CreateTopicsResponse).Topics {
			if t.ErrorCode != kafka.None {
				plan.notes[t.Name] = "the controller refuses it: " + messageOf(t.ErrorCode, t.ErrorMessage)
				continue
			}
			changed = true
			clear(r.settled) // a copy that was replaced has lost its offsets
			r.log.Info("a cluster link has created or updated a linked topic", "topic", t.Name)
		}
	}
	return changed, nil
}

func messageOf(code kafka.ErrorCode, message *string) string {
	if deref(message) != "" {
		return *message
	}
	return code.String()
}

// clearTruncateLimits removes link.cut from the topics that do not need it any more.
func (r *runner) clearTruncateLimits(ctx context.Context, s *step) error {
	request := wire.NewIncrementalAlterConfigsRequest()
	for t := range s.image.LinkedTopics(r.name) {
		_, hasLimit := s.image.Config(kafka.ResourceTopic, t.Name)[kafka.TopicLinkCut]
		if hasLimit && truncationIsDone(t, r.m.o.Cluster.Copies(ctx, partitionsOf(t))) {
			request.Resources = append(request.Resources, wire.IncrementalAlterConfigsRequestResources{
				ResourceType: int8(kafka.ResourceTopic), ResourceName: t.Name,
				Configs: []wire.IncrementalAlterConfigsRequestConfigs{{Name: kafka.TopicLinkCut, ConfigOperation: opDelete}}})
		}
	}
	if len(request.Resources) == 0 {
		return nil
	}
	_, err := r.m.o.Cluster.Decide(ctx, request) // a topic that it refuses comes again in the next round
	return err
}

// copyGroups copies the offsets and settings of groups, and returns a result for each that reads a copy, by name.
func (r *runner) copyGroups(ctx context.Context, src *source, s *step, groups []*sourceGroup) []wire.DescribeConfigsResponseCopiedGroups {
	var shares, others []*sourceGroup
	for _, g := range groups {
		if g.share {
			shares = append(shares, g)
		} else {
			others = append(others, g)
		}
	}
	results, running := r.copyStartOffsets(ctx, s, shares)
	results = append(results, r.copyOffsets(ctx, src, s, others)...)
	r.copyGroupConfigs(ctx, src, s, groups, running, results)
	slices.SortFunc(results, func(a, b wire.DescribeConfigsResponseCopiedGroups) int { return strings.Compare(a.GroupID, b.GroupID) })
	return results
}

// copyOffsets commits what has changed of the groups' offsets. It reads our watermarks after the offsets, so that they are not older.
func (r *runner) copyOffsets(ctx context.Context, src *source, s *step,
	groups []*sourceGroup) []wire.DescribeConfigsResponseCopiedGroups {
	takes := make(map[string]bool)
	for name := range s.source.topics {
		takes[name] = s.takesOffsets(name)
	}
	var results []wire.DescribeConfigsResponseCopiedGroups
	var due [][]offset
	var lineages []lineage
	var withoutOffsets []string
	partitions := make(map[kafka.TopicPartition]bool)
	for _, g := range groups {
		g.offsets = slices.DeleteFunc(g.offsets, func(o offset) bool { return !takes[o.Topic] })
		result := wire.DescribeConfigsResponseCopiedGroups{GroupID: g.id, Topics: g.topics()}
		if g.code != kafka.None {
			result.Pending, result.Note = 1, fmt.Sprintf("the source does not give its offsets: %s", g.code)
		} else if len(g.offsets) == 0 {
			withoutOffsets = append(withoutOffsets, g.id)
			continue
		}
		// In a standby, a client may have replaced a settled offset, and a forced promotion cannot ask the source again.
		if r.settled[g.id] == nil || linkproto.IsStandby(s.image.Link(s.link)) {
			r.settled[g.id] = make(map[kafka.TopicPartition]offset)
		}
		changed := slices.DeleteFunc(slices.Clone(g.offsets), func(o offset) bool { return r.settled[g.id][o.TopicPartition] == o })
		for _, o := range changed {
			partitions[o.TopicPartition] = true
		}
		results, due = append(results, result), append(due, changed)
		lineages = append(lineages, r.descent.of(s, g))
	}
	r.clearGroups(ctx, s, withoutOffsets)
	if len(partitions) == 0 {
		return results
	}
	state := r.m.o.Cluster.Copies(ctx, slices.Collect(maps.Keys(partitions)))
	beyond := make(map[kafka.TopicPartition]bool)
	for _, o := range slices.Concat(due...) {
		if copied := state[o.TopicPartition]; seemsComplete(copied) && o.at > copied.HighWatermark {
			beyond[o.TopicPartition] = true
		}
	}
	ends := src.ends(ctx, roundLane, s.source, beyond)
	each(len(results), func(i int) {
		if len(due[i]) > 0 {
			r.moveGroup(ctx, lineages[i], due[i], state, ends, &results[i])
		}
	})
	return results
}

// moveGroup commits those of a consumer group's due offsets that its descent allows.
func (r *runner) moveGroup(ctx context.Context, l lineage, due []offset, state copies, ends map[kafka.TopicPartition]int64,
	result *wire.DescribeConfigsResponseCopiedGroups) {
	allowed, separate, held, err := r.keepSeparate(ctx, l, due)
	if err != nil {
		result.Pending, result.Note = int32(len(due)), fmt.Sprintf("its offsets cannot be read here: %v", err)
		return
	}
	l.moved(separate, r.send(ctx, l.s, l.s.commit(result.GroupID, allowed, state, ends), result), nil)
	if len(separate) > 0 {
		clear(r.settled[result.GroupID]) // so that the next round notices the group's deletion
	}
	if held > 0 {
		result.Pending, result.Note = held, linkproto.LeftAlone+": "+notMoved
	} else if len(separate) > 0 && (result.Note == "" || strings.HasPrefix(result.Note, linkproto.LeftAlone)) {
		result.Note = strings.TrimPrefix(result.Note+"; "+notMoved, "; ")
	}
}

// send commits the offsets of one group. An offset that a client has committed here is not pending. One that the group lacks
// because it has members here is pending: they may read other topics, and would later begin this one at an old offset. It reports whether the
// group has members here.
func (r *runner) send(ctx context.Context, s *step, c commit, result *wire.DescribeConfigsResponseCopiedGroups) (members bool) {
	result.Pending, result.Note = c.pending, c.note
	if len(c.request.Topics) == 0 {
		return false
	}
	response, err := r.m.o.Cluster.Commit(ctx, c.request)
	if err != nil {
		result.Pending, result.Note = c.pending+int32(len(c.exact)), fmt.Sprintf("its offsets cannot be committed here: %v", err)
		return false
	}
	r.deleteLeftovers(ctx, s, result.GroupID, result.Topics, response)
	settled, lacked := r.settled[result.GroupID], int32(0)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			o, exact := c.exact[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.PartitionIndex}]
			switch {
			case p.ErrorCode == kafka.UnknownMemberID:
				lacked++
				fallthrough
			case p.ErrorCode == kafka.NonEmptyGroup:
				members = true
			case p.ErrorCode == kafka.InconsistentGroupProtocol:
				result.Pending, result.Note = 0, linkproto.LeftAlone+": it is a share group here"
				return false
			case p.ErrorCode == kafka.PolicyViolation:
				if result.Note = "an offset that a client has committed here is left alone"; !exact {
					result.Pending--
				}
			case !exact:
			case p.ErrorCode == kafka.None:
				settled[o.TopicPartition] = o
			default:
				result.Pending++
				result.Note = fmt.Sprintf("its offset in %s cannot be committed here: %s", o.TopicPartition, p.ErrorCode)
			}
		}
	}
	if members && (lacked > 0 || c.pending == 0) { // otherwise it is not known yet whether the group lacks an offset
		result.Pending, result.Note = lacked, linkproto.LeftAlone+": it has members here"
	}
	return members
}

// Overdue reports whether a round of a link should have ended well since a report.
func (r *Report) Overdue(settings map[string]string, now time.Time) bool {
	return r.Problem != "" || now.Sub(r.Ended) > refreshOf(settings)+roundTimeout
}
