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

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// electionState is Raft's hard state as Kafka keeps it in quorum-state, a line of JSON.
type electionState struct {
	LeaderID         int32  `json:"leaderId"`
	LeaderEpoch      int32  `json:"leaderEpoch"`
	VotedID          int32  `json:"votedId"`
	VotedDirectoryID string `json:"votedDirectoryId"`
	DataVersion      int    `json:"data_version"`
}

const electionFile = "quorum-state"

// readElection reads quorum-state; a directory that has none has not voted.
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

// raftState is what Raft must remember and Kafka's files have no place for. It is written in place after each sync of
// the log, and reaches the disk with the next one: a crash may leave it one group behind.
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
// Files of a quorum that had one voter only may be of the version before: "mlq1", and the CRC after the floor. All of such a
// log is committed.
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

// parseRaftState reads the file. One that is missing, torn or damaged is as good as none: then the batches are counted from
// the newest snapshot on, which has the index of its last one, and nothing behind it is known to be committed.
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
