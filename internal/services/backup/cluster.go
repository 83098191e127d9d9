package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
)

// cluster implements source for a real Kafka cluster.
type cluster struct {
	client  *kgo.Client
	selects func(topic string) bool
	holding []int32 // the brokers that have granted the last hold

	// groupClient sends the requests about groups. kgo keeps the coordinator of each group for the lifetime of a client, so
	// forgetGoneGroups replaces it.
	groupClient *kgo.Client
	requested   map[string]bool // the groups that groupClient was asked about
	listed      int             // the number of groups at the last call of groups
}

func connect(options []kgo.Opt, selects func(string) bool) (*cluster, error) {
	// The writer repeats whole attempts, so single requests give up early. A batch may be as large as the source allows.
	client, err := transport.NewClient(append(slices.Clip(options), kgo.RetryTimeout(2*time.Second), kgo.BrokerMaxReadBytes(1<<30))...)
	if err != nil {
		return nil, err
	}
	groupClient, err := transport.NewClient(client.Opts()...)
	if err != nil {
		client.Close()
		return nil, err
	}
	return &cluster{client: client, selects: selects, groupClient: groupClient, requested: map[string]bool{}}, nil
}

func (c *cluster) close() {
	c.client.Close()
	c.groupClient.Close()
}

// requestEach sends a request to each of some brokers at once, and passes on the results one after the other.
func requestEach[R kmsg.Response](ctx context.Context, c *cluster, brokers []int32,
	request func(broker int32) kmsg.Request, use func(broker int32, response R, err error)) {
	responses, errs := make([]kmsg.Response, len(brokers)), make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, id := range brokers {
		wg.Go(func() { responses[i], errs[i] = c.client.Broker(int(id)).Request(ctx, request(id)) })
	}
	wg.Wait()
	for i, id := range brokers {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("broker %d: %w", id, errs[i])
		}
		response, _ := responses[i].(R)
		use(id, response, errs[i])
	}
}

// needing turns an authorization error into one that names the missing permission. It returns other errors unchanged.
func needing(err error, right, name string) error {
	switch code, _ := errors.AsType[*kerr.Error](err); code {
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed:
		return fmt.Errorf("%w: %s %s", errDenied, right, name)
	}
	return err
}

// refusal returns the error of an error code.
func refusal(code int16, right, name string) error {
	if code == 0 {
		return nil
	}
	return needing(kafkaerr.Code(code, nil), right, name)
}

// tagOf returns the value of a tag, or nil.
func tagOf(tags *kmsg.Tags, wanted uint32) (value []byte) {
	tags.Each(func(tag uint32, v []byte) {
		if tag == wanted {
			value = v
		}
	})
	return value
}

var errOldSource = errors.New("the source has no topic ids; a backup needs the protocol of Apache Kafka 2.8 or later")

func (c *cluster) view(ctx context.Context) (*view, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client)
	if err != nil {
		return nil, fmt.Errorf("read the source's metadata: %w", err)
	}
	return c.viewOf(response)
}

func (c *cluster) views(ctx context.Context, of *view) (all []*view, failure error) {
	request := func(int32) kmsg.Request { return kmsg.NewPtrMetadataRequest() }
	requestEach(ctx, c, of.brokers, request, func(_ int32, response *kmsg.MetadataResponse, err error) {
		var v *view
		if err == nil {
			v, err = c.viewOf(response)
		}
		failure = cmp.Or(failure, err)
		if err == nil {
			all = append(all, v)
		}
	})
	return all, failure
}

func (c *cluster) viewOf(response *kmsg.MetadataResponse) (*view, error) {
	if response.Version < 10 {
		return nil, errOldSource
	}
	if len(response.Brokers) == 0 || response.ClusterID == nil {
		return nil, errors.New("the source's metadata has no broker or no cluster id")
	}
	v := &view{clusterID: *response.ClusterID, topics: make(map[string]topicView, len(response.Topics))}
	for _, b := range response.Brokers {
		v.brokers = append(v.brokers, b.NodeID)
	}
	slices.Sort(v.brokers)
	for _, t := range response.Topics {
		switch name := *cmp.Or(t.Topic, new("")); {
		case name == kafka.TransactionStateTopic:
			v.txnCoordinators = topicViewOf(t).leaders
		case name == kafka.ConsumerOffsetsTopic:
			v.groupCoordinators = topicViewOf(t).leaders
		case name == kafka.DeadLettersTopic:
			v.hasLetters = true
		case t.IsInternal || kafka.IsInternalTopic(name) || name == remoteLogTopic:
		case !c.selects(name):
			v.unselected = append(v.unselected, name)
		case t.ErrorCode != 0:
			return nil, fmt.Errorf("the metadata of %s: %w", name, kafkaerr.Code(t.ErrorCode, nil))
		case kafka.TopicID(t.TopicID).IsZero():
			return nil, errOldSource
		default:
			v.topics[name] = topicViewOf(t)
		}
	}
	return v, nil
}

// remoteLogTopic describes the tiered segments of an Apache Kafka cluster, which does not flag it as internal.
const remoteLogTopic = "__remote_log_metadata"

func topicViewOf(t kmsg.MetadataResponseTopic) topicView {
	v := topicView{id: t.TopicID, leaders: slices.Repeat([]leader{noLeader}, len(t.Partitions))}
	for _, p := range t.Partitions {
		if 0 <= p.Partition && int(p.Partition) < len(v.leaders) {
			v.leaders[p.Partition] = leader{p.Leader, p.LeaderEpoch}
		}
		v.replicas = min(cmp.Or(v.replicas, len(p.Replicas)), len(p.Replicas)) // a partition that moves has more
	}
	return v
}

func (c *cluster) hidden(ctx context.Context, topics []string) (names []string, err error) {
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = false
	for _, name := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, t := range response.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && t.Topic != nil && slices.Contains(topics, *t.Topic) {
			names = append(names, *t.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
