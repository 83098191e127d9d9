package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// QuorumFrames, version 0, private: Raft messages of another voter. The response only says that they have arrived.
func quorumFrames(c *call, request *wire.QuorumFramesRequest) wire.Message {
	response := wire.NewQuorumFramesResponse()
	switch {
	case !c.allowed(OpClusterAction, ResCluster, clusterName):
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		c.t.complain("messages of another voter are refused, because its principal lacks ClusterAction on the cluster, so it cannot "+
			"take part in the metadata quorum; add the principal to super.users only if it is the authenticated principal of your "+
			"controllers",
			logged.RaftMessagesRefused,
			"from", c.Conn.Remote, "its node", request.FromNode, "its principal", c.Conn.Principal)
		return response
	case request.ClusterID != c.t.o.ClusterID:
		response.ErrorCode = kafka.InconsistentClusterID
	case request.ToNode != c.t.o.NodeID:
		response.ErrorCode = kafka.InvalidVoterKey
	case !request.ToDirectory.IsZero() && request.ToDirectory != c.t.o.Quorum.Directory():
		response.ErrorCode = kafka.InvalidVoterKey // the disk that the voter had was replaced: `remove-controller`, then `add-controller`
		return response
	default:
		messages, err := quorum.ParseFrames(request)
		if err != nil {
			response.ErrorCode = kafka.InvalidRequest
			c.t.complain("messages of another voter cannot be decoded, so these Raft messages are dropped; check that both controllers "+
				"run compatible versions",
				logged.RaftMessagesUndecodable, "from", c.Conn.Remote, "err", err)
			return response
		}
		c.t.o.Quorum.Receive(quorum.SenderOf(request), messages)
		return response
	}
	c.t.complain("rejected Raft messages that are addressed to another cluster id or node id. The attributes `its node` and `its "+
		"cluster` identify the sender, and `looks for node` is the node id that the sender expected at this address. Check "+
		"controller.quorum.voters and the cluster id in meta.properties on the sender", logged.RaftMessagesMisaddressed,
		"from", c.Conn.Remote, "its node", request.FromNode, "its cluster", request.ClusterID, "looks for node", request.ToNode)
	return response
}
