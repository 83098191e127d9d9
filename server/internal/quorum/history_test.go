package quorum

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestAFollowerRefusesALeaderWhoseLogHasForked(t *testing.T) {
	rewritten := dataAt(3, 1)
	rewritten.Batch.SetMaxTimestamp(7, false)
	for name, input := range map[string]func(*rig){
		"another batch with the same term": func(r *rig) { r.receive(appendAfter(1, 2, rewritten)) },
		"a committed batch is replaced":    func(r *rig) { r.receive(appendAfter(1, 2, dataAt(1, 2))) },
		"the offsets have a gap":           func(r *rig) { r.receive(appendAfter(1, 2, Entry{indexAt(4), dataAt(7, 2).Batch})) },
		"a fetched batch has an old epoch": func(r *rig) { r.Fetched(r.leader, []record.Batch{dataAt(2, 0).Batch}) },
		"a snapshot ends in another batch": func(r *rig) { r.FetchedSnapshot(r.leader, snapshotAt(4, 1), SnapshotHead{Timestamp: 7}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := followerRig(t)
			input(r)
			r.receive(message(pb.MsgHeartbeat, 2, 2))
			expect(t, "leader", r.leader.Node, kafka.NoNode)
			expect(t, "obstacle", r.Obstacle(), forkError(2).Error())
			expect(t, "log end", r.End(), 4)
			expect(t, "committed", r.committed, 2)
			r.log.expect(t, "does not continue", 1)

			r.receive(message(pb.MsgPreVote, 2, 2))
			expect(t, "responses to its campaign", r.sent[pb.MsgPreVoteResp], []int32{2})
			r.receive(message(pb.MsgHeartbeat, 3, 3))
			expect(t, "obstacle under the next leader", r.Obstacle(), "")
		})
	}
}

func TestANodeOfAnotherHistoryIsIgnored(t *testing.T) {
	r := followerRig(t)
	r.SetHistory(kafka.UUID{1})
	r.sender.History = kafka.UUID{2}
	r.receive(message(pb.MsgHeartbeat, 3, 9))
	expect(t, "leader", r.leader, Leadership{2, 2})
	r.log.expect(t, "node 3 belongs to another cluster", 1)
}

func TestAnAcknowledgementOfAnotherBatchCommitsNothing(t *testing.T) {
	r := leaderRig(t)
	r.peers = agreeing(2, 3).editing(pb.MsgAppResp, func(m Message) { m.Vote = ptr(uint64(7)) })
	check(t, errorOf(r.Propose(2, oneRecord)))
	r.settle()
	expect(t, "committed", r.committed, 2)
}
