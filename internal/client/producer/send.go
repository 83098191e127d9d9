package producer

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// node is a broker that leads partitions.
type node struct {
	requests int     // that are not answered
	writing  *flight // a request that is not yet written to the connection; the next one would overtake it
}

// flight is one Produce request, with at most one batch of each partition.
type flight struct {
	node    int32
	size    int
	lanes   []*lane
	ids     [][16]byte // of the topics
	batches []*batch
}

// send is the loop that takes batches from the lanes.
func (p *Producer) send() {
	compressor := record.NewCompressor()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
		}
		p.mu.Lock()
		flights, next := p.gather(time.Now())
		p.mu.Unlock()
		p.callPromises()
		for _, f := range flights { // nothing changes a batch that is in flight
			request := p.request(f, compressor)
			p.loops.Go(func() { p.fly(f, request) })
		}
		timer.Reset(next)
	}
}

// gather takes what can be sent now, and returns when to look again.
func (p *Producer) gather(now time.Time) (flights []*flight, next time.Duration) {
	next = time.Minute
	soon := func(d time.Duration) { next = min(next, max(d, time.Millisecond)) }
	byNode := make(map[int32]*flight)
	for _, t := range p.topics {
		for _, l := range t.lanes {
			if l.flying == 0 {
				p.expire(l, now)
			}
			b := l.first()
			if b == nil || l.refused {
				continue
			}
			if p.DeliveryTimeout > 0 {
				soon(b.made.Add(p.DeliveryTimeout).Sub(now))
			}
			n := p.nodes[l.leader]
			switch wait := l.pause.Sub(now); {
			case wait > 0:
				soon(wait)
				continue
			case l.leader < 0 || n == nil:
				p.stale = true
				continue
			case p.Idempotent && l.identity == noIdentity:
				if p.id == noIdentity {
					p.identify()
					continue
				}
				l.identity, l.sequence = p.id, 0
			}
			if wait := b.made.Add(p.Linger).Sub(now); wait > 0 && !b.full && !b.sent && p.flushing == 0 && p.buffered < p.BufferMemory/2 {
				soon(wait)
				continue
			}
			if n.writing != nil || n.requests >= p.InFlight || !p.mayFly(l) {
				continue // its response wakes the sender
			}
			f := byNode[l.leader]
			if f == nil {
				f = &flight{node: l.leader}
				byNode[l.leader], flights = f, append(flights, f)
			} else if f.size+b.size > p.RequestSize {
				soon(0)
				continue
			}
			f.add(l, b)
			if p.Idempotent && !b.sent {
				b.sequence = l.sequence
				l.sequence = record.AddSequence(l.sequence, int32(len(b.entries)))
			}
			b.sent, b.full, b.flying, b.number = true, true, true, l.sends
			l.sends++
			l.flying++
		}
	}
	for _, f := range flights {
		p.nodes[f.node].requests++
		p.nodes[f.node].writing = f
	}
	if p.stale {
		soon(p.refresh(now))
	}
	return flights, next
}

func (f *flight) add(l *lane, b *batch) {
	f.lanes, f.ids, f.batches, f.size = append(f.lanes, l), append(f.ids, l.topic.id), append(f.batches, b), f.size+b.size
}

// first returns the first batch that is not in flight.
func (l *lane) first() *batch {
	for _, b := range l.batches {
		if !b.flying {
			return b
		}
	}
	return nil
}

// remembered is how many batches of a producer a broker recognizes when they come again. A batch whose connection broke may have been
// stored, so no more than these may follow it; one that may have been stored is sent again alone.
const remembered = 5

// mayFly reports whether the next batch may be sent behind others that are not answered. A broker must not store it where it refuses
// one of those. It sees that by the sequences, once it knows the producer: of one that it does not know it takes any sequence. Without
// sequences the others must surely not be refused as too large, which is so when it has stored one of their size.
func (p *Producer) mayFly(l *lane) bool {
	switch {
	case l.flying == 0 || p.Unacknowledged:
		return true
	case p.Idempotent:
		oldest := l.batches[0]
		return l.known && !oldest.unsure && l.sends-oldest.number < remembered
	}
	for _, before := range l.batches {
		if !before.flying {
			break
		}
		if before.size > l.accepted {
			return false
		}
	}
	return true
}

// expire gives up on batches that are older than delivery.timeout.ms. None of the lane is in flight.
func (p *Producer) expire(l *lane, now time.Time) {
	if p.DeliveryTimeout == 0 {
		return
	}
	for len(l.batches) > 0 && now.Sub(l.batches[0].made) >= p.DeliveryTimeout {
		b := l.batches[0]
		p.drop(l, 0)
		p.settle(b, &Expired{Topic: l.topic.name, Partition: l.partition, Records: len(b.entries), After: p.DeliveryTimeout, Reason: b.reason, Unsure: b.unsure})
	}
}

// request makes the request of a flight.
func (p *Producer) request(f *flight, c *record.Compressor) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.TimeoutMillis = int32(p.RequestTimeout.Milliseconds())
	topics := make(map[*topic]int)
	for i, l := range f.lanes {
		at, ok := topics[l.topic]
		if !ok {
			at = len(r.Topics)
			topics[l.topic] = at
			t := kmsg.NewProduceRequestTopic()
			t.Topic, t.TopicID = l.topic.name, f.ids[i]
			r.Topics = append(r.Topics, t)
		}
		partition := kmsg.NewProduceRequestTopicPartition()
		partition.Partition, partition.Records = l.partition, f.batches[i].encode(p, l.identity, c)
		r.Topics[at].Partitions = append(r.Topics[at].Partitions, partition)
	}
	return r
}

// OnBrokerWrite is the hook of the client that tells when a request is on its connection, so that the next cannot overtake it.
func (p *Producer) OnBrokerWrite(meta kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == (&kmsg.ProduceRequest{}).Key() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if n := p.nodes[meta.NodeID]; n != nil {
			n.writing = nil
			p.rouse()
		}
	}
}

// fly sends a request and hands each batch its response.
func (p *Producer) fly(f *flight, request *kmsg.ProduceRequest) {
	ctx := p.ctx
	if p.DeliveryTimeout > 0 {
		oldest := f.batches[0].made
		for _, b := range f.batches {
			if b.made.Before(oldest) {
				oldest = b.made
			}
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, oldest.Add(p.DeliveryTimeout))
		defer cancel()
	}
	response, err := p.client.Broker(int(f.node)).Request(ctx, request)
	p.mu.Lock()
	n := p.nodes[f.node]
	if n.requests--; err != nil && n.writing == f { // it may have failed before it was written
		n.writing = nil
	}
	for i, l := range f.lanes {
		b := f.batches[i]
		b.err, b.flying = err, false
		switch {
		case err != nil:
			b.unsure, p.stale = true, true
		case !p.Unacknowledged:
			b.err = batchError(response.(*kmsg.ProduceResponse), l, f.ids[i])
		}
		if errors.Is(b.err, kerr.RequestTimedOut) || errors.Is(b.err, kerr.NotEnoughReplicasAfterAppend) {
			b.unsure = true
		}
		l.flying--
		if b.err == nil || errors.Is(b.err, kerr.DuplicateSequenceNumber) {
			l.accepted, l.known = max(l.accepted, b.size), true
			l.take(slices.Index(l.batches, b))
			p.settle(b, nil)
			if l.waiting && !l.refused {
				l.waiting = false
				p.Waiting(l.topic.name, l.partition, nil)
			}
		} else {
			l.refused = true
		}
		if l.refused && l.flying == 0 {
			p.handleRefused(l, time.Now())
		}
	}
	p.rouse()
	p.mu.Unlock()
	p.callPromises()
}

// batchError returns the error that a response has for a batch.
func batchError(response *kmsg.ProduceResponse, l *lane, id [16]byte) error {
	for _, t := range response.Topics {
		if t.Topic != l.topic.name && (t.TopicID != id || id == [16]byte{}) {
			continue
		}
		for _, p := range t.Partitions {
			if p.Partition != l.partition {
				continue
			}
			code := kerr.ErrorForCode(p.ErrorCode)
			if typed, ok := errors.AsType[*kerr.Error](code); ok && p.ErrorMessage != nil && *p.ErrorMessage != "" {
				return detail(typed, "%s", *p.ErrorMessage)
			}
			return code
		}
	}
	return errors.New("the broker's answer leaves out the partition")
}

// take takes a batch out of the lane.
func (l *lane) take(at int) {
	if at == 0 {
		l.batches = l.batches[1:]
		return
	}
	l.batches = slices.Delete(l.batches, at, at+1)
}

// drop takes a batch that was not acknowledged out of the lane. Those behind it that were sent take its numbers. Where a broker may
// have stored it, the next number is not known, and the lane starts again with another producer id or epoch.
func (p *Producer) drop(l *lane, at int) {
	b := l.batches[at]
	l.take(at)
	switch {
	case !b.sent:
	case b.unsure:
		p.renew(l)
	default:
		for _, after := range l.batches[at:] {
			if after.sent {
				after.sequence = back(after.sequence, len(b.entries))
			}
		}
		l.sequence = back(l.sequence, len(b.entries))
	}
}

// back is a sequence that is n lower; before 0 comes 2^31-1.
func back(sequence int32, n int) int32 { return int32((int64(sequence) - int64(n)) & (1<<31 - 1)) }

// renew has the lane get an identity that no broker knows, with which its numbers begin at 0.
func (p *Producer) renew(l *lane) {
	if p.id == l.identity {
		p.id = noIdentity
	}
	l.identity, l.known = noIdentity, false
	for _, b := range l.batches {
		b.sent = false
	}
}

// handleRefused decides what to do with the batches that a broker has refused. None of the lane is in flight.
func (p *Producer) handleRefused(l *lane, now time.Time) {
	l.refused = false
	cause := true // the batch is refused for its own sake; those behind it are refused for its absence
	for at := 0; at < len(l.batches) && l.batches[at].full; at++ {
		b := l.batches[at]
		err := b.err
		if err == nil {
			continue
		}
		b.err, b.reason = nil, err
		code, fromBroker := errors.AsType[*kerr.Error](err)
		network, _ := errors.AsType[*net.OpError](err)
		if !cause && code == kerr.OutOfOrderSequenceNumber {
			continue // the one before it is sent again first
		}
		if network == nil || network.Op != "dial" { // what was never sent is tried until delivery.timeout.ms
			b.tries++
		}
		again := b.tries <= p.Retries
		switch {
		case code == kerr.MessageTooLarge && len(b.entries) > 1:
			one, two := b.split()
			l.batches = slices.Replace(l.batches, at, at+1, one, two)
			at++
		case again && !fromBroker: // the broker could not be reached, or the connection broke
			l.pause = now.Add(p.Backoff)
		case again && code == kerr.OutOfOrderSequenceNumber && b.tries == 1: // it came before its predecessor
		case again && p.Idempotent && (code == kerr.OutOfOrderSequenceNumber || code == kerr.UnknownProducerID || code == kerr.InvalidProducerEpoch):
			p.renew(l) // the broker has forgotten this producer
			l.pause = now.Add(p.Backoff)
		case again && code.Retriable:
			l.pause, p.stale = now.Add(p.Backoff), true
			if p.Waiting != nil && cause {
				l.waiting = true
				p.Waiting(l.topic.name, l.partition, err)
			}
		default:
			if !fromBroker {
				err = detail(kerr.NetworkException, "Disconnected from node %d (%v)", l.leader, err)
			}
			p.drop(l, at)
			p.settle(b, err)
			at--
		}
		cause = false
	}
}

// identify asks for an identity.
func (p *Producer) identify() {
	if p.identifying {
		return
	}
	p.identifying = true
	p.loops.Go(func() {
		request := kmsg.NewPtrInitProducerIDRequest()
		request.ProducerID, request.ProducerEpoch = noIdentity.id, noIdentity.epoch
		response, err := request.RequestWith(p.ctx, p.client)
		if err == nil {
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		p.mu.Lock()
		p.identifying = false
		code, fromBroker := errors.AsType[*kerr.Error](err)
		switch {
		case err == nil:
			p.id = identity{response.ProducerID, response.ProducerEpoch}
		case fromBroker && !code.Retriable:
			p.refuse(err)
		default:
			time.AfterFunc(p.Backoff, p.rouse)
		}
		p.rouse()
		p.mu.Unlock()
		p.callPromises()
	})
}

// refuse ends all records: nothing can be written at all.
func (p *Producer) refuse(err error) {
	p.refusal = err
	for _, t := range p.topics {
		for _, l := range t.lanes {
			for _, b := range l.batches {
				p.settle(b, err)
			}
			l.batches = nil
		}
	}
	p.changed.Broadcast()
}

// refresh asks for the leaders of all topics, and returns when to look again.
func (p *Producer) refresh(now time.Time) time.Duration {
	if wait := p.refreshed.Add(p.Backoff).Sub(now); p.refreshing || wait > 0 {
		return max(wait, p.Backoff)
	}
	p.refreshing, p.refreshed, p.stale = true, now, false
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = !p.NoCreate // as Kafka's producer asks for it; the broker decides
	for name := range p.topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		request.Topics = append(request.Topics, t)
	}
	p.loops.Go(func() {
		ctx, cancel := context.WithTimeout(p.ctx, p.RequestTimeout)
		defer cancel()
		response, err := request.RequestWith(ctx, p.client)
		p.mu.Lock()
		p.refreshing = false
		if err == nil {
			p.learn(response)
		} else {
			p.stale = true
		}
		p.rouse()
		p.changed.Broadcast()
		p.mu.Unlock()
	})
	return p.Backoff
}

// learn takes over what the metadata say.
func (p *Producer) learn(response *kmsg.MetadataResponse) {
	for _, b := range response.Brokers {
		if p.nodes[b.NodeID] == nil {
			p.nodes[b.NodeID] = &node{}
		}
	}
	for _, m := range response.Topics {
		if m.Topic == nil || p.topics[*m.Topic] == nil {
			continue
		}
		t := p.topics[*m.Topic]
		if code, ok := errors.AsType[*kerr.Error](kerr.ErrorForCode(m.ErrorCode)); ok {
			if p.stale = true; !code.Retriable && len(t.lanes) == 0 {
				t.refusal = code
			}
			continue
		}
		t.id = m.TopicID
		for len(t.lanes) < len(m.Partitions) {
			t.lanes = append(t.lanes, &lane{topic: t, partition: int32(len(t.lanes)), leader: -1, identity: noIdentity})
		}
		for _, partition := range m.Partitions {
			if int(partition.Partition) < len(t.lanes) {
				t.lanes[partition.Partition].leader = partition.Leader
			}
		}
	}
}
