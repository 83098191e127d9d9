package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

type trackerProgress = tracker.Progress

const stateSnapshot = tracker.StateSnapshot

// raftID converts a node id to its id in Raft. It adds 1, because Raft reserves the id 0 while Kafka allows node 0.
func raftID(node int32) uint64 { return uint64(node) + 1 }

func nodeOf(id uint64) int32 {
	if id == raft.None {
		return kafka.NoNode
	}
	return int32(id - 1)
}

func ptr[T any](v T) *T { return &v }

// checkEntry returns an error unless a Raft entry is exactly one intact record batch whose leader epoch equals the entry's term.
func checkEntry(e *pb.Entry) error {
	b, rest, err := record.Next(e.GetData())
	switch {
	case err != nil:
		return err
	case len(b) == 0:
		return errors.New("it is empty")
	case len(rest) > 0:
		return errors.New("a Raft entry has more than one batch")
	case e.GetType() != pb.EntryNormal || int32(e.GetTerm()) != b.LeaderEpoch():
		return fmt.Errorf("it is of type %s and epoch %d, and its batch of epoch %d", e.GetType(), e.GetTerm(), b.LeaderEpoch())
	}
	return b.CheckCRC()
}

// data encodes the id of a snapshot. A Raft snapshot message carries this instead of the snapshot's content:
//
//	int64 end offset | int32 epoch
func (id SnapshotID) data() []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(id.end)), uint32(id.epoch))
}

func parseSnapshotData(b []byte) (SnapshotID, bool) {
	if len(b) != 12 {
		return SnapshotID{}, false
	}
	return SnapshotID{int64(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:]))}, true
}

// quietLogger adapts Raft's logger to slog. It drops Raft's debug lines, and logs its info lines at debug level.
type quietLogger struct{ log *slog.Logger }

func (q quietLogger) Debug(v ...any)                 {}
func (q quietLogger) Debugf(format string, v ...any) {}
func (q quietLogger) Info(v ...any)                  { q.log.Debug(fmt.Sprint(v...)) }
func (q quietLogger) Infof(format string, v ...any)  { q.log.Debug(withNodeIDs(format, v)) }

// Verdict: harmless.
func (q quietLogger) Warning(v ...any) { q.log.Warn(fmt.Sprint(v...)) }

// Verdict: harmless.
func (q quietLogger) Warningf(format string, v ...any) { q.log.Warn(withNodeIDs(format, v)) }

// Verdict: harmless.
func (q quietLogger) Error(v ...any) { q.log.Error(fmt.Sprint(v...)) }

// Verdict: harmless.
func (q quietLogger) Errorf(format string, v ...any) { q.log.Error(withNodeIDs(format, v)) }
func (q quietLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (q quietLogger) Fatalf(format string, v ...any) { panic(withNodeIDs(format, v)) }
func (q quietLogger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (q quietLogger) Panicf(format string, v ...any) { panic(withNodeIDs(format, v)) }

var formatVerb = regexp.MustCompile(`%[^a-zA-Z%]*[a-zA-Z]`)

// withNodeIDs formats a log line of Raft. It replaces the Raft ids, which Raft prints with %x, with node ids.
func withNodeIDs(format string, args []any) string {
	args, at := slices.Clone(args), -1
	format = formatVerb.ReplaceAllStringFunc(format, func(verb string) string {
		at++
		if verb != "%x" || at >= len(args) {
			return verb
		}
		id, ok := args[at].(uint64)
		if !ok {
			return verb
		}
		args[at] = nodeOf(id)
		return "node %d"
	})
	return fmt.Sprintf(format, args...)
}
