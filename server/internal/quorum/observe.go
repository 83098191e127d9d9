package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/streak"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A node without a vote fetches what is committed, as Kafka's do: with Fetch and FetchSnapshot for __cluster_metadata, of the leader.
// Raft takes it as if the leader had sent it, so a node can get a vote, or lose it, while it runs.

// Ask sends a request to another controller and returns its response.
type Ask = func(ctx context.Context, to int32, request wire.Message) (wire.Message, error)

const (
	// fetchWait is how long a leader may keep a Fetch while there is nothing new. An observer hears of it as often at least.
	fetchWait = 500 * time.Millisecond
	// fetchPatience is how much longer an observer waits at least before it asks another controller.
	fetchPatience = 500 * time.Millisecond
	fetchBytes    = 4 << 20
	fetchPause    = 50 * time.Millisecond
	// electionWithin is for how long after the last answer of a leader an observer expects the next leader, and does not back
	// off.
	electionWithin = 3 * time.Second
)

// fetched is what a leader answers to a Fetch of the metadata.
type fetched struct {
	leader   Leadership
	batches  []record.Batch
	snapshot *SnapshotID // to be fetched first: the log begins behind what the observer has
}

// notLeading is the error of a controller that is not the leader. It may name the leader.
type notLeading struct{ leader Leadership }

func (e *notLeading) Error() string {
	if e.leader.Node == kafka.NoNode {
		return "it does not lead the metadata quorum, and knows of no leader"
	}
	return fmt.Sprintf("it does not lead the metadata quorum, node %d does", e.leader.Node)
}

// fetchMetadata asks a controller for the committed batches from an offset on. A node without any metadata passes an epoch below 0.
func fetchMetadata(ctx context.Context, o *Options, from int32, next Fetch) (*fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, o.fetchTimeout())
	defer cancel()
	request := wire.NewFetchRequest()
	request.ReplicaID, request.ReplicaState.ReplicaID = next.Node, next.Node
	request.HistoryID, request.LastTimestamp = next.History, next.LastTimestamp
	request.MaxWaitMs, request.MaxBytes = int32(fetchWait.Milliseconds()), fetchBytes
	request.Topics = []wire.FetchRequestTopics{{TopicID: kafka.MetadataTopicID, Topic: kafka.MetadataTopic, Partitions: []wire.FetchRequestPartitions{{
		CurrentLeaderEpoch: kafka.NoEpoch, FetchOffset: next.Offset, LastFetchedEpoch: next.LastEpoch, LogStartOffset: -1,
		PartitionMaxBytes: fetchBytes, ReplicaDirectoryID: next.Directory, HighWatermark: next.Offset, FlushedOffset: -1}}}}
	answer, err := o.Ask(ctx, from, request)
	if err != nil {
		return nil, err
	}
	r, ok := answer.(*wire.FetchResponse)
	if ok && r.ErrorCode != kafka.None {
		return nil, r.ErrorCode
	}
	if !ok || len(r.Responses) != 1 || len(r.Responses[0].Partitions) != 1 {
		return nil, errors.New("the response lacks the __cluster_metadata partition")
	}
	p := r.Responses[0].Partitions[0]
	f := &fetched{leader: Leadership{p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch}}
	switch {
	case differ(next.History, r.HistoryID):
		return nil, otherHistory(from, r.HistoryID, next.History)
	case p.ErrorCode == kafka.NotLeaderOrFollower || p.ErrorCode == kafka.FencedLeaderEpoch || p.ErrorCode == kafka.UnknownLeaderEpoch:
		return nil, &notLeading{f.leader}
	case p.ErrorCode != kafka.None:
		return nil, p.ErrorCode
	case p.SnapshotID.EndOffset >= 0:
		f.snapshot = &SnapshotID{p.SnapshotID.EndOffset, p.SnapshotID.Epoch}
		return f, nil
	case p.DivergingEpoch.EndOffset >= 0:
		return nil, forked(f.leader.Node)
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

// guide chooses the controller to ask: the last known leader, or else one contact after the other.
type guide struct {
	contacts func() []int32
	leader   int32
	next     int
	// silent is the contact that did not answer the last request, or nil. It may hang, so another is asked first.
	silent *int32
}

func (g *guide) ask() (int32, bool) {
	if g.leader != kafka.NoNode {
		return g.leader, true
	}
	all := g.contacts()
	if len(all) == 0 {
		return kafka.NoNode, false
	}
	if g.next++; g.silent != nil && all[g.next%len(all)] == *g.silent {
		g.next++
	}
	return all[g.next%len(all)], true
}

// failed takes the error of the controller that was asked; true when another should be asked at once.
func (g *guide) failed(asked int32, err error) bool {
	g.silent = &asked
	if other := (*notLeading)(nil); errors.As(err, &other) && other.leader.Node != asked {
		g.silent = nil
		g.leader = other.leader.Node
		return g.leader != kafka.NoNode
	}
	g.leader = kafka.NoNode
	return false
}

// joinedFile marks the directory of a node that got its metadata from others. Such a node never assumes that it is the only voter.
const joinedFile = "millrace-quorum-joined"

func joined(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(path.Join(dir, joinedFile))
	return err == nil
}

// Begun reports whether a metadata.log.dir has metadata of its cluster. One that was formatted without waits for Join.
func Begun(fsys vfs.FS, metadataLogDir string) (bool, error) {
	ids, err := listSnapshots(fsys, Dir(metadataLogDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return len(ids) > 0, nil
}

// Bootstrapped reports whether a metadata.log.dir has the first records as an older formatter of Kafka leaves them, beside the log.
func Bootstrapped(fsys vfs.FS, metadataLogDir string) bool {
	_, err := fsys.Stat(path.Join(metadataLogDir, "bootstrap"+snapshotSuffix))
	return err == nil
}

// Join begins the metadata of a node that has none with the newest snapshot of the leader. It tries until ctx ends; Voters, Send and
// StateMachine of the options are not used.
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
	g := guide{contacts: o.Contacts, leader: kafka.NoNode}
	var failures streak.Streak
	for {
		err := errors.New("no controller is known")
		if to, ok := g.ask(); ok {
			if err = join(ctx, o, dir, to); err == nil {
				return nil
			}
			if kafka.CodeOf(err) == kafka.InconsistentClusterID { // waiting does not help
				failures.Fail(o.Log, 0, "the controllers belong to another cluster: their cluster id differs from this node's, so this "+
					"node cannot fetch metadata. Check this node's cluster id and its controller addresses",
					"err", err)
			}
			if g.failed(to, err) {
				continue
			}
		}
		failures.Fail(o.Log, streak.Patience, "waiting for a controller that has the metadata log; check that the controllers are "+
			"running, and reachable at the configured addresses", "err", err)
		select {
		case <-time.After(fetchPause):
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
	content, index, err := fetchSnapshot(ctx, o.FS, dir, o.Ask, o.NodeID, Install{f.leader.Node, *f.snapshot}, anyHead)
	if err != nil || content.index > 0 || index <= 1 {
		return err
	}
	// A snapshot that came from Apache Kafka does not say how many batches it covers. The leader does.
	// The floor stays 0 until the first start has created the log: a floor without a segment means that records were lost.
	state := raftState{offset: content.id.end, index: index + 1}
	return vfs.WriteFileAtomic(o.FS, path.Join(dir, raftStateFile), state.append(nil))
}

// observe fetches what is committed while no leader sends it.
func (n *Node) observe() {
	g := guide{contacts: n.o.Contacts, leader: kafka.NoNode}
	var failures streak.Streak
	pause, led := fetchPause, time.Now()
	timeouts := n.o.Config.Timeouts.Effective()
	for n.waitFetches() {
		to, ok := g.ask()
		err := errors.New("no controller is known")
		if ok {
			err = n.fetch(to)
		}
		if err == nil {
			g.leader, pause, led = to, fetchPause, time.Now()
			failures.End(n.log, "fetching the metadata log from the active controller works again", "from", to)
			continue
		}
		if n.ctx.Err() != nil {
			return
		}
		if kafka.CodeOf(err) == kafka.InconsistentClusterID { // waiting does not help
			failures.Fail(n.log, 0, "the controllers belong to another cluster: their cluster id differs from this node's, so this "+
				"node cannot fetch metadata. Check this node's cluster id and its controller addresses",
				"from", to, "err", err)
		}
		if other := (*notLeading)(nil); errors.As(err, &other) {
			n.mu.Lock()
			n.toldEpoch = max(n.toldEpoch, other.leader.Epoch)
			n.mu.Unlock()
		}
		// A leader that was deposed a moment ago lacks the newest batches, too.
		if errors.As(err, new(historyError)) && time.Since(led) > 2*timeouts.Fetch {
			n.mu.Lock()
			n.step.obstruct(err.Error())
			n.mu.Unlock()
		}
		if ok {
			if errors.As(err, new(*notLeading)) || time.Since(led) >= timeouts.slack() {
				n.Suspect(to)
			}
			if g.failed(to, err) {
				continue
			}
		}
		failures.Fail(n.log, streak.Patience, "cannot fetch the metadata log from the active controller; will retry. Check that "+
			"controller and the network to it", "from", to, "err", err)
		select {
		case <-time.After(pause):
		case <-n.ctx.Done():
		}
		if time.Since(led) > electionWithin+timeouts.slack() {
			pause = min(2*pause, fetchWait)
		}
	}
}

// NewestEpoch returns the highest epoch of the quorum that this node has heard of. It may have no leader yet.
func (n *Node) NewestEpoch() int32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(n.leader.Epoch, n.toldEpoch)
}

// waitFetches returns when this node has to fetch; false when it stops.
func (n *Node) waitFetches() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.step.Fetches() && !n.stopping && n.failure == nil {
		n.changed.Wait()
	}
	return !n.stopping && n.failure == nil
}

// fetch fetches once, and returns when all of it is applied.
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
		ctx, cancel := context.WithTimeout(n.ctx, installWithin)
		defer cancel()
		content, index, err := n.getSnapshot(ctx, Install{f.leader.Node, *f.snapshot})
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
		if n.step.committed != next.Offset { // a message of a leader came first, so the log ends elsewhere now
			n.mu.Unlock()
			return nil
		}
		n.step.Fetched(f.leader, f.batches)
		n.mu.Unlock()
	}
	n.poke()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.step.refused.Node == f.leader.Node && n.step.refused.Epoch >= f.leader.Epoch {
		return forked(f.leader.Node)
	}
	for n.high.Load() < end && n.step.Fetches() && !n.stopping && n.failure == nil {
		n.changed.Wait()
	}
	return nil
}
