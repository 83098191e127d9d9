package quorum

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// electorsFile stores the electors, which are the node ids of the voters at the last election, as JSON:
//
//	[1,2,3]
//
// They are needed to detect an unsafe change of controller.quorum.voters (election_safety.go). With kraft.version 0 the
// LeaderChange record names them, but retention deletes that record, and the snapshots of earlier releases do not include them.
const electorsFile = "millrace-quorum-voters"

// readElectors returns the node ids in electorsFile, or nil if the file is missing or damaged. The next election writes it again.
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

// saveElectors updates electorsFile if the electors have changed. It runs on the applier goroutine, before that takes a snapshot.
func (n *Node) saveElectors() {
	if n.KRaftVersion() >= 1 || slices.Equal(n.electors, n.electorsSaved) {
		return
	}
	n.electorsSaved = n.electors
	if err := writeElectors(n.store.fs, n.store.dir, n.electors); err != nil {
		// Verdict: harmless.
		n.log.Warn("this controller cannot store the voters of the last election on disk. A later start may not detect an unsafe "+
			"change of controller.quorum.voters. Check the disk of metadata.log.dir", logged.VotersNotStored, "err", err)
	}
}

// fetchElectors queries the leader for its voters, and writes them to the electorsFile of a joining node. A node that is not
// authorized to describe the cluster joins without them.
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

// Membership describes the voters of the quorum, according to a node's own metadata directory.
type Membership struct {
	// IDs are sorted: the voters that the log stores, or else those of the last election. They are empty if neither is known.
	IDs []int32
	// Dynamic is true if the log stores the voters, so that controller.quorum.voters is ignored.
	Dynamic bool
	// Alone is true if this node is the only voter.
	Alone bool
}

// Membership returns the voters according to this node's copy of the log, which may be behind the leader's.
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

// DescribeAt sends a DescribeQuorum request to another controller, and returns the result for the metadata partition.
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
