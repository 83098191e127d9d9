package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestOpenFailsOnALogThatCannotBeReplayed(t *testing.T) {
	open := func(m StateMachine, e Entry, committed int64) error {
		disk := vfs.NewMem()
		check(t, storeWith(t, disk).Close())
		state := raftState{index: e.Index, floor: 1, committed: committed}
		check(t, vfs.WriteFile(disk, metaFile(raftStateFile), state.append(nil)))
		check(t, vfs.WriteFile(disk, segmentFile(0), e.Batch))
		return errorOf(Open(Options{FS: disk, Dir: "/meta", NodeID: 1, StateMachine: m}))
	}
	expectError(t, "Restore fails", open(&faulty{restore: errInjected}, dataAt(0, 1), 1), errInjected)
	expectError(t, "Apply fails", open(&faulty{apply: errInjected}, dataAt(0, 1), 1), errInjected)
	expectErrorText(t, open(&machine{}, controlAt(0, record.ControlVoters, []byte{0, 0}), 0), "Voters")
}

func TestTheZeroConfigMeansTheDefaults(t *testing.T) {
	n := openNode(t, formatted(t), func(o *Options) { o.Config = Config{} })
	expect(t, "configuration of the store", n.store.o.Config, DefaultConfig())
}

func TestStartFailsIfTheOnlyVoterCannotWrite(t *testing.T) {
	disk := formatted(t, 1)
	n := openNode(t, disk)
	disk.Add(&vfs.Rule{Ops: vfs.OpWrite, Err: errInjected})
	expectError(t, "Start", n.Start(), errInjected)
}

func TestAFailureOfTheStateMachineStopsTheNodeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := formatted(t, 1)
		n := startNode(t, disk, func(o *Options) { o.StateMachine = &faulty{apply: errInjected} })
		expectError(t, "proposal", errorOf(n.Propose(timeout(t, time.Second), 1, oneRecord)), kafka.NotController)
		n.fail(errors.New("a consequence"))
		n.expectFailure(t, errInjected)
		calls := &vfs.Rule{}
		disk.Add(calls)
		elapse(2 * retainInterval)
		expect(t, "disk calls after the failure", disk.Hits(calls), 0)
	})
}

func TestAnUndecodableCommittedBatchStopsTheNode(t *testing.T) {
	for e, text := range undecodable() {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, formatted(t, 1, 2, 3))
			n.commits.push(applierEvent{entry: e})
			expectErrorText(t, n.AwaitLeader(timeout(t, time.Second)), text)
			expect(t, "high watermark", n.HighWatermark(), 0)
		})
	}
}

func TestADiskErrorDuringRetentionStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := formatted(t, 1)
		n := startNode(t, disk, func(o *Options) { o.Config.SnapshotMaxInterval = time.Second })
		propose(t, n.Node, 0, 1)
		disk.Add(&vfs.Rule{Ops: vfs.OpSync, Path: raftStateFile, Err: errInjected})
		elapse(time.Second)
		n.expectFailure(t, errInjected)
	})
}

func TestANodeLeadsOnlyWhenItsFirstBatchIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, formatted(t, 1, 2, 3))
		n.script(agreeing(2, 3).dropping(pb.MsgApp, 2, 3))
		expectError(t, "AwaitLeader", n.AwaitLeader(timeout(t, time.Second)), context.DeadlineExceeded)
		expect(t, "state in Raft", n.Stats().State, "leader")
		n.script(agreeing(2, 3))
		check(t, n.AwaitLeader(timeout(t, time.Second)))
	})
}

func TestAFollowerTellsItsStateMachineOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, formatted(t, 1, 2, 3))
		m := appendAfter(0, 1, controlAt(0, record.ControlLeaderChange, (&wire.LeaderChangeMessage{LeaderID: 2}).AppendTo(nil, 0)))
		m.Commit = ptr(indexAt(0))
		n.receive(m)
		expect(t, "high watermark", n.HighWatermark(), 1)
		expect(t, "leader", n.leaderID(), 2)
		expect(t, "calls of LeaderChanged", len(n.machine.leader), 1)
		expect(t, "last fetch of another voter", n.Describe().Voters[2].LastFetchMs, -1)
	})
}

func TestAFollowerRestoresTheSnapshotThatItsLeaderOffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, electors := snapshotAt(9, 1), []int32{1, 2, 3}
		follow := func(disk vfs.FS) *nodeRig {
			n := startNode(t, disk, func(o *Options) {
				o.Voters, o.Call = voterList(electors...), serving(snapshotFile(t, p, SnapshotHead{Electors: electors}))
			})
			n.receive(offerOf(p))
			return n
		}
		n := follow(formatted(t))
		expect(t, "records", n.machine.values(), []string{"record"})
		expect(t, "stored electors", readElectors(n.o.FS, Dir("/meta")), electors)

		unreadable := formatted(t)
		unreadable.Add(&vfs.Rule{Ops: vfs.OpRead, Path: p.ID.String(), Err: errInjected})
		follow(unreadable).expectFailure(t, errInjected)
	})
}

func TestAFailureToStoreTheElectorsIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := formatted(t)
		disk.Add(&vfs.Rule{Ops: vfs.OpRename, Path: electorsFile, Err: errInjected})
		n := startNode(t, disk)
		propose(t, n.Node, 0, 1)
		synctest.Wait()
		n.logbook.expect(t, "cannot store the voters", 1)
	})
}

func TestARefusedProposalAppendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ctx := startLeader(t), timeout(t, time.Minute)
		expectErrorText(t, errorOf(n.Propose(ctx, 1, nil)), "without records")
		expectError(t, "too large", errorOf(n.Propose(ctx, 1, [][]byte{make([]byte, maxBatch)})), kafka.RecordListTooLarge)
		n.mu.Lock()
		n.step.Transfer()
		n.mu.Unlock()
		expectError(t, "during a transfer", errorOf(n.Propose(ctx, 1, oneRecord)), kafka.NotController)
		expect(t, "log end", n.EndOffset(), 1)
	})
}

func TestCloseHandsOverAndWaitsOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startLeader(t)
		began := time.Now()
		check(t, n.close())
		expect(t, "voters asked to lead", n.handovers.Load(), 1)
		expect(t, "wait for a voter that does not take over", time.Since(began), handoverTimeout)
	})
}

func TestTheOnlyVoterDoesNotResign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, formatted(t, 1))
		n.Resign()
		check(t, errorOf(n.Propose(t.Context(), 1, oneRecord)))
	})
}

func TestMajoritySilenceCountsFromTheLastMajority(t *testing.T) {
	for _, c := range []struct {
		lastFetchMs []int64
		want        time.Duration
		heard       bool
	}{
		{[]int64{-1}, 0, true},
		{[]int64{9000, -1, -1}, 0, false},
		{[]int64{9000, -1, 7000}, 2 * time.Second, true},
	} {
		var voters []Replica
		for _, ms := range c.lastFetchMs {
			voters = append(voters, Replica{LastFetchMs: ms})
		}
		if got, heard := MajoritySilence(voters, time.UnixMilli(9000)); got != c.want || heard != c.heard {
			t.Errorf("%+v: got %v, %t", c, got, heard)
		}
	}
}
