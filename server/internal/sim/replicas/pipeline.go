package replicas

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
	"github.com/millrace-io/millrace/server/internal/inflight"
	"github.com/millrace-io/millrace/server/internal/replica"
)

const (
	// maxInFlight is the limit of idempotent producers for one partition.
	maxInFlight = 5
	// maxPipelines is how many pipelining producers run at once.
	maxPipelines = 12
	// firstPipelineID is above the ids of all other producers.
	firstPipelineID = 1 << 40
	produceTimeout  = 3 * time.Second
)

// pipeline is an idempotent producer that behaves like librdkafka. It writes a few batches of one record to a partition.
//
//   - It takes the acknowledgement of a batch for that of all earlier ones.
//   - After an error it waits for all responses, and resends from the first unacknowledged batch.
//   - It sends new batches to a new leader while earlier ones are still on their way to the previous leader.
//
// Its metadata is that of a random broker, so it often knows a leader before that broker does. Every record must be stored once and in
// order. OUT_OF_ORDER_SEQUENCE_NUMBER is a violation too, because librdkafka then duplicates records or aborts its transaction.
type pipeline struct {
	w             *world
	id            int64
	partition     int32
	transactional bool
	// Invariant: delivered <= fresh <= total. next is the sequence that is sent next, and fresh the first that was never sent.
	delivered, next, fresh, total int32
	inFlight                      int
	// draining is true from an error until no batch is in flight.
	draining    bool
	leader      *node
	leaderEpoch int32
	connections map[*node]*connection
}

// connection delivers the requests of a producer to one run of a broker, in order.
type connection struct {
	node       *node
	generation int
	refused    refused.Batches
	window     inflight.Window
	// lastArrival is when the last request that was sent reaches the broker.
	lastArrival time.Duration
}

// startPipelines starts producers until the faults end.
func (w *world) startPipelines() {
	if !w.chaos {
		return
	}
	w.after(w.between(10*time.Millisecond, 100*time.Millisecond), w.startPipelines)
	if w.runningPipelines() == maxPipelines {
		return
	}
	p := &pipeline{
		w: w, id: firstPipelineID + int64(len(w.pipelines)), partition: w.rng.Int32N(partitions), transactional: w.one(3),
		total: 2 + w.rng.Int32N(7), leaderEpoch: kafka.NoEpoch, connections: map[*node]*connection{},
	}
	w.pipelines = append(w.pipelines, p)
	p.step()
}

func (w *world) runningPipelines() (n int) {
	for _, p := range w.pipelines {
		if p.delivered < p.total {
			n++
		}
	}
	return n
}

// step sends the next batch if the producer may, and plans the next step.
func (p *pipeline) step() {
	w := p.w
	if p.delivered == p.total {
		w.report.Pipelined += int(p.total)
		return
	}
	w.after(w.between(time.Millisecond, 40*time.Millisecond), p.step)
	if p.inFlight == 0 {
		p.draining = false
		p.next = p.delivered
	}
	if p.draining || p.next == min(p.total, p.delivered+maxInFlight) {
		return
	}
	if n, epoch := w.leader(p.partition); epoch > p.leaderEpoch && (p.inFlight == 0 || p.next == p.fresh) {
		p.leader, p.leaderEpoch = n, epoch
	}
	if p.leader != nil && p.leader.m != nil && p.leader.image != nil {
		p.send()
	}
}

func (p *pipeline) send() {
	w, sequence := p.w, p.next
	c := p.connections[p.leader]
	if c == nil || (c.generation != c.node.generation && p.inFlight == 0) {
		c = &connection{node: p.leader, generation: p.leader.generation}
		p.connections[p.leader] = c
	}
	p.inFlight++
	p.next++
	p.fresh = max(p.fresh, p.next)
	c.lastArrival = max(c.lastArrival, w.now) + w.between(time.Millisecond, 60*time.Millisecond)
	w.after(c.lastArrival-w.now, func() {
		if c.generation != c.node.generation {
			p.takeResponse(sequence, kafka.NetworkException)
			return
		}
		p.awaitResponse(c, sequence, p.serve(c, sequence), w.now+produceTimeout)
	})
}

func (p *pipeline) name() string { return fmt.Sprintf("producer %d", p.id-firstPipelineID) }

// serve hands a batch to the broker, as api does. The transaction coordinator is sometimes unavailable.
func (p *pipeline) serve(c *connection, sequence int32) (outcome func() error) {
	o := record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = p.id, 0, sequence, p.transactional
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Appendf(nil, "%s:%d", p.name(), sequence)})
	e := replica.AppendEntry{Topic: topic, Partition: p.partition, Records: b.Build(nil)}
	if p.transactional {
		header := record.Header{ProducerID: p.id, BaseSequence: sequence}
		e.Guard, e.Err = c.node.m.BeginVerification(&e, &header, p.id%2 == 0)
		if e.Err == nil && p.w.chaos && p.w.one(10) {
			e.Err = kafka.NotEnoughReplicas
		}
	}
	return c.node.submit(&replica.AppendRequest{
		Acks: -1, Version: 12, Verified: p.transactional, Refused: &c.refused, Window: &c.window, Entries: []replica.AppendEntry{e},
	}, nil)
}

func (p *pipeline) awaitResponse(c *connection, sequence int32, outcome func() error, deadline time.Duration) {
	p.w.after(p.w.between(time.Millisecond, 50*time.Millisecond), func() {
		switch err := outcome(); {
		case c.generation != c.node.generation:
			p.takeResponse(sequence, kafka.NetworkException)
		case err != errPending:
			p.takeResponse(sequence, err)
		case p.w.now > deadline:
			p.takeResponse(sequence, kafka.RequestTimedOut)
		default:
			p.awaitResponse(c, sequence, outcome, deadline)
		}
	})
}

func (p *pipeline) takeResponse(sequence int32, err error) {
	p.inFlight--
	code := kafka.CodeOf(err)
	p.w.transcript.Routine(p.w.now, "%s gets %s for sequence %d in partition %d", p.name(), code, sequence, p.partition)
	if err == nil {
		p.delivered = max(p.delivered, sequence+1)
		return
	}
	p.draining = true
	if !code.Retriable() && p.w.pipelineError == nil {
		p.w.pipelineError = fmt.Errorf("%s got %s at %v: %w", p.name(), code, p.w.now, err)
	}
}

// pipelinesDone returns an error while a producer has undelivered records.
func (w *world) pipelinesDone() error {
	if n := w.runningPipelines(); n > 0 && w.pipelineError == nil {
		return fmt.Errorf("%d pipelining producers are blocked", n)
	}
	return nil
}

// checkPipelines compares the logs with what the producers have reported as delivered.
func (w *world) checkPipelines() {
	stored := map[string][]string{}
	for p := range int32(partitions) {
		log, err := w.nodes[w.head.partition(p).Leader-1].whole(p, everything)
		if err != nil {
			w.fail("the leader of partition %d cannot be read: %v", p, err)
		}
		w.each(log, func(_ int64, value string) {
			name, sequence, _ := strings.Cut(value, ":")
			stored[name] = append(stored[name], sequence)
		}, 0)
	}
	for _, p := range w.pipelines {
		var delivered []string
		for sequence := range p.delivered {
			delivered = append(delivered, fmt.Sprint(sequence))
		}
		if p.delivered == p.total && !slices.Equal(stored[p.name()], delivered) {
			w.fail("%s (transactional: %t) has reported the sequences %v as delivered, but partition %d has %v",
				p.name(), p.transactional, delivered, p.partition, stored[p.name()])
		}
	}
	if w.pipelineError != nil {
		w.fail("%v", w.pipelineError)
	}
}
