package quorum

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// electorsFile has the node ids of the voters at the last election, as JSON:
//
//	[1,2,3]
//
// With kraft.version 0 the LeaderChange record names them, which retention deletes. Snapshots of earlier releases do not.
const electorsFile = "millrace-quorum-voters"

// readElectors returns nil for a file that is missing or damaged. The next election writes it again.
func readElectors(fsys vfs.FS, dir string) (ids []int32) {
	text, err := vfs.ReadFile(fsys, path.Join(dir, electorsFile))
	if err != nil || json.Unmarshal(text, &ids) != nil {
		return nil
	}
	return ids
}

func writeElectors(fsys vfs.FS, dir string, ids []int32) error {
	text, err := json.Marshal(ids)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, path.Join(dir, electorsFile), text)
}

func electorsOf(m *wire.LeaderChangeMessage) (ids []int32) {
	for _, v := range m.Voters {
		ids = append(ids, v.VoterID)
	}
	slices.Sort(ids)
	return ids
}

// saveElectors brings electorsFile up to date. It runs on the applier, before that takes a snapshot.
func (n *Node) saveElectors() {
	if n.KRaftVersion() >= 1 || slices.Equal(n.electors, n.electorsSaved) {
		return
	}
	n.electorsSaved = n.electors
	if err := writeElectors(n.store.fs, n.store.dir, n.electors); err != nil {
		n.log.Warn("this controller cannot store the voters of the last election on disk. A later start may not detect an unsafe "+
			"change of controller.quorum.voters. Check the disk of metadata.log.dir", "err", err)
	}
}

// fetchElectors stores the leader's voters for a node that joins. A node that may not describe the cluster joins without them.
func fetchElectors(ctx context.Context, o Options, leader int32) error {
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	q, err := DescribeAt(ctx, o.Call, leader)
	if errors.Is(err, kafka.ClusterAuthorizationFailed) {
		return nil
	} else if err != nil {
		return err
	}
	return writeElectors(o.FS, Dir(o.Dir), VoterIDs(q))
}

// Membership is what a node's directory says about the voters.
type Membership struct {
	// IDs are sorted: the voters that the log stores, or else those of the last election. They are empty if neither is known.
	IDs []int32
	// Dynamic says that the log stores the voters, so the configuration does not count.
	Dynamic bool
	// Alone says that this node is the only one of them.
	Alone bool
}

// Membership returns the voters as far as this node has the log.
func (n *Node) Membership() Membership {
	n.mu.Lock()
	defer n.mu.Unlock()
	me := []int32{n.o.NodeID}
	if s := n.step; s.dynamic() {
		alone := slices.Equal(s.voters, me) && !s.formerDisk(&s.latest().voters.Voters[0], true)
		return Membership{IDs: slices.Clone(s.voters), Dynamic: true, Alone: alone}
	}
	electors := n.step.electors[len(n.step.electors)-1].ids
	return Membership{IDs: electors, Alone: slices.Equal(electors, me)}
}

// DescribeAt asks another controller for the state of its quorum.
func DescribeAt(ctx context.Context, call CallFunc, to int32) (*wire.DescribeQuorumResponsePartitions, error) {
	response, err := call(ctx, to, &wire.DescribeQuorumRequest{Topics: []wire.DescribeQuorumRequestTopics{
		{TopicName: kafka.MetadataTopic, Partitions: []wire.DescribeQuorumRequestPartitions{{}}},
	}})
	if err != nil {
		return nil, err
	}
	r := response.(*wire.DescribeQuorumResponse)
	code := r.ErrorCode
	if len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
		if code = r.Topics[0].Partitions[0].ErrorCode; code == kafka.None {
			return &r.Topics[0].Partitions[0], nil
		}
	}
	return nil, fmt.Errorf("the controller does not describe the metadata quorum: %w", code)
}

// VoterIDs returns the sorted node ids of a quorum's voters.
func VoterIDs(q *wire.DescribeQuorumResponsePartitions) (ids []int32) {
	for _, v := range q.CurrentVoters {
		ids = append(ids, v.ReplicaID)
	}
	slices.Sort(ids)
	return ids
}
