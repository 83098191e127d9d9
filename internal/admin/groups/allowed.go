package groups

import (
	"cmp"
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// Allows returns an error unless the client is authorized for an operation on the group. It is access.ErrUnknown if the coordinator does not say.
func (g *Group) Allows(ctx context.Context, client *kgo.Client, op kmsg.ACLOperation) error {
	authorized, names := int32(math.MinInt32), []string{g.Name}
	var err error
	switch g.Type {
	case Classic:
		request := &kmsg.DescribeGroupsRequest{Groups: names, IncludeAuthorizedOperations: true}
		err = eachShard(ctx, client, request, func(r *kmsg.DescribeGroupsResponse, _ kgo.BrokerMetadata) {
			for _, one := range r.Groups {
				authorized = one.AuthorizedOperations
			}
		})
	case Consumer:
		request := &kmsg.ConsumerGroupDescribeRequest{Groups: names, IncludeAuthorizedOperations: true}
		err = eachShard(ctx, client, request, func(r *kmsg.ConsumerGroupDescribeResponse, _ kgo.BrokerMetadata) {
			for _, one := range r.Groups {
				authorized = one.AuthorizedOperations
			}
		})
	case Share:
		request := &kmsg.ShareGroupDescribeRequest{GroupIDs: names, IncludeAuthorizedOperations: true}
		err = eachShard(ctx, client, request, func(r *kmsg.ShareGroupDescribeResponse, _ kgo.BrokerMetadata) {
			for _, one := range r.Groups {
				authorized = one.AuthorizedOperations
			}
		})
	}
	return cmp.Or(kafkaerr.Explain(err), access.Among(authorized, kerr.GroupAuthorizationFailed, op))
}
