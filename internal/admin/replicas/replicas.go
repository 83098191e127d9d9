// Package replicas asks a cluster to compare the replicas of its partitions, to re-replicate one, or to purge them.
package replicas

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// Partition names one incarnation of a partition.
type Partition struct {
	Topic string
	ID    kafka.TopicID
	Index int32
	// Leader is where to ask first.
	Leader int32
}

func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

func (p Partition) newQuery() verifyproto.Request {
	return verifyproto.Request{Topic: p.ID, Partition: p.Index}
}

// setTag puts bytes into the private tag.
func setTag(tags *kmsg.Tags, value []byte) {
	tags.Set(verifyproto.Tag, append(binary.AppendUvarint(nil, uint64(len(value))+1), value...))
}

// tagOf returns the bytes in the private tag, or nil.
func tagOf(tags *kmsg.Tags) (value []byte) {
	tags.Each(func(key uint32, field []byte) {
		if _, n := binary.Uvarint(field); key == verifyproto.Tag && n > 0 {
			value = field[n:]
		}
	})
	return value
}

// sender returns the function with which verifyproto.Await reaches a broker.
func sender(client *kgo.Client, broker int32) func(context.Context, []byte) ([]byte, error) {
	return func(ctx context.Context, query []byte) ([]byte, error) {
		request := kmsg.NewPtrDescribeLogDirsRequest()
		request.Topics = []kmsg.DescribeLogDirsRequestTopic{} // null would have another broker list all
		setTag(&request.UnknownTags, query)
		response, err := request.RequestWith(ctx, client.Broker(int(broker)))
		if err != nil {
			return nil, err
		}
		return tagOf(&response.UnknownTags), nil
	}
}

var errDeleted = errors.New("its topic was deleted")

// leaderOf asks the cluster for the leader of a partition.
func leaderOf(ctx context.Context, client *kgo.Client, p Partition) (int32, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.Topic}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return kafka.NoNode, err
	}
	for _, t := range response.Topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition), err == nil && t.TopicID != p.ID:
			return kafka.NoNode, errDeleted
		case err != nil:
			return kafka.NoNode, err
		}
		for _, one := range t.Partitions {
			if one.Partition == p.Index {
				return one.Leader, nil
			}
		}
	}
	return kafka.NoNode, errDeleted
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
