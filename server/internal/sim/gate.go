package sim

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// responseSlack is how much later than its limits an answer may come: a tick.
const responseSlack = 2 * time.Second

// groupPartition is a partition that a group has committed an offset of.
type groupPartition struct {
	group, topic string
	partition    int32
}

func (p groupPartition) String() string {
	return fmt.Sprintf("%s of %s/%d", p.group, p.topic, p.partition)
}

// join hands a JoinGroup to the coordinator.
func (w *world) join(request wire.JoinGroupRequest, client string, done func(*wire.JoinGroupResponse, error)) {
	if w.bug == KeepsTheDead {
		request.SessionTimeoutMs = int32((30 * time.Minute).Milliseconds())
	}
	w.c.JoinGroup(&request, w.caller(client, 9), done)
}

func (w *world) caller(client string, version int16) group.Caller {
	return group.Caller{ClientID: client, Host: "/h", Version: version}
}

// describes lets clients describe every topic, unless a bug is planted.
func (w *world) describes(topic string) bool { return w.bug != HidesTopics || topic != "t0" }

// commit sends a commit of one partition, with an offset that no other commit has. Its text says in which epoch it was
// made, so that the ledger can evaluate it.
func (c *client) commit(memberID string, epoch int32, of string, hear func(error), silence func()) {
	w := c.w
	topic, partition := parsePartition(of)
	w.serial++
	offset, text := w.serial, fmt.Sprintf("%s@%d", memberID, epoch)
	c.send(fmt.Sprintf("commit %d of %s in epoch %d", offset, of, epoch), 0, writeTimeout+3*time.Second, func(respond responder) {
		id, known := w.topics[topic]
		if sent, again := w.incarnationOf[offset]; !known || again && sent != w.incarnations[topic] { // incarnationOf has one incarnation for each offset
			respond(func() { hear(kafka.UnknownTopicOrPartition) })
			return
		}
		w.incarnationOf[offset] = w.incarnations[topic]
		request := &wire.OffsetCommitRequest{GroupID: c.in.name, MemberID: memberID, GroupInstanceID: c.instance, GenerationIDOrMemberEpoch: epoch, RetentionTimeMs: -1}
		if w.bug == TakesOldCommits && c.in.newestID != "" {
			request.MemberID, request.GenerationIDOrMemberEpoch, request.GroupInstanceID = c.in.newestID, c.in.newestEpoch, nil
		}
		if holder := c.in.holder[c.instanceID()]; w.bug == TakesReplaced && holder != "" {
			request.MemberID = holder
		}
		request.Topics = []wire.OffsetCommitRequestTopics{{Name: topic, TopicID: id, Partitions: []wire.OffsetCommitRequestPartitions{
			{PartitionIndex: partition, CommittedOffset: offset, CommittedLeaderEpoch: -1, CommittedMetadata: &text}}}}
		w.c.OffsetCommit(request, 9, func(r *wire.OffsetCommitResponse, err error) {
			if err == nil && r.Topics[0].Partitions[0].ErrorCode != 0 {
				err = r.Topics[0].Partitions[0].ErrorCode
			}
			if err == nil {
				w.acknowledged(groupPartition{c.in.name, topic, partition}, offset)
			}
			respond(func() { hear(err) })
		})
	}, silence)
}

// fetch asks for the offsets of a group as a client that is no member, and checks the response.
func (w *world) fetch(c *client) {
	if w.chance(0.5) {
		w.fetchByID(c)
		return
	}
	c.send("fetch", 0, writeTimeout+3*time.Second, func(respond responder) {
		floor := w.ledger.positions(c.in.name)
		w.c.OffsetFetch(&wire.OffsetFetchRequestGroups{GroupID: c.in.name, MemberEpoch: -1}, false, func(r *wire.OffsetFetchResponseGroups, err error) {
			if err == nil {
				w.checkFetched(c.in.name, floor, r)
			}
			respond(func() {})
		})
	}, func() {})
}

// fetchByID asks for offsets of the topics that there are, by their ids.
func (w *world) fetchByID(c *client) {
	c.send("fetch by id", 0, writeTimeout+3*time.Second, func(respond responder) {
		request := &wire.OffsetFetchRequestGroups{GroupID: c.in.name, MemberEpoch: -1, Topics: []wire.OffsetFetchRequestGroupsTopics{}}
		for _, name := range w.sortedTopics() {
			t := wire.OffsetFetchRequestGroupsTopics{Name: name, TopicID: w.topics[name]}
			for p := range w.partitionsOf(name) {
				t.PartitionIndexes = append(t.PartitionIndexes, p)
			}
			request.Topics = append(request.Topics, t)
		}
		incarnations := maps.Clone(w.incarnations)
		w.c.OffsetFetch(request, false, func(r *wire.OffsetFetchResponseGroups, err error) {
			if err == nil {
				w.checkFetchedOffsets(incarnations, r)
			}
			respond(func() {})
		})
	}, func() {})
}

// deleteGroup asks for the end of a group, which has it when it has no members.
func (w *world) deleteGroup(c *client) {
	waits := time.Duration(0)
	if c.in.protocol == shares { // first its states are deleted
		waits = writeTimeout + longestWay
	}
	c.send("deletion of "+c.in.name, waits, waits+writeTimeout+3*time.Second, func(respond responder) {
		w.requested[c.in.name] = w.now
		floor := w.of(c.in.name).log.End
		w.states.pending[c.in.name]++
		w.c.DeleteGroup(c.in.name, func(err error) {
			w.logf("the deletion of %s: %v", c.in.name, kafka.CodeOf(err))
			w.states.mayBeGone(c.in.name, err)
			if err == nil {
				w.checkDeleted(c.in, floor)
			}
			respond(func() { c.checkError("deletion", err, kafka.None, kafka.NonEmptyGroup, kafka.GroupIDNotFound) })
		})
	}, func() {})
}

// deleteOffsets asks for the deletion of the offsets of a topic, which happens when no member reads it.
func (w *world) deleteOffsets(c *client) {
	topic := pick(w, c.in.topics)
	c.send("deletion of the offsets of "+topic, 0, writeTimeout+3*time.Second, func(respond responder) {
		w.requested[c.in.name] = w.now
		t := wire.OffsetDeleteRequestTopics{Name: topic}
		for p := range int32(8) {
			t.Partitions = append(t.Partitions, wire.OffsetDeleteRequestPartitions{PartitionIndex: p})
		}
		w.c.OffsetDelete(&wire.OffsetDeleteRequest{GroupID: c.in.name, Topics: []wire.OffsetDeleteRequestTopics{t}}, func(_ *wire.OffsetDeleteResponse, err error) {
			respond(func() { c.checkError("deletion of offsets", err, kafka.None, kafka.GroupIDNotFound) })
		})
	}, func() {})
}

func parsePartition(of string) (topic string, partition int32) {
	topic, number, _ := strings.Cut(of, "/")
	for _, digit := range number {
		partition = 10*partition + digit - '0'
	}
	return topic, partition
}
