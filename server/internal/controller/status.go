package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/balance"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Status is what the active controller knows about the cluster beside the image.
type Status struct {
	Since    time.Time // when it became active; zero if it is not
	Balancer struct {
		Off     bool
		Blocked int    // moves
		First   string // one of them, and why it waits
		Passing bool   // all of them wait for something that ends by itself
		Note    string // what holds back the whole balancer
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
	b.Note = cmp.Or(balancer.note, balancer.unreached)
	if last := balancer.last; last != nil && last.blocked > 0 {
		first := cmp.Or(last.stuck, &last.waiting[0])
		b.Blocked = last.blocked
		b.Passing = last.stuck == nil
		b.First = first.Why
		if first.PartitionIndex >= 0 {
			b.First = fmt.Sprintf("%s-%d waits: %s", first.Topic, first.PartitionIndex, first.Why)
		}
	}
	return s
}

// needsOperator reports whether a move stays blocked until an operator acts. A replica or a leader that is missing is a fault of its own.
func needsOperator(w balance.Wait) bool {
	switch w.Why.Reason {
	case balance.Behind, balance.NoLeader, balance.Moving, balance.Cancelled, balance.Reassigned, balance.BrokerAway, balance.Budget, balance.Coarse:
		return false
	}
	return true
}

// MinInSync returns min.insync.replicas of a topic.
func (c *Controller) MinInSync(image *metadata.Image, topic string) int {
	return (&view{settings: &c.settings, image: image}).rules(topic).minISR
}

// reportUncleanElections counts and reports elections that are committed.
func (c *Controller) reportUncleanElections(image *metadata.Image, elections []*wire.PartitionChangeRecord) {
	c.unclean.Add(int64(len(elections)))
	for _, e := range elections {
		if t := image.TopicByID(e.TopicID); t != nil && c.onUncleanElection != nil {
			c.onUncleanElection(kafka.TopicPartition{Topic: t.Name, Partition: e.PartitionID}, e.Leader)
		}
	}
}

// notesRequest is a request whose decider is the caller's.
type notesRequest struct {
	wire.Message
	decide func(notes map[string]string) (map[string]*string, error)
}

// UpdateNotes answers a request by changing the settings of metadata.NotesBroker. The function gets them under the controller's lock, and
// returns the changes; nil deletes a setting. Note returns as Decide does.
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
