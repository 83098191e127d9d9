package moves

import (
	"cmp"
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Description is one broker's response to DescribeCluster, with its private tags.
type Description struct {
	Broker   int32
	Response wire.DescribeClusterResponse
	Err      error
}

// Describe sends a DescribeCluster request to several brokers at once, and waits for them as long as the context lasts.
func Describe(ctx context.Context, client *kgo.Client, brokers []int32, request wire.DescribeClusterRequest) []Description {
	all := make([]Description, len(brokers))
	var wg sync.WaitGroup
	for i, id := range brokers {
		d := &all[i]
		d.Broker = id
		wg.Go(func() { d.Response, d.Err = DescribeCluster(ctx, client.Broker(int(id)), request) })
	}
	wg.Wait()
	return all
}

// DescribeCluster sends a request with private tags to one broker.
func DescribeCluster(ctx context.Context, to kmsg.Requestor, request wire.DescribeClusterRequest) (response wire.DescribeClusterResponse, _ error) {
	const version, endpointsOfBrokers = 2, 1
	request.EndpointType = endpointsOfBrokers
	translated := &kmsg.DescribeClusterRequest{Version: version}
	if err := translated.ReadFrom(request.AppendTo(nil, version)); err != nil {
		return response, err
	}
	reply, err := to.Request(ctx, translated)
	if err == nil {
		err = withTags(&response, reply)
	}
	return response, cmp.Or(err, kafkaerr.Code(int16(response.ErrorCode), response.ErrorMessage))
}
