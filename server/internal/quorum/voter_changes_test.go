package quorum

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestOnlyAnObserverThatHasCaughtUpBecomesAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Pointer[wire.VotersRecord]
		n := startLeader(t, func(o *Options) { o.VotersChanged = told.Store })
		ctx, v := timeout(t, time.Minute), voterList(4)[0]
		fetch := func(offset int64) {
			check(t, errorOf(n.Fetch(ctx, Fetch{Node: v.ID, Directory: v.DirectoryID, Offset: offset, LastEpoch: 1})))
		}
		expectErrorText(t, n.AddVoter(ctx, v, true), "does not follow")
		fetch(0)
		expectErrorText(t, n.AddVoter(ctx, v, true), "is still behind")
		fetch(1)
		expectError(t, "another directory", n.AddVoter(ctx, Voter{ID: v.ID}, true), kafka.InvalidRequest)
		check(t, n.AddVoter(ctx, v, true))

		expect(t, "published voters", describe(told.Load()), describe(voterSet(1, 2, 3, 4)))
		expect(t, "membership", n.Membership(), Membership{IDs: []int32{1, 2, 3, 4}, Dynamic: true})
		expect(t, "observers", n.Describe().Observers, nil)
		err := n.AddVoter(ctx, v, true)
		expectError(t, "a second time", err, kafka.DuplicateVoter)
		expectErrorText(t, err, v.DirectoryID.String())
	})
}

func TestUpdateVoterChecksTheDirectoryAndDoesNotWaitForTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ctx, v := startLeader(t), timeout(t, time.Second), voterList(2)[0]
		n.script(agreeing(2, 3).dropping(pb.MsgApp, 2, 3))
		expectError(t, "another directory", n.UpdateVoter(ctx, Voter{ID: 2}), kafka.VoterNotFound)
		v.Endpoints = []VoterEndpoint{{Name: "CONTROLLER", Host: "moved", Port: 1}}
		check(t, n.UpdateVoter(ctx, v))
		synctest.Wait()
		expect(t, "voter", *voter(n.Voters(), 2), v.record())
		expectError(t, "the next change", n.UpdateVoter(ctx, v), kafka.RequestTimedOut)
	})
}

func TestAVoterChangeHasAnUnknownOutcomeWhenTheLeadershipIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startLeader(t)
		n.script(agreeing())
		remove := func() error { return n.RemoveVoter(timeout(t, time.Minute), 3, kafka.DirectoryID{3}, 1) }
		expectErrorText(t, remove(), "voter change is unknown")
		expectError(t, "the retry", remove(), kafka.NotLeaderOrFollower)
	})
}

func TestUpgradingKRaftVersionNeedsTheDirectoryOfEachVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		check(t, storeWith(t, disk, dataAt(0, 1)).Close())
		n := startNode(t, disk, func(o *Options) { o.Voters = []Voter{{ID: 1}, {ID: 2}, {ID: 3}} })
		ctx := timeout(t, time.Minute)
		n.script(agreeing(2))
		check(t, n.AwaitLeader(ctx))
		expectError(t, "while node 3 is silent", n.UpgradeKRaftVersion(ctx), kafka.InvalidUpdateVersion)
		n.script(agreeing(2, 3))
		elapse(time.Second)
		check(t, n.UpgradeKRaftVersion(ctx))
		expect(t, "kraft.version", n.KRaftVersion(), 1)
		for _, v := range voterList(1, 2, 3) {
			expect(t, "directory", n.DirectoryOf(v.ID), v.DirectoryID)
		}
		end := n.EndOffset()
		check(t, n.UpgradeKRaftVersion(ctx))
		expect(t, "log end after a second upgrade", n.EndOffset(), end)
	})
}
