package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// EndTxn, versions 0 to 5: a producer commits or aborts its transaction. From version 5 on it follows transaction.version 2: the response
// names the epoch, and sometimes the producer id, for the producer's next transaction (KIP-890).
func endTxn(c *call, request *wire.EndTxnRequest, respond func(wire.Message)) {
	finish := func(p txn.Producer, err error) {
		response := wire.NewEndTxnResponse()
		response.ProducerID, response.ProducerEpoch, response.ErrorCode = p.ID, p.Epoch, c.knowsFenced(2, err)
		respond(response)
	}
	none := txn.Producer{ID: kafka.NoProducerID, Epoch: kafka.NoProducerEpoch}
	switch {
	case !c.allowed(OpWrite, ResTxnID, request.TransactionalID):
		finish(none, kafka.TransactionalIDAuthorizationFailed)
	case request.TransactionalID == "":
		finish(none, kafka.InvalidRequest)
	default:
		version := int16(0)
		if c.version() >= 5 {
			version = 2
		}
		c.t.o.Txns.EndTxn(request.TransactionalID, txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}, request.Committed, version, finish)
	}
}
