package broker

import (
	"context"
	"net/netip"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Active sends requests to the active controller, on this node or on another. It implements Controller.
type Active struct {
	NodeID int32
	// Leader returns the leader of the metadata quorum, NoNode when it is not known.
	Leader func() (node, epoch int32)
	// NewestEpoch returns the highest epoch of the quorum that this node has heard of.
	NewestEpoch func() int32
	// Local is the controller of this node; nil where it has none.
	Local func() Controller
	// Controllers has the connections to the others.
	Controllers *peer.Pool
}

// quorumEpoch implements elected.
func (a *Active) quorumEpoch() int32 { return a.NewestEpoch() }

// Decide implements Controller. A request to another node travels in an Envelope, with the identity of its caller (KIP-590).
func (a *Active) Decide(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, int64, error) {
	leader, _ := a.Leader()
	if leader == kafka.NoNode {
		return nil, -1, kafka.NotController.Errorf("this node knows no active controller")
	}
	if leader == a.NodeID {
		return a.Local().Decide(ctx, caller, request, version)
	}
	while, end := peer.While(ctx, func() bool {
		now, _ := a.Leader()
		return now == leader || now == kafka.NoNode
	})
	defer end()
	reply, err := a.send(while, leader, request, Envelope(caller, request, version))
	if kafka.CodeOf(err) == kafka.NetworkException && ctx.Err() == nil {
		// The controller may have failed, and another may take over. The retry then repeats the request, or is refused because it has been
		// applied.
		return nil, -1, kafka.NotController.Errorf("%v", err)
	}
	if err != nil {
		return nil, -1, err
	}
	r := reply.(*wire.EnvelopeResponse)
	if r.ErrorCode != kafka.None {
		return nil, -1, r.ErrorCode.Errorf("node %d, the active controller, answered %s", leader, r.ErrorCode)
	}
	key := wire.APIKey(request.Info().Type)
	_, body, err := wire.ParseResponseHeader(r.ResponseData, key, version)
	if err != nil {
		return nil, -1, err
	}
	response := wire.NewResponse(key)
	return response, r.MetadataOffset, wire.Decode(response, version, body)
}

// send chooses the connection for the envelope of a request. The request of a client ends with its connection.
func (a *Active) send(ctx context.Context, to int32, request wire.Message, e *wire.EnvelopeRequest) (wire.Message, error) {
	switch request.(type) {
	case *wire.BrokerHeartbeatRequest, *wire.BrokerRegistrationRequest:
		return a.Controllers.Call(ctx, to, peer.Heartbeats, e)
	case *wire.AlterPartitionRequest, *wire.AllocateProducerIdsRequest, *wire.AssignReplicasToDirsRequest:
		return a.Controllers.Call(ctx, to, peer.Requests, e)
	case *wire.ReportLoadRequest:
		return a.Controllers.Call(ctx, to, reportLane, e)
	}
	return a.Controllers.CallExclusive(ctx, to, e)
}

// Envelope wraps a request for the active controller.
func Envelope(caller controller.Caller, request wire.Message, version int16) *wire.EnvelopeRequest {
	e := wire.NewEnvelopeRequest()
	header := wire.RequestHeader{Key: wire.APIKey(request.Info().Type), Version: version, ClientID: caller.ClientID}
	e.RequestData = request.AppendTo(wire.AppendRequestHeader(nil, header), version)
	principal := wire.DefaultPrincipal{Type: "User", Name: caller.Principal}
	if kind, name, ok := strings.Cut(caller.Principal, ":"); ok {
		principal.Type, principal.Name = kind, name
	}
	e.RequestPrincipal = principal.AppendTo([]byte{0, 0}, 0) // its version goes first
	if ip, err := netip.ParseAddr(caller.Host); err == nil {
		e.ClientHostAddress = ip.AsSlice()
	}
	e.ListenerName = caller.Listener
	if caller.ViaBroker {
		e.BrokerID = caller.Broker
	}
	if t := caller.Ticket; t != nil {
		e.TicketEpoch, e.TicketIssuedMs = t.Epoch, t.IssuedMs
		e.TicketSinceOffset, e.TicketWaitedMs = t.EndOffset-1, t.WaitedMs
		for _, p := range t.Topics {
			e.TicketTopics = append(e.TicketTopics, wire.EnvelopeRequestTicketTopics{Name: p.Name, TopicID: p.ID})
		}
	}
	return e
}

// OpenEnvelope returns what Envelope wrapped.
func OpenEnvelope(e *wire.EnvelopeRequest) (caller controller.Caller, request wire.Message, header wire.RequestHeader, err error) {
	header, body, err := wire.ParseRequestHeader(e.RequestData)
	if err != nil {
		return caller, nil, header, err
	}
	if len(e.RequestPrincipal) < 2 {
		return caller, nil, header, kafka.PrincipalDeserializationFailure.Errorf("the envelope has no principal")
	}
	principal := wire.DefaultPrincipal{}
	if err := wire.Decode(&principal, 0, e.RequestPrincipal[2:]); err != nil {
		return caller, nil, header, kafka.PrincipalDeserializationFailure.Errorf("%v", err)
	}
	caller = controller.Caller{Principal: principal.Type + ":" + principal.Name, ClientID: header.ClientID, Listener: e.ListenerName, ViaBroker: e.BrokerID >= 0, Broker: e.BrokerID}
	if ip, ok := netip.AddrFromSlice(e.ClientHostAddress); ok {
		caller.Host = ip.String()
	}
	if e.TicketEpoch >= 0 {
		caller.Ticket = &controller.Ticket{Epoch: e.TicketEpoch, IssuedMs: e.TicketIssuedMs}
		caller.Ticket.EndOffset, caller.Ticket.WaitedMs = e.TicketSinceOffset+1, e.TicketWaitedMs
		for _, t := range e.TicketTopics {
			caller.Ticket.Topics = append(caller.Ticket.Topics, controller.TopicPin{Name: t.Name, ID: t.TopicID})
		}
	}
	request = wire.NewRequest(header.Key)
	return caller, request, header, wire.DecodeRequest(request, header.Version, body)
}
