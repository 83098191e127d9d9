package api

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/clientstats"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// ShareFetch, versions 1 to 2 (KIP-932): a member of a share group acquires records, and acknowledges earlier ones. Since version 2 it can
// renew acquisition locks (KIP-1222), and ask for an exact number of records (KIP-1206). Requests belong to a share session, which is closed
// with its connection.
//
// As with Fetch, the response contains ranges of files. Only the headers of record batches are read.

// shareFetch is the state of one request.
type shareFetch struct {
	call
	in      *wire.ShareFetchRequest
	client  *clientstats.Client
	session *sharepartition.Session
	fetch   sharepartition.Fetch
	results shareResults
	waits   atomic.Int32 // parts that are not ready: the records, and the acknowledgements
	acks    []shareAcks
	ackErrs []error // the results of acks
}

// The values of share_acquire_mode.
const (
	batchOptimized = iota
	recordLimit
)

// shareMember validates the fields that all requests of members have.
func (c *call) shareMember(group, member *string) error {
	switch {
	case !c.t.shareProtocol(c):
		return kafka.UnsupportedVersion
	case group == nil:
		return kafka.InvalidRequest.Errorf("the request has no group id")
	case !c.allowed(OpRead, ResGroup, *group):
		return kafka.GroupAuthorizationFailed
	case member == nil || *member == "" || len(*member) > 36:
		return kafka.InvalidRequest.Errorf("the member id must have 1 to 36 characters")
	}
	return nil
}

func (t *Table) shareFetch(r *listener.Request) {
	c := &shareFetch{in: wire.NewShareFetchRequest(), client: r.Conn.Client()}
	if err := wire.DecodeRequest(c.in, r.Header.Version, r.Body); err != nil {
		r.Fail(err)
		return
	}
	size := 0
	for i := range c.in.Topics {
		size += len(c.in.Topics[i].Partitions)
	}
	defer t.token(size)()
	c.call = call{Request: r, Context: context.Background(), image: t.o.Image(), t: t}
	err := c.shareMember(c.in.GroupID, c.in.MemberID)
	if err == nil {
		err = c.validate()
	}
	if err != nil {
		c.fail(err)
		return
	}
	request := c.sessionRequest()
	c.closeWithConnection()
	session, partitions, err := t.o.Shares.Open(request)
	switch {
	case kafka.CodeOf(err) == kafka.ShareSessionLimitReached:
		c.failLater(err)
		return
	case err != nil:
		c.fail(err)
		return
	}
	c.session = session
	if c.in.IsRenewAck { // the client does not want to wait for records
		partitions = nil
	}
	c.setFetch(partitions)
	c.waits.Store(2)
	timeout := max(time.Duration(c.in.MaxWaitMs)*time.Millisecond, minAckWait)
	c.acknowledgeShares(*c.in.GroupID, *c.in.MemberID, c.acks, c.in.IsRenewAck, timeout, func(errs []error) {
		c.ackErrs = errs
		c.ready()
	})
	r.OnClose(c.fetch.Cancel)
	t.o.Shares.Fetch(&c.fetch)
}

// validate checks the fields that belong to certain kinds of requests.
func (c *shareFetch) validate() error {
	if mode := c.in.ShareAcquireMode; mode != batchOptimized && mode != recordLimit {
		return kafka.InvalidRequest.Errorf("the share acquire mode %d is unknown", mode)
	}
	if !c.in.IsRenewAck {
		return nil
	}
	var wrong []string
	for _, f := range []struct {
		name  string
		value int32
	}{{"max_bytes", c.in.MaxBytes}, {"min_bytes", c.in.MinBytes}, {"max_records", c.in.MaxRecords}, {"max_wait_ms", c.in.MaxWaitMs}} {
		if f.value != 0 {
			wrong = append(wrong, f.name)
		}
	}
	if wrong == nil {
		return nil
	}
	return kafka.InvalidRequest.Errorf("with is_renew_ack %s must be 0", strings.Join(wrong, ", "))
}

// sessionRequest returns the session part of the request, and sets acks.
func (c *shareFetch) sessionRequest() *sharepartition.SessionRequest {
	s := &sharepartition.SessionRequest{Group: *c.in.GroupID, Member: *c.in.MemberID, Epoch: c.in.ShareSessionEpoch, Connection: c.Conn}
	for i := range c.in.Topics {
		t := &c.in.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			at := kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.PartitionIndex}
			s.Add = append(s.Add, at)
			if len(p.AcknowledgementBatches) == 0 {
				continue
			}
			acks := make([]sharepartition.Acknowledgement, len(p.AcknowledgementBatches))
			for k, b := range p.AcknowledgementBatches {
				acks[k] = sharepartition.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes}
			}
			c.acks = append(c.acks, shareAcks{at, acks})
		}
	}
	for i := range c.in.ForgottenTopicsData {
		t := &c.in.ForgottenTopicsData[i]
		for _, p := range t.Partitions {
			s.Forget = append(s.Forget, kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p})
		}
	}
	s.Acknowledges = len(c.acks) > 0
	return s
}

// closeWithConnection closes the sessions of the connection after the connection was closed.
func (c *shareFetch) closeWithConnection() {
	if c.Conn.AfterClose == nil {
		shares, conn := c.t.o.Shares, c.Conn
		conn.AfterClose = func() { shares.Disconnected(conn) }
	}
}

// setFetch sets the fields of the fetch. Partitions that the client must not read have an error in the results instead.
func (c *shareFetch) setFetch(partitions []kafka.TopicIDPartition) {
	f := &c.fetch
	f.Group, f.Member, f.Records, f.BatchSize, f.Exact = *c.in.GroupID, *c.in.MemberID, int(c.in.MaxRecords), int(c.in.BatchSize), c.in.ShareAcquireMode == recordLimit
	f.MaxWait, f.MaxBytes = time.Duration(c.in.MaxWaitMs)*time.Millisecond, c.t.o.Replicas.MaxFetchBytes(c.in.MaxBytes)
	if limit, limited := c.MaxFetchBytes(); limited {
		f.MaxBytes = min(f.MaxBytes, limit)
	}
	f.MinBytes = min(c.in.MinBytes, f.MaxBytes)
	f.Done = func(*sharepartition.Fetch) { c.ready() }
	readable := c.readable()
	for _, at := range partitions {
		if err := readable(at); err != nil {
			c.results.at(at).Err = kafka.CodeOf(err)
			continue
		}
		f.Partitions = append(f.Partitions, sharepartition.FetchPartition{TopicIDPartition: at})
	}
}

// readable returns a function that returns an error if a partition does not exist or the client must not read it.
func (c *call) readable() func(kafka.TopicIDPartition) error {
	allowed := map[kafka.TopicID]bool{}
	return func(at kafka.TopicIDPartition) error {
		topic := c.image.TopicByID(at.TopicID)
		if topic == nil {
			return kafka.UnknownTopicID
		}
		ok, known := allowed[topic.ID]
		if !known {
			ok = c.allowed(OpRead, ResTopic, topic.Name)
			allowed[topic.ID] = ok
		}
		switch {
		case !ok:
			return kafka.TopicAuthorizationFailed
		case topic.Partition(at.Partition) == nil:
			return kafka.UnknownTopicOrPartition
		}
		return nil
	}
}

// shareAcks are the acknowledgements for one partition.
type shareAcks struct {
	at   kafka.TopicIDPartition
	acks []sharepartition.Acknowledgement
}

// minAckWait is how long a ShareFetch waits at least for the share coordinator to store its acknowledgements, whatever its max_wait_ms:
// a slow disk, or another node that takes over, must not make them fail. Its connection processes no other request meanwhile.
const minAckWait = 5 * time.Second

// inTime returns done, which is called with an error when it was not called in time. What is late takes effect, but is not reported.
func inTime(timeout time.Duration, done func(error)) func(error) {
	var once sync.Once
	timer := time.AfterFunc(timeout, func() {
		once.Do(func() {
			done(kafka.CoordinatorNotAvailable.Errorf("the share coordinator has not stored the acknowledgement within %s, and may still do so", timeout))
		})
	})
	return func(err error) {
		once.Do(func() {
			timer.Stop()
			done(err)
		})
	}
}

// acknowledgeShares applies acknowledgements, and calls done with the error of each partition. With a timeout above 0 it waits no longer
// than that.
func (c *call) acknowledgeShares(group, member string, all []shareAcks, renew bool, timeout time.Duration, done func([]error)) {
	readable := c.readable()
	gather(all, func(a shareAcks, done func(error)) {
		err := readable(a.at)
		if err == nil {
			err = sharepartition.CheckAcknowledgements(a.acks, renew)
		}
		if err != nil || len(a.acks) == 0 {
			done(err)
			return
		}
		if timeout > 0 {
			done = inTime(timeout, done)
		}
		c.t.o.Shares.Acknowledge(group, member, a.at, a.acks, done)
	}, done)
}

// ready is called for the records and for the acknowledgements. It responds when both are ready.
func (c *shareFetch) ready() {
	if c.waits.Add(-1) > 0 {
		return
	}
	final := c.in.ShareSessionEpoch == sharepartition.FinalEpoch
	var withRecords []kafka.TopicIDPartition
	for i := range c.fetch.Partitions {
		if p := &c.fetch.Partitions[i]; len(p.Acquired) > 0 {
			withRecords = append(withRecords, p.TopicIDPartition)
		}
	}
	if !final && !c.session.Respond(c.in.ShareSessionEpoch, withRecords) {
		c.fetch.Undo()
		c.fail(kafka.InvalidShareSessionEpoch)
		return
	}
	c.noteUse()
	if final {
		c.session.Close()
	} else {
		for _, p := range c.session.TakeAdded() {
			c.results.at(p)
		}
	}
	for i := range c.fetch.Partitions {
		if p := &c.fetch.Partitions[i]; len(p.Acquired) > 0 || p.Err != nil {
			c.addResult(p)
		}
	}
	for i, err := range c.ackErrs {
		to := c.results.at(c.acks[i].at)
		to.AcknowledgeErr, to.AcknowledgeMsg = kafka.CodeOf(err), kafka.MessageOf(err)
	}
	var leaders []int32
	encoder := new(wire.ShareFetchEncoder)
	encoder.Begin(c.Header.CorrelationID, kafka.None, nil, int32(c.t.o.Shares.LockDuration(*c.in.GroupID).Milliseconds()), len(c.results.topics))
	for i := range c.results.topics {
		t := &c.results.topics[i]
		encoder.Topic(t.id, len(t.partitions))
		for j := range t.partitions {
			p := &t.partitions[j]
			leader, epoch, moved := c.leaderOf(t.id, p.Partition, p.Err)
			if p.Leader.LeaderID, p.Leader.LeaderEpoch = leader, epoch; moved {
				leaders = append(leaders, leader)
			}
			encoder.Partition(p)
		}
	}
	var endpoints []wire.ShareFetchResponseNodeEndpoints
	c.eachEndpoint(leaders, func(id int32, host string, port int32, rack *string) {
		endpoints = append(endpoints, wire.ShareFetchResponseNodeEndpoints{NodeID: id, Host: host, Port: port, Rack: rack})
	})
	c.Complete(encoder.End(endpoints))
}

// addResult adds the records or the error of a partition to the results.
func (c *shareFetch) addResult(p *sharepartition.FetchPartition) {
	to := c.results.at(p.TopicIDPartition)
	to.Err, to.Message, to.Acquired, to.Records = kafka.CodeOf(p.Err), kafka.MessageOf(p.Err), p.Acquired, p.Records
	p.Records = nil // the response releases it now
	switch to.Err {
	case kafka.GroupIDNotFound, kafka.CoordinatorNotAvailable: // Java's consumer throws IllegalStateException on these
		to.Err = kafka.UnknownServerError
	case kafka.UnknownServerError:
		c.t.complain("a share fetch failed for a partition, and the client gets an error; look for earlier errors about this partition "+
			"or its log directory", logged.ShareFetchFailed, "group", *c.in.GroupID, "topic", p.TopicID, "partition", p.Partition, "err", p.Err)
	}
}

// leaderOf returns the leader that the response names for a partition. moved is set if the error means that the client needs it. With any
// other error it is -1: Apache Kafka leaves 0 there, and franz-go sends all later requests for the partition to that broker.
func (c *call) leaderOf(topic kafka.TopicID, partition int32, err kafka.ErrorCode) (leader, epoch int32, moved bool) {
	switch err {
	case kafka.None:
		return 0, 0, false
	case kafka.NotLeaderOrFollower, kafka.FencedLeaderEpoch:
		if p := c.t.o.Image().Partition(topic, partition); p != nil {
			return p.Leader, p.LeaderEpoch, true
		}
		return kafka.NoNode, -1, true
	}
	return kafka.NoNode, -1, false
}

// fail responds with an error for the whole request.
func (c *shareFetch) fail(err error) {
	encoder := new(wire.ShareFetchEncoder)
	encoder.Begin(c.Header.CorrelationID, kafka.CodeOf(err), kafka.MessageOf(err), 0, 0)
	c.Complete(encoder.End(nil))
}

// failLater responds with an error after max_wait_ms, because the client repeats the request at once.
func (c *shareFetch) failLater(err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.in.MaxWaitMs)*time.Millisecond)
	c.OnClose(cancel) // this comes first, because a completed request may be reused by another connection
	context.AfterFunc(ctx, func() { c.fail(err) })
}

// shareResults are the partitions of a response, grouped by topic.
type shareResults struct {
	topics []shareTopic
	// The indexes of topics, and of partitions within their topic.
	topicAt     map[kafka.TopicID]int
	partitionAt map[kafka.TopicIDPartition]int
}

type shareTopic struct {
	id         kafka.TopicID
	partitions []wire.ShareFetchResult
}

// at returns the result of a partition, and adds it if needed.
func (a *shareResults) at(p kafka.TopicIDPartition) *wire.ShareFetchResult {
	if a.topicAt == nil {
		a.topicAt, a.partitionAt = map[kafka.TopicID]int{}, map[kafka.TopicIDPartition]int{}
	}
	i, found := a.topicAt[p.TopicID]
	if !found {
		i = len(a.topics)
		a.topicAt[p.TopicID] = i
		a.topics = append(a.topics, shareTopic{id: p.TopicID})
	}
	t := &a.topics[i]
	j, found := a.partitionAt[p]
	if !found {
		j = len(t.partitions)
		a.partitionAt[p] = j
		t.partitions = append(t.partitions, wire.ShareFetchResult{Partition: p.Partition})
	}
	return &t.partitions[j]
}
