package broker

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const (
	// shareStartsTimeout is how long a change of the notes waits for the controller.
	shareStartsTimeout = 10 * time.Second
	// shareEndsTimeout is how long a group's first configuration waits for the leaders of partitions.
	shareEndsTimeout = 3 * time.Second
)

// ShareStarts has the controller store and delete the notes about where share groups start: see metadata.ShareConfiguredKey and
// metadata.ShareEndsKey.
type ShareStarts struct {
	ends    Ends
	forward func(context.Context, controller.Caller, wire.Message, int16) (wire.Message, error)
	log     *slog.Logger

	ctx      context.Context
	stop     context.CancelFunc
	requests sync.WaitGroup
}

// NewShareStarts returns the client of a node. forward is Broker.Forward.
func NewShareStarts(ends Ends, forward func(context.Context, controller.Caller, wire.Message, int16) (wire.Message, error),
	log *slog.Logger) *ShareStarts {
	ends.Isolation = kafka.ReadCommitted // the jobs of open transactions are still to come
	s := &ShareStarts{ends: ends, forward: forward, log: log}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Record stores the present end offsets for groups that have just got their first setting. The client must get its response only
// afterwards, because it may then write jobs.
func (s *ShareStarts) Record(groups []string) {
	var parts []wire.IncrementalAlterConfigsRequestConfigs
	for n, part := range s.listEnds().Parts() {
		parts = append(parts, wire.IncrementalAlterConfigsRequestConfigs{Name: metadata.ShareEndsKey + strconv.Itoa(n), Value: &part})
	}
	ctx, cancel := context.WithTimeout(s.ctx, shareStartsTimeout)
	defer cancel()
	for _, group := range groups {
		if err := s.alter(ctx, group, parts...); err != nil {
			// Verdict: open: The start by time skips the jobs whose producers give them older timestamps.
			s.log.Warn("the end offsets of a share group's first configuration were not stored, so it will find its start by the records' "+
				"timestamps. If its producers set timestamps, set the start with `millrace group reset`", "group", group, "err", err)
		}
	}
}

// listEnds asks the leaders of all partitions. It repeats that for a moment, because new partitions and new leaders refuse at first.
func (s *ShareStarts) listEnds() metadata.ShareEnds {
	image, ends := s.ends.Image(), metadata.ShareEnds{}
	var unknown []kafka.TopicPartition
	for t := range image.Topics() {
		ends[t.ID] = slices.Repeat([]int64{kafka.NoOffset}, len(t.Partitions))
		if kafka.IsInternalTopic(t.Name) || t.Linked() { // a link may still be copying the history
			continue
		}
		for n := range int32(len(t.Partitions)) {
			unknown = append(unknown, kafka.TopicPartition{Topic: t.Name, Partition: n})
		}
	}
	ctx, cancel := context.WithTimeout(s.ctx, shareEndsTimeout)
	defer cancel()
	for backoff := retry.Between(20*time.Millisecond, 500*time.Millisecond); ; {
		known := s.ends.WithTimestamps(unknown, nil)(ctx)
		unknown = slices.DeleteFunc(unknown, func(tp kafka.TopicPartition) bool {
			end, found := known[tp]
			if found {
				ends[image.Topic(tp.Topic).ID][tp.Partition] = end.Offset
			}
			return found
		})
		if len(unknown) == 0 || backoff.Wait(ctx) != nil {
			return ends
		}
	}
}

// Forget is group.Options.ForgetConfigured.
func (s *ShareStarts) Forget(group string, done func(error)) {
	const opDelete = 1
	s.requests.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, shareStartsTimeout)
		defer cancel()
		err := s.alter(ctx, group, wire.IncrementalAlterConfigsRequestConfigs{Name: metadata.ShareConfiguredKey, ConfigOperation: opDelete})
		if err != nil {
			err = kafka.CoordinatorNotAvailable.Errorf("the controller has not deleted the start time of the group: %v", err)
		}
		done(err)
	})
}

func (s *ShareStarts) alter(ctx context.Context, group string, configs ...wire.IncrementalAlterConfigsRequestConfigs) error {
	request := &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{{
		ResourceType: int8(kafka.ResourceGroup), ResourceName: group, Configs: configs}}}
	caller := controller.Caller{Principal: "User:ANONYMOUS", ClientID: "group-coordinator", ViaBroker: true, Broker: s.ends.NodeID}
	response, err := s.forward(ctx, caller, request, 1)
	if err != nil {
		return err
	}
	for _, r := range response.(*wire.IncrementalAlterConfigsResponse).Responses {
		if r.ErrorMessage != nil && r.ErrorCode != kafka.None {
			return r.ErrorCode.Errorf("%s", *r.ErrorMessage)
		}
		err = refusal(r.ErrorCode)
	}
	return err
}

// Close ends the requests. The group coordinator is closed before.
func (s *ShareStarts) Close(context.Context) error {
	s.stop()
	s.requests.Wait()
	return nil
}
