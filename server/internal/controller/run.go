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
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file drives the request handlers (view.decide), and proposes their records to the metadata quorum.

// Controller handles the requests that change the cluster's metadata while its node leads the metadata quorum. Otherwise it rejects
// them with NOT_CONTROLLER.
type Controller struct {
	settings
	quorum    Proposer
	rand      *rand.Rand
	clock     func() time.Time
	maxBatch  int
	createdAt time.Time // the time from which Ticket.IssuedMs counts

	// mu guards the fields from here to cancelledReassignments.
	mu           sync.Mutex
	committed    *metadata.Image // the newest committed image
	leader       int32           // the leader of the metadata quorum, or NoNode
	formerLeader int32           // the last known leader before the current one
	epoch        int32
	active       *activeState // nil unless this node is the active controller
	// activationPending is true if this node leads the quorum but is not the active controller yet. Activation happens in the next
	// Tick or request. It cannot happen in LeaderChanged, because the quorum calls that method and activation calls back into the
	// quorum.
	activationPending bool
	// openTransaction is true if the committed log ends within a metadata transaction (KIP-868) of an earlier controller.
	openTransaction bool
	// refusedConnections are the brokers whose host has refused a connection since the last successful one (fast_fencing.go).
	refusedConnections map[int32]bool
	// cancelledReassignments holds when a client cancelled the reassignment of a partition, so that the balancer does not start that
	// reassignment again. Unlike activeState, the map survives a change of the quorum's epoch.
	cancelledReassignments map[kafka.TopicIDPartition]time.Time
	moved                  moveCounts

	expiredSessions  atomic.Int64 // counts the brokers that were fenced because their session expired
	uncleanElections atomic.Int64 // counts the unclean leader elections

	wake         chan struct{} // wakes the loop that calls Tick, when its next deadline may have changed
	wakeBalancer chan struct{} // wakes the loop that calls RunBalancer
	stop         chan struct{}
	loops        sync.WaitGroup
}

// activeState is the state of the active controller in one epoch of the quorum. It is guarded by Controller.mu, and is discarded when
// the node loses the leadership or a proposal fails.
type activeState struct {
	epoch      int32
	image      *metadata.Image // the speculative image: the committed one plus this controller's uncommitted records
	index      *replicaIndex
	sessions   sessions
	nextOffset int64 // the offset that the next record will get

	// inFlight counts the proposed batches that have neither been committed nor failed. The response to a request that wrote no
	// records may still depend on them, so it waits in deferred for the last one.
	inFlight      int
	deferred      []*deferredResponse // in the order of their proposals
	lastProposed  int64               // the sequence number of the last proposal
	lastCommitted int64               // the sequence number of the last proposal that was committed

	// proposalFailed is set when a proposal has failed, so that image may contain records that are not in the log. Once no proposal
	// is in flight any more, the state is rebuilt from the committed image.
	proposalFailed bool
	// wakeAt is when Tick next checks the sessions. preferredElectionAt is when the next automatic preferred leader election is due.
	wakeAt, preferredElectionAt time.Time
	// stampsSavedAt is when the usage timestamps of the brokers' log directories were last written to the metadata
	// (restored_dirs.go).
	stampsSavedAt time.Time
	// resumedAt is when the process last resumed after a pause (notePause).
	resumedAt time.Time
	// extendedUntil is the time up to which extendSessionsWithoutQuorum has extended the sessions.
	extendedUntil time.Time
	// reconfigured are the topics whose configs have changed since electUnclean last checked them. The key "" stands for all topics.
	reconfigured map[string]bool
	balancer     balancerState
	demotions    demotionState
}

// deferredResponse is a response that must not be sent before a proposal is committed.
type deferredResponse struct {
	after int64 // the sequence number of that proposal
	done  chan error
}

// New returns a controller. It handles no requests before LeaderChanged reports that its node leads the quorum.
func New(o Options) *Controller {
	c := &Controller{
		settings: settings{
			nodeID: o.NodeID, clusterID: o.ClusterID, topicKeys: o.TopicConfigs, brokerKeys: o.BrokerConfigs,
			groupKeys: o.GroupConfigs, clientMetricsKeys: o.ClientMetricsConfigs, linkKeys: o.LinkConfigs, static: o.Static, features: o.Features, log: o.Log,
			balanceNewCluster: o.BalanceNewCluster, probeBroker: o.ProbeBroker, electsAddingReplicas: o.ElectsAddingReplicas, trustsRestored: o.TrustsRestored,
			trustsUnfenced: o.TrustsUnfenced, onUncleanElection: o.OnUncleanElection,
		},
		quorum: o.Quorum, rand: o.Rand, clock: o.Now, maxBatch: o.MaxBatchRecords,
		committed: metadata.Empty(), refusedConnections: make(map[int32]bool), leader: kafka.NoNode, formerLeader: kafka.NoNode, epoch: kafka.NoEpoch,
		wake: make(chan struct{}, 1), wakeBalancer: make(chan struct{}, 1), stop: make(chan struct{}),
		cancelledReassignments: make(map[kafka.TopicIDPartition]time.Time),
	}
	if c.topicKeys == nil {
		c.topicKeys = config.NewTable(TopicKeys()...)
	}
	if c.brokerKeys == nil {
		c.brokerKeys = config.NewTable(BrokerKeys()...)
	}
	if c.groupKeys == nil {
		c.groupKeys = config.NewTable(GroupKeys()...)
	}
	if c.clientMetricsKeys == nil {
		c.clientMetricsKeys = config.NewTable(ClientMetricsKeys()...)
	}
	if c.linkKeys == nil {
		c.linkKeys = config.NewTable(LinkKeys()...)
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
	c.disconnectTimeout = min(c.sessionTimeout, defaultDisconnectTimeout)
	c.autoLeaderRebalance = c.staticBool("auto.leader.rebalance.enable", true)
	c.leaderRebalanceInterval = amount.Duration(c.staticInt("leader.imbalance.check.interval.seconds", 300), time.Second)
	return c
}

// proposalRetryDelay is the delay before the controller retries a fencing or an activation whose records the quorum refused.
const proposalRetryDelay = time.Second

// Start starts the two goroutines that expire the brokers' sessions and run the balancer. They run until Close.
func (c *Controller) Start() {
	c.loops.Go(func() { c.loop(c.Tick, c.wake) })
	c.loops.Go(func() { c.loop(c.RunBalancer, c.wakeBalancer) })
}

// Close stops the goroutines of Start and waits for them. It does not interrupt requests that are waiting for a commit; the quorum
// completes those when it closes.
func (c *Controller) Close() {
	close(c.stop)
	c.loops.Wait()
}

// loop calls step repeatedly until Close: at the time that the previous call returned, or earlier if wake is signaled.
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

// Tick does the controller's periodic work: it fences the brokers whose sessions have expired, and runs the elections that are due.
// It returns when it should be called again, or the zero time if only an event can create new work.
func (c *Controller) Tick(now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activateIfPending()
	select {
	case <-c.wake: // Drain the signal, or one from activateIfPending would shorten the pause after a refused proposal.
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
			// Verdict: harmless.
			c.log.Warn("a broker could not be fenced; retrying. Check that a majority of the controllers is running", logged.FencingFailed,
				"broker", stale, "in", proposalRetryDelay, "err", err)
			l.wakeAt = now.Add(proposalRetryDelay)
			return l.wakeAt
		}
		c.expiredSessions.Add(1)
		l.sessions.forget(stale)
	}
	l.wakeAt = l.sessions.nextExpiry(c.sessionTimeout)
	// Wake up more often than the sessions require, so that a pause of this process is detected early and measured accurately.
	if soon := now.Add(c.sessionTimeout / 8); l.wakeAt.After(soon) {
		l.wakeAt = soon
	}
	c.electUnclean(l, now)
	c.saveDirStamps(l, now)
	if c.active != l || l.proposalFailed {
		return c.nextIdleTick(now)
	}
	c.demote(l, now)
	if c.active != l || l.proposalFailed {
		return c.nextIdleTick(now)
	}
	c.electPreferredLeaders(l, now) // needs no deadline of its own: with other brokers, Tick runs often enough
	if c.active != l {
		return c.nextIdleTick(now)
	}
	return l.wakeAt
}

// nextIdleTick returns when Tick should run again while this node is not the active controller: after proposalRetryDelay if an
// activation is pending, and otherwise never. The caller holds c.mu.
func (c *Controller) nextIdleTick(now time.Time) time.Time {
	if c.activationPending {
		return now.Add(proposalRetryDelay)
	}
	return time.Time{}
}

// view returns the state on which a request is decided at the given time. The caller holds c.mu, and this node must be active.
func (c *Controller) view(now time.Time) *view {
	l := c.active
	l.nextOffset = max(l.nextOffset, c.quorum.EndOffset()) // the quorum writes records of its own when the voters change
	return &view{settings: &c.settings, image: l.image, index: l.index, sessions: l.sessions, now: now, rand: c.rand, nextOffset: l.nextOffset, checkFreeSpace: c.quorum.CheckFreeSpace, kraft: c.quorum.KRaftVersion(),
		balancer: &l.balancer}
}

// Publish stores the newest committed image. It is a metadata.Publisher.
func (c *Controller) Publish(image *metadata.Image, _ *metadata.Delta) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetRefusals(image)
	c.committed = image
}

// SetOpenTransaction tells the controller whether the committed log ends within a metadata transaction. Records that are written
// inside an open transaction have no effect, so the next active controller aborts the transaction first.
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
	c.activationPending = leader == c.nodeID
	c.wakeTick()
}

// TimedOutHeartbeats returns how many brokers this node has fenced since its start because they were silent for too long.
func (c *Controller) TimedOutHeartbeats() int64 { return c.expiredSessions.Load() }

// UncleanElections returns how many leaders this node has elected uncleanly since its start.
func (c *Controller) UncleanElections() int64 { return c.uncleanElections.Load() }

// Leader returns the node that leads the quorum, NoNode when none is known, and its epoch.
func (c *Controller) Leader() (id, epoch int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader, c.epoch
}

// deactivate discards the speculative state, and fails the deferred responses with NOT_CONTROLLER. Requests that wait for their own
// proposals are left alone, because the quorum fails those proposals.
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

// activateIfPending makes this node the active controller if activationPending is set. It builds the state from the committed image, and
// proposes the activation records. The caller holds c.mu.
func (c *Controller) activateIfPending() {
	if !c.activationPending {
		return
	}
	c.activationPending = false
	now := c.clock()
	c.active = &activeState{epoch: c.epoch, image: c.committed, index: newReplicaIndex(c.committed), sessions: newSessions(c.committed, now), nextOffset: c.quorum.EndOffset(),
		reconfigured: map[string]bool{"": true}, balancer: c.newBalancerState(now)}
	if c.autoLeaderRebalance {
		c.active.preferredElectionAt = now.Add(c.leaderRebalanceInterval)
	}
	for id := range c.refusedConnections {
		c.shortenSession(id, 0)
	}
	if c.formerLeader != c.nodeID { // the broker on the former leader's node has probably been silent for as long as its controller
		c.shortenSession(c.formerLeader, max(c.disconnectTimeout, c.sessionTimeout-minLeaderSilence))
	}
	c.log.Info("this node is now the active controller", "node", c.nodeID, "epoch", c.epoch)
	v := c.view(now)
	records := append(v.activationRecords(), v.activateImportedACLs()...)
	if c.openTransaction {
		// Verdict: harmless.
		c.log.Warn("aborting a metadata transaction that the previous controller left open")
		records = append([]record{{message: &wire.AbortTransactionRecord{}}}, records...)
	}
	if len(records) > 0 {
		if err := c.propose("the leader is fenced", records, nil); err != nil {
			// Verdict: harmless.
			c.log.Warn("the new active controller could not write its activation records to the metadata log; will retry. Check that a "+
				"majority of the controllers is running", logged.ActivationNotWritten, "err", err)
			if c.active != nil && !c.active.proposalFailed { // otherwise completeProposal or markProposalFailed schedules the next activation
				c.active, c.activationPending = nil, true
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

// Handle processes a request, and returns the response once all records that it depends on are committed. The error is
// NOT_CONTROLLER if this node is not, or is no longer, the active controller, and REQUEST_TIMED_OUT if ctx ends first. The change
// may still be committed afterwards. Errors for which the response has a field are returned in the response.
func (c *Controller) Handle(ctx context.Context, caller Caller, request wire.Message, version int16) (wire.Message, error) {
	response, _, err := c.Decide(ctx, caller, request, version)
	return response, err
}

// Decide is like Handle, but also returns the offset of the last record that the response depends on. A broker whose image has
// reached that offset has the metadata that it reports to its client.
func (c *Controller) Decide(ctx context.Context, caller Caller, request wire.Message, version int16) (response wire.Message, offset int64, err error) {
	response, offset, err = c.decideOnce(ctx, caller, request, version)
	if r, ok := response.(*wire.ElectLeadersResponse); ok {
		if offset, err = c.awaitHandovers(ctx, caller, r, version, offset); err != nil {
			return nil, -1, err
		}
	}
	return response, offset, err
}

// decideOnce handles a request and waits for the commit. Unlike Decide, it does not wait for leader handovers.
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

// submit runs the handler of a request and proposes its records. The returned channel receives nil when the response may be sent, or
// the error of the proposal. If the channel itself is nil, the response may be sent at once.
func (c *Controller) submit(caller Caller, request wire.Message, version int16) (response wire.Message, offset int64, waiting <-chan error, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activateIfPending()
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
		// The response may reflect records that are not committed yet, so it waits for the last proposal.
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
	if isHeartbeat && wait == nil { // the broker must apply this offset to use its lease, so name no uncommitted one
		return decided.response, c.committed.Offset(), nil, nil
	}
	return decided.response, l.image.Offset(), wait, nil
}

// isCommitted reports whether a response is a heartbeat response that only states what is already committed, and orders no
// shutdown. Such a response is sent at once. A broker sends its next heartbeat only after the previous response, so waiting for a
// commit on a slow disk would make the broker appear silent.
func (c *Controller) isCommitted(request, response wire.Message) bool {
	r, ok := request.(*wire.BrokerHeartbeatRequest)
	if !ok {
		return false
	}
	heartbeatResponse := response.(*wire.BrokerHeartbeatResponse)
	b := c.committed.Broker(r.BrokerID)
	return heartbeatResponse.ErrorCode == kafka.None && !heartbeatResponse.ShouldShutDown && b != nil && b.Epoch == r.BrokerEpoch && b.Fenced == heartbeatResponse.IsFenced
}

// propose applies records to the speculative image, and passes them to the quorum in batches of at most maxBatch. If wait is not
// nil, it receives nil when the last batch is committed, or the first error. reason is logged with the resulting changes of leaders
// and ISRs. The caller holds c.mu.
func (c *Controller) propose(reason string, records []record, wait chan error) error {
	return c.proposeFor(Caller{}, reason, records, wait)
}

// proposeFor is like propose, for the records of a request. The log lines about created and deleted topics name the caller.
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
			// Verdict: harmless.
			c.log.Error("the controller's metadata records were appended at unexpected offsets; report this as a bug",
				logged.MetadataOffsetUnexpected, "offset", offset, "expected", want)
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

// completeProposal is called when the proposal with the given sequence number is committed or has failed. It releases the responses
// that were waiting for it.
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
		case wait <- outcome: // several batches of one change may fail, and only the first error is delivered
		default:
		}
	}
	if l.proposalFailed && l.inFlight == 0 {
		c.scheduleReactivation(l)
		c.wakeTick()
	}
}

// scheduleReactivation discards the speculative state l, and schedules a new activation if this node still leads the
// same epoch. The quorum can refuse a proposal without losing the leadership, for example if a leadership transfer
// fails, and then never calls LeaderChanged.
func (c *Controller) scheduleReactivation(l *activeState) {
	if c.active == l {
		c.active, c.activationPending = nil, c.leader == c.nodeID && c.epoch == l.epoch
	}
}

// markProposalFailed marks the speculative state as invalid after a failed proposal, and fails the deferred responses.
func (c *Controller) markProposalFailed(l *activeState, err error) {
	if l.proposalFailed {
		return
	}
	l.proposalFailed = true
	// Verdict: harmless.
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
