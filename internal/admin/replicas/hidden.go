package replicas

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// Hidden returns a result for each partition that a list of all topics lacks because the caller may not describe its topic. The log
// directories reveal those partitions, and the permission to verify replicas includes listing the directories.
func Hidden(ctx context.Context, client *kgo.Client, listed []Partition) (results []*verifyproto.Result, err error) {
	dirs, err := moves.Logs(ctx, client, nil)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) || err != nil && len(dirs) == 0 {
		return nil, err
	}
	unlisted := map[string][]int32{}
	for tp := range moves.Largest(dirs) {
		unlisted[tp.Topic] = append(unlisted[tp.Topic], tp.Partition)
	}
	for _, p := range listed {
		delete(unlisted, p.Topic)
	}
	if len(unlisted) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrMetadataRequest() // a topic may also have been created or deleted meanwhile
	for topic := range unlisted {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, t := range response.Topics {
		if t.Topic == nil || t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
			continue
		}
		for _, partition := range unlisted[*t.Topic] {
			results = append(results, leftOut(*t.Topic, partition, "this user may not describe the topic"))
		}
	}
	return results, nil
}
