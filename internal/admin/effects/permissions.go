package effects

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/topics"
)

// Optional reads ask for the authorized operations first. Otherwise a permitted command would leave denials in the audit log.

// PolicyOf is topics.PolicyOf for a command that does not need DescribeConfigs. Without that permission, the policy is empty.
func PolicyOf(ctx context.Context, client *kgo.Client, topic string) (topics.Policy, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := access.OnTopic(ctx, client, topic, kmsg.ACLOperationDescribeConfigs); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return topics.Policy{}, err
	}
	return topics.PolicyOf(ctx, client, topic)
}

// SeesAllGroups reports whether the user can list groups without a denial for each group of other users.
func SeesAllGroups(ctx context.Context, client *kgo.Client) bool {
	return access.OnCluster(ctx, client, kmsg.ACLOperationDescribe) == nil
}
