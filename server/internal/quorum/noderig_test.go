package quorum

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// elapse advances the clock of a bubble, and waits until its goroutines are idle.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// formatted returns a disk whose log names these voters. Without any, the configuration names them.
func formatted(t *testing.T, voters ...int32) *vfs.Fail {
	t.Helper()
	disk := vfs.NewFail(vfs.NewMem())
	check(t, Format(disk, "/meta", nil, voterList(voters...)))
	return disk
}

// nodeRig is a Node among scripted voters. It is closed with the test.
type nodeRig struct {
	*Node
	machine   *machine
	logbook   logbook
	peers     atomic.Pointer[peerScript]
	handovers atomic.Int32
	failures  chan error
	close     func() error
}

func openNode(t *testing.T, disk vfs.FS, changes ...func(*Options)) *nodeRig {
	t.Helper()
	n := &nodeRig{machine: &machine{leader: make(chan int32, 16)}, failures: make(chan error, 16)}
	n.script(agreeing())
	o := Options{FS: disk, Dir: "/meta", NodeID: 1, DirectoryID: kafka.DirectoryID{1}, StateMachine: n.machine, Config: DefaultConfig(),
		Log: n.logbook.logger(), Send: n.send, Contacts: contacts(2), Failed: func(err error) { n.failures <- err }}
	for _, change := range changes {
		change(&o)
	}
	var err error
	n.Node, err = Open(o)
	check(t, err)
	n.close = sync.OnceValue(n.Close)
	t.Cleanup(func() { n.close() })
	return n
}

// startNode needs a bubble.
func startNode(t *testing.T, disk vfs.FS, changes ...func(*Options)) *nodeRig {
	t.Helper()
	n := openNode(t, disk, changes...)
	check(t, n.Start())
	synctest.Wait()
	return n
}

// startLeader returns the leader of the voters 1, 2 and 3 in epoch 1.
func startLeader(t *testing.T, changes ...func(*Options)) *nodeRig {
	t.Helper()
	n := startNode(t, formatted(t, 1, 2, 3), changes...)
	n.script(agreeing(2, 3))
	elapse(time.Second)
	expect(t, "leader", n.leaderID(), 1)
	return n
}

func (n *nodeRig) script(peers peerScript) { n.peers.Store(&peers) }

func (n *nodeRig) send(_ Sender, to int32, messages []Message) {
	for _, m := range messages {
		if m.GetType() == pb.MsgTimeoutNow {
			n.handovers.Add(1)
		}
		if response := (*n.peers.Load())(m); response != nil {
			n.Receive(Sender{Node: to, Directory: kafka.DirectoryID{byte(to)}}, []Message{response})
		}
	}
}

func (n *nodeRig) receive(m Message) {
	n.Receive(Sender{Node: nodeOf(m.GetFrom())}, []Message{m})
	synctest.Wait()
}

func (n *nodeRig) leaderID() int32 {
	id, _ := n.Leader()
	return id
}

func (n *nodeRig) expectFailure(t *testing.T, want error) {
	t.Helper()
	synctest.Wait()
	expect(t, "reported failures", len(n.failures), 1)
	expectError(t, "failure", <-n.failures, want)
}

// ask is a CallFunc that this node answers, as a controller's listener does.
func (n *nodeRig) ask(ctx context.Context, _ int32, request wire.Message) (wire.Message, error) {
	switch r := request.(type) {
	case *wire.FetchRequest:
		p := r.Topics[0].Partitions[0]
		return fetchResponse(n.Fetch(ctx, Fetch{Node: r.ReplicaID, Directory: p.ReplicaDirectoryID, Offset: p.FetchOffset,
			LastEpoch: p.LastFetchedEpoch, LastTimestamp: r.LastTimestamp, MaxBytes: int(r.MaxBytes), Wait: fetchWait})), nil
	case *wire.FetchSnapshotRequest:
		p := r.Topics[0].Partitions[0]
		id := SnapshotOf(p.SnapshotID.EndOffset, p.SnapshotID.Epoch)
		piece, size, err := n.ReadSnapshot(id, p.Position, 100)
		return pieceResponse(wire.FetchSnapshotResponsePartitions{Size: size, UnalignedRecords: piece, RaftIndex: int64(n.IndexOf(id))}), err
	}
	var p wire.DescribeQuorumResponsePartitions
	for _, v := range n.Describe().Voters {
		p.CurrentVoters = append(p.CurrentVoters, wire.DescribeQuorumResponseCurrentVoters{ReplicaID: v.ID})
	}
	return &wire.DescribeQuorumResponse{Topics: []wire.DescribeQuorumResponseTopics{{Partitions: []wire.DescribeQuorumResponsePartitions{p}}}}, nil
}

func fetchResponse(f Fetched, err error) *wire.FetchResponse {
	p := wire.FetchResponsePartitions{ErrorCode: kafka.CodeOf(err), Records: f.Records}
	p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = f.Leader.Node, f.Leader.Epoch
	p.SnapshotID.EndOffset, p.DivergingEpoch.EndOffset = -1, -1
	if f.Snapshot != nil {
		p.SnapshotID.EndOffset, p.SnapshotID.Epoch = f.Snapshot.end, f.Snapshot.epoch
	}
	if f.Diverging != nil {
		p.DivergingEpoch.EndOffset = f.Diverging.end
	}
	return &wire.FetchResponse{HistoryID: f.History, Responses: []wire.FetchResponseResponses{{Partitions: []wire.FetchResponsePartitions{p}}}}
}

func pieceResponse(p wire.FetchSnapshotResponsePartitions) *wire.FetchSnapshotResponse {
	return &wire.FetchSnapshotResponse{Topics: []wire.FetchSnapshotResponseTopics{{Partitions: []wire.FetchSnapshotResponsePartitions{p}}}}
}

func responding(response wire.Message, err error) CallFunc {
	return func(context.Context, int32, wire.Message) (wire.Message, error) { return response, err }
}

func serving(snapshot []byte) CallFunc {
	return responding(pieceResponse(wire.FetchSnapshotResponsePartitions{Size: int64(len(snapshot)), UnalignedRecords: snapshot}), nil)
}

func contacts(nodes ...int32) func() []int32 { return func() []int32 { return nodes } }

// observing makes a node the observer 9.
func observing(ask CallFunc) func(*Options) {
	return func(o *Options) { o.NodeID, o.Observer, o.Call = 9, true, ask }
}

func timeout(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
