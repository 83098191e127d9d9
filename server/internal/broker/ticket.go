package broker

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// resolveWithin is for how long after the arrival of a request the controller's topic ids are preferred to this broker's. A topic that was
// just created through another broker is not in this one's image yet. Later, the client may have given up and created the topic again.
const resolveWithin = 500 * time.Millisecond

// forwarded is a client's request on its way to the controller, over all attempts (controller.Ticket).
type forwarded struct {
	b       *Broker
	caller  controller.Caller
	request wire.Message
	version int16

	pins []controller.TopicPin
	// resolveBy is until when a ticket may replace the ids of the pins; zero once the request has been sent.
	resolveBy time.Time
	// since is the offset of the metadata when the request arrived, and arrived the latest time at which that was.
	since   int64
	arrived time.Time
}

// newForwarded records the ids of the topics that a request names (controller.TopicPin). A broker that was paused or disconnected does not
// know how long the request has waited in its socket, so it resolves the names as of its last contact with the controller.
func (b *Broker) newForwarded(caller controller.Caller, request wire.Message, version int16) *forwarded {
	f, now := &forwarded{b: b, caller: caller, request: request, version: version}, time.Now()
	f.arrived = now.Add(-controller.LateAfter)
	b.mu.Lock()
	image := b.lease.confirmed
	if b.lease.Granted(now) || image == nil {
		f.arrived, f.resolveBy = now, now.Add(resolveWithin)
	}
	b.mu.Unlock()
	if image == nil {
		image = metadata.Empty()
	}
	f.pins, f.since = controller.Pins(request, image), image.Offset()
	return f
}

// attempt sends the request once.
func (f *forwarded) attempt(ctx context.Context) (wire.Message, int64, error) {
	ticket, err := f.fetchTicket(ctx)
	if err != nil {
		return nil, -1, err
	}
	caller := f.caller
	caller.Ticket, f.resolveBy = ticket, time.Time{}
	response, offset, err := f.b.o.Controller.Decide(ctx, caller, f.request, f.version)
	if kafka.CodeOf(err) == kafka.InconsistentTopicID {
		err = errReplaced
	}
	return response, offset, err
}

// errReplaced carries REQUEST_TIMED_OUT because an earlier attempt may have been carried out.
var errReplaced = kafka.RequestTimedOut.Errorf("the request was delayed, and its resource has been changed or created since it was sent")

func (f *forwarded) fetchTicket(ctx context.Context) (*controller.Ticket, error) {
	request := &wire.TicketRequest{}
	for _, p := range f.pins {
		request.Topics = append(request.Topics, p.Name)
	}
	response, offset, err := f.b.o.Controller.Decide(ctx, f.b.self(), request, request.Info().MaxVersion)
	if err != nil {
		return nil, err
	}
	r := response.(*wire.TicketResponse)
	if time.Now().Before(f.resolveBy) && len(r.TopicIDs) == len(f.pins) {
		f.since = offset
		for i, id := range r.TopicIDs {
			f.pins[i].ID = id
		}
	}
	return &controller.Ticket{Epoch: r.ControllerEpoch, IssuedMs: r.IssuedMs, Topics: f.pins,
		EndOffset: f.since + 1, WaitedMs: time.Since(f.arrived).Milliseconds()}, nil
}
