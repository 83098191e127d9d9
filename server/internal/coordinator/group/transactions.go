package group

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// txnCommitAdds is the first version of TxnOffsetCommit that puts the group's partition into the transaction; with older ones
// the producer has done so before, by AddOffsetsToTxn.
const txnCommitAdds = 5

// admissions are the producers, by id, that want to commit the first offsets of a transaction here and whose transaction is being verified
// (KIP-890). A transaction marker that arrives meanwhile ends the admission, because the commit would come too late, and its offsets would
// stay pending forever. Admissions are not in the log, so a reloaded shard has none.
type admissions map[int64]*admission

type admission struct {
	in *Shard
	by coordinator.Producer
	// implicit says that the producer epoch is bumped at the end of each transaction, so the previous transaction's marker has this one's
	// epoch.
	implicit bool
}

// admit returns the admission of a producer.
func (s *Shard) admit(by coordinator.Producer, implicit bool) *admission {
	if one := s.admissions[by.ID]; one != nil && one.by == by {
		return one
	}
	s.admissions[by.ID] = &admission{s, by, implicit}
	return s.admissions[by.ID]
}

// end replays a marker.
func (a admissions) end(by coordinator.Producer) {
	if one := a[by.ID]; one != nil && !(one.implicit && one.by.Epoch == by.Epoch) {
		delete(a, by.ID)
	}
}

// TxnOffsetCommit commits offsets that take effect when the producer's transaction commits (KIP-447).
func (c *Coordinator) TxnOffsetCommit(request *wire.TxnOffsetCommitRequest, version int16, done func(*wire.TxnOffsetCommitResponse, error)) {
	for i := range request.Topics { // by the time the transaction is confirmed, a name may be another topic's
		if t := &request.Topics[i]; t.TopicID == (kafka.TopicID{}) {
			t.TopicID = c.topicID(t.Name)
		}
	}
	if c.o.Admit == nil {
		commitInTxn(c, request, version, nil, done)
		return
	}
	refuse := func(err error) { done(nil, err) }
	by := coordinator.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}
	partition, err := c.partitionOf(request.GroupID)
	if err != nil {
		refuse(err)
		return
	}
	run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		if s.offsets.openTo(by) {
			return s.commitInTxn(request, version, nil, done)
		}
		admitted := s.admit(by, version >= txnCommitAdds)
		return coordinator.Result{}, func(err error) {
			if err != nil {
				refuse(err)
				return
			}
			c.o.Admit(request.TransactionalID, by, partition, admitted.implicit, func(err error) {
				if err != nil {
					refuse(err)
					return
				}
				commitInTxn(c, request, version, admitted, done)
			})
		}
	}, refuse)
}

// openTo reports whether a producer has committed offsets in the transaction that it has open now.
func (o *offsets) openTo(by coordinator.Producer) bool {
	p, _ := o.open.Get(by.ID)
	return p != nil && p.epoch == by.Epoch
}

func commitInTxn(c *Coordinator, request *wire.TxnOffsetCommitRequest, version int16, admitted *admission,
	done func(*wire.TxnOffsetCommitResponse, error)) {
	run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		return s.commitInTxn(request, version, admitted, done)
	}, func(err error) { done(nil, err) })
}

// commitInTxn commits offsets in a transaction that is open here already, or was admitted.
func (s *Shard) commitInTxn(request *wire.TxnOffsetCommitRequest, version int16, admitted *admission, done func(*wire.TxnOffsetCommitResponse, error)) (coordinator.Result, func(error)) {
	c, now := s.c, s.c.o.Now()
	by := coordinator.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}
	if c.o.Admit != nil && !s.offsets.openTo(by) && (admitted == nil || s.admissions[by.ID] != admitted) {
		err := kafka.InvalidTxnState.Errorf("the transaction of producer %d has ended meanwhile", by.ID)
		if admitted != nil && admitted.in != s { // whether it has ended is not known here: the producer must ask again
			err = kafka.NotCoordinator.Errorf("partition %d was loaded again while the transaction of producer %d was verified", s.partition, by.ID)
		}
		return coordinator.Result{}, func(error) { done(nil, err) }
	}
	from := committer{request.MemberID, request.GroupInstanceID, request.GenerationIDOrMemberEpoch, true, version, c.sent(request.Topics)}
	if err := s.mayCommit(request.GroupID, from, now); err != nil {
		return coordinator.Result{}, func(error) { done(nil, err) }
	}
	response, res := &wire.TxnOffsetCommitResponse{}, coordinator.Result{Producer: &by}
	for _, t := range request.Topics {
		topic := wire.TxnOffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name}
		id, stamp := c.incarnation(t.Name)
		for _, p := range t.Partitions {
			where := groupPartition{request.GroupID, t.Name, p.PartitionIndex}
			one := wire.TxnOffsetCommitResponsePartitions{PartitionIndex: p.PartitionIndex}
			one.ErrorCode = c.checkOffset(t.TopicID, id, p.CommittedMetadata)
			if one.ErrorCode == kafka.None {
				res.Records = append(res.Records, where.record(Offset{
					Offset: p.CommittedOffset, LeaderEpoch: p.CommittedLeaderEpoch, Metadata: text(p.CommittedMetadata),
					CommitMs: now.UnixMilli(), ExpireMs: -1, TopicID: id, TopicStamp: stamp,
				}))
			}
			topic.Partitions = append(topic.Partitions, one)
		}
		response.Topics = append(response.Topics, topic)
	}
	if used := s.admissions[by.ID]; used != nil && len(res.Records) > 0 {
		delete(s.admissions, by.ID)
		res.Undo = func() { s.admissions[by.ID] = used } // another request of the producer may have the same one
	}
	return res, func(err error) { done(response, err) }
}

// WriteMarker ends a transaction in a partition of Topic: the offsets that it has committed count from then on, or never.
// With transactionVersion 2 a marker has a higher epoch than its transaction: one with the same is late, and belongs to the
// transaction before (KIP-1228).
func (c *Coordinator) WriteMarker(partition int32, marker coordinator.Marker, transactionVersion int8, done func(error)) {
	runtimeOf(c).Do(partition, func(s *Shard, _ time.Time) coordinator.Result {
		open, _ := s.offsets.open.Get(marker.ID)
		if open != nil && (open.epoch > marker.Epoch || transactionVersion >= 2 && open.epoch == marker.Epoch) {
			err := kafka.InvalidProducerEpoch.Errorf("a marker for producer %d has epoch %d, but epoch %d has committed offsets since", marker.ID, marker.Epoch, open.epoch)
			return coordinator.Reply(func(error) { done(err) })
		}
		return coordinator.Result{Marker: &marker, Then: []func(error){done}}
	}, done)
}
