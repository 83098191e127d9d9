package api

import (
	"math"
	"net"

	"github.com/millrace-io/millrace/internal/kafka"
)

// ACLOperation is an operation that a caller may be allowed (KIP-11), in the protocol's numbering.
type ACLOperation int8

// The operations.
const (
	OpRead            ACLOperation = 3
	OpWrite           ACLOperation = 4
	OpCreate          ACLOperation = 5
	OpDelete          ACLOperation = 6
	OpAlter           ACLOperation = 7
	OpDescribe        ACLOperation = 8
	OpClusterAction   ACLOperation = 9
	OpDescribeConfigs ACLOperation = 10
	OpAlterConfigs    ACLOperation = 11
	OpIdempotentWrite ACLOperation = 12
	OpCreateTokens    ACLOperation = 13
	OpDescribeTokens  ACLOperation = 14
)

// ACLResource is a kind of thing that operations are allowed on, in the protocol's numbering.
type ACLResource int8

// The resources.
const (
	ResTopic   ACLResource = 2
	ResGroup   ACLResource = 3
	ResCluster ACLResource = 4
	ResTxnID   ACLResource = 5
	ResToken   ACLResource = 6
	ResUser    ACLResource = 7
)

// clusterName is the name of the one resource of kind ResCluster.
const clusterName = "kafka-cluster"

// allowed reports whether the caller is authorized for an operation on a resource.
func (c *call) allowed(op ACLOperation, resource ACLResource, name string) bool {
	return !closedToClients(op, resource, name) && (c.t.o.Authorizer == nil || c.t.o.Authorizer.Allowed(c.caller(), op, resource, name))
}

// shows is like allowed, but the decision is neither logged nor audited. It is for resources that the caller did not name, as in a list of
// all topics or of the authorized operations.
func (c *call) shows(op ACLOperation, resource ACLResource, name string) bool {
	return !closedToClients(op, resource, name) && (c.t.o.Authorizer == nil || c.t.o.Authorizer.Shows(c.caller(), op, resource, name))
}

// allowedAny reports whether the caller may do something with at least one resource of a kind.
func (c *call) allowedAny(op ACLOperation, resource ACLResource) bool {
	return c.t.o.Authorizer == nil || c.t.o.Authorizer.AllowedAny(c.caller(), op, resource)
}

// allowedConfigs reports whether the caller may describe or alter the configuration of a resource. Topics and groups are authorized by
// their own ACLs, and all other types by those of the cluster. A type without configurations is refused elsewhere.
func (c *call) allowedConfigs(op ACLOperation, kind kafka.ResourceType, name string) bool {
	switch kind {
	case kafka.ResourceTopic:
		return c.allowed(op, ResTopic, name)
	case kafka.ResourceGroup:
		return c.allowed(op, ResGroup, name)
	case kafka.ResourceBroker, kafka.ResourceBrokerLogger, kafka.ResourceClientMetrics, kafka.ResourceLink:
		return c.allowed(op, ResCluster, clusterName)
	}
	return true
}

// configsDenied is the code for a caller that allowedConfigs denies.
func configsDenied(kind kafka.ResourceType) kafka.ErrorCode {
	switch kind {
	case kafka.ResourceTopic:
		return kafka.TopicAuthorizationFailed
	case kafka.ResourceGroup:
		return kafka.GroupAuthorizationFailed
	}
	return kafka.ClusterAuthorizationFailed
}

// describes returns a function that reports whether the caller may describe a topic, for use after the call has ended.
func (c *call) describes() func(topic string) bool {
	authorizer := c.t.o.Authorizer
	if authorizer == nil {
		return func(string) bool { return true }
	}
	who := c.caller()
	return func(topic string) bool { return authorizer.Shows(who, OpDescribe, ResTopic, topic) }
}

// operations are all that there are for a resource.
var operations = map[ACLResource][]ACLOperation{
	ResTopic:   {OpRead, OpWrite, OpCreate, OpDelete, OpAlter, OpDescribe, OpDescribeConfigs, OpAlterConfigs},
	ResGroup:   {OpRead, OpDelete, OpDescribe, OpDescribeConfigs, OpAlterConfigs},
	ResCluster: {OpCreate, OpAlter, OpDescribe, OpClusterAction, OpDescribeConfigs, OpAlterConfigs, OpIdempotentWrite},
}

// notRequested is the value of authorized operations that the request did not ask for.
const notRequested = math.MinInt32

// authorizedOperations is the bit set of what the caller may do with a resource (KIP-430), or notRequested. Those on the cluster are
// shown to callers that may describe it.
func (c *call) authorizedOperations(requested bool, resource ACLResource, name string) int32 {
	if !requested {
		return notRequested
	}
	if resource == ResCluster && !c.allowed(OpDescribe, ResCluster, name) {
		return 0
	}
	var bits int32
	for _, op := range operations[resource] {
		if c.shows(op, resource, name) {
			bits |= 1 << op
		}
	}
	return bits
}

// host is the client's address as ACLs and logs name it.
func host(a net.Addr) string {
	h, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return h
}
