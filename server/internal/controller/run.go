package controller

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Controller decides while its node leads the metadata quorum, and says NOT_CONTROLLER otherwise.
type Controller struct {
	settings
	quorum    Proposer
	rand      *rand.Rand
	clock     func() time.Time
	maxBatch  int
	createdAt time.Time // tickets count from here

	mu           sync.Mutex
	committed    *metadata.Image
	leader       int32
	formerLeader int32 // the last leader before this one
	epoch        int32
	active       *activeState // nil unless this node is the active controller
	// activationDue says that this node leads and has not begun to decide. It begins with the next Tick or request and not
	// in the call that says so, because that comes from the quorum, and beginning asks the quorum.
	activationDue bool
	// openTransaction says that the committed log ends within a metadata transaction (KIP-868) of an earlier controller.
	openTransaction bool
	// refused are the brokers whose host has refused a connection since the last one.
	refused map[int32]bool
	// cancelled says when clients have cancelled reassignments. It outlives a leader epoch.
	cancelled map[kafka.TopicIDPartition]time.Time
	moved     moveCounts

	timedOut atomic.Int64 // brokers that were fenced for their silence
	unclean  atomic.Int64 // leaders that were elected uncleanly

	wake         chan struct{} // the loop sleeps towards a deadline; this tells that it moved
	wakeBalancer chan struct{} // the same for the loop of the balancer
	stop         chan struct{}
	loops        sync.WaitGroup
}

// activeState is the state of the controller in one leader epoch.
type activeState struct {
	epoch      int32
	image      *metadata.Image // committed plus own uncommitted records
	index      *replicaIndex
	sessions   sessions
	nextOffset int64 // offset that the next record gets

	// inFlight counts proposals that are not done; the waiters of decisions without records of their own are
	// parked behind the last one.
	inFlight      int
	deferred      []*deferredResponse // in the order of their proposals; those at the front are answered first
	lastProposed  int64               // number of the last proposal
	lastCommitted int64               // number of the last proposal that was committed

	// proposalFailed is set when a proposal failed: the image holds records that are not in the log. The state is
	// built again from the committed image when nothing is in flight any more.
	proposalFailed bool
	// wakeAt is when the loop wants to look at the sessions, preferredElectionAt when at the balance of the leaders.
	wakeAt, preferredElectionAt time.Time
	// stampsSavedAt is when the stamps of log directories were last saved (restored_dirs.go).
	stampsSavedAt time.Time
	// resumedAt is when the process last resumed after a pause.
	resumedAt time.Time
	// extendedUntil is up to when extendSessionsWithoutQuorum has extended the sessions.
	extendedUntil time.Time
	// reconfigured are the topics with new settings that electUnclean has not looked at, "" for all of them.
	reconfigured map[string]bool
	balancer     balancerState
	demotions    demotionState
}

// deferredResponse is an answer that waits for a proposal.
type deferredResponse struct {
	after int64 // number of the proposal
	done  chan error
}

// New makes a controller. It decides nothing before LeaderChanged says that its node leads.
func New(o Options) *Controller {
	c := &Controller{
		settings: settings{
			nodeID: o.NodeID, clusterID: o.ClusterID, topic: o.TopicConfigs, broker: o.BrokerConfigs,
			group: o.GroupConfigs, telemetry: o.ClientMetricsConfigs, link: o.LinkConfigs, static: o.Static, features: o.Features, log: o.Log,
			balanceNewCluster: o.BalanceNewCluster, probeBroker: o.ProbeBroker, electsAddingReplicas: o.ElectsAddingReplicas, trustsRestored: o.TrustsRestored,
			trustsUnfenced: o.TrustsUnfenced, onUncleanElection: o.OnUncleanElection,
		},
		quorum: o.Quorum, rand: o.Rand, clock: o.Now, maxBatch: o.MaxBatchRecords,
		committed: metadata.Empty(), refused: make(map[int32]bool), leader: kafka.NoNode, formerLeader: kafka.NoNode, epoch: kafka.NoEpoch,
		wake: make(chan struct{}, 1), wakeBalancer: make(chan struct{}, 1), stop: make(chan struct{}),
		cancelled: make(map[kafka.TopicIDPartition]time.Time),
	}
	if c.topic == nil {
		c.topic = config.NewTable(TopicKeys()...)
	}
	if c.broker == nil {
		c.broker = config.NewTable(BrokerKeys()...)
	}
	if c.group == nil {
		c.group = config.NewTable(GroupKeys()...)
	}
	if c.telemetry == nil {
		c.telemetry = config.NewTable(ClientMetricsKeys()...)
	}
	if c.link == nil {
		c.link = config.NewTable(LinkKeys()...)
	}
	if c.features == nil {
		c.features = metadata.ServedFeatures()
	}
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	if c.rand == nil {
		var seed [16]byte
		crand.Read(seed[:])
		c.rand = rand.New(rand.NewPCG(binary.LittleEndian.Uint64(seed[:]), binary.LittleEndian.Uint64(seed[8:])))
	}
	if c.clock == nil {
		c.clock = time.Now
	}
	c.createdAt = c.clock()
	if c.maxBatch == 0 {
		c.maxBatch = 10_000
	}
	c.sessionTimeout = time.Duration(c.staticInt("broker.session.timeout.ms", defaultSessionTimeoutMs)) * time.Millisecond
	c.suspectTimeout = min(c.sessionTimeout, defaultSuspectTimeout)
	c.autoLeaderRebalance = c.staticBool("auto.leader.rebalance.enable", true)
	c.leaderRebalanceInterval = amount.Duration(c.staticInt("leader.imbalance.check.interval.seconds", 300), time.Second)
	return c
}

// fenceRetry is when a fencing, or a beginning, is tried again that the quorum refused.
const fenceRetry = time.Second

// Start begins to watch over the brokers' sessions and to balance, until Close.
func (c *Controller) Start() {
	c.loops.Go(func() { c.loop(c.Tick, c.wake) })
	c.loops.Go(func() { c.loop(c.RunBalancer, c.wakeBalancer) })
}

// Close stops what Start began and waits for it. Requests that wait for a commit are not cut off; the quorum
// answers them when it closes.
func (c *Controller) Close() {
	close(c.stop)
	c.loops.Wait()
}

// loop calls step at the times that it returns, and when woken.
func (c *Controller) loop(step func(now time.Time) time.Time, wake <-chan struct{}) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		next := step(c.clock())
		sleep := time.Hour
		if !next.IsZero() {
			sleep = max(0, next.Sub(c.clock()))
		}
		timer.Reset(sleep)
		select {
		case <-timer.C:
		case <-wake:
		case <-c.stop:
			return
		}
	}
}

func (c *Controller) wakeTick() { signal(c.wake) }

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Tick judges the sessions of the brokers at now and returns when it wants to be called again; the zero time
// for never, until something changes.
func (c *Controller) Tick(now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activateIfDue()
	select {
	case <-c.wake: // This call serves it. A signal from begin would otherwise cut short the pause after a refused proposal.
	default:
	}
	l := c.active
	if l == nil || l.proposalFailed {
		return c.nextIdleTick(now)
	}
	l.notePause(now)
	var late time.Duration
	if !l.wakeAt.IsZero() && now.Sub(l.wakeAt) >= lateWakeThreshold {
		late = now.Sub(l.wakeAt)
	}
	l.sessions.extendAfterPause(late)
	c.extendSessionsWithoutQuorum(now, late)
	for {
		v := c.view(now)
		stale, ok := v.staleBroker()
		if !ok {
			break
		}
		c.logFencing(stale, l.sessions[stale], now)
		if err := c.propose(fmt.Sprintf("the heartbeats of broker %d have stopped", stale), v.fence(stale).records, nil); err != nil {
			if c.active != l || l.proposalFailed {
				return c.nextIdleTick(now)
			}
			c.log.Warn("a broker could not be fenced; retrying. Check that a majority of the controllers is running",
				"broker", stale, "in", fenceRetry, "err", err)
			l.wakeAt = now.Add(fenceRetry)
			return l.wakeAt
		}
		c.timedOut.Add(1)
		l.sessions.forget(stale)
	}
	l.wakeAt = l.sessions.nextExpiry(c.sessionTimeout)
	// It looks oftener than it must, to notice soon and closely how long it was itself away.
	if soon := now.Add(c.sessionTimeout / 8); l.wakeAt.After(soon) {
		l.wakeAt = soon
	}
	c.electUnclean(l, now)
	c.saveStamps(l, now)
	if c.active != l || l.proposalFailed {
		return c.nextIdleTick(now)
	}
	c.demote(l, now)
	if c.active != l || l.proposalFailed {
		return c.nextIdleTick(now)
	}
	c.electPreferredLeaders(l, now) // where there are other brokers, this comes around often enough
	if c.active != l {
		return c.nextIdleTick(now)
	}
	return l.wakeAt
}

// nextIdleTick is when Tick wants to be called again while nothing is decided: soon where this node is to begin anew. The lock is held.
func (c *Controller) nextIdleTick(now time.Time) time.Time {
	if c.activationDue {
		return now.Add(fenceRetry)
	}
	return time.Time{}
}

// view is what a decider sees now. The lock is held.
func (c *Controller) view(now time.Time) *view {
	l := c.active
	l.nextOffset = max(l.nextOffset, c.quorum.EndOffset()) // the quorum writes records of its own when the voters change
	return &view{settings: &c.settings, image: l.image, index: l.index, sessions: l.sessions, now: now, rand: c.rand, nextOffset: l.nextOffset, checkFreeSpace: c.quorum.CheckFreeSpace, kraft: c.quorum.KRaftVersion(),
		balancer: &l.balancer}
}

// Publish takes the committed image; it is a metadata.Publisher.
func (c *Controller) Publish(image *metadata.Image, _ *metadata.Delta) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetRefusals(image)
	c.committed = image
}

// SetOpenTransaction reports whether the committed log ends within a metadata transaction. Records written before the end of the transaction have no
// effect, so the next active controller aborts it first.
func (c *Controller) SetOpenTransaction(open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.openTransaction = open
}

// LeaderChanged reports the leader of the quorum. If it is this node, all earlier records must have been published.
func (c *Controller) LeaderChanged(leader, epoch int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch < c.epoch {
		return
	}
	if c.leader != kafka.NoNode {
		c.formerLeader = c.leader
	}
	c.leader, c.epoch = leader, epoch
	c.deactivate()
	c.activationDue = leader == c.nodeID
	c.wakeTick()
}

// TimedOutHeartbeats returns how many brokers this node has fenced since its start because they were silent for too long.
func (c *Controller) TimedOutHeartbeats() int64 { return c.timedOut.Load() }

// UncleanElections returns how many leaders this node has elected uncleanly since its start.
func (c *Controller) UncleanElections() int64 { return c.unclean.Load() }

// Leader returns the node that leads the quorum, NoNode when none is known, and its epoch.
func (c *Controller) Leader() (id, epoch int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader, c.epoch
}

// deactivate drops the speculative state. Answers that wait stay with their proposals, which fail by themselves.
func (c *Controller) deactivate() {
	l := c.active
	if l == nil {
		return
	}
	c.active = nil
	for _, p := range l.deferred {
		p.done <- c.notController()
	}
	l.deferred = nil
}

// activateIfDue starts to decide, on the committed image, when that is due.
func (c *Controller) activateIfDue() {
	if !c.activationDue {
		return
	}
	c.activationDue = false
	now := c.clock()
	c.active = &activeState{epoch: c.epoch, image: c.committed, index: newReplicaIndex(c.committed), sessions: newSessions(c.committed, now), nextOffset: c.quorum.EndOffset(),
		reconfigured: map[string]bool{"": true}, balancer: c.newBalancerState(now)}
	if c.autoLeaderRebalance {
		c.active.preferredElectionAt = now.Add(c.leaderRebalanceInterval)
	}
	for id := range c.refused {
		c.shortenSession(id, 0)
	}
	if c.formerLeader != c.nodeID { // the broker of that node has most likely been silent for as long as its controller
		c.shortenSession(c.formerLeader, max(c.suspectTimeout, c.sessionTimeout-minLeaderSilence))
	}
	c.log.Info("this node is now the active controller", "node", c.nodeID, "epoch", c.epoch)
	records := c.view(now).activationRecords()
	if c.openTransaction {
		c.log.Warn("aborting a metadata transaction that the previous controller left open")
		records = append([]record{{message: &wire.AbortTransactionRecord{}}}, records...)
	}
	if len(records) > 0 {
		if err := c.propose("the leader is fenced", records, nil); err != nil {
			c.log.Warn("the new active controller could not write its activation records to the metadata log; will retry. Check that a "+
				"majority of the controllers is running", "err", err)
			if c.active != nil && !c.active.proposalFailed { // else settle or abandon has it begin anew
				c.active, c.activationDue = nil, true
			}
		}
	}
}

func (c *Controller) notController() error {
	if c.leader != kafka.NoNode && c.leader != c.nodeID {
		return kafka.NotController.Errorf("node %d is the active controller", c.leader)
	}
	return kafka.NotController.Errorf("node %d is not the active controller, and knows of no other", c.nodeID)
}

// Handle decides a request and returns its response when all it rests on is committed. An error carries
// NOT_CONTROLLER when this node does not decide (any more), REQUEST_TIMED_OUT when ctx ends first: what was
// decided may then still come true. Errors that the response has a place for come in the response.
func (c *Controller) Handle(ctx context.Context, caller Caller, request wire.Message, version int16) (wire.Message, error) {
	response, _, err := c.Decide(ctx, caller, request, version)
	return response, err
}

// Decide is Handle that also returns the offset of the last record that the response rests on. A broker whose image has that offset
// knows what it tells its client.
func (c *Controller) Decide(ctx context.Context, caller Caller, request wire.Message, version int16) (response wire.Message, offset int64, err error) {
	response, offset, err = c.decideOnce(ctx, caller, request, version)
	if r, ok := response.(*wire.ElectLeadersResponse); ok {
		if offset, err = c.awaitHandovers(ctx, caller, r, version, offset); err != nil {
			return nil, -1, err
		}
	}
	return response, offset, err
}

// decideOnce decides a request, and waits for the commit.
func (c *Controller) decideOnce(ctx context.Context, caller Caller, request wire.Message,
	version int16) (response wire.Message, offset int64, err error) {
	if ctx.Err() != nil {
		return nil, -1, kafka.RequestTimedOut.Errorf("%s was given up: %v", request.Info().Name, context.Cause(ctx))
	}
	response, offset, wait, err := c.submit(caller, request, version)
	if err != nil {
		return nil, -1, err
	}
	if wait != nil {
		select {
		case err := <-wait:
			if err != nil {
				return nil, -1, err
			}
		case <-ctx.Done():
			return nil, -1, kafka.RequestTimedOut.Errorf("%s was not committed in time: %v", request.Info().Name, context.Cause(ctx))
		}
	}
	if r, ok := request.(*wire.ListPartitionReassignmentsRequest); ok && r.Explain {
		if response.(*wire.ListPartitionReassignmentsResponse).Balance, err = c.balancerStatus(); err != nil {
			return nil, -1, err
		}
	}
	return response, offset, nil
}

// submit decides and proposes. The channel yields when the response may leave; nil: at once.
func (c *Controller) submit(caller Caller, request wire.Message, version int16) (response wire.Message, offset int64, waiting <-chan error, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activateIfDue()
	l := c.active
	if l == nil || l.proposalFailed {
		return nil, -1, nil, c.notController()
	}
	now := c.clock()
	switch r := request.(type) {
	case *wire.TicketRequest:
		return c.issueTicket(r, now), c.committed.Offset(), nil, nil
	case *wire.ReportLoadRequest:
		return c.storeLoadReport(r, now), -1, nil, nil
	}
	if err := c.checkTicket(caller.Ticket, now); err != nil {
		return nil, -1, nil, err
	}
	decided, err := c.view(now).decide(caller, request, version)
	if err == nil {
		err = c.checkLate(caller.Ticket, decided.records, now)
	}
	if err != nil {
		return nil, -1, nil, err
	}
	heartbeat, isHeartbeat := request.(*wire.BrokerHeartbeatRequest)
	if isHeartbeat {
		heartbeatResponse := decided.response.(*wire.BrokerHeartbeatResponse)
		c.grantLease(heartbeat, heartbeatResponse, now)
		heartbeatResponse.WantsLoad = heartbeatResponse.ErrorCode == kafka.None && l.balancer.reports.wants(l.image.Broker(heartbeat.BrokerID))
	}
	var wait chan error
	switch {
	case len(decided.records) > 0:
		wait = make(chan error, 1)
		if err := c.proposeFor(caller, changeReason(request), decided.records, wait); err != nil {
			return nil, -1, nil, err
		}
	case l.inFlight > 0 && !c.isCommitted(request, decided.response):
		// What was read may rest on records that are on their way: the answer goes behind the last of them.
		wait = make(chan error, 1)
		l.deferred = append(l.deferred, &deferredResponse{l.lastProposed, wait})
	}
	if r, ok := request.(*wire.AlterPartitionReassignmentsRequest); ok && len(decided.records) > 0 {
		c.noteManualReassignments(r, decided.records, now)
	}
	if decided.updateSessions != nil {
		decided.updateSessions()
		c.wakeTick()
	}
	if isHeartbeat && decided.updateSessions != nil {
		l.noteRunning(heartbeat.BrokerID, now)
	}
	if isHeartbeat && wait == nil { // a lease must not wait for a slow commit
		return decided.response, c.committed.Offset(), nil, nil
	}
	return decided.response, l.image.Offset(), wait, nil
}

// isCommitted reports whether the answer to a heartbeat says what is committed already, and asks for no shutdown. It
// leaves at once then: a broker sends the next heartbeat when it has the answer to the last, so one that waited
// behind the commit of a slow disk would make its broker look silent.
func (c *Controller) isCommitted(request, response wire.Message) bool {
	r, ok := request.(*wire.BrokerHeartbeatRequest)
	if !ok {
		return false
	}
	heartbeatResponse := response.(*wire.BrokerHeartbeatResponse)
	b := c.committed.Broker(r.BrokerID)
	return heartbeatResponse.ErrorCode == kafka.None && !heartbeatResponse.ShouldShutDown && b != nil && b.Epoch == r.BrokerEpoch && b.Fenced == heartbeatResponse.IsFenced
}

// propose replays records into the speculative image and hands them to the quorum, cut into batches. wait, if
// any, yields when the last batch is committed, or the first error. reason is logged with the changes of leaders. The lock is held.
func (c *Controller) propose(reason string, records []record, wait chan error) error {
	return c.proposeFor(Caller{}, reason, records, wait)
}

// proposeFor is propose for the records of a request. The log names the caller.
func (c *Controller) proposeFor(caller Caller, reason string, records []record, wait chan error) error {
	l := c.active
	for begun := false; len(records) > 0; begun = true {
		n := min(len(records), c.maxBatch)
		batch := records[:n]
		records = records[n:]
		last := len(records) == 0

		values := make([][]byte, n)
		delta := metadata.NewDelta(l.image)
		var unclean []*wire.PartitionChangeRecord
		for i, r := range batch {
			if change, ok := r.message.(*wire.PartitionChangeRecord); ok && change.Leader >= 0 && change.LeaderRecoveryState == recovering {
				unclean = append(unclean, change)
			}
			values[i] = wire.AppendMetadataRecord(nil, r.message, r.version)
			if err := delta.Replay(r.message); err != nil {
				// A decider wrote a record that contradicts the image it decided on.
				panic("controller: " + err.Error())
			}
		}
		l.lastProposed++
		number, before := l.lastProposed, l.image
		l.inFlight++
		offset, err := c.quorum.ProposeAsync(l.epoch, values, func(_ int64, err error) {
			if err == nil {
				c.reportUncleanElections(before, unclean)
				c.logTopicChanges(caller, before, batch)
				c.logChanges(reason, before, batch)
			}
			if last && wait != nil || err != nil {
				c.completeProposal(l, number, err, wait)
			} else {
				c.completeProposal(l, number, err, nil)
			}
		})
		if err != nil {
			l.inFlight--
			l.lastProposed--
			if !begun && kafka.CodeOf(err) != kafka.NotController {
				return err // nothing was appended, and this node still leads
			}
			c.markProposalFailed(l, err)
			return c.proposalError(err)
		}
		if want := l.nextOffset + int64(n) - 1; offset != want {
			c.log.Error("the controller's metadata records were appended at unexpected offsets; report this as a bug",
				"offset", offset, "expected", want)
		}
		l.nextOffset = offset + 1
		l.image = delta.Apply(offset, l.epoch, c.clock().UnixMilli())
		for old, new := range delta.ChangedTopics() {
			l.index.replace(old, new)
		}
		c.noteConfigChanges(l, delta)
		for _, r := range batch {
			c.notifyBalancer(&l.balancer, r.message)
		}
	}
	return nil
}

// completeProposal is called when a proposal was committed or failed.
func (c *Controller) completeProposal(l *activeState, number int64, err error, wait chan error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.inFlight--
	if err != nil {
		c.markProposalFailed(l, err)
	} else if number > l.lastCommitted {
		l.lastCommitted = number
		for len(l.deferred) > 0 && l.deferred[0].after <= number {
			l.deferred[0].done <- nil
			l.deferred = l.deferred[1:]
		}
	}
	if wait != nil {
		var outcome error
		if err != nil {
			outcome = c.proposalError(err)
		}
		select {
		case wait <- outcome: // a change of several batches may fail more than once; the first word counts
		default:
		}
	}
	if l.proposalFailed && l.inFlight == 0 {
		c.scheduleReactivation(l)
		c.wakeTick()
	}
}

// scheduleReactivation has the controller begin anew on what is committed. The quorum may refuse a proposal and this node lead on in the same epoch, as
// when it was to hand the leadership over and the other node did not take it: no LeaderChanged comes then.
func (c *Controller) scheduleReactivation(l *activeState) {
	if c.active == l {
		c.active, c.activationDue = nil, c.leader == c.nodeID && c.epoch == l.epoch
	}
}

// markProposalFailed marks the speculative state as wrong after a failed proposal.
func (c *Controller) markProposalFailed(l *activeState, err error) {
	if l.proposalFailed {
		return
	}
	l.proposalFailed = true
	c.log.Warn("a write to the metadata log failed; the controller reverts to the last committed state. If this repeats, check the "+
		"controllers' disks and network", "err", err)
	for _, p := range l.deferred {
		p.done <- c.proposalError(err)
	}
	l.deferred = nil
	if l.inFlight == 0 {
		c.scheduleReactivation(l)
	}
}

// proposalError is the error for a failed proposal. It makes the client look for the active controller.
func (c *Controller) proposalError(err error) error {
	return kafka.NotController.Errorf("the change was not committed: %v", err)
}
