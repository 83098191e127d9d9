package quorum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// This file is the leader's side of replication to observers, the nodes without a vote. observer_fetch.go is the observers' side.

// observerState is the part of a Node that serves fetches and tracks the nodes that send them. Node.mu guards all its fields.
type observerState struct {
	observers      map[int32]*observer         // by node id
	directories    map[int32]kafka.DirectoryID // the directory id in each voter's last Raft message
	newestSnapshot SnapshotPosition
	fetches        bool          // the last value of Step.MustFetch that the stepper saw
	fetchWakeup    chan struct{} // closed to wake the fetches that wait for new records; nil if there are none
}

// observer is the leader's record of a node that fetches the log and has no vote.
type observer struct {
	directory               kafka.DirectoryID
	end                     int64
	lastFetch, lastCaughtUp time.Time
}

const (
	// observerSession is how long an observer is listed after its last fetch, as in Kafka.
	observerSession = 5 * time.Minute
	// maxObservers limits the number of tracked observers. One that is dropped can still fetch, and is tracked again when it does.
	maxObservers = 4096
)

// wakeObservers wakes the fetches that are waiting for new records. The caller holds n.mu.
func (n *Node) wakeObservers() {
	if n.fetchWakeup != nil {
		close(n.fetchWakeup)
		n.fetchWakeup = nil
	}
}

// Fetch is an observer's request for the committed batches from Offset on.
type Fetch struct {
	Node          int32
	Directory     kafka.DirectoryID
	History       kafka.UUID
	Offset        int64
	LastEpoch     int32 // the epoch of the batch before Offset; negative if there is no such batch
	LastTimestamp int64 // of that batch; 0 if unknown
	MaxBytes      int
	Wait          time.Duration
}

// Fetched is the leader's response to a Fetch. It has records, a snapshot to fetch first, or the point at which the logs diverge.
type Fetched struct {
	Leader        Leadership
	History       kafka.UUID
	HighWatermark int64
	StartOffset   int64
	Records       []byte
	Snapshot      *SnapshotID // set if the observer must fetch this snapshot first, because the log does not reach back to its offset
	// Diverging is set if the logs diverge. It holds the last epoch that they can have in common, and its end offset on the leader.
	Diverging *SnapshotID
}

// Fetch serves an observer's fetch. It returns as soon as there are committed batches from f.Offset on, or after f.Wait. If this
// node is not the leader, the error carries NOT_LEADER_OR_FOLLOWER, and the response still names the leader that this node knows.
func (n *Node) Fetch(ctx context.Context, f Fetch) (Fetched, error) {
	timer := time.NewTimer(f.Wait)
	defer timer.Stop()
	for late := false; ; {
		n.mu.Lock()
		response := Fetched{Leader: n.leader, History: n.step.history, HighWatermark: n.highWatermark.Load()}
		if !n.accepting || n.failure != nil {
			n.mu.Unlock()
			return response, kafka.NotLeaderOrFollower.Errorf("node %d does not lead the metadata quorum", n.o.NodeID)
		}
		if n.fetchWakeup == nil {
			n.fetchWakeup = make(chan struct{})
		}
		newest, parked := n.newestSnapshot.ID, n.fetchWakeup
		n.mu.Unlock()
		if err := n.store.Serve(f, newest, &response); err != nil || response.Diverging != nil {
			return response, err
		}
		if f.Node >= 0 {
			n.noteObserverFetch(f, response.HighWatermark)
		}
		if response.Snapshot != nil || f.Offset < response.HighWatermark {
			return response, nil
		}
		if late {
			return response, n.checkMajorityContact()
		}
		select {
		case <-parked:
		case <-timer.C:
			late = true
		case <-ctx.Done():
			return response, kafka.RequestTimedOut.Errorf("%v", context.Cause(ctx))
		}
	}
}

// checkMajorityContact returns an error if this leader has not heard from a majority recently, so that the other voters may have
// elected another leader. An observer then queries the other controllers, and keeps this leader meanwhile. The check applies only if
// the fetch timeout is above its default. Raft takes up to twice that timeout to step down. Brokers that kept fetching from this
// node for so long would not find the next controller, which would fence them.
func (n *Node) checkMajorityContact() error {
	if n.o.Config.Timeouts.slack() == 0 {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	if silence, _ := MajoritySilence(n.describeVoters(now), now); silence >= MinFetchTimeout { // the others may have the lowest timeout
		return kafka.RequestTimedOut.Errorf("node %d has not heard from a majority of the controllers for %v", n.o.NodeID, silence)
	}
	return nil
}

// noteObserverFetch records the offset and the time of an observer's fetch. high is the current high watermark.
func (n *Node) noteObserverFetch(f Fetch, high int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	o := n.observers[f.Node]
	if o == nil && len(n.observers) >= maxObservers {
		n.dropOldestObserver()
	}
	if o == nil || o.directory != f.Directory {
		o = &observer{directory: f.Directory}
		if n.observers == nil {
			n.observers = make(map[int32]*observer)
		}
		n.observers[f.Node] = o
	}
	o.end, o.lastFetch = f.Offset, time.Now()
	if f.Offset >= high {
		o.lastCaughtUp = o.lastFetch
	}
}

// dropOldestObserver forgets the observer whose last fetch is the oldest. The caller holds n.mu.
func (n *Node) dropOldestObserver() {
	var oldest *observer
	var node int32
	for id, o := range n.observers {
		if oldest == nil || o.lastFetch.Before(oldest.lastFetch) {
			oldest, node = o, id
		}
	}
	delete(n.observers, node)
}

// Serve fills in the leader's response to a fetch from the log. The caller must have set History and HighWatermark in the response.
// newest is the leader's newest snapshot. Any goroutine may call Serve.
func (s *Store) Serve(f Fetch, newest SnapshotID, response *Fetched) (err error) {
	response.StartOffset = s.commitLog.StartOffset()
	if differ(f.History, response.History) && !s.o.PlantedBugs.has(IgnoresHistories) {
		response.Diverging = &SnapshotID{0, 0}
		return nil
	}
	if f.LastEpoch < 0 || f.Offset < response.StartOffset || f.Offset == response.StartOffset && 0 < f.Offset && f.Offset < newest.end {
		response.Snapshot = &newest
		return nil
	}
	if response.Diverging, err = s.diverging(f, newest); err != nil || response.Diverging != nil {
		return err
	}
	if f.Offset < response.HighWatermark {
		response.Records, err = s.Read(f.Offset, response.HighWatermark, max(f.MaxBytes, 1))
	}
	return err
}

// diverging returns nil if the observer's last batch matches this log. Otherwise it returns the value for Fetched.Diverging.
func (s *Store) diverging(f Fetch, newest SnapshotID) (_ *SnapshotID, err error) {
	if f.Offset == 0 {
		return nil, nil
	}
	common, timestampOf := newest, s.snapshotTimestamp
	if f.Offset > s.commitLog.StartOffset() {
		common.epoch, common.end, err = s.commitLog.EndOffsetForEpoch(f.LastEpoch)
		if err != nil {
			return nil, err
		}
		timestampOf = s.batchTimestamp
	}
	if common.epoch != f.LastEpoch || common.end < f.Offset {
		return &common, nil
	}
	if f.LastTimestamp == 0 || s.o.PlantedBugs.has(IgnoresForks) {
		return nil, nil
	}
	timestamp, err := timestampOf(SnapshotID{f.Offset, f.LastEpoch})
	if err != nil || !differ(timestamp, f.LastTimestamp) {
		return nil, err
	}
	return &common, nil
}

// snapshotTimestamp returns the timestamp of the last batch that a snapshot covers.
func (s *Store) snapshotTimestamp(id SnapshotID) (int64, error) {
	content, err := readSnapshot(s.fs, s.dir, id.String())
	if err != nil {
		return 0, err
	}
	return content.head().Timestamp, nil
}

// batchTimestamp returns the maximum timestamp of the batch that contains the offset before at.end.
func (s *Store) batchTimestamp(at SnapshotID) (int64, error) {
	slice, err := s.commitLog.Read(at.end-1, 1, s.commitLog.EndOffset(), true)
	if err != nil || slice.Range == nil {
		return 0, err
	}
	defer slice.Range.Release()
	header := make(record.Batch, record.HeaderLen)
	if got, err := slice.Range.ReadAt(header, 0); got < len(header) {
		return 0, fmt.Errorf("read the batch before offset %d: %w", at.end, err)
	}
	return header.MaxTimestamp(), nil
}

// noteVoterDirectory records the directory id in a voter's Raft message, which UpgradeKRaftVersion needs. It ignores nodes that are
// not voters. The caller holds n.mu.
func (n *Node) noteVoterDirectory(node int32, directory kafka.DirectoryID) {
	if voter(n.step.latest().voters, node) == nil {
		return
	}
	if n.directories == nil {
		n.directories = make(map[int32]kafka.DirectoryID)
	}
	n.directories[node] = directory
}

// describeObservers lists the observers that have fetched recently. The caller holds n.mu.
func (n *Node) describeObservers(now time.Time) (all []Replica) {
	for id, o := range n.observers {
		v := voter(n.step.latest().voters, id)
		if now.Sub(o.lastFetch) > observerSession || v != nil && !otherDisk(v, o.directory) {
			delete(n.observers, id)
			continue
		}
		caughtUp := int64(-1)
		if !o.lastCaughtUp.IsZero() {
			caughtUp = o.lastCaughtUp.UnixMilli()
		}
		all = append(all, Replica{ID: id, DirectoryID: o.directory, EndOffset: o.end, LastFetchMs: o.lastFetch.UnixMilli(), LastCaughtUpMs: caughtUp})
	}
	slices.SortFunc(all, func(a, b Replica) int { return int(a.ID) - int(b.ID) })
	return all
}
