package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// ListTransactions, versions 0 to 2, and DescribeTransactions, version 0 (KIP-664): the transactions that this broker
// coordinates. With a private tag, a backup holds or releases the commits first (internal/kafka/backupproto).

func listTransactions(c *call, request *wire.ListTransactionsRequest, respond func(wire.Message)) {
	list := func(outcome backupproto.Outcome) {
		c.t.o.Txns.ListTransactions(request, func(response *wire.ListTransactionsResponse) {
			response.TransactionStates = slices.DeleteFunc(response.TransactionStates, func(t wire.ListTransactionsResponseTransactionStates) bool {
				return !c.allowed(OpDescribe, ResTxnID, t.TransactionalID)
			})
			response.Hold = int8(outcome)
			respond(response)
		})
	}
	switch operation := backupproto.Action(request.Hold); {
	case operation != backupproto.Hold && operation != backupproto.Release:
		list(backupproto.Unsupported)
	case !auth.RunsBackups(c.t.o.Static, c.Conn.Principal) && !c.shows(OpClusterAction, ResCluster, clusterName):
		list(backupproto.Denied)
	case operation == backupproto.Hold:
		c.t.o.Txns.HoldCommits(list)
	default:
		list(c.t.o.Txns.ReleaseCommits())
	}
}

func describeTransactions(c *call, request *wire.DescribeTransactionsRequest, respond func(wire.Message)) {
	var requested named[string]
	gather(request.TransactionalIDs, func(id string, respond func(wire.DescribeTransactionsResponseTransactionStates)) {
		one := wire.DescribeTransactionsResponseTransactionStates{TransactionalID: id}
		switch {
		case !c.allowed(OpDescribe, ResTxnID, id):
			one.ErrorCode = kafka.TransactionalIDAuthorizationFailed
		case id == "" || requested.check(id) != nil:
			one.ErrorCode = kafka.InvalidRequest
		default:
			if err := c.checkState(txn.Topic, id); err != nil {
				one.ErrorCode = kafka.CodeOf(err)
				break
			}
			c.t.o.Txns.DescribeTransaction(id, func(one wire.DescribeTransactionsResponseTransactionStates) {
				one.Topics = slices.DeleteFunc(one.Topics, func(t wire.DescribeTransactionsResponseTopics) bool { return !c.allowed(OpDescribe, ResTopic, t.Topic) })
				respond(one)
			})
			return
		}
		respond(one)
	}, func(states []wire.DescribeTransactionsResponseTransactionStates) {
		response := wire.NewDescribeTransactionsResponse()
		response.TransactionStates = states
		respond(response)
	})
}
