package moves

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/wire"
)

// Description is one broker's answer to DescribeCluster, with its private tags. Response is empty if Err is set.
type Description struct {
	Broker   int32
	Response wire.DescribeClusterResponse
	Err      error
}

// Describe sends a DescribeCluster request to several brokers at once, and waits for them as long as the context lasts.
func Describe(ctx context.Context, client *kgo.Client, brokers []int32, request wire.DescribeClusterRequest) []Description {
	const version = 2
	request.EndpointType = 1 // brokers
	encoded := request.AppendTo(nil, version)
	answers := askEach(ctx, client, brokers, func() kmsg.Request {
		translated := &kmsg.DescribeClusterRequest{Version: version}
		if err := translated.ReadFrom(encoded); err != nil {
			panic("moves: kmsg cannot read a DescribeCluster request of package wire: " + err.Error())
		}
		return translated
	})
	all := make([]Description, len(brokers))
	for i, a := range answers {
		d := &all[i]
		d.Broker, d.Err = brokers[i], a.err
		if d.Err == nil {
			d.Err = withTags(&d.Response, a.response)
		}
		d.Err = cmp.Or(d.Err, faults.Code(int16(d.Response.ErrorCode), d.Response.ErrorMessage))
	}
	return all
}
