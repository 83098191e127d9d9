package api

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// Envelope, version 0 (KIP-590): a request that a broker forwards for a client, or sends for itself. A private tagged field of the response
// has the metadata offset that the broker must reach before it answers. The broker has authorized its client, so only the broker's own
// permission to forward is checked here.

// Decider is the controller of this node.
type Decider interface {
	Decide(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (response wire.Message, offset int64, err error)
}

func envelope(c *call, request *wire.EnvelopeRequest) wire.Message {
	response := wire.NewEnvelopeResponse()
	if !c.allowed(OpClusterAction, ResCluster, clusterName) {
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		return response
	}
	caller, inner, header, err := c.t.o.OpenEnvelope(request)
	if err == nil {
		if info, _ := wire.Lookup(header.Key); !info.Controller {
			err = kafka.InvalidRequest.Errorf("%s is not answered by the controller", header.Key)
		}
	}
	if err != nil {
		c.t.complain("cannot decode the Envelope request in which a broker forwards a client's request, so it is rejected; check that "+
			"both nodes run compatible versions", logged.EnvelopeUndecodable, "from", c.Conn.Remote, "err", err)
		if response.ErrorCode = kafka.CodeOf(err); response.ErrorCode == kafka.UnknownServerError {
			response.ErrorCode = kafka.InvalidRequest
		}
		return response
	}
	decided, offset, err := c.t.o.Decider.Decide(c, caller, inner, header.Version)
	if err != nil {
		response.ErrorCode = kafka.CodeOf(err)
		return response
	}
	response.ResponseData = decided.AppendTo(wire.AppendResponseHeader(nil, header.Key, header.Version, header.CorrelationID), header.Version)
	response.MetadataOffset = offset
	return response
}
