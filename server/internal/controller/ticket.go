package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Ticket prevents a forwarded admin request from being applied long after its client has given up. The network can deliver a
// request late, and nodes share no clock. So the broker fetches a ticket right before it forwards the request, and the controller
// measures the age of the ticket with its own clock:
//
//	broker                                   controller
//	  ── TicketRequest: names of topics ───►
//	  ◄── epoch, time, their ids ───────────
//	  ── the request, with the ticket ─────►  older than a session, or of another controller: NOT_CONTROLLER
//	                                          a name belongs to another topic by now: INCONSISTENT_TOPIC_ID
//	                                          it is late, and would undo a newer change: INCONSISTENT_TOPIC_ID
//
// After NOT_CONTROLLER, the broker fetches another ticket if its client is still waiting, but keeps the topic ids of the first
// attempt. A broker that is disconnected cannot know whether its client is still waiting. The client may have retried through
// another broker, and may have changed the same resource again since. checkLate detects that case.
type Ticket struct {
	Epoch    int32
	IssuedMs int64 // when the ticket was issued, in milliseconds since the Controller was created
	Topics   []TopicPin
	// EndOffset is the end offset of the metadata log when the request arrived at the forwarding broker, or 0 if that is unknown.
	// WaitedMs is the time from that arrival until the broker got the ticket.
	EndOffset, WaitedMs int64
}

// LateAfter is the age from which a request counts as late, because its client may have given up and retried. A younger request is
// treated as concurrent with other changes.
const LateAfter = 500 * time.Millisecond

// TopicPin records which topic id a name in a request referred to when the request arrived. A zero ID means that no
// such topic existed.
type TopicPin struct {
	Name string
	ID   kafka.TopicID
}

// Replaced reports whether the pinned name belongs to a different topic in the image.
func (p TopicPin) Replaced(image *metadata.Image) bool {
	t := image.Topic(p.Name)
	return t != nil && t.ID != p.ID
}

// Pins returns a TopicPin, resolved in the image, for each topic that a request would change or delete by name.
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

// issueTicket handles a TicketRequest. The caller holds c.mu.
func (c *Controller) issueTicket(request *wire.TicketRequest, now time.Time) *wire.TicketResponse {
	response := &wire.TicketResponse{ControllerEpoch: c.active.epoch, IssuedMs: now.Sub(c.createdAt).Milliseconds()}
	for _, name := range request.Topics {
		response.TopicIDs = append(response.TopicIDs, topicID(c.active.image, name))
	}
	return response
}

// checkTicket rejects a request whose ticket has expired, or that names a topic which was created after the request arrived. A
// request without a ticket passes: it comes from a node itself, from a client that is connected directly to this controller, or
// from a broker whose release has no tickets. The caller holds c.mu.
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

// checkLate rejects the records of a request that is older than LateAfter if they affect something that was changed after the
// request arrived. They could otherwise bring back a deleted topic or ACL, or an old config or password. The caller holds c.mu.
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
