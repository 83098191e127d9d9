package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// In active-active replication (provenance mode), a topic that is missing in the target was either lost with its cluster or deleted on
// purpose. This file tells the two apart by the replication state that the target stores for each partition in an internal topic. If that
// state is gone too, the cluster was lost, and the topic is copied again. If the state is still there, a user has deleted the topic, and
// the mirror neither recreates it nor deletes it elsewhere.

// stateOfEarlyDeletion detects a topic that was deleted in the target before the target had stored any state for it. It returns a
// substitute state with the deleted topic's id, or nil if there was no such deletion. The receiver has the source's states. They prove the
// deletion if the source has copied records from the deleted topic, and the target still has the same state topic as it had then.
func (all partitionStates) stateOfEarlyDeletion(tp connect.TopicPartition, target *clusterMetadata) *partitionState {
	if all[tp] == nil {
		return nil
	}
	seen := provenance.Source{Cluster: target.clusterID, TopicID: all[tp].Seen[target.stateTopicID]}
	if seen.TopicID == "" || seen == target.originOf(tp.Topic) || !all.history(tp.Topic, all[tp].topicID).held[seen] {
		return nil
	}
	state := newPartitionState()
	state.topicID = seen.TopicID
	return state
}

// deletion says what the deletion of a topic in a flow's target means for the source's topic of the same name.
type deletion int

const (
	deletionUnrelated     deletion = iota // the source has no such topic, or a newer one
	deletionNeedsRefill                   // the mirror copies all records to the target again
	deletionIsFinal                       // the user meant to delete these records, so they are not copied again
	deletionFollowsSource                 // the source deleted the topic first, and the target gets all records of the source's new topic
)

// errSourceStateUnreadable says that the source's state topic cannot be read. The mirror then cannot tell a new topic from one that a user
// has deleted in the target, so such topics wait. Topics for which the target has a state are still copied.
var errSourceStateUnreadable = errors.New("the state of the source cannot be read")

// sourceStatesTimeout bounds the read of one source's state topic, because no records of any source are copied during that read.
const sourceStatesTimeout = 10 * time.Second

// sourceStates reads the partition states that the source stores as the target of other flows. It returns none if the read is not
// authorized, because a one-way flow does not need that permission.
func (s *session) sourceStates(ctx context.Context) (partitionStates, error) {
	stored, err := s.source.states(ctx)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSourceStateUnreadable, err)
	}
	return stored, nil
}

// statesOf returns the partition states of a source. Each loader reads them only once.
func (l *loader) statesOf(ctx context.Context, source *sourceFlow) (partitionStates, error) {
	if _, read := l.sourceStates[source]; !read && source.stateReadErr == nil {
		ctx, cancel := context.WithTimeout(ctx, sourceStatesTimeout)
		defer cancel()
		l.sourceStates[source], source.stateReadErr = source.flow.sourceStates(ctx)
	}
	return l.sourceStates[source], source.stateReadErr
}

// awaitReadableState returns errRestartCopying when the source's state topic can be read again. It also does so when the whole source
// becomes unavailable, because an unavailable source delays no topic.
func (in *sourceFlow) awaitReadableState(ctx context.Context) error {
	for retry.Sleep(ctx, time.Second) == nil {
		attempt, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(in.flow.config))
		_, readErr := in.flow.sourceStates(attempt)
		cancel()
		if _, unavailable := in.list(ctx); readErr == nil || unavailable != nil {
			return errRestartCopying
		}
	}
	return nil
}

// classifyDeletion decides from the partition states of both clusters what the deletion of a topic in the target means. deleted identifies
// the deleted topic.
func (f Flow) classifyDeletion(source *clusterMetadata, sourceStates, targetStates partitionStates, topic string,
	deleted provenance.Source) deletion {
	kept := source.originOf(topic)
	inTarget, inSource := targetStates.history(topic, deleted.TopicID), sourceStates.history(topic, kept.TopicID)
	refillTopics, _ := newFilter(keyRefillTopics.Get(f.config), nil) // Plan reports an invalid pattern
	written := inSource.held[deleted]
	neverUsed := len(inTarget.held) == 0 && inSource.read[deleted] && keyInitialSource.Get(f.config) != f.Source
	switch {
	case offsetmap.IDText(source.topics[topic].ID) == "" || !inTarget.read[kept] && !inSource.read[deleted]:
		return deletionUnrelated
	case inSource.outdated[deleted]:
		return deletionFollowsSource
	case refillTopics.has(topic) || topic == copyrules.SchemasTopic: // records need their schemas
		return deletionNeedsRefill
	case written || neverUsed || inTarget.outdated[kept] || f.targetIsPrimary() || copyrules.RoleOf(topic).OfStreams():
		return deletionIsFinal
	}
	return deletionNeedsRefill // the deleted topic had only the mirror's copies
}

// excludeDeleted removes the topics that a user has deleted in the target from metadata, which is the source's. If the source's state topic
// is unreadable, it removes every topic that the target lacks, and returns errSourceStateUnreadable.
func (s *session) excludeDeleted(ctx context.Context, metadata, target *clusterMetadata) error {
	missing := slices.DeleteFunc(metadata.topics.Names(), target.topics.Has)
	if len(missing) == 0 {
		return nil
	}
	described, err1 := s.target.describe(ctx, missing) // a listing also omits the topics that the mirror may not describe
	targetStates, err2 := s.target.states(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	sourceStates, err := s.sourceStates(ctx)
	if err != nil {
		for _, topic := range missing {
			metadata.exclude(topic, errSourceStateUnreadable.Error())
		}
		return err
	}
	for _, topic := range missing {
		tp := connect.TopicPartition{Topic: topic}
		for _, old := range []*partitionState{targetStates[tp], sourceStates.stateOfEarlyDeletion(tp, target)} {
			if old != nil && errors.Is(described[topic].Err, kerr.UnknownTopicOrPartition) &&
				s.classifyDeletion(metadata, sourceStates, targetStates, topic,
					provenance.Source{Cluster: target.clusterID, TopicID: old.topicID}) == deletionIsFinal {
				metadata.exclude(topic, s.deletedInTargetReason())
			}
		}
	}
	return nil
}

func (f Flow) deletedInTargetReason() string {
	return fmt.Sprintf("it was deleted in %s; delete it in %s too, or restore it by adding it to %s",
		f.Target, f.Source, keyRefillTopics.Info().Name)
}

// afterAllRecords is a position later than that of any record. Its offset is low enough that additions do not overflow.
var afterAllRecords = provenance.Position{Epoch: math.MaxInt32, Offset: math.MaxInt64 / 2}

// stateAfterRecreation is called for a partition without a stored state for its current topic id. If the topic has replaced a deleted one,
// it returns the partition's initial state. Otherwise it returns nil. It fails only with errSourceStateUnreadable.
func (l *loader) stateAfterRecreation(ctx context.Context, tp connect.TopicPartition) (next *partitionState, err error) {
	predecessors := []*partitionState{l.stored[tp]}
	for _, source := range l.reachable {
		sourceStates, err := l.statesOf(ctx, source)
		if err != nil {
			return nil, err
		}
		predecessors = append(predecessors, sourceStates.stateOfEarlyDeletion(tp, l.target))
	}
	for _, old := range predecessors {
		if old != nil && (next == nil || len(next.Outdated) == 0) {
			next = l.successorState(tp, old)
		}
	}
	return next, nil
}

// successorState returns the initial state of a partition whose topic has replaced a deleted one. old is the deleted partition's state. An
// empty result means that all records are copied again.
func (l *loader) successorState(tp connect.TopicPartition, old *partitionState) *partitionState {
	state, deleted := newPartitionState(), provenance.Source{Cluster: l.target.clusterID, TopicID: old.topicID}
	outcome := deletionUnrelated
	for _, src := range l.reachable {
		d := src.flow.classifyDeletion(src.clusterMetadata, l.sourceStates[src], l.stored, tp.Topic, deleted)
		outcome = max(outcome, d)
		if d != deletionUnrelated {
			state.Outdated = append(state.Outdated, src.originOf(tp.Topic))
		}
	}
	for _, source := range old.sources() { // a region that is unavailable may still have the topic
		reached := slices.ContainsFunc(l.reachable, func(src *sourceFlow) bool { return src.clusterID == source.Cluster })
		if !reached && len(l.reachable) < len(l.copier.flows) {
			state.Outdated = append(state.Outdated, source)
		}
	}
	if outcome == deletionNeedsRefill || outcome == deletionFollowsSource || len(state.Outdated) == 0 {
		return newPartitionState()
	}
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	l.copier.warn(tp.Topic+" "+old.topicID, "a topic was deleted and created again in the target cluster (region). The mirror does not "+
		"copy the old records into the new topic. Other clusters may still have the old records, because the deletion of a topic is not "+
		"replicated", "topic", tp.Topic)
	maps.Copy(state.Arrived, old.Arrived)
	state.Arrived[deleted] = afterAllRecords
	return state
}
