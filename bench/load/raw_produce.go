package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// produceRaw sends the same records again and again, to the partitions in turn.
func produceRaw(ctx context.Context, o options, t topic, m *meter) error {
	batch, records, err := makeBatch(o.values, o.batchBytes, o.codec)
	if err != nil {
		return err
	}
	var clients errgroup.Group
	for i := range o.clients {
		for leader, partitions := range t.byLeader(func(int) bool { return true }) {
			s := &rawSender{options: o, meter: m, index: i, records: records, batch: len(batch), partitions: partitions}
			s.batches = min(o.batches, len(partitions))
			s.rate = o.rate * float64(len(partitions)) / float64(len(t.leaders)*o.clients*records*s.batches)
			s.prepare(t, batch)
			clients.Go(func() error { return s.run(ctx, leader) })
		}
	}
	return clients.Wait()
}

// rawSender is one connection to one leader. Its rate is in requests per second.
type rawSender struct {
	options
	meter          *meter
	index          int // among the clients
	partitions     []int32
	records, batch int // the records and the bytes of a batch
	request        *kmsg.ProduceRequest
	producerID     int64
	sent           int // batches
}

func (s *rawSender) prepare(t topic, batch []byte) {
	batches := make([]kmsg.ProduceRequestTopicPartition, s.batches)
	for i := range batches {
		batches[i].Records = slices.Clone(batch)
	}
	s.request = kmsg.NewPtrProduceRequest()
	s.request.Version = t.version(s.request)
	s.request.Acks = acknowledgements[s.acks].wire
	s.request.TimeoutMillis = 30_000
	s.request.Topics = []kmsg.ProduceRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: batches}}
}

// advance addresses the request to the next partitions. The clients begin at different ones.
func (s *rawSender) advance() {
	batches, n := s.request.Topics[0].Partitions, len(s.partitions)
	for i := range batches {
		batches[i].Partition = s.partitions[(s.sent+s.index*n/s.clients)%n]
		if s.idempotent {
			setProducer(batches[i].Records, s.producerID, s.sent/n*s.records)
		}
		s.sent++
	}
}

func (s *rawSender) initProducerID(conn *connection) error {
	request := kmsg.NewPtrInitProducerIDRequest()
	for {
		if _, err := conn.Write(frameOf(request)); err != nil {
			return err
		}
		response := kmsg.NewPtrInitProducerIDResponse()
		if err := conn.read(response); err != nil {
			return err
		}
		if err := kerr.ErrorForCode(response.ErrorCode); !kerr.IsRetriable(err) {
			s.producerID = response.ProducerID
			return err
		}
		time.Sleep(10 * time.Millisecond) // the broker is asking the controller for a block of ids
	}
}

func (s *rawSender) run(ctx context.Context, leader string) error {
	conn, err := s.connect(ctx, leader)
	if err != nil {
		return ending(ctx, err)
	}
	defer conn.Close()
	if s.idempotent {
		if err := s.initProducerID(conn); err != nil {
			return fmt.Errorf("get a producer id: %w", err)
		}
	}
	both, ctx := errgroup.WithContext(ctx)
	waiting := make(chan time.Time, s.inflight-1) // when the requests in flight were due; receive holds the oldest
	both.Go(func() error {
		defer close(waiting)
		return s.send(ctx, conn, waiting)
	})
	both.Go(func() error { return s.receive(conn, waiting) })
	return both.Wait()
}

func (s *rawSender) send(ctx context.Context, conn *connection, waiting chan<- time.Time) error {
	if s.rate > 0 { // the clients take turns instead of sending at the same instant
		time.Sleep(time.Duration(float64(time.Second) / s.rate * float64(s.index) / float64(s.clients)))
	}
	var frame []byte
	return pace(ctx, s.rate, func(due time.Time) error {
		if s.acks != "0" {
			select {
			case waiting <- due:
			case <-ctx.Done():
				return nil
			}
		}
		s.advance()
		frame = formatter.AppendRequest(frame[:0], s.request, 0)
		if _, err := conn.Write(frame); err != nil {
			return err
		}
		if s.acks == "0" {
			s.acknowledged(due)
		}
		return nil
	})
}

func (s *rawSender) receive(conn *connection, waiting <-chan time.Time) error {
	response := kmsg.NewPtrProduceResponse()
	response.Version = s.request.Version
	for due := range waiting {
		err := conn.read(response)
		if err != nil {
			return fmt.Errorf("produce: %w", err)
		}
		for _, p := range response.Topics[0].Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
		if err != nil {
			s.meter.failed(err)
			continue
		}
		s.acknowledged(due)
	}
	return nil
}

func (s *rawSender) acknowledged(due time.Time) {
	records := s.batches * s.records
	s.meter.done(records, records*s.recordSize, s.batches*s.batch, time.Since(due))
}
