package api

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/oldformat"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Produce, versions 0 to 13. Topics go by name, from version 13 on by id. Below version 3 the records may have an old message format.
//
// acks is 0 (no response; an error closes the connection), 1 or -1. From version 8 on the response says which records of a batch were refused
// (KIP-467), from version 10 on it names the current leader (KIP-951). A partition that appears twice in a request counts once, with its last
// records, as in Kafka. If those are malformed, Kafka silently stores the earlier ones; this broker does not. Only a client with the id
// adminClient may write to internal topics: operators remove groups and offsets in this way.
//
// The order of the checks is the order of the codes:
//
//	the whole request  a malformed first batch (CORRUPT_MESSAGE), a transactional one without a transactional id
//	                   (TRANSACTIONAL_ID_AUTHORIZATION_FAILED), batches of several producers (INVALID_PRODUCER_ID_MAPPING)
//	each partition     known, authorized, the records as sent (record.ValidateOptions.Sent), acks, the topic's schemas;
//	                   then what replica and commitlog say
//
// The path makes no garbage: the request is decoded into pooled memory, records are patched in the connection's own
// buffer, and the response is encoded into a pooled one.

// adminClient is the client id that may write to internal topics.
const adminClient = "__admin_client"

// errTooManyRefusals closes a connection after its earlier requests are answered. The producer then resends its batches in order.
var errTooManyRefusals = errors.New("the connection has too many refused batches to keep the later ones in order")

// produceCall is the pooled state of one Produce request in progress.
type produceCall struct {
	t       *Table
	r       *listener.Request
	in      wire.Produce
	append  replica.AppendRequest
	topics  []produceTopic
	encoder wire.ProduceEncoder
	parts   [1]wire.Part
	frame   []byte
	release func()
	// whole is the error that refuses the whole request. withMessages says that the response includes error messages.
	whole        error
	withMessages bool
	// transaction is the producer of the transactional batches; mixed is true when they have more than one.
	transaction producer
	mixed       bool
}

// producer is a producer of a transaction.
type producer struct {
	id    int64
	epoch int16
}

// produceTopic is a topic of the response: the next entries are its partitions.
type produceTopic struct {
	id         kafka.TopicID
	name       string
	partitions int
}

// newProduceCall takes a produceCall from the pool, or allocates one together with its callbacks.
func (t *Table) newProduceCall() *produceCall {
	if c, ok := t.produceCalls.Get().(*produceCall); ok {
		return c
	}
	c := &produceCall{}
	c.append.Done = func(*replica.AppendRequest) { c.respond() }
	c.release = c.recycle
	return c
}

func (t *Table) produce(r *listener.Request) {
	if r.Conn.Refused.Overflowed() {
		r.Fail(errTooManyRefusals)
		return
	}
	c := t.newProduceCall()
	c.t, c.r = t, r
	// A few bytes that name a partition must not cost hundreds.
	smallest := record.HeaderLen
	if r.Header.Version < 3 {
		smallest = record.MessageFormat{}.Size(&record.Record{})
	}
	c.in.MaxPartitions = max(manyPartitions, len(r.Body)/smallest)
	if err := c.in.Decode(r.Header.Version, r.Body); err != nil {
		c.recycle()
		r.Fail(err)
		return
	}
	a := &c.append
	a.Acks, a.Version, a.Timeout = c.in.Acks, r.Header.Version, time.Duration(c.in.TimeoutMs)*time.Millisecond
	a.Internal = r.Header.ClientID == adminClient
	a.Verified = false
	a.Client, a.Refused, a.Window = r.Conn.Client(), &r.Conn.Refused, &r.Conn.Window
	a.Entries, c.topics = a.Entries[:0], c.topics[:0]
	image := t.o.Image()
	c.whole, c.withMessages, c.transaction, c.mixed = nil, false, producer{id: record.NoProducerID}, false
	charged := int64(0) // for converted batches
	for i := range c.in.Topics {
		topic := &c.in.Topics[i]
		name := ""
		if r.Header.Version >= 13 {
			name = t.o.Replicas.TopicNameByID(topic.TopicID)
		} else if name = t.o.Replicas.TopicName(topic.Name); name == "" {
			name = string(topic.Name)
		}
		c.topics = append(c.topics, produceTopic{topic.TopicID, name, len(topic.Partitions)})
		denied := closedToClients(OpWrite, ResTopic, name) || t.o.Authorizer != nil && !(&call{Request: r, t: t}).allowed(OpWrite, ResTopic, name)
		validation := t.o.Schemas.Of(name)
		for j := range topic.Partitions {
			p := &topic.Partitions[j]
			e := c.entry()
			e.Topic, e.TopicID, e.Partition, e.Records = name, topic.TopicID, p.Index, p.Records
			transaction := c.validateFirstBatch(e)
			if r.Header.Version < 3 && !denied {
				charged += c.convert(e, image)
			}
			switch {
			case name == "" && r.Header.Version >= 13:
				e.Err = kafka.UnknownTopicID
			case denied:
				e.Err = kafka.TopicAuthorizationFailed
			case a.Acks < -1 || a.Acks > 1:
				e.Err = c.afterSent(e, image, kafka.InvalidRequiredAcks)
			case transaction != nil:
				c.validateTransaction(e, transaction, image)
			}
			if validation != nil && e.Err == nil && c.whole == nil {
				c.checkSchemas(validation, e, image)
			}
			if r.Header.Version < 7 && e.Err == nil && c.whole == nil && strangeCodec(e.Records) && image.Topic(name).Partition(p.Index) != nil {
				c.whole = kafka.UnknownServerError
			}
		}
	}
	if c.mixed && c.whole == nil {
		c.whole, c.withMessages = kafka.InvalidProducerIDMapping.Errorf("the request has transactional records of more than one producer"), true
	}
	for i := range a.Entries {
		if c.whole != nil {
			a.Entries[i].Err, a.Entries[i].RecordErrors = c.whole, nil
		}
	}
	c.regroup()
	if c.transaction.id != record.NoProducerID && c.whole == nil {
		c.admit(image)
	}
	c.in.Reset()
	t.o.Replicas.Append(a) // passes over the entries that have an error
	if charged > 0 {
		t.o.Budget.Release(charged)
	}
}

// convert replaces a message set by a batch. If that does not fit into the request's buffer, convert charges the budget for it,
// and returns the amount.
func (c *produceCall) convert(e *replica.AppendEntry, image *metadata.Image) (charged int64) {
	if !record.IsOld(e.Records) || c.whole != nil {
		return 0
	}
	if image.Topic(e.Topic).Partition(e.Partition) == nil {
		e.Err = kafka.UnknownTopicOrPartition
		return 0
	}
	sent := len(e.Records)
	e.Records, e.Err = oldformat.Up(c.t.o.Budget, e.Records)
	if len(e.Records) > sent {
		charged = int64(len(e.Records))
		c.t.o.Budget.Charge(charged)
	}
	return charged
}

// entry appends an entry to the request. It may move the earlier entries, so pointers to them become invalid.
func (c *produceCall) entry() *replica.AppendEntry {
	c.append.Entries = append(c.append.Entries, replica.AppendEntry{BaseOffset: -1, LogAppendTime: -1, LogStartOffset: -1})
	return &c.append.Entries[len(c.append.Entries)-1]
}

// validateFirstBatch checks the first batch of an entry for an error that refuses the whole request, and returns it when it is one of a
// transaction.
func (c *produceCall) validateFirstBatch(e *replica.AppendEntry) record.Batch {
	first, err := record.First(e.Records)
	switch {
	case c.whole != nil:
	case err != nil:
		c.whole, c.withMessages = err, true
	case first == nil || first.Magic() != 2 || !first.Transactional():
	case c.in.TransactionalID == nil || !(&call{Request: c.r, t: c.t}).allowed(OpWrite, ResTxnID, string(c.in.TransactionalID)):
		c.whole = kafka.TransactionalIDAuthorizationFailed
	case len(first) < record.HeaderLen: // too short to name a producer; its partition refuses it
	case first.ProducerID() > record.NoProducerID: // without a producer id it belongs to no transaction, and is stored like any other batch
		return first
	}
	return nil
}

// strangeCodec reports whether the first batch is compressed with a codec that does not exist. Below version 7 Kafka looks
// at the codec to refuse zstd, and fails the whole request at one that it does not know.
func strangeCodec(records []byte) bool {
	first, err := record.First(records)
	return err == nil && first != nil && first.Magic() == 2 && !first.Codec().Known()
}

// afterSent returns the error of a partition for which something else than its records is wrong. Kafka finds an unknown
// partition, and records that are malformed as they were sent, before it finds that.
func (c *produceCall) afterSent(e *replica.AppendEntry, image *metadata.Image, otherwise error) error {
	if image.Topic(e.Topic).Partition(e.Partition) == nil {
		return kafka.UnknownTopicOrPartition
	}
	o := record.ValidateOptions{ProduceVersion: c.r.Header.Version}
	if err := o.Sent(e.Records); err != nil {
		return err
	}
	return otherwise
}

// regroup gives the response Kafka's shape: each topic once, no topic without partitions, and only the last entry for a partition. The hot
// path only checks whether there is anything to do.
func (c *produceCall) regroup() {
	entries := c.append.Entries
	if !c.scattered() {
		return
	}
	type topicEntries struct {
		topic produceTopic
		last  map[int32]int // by partition
		order []int32
	}
	var topics []*topicEntries
	byName := make(map[produceTopic]*topicEntries)
	next := 0
	for _, topic := range c.topics {
		key := produceTopic{id: topic.id, name: topic.name}
		for range topic.partitions {
			t := byName[key]
			if t == nil {
				t = &topicEntries{topic: key, last: make(map[int32]int)}
				byName[key] = t
				topics = append(topics, t)
			}
			p := entries[next].Partition
			if _, seen := t.last[p]; !seen {
				t.order = append(t.order, p)
			}
			t.last[p] = next
			next++
		}
	}
	kept := make([]replica.AppendEntry, 0, len(entries))
	c.topics = c.topics[:0]
	for _, t := range topics {
		t.topic.partitions = len(t.order)
		c.topics = append(c.topics, t.topic)
		for _, p := range t.order {
			from := &entries[t.last[p]]
			kept = append(kept, replica.AppendEntry{Topic: from.Topic, TopicID: from.TopicID, Partition: from.Partition, Records: from.Records, Err: from.Err,
				RecordErrors: from.RecordErrors, BaseOffset: -1, LogAppendTime: -1, LogStartOffset: -1})
		}
	}
	c.append.Entries = kept
}

// scattered reports whether the request has a topic without partitions, or names a topic or a partition twice.
func (c *produceCall) scattered() bool {
	next := 0
	for i := range c.topics {
		t := &c.topics[i]
		if t.partitions == 0 {
			return true
		}
		if len(c.topics) <= 16 {
			for j := range i {
				if c.topics[j].id == t.id && c.topics[j].name == t.name {
					return true
				}
			}
		}
		if repeats(c.append.Entries[next : next+t.partitions]) {
			return true
		}
		next += t.partitions
	}
	if len(c.topics) <= 16 {
		return false
	}
	seen := make(map[produceTopic]struct{}, len(c.topics))
	for _, t := range c.topics {
		seen[produceTopic{id: t.id, name: t.name}] = struct{}{}
	}
	return len(seen) < len(c.topics)
}

// repeats reports whether two entries of a topic are for one partition.
func repeats(entries []replica.AppendEntry) bool {
	if len(entries) <= 16 {
		for i := range entries {
			for j := range i {
				if entries[i].Partition == entries[j].Partition {
					return true
				}
			}
		}
		return false
	}
	seen := make(map[int32]struct{}, len(entries))
	for i := range entries {
		seen[entries[i].Partition] = struct{}{}
	}
	return len(seen) < len(entries)
}

// respond encodes the results and completes the request.
func (c *produceCall) respond() {
	r, version := c.r, c.r.Header.Version
	c.refuseCopies()
	if c.append.Acks == 0 {
		for i := range c.append.Entries {
			if err := c.append.Entries[i].Err; err != nil {
				c.recycle()
				r.Fail(err) // without a response, this is how the producer learns of it
				return
			}
		}
		c.recycle()
		r.Complete(wire.Response{})
		return
	}
	c.encoder.Begin(c.frame[:0], version, r.Header.CorrelationID, len(c.topics))
	var leaders []int32
	next := 0
	for _, topic := range c.topics {
		c.encoder.Topic(topic.id, topic.name, topic.partitions)
		for range topic.partitions {
			e := &c.append.Entries[next]
			next++
			result := wire.ProduceResult{Index: e.Partition, BaseOffset: e.BaseOffset, LogAppendTimeMs: e.LogAppendTime, LogStartOffset: e.LogStartOffset, LeaderID: -1, LeaderEpoch: -1}
			if e.Err != nil {
				leaders = c.refuse(&result, e, leaders)
			}
			c.encoder.Partition(&result)
		}
	}
	c.frame = c.encoder.End(r.ThrottleMs(), c.endpoints(leaders))
	c.parts[0] = wire.Part{Bytes: c.frame}
	r.Complete(wire.Response{Parts: c.parts[:], OnRelease: c.release})
}

// refuse fills in what went wrong. Kafka gives a message only where records were looked at one by one, and where the
// request is refused as a whole.
func (c *produceCall) refuse(result *wire.ProduceResult, e *replica.AppendEntry, leaders []int32) []int32 {
	result.Err = kafka.CodeOf(e.Err)
	if result.Err == kafka.UnknownServerError {
		c.t.complain("a produce request failed for a partition, and the client gets an error; look for earlier errors about this "+
			"partition or its log directory", logged.ProduceFailed, "topic", e.Topic, "partition", e.Partition, "err", e.Err)
	}
	if result.Err == kafka.KafkaStorageError && c.r.Header.Version < 3 { // these clients do not know that it is retriable
		result.Err = kafka.NotLeaderOrFollower
	}
	for _, one := range e.RecordErrors {
		text := one.Message
		result.RecordErrors = append(result.RecordErrors, wire.ProduceResponseRecordErrors{BatchIndex: int32(one.Index), BatchIndexErrorMessage: &text})
	}
	if message := kafka.MessageOf(e.Err); message != nil && (len(e.RecordErrors) > 0 || c.withMessages) {
		result.Message = *message
	}
	if e.Leader.Known {
		result.LeaderID, result.LeaderEpoch = e.Leader.Leader, e.Leader.Epoch
		leaders = append(leaders, e.Leader.Leader)
	}
	return leaders
}

// endpoints says how the leaders that were named can be reached (KIP-951).
func (c *produceCall) endpoints(leaders []int32) []wire.ProduceResponseNodeEndpoints {
	if len(leaders) == 0 {
		return nil
	}
	var out []wire.ProduceResponseNodeEndpoints
	(&call{Request: c.r, image: c.t.o.Image(), t: c.t}).eachEndpoint(leaders, func(id int32, host string, port int32, rack *string) {
		out = append(out, wire.ProduceResponseNodeEndpoints{NodeID: id, Host: host, Port: port, Rack: rack})
	})
	return out
}

// recycle forgets the request. Memory that a large one needed is not kept.
func (c *produceCall) recycle() {
	t := c.t
	c.r, c.t, c.whole, c.append.Refused, c.append.Window = nil, nil, nil, nil, nil
	if cap(c.append.Entries) > 4096 || cap(c.frame) > 256<<10 {
		return
	}
	clear(c.append.Entries)
	c.append.Entries = c.append.Entries[:0]
	clear(c.topics)
	c.topics = c.topics[:0]
	t.produceCalls.Put(c)
}
