// Package scan reads the records between two positions in a topic. A [Scan] searches within a budget, and passes over damaged batches.
// A [Tail] reads for an owner that needs every record up to the end.
//
// A scan sends plain fetch requests that do not wait for records, so many scans share the connections of one client. It holds one
// response of each broker at a time, and never a whole batch decompressed unless one record needs that.
package scan

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	positions "github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Topic is a topic and the client that reads it. One goroutine uses it at a time.
type Topic struct {
	Client    *kgo.Client
	Detail    kadm.TopicDetail
	Committed bool          // read_committed
	Timeout   time.Duration // how long a request is repeated while a leader is missing; 0: defaultTimeout

	maxWait time.Duration // how long a leader may hold a fetch that finds no records
}

const (
	// defaultTimeout is enough for an election.
	defaultTimeout = 3 * time.Second
	// noRetries is for a caller that repeats requests itself.
	noRetries = -1
)

// Missing is the error of a topic that does not exist, or was deleted while it was read.
type Missing struct {
	Topic   string
	Deleted bool
}

func (m *Missing) Error() string {
	if m.Deleted {
		return fmt.Sprintf("the topic %s was deleted", m.Topic)
	}
	return fmt.Sprintf("there is no topic %s", m.Topic)
}

func (m *Missing) Unwrap() error { return kerr.UnknownTopicOrPartition }

// Describe returns the partitions of a topic and their leaders.
func Describe(ctx context.Context, client *kgo.Client, name string) (kadm.TopicDetail, error) {
	if kafka.CheckTopicName(name) != nil {
		return kadm.TopicDetail{}, &Missing{Topic: name}
	}
	request, topic := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client) // kadm would answer from its cache
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	if len(response.Topics) != 1 || response.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return kadm.TopicDetail{}, &Missing{Topic: name}
	}
	t := response.Topics[0]
	if err := kafkaerr.Code(t.ErrorCode, nil); err != nil {
		return kadm.TopicDetail{}, fmt.Errorf("topic %s: %w", name, err)
	}
	detail := kadm.TopicDetail{Topic: name, ID: t.TopicID, IsInternal: t.IsInternal, Partitions: make(kadm.PartitionDetails, len(t.Partitions))}
	for _, p := range t.Partitions {
		detail.Partitions[p.Partition] = kadm.PartitionDetail{Topic: name, Partition: p.Partition, Leader: p.Leader}
	}
	return detail, nil
}

// refresh reads the leaders and the partitions again.
func (t *Topic) refresh(ctx context.Context) error {
	now, err := Describe(ctx, t.Client, t.Detail.Topic)
	if _, missing := errors.AsType[*Missing](err); missing || err == nil && positions.Differ(now.ID, t.Detail.ID) {
		return &Missing{Topic: t.Detail.Topic, Deleted: true}
	}
	if err == nil {
		t.Detail = now
	}
	return err
}

// retry calls do until it succeeds, fails for good, or the timeout ends. Between two calls it looks for new leaders.
func (t *Topic) retry(ctx context.Context, do func() error) error {
	timeout := t.Timeout
	if timeout == 0 {
		timeout = defaultTimeout
	}
	var until time.Time
	for backoff := retry.Between(100*time.Millisecond, time.Second); ; {
		err := do()
		if err == nil || ctx.Err() != nil || !passing(err) {
			return err
		}
		if until.IsZero() {
			until = time.Now().Add(timeout)
		}
		if time.Now().After(until) || backoff.Wait(ctx) != nil {
			return err
		}
		if failed := t.refresh(ctx); failed != nil && ctx.Err() != nil {
			return err
		} else if failed != nil && !passing(failed) {
			return failed
		}
	}
}

// passing reports whether another leader, or the same one a moment later, may answer.
func passing(err error) bool {
	if _, missing := errors.AsType[*Missing](err); missing {
		return false
	}
	if code, ofBroker := errors.AsType[*kerr.Error](err); ofBroker {
		return code.Retriable && code != kerr.CorruptMessage
	}
	_, network := errors.AsType[net.Error](err)
	_, early := errors.AsType[*kgo.ErrFirstReadEOF](err)
	return network || early || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || kafkaerr.BrokerGone(err)
}
