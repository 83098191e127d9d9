package quorum

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// electionState is Raft's hard state (term and vote) in the format of Kafka's file quorum-state, one line of JSON.
type electionState struct {
	LeaderID         int32  `json:"leaderId"`
	LeaderEpoch      int32  `json:"leaderEpoch"`
	VotedID          int32  `json:"votedId"`
	VotedDirectoryID string `json:"votedDirectoryId"`
	DataVersion      int    `json:"data_version"`
}

const electionFile = "quorum-state"

// readElection reads quorum-state. If the file does not exist, it returns the state of a node that has not voted.
func readElection(fsys vfs.FS, dir string) (electionState, error) {
	e := electionState{LeaderID: kafka.NoNode, VotedID: kafka.NoNode, VotedDirectoryID: kafka.UUID{}.String(), DataVersion: 1}
	name := path.Join(dir, electionFile)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return e, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &e)
	}
	if err != nil {
		return e, fmt.Errorf("%s: %w", name, err)
	}
	return e, nil
}

func writeElection(fsys vfs.FS, dir string, e electionState) error {
	b, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, path.Join(dir, electionFile), b)
}

// raftState is the state that Raft must persist and that Kafka's files have no field for. The file is overwritten in place after
// each fsync of the log, but is not fsynced each time, so after a crash it may be behind the log.
//
//	off  size
//	0    4    magic "mlq2"
//	4    8    offset of the first batch that the log is known to hold, with …
//	12   8    … its Raft index: the ordinal of the batch
//	20   8    durable floor: the log was flushed up to here (exclusive)
//	28   8    committed at least up to here (exclusive); never above the floor
//	36   8    zeros
//	44   4    CRC-32C of the bytes before
//
// A quorum that had only one voter may have the previous format: magic "mlq1", and the CRC directly after the durable floor. Such a
// log is committed up to that offset.
type raftState struct {
	offset    int64
	index     uint64
	floor     int64
	committed int64
}

const (
	raftStateFile    = "millrace-quorum"
	raftStateMagic   = "mlq2"
	raftStateLen     = 48
	raftStateMagicV1 = "mlq1"
	raftStateLenV1   = 32
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s raftState) append(dst []byte) []byte {
	at := len(dst)
	dst = append(dst, raftStateMagic...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.offset))
	dst = binary.BigEndian.AppendUint64(dst, s.index)
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.floor))
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.committed))
	dst = binary.BigEndian.AppendUint64(dst, 0)
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[at:], castagnoli))
}

// parseRaftState decodes the state file, and returns false if it is missing, torn or damaged. The caller then counts Raft indexes
// from the newest snapshot, which stores the index of its last batch, and treats nothing after that snapshot as committed.
func parseRaftState(b []byte) (raftState, bool) {
	valid := func(magic string, n int) bool {
		return len(b) >= n && string(b[:4]) == magic && crc32.Checksum(b[:n-4], castagnoli) == binary.BigEndian.Uint32(b[n-4:])
	}
	number := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	switch {
	case valid(raftStateMagic, raftStateLen):
		return raftState{number(4), uint64(number(12)), number(20), number(28)}, true
	case valid(raftStateMagicV1, raftStateLenV1):
		return raftState{number(4), uint64(number(12)), number(20), number(20)}, true
	}
	return raftState{}, false
}

func openRaftState(fsys vfs.FS, dir string) (vfs.File, raftState, bool, error) {
	f, err := fsys.OpenFile(path.Join(dir, raftStateFile), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, raftState{}, false, err
	}
	b := make([]byte, raftStateLen)
	n, _ := f.ReadAt(b, 0)
	s, ok := parseRaftState(b[:n])
	return f, s, ok, nil
}
