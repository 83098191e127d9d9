package access

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// Brokers omit from their lists the resources that a client may not describe. So a name that is not listed is requested individually before it
// is reported as missing. The authorization error is the same whether or not the resource exists.

// HiddenTopic returns an error if the client may not describe a topic, and nil in any other case.
func HiddenTopic(ctx context.Context, to kmsg.Requestor, name string) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, to)
	if err != nil || slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == request.Key() && k.MaxVersion < 4 }) {
		return nil // a broker before Kafka 0.11 would create the topic
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil || len(response.Topics) != 1 || response.Topics[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		return nil
	}
	return notAuthorized(kerr.TopicAuthorizationFailed, "topic", name)
}

// HiddenGroup is HiddenTopic for a group.
func HiddenGroup(ctx context.Context, to kmsg.Requestor, name string) error {
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.CoordinatorKey, request.CoordinatorKeys = name, []string{name}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil
	}
	code := response.ErrorCode
	for _, c := range response.Coordinators {
		code = c.ErrorCode
	}
	if code != kerr.GroupAuthorizationFailed.Code {
		return nil
	}
	return notAuthorized(kerr.GroupAuthorizationFailed, "group", name)
}

func notAuthorized(code *kerr.Error, kind, name string) error {
	return kafkaerr.Code(code.Code, new(fmt.Sprintf("authorization failed: no ACL allows this user to describe the %s %q", kind, name)))
}
