package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// ListTransactions, versions 0 to 2, and DescribeTransactions, version 0 (KIP-664): the transactions that this broker
// coordinates.

func listTransactions(c *call, request *wire.ListTransactionsRequest, respond func(wire.Message)) {
	c.t.o.Txns.ListTransactions(request, func(response *wire.ListTransactionsResponse) {
		response.TransactionStates = slices.DeleteFunc(response.TransactionStates, func(t wire.ListTransactionsResponseTransactionStates) bool {
			return !c.allowed(OpDescribe, ResTxnID, t.TransactionalID)
		})
		respond(response)
	})
}

func describeTransactions(c *call, request *wire.DescribeTransactionsRequest, respond func(wire.Message)) {
	var asked named[string]
	gather(request.TransactionalIDs, func(id string, answer func(wire.DescribeTransactionsResponseTransactionStates)) {
		one := wire.DescribeTransactionsResponseTransactionStates{TransactionalID: id}
		switch {
		case !c.allowed(OpDescribe, ResTxnID, id):
			one.ErrorCode = kafka.TransactionalIDAuthorizationFailed
		case id == "" || asked.check(id) != nil:
			one.ErrorCode = kafka.InvalidRequest
		default:
			if err := c.checkState(txn.Topic, id); err != nil {
				one.ErrorCode = kafka.CodeOf(err)
				break
			}
			c.t.o.Txns.DescribeTransaction(id, func(one wire.DescribeTransactionsResponseTransactionStates) {
				one.Topics = slices.DeleteFunc(one.Topics, func(t wire.DescribeTransactionsResponseTopics) bool { return !c.allowed(OpDescribe, ResTopic, t.Topic) })
				answer(one)
			})
			return
		}
		answer(one)
	}, func(states []wire.DescribeTransactionsResponseTransactionStates) {
		response := wire.NewDescribeTransactionsResponse()
		response.TransactionStates = states
		respond(response)
	})
}
