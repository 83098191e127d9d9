package quorum

import (
	"context"
	"io/fs"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestALeaderServesOnlyAnObserverWhoseLogItContinues(t *testing.T) {
	disk, newest, epochEnd := vfs.NewMem(), SnapshotOf(3, 1), SnapshotOf(5, 1)
	s := storeWith(t, disk, append(dataBetween(0, 5, 1), dataAt(5, 3))...)
	addSnapshot(t, s, snapshotAt(3, 1))
	check(t, s.deleteBefore(newest, time.Now()))
	for name, c := range map[string]struct {
		fetch Fetch
		want  Fetched
	}{
		"within the log":             {Fetch{Offset: 5, LastEpoch: 1, LastTimestamp: timestampAt(4)}, Fetched{Records: dataAt(5, 3).Batch}},
		"at its start":               {Fetch{Offset: 3, LastEpoch: 1, LastTimestamp: timestampAt(2)}, Fetched{Records: dataAt(3, 1).Batch}},
		"before its start":           {Fetch{Offset: 2, LastEpoch: 1}, Fetched{Snapshot: &newest}},
		"another history":            {Fetch{Offset: 5, LastEpoch: 1, History: kafka.UUID{2}}, Fetched{Diverging: &SnapshotID{}}},
		"a longer epoch":             {Fetch{Offset: 6, LastEpoch: 1}, Fetched{Diverging: &epochEnd}},
		"another batch":              {Fetch{Offset: 4, LastEpoch: 1, LastTimestamp: 7}, Fetched{Diverging: &epochEnd}},
		"another batch at its start": {Fetch{Offset: 3, LastEpoch: 1, LastTimestamp: 7}, Fetched{Diverging: &newest}},
	} {
		got := Fetched{History: kafka.UUID{1}, HighWatermark: 6}
		c.want.History, c.want.HighWatermark, c.want.StartOffset = got.History, got.HighWatermark, 3
		check(t, s.Serve(c.fetch, newest, &got))
		expect(t, name, got, c.want)
	}

	// The snapshot is read only if there is a timestamp to compare.
	check(t, disk.Remove(metaFile(newest.String())))
	check(t, s.Serve(Fetch{Offset: 3, LastEpoch: 1}, newest, &Fetched{}))
	expectError(t, "with a timestamp", s.Serve(Fetch{Offset: 3, LastEpoch: 1, LastTimestamp: 7}, newest, &Fetched{}), fs.ErrNotExist)
}

func TestAWaitingFetchReturnsWithTheNextCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, formatted(t, 1))
		began := time.Now()
		time.AfterFunc(time.Second, func() { n.Propose(t.Context(), 1, oneRecord) })
		got, err := n.Fetch(t.Context(), Fetch{Node: 9, Offset: 1, LastEpoch: 1, Wait: time.Minute})
		check(t, err)
		expect(t, "wait", time.Since(began), time.Second)
		expect(t, "offset", record.Batch(got.Records).BaseOffset(), 1)
	})
}

func TestALeaderListsTheRecentObserversOfItsOwnHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, formatted(t, 1))
		for _, f := range []Fetch{{Node: 7}, {Node: 8, Offset: 1, LastEpoch: 1}, {Node: 9, Offset: 5, LastEpoch: 1}} {
			check(t, errorOf(n.Fetch(t.Context(), f)))
		}
		now := time.Now().UnixMilli()
		expect(t, "observers", n.Describe().Observers, []Replica{
			{ID: 7, LastFetchMs: now, LastCaughtUpMs: -1}, {ID: 8, EndOffset: 1, LastFetchMs: now, LastCaughtUpMs: now},
		})
		elapse(observerSession + time.Second)
		expect(t, "observers after their sessions", n.Describe().Observers, nil)
	})
}

func TestWithDefaultTimeoutsAnIsolatedLeaderServesUntilItStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ctx := startLeader(t), timeout(t, 3*MinFetchTimeout)
		n.script(agreeing())
		var err error
		for err == nil {
			_, err = n.Fetch(ctx, Fetch{Node: 9, Offset: 1, LastEpoch: 1, Wait: heartbeatInterval / 2})
		}
		expectError(t, "the first failed fetch", err, kafka.NotLeaderOrFollower)
	})
}

func TestAnObserverRefusesAnUnusableResponse(t *testing.T) {
	for text, response := range map[string]*wire.FetchResponse{
		kafka.InconsistentClusterID.Error():      {ErrorCode: kafka.InconsistentClusterID},
		"lacks the __cluster_metadata partition": {},
		"knows of no leader":                     fetchResponse(Fetched{Leader: Leadership{Node: kafka.NoNode}}, kafka.NotLeaderOrFollower),
		"bootstrap.servers belongs to":           fetchResponse(Fetched{History: kafka.UUID{2}}, nil),
		record.ErrCorrupt.Error():                fetchResponse(Fetched{Records: withBadChecksum(dataAt(0, 1)).Batch}, nil),
		"offset 5, but expected 0":               fetchResponse(Fetched{Records: dataAt(5, 1).Batch}, nil),
	} {
		const bootstrapServer = -2
		_, err := fetchMetadata(t.Context(), &Options{Call: responding(response, nil)}, bootstrapServer, Fetch{History: kafka.UUID{1}})
		expectErrorText(t, err, text)
	}
}

// redirecting lets each other controller name node 1 as the leader.
func redirecting(leader CallFunc) CallFunc {
	return func(ctx context.Context, to int32, request wire.Message) (wire.Message, error) {
		if to != 1 {
			return fetchResponse(Fetched{Leader: Leadership{1, 1}}, kafka.NotLeaderOrFollower), nil
		}
		return leader(ctx, to, request)
	}
}

func TestAnObserverFindsTheLeaderAndFollowsItWithoutAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startNode(t, formatted(t, 1), func(o *Options) { o.Config.SnapshotMaxInterval = time.Second })
		propose(t, leader.Node, 0, 3)
		elapse(time.Second) // a snapshot replaces the log
		n := startNode(t, formatted(t, 1), observing(redirecting(leader.ask)))
		n.logbook.expect(t, "fetched a snapshot", 1)
		propose(t, leader.Node, 3, 5)
		synctest.Wait()
		expect(t, "records", n.machine.values(), leader.machine.values())
	})
}

func TestAnObserverFetchesAgainOnlyWhenTheLastBatchesAreApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fetches atomic.Int32
		disk, slowDisk := formatted(t, 1), make(chan struct{})
		defer close(slowDisk)
		n := openNode(t, disk, observing(func(context.Context, int32, wire.Message) (wire.Message, error) {
			if fetches.Add(1) > 1 {
				return nil, errInjected
			}
			return fetchResponse(Fetched{Leader: Leadership{1, 1}, Records: dataAt(0, 1).Batch}, nil), nil
		}))
		disk.Add(&vfs.Rule{Ops: vfs.OpRename, Path: electionFile, Hook: func(vfs.Op, string) { <-slowDisk }})
		check(t, n.Start())
		elapse(time.Second)
		expect(t, "fetches", fetches.Load(), 1)
	})
}

func TestAVoterWithoutALeaderBeginsToFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		response := fetchResponse(Fetched{Leader: Leadership{kafka.NoNode, 7}}, kafka.NotLeaderOrFollower)
		n := startNode(t, formatted(t, 1, 2, 3), func(o *Options) { o.Call = responding(response, nil) })
		elapse(2 * leaderlessFetchDelay)
		expect(t, "newest epoch", n.NewestEpoch(), 7)
	})
}

func TestAnObserverLogsWhyItCannotFollow(t *testing.T) {
	for text, response := range map[string]*wire.FetchResponse{
		"belong to another cluster": {ErrorCode: kafka.InconsistentClusterID},
		"node 2 leads with":         fetchResponse(Fetched{Leader: Leadership{2, 1}, Diverging: &SnapshotID{}}, nil),
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, formatted(t, 1), observing(responding(response, nil)))
			elapse(3 * MinFetchTimeout)
			n.logbook.expect(t, text, 1)
		})
	}
}

func TestAFetchOfBatchesThatContradictTheLogFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		check(t, WriteStored(disk, "/meta", &StoredState{EndOffset: 7, Epoch: 3}, slices.Values(oneRecord)))
		response := fetchResponse(Fetched{Leader: Leadership{2, 3}, Records: dataAt(7, 1).Batch}, nil)
		expectErrorText(t, openNode(t, disk, observing(responding(response, nil))).fetch(2), forkError(2).Error())
	})
}
