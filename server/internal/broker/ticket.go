package broker

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/wire"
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

// newForwarded pins the topics that a request names. A broker that was paused or cut off does not know for how long the request has waited
// in its socket, so it takes the names as they were when the controller last heard it.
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
	f.b.mu.Lock()
	tickets := f.b.lease.tickets
	f.b.mu.Unlock()
	if !tickets {
		return f.attemptWithoutTicket(ctx)
	}
	ticket, err := f.fetchTicket(ctx)
	switch kafka.CodeOf(err) {
	case kafka.None:
	case kafka.UnsupportedVersion, kafka.InvalidRequest: // a controller of an earlier release has taken over since the last heartbeat
		return f.attemptWithoutTicket(ctx)
	default:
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
		f.since = offset // -1 from a controller that keeps no history
		for i, id := range r.TopicIDs {
			f.pins[i].ID = id
		}
	}
	return &controller.Ticket{Epoch: r.ControllerEpoch, IssuedMs: r.IssuedMs, Topics: f.pins,
		EndOffset: f.since + 1, WaitedMs: time.Since(f.arrived).Milliseconds()}, nil
}

// attemptWithoutTicket sends the request to a controller of a release without tickets, as during a rolling upgrade. The broker checks the
// pins itself, and deletes topics by id.
func (f *forwarded) attemptWithoutTicket(ctx context.Context) (wire.Message, int64, error) {
	f.resolveBy = time.Time{}
	for _, p := range f.pins {
		if !p.ID.IsZero() && p.Replaced(f.b.Image()) {
			return nil, -1, errReplaced
		}
	}
	if deletion, ok := f.request.(*wire.DeleteTopicsRequest); ok {
		return f.deleteByID(ctx, deletion)
	}
	return f.b.o.Controller.Decide(ctx, f.caller, f.request, f.version)
}

// deleteByID sends a DeleteTopics request with ids in place of names, and returns the response that the names would have got. Topics that
// are named twice keep their names: the controller refuses them.
func (f *forwarded) deleteByID(ctx context.Context, request *wire.DeleteTopicsRequest) (wire.Message, int64, error) {
	byID := &wire.DeleteTopicsRequest{TimeoutMs: request.TimeoutMs}
	for _, name := range request.TopicNames {
		byID.Topics = append(byID.Topics, wire.DeleteTopicsRequestTopics{Name: &name})
	}
	byID.Topics = append(byID.Topics, request.Topics...)
	ids, named := make(map[string]kafka.TopicID), make(map[kafka.TopicID]int)
	for _, p := range f.pins {
		ids[p.Name] = p.ID
		named[p.ID]++
	}
	for _, t := range request.Topics {
		named[t.TopicID]++
	}
	names := make(map[kafka.TopicID]*string)
	for i, t := range byID.Topics {
		if t.Name == nil || !t.TopicID.IsZero() {
			continue
		}
		if id := ids[*t.Name]; !id.IsZero() && named[id] == 1 {
			byID.Topics[i], names[id] = wire.DeleteTopicsRequestTopics{TopicID: id}, t.Name
		}
	}
	response, offset, err := f.b.o.Controller.Decide(ctx, f.caller, byID, byID.Info().MaxVersion)
	if err != nil {
		return nil, -1, err
	}
	results := response.(*wire.DeleteTopicsResponse).Responses
	for i := range results {
		r := &results[i]
		if r.ErrorCode == kafka.TopicDeletionDisabled && f.version < 3 { // these versions lack the code
			r.ErrorCode = kafka.InvalidRequest
		}
		name := names[r.TopicID]
		if name == nil {
			continue
		}
		if r.Name = name; r.ErrorCode != kafka.None {
			r.TopicID = kafka.TopicID{}
		}
		if r.ErrorCode == kafka.UnknownTopicID {
			r.ErrorCode, r.ErrorMessage = kafka.UnknownTopicOrPartition, kafka.MessageOf(kafka.UnknownTopicOrPartition.Errorf("there is no topic %q", *name))
		}
	}
	return response, offset, nil
}
