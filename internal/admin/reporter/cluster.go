package reporter

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

const (
	// requestTimeout is a little more than a broker waits for a controller.
	requestTimeout = 7 * time.Second
	// maxTries is how many brokers are tried for one report. A broker may be unavailable, or of an earlier release.
	maxTries = 3
)

var errUnsupported = errors.New("it is Apache Kafka, or an earlier release")

// cluster submits reports. One goroutine uses it.
type cluster struct {
	client  *kgo.Client
	brokers []int32 // from the last response, in the order in which they are tried
	refuses bool    // the last report was refused, so one try is enough for the next
}

func newCluster(options []kgo.Opt) (*cluster, error) {
	client, err := transport.NewClient(append(slices.Clone(options), kgo.RequestRetries(0))...)
	return &cluster{client: client}, err
}

// submit returns nil if the cluster has taken the report.
func (c *cluster) submit(ctx context.Context, report finding.ServiceReport) error {
	field := finding.Submission{Report: &report}.Field()
	for try := 1; ; try++ {
		err := c.send(ctx, field)
		if err == nil || ctx.Err() != nil || c.refuses || try == maxTries {
			c.refuses = isRefusal(err)
			return err
		}
	}
}

// send asks the first broker, or any while none is known. After a failure, another broker is the first.
func (c *cluster) send(ctx context.Context, field []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var to kmsg.Requestor = c.client
	if len(c.brokers) > 0 {
		to = c.client.Broker(int(c.brokers[0]))
	}
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(finding.SubmissionTag, field)
	response, err := request.RequestWith(ctx, to)
	if err == nil {
		err = responseError(response)
	} else {
		c.client.ForceMetadataRefresh() // the broker may have another address now
	}
	if err != nil && len(c.brokers) > 0 {
		c.brokers = c.brokers[1:] // learn puts it at the end
	}
	if response != nil {
		c.learn(response.Brokers)
	}
	return err
}

func responseError(response *kmsg.DescribeClusterResponse) error {
	if err := kafkaerr.Code(response.ErrorCode, response.ErrorMessage); err != nil {
		return err
	}
	err := errUnsupported
	response.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == finding.SubmissionTag {
			err = nil
		}
	})
	return err
}

// learn takes over the brokers of a response, and keeps the order of those that it knows.
func (c *cluster) learn(listed []kmsg.DescribeClusterResponseBroker) {
	if len(listed) == 0 {
		return
	}
	c.brokers = slices.DeleteFunc(c.brokers, func(id int32) bool {
		return !slices.ContainsFunc(listed, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id })
	})
	for _, b := range listed {
		if !slices.Contains(c.brokers, b.NodeID) {
			c.brokers = append(c.brokers, b.NodeID)
		}
	}
}

// isRefusal reports whether an error is a response that waiting does not change.
func isRefusal(err error) bool {
	code, fromBroker := errors.AsType[*kerr.Error](err)
	return errors.Is(err, errUnsupported) || kafkaerr.Unsupported(err) || fromBroker && !code.Retriable
}
