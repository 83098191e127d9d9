package replicas

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// link joins two clusters. It is the replica.Sources of the one that copies.
type link struct {
	source, copy *world
	promoted     bool
}

const (
	linkName       = "eu"
	linkedChaosFor = 14 * time.Second
	// promotedEpochs is the first leader epoch that a promotion gives out.
	promotedEpochs = 1 << 20
)

// RunLinked runs one seed with two clusters of three brokers, which both crash and elect. One copies the topic of the other, and is promoted:
// by force while the faults last, or after them. Its leaders lose their power at each step of that. The report is of the copy.
//
// What a consumer of the copy reads before the opened record, clients of the source have seen or will see at the same offset. No copy stops
// for an operator. At the end each log is a beginning of the source's, byte for byte; then come abort markers for all its open
// transactions, an opened record, and every record that was acknowledged since, although both clusters give out the same producer ids.
func RunLinked(seed uint64, broken replica.PlantedBugs) (Report, error) {
	t, o := new(timeline), Options{Brokers: 3, RecordsOnly: true}
	k := &link{source: newWorld(t, seed, o)}
	o.Broken = broken
	k.copy = newWorld(t, ^seed, o)
	k.source.name, k.copy.name, k.copy.link = "source: ", "copy: ", k
	return k.copy.outcome(seed, k.story)
}

func (k *link) story() {
	source, w := k.source, k.copy
	source.boot()
	w.boot()
	w.run(time.Second)
	source.head.createTopic()
	k.create(3, 2, nil)
	source.chaos, w.chaos = true, true
	for p := range int32(partitions) {
		source.produce(p)
		source.consume(p)
		w.consume(p)
	}
	source.harm()
	w.harm()
	k.watch()
	forced := !w.one(4)
	if forced {
		w.after(w.between(time.Second, linkedChaosFor-3*time.Second), k.promote)
	}
	w.run(linkedChaosFor)
	source.endFaults()
	w.endFaults()
	source.await(source.converged)
	source.rest = true
	if w.run(w.now + restFor); !forced {
		w.await(k.caughtUp)
		k.promote()
	}
	w.await(k.opened)
	w.run(w.now + restFor)
	w.endFaults()
	w.await(w.converged)
	w.rest = true
	w.run(w.now + restFor)
	for _, check := range []func(){source.check, w.check, k.check} {
		if w.failure == nil {
			check()
		}
	}
}

// alter sets a setting, or deletes it if value is nil.
func (k *link) alter(kind kafka.ResourceType, name, key string, value *string) {
	change := wire.IncrementalAlterConfigsRequestConfigs{Name: key, Value: value}
	if value == nil {
		change.ConfigOperation = 1
	}
	resource := wire.IncrementalAlterConfigsRequestResources{ResourceType: int8(kind), ResourceName: name}
	resource.Configs = append(resource.Configs, change)
	response, err := k.copy.head.call(&wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{resource}})
	if err != nil || response.(*wire.IncrementalAlterConfigsResponse).Responses[0].ErrorCode != kafka.None {
		k.copy.fail("%s of %s is not changed: %+v, %v", key, name, response, err)
	}
}

// connect makes the link, unless it exists.
func (k *link) connect() {
	k.alter(kafka.ResourceLink, linkName, kafka.LinkServers, config.Value("source:9092"))
}

// create makes the link and the copy, as the link's coordinator does.
func (k *link) create(factor, minISR int, settings []wire.CreateTopicsRequestConfigs) {
	k.connect()
	k.alter(kafka.ResourceLink, linkName, "link.replication.factor", config.Value(fmt.Sprint(factor)))
	k.report(settings)
	k.alter(kafka.ResourceTopic, topic, "min.insync.replicas", config.Value(fmt.Sprint(minISR)))
}

// report describes the source's topic to the controller, which creates the copy, or restarts it if a user has asked for that.
func (k *link) report(settings []wire.CreateTopicsRequestConfigs) {
	t := wire.CreateTopicsRequestTopics{Name: topic, NumPartitions: partitions, ReplicationFactor: -1, Configs: settings}
	t.Link = &wire.CreateTopicsRequestLink{Name: linkName, TopicID: k.source.head.image.Topic(topic).ID, Restart: true}
	response, err := k.copy.head.call(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{t}})
	if err != nil || response.(*wire.CreateTopicsResponse).Topics[0].ErrorCode != kafka.None {
		k.copy.fail("the copy is not created: %+v, %v", response, err)
	}
}

// promote begins the promotion, and the producers that wait for it. Leaders lose their power before, while or after they write.
func (k *link) promote() {
	w := k.copy
	w.note("the topic is promoted")
	k.promoted = true
	for p := range int32(partitions) { // all that was read so far is the source's
		for offset := range w.ledger.end[p] {
			if value, read := w.ledger.known[p][offset]; read {
				k.source.know(p, offset, value, "was read in the copy")
			}
		}
	}
	k.alter(kafka.ResourceTopic, topic, kafka.TopicLink, nil)
	for p := range int32(partitions) {
		w.produce(p)
		if leader := w.head.partition(p).Leader; leader > 0 && w.one(2) {
			w.after(w.between(0, 40*time.Millisecond), func() { w.nodes[leader-1].losePower(w.rng.IntN(3)) })
		}
	}
}

// onAlterPartition sees the requests of leaders to the controller. One that reports "open" may lose its power before the answer comes.
func (k *link) onAlterPartition(n *node, r *wire.AlterPartitionRequest) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.LinkRaise > 0 {
				n.w.report.Raises++
			}
			if p.LinkOpen && n.w.one(3) {
				n.losePower(0)
			}
		}
	}
}

// watch checks again and again that no copy needs an operator: the source never loses what it has committed.
func (k *link) watch() {
	w := k.copy
	for _, n := range w.nodes {
		if n.m == nil || n.image == nil {
			continue
		}
		for s := range n.m.Partitions() {
			if s.Link != nil && s.Link.Cause > linklead.Waiting {
				w.fail("partition %d has stopped on broker %d: %s", s.Partition, n.id, s.Link.Reason)
			}
		}
	}
	if !k.promoted {
		w.after(20*time.Millisecond, k.watch)
	}
}

// caughtUp is step 1 of a promotion.
func (k *link) caughtUp() error {
	if err := k.copy.converged(); err != nil {
		return err
	}
	for p := range int32(partitions) {
		theirs, ours := k.source.committed(p), k.copy.committed(p)
		if !bytes.Equal(theirs, ours) {
			return fmt.Errorf("partition %d has %d bytes at the source and %d in the copy", p, len(theirs), len(ours))
		}
	}
	return nil
}

// committed returns what the leader of a partition shows to consumers.
func (w *world) committed(p int32) []byte {
	all, err := w.nodes[w.head.partition(p).Leader-1].whole(p, consumer)
	if err != nil {
		w.fail("the leader of partition %d cannot be read: %v", p, err)
	}
	return all
}

func (k *link) opened() error {
	for p := range int32(partitions) {
		if part := k.copy.head.partition(p); part.Link != metadata.LinkNone {
			return fmt.Errorf("partition %d is %+v", p, part)
		}
	}
	return nil
}

// check goes through the logs of the promoted copy.
func (k *link) check() {
	w := k.copy
	for p := range int32(partitions) {
		theirs, opened, open := k.source.committed(p), 0, map[int64]bool{}
		for rest := w.committed(p); len(rest) > 0 && w.failure == nil; {
			var b record.Batch
			b, rest, _ = record.Next(rest)
			switch {
			case b.LeaderEpoch() < promotedEpochs:
				var same bool
				if theirs, same = bytes.CutPrefix(theirs, b); !same {
					w.fail("partition %d has a %v that the source lacks", p, b)
				}
				if w.report.Copied++; b.Transactional() {
					open[b.ProducerID()] = true
				}
			case b.IsOpened():
				opened++
			case b.Control():
				delete(open, b.ProducerID())
			case opened == 0 || len(open) > 0:
				w.fail("partition %d has a %v before its opened record, or with %d transactions of the source open", p, b, len(open))
			}
		}
		if opened == 0 {
			w.fail("partition %d has no opened record", p)
		}
		if opened > 1 {
			w.report.Reopened++
		}
	}
}

// copy has the broker fetch from the source, again and again. The responses take their time.
func (n *node) copy() {
	take := n.m.FetchFromSources()
	n.later(n.w.between(100*time.Microsecond, 10*time.Millisecond), func() {
		take()
		n.later(n.w.between(100*time.Microsecond, 10*time.Millisecond), n.copy)
	})
}

// reach returns a broker of the source, or nil if it is down or the message is lost.
func (k *link) reach(id int32) *node {
	if n := k.source.nodes[id-1]; n.m != nil && n.image != nil && !(k.copy.chaos && k.copy.one(200)) {
		return n
	}
	return nil
}

// Metadata implements replica.Sources, with what any broker knows.
func (k *link) Metadata(_ context.Context, _ string, _ []string) (*wire.MetadataResponse, error) {
	n := k.reach(1 + k.copy.rng.Int32N(int32(k.source.Brokers)))
	if n == nil {
		return nil, kafka.NetworkException
	}
	response := wire.NewMetadataResponse()
	if t := n.image.Topic(topic); t != nil {
		entry := wire.MetadataResponseTopics{Name: &t.Name, TopicID: t.ID}
		for i, p := range t.Partitions {
			a := wire.MetadataResponsePartitions{PartitionIndex: int32(i), LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch}
			entry.Partitions = append(entry.Partitions, a)
		}
		response.Topics = append(response.Topics, entry)
	}
	return response, nil
}

// Call implements replica.Sources, as api answers.
func (k *link) Call(_ context.Context, _ string, id int32, _ int, request wire.Message) (wire.Message, error) {
	n := k.reach(id)
	if n == nil {
		return nil, kafka.NetworkException
	}
	switch r := request.(type) {
	case *wire.ListOffsetsRequest:
		return n.listOffsets(r), nil
	case *wire.OffsetForLeaderEpochRequest:
		return n.epochEnds(r), nil
	case *wire.DescribeConfigsRequest:
		return n.describeTopic(), nil
	}
	response, _ := n.serve(request.(*wire.FetchRequest))
	return response, nil
}

// Borrow implements replica.Sources.
func (k *link) Borrow(ctx context.Context, name string, id int32, lane int, request wire.Message) (wire.Message, func(), error) {
	response, err := k.Call(ctx, name, id, lane, request)
	return response, func() {}, err
}

func (n *node) listOffsets(r *wire.ListOffsetsRequest) *wire.ListOffsetsResponse {
	response := wire.NewListOffsetsResponse()
	for _, t := range r.Topics {
		entry := wire.ListOffsetsResponseTopics{Name: t.Name}
		for _, p := range t.Partitions {
			at, err := n.m.ListOffsets(replica.OffsetQuery{
				Topic: t.Name, Partition: p.PartitionIndex, CurrentLeaderEpoch: p.CurrentLeaderEpoch, Timestamp: p.Timestamp, ReplicaID: r.ReplicaID,
			})
			a := wire.ListOffsetsResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: kafka.CodeOf(err), Offset: at.Offset}
			entry.Partitions = append(entry.Partitions, a)
		}
		response.Topics = append(response.Topics, entry)
	}
	return response
}

func (n *node) describeTopic() *wire.DescribeConfigsResponse {
	result := wire.DescribeConfigsResponseResults{ResourceName: topic}
	for key, value := range n.image.Config(topicResource, topic) {
		result.Configs = append(result.Configs, wire.DescribeConfigsResponseConfigs{Name: key, Value: &value})
	}
	return &wire.DescribeConfigsResponse{Results: []wire.DescribeConfigsResponseResults{result}}
}

func (n *node) epochEnds(r *wire.OffsetForLeaderEpochRequest) *wire.OffsetForLeaderEpochResponse {
	response := wire.NewOffsetForLeaderEpochResponse()
	for _, t := range r.Topics {
		entry := wire.OffsetForLeaderEpochResponseTopics{Topic: t.Topic}
		for _, p := range t.Partitions {
			end, err := n.m.OffsetForLeaderEpoch(t.Topic, p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch)
			entry.Partitions = append(entry.Partitions, wire.OffsetForLeaderEpochResponsePartitions{
				Partition: p.Partition, ErrorCode: kafka.CodeOf(err), LeaderEpoch: end.Epoch, EndOffset: end.Offset,
			})
		}
		response.Topics = append(response.Topics, entry)
	}
	return response
}
