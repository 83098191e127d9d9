package api

import (
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Fetch, versions 4 to 18. Topics go by name, from version 13 on by id. Incremental sessions (KIP-227) from version 7 on, leader epochs from
// version 9 on, diverging epochs from version 12 on, hints of the new leader from version 16 on. Clients of versions 4 and 5 may not know
// KAFKA_STORAGE_ERROR, and get NOT_LEADER_OR_FOLLOWER.
//
// Records are ranges of files from the log to the socket: nothing on the way looks at them. For versions 0 to 3, see fetch_old.go.

// fetchCall is the pooled state of one Fetch request in progress.
type fetchCall struct {
	t       *Table
	r       *listener.Request
	in      wire.Fetch
	fetch   replica.FetchRequest
	encoder wire.FetchEncoder
	cancel  func()
	release func()
}

var fetchCalls sync.Pool

// newFetchCall takes a fetchCall from the pool, or allocates one together with its callbacks.
func newFetchCall() *fetchCall {
	if c, ok := fetchCalls.Get().(*fetchCall); ok {
		return c
	}
	c := &fetchCall{}
	c.fetch.Done = func(*replica.FetchRequest) { c.respond() }
	c.cancel = func() {
		if t := c.t; t != nil {
			t.o.Replicas.CancelFetch(&c.fetch)
		}
	}
	c.release = c.recycle
	return c
}

func (t *Table) fetch(r *listener.Request) {
	c := newFetchCall()
	c.t, c.r = t, r
	if err := c.in.Decode(r.Header.Version, r.Body); err != nil {
		c.recycle()
		r.Fail(err)
		return
	}
	in, f := &c.in, &c.fetch
	partitions := 0
	for i := range in.Topics {
		partitions += len(in.Topics[i].Partitions)
	}
	defer t.token(partitions)()
	if c.isOld() {
		in.ReplicaID = -1
	}
	f.Version, f.ReplicaID, f.ReplicaEpoch = r.Header.Version, in.ReplicaID, in.ReplicaEpoch
	if in.ReplicaID >= 0 {
		r.Exempt() // its quotas are those of replication
	} else if limit, limited := r.MaxFetchBytes(); limited {
		in.MaxBytes = min(in.MaxBytes, limit)
		in.MinBytes = min(in.MinBytes, limit)
	}
	f.MaxWait, f.MinBytes, f.MaxBytes = time.Duration(in.MaxWaitMs)*time.Millisecond, in.MinBytes, in.MaxBytes
	f.SessionID, f.SessionEpoch, f.ClientID, f.Rack = in.SessionID, in.SessionEpoch, r.Header.ClientID, string(in.RackID)
	f.Partitions, f.Forgotten = f.Partitions[:0], f.Forgotten[:0]
	f.Authorize, f.Principal = nil, r.Conn.Principal
	f.Client = r.Conn.Client()
	if t.o.Authorizer != nil {
		caller := &call{Request: r, t: t}
		f.Authorize = func(topic string) bool { return caller.allowed(OpRead, ResTopic, topic) }
		if in.ReplicaID >= 0 { // a follower reads all topics, or none
			follower := caller.allowed(OpClusterAction, ResCluster, clusterName)
			f.Authorize = func(string) bool { return follower }
		}
	}
	if in.IsolationLevel < 0 || in.IsolationLevel > 1 {
		c.refuse(kafka.UnknownServerError) // Kafka's answer to a level that it has no name for
		return
	}
	f.Isolation = kafka.IsolationLevel(in.IsolationLevel)
	for i := range in.Topics {
		topic := &in.Topics[i]
		name := t.topicName(f.Version, topic.TopicID, topic.Name)
		for j := range topic.Partitions {
			p := &topic.Partitions[j]
			f.Partitions = append(f.Partitions, replica.FetchPartition{Topic: name, TopicID: topic.TopicID, Partition: p.Partition, CurrentLeaderEpoch: p.CurrentLeaderEpoch, FetchOffset: p.FetchOffset,
				LastFetchedEpoch: p.LastFetchedEpoch, LogStartOffset: p.LogStartOffset, MaxBytes: p.MaxBytes,
				HighWatermark: p.HighWatermark, FlushedOffset: p.FlushedOffset, MustFlush: p.MustFlush})
		}
	}
	if repeated(f.Partitions) {
		f.Partitions = lastOfEach(f.Partitions)
	}
	for i := range in.Forgotten {
		topic := &in.Forgotten[i]
		name := t.topicName(f.Version, topic.TopicID, topic.Name)
		for _, p := range topic.Partitions {
			f.Forgotten = append(f.Forgotten, replica.FetchForgotten{Topic: name, TopicID: topic.TopicID, Partition: p})
		}
	}
	c.in.Reset()
	if c.isOld() {
		c.fetchOld()
		return
	}
	r.OnClose(c.cancel)
	t.o.Replicas.Fetch(f)
}

// isOld reports whether the client needs an old message format.
func (c *fetchCall) isOld() bool { return c.r.Header.Version < 4 }

// repeated reports whether a request asks for a partition more than once.
func repeated(requested []replica.FetchPartition) bool {
	if len(requested) <= 16 {
		for i := range requested {
			for j := range i {
				if requested[i].Partition == requested[j].Partition && partitionKeyOf(&requested[i]) == partitionKeyOf(&requested[j]) {
					return true
				}
			}
		}
		return false
	}
	seen := make(map[partitionKey]struct{}, len(requested))
	for i := range requested {
		seen[partitionKeyOf(&requested[i])] = struct{}{}
	}
	return len(seen) < len(requested)
}

// lastOfEach keeps of several requests for one partition only the last, in the place of the first.
func lastOfEach(requested []replica.FetchPartition) []replica.FetchPartition {
	at := make(map[partitionKey]int, len(requested))
	var kept []replica.FetchPartition
	for i := range requested {
		where := partitionKeyOf(&requested[i])
		if first, seen := at[where]; seen {
			kept[first] = requested[i]
			continue
		}
		at[where] = len(kept)
		kept = append(kept, requested[i])
	}
	return kept
}

// partitionKey is a partition as a request names it, by name or by id.
type partitionKey struct {
	topic     string
	id        kafka.TopicID
	partition int32
}

func partitionKeyOf(p *replica.FetchPartition) partitionKey {
	return partitionKey{p.Topic, p.TopicID, p.Partition}
}

// topicName returns the name of a topic that a request gives by name or by id; "" for an unknown id.
func (t *Table) topicName(version int16, id kafka.TopicID, name []byte) string {
	if version >= 13 {
		return t.o.Replicas.TopicNameByID(id)
	}
	if shared := t.o.Replicas.TopicName(name); shared != "" {
		return shared
	}
	return string(name)
}

// refuse answers the request as a whole with an error, below version 13 every partition too: older clients may not
// look at the first. Kafka gives the session back as it was named.
func (c *fetchCall) refuse(code kafka.ErrorCode) {
	if c.r.Header.Version >= 13 {
		c.in.Topics = c.in.Topics[:0]
	}
	c.encoder.Begin(c.r.Header.Version, c.r.Header.CorrelationID, 0, code, c.in.SessionID, len(c.in.Topics))
	for i := range c.in.Topics {
		topic := &c.in.Topics[i]
		c.encoder.Topic(topic.TopicID, string(topic.Name), len(topic.Partitions))
		for j := range topic.Partitions {
			result := wire.NewFetchResult()
			result.Partition, result.Err, result.HighWatermark, result.Aborted = topic.Partitions[j].Partition, code, -1, noneAborted
			c.encoder.Partition(&result)
		}
	}
	c.in.Reset()
	c.complete(nil)
}

// respond encodes what was read and completes the request.
func (c *fetchCall) respond() {
	f, r := &c.fetch, c.r
	topics := 0
	for i := range f.Responses {
		if i == 0 || !sameTopic(&f.Responses[i-1], &f.Responses[i]) {
			topics++
		}
	}
	c.encoder.Begin(r.Header.Version, r.Header.CorrelationID, 0, kafka.CodeOf(f.Err), f.ResponseSessionID, topics)
	var leaders []int32
	for i := 0; i < len(f.Responses); {
		end := i + 1
		for end < len(f.Responses) && sameTopic(&f.Responses[i], &f.Responses[end]) {
			end++
		}
		c.encoder.Topic(f.Responses[i].TopicID, f.Responses[i].Topic, end-i)
		for ; i < end; i++ {
			leaders = c.partition(&f.Responses[i], leaders)
		}
	}
	c.complete(leaders)
}

// noneAborted is the list of aborted transactions of a partition that was not read; of one that was it is null unless
// read_committed asks for it.
var noneAborted = []wire.FetchResponseAbortedTransactions{}

func sameTopic(a, b *replica.FetchedPartition) bool {
	return a.TopicID == b.TopicID && a.Topic == b.Topic
}

func (c *fetchCall) partition(p *replica.FetchedPartition, leaders []int32) []int32 {
	result := wire.NewFetchResult()
	result.Partition, result.HighWatermark, result.LastStableOffset, result.LogStartOffset = p.Partition, p.HighWatermark, p.LastStableOffset, p.LogStartOffset
	result.FlushAwaited, result.Basis, result.Doubt = p.FlushAwaited, p.Basis, p.DivergenceHint
	if p.Err != nil {
		result.Err = kafka.CodeOf(p.Err)
		if result.Err == kafka.UnknownServerError {
			c.t.complain("a fetch failed for a partition, and the client gets an error; look for earlier errors about this partition or "+
				"its log directory", logged.FetchFailed, "topic", p.Topic, "partition", p.Partition, "err", p.Err)
		}
		if result.Err == kafka.KafkaStorageError && c.r.Header.Version <= 5 {
			result.Err = kafka.NotLeaderOrFollower
		}
	}
	if p.Aborted != nil {
		result.Aborted = make([]wire.FetchResponseAbortedTransactions, len(p.Aborted))
		for i, a := range p.Aborted {
			result.Aborted[i] = wire.FetchResponseAbortedTransactions{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset}
		}
	}
	if p.Unread {
		result.Aborted = noneAborted
	}
	if p.Slice.Range != nil {
		result.Records = p.Slice.Range
		p.Slice.Range = nil // the response releases it now
	}
	if c.r.Header.Version >= 12 && p.Diverging.Epoch >= 0 {
		result.DivergingEpoch.Epoch, result.DivergingEpoch.EndOffset = p.Diverging.Epoch, p.Diverging.Offset
	}
	if c.r.Header.Version >= 11 {
		result.PreferredReadReplica = p.Nearest
	}
	if p.Leader.Known && c.r.Header.Version >= 16 {
		result.CurrentLeader.LeaderID, result.CurrentLeader.LeaderEpoch = p.Leader.Leader, p.Leader.Epoch
		if c.fetch.ReplicaID < 0 { // followers know where the others are
			leaders = append(leaders, p.Leader.Leader)
		}
	}
	c.encoder.Partition(&result)
	return leaders
}

func (c *fetchCall) complete(leaders []int32) {
	var endpoints []wire.FetchResponseNodeEndpoints
	if len(leaders) > 0 {
		(&call{Request: c.r, image: c.t.o.Image(), t: c.t}).eachEndpoint(leaders, func(id int32, host string, port int32, rack *string) {
			endpoints = append(endpoints, wire.FetchResponseNodeEndpoints{NodeID: id, Host: host, Port: port, Rack: rack})
		})
	}
	response := c.encoder.End(endpoints)
	if c.isOld() {
		c.r.Complete(inOnePiece(response)) // the call is not reused, because its goroutine still refers to it
		return
	}
	response.OnRelease = c.release
	c.r.Complete(response)
}

func (c *fetchCall) recycle() {
	f := &c.fetch
	if cap(f.Partitions) > 4096 || cap(f.Responses) > 4096 || c.r.Cancelled() {
		return // a connection that goes away may cancel late, and must not find another's fetch
	}
	clear(f.Responses)
	c.r = nil
	fetchCalls.Put(c)
}

// eachEndpoint names the endpoints of some brokers, each once.
func (c *call) eachEndpoint(ids []int32, f func(id int32, host string, port int32, rack *string)) {
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			continue
		}
		if b := c.image.Broker(id); b != nil {
			if host, port, ok := c.endpoint(b); ok {
				f(id, host, port, b.Rack)
			}
		}
	}
}
