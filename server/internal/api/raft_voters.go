package api

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// AddRaftVoter, versions 0 to 1, RemoveRaftVoter and UpdateRaftVoter, version 0 (KIP-853): change the voters of the metadata log. The leader
// of the quorum answers when the change is committed. A broker forwards its client's request to the leader; another controller answers that it
// does not lead.

func addRaftVoter(c *call, request *wire.AddRaftVoterRequest) wire.Message {
	response := wire.NewAddRaftVoterResponse()
	forwarded, err := c.changeVoters(request.ClusterID, time.Duration(request.TimeoutMs)*time.Millisecond, request, func(ctx context.Context) error {
		v := quorum.Voter{ID: request.VoterID, DirectoryID: request.VoterDirectoryID}
		for _, l := range request.Listeners {
			v.Endpoints = append(v.Endpoints, quorum.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
		}
		if v.ID < 0 || v.DirectoryID.IsZero() || len(v.Endpoints) == 0 {
			return kafka.InvalidRequest.Errorf("a voter needs a node id, a directory id and a listener")
		}
		return c.t.o.Quorum.AddVoter(ctx, v, request.AckWhenCommitted)
	})
	if forwarded != nil {
		return forwarded
	}
	response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
	return response
}

func removeRaftVoter(c *call, request *wire.RemoveRaftVoterRequest) wire.Message {
	response := wire.NewRemoveRaftVoterResponse()
	forwarded, err := c.changeVoters(request.ClusterID, 0, request, func(ctx context.Context) error {
		return c.t.o.Quorum.RemoveVoter(ctx, request.VoterID, request.VoterDirectoryID, int(request.LeastVoters))
	})
	if forwarded != nil {
		return forwarded
	}
	response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
	return response
}

func updateRaftVoter(c *call, request *wire.UpdateRaftVoterRequest) wire.Message {
	response := wire.NewUpdateRaftVoterResponse()
	if !c.allowed(OpClusterAction, ResCluster, clusterName) {
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		return response
	}
	response.CurrentLeader.LeaderID, response.CurrentLeader.LeaderEpoch = c.t.o.Quorum.Leader()
	if at := c.controllerAt(response.CurrentLeader.LeaderID); len(at) > 0 {
		response.CurrentLeader.Host, response.CurrentLeader.Port = at[0].Host, at[0].Port
	}
	switch levels := request.KraftVersionFeature; {
	case request.ClusterID != nil && *request.ClusterID != c.t.o.ClusterID:
		response.ErrorCode = kafka.InconsistentClusterID
	case len(request.Listeners) == 0 || levels.MinSupportedVersion > c.t.o.Quorum.KRaftVersion() || levels.MaxSupportedVersion < c.t.o.Quorum.KRaftVersion():
		response.ErrorCode = kafka.InvalidRequest
	default:
		v := quorum.Voter{ID: request.VoterID, DirectoryID: request.VoterDirectoryID}
		for _, l := range request.Listeners {
			v.Endpoints = append(v.Endpoints, quorum.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
		}
		response.ErrorCode = kafka.CodeOf(c.t.o.Quorum.UpdateVoter(c, v))
	}
	return response
}

// votersWithin is how long a change of the voters may take that says no time of its own.
const votersWithin = 30 * time.Second

// changeVoters has the leader change the voters: this node, or, for the client of a broker, another, whose response it returns.
func (c *call) changeVoters(clusterID *string, within time.Duration, request wire.Message, change func(context.Context) error) (wire.Message, error) {
	if !c.allowed(OpAlter, ResCluster, clusterName) {
		return nil, kafka.ClusterAuthorizationFailed
	}
	if clusterID != nil && *clusterID != c.t.o.ClusterID {
		return nil, kafka.InconsistentClusterID.Errorf("the request has the wrong cluster id; this is the cluster %s", c.t.o.ClusterID)
	}
	if within <= 0 {
		within = votersWithin
	}
	ctx, cancel := context.WithTimeout(c, within)
	defer cancel()
	for {
		leader, _ := c.t.o.Quorum.Leader()
		if leader == c.t.o.NodeID || !c.t.ofBroker {
			return nil, change(ctx)
		}
		if leader != kafka.NoNode && c.t.o.SendToController != nil {
			response, err := c.t.o.SendToController(ctx, leader, request)
			if err == nil && !movedOn(response) {
				return response, nil
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, kafka.RequestTimedOut.Errorf("the metadata quorum had no leader in time")
		}
	}
}

// movedOn reports whether a controller says that it does not lead.
func movedOn(response wire.Message) bool {
	switch r := response.(type) {
	case *wire.AddRaftVoterResponse:
		return r.ErrorCode == kafka.NotLeaderOrFollower
	case *wire.RemoveRaftVoterResponse:
		return r.ErrorCode == kafka.NotLeaderOrFollower
	}
	return false
}

// endpointsOf returns the listeners of a controller.
func (c *call) endpointsOf(node int32) (all []metadata.Endpoint) {
	if node == c.t.o.NodeID {
		return c.t.o.ControllerEndpoints
	}
	voters := c.t.o.Quorum.Voters()
	if voters == nil {
		return nil
	}
	for _, v := range voters.Voters {
		if v.VoterID == node {
			for _, e := range v.Endpoints {
				all = append(all, metadata.Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
			}
		}
	}
	return all
}
