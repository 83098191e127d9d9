package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
)

// EndOffsets looks up the end offsets of partitions, with an error for each lookup that fails. done is called once, from any goroutine.
type EndOffsets func(partitions []kafka.TopicPartition, done func(offsets []int64, errs []error))

// unknownLag is the lag of a partition that the group has not read from, or when the request does not include the lag.
const unknownLag = int64(-1)

// DescribeShareGroupOffsets returns the start offsets of a share group in the requested partitions or, with nil topics, in all that
// have a state. With lag it also returns how many records are left there. Partitions without a state have NoOffset.
func (c *Coordinator) DescribeShareGroupOffsets(request *wire.DescribeShareGroupOffsetsRequestGroups, lag bool, done func(wire.DescribeShareGroupOffsetsResponseGroups, error)) {
	var ends EndOffsets
	if lag {
		ends = c.o.EndOffsets
	}
	c.describeShareOffsets(request, ends, done)
}

// describeShareOffsets counts each lag up to the offset that endOffsets gives. With nil the lags stay unknown.
func (c *Coordinator) describeShareOffsets(request *wire.DescribeShareGroupOffsetsRequestGroups, endOffsets EndOffsets,
	done func(wire.DescribeShareGroupOffsetsResponseGroups, error)) {
	refuse := func(err error) { done(wire.DescribeShareGroupOffsetsResponseGroups{GroupID: request.GroupID}, err) }
	if err := c.checkShares(); err != nil {
		refuse(err)
		return
	}
	if request.Topics != nil {
		summary, response := c.summaryOf(request)
		c.summarize(summary, response, endOffsets, done)
		return
	}
	run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		summary := &wire.ReadShareGroupStateSummaryRequest{GroupID: request.GroupID}
		respond := done
		if g, ok := s.find(request.GroupID).(*share.Group); ok {
			if added := g.AddedPartitions(); len(added) > 0 && endOffsets != nil {
				respond = func(response wire.DescribeShareGroupOffsetsResponseGroups, err error) {
					endOffsets(added, func(ends []int64, errs []error) {
						addBacklog(response.Topics, added, ends, errs)
						done(response, err)
					})
				}
			}
			for _, t := range g.InitializedPartitions() {
				topic := wire.ReadShareGroupStateSummaryRequestTopics{TopicID: t.Topic}
				for _, p := range t.Partitions {
					topic.Partitions = append(topic.Partitions, wire.ReadShareGroupStateSummaryRequestPartitions{Partition: p})
				}
				summary.Topics = append(summary.Topics, topic)
			}
		}
		return coordinator.Result{}, func(err error) {
			if err != nil {
				refuse(err)
				return
			}
			c.summarize(summary, wire.DescribeShareGroupOffsetsResponseGroups{GroupID: request.GroupID}, endOffsets, respond)
		}
	}, refuse)
}

// addBacklog adds to topics those of share.Group.AddedPartitions that have records.
func addBacklog(topics []wire.DescribeShareGroupOffsetsResponseTopics, added []kafka.TopicPartition, ends []int64, errs []error) {
	for i, tp := range added {
		t := slices.IndexFunc(topics, func(t wire.DescribeShareGroupOffsetsResponseTopics) bool { return t.TopicName == tp.Topic })
		if t >= 0 && errs[i] == nil && ends[i] > 0 {
			p := nowhere(tp.Partition)
			p.StartOffset, p.Lag = 0, ends[i]
			topics[t].Partitions = append(topics[t].Partitions, p)
		}
	}
}

// summaryOf is the question to the share coordinators, and the answer for topics that do not exist: a group is nowhere in them.
func (c *Coordinator) summaryOf(request *wire.DescribeShareGroupOffsetsRequestGroups) (*wire.ReadShareGroupStateSummaryRequest, wire.DescribeShareGroupOffsetsResponseGroups) {
	summary, response := &wire.ReadShareGroupStateSummaryRequest{GroupID: request.GroupID}, wire.DescribeShareGroupOffsetsResponseGroups{GroupID: request.GroupID}
	for _, t := range request.Topics {
		id := c.topicID(t.TopicName)
		if id == (kafka.TopicID{}) {
			topic := wire.DescribeShareGroupOffsetsResponseTopics{TopicName: t.TopicName}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions, nowhere(p))
			}
			response.Topics = append(response.Topics, topic)
			continue
		}
		topic := wire.ReadShareGroupStateSummaryRequestTopics{TopicID: id}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, wire.ReadShareGroupStateSummaryRequestPartitions{Partition: p})
		}
		summary.Topics = append(summary.Topics, topic)
	}
	return summary, response
}

// nowhere is the answer for a partition in which the group has not begun.
func nowhere(partition int32) wire.DescribeShareGroupOffsetsResponsePartitions {
	p := wire.NewDescribeShareGroupOffsetsResponsePartitions()
	p.PartitionIndex, p.StartOffset, p.Lag = partition, kafka.NoOffset, unknownLag
	return p
}

// summarize asks the share coordinators, and adds their results to an answer. As in Kafka, a partition that they do not know, or
// cannot report on now, has no offset. Deleted topics are left out.
func (c *Coordinator) summarize(summary *wire.ReadShareGroupStateSummaryRequest, groupResponse wire.DescribeShareGroupOffsetsResponseGroups,
	endOffsets EndOffsets, done func(wire.DescribeShareGroupOffsetsResponseGroups, error)) {
	if len(summary.Topics) == 0 {
		done(groupResponse, nil)
		return
	}
	c.o.ShareState.Summary(summary, func(response *wire.ReadShareGroupStateSummaryResponse) {
		var begun []kafka.TopicPartition
		var left []*wire.DescribeShareGroupOffsetsResponsePartitions // those of begun, where Lag is minus what is behind the group
		topics := make([]wire.DescribeShareGroupOffsetsResponseTopics, 0, len(response.Results))
		for _, t := range response.Results {
			known := c.image.Load().TopicByID(t.TopicID)
			if known == nil {
				continue
			}
			topic := wire.DescribeShareGroupOffsetsResponseTopics{TopicName: known.Name, TopicID: t.TopicID, Partitions: make([]wire.DescribeShareGroupOffsetsResponsePartitions, len(t.Partitions))}
			for i, p := range t.Partitions {
				one := nowhere(p.Partition)
				if p.ErrorCode == kafka.None {
					one.StartOffset, one.LeaderEpoch, one.Waiting = p.StartOffset, p.LeaderEpoch, p.Waiting
				}
				topic.Partitions[i] = one
				if endOffsets != nil && one.StartOffset != kafka.NoOffset && p.DeliveryCompleteCount >= 0 {
					topic.Partitions[i].Lag = -p.StartOffset - int64(p.DeliveryCompleteCount)
					begun, left = append(begun, kafka.TopicPartition{Topic: known.Name, Partition: p.Partition}), append(left, &topic.Partitions[i])
				}
			}
			topics = append(topics, topic)
		}
		groupResponse.Topics = append(topics, groupResponse.Topics...)
		if len(begun) == 0 {
			done(groupResponse, nil)
			return
		}
		endOffsets(begun, func(ends []int64, errs []error) {
			for i, p := range left {
				if errs[i] != nil {
					*p = wire.DescribeShareGroupOffsetsResponsePartitions{PartitionIndex: p.PartitionIndex, Lag: unknownLag, ErrorCode: kafka.CodeOf(errs[i]), ErrorMessage: kafka.MessageOf(errs[i])}
				} else {
					p.Lag = max(0, p.Lag+ends[i]) // a group can start behind the hidden record that ends a promoted partition
				}
			}
			done(groupResponse, nil)
		})
	})
}

func checkShareID(id string) error {
	if id == "" {
		return kafka.InvalidGroupID
	}
	return nil
}

// AlterShareGroupOffsets sets the start offsets of a share group without members. It creates the group if needed.
func (c *Coordinator) AlterShareGroupOffsets(request *wire.AlterShareGroupOffsetsRequest, done func(*wire.AlterShareGroupOffsetsResponse, error)) {
	refuse := func(err error) { done(nil, err) }
	if err := cmp.Or(c.checkShares(), checkShareID(request.GroupID)); err != nil {
		refuse(err)
		return
	}
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		g, err := s.shareGroup(request.GroupID)
		if g == nil && err == nil {
			g = s.newShare(request.GroupID)
		}
		if err == nil {
			err = g.CheckDelete()
		}
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		response := wire.NewAlterShareGroupOffsetsResponse()
		offsets := map[kafka.TopicID]map[int32]int64{}
		for _, t := range request.Topics {
			topic := wire.AlterShareGroupOffsetsResponseResponses{TopicName: t.TopicName, TopicID: c.topicID(t.TopicName)}
			for _, p := range t.Partitions {
				one := wire.AlterShareGroupOffsetsResponsePartitions{PartitionIndex: p.PartitionIndex}
				if c.image.Load().Topic(t.TopicName).Partition(p.PartitionIndex) == nil {
					one.ErrorCode = kafka.UnknownTopicOrPartition
				} else {
					if offsets[topic.TopicID] == nil {
						offsets[topic.TopicID] = map[int32]int64{}
					}
					offsets[topic.TopicID][p.PartitionIndex] = p.StartOffset
				}
				topic.Partitions = append(topic.Partitions, one)
			}
			response.Responses = append(response.Responses, topic)
		}
		if len(offsets) == 0 {
			return coordinator.Result{}, func(err error) { done(response, err) }
		}
		records, initialize := g.Alter(offsets, now)
		return coordinator.Result{Records: records}, func(err error) {
			if err != nil {
				refuse(err)
				return
			}
			initializeShare(c, initialize, func(altered *wire.InitializeShareGroupStateResponse, counts bool, err error) {
				if err == nil && !counts {
					err = kafka.CoordinatorNotAvailable.Errorf("the group was recreated before its offsets were set")
				}
				if err != nil {
					refuse(err)
					return
				}
				refusals := map[kafka.TopicID]map[int32]wire.InitializeShareGroupStateResponsePartitions{}
				for _, t := range altered.Results {
					refusals[t.TopicID] = map[int32]wire.InitializeShareGroupStateResponsePartitions{}
					for _, p := range t.Partitions {
						refusals[t.TopicID][p.Partition] = p
					}
				}
				for _, t := range response.Responses {
					for i, p := range t.Partitions {
						if refusal := refusals[t.TopicID][p.PartitionIndex]; refusal.ErrorCode != kafka.None {
							t.Partitions[i].ErrorCode, t.Partitions[i].ErrorMessage = refusal.ErrorCode, refusal.ErrorMessage
						}
					}
				}
				done(response, nil)
			})
		}
	}, refuse)
}

// noShareOffsets is the error for a topic in which the group has no state.
var noShareOffsets = kafka.UnknownTopicOrPartition.Errorf("There is no offset information to delete.")

// DeleteShareGroupOffsets deletes the start offsets that a share group without members has in some topics. When a member reads them
// again, the group starts as a new one would.
func (c *Coordinator) DeleteShareGroupOffsets(request *wire.DeleteShareGroupOffsetsRequest, done func(*wire.DeleteShareGroupOffsetsResponse, error)) {
	refuse := func(err error) { done(nil, err) }
	if err := cmp.Or(c.checkShares(), checkShareID(request.GroupID)); err != nil {
		refuse(err)
		return
	}
	run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		g, err := existing[*share.Group](s, request.GroupID, Share)
		if err == nil {
			err = g.CheckDelete()
		}
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		response := wire.NewDeleteShareGroupOffsetsResponse()
		var topics []kafka.TopicID
		named := make(map[kafka.TopicID]bool)
		for _, t := range request.Topics {
			topic := wire.DeleteShareGroupOffsetsResponseResponses{TopicName: t.TopicName, TopicID: c.topicID(t.TopicName)}
			if topic.TopicID == (kafka.TopicID{}) {
				topic.ErrorCode = kafka.UnknownTopicOrPartition
			} else if named[topic.TopicID] {
				continue // it is named twice
			} else {
				topics, named[topic.TopicID] = append(topics, topic.TopicID), true
			}
			response.Responses = append(response.Responses, topic)
		}
		version := g.RequestVersion()
		records, deletion := g.DeleteStates(topics)
		return coordinator.Result{Records: records}, func(err error) {
			if err != nil {
				refuse(err)
				return
			}
			deleteShareOffsets(c, request.GroupID, deletion, version, response, done)
		}
	}, refuse)
}

// deleteShareOffsets has the share coordinators delete the states of topics, nil for none, and completes the response.
// asked is from when the deletion began.
func deleteShareOffsets(c *Coordinator, id string, deletion *wire.DeleteShareGroupStateRequest, version share.RequestVersion,
	response *wire.DeleteShareGroupOffsetsResponse, done func(*wire.DeleteShareGroupOffsetsResponse, error)) {
	outcome := map[kafka.TopicID]error{}
	respond := func(err error) {
		for i := range response.Responses {
			t := &response.Responses[i]
			if t.ErrorCode != kafka.None {
				continue
			}
			refusal, had := outcome[t.TopicID]
			if !had {
				refusal, t.TopicID = noShareOffsets, kafka.TopicID{}
			}
			t.ErrorCode, t.ErrorMessage = kafka.CodeOf(refusal), kafka.MessageOf(refusal)
		}
		done(response, err)
	}
	if deletion == nil {
		respond(nil)
		return
	}
	c.o.ShareState.Delete(deletion, func(deleted *wire.DeleteShareGroupStateResponse) {
		var gone []kafka.TopicID
		for _, t := range deleted.Results {
			outcome[t.TopicID] = nil
			for _, p := range t.Partitions {
				if p.ErrorCode != kafka.None {
					outcome[t.TopicID] = p.ErrorCode
				}
			}
			if outcome[t.TopicID] == nil {
				gone = append(gone, t.TopicID)
			}
		}
		run(c, id, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
			g, ok := s.find(id).(*share.Group)
			if !ok || g.RequestVersion() != version { // it was deleted meanwhile, or began to read again
				return coordinator.Result{}, respond
			}
			return coordinator.Result{Records: g.StatesDeleted(gone)}, respond
		}, respond)
	})
}
