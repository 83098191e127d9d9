package replicas

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

const (
	// recreated is the topic that the admin client deletes and creates again.
	recreated = "u"
	// requestTimeout is how long the client waits for a broker before it asks another.
	requestTimeout = 200 * time.Millisecond
)

// admin is a client that changes a topic through brokers, deletes it, and creates it again.
type admin struct {
	// created is the id of the topic from when its creation was acknowledged until the client asks for a change; else zero.
	created kafka.TopicID
	// pending counts the requests of the client. Only the last one is awaited.
	pending int
}

// checkTopic checks that what was acknowledged stays until a client changes it.
func (w *world) checkTopic() {
	if w.admin.created.IsZero() {
		return
	}
	switch t := w.head.image.TopicByID(w.admin.created); {
	case t == nil:
		w.fail("topic %s is gone, and no client has asked for that since its creation", recreated)
	case len(t.Partitions) != 1:
		w.fail("topic %s has %d partitions, and no client has asked for more since its creation", recreated, len(t.Partitions))
	}
}

// recreate creates the topic and, after a while, has it grow and be deleted; then it begins again, until the faults end.
func (w *world) recreate() {
	response, err := w.head.call(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: recreated, NumPartitions: 1, ReplicationFactor: 2}}})
	if err != nil {
		w.fail("topic %s is not created: %v", recreated, err)
		return
	}
	created := response.(*wire.CreateTopicsResponse).Topics[0]
	if created.ErrorCode != kafka.None { // all brokers are fenced
		w.after(requestTimeout, w.recreate)
		return
	}
	w.admin.created = created.TopicID
	w.note("a client creates topic %s", recreated)
	w.after(w.sideBetween(200*time.Millisecond, 2*time.Second), func() {
		if !w.chaos {
			return
		}
		w.checkTopic()
		w.admin.created = kafka.TopicID{}
		name := recreated
		w.request(&wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopics{{Name: name, Count: 2}}}, func() {
			w.request(&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: &name}}}, w.recreate)
		})
	})
}

// request sends a request to one broker after the other until one answers, and then calls done.
func (w *world) request(request wire.Message, done func()) {
	a := &w.admin
	a.pending++
	number := a.pending
	w.after(requestTimeout, func() {
		if a.pending == number {
			w.request(request, done)
		}
	})
	n := w.nodes[w.side.IntN(len(w.nodes))]
	if n.m == nil || n.image == nil {
		return
	}
	w.note("a client sends %s to broker %d", request.Info().Name, n.id)
	n.forward(request, controller.Pins(request, n.image), func(err error) {
		switch {
		case a.pending != number:
			w.report.Late++
			outcome := "accepts"
			if err != nil {
				outcome = "refuses"
			}
			w.note("the controller %s the %s from broker %d, whose client has given up", outcome, request.Info().Name, n.id)
		case err == nil:
			a.pending++
			done()
		}
	})
}

// forward carries a request to the controller. The broker does not notice that its client has given up, and tries for as long as it is cut
// off. The network may keep the request for seconds, also beyond the end of the broker.
func (n *node) forward(request wire.Message, pins []controller.TopicPin, decided func(error)) {
	w := n.w
	if w.disconnected[[2]int32{n.id, 0}] || w.disconnected[[2]int32{0, n.id}] {
		n.later(50*time.Millisecond, func() { n.forward(request, pins, decided) })
		return
	}
	response, err := w.head.call(&wire.TicketRequest{})
	if err != nil {
		decided(err)
		return
	}
	issued := response.(*wire.TicketResponse)
	ticket := &controller.Ticket{Epoch: issued.ControllerEpoch, IssuedMs: issued.IssuedMs, Topics: pins}
	if w.Bug == ForwardsWithoutTicket {
		ticket = nil
	}
	delay := w.sideBetween(100*time.Microsecond, 5*time.Millisecond)
	if w.chaos && w.side.IntN(5) == 0 {
		delay = w.sideBetween(requestTimeout, 4*time.Second)
	}
	w.after(delay, func() {
		_, _, err := w.head.decide(ticket, request)
		decided(err)
		w.checkTopic()
	})
}
