package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Status is the in-memory state of the active controller that health checks need, and that the metadata image does not show.
type Status struct {
	Since    time.Time // when this node became the active controller; zero if it is not active
	Balancer struct {
		Off     bool
		Blocked int    // the number of blocked moves
		First   string // describes one blocked move and its reason
		Passing bool   // no blocked move needs an operator
		Note    string // what delays the balancer as a whole, such as missing load reports
	}
}

// Status returns the state of this controller. It costs O(1).
func (c *Controller) Status() (s Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active == nil {
		return s
	}
	balancer, b := &c.active.balancer, &s.Balancer
	s.Since = balancer.activeSince
	b.Off = (&view{settings: &c.settings, image: c.committed}).balanceMode() == balance.Off
	b.Note = cmp.Or(balancer.missingReportsNote, balancer.unreachableNote)
	if last := balancer.lastOutcome; last != nil && last.blocked > 0 {
		first := cmp.Or(last.firstNeedingOperator, &last.waiting[0])
		b.Blocked = last.blocked
		b.Passing = last.firstNeedingOperator == nil
		b.First = first.Why
		if first.PartitionIndex >= 0 {
			b.First = fmt.Sprintf("%s-%d waits: %s", first.Topic, first.PartitionIndex, first.Why)
		}
	}
	return s
}

// needsOperator reports whether a blocked replica move of the balancer stays blocked until an operator acts. That is not so for the
// reasons listed below. A missing replica or leader does not count, because that is a separate problem.
func needsOperator(w balance.Wait) bool {
	switch w.Why.Reason {
	case balance.Behind, balance.NoLeader, balance.Moving, balance.Cancelled, balance.Reassigned, balance.BrokerAway, balance.Budget, balance.Coarse:
		return false
	}
	return true
}

// MinInSync returns min.insync.replicas of a topic.
func (c *Controller) MinInSync(image *metadata.Image, topic string) int {
	return (&view{settings: &c.settings, image: image}).electionRules(topic).minISR
}

// reportUncleanElections counts committed unclean elections, and passes each to Options.OnUncleanElection.
func (c *Controller) reportUncleanElections(image *metadata.Image, elections []*wire.PartitionChangeRecord) {
	c.uncleanElections.Add(int64(len(elections)))
	for _, e := range elections {
		if t := image.TopicByID(e.TopicID); t != nil && c.onUncleanElection != nil {
			c.onUncleanElection(kafka.TopicPartition{Topic: t.Name, Partition: e.PartitionID}, e.Leader)
		}
	}
}

// notesRequest wraps a request together with the function that decides it; see Controller.UpdateNotes.
type notesRequest struct {
	wire.Message
	decide func(notes map[string]string) (map[string]*string, error)
}

// UpdateNotes handles a request by changing the controller's notes: key-value pairs that are stored as the configs of the
// nonexistent broker metadata.NotesBroker. decide gets the current notes under the controller's lock and returns the changes, in
// which a nil value deletes a note. The offset and the error are as for Decide.
func (c *Controller) UpdateNotes(ctx context.Context, caller Caller, request wire.Message,
	decide func(notes map[string]string) (map[string]*string, error)) (offset int64, err error) {
	_, offset, err = c.decideOnce(ctx, caller, notesRequest{request, decide}, 0)
	return offset, err
}

func (v *view) updateNotes(r notesRequest) (decided decision, err error) {
	changes, err := r.decide(v.image.Config(kafka.ResourceBroker, metadata.NotesBroker))
	for key, value := range sorted(changes) {
		decided.records = append(decided.records, configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, value))
	}
	return decided, err
}
