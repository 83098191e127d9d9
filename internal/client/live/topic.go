package live

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// lookupTimeout bounds a request about a topic.
const lookupTimeout = 5 * time.Second

// Topic is the metadata that a cluster returns for a topic name.
type Topic struct {
	ID         kadm.TopicID // zero in a cluster without topic ids
	Partitions int32
	Err        error
}

// Describe requests the metadata of topics from a broker, bypassing the client's cache. It creates no topic.
func Describe(ctx context.Context, cluster kmsg.Requestor, names ...string) (map[string]Topic, error) {
	return describe(ctx, cluster, false, names...)
}

// Create asks about a topic so that the brokers create it, if they and the client allow that.
func Create(ctx context.Context, client *kgo.Client, name string) error {
	_, err := metadata(ctx, client, client.OptValue(kgo.AllowAutoTopicCreation) == true, []string{name})
	return err
}

func describe(ctx context.Context, cluster kmsg.Requestor, create bool, names ...string) (map[string]Topic, error) {
	described, err := metadata(ctx, cluster, create, names)
	if err != nil {
		return nil, err
	}
	topics := make(map[string]Topic, len(names))
	for _, t := range described {
		topics[*t.Topic] = Topic{ID: t.TopicID, Partitions: int32(len(t.Partitions)), Err: kerr.ErrorForCode(t.ErrorCode)}
	}
	return topics, nil
}

// errNotListed is the error of a topic or a partition that a response leaves out.
var errNotListed = errors.New("the brokers gave no answer about it")

// metadata returns the responses about topics. Each has a name.
func metadata(ctx context.Context, cluster kmsg.Requestor, create bool, names []string) ([]kmsg.MetadataResponseTopic, error) {
	if len(names) == 0 { // a request without names lists all topics
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = create
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, cluster)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic == nil }), nil
}

// UsualLimit is the size of a batch for a topic whose max.message.bytes is not known.
const UsualLimit = 1 << 20

// Limit returns max.message.bytes of a topic, or 0 if the cluster does not report it, as for a user without the DescribeConfigs permission.
func Limit(ctx context.Context, cluster kmsg.Requestor, topic string) int32 {
	const key = "max.message.bytes"
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{key}},
	}
	response, err := request.RequestWith(ctx, cluster)
	if err != nil {
		return 0
	}
	for _, resource := range response.Resources {
		for _, entry := range resource.Configs {
			if entry.Name == key && entry.Value != nil {
				n, _ := strconv.ParseInt(*entry.Value, 10, 32)
				return int32(max(n, 0))
			}
		}
	}
	return 0
}

// LimitFor returns the size of a batch that lets a client write a record to a topic with this limit. A broker applies the limit to the
// compressed batch, and kgo to the plain one. So the result is larger than the limit for a record that fits only when it is compressed.
func LimitFor(client *kgo.Client, r *kgo.Record, limit int32) int32 {
	size := sizeOf(r)
	compressor, _ := client.OptValue(kgo.WithCompressor).(kgo.Compressor)
	if size <= int64(limit) || size > math.MaxInt32 || compressor == nil {
		return limit
	}
	plain := append(append(make([]byte, 0, size), r.Key...), r.Value...)
	for _, h := range r.Headers {
		plain = append(append(plain, h.Key...), h.Value...)
	}
	if packed, codec := compressor.Compress(new(bytes.Buffer), plain); codec <= kgo.CodecNone || len(packed) > int(limit) {
		return limit
	}
	return int32(size)
}

// longer returns the pause after one more failure.
func longer(pause time.Duration) time.Duration {
	return retry.Longer(pause, 100*time.Millisecond, time.Second)
}

// signal leaves a token in a channel, unless it has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
