package health

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AnyBroker sends requests that every broker can answer, and fails only if no broker is reached.
//
// After a failed dial, franz-go takes the next broker of a rotation, and gives up if that is the same one. All requests of a client
// share the rotation, and each response with metadata shuffles it. So a busy client can draw a dead broker twice while another one works.
type AnyBroker struct{ Client *kgo.Client }

// Request implements kmsg.Requestor.
func (a AnyBroker) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	response, err := a.Client.Request(ctx, request)
	if _, network := errors.AsType[*net.OpError](err); !network {
		return response, err
	}
	broker, none := firstToRespond(ctx, slices.Concat(a.Client.DiscoveredBrokers(), a.Client.SeedBrokers()))
	if none != nil {
		return nil, err
	}
	return broker.Request(ctx, request)
}

// firstToRespond asks some brokers at once, because one that is gone may swallow a request. The other requests end with the context.
func firstToRespond(ctx context.Context, brokers []*kgo.Broker) (*kgo.Broker, error) {
	type outcome struct {
		broker *kgo.Broker
		err    error
	}
	outcomes := make(chan outcome, len(brokers))
	for _, b := range brokers {
		go func() {
			_, err := brokersRequest().RequestWith(ctx, b)
			outcomes <- outcome{b, err}
		}()
	}
	err := errors.New("no broker is known")
	for range brokers {
		o := <-outcomes
		if o.err == nil {
			return o.broker, nil
		}
		err = o.err
	}
	return nil, err
}

// brokersRequest asks for metadata without topics.
func brokersRequest() *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	return request
}

// Metadata asks for the brokers, and for some topics or for all. kadm may answer from a cache, which has topics that were deleted a
// moment ago.
func Metadata(ctx context.Context, from kmsg.Requestor, topics ...string) (kadm.Metadata, error) {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &name
		request.Topics = append(request.Topics, topic)
	}
	response, err := request.RequestWith(ctx, from)
	if err != nil {
		return kadm.Metadata{}, err
	}
	m := kadm.Metadata{Controller: response.ControllerID, Topics: make(kadm.TopicDetails, len(response.Topics))}
	if response.ClusterID != nil {
		m.Cluster = *response.ClusterID
	}
	for _, b := range response.Brokers {
		m.Brokers = append(m.Brokers, kadm.BrokerDetail{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
	}
	slices.SortFunc(m.Brokers, func(a, b kadm.BrokerDetail) int { return int(a.NodeID) - int(b.NodeID) })
	for _, t := range response.Topics {
		if t.Topic == nil {
			continue
		}
		detail := kadm.TopicDetail{Topic: *t.Topic, ID: t.TopicID, IsInternal: t.IsInternal, Err: kerr.ErrorForCode(t.ErrorCode),
			Partitions: make(kadm.PartitionDetails, len(t.Partitions))}
		for _, p := range t.Partitions {
			detail.Partitions[p.Partition] = kadm.PartitionDetail{Topic: *t.Topic, Partition: p.Partition, Leader: p.Leader,
				LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR}
		}
		m.Topics[*t.Topic] = detail
	}
	return m, nil
}
