package access

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Some requests cannot be sent for validation only. A dry run of these asks which operations the client is authorized for (KIP-430).

// ErrUnknown says that the cluster does not report whether the client has a permission.
var ErrUnknown = errors.New("the cluster does not report authorized operations")

// Among returns refusal unless authorized, the bit field of authorized operations in a response, includes one of anyOf.
func Among(authorized int32, refusal *kerr.Error, anyOf ...kmsg.ACLOperation) error {
	switch {
	case authorized == math.MinInt32:
		return ErrUnknown
	case slices.ContainsFunc(anyOf, func(op kmsg.ACLOperation) bool { return authorized&(1<<op) != 0 }):
		return nil
	}
	return kafkaerr.Code(refusal.Code, nil)
}

// OnCluster returns an error unless the client is authorized for one of the operations anyOf on the cluster.
func OnCluster(ctx context.Context, to kmsg.Requestor, anyOf ...kmsg.ACLOperation) error {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	response, err := request.RequestWith(ctx, to)
	switch {
	case kafkaerr.Unsupported(err), err == nil && response.ErrorCode != 0:
		return ErrUnknown
	case err != nil:
		return kafkaerr.Explain(err)
	case response.ClusterAuthorizedOperations == 0 && !slices.Equal(anyOf, []kmsg.ACLOperation{kmsg.ACLOperationAlter}):
		return ErrUnknown // Kafka reports none to a client without Describe, which only Alter implies
	}
	return Among(response.ClusterAuthorizedOperations, kerr.ClusterAuthorizationFailed, anyOf...)
}

// OnTopic returns an error unless the client is authorized for an operation on a topic.
func OnTopic(ctx context.Context, to kmsg.Requestor, topic string, op kmsg.ACLOperation) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &topic}}, true
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	if len(response.Topics) != 1 {
		return ErrUnknown
	}
	err = Among(response.Topics[0].AuthorizedOperations, kerr.TopicAuthorizationFailed, op)
	if err != nil && op == kmsg.ACLOperationDelete && OnCluster(ctx, to, kmsg.ACLOperationAlter) == nil {
		return ErrUnknown // All on the cluster also deletes topics, and is not reported as such
	}
	return err
}

// OnTopics returns the result of OnTopic for each topic.
func OnTopics(ctx context.Context, to kmsg.Requestor, topics []string, op kmsg.ACLOperation) []error {
	errs := make([]error, len(topics))
	parallel.Do(len(topics), parallel.Requests, func(i int) { errs[i] = OnTopic(ctx, to, topics[i], op) })
	return errs
}
