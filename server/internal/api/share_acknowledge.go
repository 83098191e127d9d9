package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// ShareAcknowledge, versions 1 to 2 (KIP-932): a member of a share group acknowledges records without a ShareFetch. Since version 2 it can
// renew acquisition locks (KIP-1222). The acknowledgements for one partition are applied all or, with an error, none.

func shareAcknowledge(c *call, request *wire.ShareAcknowledgeRequest, respond func(wire.Message)) {
	response := wire.NewShareAcknowledgeResponse()
	fail := func(err error) {
		response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		respond(response)
	}
	if err := c.shareMember(request.GroupID, request.MemberID); err != nil {
		fail(err)
		return
	}
	group, member := *request.GroupID, *request.MemberID
	session, err := c.t.o.Shares.Continue(group, member, request.ShareSessionEpoch)
	if err != nil {
		fail(err)
		return
	}
	var all []shareAcks
	for i := range request.Topics {
		t := &request.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			acks := make([]sharepartition.Acknowledgement, len(p.AcknowledgementBatches))
			for k, b := range p.AcknowledgementBatches {
				acks[k] = sharepartition.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes}
			}
			all = append(all, shareAcks{kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.PartitionIndex}, acks})
		}
	}
	c.acknowledgeShares(group, member, all, request.IsRenewAck, 0, func(errs []error) {
		if request.ShareSessionEpoch == sharepartition.FinalEpoch {
			session.Close()
		}
		response.AcquisitionLockTimeoutMs = int32(c.t.o.Shares.LockDuration(group).Milliseconds())
		var leaders []int32
		for i, at := 0, 0; i < len(request.Topics); i++ {
			t := &request.Topics[i]
			to := wire.ShareAcknowledgeResponseResponses{TopicID: t.TopicID, Partitions: make([]wire.ShareAcknowledgeResponsePartitions, len(t.Partitions))}
			for j := range t.Partitions {
				p := &to.Partitions[j]
				p.PartitionIndex, p.ErrorCode, p.ErrorMessage = t.Partitions[j].PartitionIndex, kafka.CodeOf(errs[at]), kafka.MessageOf(errs[at])
				leader, epoch, moved := c.leaderOf(t.TopicID, p.PartitionIndex, p.ErrorCode)
				if p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = leader, epoch; moved {
					leaders = append(leaders, leader)
				}
				at++
			}
			response.Responses = append(response.Responses, to)
		}
		c.eachEndpoint(leaders, func(id int32, host string, port int32, rack *string) {
			response.NodeEndpoints = append(response.NodeEndpoints, wire.ShareAcknowledgeResponseNodeEndpoints{NodeID: id, Host: host, Port: port, Rack: rack})
		})
		respond(response)
	})
}
