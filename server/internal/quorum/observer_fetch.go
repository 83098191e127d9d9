package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// As in Kafka, an observer (a node without a vote) replicates committed metadata from the leader with Fetch and FetchSnapshot
// requests for __cluster_metadata. The fetched batches are passed to Raft as if the leader had sent them, so a running node can
// become a voter or stop being one.

// CallFunc sends a request to another controller and returns its response.
type CallFunc = func(ctx context.Context, to int32, request wire.Message) (wire.Message, error)

const (
	// fetchWait is how long the leader may hold a Fetch while there are no new records. An observer thus hears from
	// it at least this often.
	fetchWait = 500 * time.Millisecond
	// fetchGrace is the minimum time beyond fetchWait that an observer waits for a response before it tries another controller.
	fetchGrace   = 500 * time.Millisecond
	fetchBytes   = 4 << 20
	fetchBackoff = 50 * time.Millisecond
	// electionWithin is how long after a leader's last response an observer expects a new leader to be elected. During that time it
	// retries without increasing its backoff.
	electionWithin = 3 * time.Second
)

// fetchResult is the decoded response of the leader to a Fetch of the metadata log.
type fetchResult struct {
	leader   Leadership
	batches  []record.Batch
	snapshot *SnapshotID // if not nil, the observer must fetch this snapshot first, because the leader's log starts too late
}

// notLeaderError is returned when the queried controller is not the leader. It names the leader if that controller knows one.
type notLeaderError struct{ leader Leadership }

func (e *notLeaderError) Error() string {
	if e.leader.Node == kafka.NoNode {
		return "it does not lead the metadata quorum, and knows of no leader"
	}
	return fmt.Sprintf("it does not lead the metadata quorum, node %d does", e.leader.Node)
}

// fetchMetadata fetches the committed batches from next.Offset on from a controller. A node without any metadata
// passes a negative epoch.
func fetchMetadata(ctx context.Context, o *Options, from int32, next Fetch) (*fetchResult, error) {
	ctx, cancel := context.WithTimeout(ctx, o.fetchTimeout())
	defer cancel()
	request := wire.NewFetchRequest()
	request.ReplicaID, request.ReplicaState.ReplicaID = next.Node, next.Node
	request.HistoryID, request.LastTimestamp = next.History, next.LastTimestamp
	request.MaxWaitMs, request.MaxBytes = int32(fetchWait.Milliseconds()), fetchBytes
	request.Topics = []wire.FetchRequestTopics{{TopicID: kafka.MetadataTopicID, Topic: kafka.MetadataTopic, Partitions: []wire.FetchRequestPartitions{{
		CurrentLeaderEpoch: kafka.NoEpoch, FetchOffset: next.Offset, LastFetchedEpoch: next.LastEpoch, LogStartOffset: -1,
		PartitionMaxBytes: fetchBytes, ReplicaDirectoryID: next.Directory, HighWatermark: next.Offset, FlushedOffset: -1}}}}
	response, err := o.Call(ctx, from, request)
	if err != nil {
		return nil, err
	}
	r, ok := response.(*wire.FetchResponse)
	if ok && r.ErrorCode != kafka.None {
		return nil, r.ErrorCode
	}
	if !ok || len(r.Responses) != 1 || len(r.Responses[0].Partitions) != 1 {
		return nil, errors.New("the response lacks the __cluster_metadata partition")
	}
	p := r.Responses[0].Partitions[0]
	f := &fetchResult{leader: Leadership{p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch}}
	switch {
	case differ(next.History, r.HistoryID):
		return nil, otherHistoryError(from, r.HistoryID, next.History)
	case p.ErrorCode == kafka.NotLeaderOrFollower || p.ErrorCode == kafka.FencedLeaderEpoch || p.ErrorCode == kafka.UnknownLeaderEpoch:
		return nil, &notLeaderError{f.leader}
	case p.ErrorCode != kafka.None:
		return nil, p.ErrorCode
	case p.SnapshotID.EndOffset >= 0:
		f.snapshot = &SnapshotID{p.SnapshotID.EndOffset, p.SnapshotID.Epoch}
		return f, nil
	case p.DivergingEpoch.EndOffset >= 0:
		return nil, forkError(f.leader.Node)
	}
	for rest, at := p.Records, next.Offset; len(rest) > 0; {
		b, behind, err := record.Next(rest)
		if err == nil {
			err = b.CheckCRC()
		}
		if err == nil && b.BaseOffset() != at {
			err = fmt.Errorf("received a batch at offset %d, but expected %d", b.BaseOffset(), at)
		}
		if err != nil {
			return nil, err
		}
		f.batches, at, rest = append(f.batches, b), b.NextOffset(), behind
	}
	return f, nil
}

// leaderFinder chooses the controller to fetch from: the last known leader if there is one, and otherwise each known
// controller in turn.
type leaderFinder struct {
	contacts func() []int32
	leader   int32
	next     int
	// unresponsive is the controller at which the last request failed, or nil. It may be hung, so another controller is tried first.
	unresponsive *int32
}

// target returns the controller to send the next request to, and false if no controller is known.
func (g *leaderFinder) target() (int32, bool) {
	if g.leader != kafka.NoNode {
		return g.leader, true
	}
	all := g.contacts()
	if len(all) == 0 {
		return kafka.NoNode, false
	}
	if g.next++; g.unresponsive != nil && all[g.next%len(all)] == *g.unresponsive {
		g.next++
	}
	return all[g.next%len(all)], true
}

// failed records the error of the queried controller. It returns true if the error names another leader, which should
// be tried at once.
func (g *leaderFinder) failed(queried int32, err error) bool {
	g.unresponsive = &queried
	if other := (*notLeaderError)(nil); errors.As(err, &other) && other.leader.Node != queried {
		g.unresponsive = nil
		g.leader = other.leader.Node
		return g.leader != kafka.NoNode
	}
	g.leader = kafka.NoNode
	return false
}

// joinedFile marks the directory of a node that got its metadata from others. Such a node does not default to being the only voter
// when controller.quorum.voters is empty.
const joinedFile = "millrace-quorum-joined"

// joined reports whether a directory has joinedFile. An I/O error counts as yes, so that the node does not take itself for the only voter.
func joined(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(path.Join(dir, joinedFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// HasMetadata reports whether a metadata.log.dir has a snapshot of its cluster's metadata. A directory that was formatted without
// one has to get it through Join.
func HasMetadata(fsys vfs.FS, metadataLogDir string) (bool, error) {
	ids, err := listSnapshots(fsys, Dir(metadataLogDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return len(ids) > 0, nil
}

// Bootstrapped reports whether a metadata.log.dir has a bootstrap.checkpoint outside the log's directory, which is where older
// versions of Kafka's format tool write the initial records.
func Bootstrapped(fsys vfs.FS, metadataLogDir string) bool {
	_, err := fsys.Stat(path.Join(metadataLogDir, "bootstrap"+snapshotSuffix))
	return err == nil
}

// Join initializes the metadata log of a node that has none with the leader's newest snapshot. It retries until ctx ends. The options
// Voters, Send and StateMachine are not used.
func Join(ctx context.Context, o Options) error {
	dir := Dir(o.Dir)
	if err := o.FS.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := o.FS.SyncDir(o.Dir); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(o.FS, path.Join(dir, joinedFile), nil); err != nil {
		return err
	}
	g := leaderFinder{contacts: o.Contacts, leader: kafka.NoNode}
	var failures logthrottle.Streak
	for {
		err := errors.New("no controller is known")
		if to, ok := g.target(); ok {
			if err = join(ctx, o, dir, to); err == nil {
				return nil
			}
			if kafka.CodeOf(err) == kafka.InconsistentClusterID { // retrying will not help, so log it at once
				failures.Fail(o.Log, 0, "the controllers belong to another cluster: their cluster id differs from this node's, so this "+
					"node cannot fetch metadata. Check this node's cluster id and its controller addresses",
					"err", err)
			}
			if g.failed(to, err) {
				continue
			}
		}
		failures.Fail(o.Log, logthrottle.GracePeriod, "waiting for a controller that has the metadata log; check that the controllers are "+
			"running, and reachable at the configured addresses", "err", err)
		select {
		case <-time.After(fetchBackoff):
		case <-ctx.Done():
			return fmt.Errorf("no controller gave this node the metadata in time: %w", err)
		}
	}
}

func join(ctx context.Context, o Options, dir string, from int32) error {
	f, err := fetchMetadata(ctx, &o, from, Fetch{Node: o.NodeID, Directory: o.DirectoryID, LastEpoch: kafka.NoEpoch})
	if err != nil {
		return err
	}
	if f.snapshot == nil {
		return errors.New("the controller offers no metadata snapshot")
	}
	if err := fetchElectors(ctx, o, from); err != nil {
		return err
	}
	index, err := downloadSnapshot(ctx, o.FS, dir, o.Call, o.NodeID, SnapshotInstall{f.leader.Node, *f.snapshot})
	if err == nil && index > 1 {
		// A snapshot that Apache Kafka wrote does not contain its Raft index, so store the index that the leader has sent. That comes
		// first, because a node that has a snapshot does not join again. The durable floor (the offset up to which the log is known to
		// be fsynced) stays 0 until the first start has created the log, because a durable floor without a segment would mean that
		// records were lost.
		state := raftState{offset: f.snapshot.end, index: index + 1}
		err = vfs.WriteFileAtomic(o.FS, path.Join(dir, raftStateFile), state.append(nil))
	}
	_, err = finalizeSnapshot(o.FS, dir, *f.snapshot, acceptAnySnapshot, err)
	return err
}

// fetchLoop fetches committed batches from the leader whenever Step.MustFetch reports that no leader sends them to this node. It
// runs on its own goroutine until the node stops.
func (n *Node) fetchLoop() {
	g := leaderFinder{contacts: n.o.Contacts, leader: kafka.NoNode}
	var failures logthrottle.Streak
	pause, lastSuccess := fetchBackoff, time.Now()
	timeouts := n.o.Config.Timeouts.Effective()
	for n.awaitFetchNeeded() {
		to, ok := g.target()
		err := errors.New("no controller is known")
		if ok {
			err = n.fetch(to)
		}
		if err == nil {
			g.leader, pause, lastSuccess = to, fetchBackoff, time.Now()
			failures.End(n.log, "fetching the metadata log from the active controller works again", "from", to)
			continue
		}
		if n.ctx.Err() != nil {
			return
		}
		if kafka.CodeOf(err) == kafka.InconsistentClusterID { // retrying will not help, so log it at once
			failures.Fail(n.log, 0, "the controllers belong to another cluster: their cluster id differs from this node's, so this "+
				"node cannot fetch metadata. Check this node's cluster id and its controller addresses",
				"from", to, "err", err)
		}
		if other := (*notLeaderError)(nil); errors.As(err, &other) {
			n.mu.Lock()
			n.reportedEpoch = max(n.reportedEpoch, other.leader.Epoch)
			n.mu.Unlock()
		}
		// Report a divergence only if it lasts: a leader that was deposed a moment ago also lacks the newest batches.
		if errors.As(err, new(historyError)) && time.Since(lastSuccess) > 2*timeouts.Fetch {
			n.mu.Lock()
			// Verdict: harmless.
			n.step.noteObstacle(err.Error())
			n.mu.Unlock()
		}
		if ok {
			if errors.As(err, new(*notLeaderError)) || time.Since(lastSuccess) >= timeouts.slack() {
				n.Suspect(to)
			}
			if g.failed(to, err) {
				continue
			}
		}
		failures.Fail(n.log, logthrottle.GracePeriod, "cannot fetch the metadata log from the active controller; will retry. Check that "+
			"controller and the network to it", "from", to, "err", err)
		select {
		case <-time.After(pause):
		case <-n.ctx.Done():
		}
		if time.Since(lastSuccess) > electionWithin+timeouts.slack() {
			pause = retry.Longer(pause, fetchBackoff, fetchWait)
		}
	}
}

// NewestEpoch returns the highest epoch of the quorum that this node has heard of. That epoch may have no leader yet.
func (n *Node) NewestEpoch() int32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(n.leader.Epoch, n.reportedEpoch)
}

// awaitFetchNeeded blocks until this node has to fetch, and returns true. It returns false if the node is stopping or has failed.
func (n *Node) awaitFetchNeeded() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.step.MustFetch() && !n.stopping && n.failure == nil {
		n.changed.Wait()
	}
	return !n.stopping && n.failure == nil
}

// fetch sends one Fetch to a controller, and returns when the batches or the snapshot in the response have been applied.
func (n *Node) fetch(from int32) error {
	n.mu.Lock()
	next := n.step.NextFetch()
	n.mu.Unlock()
	f, err := fetchMetadata(n.ctx, &n.o, from, next)
	if err != nil {
		return err
	}
	end := next.Offset
	if f.snapshot != nil {
		ctx, cancel := context.WithTimeout(n.ctx, installTimeout)
		defer cancel()
		content, index, err := n.getSnapshot(ctx, SnapshotInstall{f.leader.Node, *f.snapshot})
		if err != nil {
			return err
		}
		n.log.Info("fetched a snapshot of the metadata", "from", from, "snapshot", f.snapshot.String())
		end = f.snapshot.end
		n.mu.Lock()
		n.step.FetchedSnapshot(f.leader, SnapshotPosition{*f.snapshot, max(content.index, index)}, content.head())
		n.mu.Unlock()
	} else {
		if len(f.batches) > 0 {
			end = f.batches[len(f.batches)-1].NextOffset()
		}
		n.mu.Lock()
		if n.step.committed != next.Offset { // a Raft message of a leader arrived meanwhile, so the response no longer fits
			n.mu.Unlock()
			return nil
		}
		n.step.Fetched(f.leader, f.batches)
		n.mu.Unlock()
	}
	n.wakeStepper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.step.refused.Node == f.leader.Node && n.step.refused.Epoch >= f.leader.Epoch {
		return forkError(f.leader.Node)
	}
	for n.highWatermark.Load() < end && n.step.MustFetch() && !n.stopping && n.failure == nil {
		n.changed.Wait()
	}
	return nil
}
