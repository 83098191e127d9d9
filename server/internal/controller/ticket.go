package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Ticket keeps a forwarded request from acting long after its client has given up. Networks deliver late, and nodes share no clock. So the
// broker fetches a ticket right before it sends the request, and the controller judges the age of the ticket by its own clock:
//
//	broker                                   controller
//	  ── TicketRequest: names of topics ───►
//	  ◄── epoch, time, their ids ───────────
//	  ── the request, with the ticket ─────►  older than a session, or of another controller: NOT_CONTROLLER
//	                                          a name belongs to another topic by now: INCONSISTENT_TOPIC_ID
//	                                          it is late, and would undo a newer change: INCONSISTENT_TOPIC_ID
//
// After NOT_CONTROLLER the broker fetches another ticket if its client still waits. The ids stay those of the first attempt.
// A broker that is cut off cannot know whether its client still waits. The client may have asked another broker, and changed the
// same thing again since: checkLate covers that.
type Ticket struct {
	Epoch    int32
	IssuedMs int64 // since the controller was made
	Topics   []TopicPin
	// EndOffset is where the metadata ended when the request arrived at its broker, or 0 if that is not known. WaitedMs is the
	// time from then until the broker got the ticket.
	EndOffset, WaitedMs int64
}

// LateAfter is the age from which on a request may have been given up and repeated. A younger one is concurrent with other changes.
const LateAfter = 500 * time.Millisecond

// TopicPin is the topic that a name in a request meant when the request arrived. The zero id says that there was none.
type TopicPin struct {
	Name string
	ID   kafka.TopicID
}

// Replaced reports whether the name belongs to another topic in an image.
func (p TopicPin) Replaced(image *metadata.Image) bool {
	t := image.Topic(p.Name)
	return t != nil && t.ID != p.ID
}

// Pins resolves the names of the existing topics that a request would change, in an image.
func Pins(request wire.Message, image *metadata.Image) []TopicPin {
	var pins []TopicPin
	pin := func(name string) { pins = append(pins, TopicPin{name, topicID(image, name)}) }
	switch r := request.(type) {
	case *wire.DeleteTopicsRequest:
		for _, name := range r.TopicNames {
			pin(name)
		}
		for _, t := range r.Topics {
			if t.Name != nil {
				pin(*t.Name)
			}
		}
	case *wire.CreatePartitionsRequest:
		for _, t := range r.Topics {
			pin(t.Name)
		}
	case *wire.AlterConfigsRequest:
		for _, resource := range r.Resources {
			if kafka.ResourceType(resource.ResourceType) == kafka.ResourceTopic {
				pin(resource.ResourceName)
			}
		}
	case *wire.IncrementalAlterConfigsRequest:
		for _, resource := range r.Resources {
			if kafka.ResourceType(resource.ResourceType) == kafka.ResourceTopic {
				pin(resource.ResourceName)
			}
		}
	case *wire.AlterPartitionReassignmentsRequest:
		for _, t := range r.Topics {
			pin(t.Name)
		}
	case *wire.ElectLeadersRequest:
		for _, t := range r.TopicPartitions {
			pin(t.Topic)
		}
	}
	return pins
}

func topicID(image *metadata.Image, name string) kafka.TopicID {
	if t := image.Topic(name); t != nil {
		return t.ID
	}
	return kafka.TopicID{}
}

// issueTicket answers a TicketRequest. The lock is held.
func (c *Controller) issueTicket(request *wire.TicketRequest, now time.Time) *wire.TicketResponse {
	response := &wire.TicketResponse{ControllerEpoch: c.active.epoch, IssuedMs: now.Sub(c.createdAt).Milliseconds()}
	for _, name := range request.Topics {
		response.TopicIDs = append(response.TopicIDs, topicID(c.active.image, name))
	}
	return response
}

// checkTicket refuses a request that comes too late. One without a ticket passes: it is a node's own, its client is connected to this
// controller, or its broker is of a release without tickets. The lock is held.
func (c *Controller) checkTicket(t *Ticket, now time.Time) error {
	if t == nil {
		return nil
	}
	if age := now.Sub(c.createdAt).Milliseconds() - t.IssuedMs; t.Epoch != c.active.epoch || age > c.sessionTimeout.Milliseconds() {
		return kafka.NotController.Errorf("the ticket of the request has expired")
	}
	for _, p := range t.Topics {
		if p.Replaced(c.active.image) {
			return kafka.InconsistentTopicID.Errorf("the topic %q was created after the request was made", p.Name)
		}
	}
	return nil
}

// checkLate refuses the records of a late request if they change something that was changed after the request arrived. They would
// bring back a deleted topic or ACL, or an old setting or password. The lock is held.
func (c *Controller) checkLate(t *Ticket, records []record, now time.Time) error {
	if t == nil || t.EndOffset <= 0 || t.WaitedMs+now.Sub(c.createdAt).Milliseconds()-t.IssuedMs < LateAfter.Milliseconds() {
		return nil
	}
	messages := make([]wire.Message, len(records))
	for i, r := range records {
		messages[i] = r.message
	}
	if subject := c.committed.ChangedSince(t.EndOffset-1, messages); subject != "" {
		c.log.Info("rejected a delayed admin request, because "+subject+" was changed while the request was waiting. Applying the "+
			"request could undo that newer change. The client gets an error and can retry", "of", subject)
		return kafka.InconsistentTopicID.Errorf("%s was changed after the request was made", subject)
	}
	return nil
}
