package replicas

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// Purge has a broker delete what it still keeps of the records that compaction has removed from a topic.
func Purge(ctx context.Context, cl *kgo.Client, broker int32, topic kafka.TopicID, query verifyproto.PurgeRequest) (*verifyproto.Purged, error) {
	response, err := verifyproto.Await(ctx, verifyproto.Request{Topic: topic, Purge: &query}, sender(cl, broker), nil)
	if errors.Is(err, kafka.InvalidRequest) || err == nil && response.Purged == nil { // it knows the tag, but not the operation
		return nil, verifyproto.ErrUnsupported
	}
	return response.Purged, err
}
