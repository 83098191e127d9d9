package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// InitProducerId, versions 0 to 5. An idempotent producer gets a producer id from the broker's block of ids. A transactional producer gets
// the producer id and epoch of its transactional id from the coordinator. From version 3 on, a producer may send its current id and epoch
// to have the epoch bumped (KIP-360).
func initProducerID(c *call, request *wire.InitProducerIdRequest) wire.Message {
	response := wire.NewInitProducerIdResponse()
	response.ProducerID, response.ProducerEpoch = kafka.NoProducerID, kafka.NoProducerEpoch
	switch id := request.TransactionalID; {
	case id != nil && !c.allowed(OpWrite, ResTxnID, *id):
		response.ErrorCode = kafka.TransactionalIDAuthorizationFailed
	case id == nil && !c.allowed(OpIdempotentWrite, ResCluster, clusterName) && !c.allowedAny(OpWrite, ResTopic): // KIP-679
		response.ErrorCode = kafka.ClusterAuthorizationFailed
	case (request.ProducerID == kafka.NoProducerID) != (request.ProducerEpoch == kafka.NoProducerEpoch):
		response.ErrorCode = kafka.InvalidRequest
	case id != nil && *id == "":
		response.ErrorCode = kafka.InvalidRequest
	case id != nil:
		var own *txn.Producer
		if request.ProducerID != kafka.NoProducerID {
			own = &txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}
		}
		responded := make(chan struct{})
		c.t.o.Txns.InitProducerID(*id, request.TransactionTimeoutMs, own, func(p txn.Producer, err error) {
			response.ProducerID, response.ProducerEpoch, response.ErrorCode = p.ID, p.Epoch, c.knowsFenced(4, err)
			close(responded)
		})
		<-responded
	default:
		producer, err := c.t.o.ProducerID(c)
		if err != nil {
			response.ErrorCode = kafka.CodeOf(err)
			break
		}
		response.ProducerID, response.ProducerEpoch = producer, 0
	}
	return response
}
