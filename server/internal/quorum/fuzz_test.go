package quorum

import (
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// FuzzSnapshot takes any bytes for a .checkpoint of the metadata. The CRCs of its batches are put right, so that what lies
// behind them is reached. A snapshot that is accepted has a header and a footer.
func FuzzSnapshot(f *testing.F) {
	disk := vfs.NewMem()
	format(f, disk)
	ids, err := listSnapshots(disk, Dir("/meta"))
	if err != nil || len(ids) != 1 {
		f.Fatal(ids, err)
	}
	seed, err := vfs.ReadFile(disk, Dir("/meta")+"/"+ids[0].String())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)/2])
	f.Fuzz(func(t *testing.T, data []byte) {
		for rest := data; len(rest) >= 61; {
			length := int64(binary.BigEndian.Uint32(rest[8:])) + 12
			if length < 61 || length > int64(len(rest)) {
				break
			}
			binary.BigEndian.PutUint32(rest[17:], crc32.Checksum(rest[21:length], castagnoli))
			rest = rest[length:]
		}
		disk := vfs.NewMem()
		name := SnapshotID{end: 9, epoch: 1}.String()
		if err := vfs.WriteFile(disk, "/"+name, data); err != nil {
			t.Fatal(err)
		}
		if content, err := readSnapshot(disk, "/", name); err == nil && (content.id.end != 9 || len(data) < 2*61) {
			t.Errorf("%x is accepted as %+v", data, content)
		}
	})
}

// FuzzElection: a quorum-state that is read is the same when it is written and read again.
func FuzzElection(f *testing.F) {
	f.Add([]byte(`{"leaderId":1,"leaderEpoch":7,"votedId":1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		disk := vfs.NewMem()
		if err := vfs.WriteFile(disk, "/"+electionFile, text); err != nil {
			t.Fatal(err)
		}
		e, err := readElection(disk, "/")
		if err != nil {
			return
		}
		var again electionState
		if b, err := json.Marshal(e); err != nil || json.Unmarshal(b, &again) != nil || again != e {
			t.Errorf("%q is read as %+v, and after writing that as %+v", text, e, again)
		}
	})
}

// FuzzRaftState: a state that is accepted is the same when it is written again.
func FuzzRaftState(f *testing.F) {
	f.Add(raftState{1, 2, 3, 40}.append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, ok := parseRaftState(data)
		if !ok {
			return
		}
		again, ok := parseRaftState(s.append(nil))
		if !ok || again != s || string(data[:4]) == raftStateMagicV1 && s.committed != s.floor {
			t.Errorf("%x is read as %+v, and after writing that as %+v", data, s, again)
		}
	})
}

// FuzzSnapshotData: what a message says of a snapshot is the same when it is written again.
func FuzzSnapshotData(f *testing.F) {
	f.Add(SnapshotID{7, 3}.data())
	f.Fuzz(func(t *testing.T, data []byte) {
		if id, ok := parseSnapshotData(data); ok && string(id.data()) != string(data) {
			t.Errorf("%x is read as %+v", data, id)
		}
	})
}

// FuzzFrames takes any bytes for a message of another voter: each entry of what is accepted can be written to the log. Beyond that a
// voter trusts the others, as Raft does.
func FuzzFrames(f *testing.F) {
	batch := record.AppendControl(nil, 5, 3, record.ControlLeaderChange, []byte{0, 0}, 1)
	m := &pb.Message{Type: pb.MsgApp.Enum(), From: ptr(raftID(1)), To: ptr(raftID(2)), Term: ptr(uint64(3)), Entries: []*pb.Entry{{Index: ptr(uint64(2)), Term: ptr(uint64(3)), Data: batch}}}
	frames, err := Frames("c", Sender{Node: 1, Directory: directory}, 2, []Message{m})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(frames.Messages[0].Message)
	f.Fuzz(func(t *testing.T, data []byte) {
		messages, err := ParseFrames(&wire.QuorumFramesRequest{FromNode: 1, ToNode: 2, Messages: []wire.QuorumFramesRequestMessages{{Message: data}}})
		if err != nil {
			return
		}
		for _, e := range messages[0].GetEntries() {
			if err := record.Batch(e.GetData()).CheckCRC(); err != nil || record.Batch(e.GetData()).Length() != len(e.GetData()) {
				t.Errorf("%x has an entry that is no batch: %v", data, err)
			}
		}
	})
}
