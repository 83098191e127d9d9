package quorum

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// StateMachine receives the committed metadata, in log order and from one goroutine. An error from it stops the node.
type StateMachine interface {
	// Apply applies a committed batch of serialized metadata records. Control batches are not passed to it.
	Apply(baseOffset int64, epoch int32, timestampMs int64, records [][]byte) error
	// Restore replaces the whole state with a snapshot that ends before endOffset.
	Restore(endOffset int64, epoch int32, timestampMs int64, records iter.Seq2[[]byte, error]) error
	// Snapshot returns the state up to and including lastOffset as serialized records. The iteration may run concurrently with Apply.
	Snapshot() (lastOffset int64, records iter.Seq[[]byte])
	// LeaderChanged reports the leader, NoNode if there is no leader. When it is this node, all earlier records were applied.
	LeaderChanged(leader, epoch int32)
}

// Options are the dependencies and settings of a Node.
type Options struct {
	FS          vfs.FS
	Dir         string // metadata.log.dir
	NodeID      int32
	DirectoryID kafka.DirectoryID
	// Voters are the voters in controller.quorum.voters. The list is empty if the log stores the voters.
	Voters []Voter
	// Observer says that the node is not a controller, and can never vote.
	Observer bool
	// StateMachine receives the committed records.
	StateMachine StateMachine
	// History returns the history id in the state machine, or zero if it has none. The id distinguishes clusters that have the same
	// cluster id (history.go). It is called between batches, and may be nil.
	History func() kafka.UUID
	// Send sends a message to another voter, or drops it. It must not block.
	Send func(from Sender, to int32, messages []Message)
	// Call sends a request to another controller, and returns the response.
	Call CallFunc
	// Contacts returns the controllers that an observer queries to find the leader.
	Contacts func() []int32
	// VotersChanged receives each new set of voters, in order and from one goroutine. It must not block.
	VotersChanged func(Voters)
	Log           *slog.Logger
	// Config holds the settings of the log and the timeouts. The zero value means DefaultConfig.
	Config Config
	// BrokerSession is broker.session.timeout.ms.
	BrokerSession time.Duration
	// Failed is called once, from a goroutine of the node, when the node stops because its disk or its state machine failed.
	Failed func(error)
}

// Node is this node's member of the metadata quorum. It runs three goroutines around a Step, the Raft state machine. The stepper
// passes messages and time to the Step. The writer appends and fsyncs, so that no fsync delays a heartbeat. The applier passes
// committed batches to the StateMachine.
type Node struct {
	o        Options
	log      *slog.Logger
	store    *Store
	openedAt time.Time

	// mu guards the fields from here to totals, and the embedded observerState.
	mu        sync.Mutex
	changed   sync.Cond // broadcast when the leadership, the proposals, the applied offset or failure change
	step      *Step
	inbox     []receivedMessage
	leader    Leadership
	accepting bool // proposals are accepted: this node leads, and has applied all records of earlier epochs
	stopping  bool
	failure   error
	// leaderLostAt is when this node last lost its leader, or zero if it never has.
	leaderLostAt  time.Time
	reportedEpoch int32 // the highest epoch that a controller has named when it rejected a fetch
	// inFlight are the proposals that were passed to Raft and are not applied yet, in log order.
	inFlight []*proposal
	totals   Totals

	highWatermark atomic.Int64 // the offset up to which (exclusive) the log is committed and applied
	caughtUp      atomic.Int64 // when a batch was last applied, in Unix milliseconds
	waitForSpace  atomic.Bool  // set once the node has started: on a full disk, writes then wait instead of failing

	wake        chan struct{} // wakes the stepper
	writes      queue[writerJob]
	commits     queue[applierEvent]
	quit        chan struct{} // closed by Close
	stopStepper chan struct{} // closed when the stepper must exit
	wg          sync.WaitGroup
	started     bool
	ctx         context.Context // cancelled when quit is closed
	cancel      context.CancelFunc

	kraft         atomic.Int32
	appliedVoters atomic.Pointer[wire.VotersRecord] // the voters in the applied part of the log
	latestVoters  atomic.Pointer[wire.VotersRecord] // the voters in effect, committed or not, as last passed to VotersChanged

	// electors are the voters of the last election, and electorsSaved are those in electorsFile. Only the applier uses them.
	electors, electorsSaved []int32

	observerState
	snapshotState
}

// receivedMessage is a Raft message that waits in Node.inbox for the stepper.
type receivedMessage struct {
	from Sender
	m    Message
}

// proposal is a batch that this node has proposed, and that is not applied yet. last is the offset of its last record.
type proposal struct {
	epoch int32
	last  int64
	began time.Time
	done  func(lastOffset int64, err error)
}

// writerJob is work for the writer goroutine. If run is nil, it is a Write. Otherwise run is another operation on the
// log, such as retention.
type writerJob struct {
	write Write
	run   func() error
}

// applierEvent is work for the applier goroutine: a committed batch, a change of leader, or a snapshot to restore. The zero value
// only makes the applier check whether a snapshot is due.
type applierEvent struct {
	entry   Entry
	leader  *Leadership
	restore *SnapshotPosition
}

// Open loads the newest snapshot and the committed part of the log into the state machine. The node joins the quorum
// when Start is called.
func Open(o Options) (*Node, error) {
	if o.Config == (Config{}) {
		o.Config = DefaultConfig()
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Config.Timeouts.logRaised(o.Log)
	if o.History == nil {
		o.History = func() kafka.UUID { return kafka.UUID{} }
	}
	n := &Node{o: o, log: o.Log, openedAt: time.Now(), leader: Leadership{kafka.NoNode, kafka.NoEpoch}, wake: make(chan struct{}, 1), quit: make(chan struct{}), stopStepper: make(chan struct{})}
	n.changed.L = &n.mu
	n.fetching = make(chan struct{}, 1)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	store, found, err := OpenStore(StoreOptions{FS: o.FS, Dir: o.Dir, NodeID: o.NodeID, DirectoryID: o.DirectoryID, Log: o.Log, Config: o.Config})
	if err != nil {
		return nil, err
	}
	n.store = store
	store.retryWrite = func(write func() error) error {
		if n.waitForSpace.Load() {
			return store.reserve.retryWrite(n.quit, write)
		}
		return store.reserve.retryWrite(nil, write)
	}
	if err := n.open(found); err != nil {
		store.Close()
		return nil, fmt.Errorf("metadata log in %s: %w", store.dir, err)
	}
	return n, nil
}

// open passes the recovered snapshot and committed batches to the state machine, and creates the Step from the recovered state.
func (n *Node) open(found RecoveredState) (err error) {
	if err := n.restore(found.content); err != nil {
		return err
	}
	n.applied.index = found.Snapshot.Index
	n.electors, n.electorsSaved = found.Head.Electors, readElectors(n.store.fs, n.store.dir)
	n.newestSnapshot = found.Snapshot
	var d record.Decompressor
	for _, e := range found.Entries {
		if e.Index <= found.Applied.Index {
			if err := n.apply(e, &d); err != nil {
				return err
			}
		}
		n.uncoveredBytes.Add(int64(e.Batch.Length()))
	}
	var seed [16]byte
	crand.Read(seed[:])
	rng := rand.New(rand.NewPCG(binary.LittleEndian.Uint64(seed[:]), binary.LittleEndian.Uint64(seed[8:])))
	n.step, err = NewStep(StepOptions{NodeID: n.o.NodeID, DirectoryID: n.o.DirectoryID, Static: n.staticVoters(), Observer: n.o.Observer,
		Joined: joined(n.store.fs, n.store.dir), Rand: rng, Log: n.log, Timeouts: n.o.Config.Timeouts}, found)
	if err != nil {
		return err
	}
	n.latestVoters.Store(n.step.latest().voters)
	n.step.SetHistory(n.o.History())
	return nil
}

// staticVoters returns the voters that apply while the log stores none: those of controller.quorum.voters. If that is empty, this
// node is the only voter, unless it is an observer or got its metadata from other nodes.
func (n *Node) staticVoters() Voters {
	if len(n.o.Voters) > 0 || n.o.Observer || joined(n.store.fs, n.store.dir) {
		return VotersOf(n.o.Voters...)
	}
	return VotersOf(Voter{ID: n.o.NodeID})
}

// Alone reports whether this node is the only voter.
func (n *Node) Alone() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.step.alone()
}

// Start starts the node's goroutines. If the node is the only voter, it is the leader when Start returns. Otherwise
// it starts as a follower.
func (n *Node) Start() error {
	n.started = true
	n.snapshotAt.Store(time.Now().UnixMilli())
	n.publishVoters(n.step.latest().voters)
	n.wg.Go(n.stepper)
	n.wg.Go(n.writer)
	n.wg.Go(n.applier)
	if n.o.Call != nil {
		n.wg.Go(n.fetchLoop)
	}
	if n.Alone() {
		n.mu.Lock()
		for !n.accepting && n.failure == nil {
			n.changed.Wait()
		}
		err := n.failure
		n.mu.Unlock()
		if err != nil {
			return err
		}
	}
	n.waitForSpace.Store(true)
	n.startTimers()
	return nil
}

// wakeStepper wakes the stepper goroutine. It does not block.
func (n *Node) wakeStepper() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// now returns the monotonic time for the Step. It is never 0, which the Step uses for "never".
func (n *Node) now() time.Duration { return time.Since(n.openedAt) + 1 }

// stepper feeds messages and time to the Step, and acts on its output.
func (n *Node) stepper() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-n.stopStepper:
			return
		case <-n.wake:
		case <-timer.C:
		}
		n.mu.Lock()
		for _, r := range n.inbox { // messages must be passed before the time; see Step.Tick
			n.step.Receive(r.from, r.m)
		}
		n.inbox = nil
		n.step.Tick(n.now(), time.Now().UnixMilli())
		out, me := n.step.Output(), n.step.Sender()
		n.countWrites(out.Write)
		voters := n.step.latest().voters
		if fetches := n.step.MustFetch(); fetches != n.fetches {
			n.fetches = fetches
			n.changed.Broadcast()
		}
		n.mu.Unlock()
		if voters != n.latestVoters.Load() {
			n.publishVoters(voters)
		}
		n.dispatch(me, &out)
		timer.Reset(max(0, out.Wake-n.now()))
	}
}

// dispatch passes the Step's output to the network, the writer and the applier. Only the stepper calls it, which preserves the order.
func (n *Node) dispatch(me Sender, out *Output) {
	for len(out.Send) > 0 {
		to := nodeOf(out.Send[0].GetTo())
		var messages []Message
		out.Send = slices.DeleteFunc(out.Send, func(m Message) bool {
			mine := nodeOf(m.GetTo()) == to
			if mine {
				messages = append(messages, m)
			}
			return mine
		})
		if n.o.Send != nil {
			n.o.Send(me, to, messages)
		}
	}
	for _, w := range out.Write {
		n.writes.push(writerJob{write: w})
	}
	if out.Leader != nil {
		n.setLeader(*out.Leader)
	}
	for _, e := range out.Commit {
		n.commits.push(applierEvent{entry: e})
	}
	if out.Install != nil {
		n.wg.Go(func() { n.install(*out.Install) })
	}
}

// setLeader records a change of leader, and fails the proposals in flight. If this node was elected, it reports no leader until the
// first batch of its epoch is applied (beginOwnEpoch).
func (n *Node) setLeader(l Leadership) {
	announced := l
	if l.Node == n.o.NodeID {
		announced.Node = kafka.NoNode
	}
	n.mu.Lock()
	news := announced.Node != kafka.NoNode || n.leader.Node != kafka.NoNode
	if announced.Node == kafka.NoNode && n.leader.Node != kafka.NoNode {
		n.leaderLostAt = time.Now()
	}
	n.leader, n.accepting = announced, false
	lost := n.inFlight
	n.inFlight = nil
	n.changed.Broadcast()
	n.wakeObservers()
	n.mu.Unlock()
	if news {
		n.commits.push(applierEvent{leader: &announced})
	}
	for _, p := range lost { // the next leader may or may not commit them
		p.done(-1, kafka.NotController.Errorf("node %d no longer leads the metadata quorum", n.o.NodeID))
	}
}

// writer is the goroutine that writes to the Store. All consecutive writes in its queue share one fsync.
func (n *Node) writer() {
	for {
		jobs, ok := n.writes.take()
		if !ok {
			return
		}
		for len(jobs) > 0 {
			var writes []Write
			for len(jobs) > 0 && jobs[0].run == nil {
				writes = append(writes, jobs[0].write)
				jobs = jobs[1:]
			}
			var err error
			if len(writes) > 0 {
				err = n.store.Write(writes...)
			} else {
				err = jobs[0].run()
				jobs = jobs[1:]
			}
			if err != nil {
				n.fail(err)
				return
			}
			if len(writes) == 0 {
				continue
			}
			for _, w := range writes {
				for _, e := range w.Entries {
					n.uncoveredBytes.Add(int64(e.Batch.Length()))
				}
				if w.Snapshot != nil { // queue the restore before any later batch can be committed
					n.commits.push(applierEvent{restore: w.Snapshot})
				}
			}
			n.mu.Lock()
			n.step.Persisted(writes[len(writes)-1].Number)
			n.mu.Unlock()
			n.wakeStepper()
		}
	}
}

// applier is the goroutine that passes committed batches to the state machine, and completes their proposals.
func (n *Node) applier() {
	var d record.Decompressor
	for {
		events, ok := n.commits.take()
		if !ok {
			return
		}
		for _, e := range events {
			if err := n.handleEvent(e, &d); err != nil {
				n.fail(err)
				return
			}
		}
		history := n.o.History()
		n.mu.Lock()
		n.step.SetHistory(history)
		n.step.Applied(n.highWatermark.Load())
		n.changed.Broadcast()
		n.mu.Unlock()
		n.wakeStepper()
		n.saveElectors()
		n.maybeSnapshot()
	}
}

func (n *Node) handleEvent(e applierEvent, d *record.Decompressor) error {
	switch {
	case e.leader != nil:
		n.o.StateMachine.LeaderChanged(e.leader.Node, e.leader.Epoch)
		return nil
	case e.restore != nil:
		content, err := readSnapshot(n.store.fs, n.store.dir, e.restore.ID.String())
		if err != nil {
			return err
		}
		err = n.restore(content)
		n.applied.index = e.restore.Index
		n.mu.Lock()
		n.newestSnapshot = *e.restore
		n.changed.Broadcast()
		n.mu.Unlock()
		return err
	}
	b := e.entry.Batch
	if b == nil {
		return nil
	}
	if err := n.apply(e.entry, d); err != nil {
		return err
	}
	if b.Control() {
		if n.beginOwnEpoch(b, d) {
			n.o.StateMachine.LeaderChanged(n.o.NodeID, b.LeaderEpoch())
			return nil
		}
	}
	n.mu.Lock()
	var p *proposal
	if len(n.inFlight) > 0 && n.inFlight[0].last == b.LastOffset() && n.inFlight[0].epoch == b.LeaderEpoch() {
		p = n.inFlight[0]
		n.inFlight[0] = nil
		n.inFlight = n.inFlight[1:]
		n.totals.Commits++
		n.totals.CommitTime += time.Since(p.began)
		n.changed.Broadcast()
	}
	n.wakeObservers()
	n.mu.Unlock()
	if p != nil {
		p.done(p.last, nil)
	}
	return nil
}

// beginOwnEpoch reports whether a control batch is the LeaderChange that begins the epoch which this node leads now. If so, the
// node starts to accept proposals.
func (n *Node) beginOwnEpoch(b record.Batch, d *record.Decompressor) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t, _, err := b.ControlValue(d); err != nil || t != record.ControlLeaderChange || !n.step.leads(b.LeaderEpoch()) {
		return false
	}
	n.leader, n.accepting = Leadership{n.o.NodeID, b.LeaderEpoch()}, true
	n.changed.Broadcast()
	n.wakeObservers()
	return true
}

// restore loads a snapshot into the state machine, and sets the applied position to its end.
func (n *Node) restore(content *snapshotContent) error {
	n.kraft.Store(int32(content.kraft))
	n.appliedVoters.Store(content.voters)
	if content.electors != nil {
		n.electors = content.electors
	}
	if err := n.o.StateMachine.Restore(content.id.end, content.id.epoch, content.timestamp, content.each()); err != nil {
		return err
	}
	n.highWatermark.Store(content.id.end)
	n.covered.Store(content.id.end)
	n.applied = appliedBatch{end: content.id.end, epoch: content.id.epoch, timestamp: content.timestamp}
	return nil
}

// apply passes a committed data batch to the state machine, or takes the voters from a control batch. It advances the high watermark.
func (n *Node) apply(e Entry, d *record.Decompressor) error {
	b := e.Batch
	if b.Control() {
		// The voters may be in the log after the snapshot, as in a log that Kafka wrote.
		s := StoredState{KRaftVersion: int16(n.kraft.Load()), Voters: n.appliedVoters.Load()}
		if err := s.applyControl(b, d); err != nil {
			return err
		}
		n.kraft.Store(int32(s.KRaftVersion))
		n.appliedVoters.Store(s.Voters)
		if s.Leader != nil {
			n.electors = electorsOf(s.Leader)
		}
	} else {
		values, err := valuesOf(b, d)
		if err != nil {
			return err
		}
		if err := n.o.StateMachine.Apply(b.BaseOffset(), b.LeaderEpoch(), b.MaxTimestamp(), values); err != nil {
			return err
		}
		n.applied = appliedBatch{b.NextOffset(), b.LeaderEpoch(), b.MaxTimestamp(), e.Index}
	}
	n.highWatermark.Store(b.NextOffset())
	n.caughtUp.Store(time.Now().UnixMilli())
	return nil
}

// fail stops the node after an error of its disk or its state machine, because neither can be trusted any more.
func (n *Node) fail(err error) {
	n.mu.Lock()
	if n.failure != nil {
		n.mu.Unlock()
		return
	}
	n.failure, n.accepting = err, false
	pending := n.inFlight
	n.inFlight = nil
	n.changed.Broadcast()
	n.mu.Unlock()
	// Verdict: harmless.
	n.log.Error("the metadata quorum failed; the node must stop, because it cannot use its metadata log. Check the disk of "+
		"metadata.log.dir, and restart the node", logged.QuorumFailed, "err", err)
	for _, p := range pending {
		p.done(-1, kafka.NotController.Errorf("the metadata log failed: %v", err))
	}
	if n.o.Failed != nil {
		n.o.Failed(err)
	}
}

// Receive queues the Raft messages of another voter for the stepper.
func (n *Node) Receive(from Sender, messages []Message) {
	n.mu.Lock()
	n.noteVoterDirectory(from.Node, from.Directory)
	// Messages are dropped if the stepper falls far behind. That is safe, because Raft sends them again.
	if n.failure == nil && len(n.inbox) < 4096 {
		for _, m := range messages {
			n.inbox = append(n.inbox, receivedMessage{from, m})
		}
	}
	n.mu.Unlock()
	n.wakeStepper()
}

// Suspect tells this node that another node's process has probably exited. If that node is the leader, this node forgets it at once
// instead of waiting for the fetch timeout.
func (n *Node) Suspect(node int32) {
	n.mu.Lock()
	n.step.Suspect(node)
	n.mu.Unlock()
	n.wakeStepper()
}

// CheckFreeSpace returns an error if the disk is too full for new topics and partitions. The error carries KAFKA_STORAGE_ERROR. A
// leader then also transfers its leadership to another voter, so that a retry can succeed.
func (n *Node) CheckFreeSpace() error {
	err := n.store.reserve.admitGrowth()
	if err == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure == nil && n.accepting && !n.stopping {
		n.step.HandOverForFullDisk()
		n.wakeStepper()
	}
	return err
}

// ProposeAsync appends serialized metadata records as one atomic batch in the given epoch, and returns the offset of the last record.
//
// done is called once, from a goroutine of the node, when the batch is committed and applied. If this node loses the leadership
// first, done gets NOT_CONTROLLER, although the next leader may still commit the batch.
//
// If ProposeAsync itself returns an error, nothing was appended. The error is NOT_CONTROLLER if this node does not lead the epoch,
// and KAFKA_STORAGE_ERROR if the disk is full.
func (n *Node) ProposeAsync(epoch int32, records [][]byte, done func(lastOffset int64, err error)) (int64, error) {
	if len(records) == 0 {
		return -1, errors.New("quorum: a proposal without records")
	}
	size := 0
	for _, r := range records {
		size += len(r)
	}
	full := n.store.reserve.admit(size + record.HeaderLen) // without the lock, since it may hang with the disk
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.failure != nil:
		return -1, kafka.NotController.Errorf("the metadata log failed: %v", n.failure)
	case !n.accepting || n.stopping || n.leader.Epoch != epoch:
		return -1, kafka.NotController.Errorf("node %d does not lead epoch %d of the metadata quorum", n.o.NodeID, epoch)
	case full != nil:
		n.step.HandOverForFullDisk()
		n.wakeStepper()
		return -1, full
	}
	n.step.wallMs = time.Now().UnixMilli()
	last, err := n.step.Propose(epoch, records)
	if errors.Is(err, errNotLeader) {
		return -1, kafka.NotController.Errorf("node %d does not lead epoch %d of the metadata quorum", n.o.NodeID, epoch)
	}
	if err != nil {
		return -1, err
	}
	n.inFlight = append(n.inFlight, &proposal{epoch, last, time.Now(), done})
	n.wakeStepper()
	return last, nil
}

// Propose is like ProposeAsync, but waits until the batch is committed and applied, or until ctx ends.
func (n *Node) Propose(ctx context.Context, epoch int32, records [][]byte) (lastOffset int64, err error) {
	type result struct {
		offset int64
		err    error
	}
	done := make(chan result, 1)
	if _, err := n.ProposeAsync(epoch, records, func(offset int64, err error) { done <- result{offset, err} }); err != nil {
		return -1, err
	}
	select {
	case r := <-done:
		return r.offset, r.err
	case <-ctx.Done():
		return -1, ctx.Err()
	}
}

// Leader returns the leader and its epoch; the id is -1 if no leader is known.
func (n *Node) Leader() (id, epoch int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader.Node, n.leader.Epoch
}

// AwaitLeader returns when this node knows a leader, or has failed.
func (n *Node) AwaitLeader(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changed.Broadcast()
	})()
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.leader.Node == kafka.NoNode && n.failure == nil {
		if ctx.Err() != nil {
			return fmt.Errorf("the metadata quorum had no leader in time: %w", ctx.Err())
		}
		n.changed.Wait()
	}
	return n.failure
}

// Obstacle says why this node has no leader, or returns "" if it has one or only waits for a majority.
func (n *Node) Obstacle() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.step.Obstacle()
}

// HighWatermark is the offset up to which (exclusive) the log is committed and applied.
func (n *Node) HighWatermark() int64 { return n.highWatermark.Load() }

// EndOffset is the offset that the next record will get.
func (n *Node) EndOffset() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.step.End()
}

// KRaftVersion is the level of kraft.version: 1 when the log keeps its voters, 0 when the configuration does.
func (n *Node) KRaftVersion() int16 { return int16(n.kraft.Load()) }

// handoverTimeout is how long a stopping node waits for its proposals and for the leadership transfer, if there are other voters.
const handoverTimeout = time.Second

// Close leaves the quorum and closes the log. It first finishes the accepted proposals, and transfers the leadership
// to another voter.
func (n *Node) Close() error {
	n.mu.Lock()
	n.stopping = true
	n.changed.Broadcast()
	n.wakeObservers()
	n.mu.Unlock()
	close(n.quit)
	n.cancel()
	if n.started {
		n.drainAndHandOver()
	}
	close(n.stopStepper)
	n.writes.close()
	n.commits.close()
	n.wg.Wait()
	n.stopTimers()
	n.writing.Wait()
	n.mu.Lock()
	left := n.inFlight
	n.inFlight = nil
	n.mu.Unlock()
	for _, p := range left {
		p.done(-1, kafka.NotController.Errorf("the node is stopping"))
	}
	return n.store.Close()
}

// Resign refuses further proposals, finishes the accepted ones, and hands leadership to another voter. This node then continues as a
// follower until Close.
func (n *Node) Resign() {
	if n.Alone() {
		return
	}
	n.mu.Lock()
	n.stopping = true
	n.mu.Unlock()
	n.drainAndHandOver()
}

// drainAndHandOver waits for the accepted proposals, then transfers the leadership and waits until this node has lost it.
func (n *Node) drainAndHandOver() {
	late := false
	if !n.Alone() {
		timer := time.AfterFunc(handoverTimeout, func() {
			n.mu.Lock()
			late = true
			n.changed.Broadcast()
			n.mu.Unlock()
		})
		defer timer.Stop()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(n.inFlight) > 0 && n.failure == nil && !late {
		n.changed.Wait()
	}
	if n.step.alone() || !n.accepting {
		return
	}
	n.step.Transfer()
	n.wakeStepper()
	for n.accepting && n.failure == nil && !late {
		n.changed.Wait()
	}
}
