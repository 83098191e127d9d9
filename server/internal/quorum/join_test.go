package quorum

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func joinOptions(disk vfs.FS, ask CallFunc) Options {
	return Options{FS: disk, Dir: "/meta", NodeID: 9, Call: ask, Contacts: contacts(2), Log: slog.New(slog.DiscardHandler)}
}

func TestAJoiningNodeGetsTheRaftIndexThatKafkasSnapshotLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, disk := vfs.NewMem(), vfs.NewMem()
		s := storeWith(t, source, dataBetween(0, 5, 1)...)
		addSnapshot(t, s, SnapshotPosition{ID: SnapshotOf(4, 1)})
		check(t, s.Close())
		leader := startNode(t, source)
		check(t, Join(timeout(t, fetchBackoff/2), joinOptions(disk, redirecting(leader.ask))))
		found, _ := reopen(t, disk)
		expect(t, "snapshot", found.Snapshot, snapshotAt(4, 1))
		expect(t, "electors", found.Head.Electors, []int32{1})
		expect(t, "takes itself for the only voter", openNode(t, disk).Alone(), false)
	})
}

func TestJoinReportsEachFailedRequestAndDiskCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startNode(t, formatted(t, 1))
		tryOnce := func(disk vfs.FS, ask CallFunc) error { return Join(timeout(t, fetchBackoff/2), joinOptions(disk, ask)) }
		for failAt, name := range []string{"Fetch", "DescribeQuorum", "FetchSnapshot"} {
			requests := 0
			err := tryOnce(vfs.NewMem(), func(ctx context.Context, to int32, request wire.Message) (wire.Message, error) {
				if requests++; requests == failAt+1 {
					return nil, errInjected
				}
				return leader.ask(ctx, to, request)
			})
			expectError(t, name, err, errInjected)
		}
		failEachDiskCall(t, func(disk vfs.FS) func() error {
			return func() error { return tryOnce(disk, leader.ask) }
		}, "close *.part")
	})
}

func TestJoinSaysWhyItGetsNoMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, log := joinOptions(vfs.NewMem(), responding(fetchResponse(Fetched{}, nil), nil)), &logbook{}
		expectErrorText(t, Join(timeout(t, time.Second), o), "offers no metadata snapshot")
		o.Log, o.Call = log.logger(), responding(&wire.FetchResponse{ErrorCode: kafka.InconsistentClusterID}, nil)
		expectError(t, "another cluster", Join(timeout(t, time.Second), o), kafka.InconsistentClusterID)
		log.expect(t, "belong to another cluster", 1)
		o.Contacts = contacts()
		expectErrorText(t, Join(timeout(t, time.Second), o), "no controller is known")
	})
}

func TestAnInterruptedJoinLeavesNoSnapshotWithoutItsRaftIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := vfs.NewMem()
		s := storeWith(t, source, dataBetween(0, 5, 1)...)
		addSnapshot(t, s, SnapshotPosition{ID: SnapshotOf(4, 1)})
		check(t, s.Close())
		leader := startNode(t, source)
		for calls := 0; ; calls++ {
			disk := vfs.NewMem()
			dying := vfs.NewFail(disk)
			dying.Add(&vfs.Rule{Skip: calls, Err: errInjected})
			err := Join(timeout(t, fetchBackoff/2), joinOptions(dying, leader.ask))
			if has, _ := HasMetadata(disk, "/meta"); has {
				found, _ := reopen(t, disk)
				expect(t, "snapshot", found.Snapshot, snapshotAt(4, 1))
			}
			if err == nil {
				return
			}
		}
	})
}

func TestAnIOErrorDoesNotHideThatANodeHasJoined(t *testing.T) {
	disk := vfs.NewFail(vfs.NewMem())
	disk.Add(&vfs.Rule{Path: joinedFile, Err: errInjected})
	expect(t, "joined", joined(disk, "/meta"), true)
}
