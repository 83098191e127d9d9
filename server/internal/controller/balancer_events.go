package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The balancer moves replicas and leaders between brokers, in runs that are called rounds (balancer.go). This file has the events
// that trigger a round. It also tracks the reassignments that clients start or cancel, so that the balancer does not work against
// them.

// notifyBalancer tells the balancer of a record that the controller has proposed, and wakes it if the record may give it work. The
// caller holds c.mu.
func (c *Controller) notifyBalancer(s *balancerState, m wire.Message) {
	switch r := m.(type) {
	case *wire.PartitionChangeRecord:
		// A finished reassignment lets the next move start, and an ISR change may unblock a move that waits for a replica.
		if s.lastOutcome != nil && (r.AddingReplicas != nil && len(r.AddingReplicas) == 0 || r.Isr != nil && s.lastOutcome.blocked > 0) {
			c.scheduleRound(s)
		}
		return
	case *wire.TopicRecord:
		if s.reports.requestedAt.IsZero() { // the balancer is idle, and this may be the cluster's first topic
			signal(c.wakeBalancer)
		}
		return
	case *wire.ConfigRecord:
		// Only broker configs affect the balancer. NotesBroker is no real broker: its configs are the controller's internal data.
		if kafka.ResourceType(r.ResourceType) != kafka.ResourceBroker || r.ResourceName == metadata.NotesBroker {
			return
		}
	case *wire.FenceBrokerRecord:
		s.fencedSince[r.ID] = c.clock()
	case *wire.RegisterBrokerRecord:
		s.fencedSince[r.BrokerID] = c.clock()
	case *wire.UnregisterBrokerRecord:
		delete(s.fencedSince, r.BrokerID)
		delete(s.reports.newest, r.BrokerID)
	case *wire.BrokerRegistrationChangeRecord:
		if len(r.Stamps) > 0 { // this record only saves when the log directories were last in use
			return
		}
	case *wire.UnfenceBrokerRecord:
	default:
		return
	}
	s.inputVersion++
	signal(c.wakeBalancer)
}

// cancellationTTL is how long a controller remembers that a client cancelled a reassignment. If the controller becomes active within
// that time, its balancer is told of the cancellation, and does not start the move again.
const cancellationTTL = 24 * time.Hour

// newBalancerState returns the balancer's state for a controller that is becoming active. The caller holds c.mu.
func (c *Controller) newBalancerState(now time.Time) balancerState {
	signal(c.wakeBalancer)
	c.forgetCancelled(now)
	return balancerState{
		activeSince: now, fencedSince: make(map[int32]time.Time), cancelled: slices.Collect(maps.Keys(c.cancelledReassignments)),
		handovers: handoverRequests{pending: make(map[int32]map[kafka.TopicIDPartition]handover)},
	}
}

func (c *Controller) forgetCancelled(now time.Time) {
	maps.DeleteFunc(c.cancelledReassignments, func(_ kafka.TopicIDPartition, at time.Time) bool { return now.Sub(at) >= cancellationTTL })
}

// noteManualReassignments tells the balancer which reassignments a client has started or cancelled with
// AlterPartitionReassignments. The caller holds c.mu.
func (c *Controller) noteManualReassignments(request *wire.AlterPartitionReassignmentsRequest, records []record, now time.Time) {
	changed := make(map[kafka.TopicIDPartition]bool, len(records))
	for _, r := range records {
		change := r.message.(*wire.PartitionChangeRecord)
		changed[kafka.TopicIDPartition{TopicID: change.TopicID, Partition: change.PartitionID}] = true
	}
	s := &c.active.balancer
	c.forgetCancelled(now)
	for _, requested := range request.Topics {
		t := c.active.image.Topic(requested.Name)
		if t == nil {
			continue
		}
		for _, p := range requested.Partitions {
			switch at := (kafka.TopicIDPartition{TopicID: t.ID, Partition: p.PartitionIndex}); {
			case !changed[at] || s.reports.requestedAt.IsZero():
			case p.Replicas == nil:
				s.cancelled, c.cancelledReassignments[at] = append(s.cancelled, at), now
			default:
				s.manual = append(s.manual, at)
			}
		}
	}
	s.inputVersion++
	signal(c.wakeBalancer)
}

// ObserveCancellations lets a standby controller learn from committed metadata which reassignments were cancelled, so that its
// balancer does not start them again after a failover. It is a metadata.Publisher.
func (c *Controller) ObserveCancellations(image *metadata.Image, delta *metadata.Delta) {
	drains := false // a new drain overrides earlier cancellations
	for changed := range delta.ChangedConfigs() {
		drains = drains || changed.Type == kafka.ResourceBroker && balanceStateIn(image.Config(changed.Type, changed.Name)) == balance.Drain
	}
	var found []kafka.TopicIDPartition
	for old, new := range delta.ChangedTopics() {
		if old == nil || new == nil || old.ID != new.ID {
			continue
		}
		for i, before := range old.Partitions {
			after := new.Partition(int32(i))
			if after != before && after != nil && wasCancelled(before, after) {
				found = append(found, kafka.TopicIDPartition{TopicID: old.ID, Partition: int32(i)})
			}
		}
	}
	if len(found) == 0 && !drains {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if drains {
		clear(c.cancelledReassignments)
	}
	if now := c.clock(); c.leader != c.nodeID {
		c.forgetCancelled(now)
		for _, at := range found {
			c.cancelledReassignments[at] = now
		}
	}
}

// wasCancelled reports whether a reassignment has ended without any of the replicas that it was to add.
func wasCancelled(before, after *metadata.Partition) bool {
	return len(before.Adding) > 0 && !assignmentOf(after).isReassigning() && !slices.ContainsFunc(before.Adding, after.HasReplica)
}
