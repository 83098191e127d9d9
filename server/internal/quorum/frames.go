package quorum

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Sender identifies the node that sent a Raft message. It accompanies the messages in every QuorumFramesRequest.
type Sender struct {
	Node      int32
	Directory kafka.DirectoryID
	History   kafka.UUID // distinguishes clusters that have the same cluster id (history.go)
	Empty     bool       // the node's log is empty, so its vote needs extra care (election_safety.go)
}

// Sender returns the current description of this node for its outgoing Raft messages.
func (s *Step) Sender() Sender {
	return Sender{Node: s.o.NodeID, Directory: s.o.DirectoryID, History: s.history, Empty: s.logEmpty()}
}

// SenderOf returns the sender of a QuorumFramesRequest.
func SenderOf(r *wire.QuorumFramesRequest) Sender {
	return Sender{Node: r.FromNode, Directory: r.FromDirectory, History: r.HistoryID, Empty: r.Empty}
}

// Frames encodes Raft messages for another voter as a QuorumFramesRequest; see definitions/quorum_frames.def.
func Frames(clusterID string, from Sender, to int32, messages []Message) (*wire.QuorumFramesRequest, error) {
	r := &wire.QuorumFramesRequest{ClusterID: clusterID, FromNode: from.Node, FromDirectory: from.Directory, ToNode: to,
		HistoryID: from.History, Empty: from.Empty}
	for _, m := range messages {
		b, err := proto.Marshal(m)
		if err != nil {
			return nil, err
		}
		r.Messages = append(r.Messages, wire.QuorumFramesRequestMessages{Message: b})
	}
	return r, nil
}

// ParseFrames decodes the Raft messages of a QuorumFramesRequest. It checks their sender and recipient, and that
// every entry is one valid record batch.
func ParseFrames(r *wire.QuorumFramesRequest) ([]Message, error) {
	var messages []Message
	for _, one := range r.Messages {
		m := new(pb.Message)
		if err := proto.Unmarshal(one.Message, m); err != nil {
			return nil, fmt.Errorf("a message of node %d: %w", r.FromNode, err)
		}
		if m.GetFrom() != raftID(r.FromNode) || m.GetTo() != raftID(r.ToNode) {
			return nil, fmt.Errorf("a Raft message of node %d has the wrong sender or recipient", r.FromNode)
		}
		for _, e := range m.GetEntries() {
			if err := checkEntry(e); err != nil {
				return nil, fmt.Errorf("a message of node %d: entry %d: %w", r.FromNode, e.GetIndex(), err)
			}
		}
		messages = append(messages, m)
	}
	return messages, nil
}

// SnapshotOf returns the id of the snapshot with the given end offset (exclusive), whose last record has the given epoch.
func SnapshotOf(end int64, epoch int32) SnapshotID { return SnapshotID{end, epoch} }

// End returns the offset before which the snapshot ends.
func (id SnapshotID) End() int64 { return id.end }

// Epoch returns the epoch of the last record that the snapshot covers.
func (id SnapshotID) Epoch() int32 { return id.epoch }

// IndexOf returns the Raft index of the last batch that a snapshot covers. It returns 0 for any snapshot but the newest, whose
// index is then known only from its own header.
func (n *Node) IndexOf(id SnapshotID) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.newestSnapshot.ID != id {
		return 0
	}
	return n.newestSnapshot.Index
}

// ReadSnapshot reads bytes of a snapshot for another node, and returns the size of the whole snapshot. The error carries
// SNAPSHOT_NOT_FOUND if the snapshot no longer exists.
func (n *Node) ReadSnapshot(id SnapshotID, position int64, maxBytes int) (bytes []byte, size int64, err error) {
	f, err := n.store.fs.OpenFile(path.Join(n.store.dir, id.String()), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, kafka.SnapshotNotFound.Errorf("there is no snapshot %s", id)
	}
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	if size, err = f.Size(); err != nil {
		return nil, 0, err
	}
	if position < 0 || position > size {
		return nil, size, kafka.PositionOutOfRange.Errorf("the snapshot %s has %d bytes, not %d", id, size, position)
	}
	bytes = make([]byte, min(int64(max(maxBytes, 0)), size-position))
	if got, err := f.ReadAt(bytes, position); got < len(bytes) && !errors.Is(err, io.EOF) {
		return nil, size, err
	}
	return bytes, size, nil
}
