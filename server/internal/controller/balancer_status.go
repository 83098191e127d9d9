package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file reports what the balancer does: as a status in ListPartitionReassignments responses, in the server log, and as metrics.
// The balancer moves replicas and leaders between brokers, and one run of it is called a round.

// moveRow is one row of the balancer's status: a replica move that is running, planned or blocked.
type moveRow = wire.ListPartitionReassignmentsResponseMoves

// maxWaitingRows is the maximum number of blocked and planned moves that the status lists.
const maxWaitingRows = 1000

// roundOutcome summarizes one round of the balancer, for the status and for the next round. It is immutable once stored.
type roundOutcome struct {
	// moving are the reassignments that were running or about to start. completed are the reassignments of the previous round that
	// have finished.
	moving       map[kafka.TopicIDPartition]balance.Move
	completed    []balance.Move
	movesLeaders bool // the round chose to move a leader
	// transfers are the leader moves that were decided and have not ended, and transferred are those that have succeeded since the
	// previous round.
	transfers   map[kafka.TopicIDPartition]leaderTransfer
	transferred []balance.Move

	// waiting are the status rows of the blocked moves, followed by those of the planned moves.
	waiting []moveRow
	// blockedFor is the reason why the first blocked move cannot start.
	blockedFor       balance.Why
	planned, blocked int
	// firstNeedingOperator is the first blocked move that stays blocked until an operator acts, or nil.
	firstNeedingOperator *moveRow
	bytesLeft            int64
	timeLeft             time.Duration
	// bytes is the disk space that the logs of each broker use.
	bytes map[int32]int64
	// incompatibleBrokers are the new brokers that get no replicas because their settings are incompatible.
	incompatibleBrokers []int32
}

// leaderTransfer is a leader move of the balancer, together with the leader that it replaces (from). It is tracked across rounds,
// because that leader may take long to hand the partition over, or may never do so.
type leaderTransfer struct {
	move balance.Move
	from int32
}

// busy reports whether any replicas or leaders are moving, or are planned to move.
func (o *roundOutcome) busy() bool {
	return o != nil && (len(o.moving) > 0 || o.planned > 0 || o.movesLeaders)
}

func newOutcome(r *balancerRound, model *balance.Cluster) *roundOutcome {
	d := &r.decision
	o := &roundOutcome{
		moving: make(map[kafka.TopicIDPartition]balance.Move), bytes: make(map[int32]int64),
		planned: d.Left.Replicas, blocked: len(d.Waits), bytesLeft: d.Left.Bytes,
	}
	for _, move := range slices.Concat(d.Underway, d.Moves) {
		if o.movesLeaders = o.movesLeaders || move.Kind == balance.Lead; move.Kind == balance.Reassign {
			o.moving[move.At], o.bytesLeft = move, o.bytesLeft+move.Bytes-move.Copied
		}
	}
	for _, w := range d.Waits[:min(len(d.Waits), maxWaitingRows)] {
		o.waiting, o.blockedFor = append(o.waiting, blockedRow(r.image, w)), cmp.Or(o.blockedFor, w.Why)
	}
	if i := slices.IndexFunc(d.Waits, needsOperator); i >= 0 {
		o.firstNeedingOperator = new(blockedRow(r.image, d.Waits[i]))
	}
	for _, move := range d.Queued {
		o.waiting = appendMoveRows(o.waiting, r.topicOf(move.At), wire.MovePlanned, &move)
	}
	o.waiting = o.waiting[:min(len(o.waiting), maxWaitingRows)]
	for _, b := range model.Brokers {
		if b.Unfit != "" {
			o.incompatibleBrokers = append(o.incompatibleBrokers, b.ID)
		}
		for _, dir := range b.Dirs {
			o.bytes[b.ID] += dir.Logs
		}
	}
	o.completed, o.timeLeft = r.completedMoves(), r.estimateTimeLeft(o.bytesLeft)
	o.transfers, o.transferred = r.leaderTransfers()
	return o
}

func (r *balancerRound) topicOf(at kafka.TopicIDPartition) string {
	return r.image.TopicByID(at.TopicID).Name
}

func (r *balancerRound) partitionOf(at kafka.TopicIDPartition) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: r.topicOf(at), Partition: at.Partition}
}

// completedMoves returns the balancer's own reassignments that were running in the previous round and have finished since.
// Reassignments that a client has started (balance.ByHand) are omitted.
func (r *balancerRound) completedMoves() (done []balance.Move) {
	if r.previous == nil {
		return nil
	}
	for at, move := range r.previous.moving {
		p := r.image.Partition(at.TopicID, at.Partition)
		if p != nil && move.Why.Reason != balance.ByHand && slices.Equal(p.Replicas, move.Replicas) && !assignmentOf(p).isReassigning() {
			done = append(done, move)
		}
	}
	slices.SortFunc(done, func(a, b balance.Move) int { return cmp.Compare(a.Index, b.Index) })
	return done
}

// leaderTransfers returns the leader moves that are pending after this round, and the earlier ones whose successor now leads.
func (r *balancerRound) leaderTransfers() (pending map[kafka.TopicIDPartition]leaderTransfer, done []balance.Move) {
	pending = make(map[kafka.TopicIDPartition]leaderTransfer)
	for at, t := range cmp.Or(r.previous, new(roundOutcome)).transfers {
		switch p := r.image.Partition(at.TopicID, at.Partition); {
		case p == nil:
		case p.Leader == t.move.Replicas[0]:
			done = append(done, t.move)
		case p.Leader == t.from:
			pending[at] = t
		}
	}
	slices.SortFunc(done, func(a, b balance.Move) int {
		return cmp.Or(cmp.Compare(r.topicOf(a.At), r.topicOf(b.At)), cmp.Compare(a.At.Partition, b.At.Partition))
	})
	for _, move := range r.decision.Moves {
		from := r.image.Partition(move.At.TopicID, move.At.Partition).Leader
		if move.Kind == balance.Lead && from != move.Replicas[0] {
			pending[move.At] = leaderTransfer{move: move, from: from}
		}
	}
	return pending, done
}

// estimateTimeLeft returns how long the target brokers of the running and planned moves need to receive the given bytes at their throttled
// rates. It returns 0 if they have no throttle.
func (r *balancerRound) estimateTimeLeft(bytes int64) time.Duration {
	targets := make(map[int32]bool)
	for _, move := range slices.Concat(r.decision.Underway, r.decision.Moves, r.decision.Queued) {
		for _, id := range move.Adding {
			targets[id] = true
		}
	}
	rate := 0.0
	for _, b := range r.brokers {
		if targets[b.ID] {
			rate += float64(b.Rate)
		}
	}
	if rate == 0 {
		return 0
	}
	const longest = 100 * 365 * 24 * time.Hour
	return time.Duration(min(float64(bytes)/rate, longest.Seconds()) * float64(time.Second))
}

func blockedRow(image *metadata.Image, w balance.Wait) moveRow {
	row := moveRow{PartitionIndex: -1, State: wire.MoveBlocked, From: w.Broker, To: kafka.NoNode, Why: w.Why.String()}
	if w.Index >= 0 {
		row.Topic, row.PartitionIndex = image.TopicByID(w.At.TopicID).Name, w.At.Partition
	}
	return row
}

// appendMoveRows appends the status rows of a move. Each row pairs a replica that the move removes with one that it adds.
func appendMoveRows(rows []moveRow, topic string, state int8, move *balance.Move) []moveRow {
	for i := range max(len(move.Adding), len(move.Removing)) {
		row := moveRow{Topic: topic, PartitionIndex: move.At.Partition, State: state, From: kafka.NoNode, To: kafka.NoNode, Why: move.Why.String()}
		if i < len(move.Removing) {
			row.From = move.Removing[i]
		}
		if n := int64(len(move.Adding)); i < len(move.Adding) {
			row.To, row.Bytes, row.Done = move.Adding[i], move.Bytes/n, move.Copied/n
		}
		rows = append(rows, row)
	}
	return rows
}

// missingNote returns the status text that names the brokers whose load reports are missing, or "" if none is.
func missingNote(brokers []int32, waits bool) string {
	if len(brokers) == 0 {
		return ""
	}
	names := make([]string, len(brokers))
	for i, id := range brokers {
		names[i] = strconv.Itoa(int(id))
	}
	if waits {
		return fmt.Sprintf("the controller waits for the load reports of these brokers: %s", strings.Join(names, ", "))
	}
	return fmt.Sprintf("only drains are carried out, because these brokers send no load reports: %s", strings.Join(names, ", "))
}

// balancerStatus returns the balancer's status for a ListPartitionReassignments response. It scans all partitions, so it releases
// c.mu before the scan.
func (c *Controller) balancerStatus() (*wire.ListPartitionReassignmentsResponseBalance, error) {
	c.mu.Lock()
	if c.active == nil {
		defer c.mu.Unlock()
		return nil, c.notController()
	}
	v := &view{settings: &c.settings, image: c.committed}
	last, note := cmp.Or(c.active.balancer.lastOutcome, new(roundOutcome)), cmp.Or(c.active.balancer.missingReportsNote, c.active.balancer.unreachableNote)
	c.mu.Unlock()

	status := &wire.ListPartitionReassignmentsResponseBalance{
		Mode: v.balanceMode().String(), BytesPerSecond: balanceRate(v.brokerKeys, v.brokerLayers()), Note: note,
		Planned: int32(last.planned), Blocked: int32(last.blocked), BytesLeft: last.bytesLeft, LeftMs: last.timeLeft.Milliseconds(),
	}
	if note == "" && v.balanceMode() == balance.Off && anyBrokerInState(v.image, balance.Fill) {
		status.Note = "no broker is filled, because " + BalanceModeKey + " is off"
	}
	status.Moves, status.Brokers = append(last.reassignmentRows(v.image), last.waiting...), last.brokerRows(v.image)
	return status, nil
}

// reassignmentRows lists the ongoing reassignments in an image. One that the last round did not know is shown as started by a client.
func (o *roundOutcome) reassignmentRows(image *metadata.Image) (rows []moveRow) {
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			if len(p.Adding)+len(p.Removing) == 0 {
				continue
			}
			at := kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}
			move, known := o.moving[at]
			if !known || !slices.Equal(move.Replicas, assignmentOf(p).target()) {
				move = balance.Move{At: at, Adding: p.Adding, Removing: p.Removing, Why: balance.Why{Reason: balance.ByHand}}
				move.Why.Inferred = o.moving == nil // before the first round
			}
			state := wire.MoveUnderway
			if move.Why.Reason == balance.ByHand {
				state = wire.MoveByHand
			}
			rows = appendMoveRows(rows, t.Name, state, &move)
		}
	}
	return rows
}

// brokerRows returns a status row for each broker that is registered or has replicas.
func (o *roundOutcome) brokerRows(image *metadata.Image) (rows []wire.ListPartitionReassignmentsResponseBrokers) {
	replicas, leaders := make(map[int32]int32), make(map[int32]int32)
	for b := range image.Brokers() {
		replicas[b.ID] = 0
	}
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			leaders[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(replicas)) {
		b := image.Broker(id)
		rows = append(rows, wire.ListPartitionReassignmentsResponseBrokers{
			BrokerID: id, Setting: balanceStateOf(image, id).String(), Registered: b != nil, Fenced: b == nil || b.Fenced,
			Replicas: replicas[id], Leaders: leaders[id], Bytes: o.bytes[id],
		})
	}
	return rows
}

// logOutcome logs and counts the reassignments that have finished since the previous round. It also logs why moves
// are blocked, if the reason is new.
func (c *Controller) logOutcome(r *balancerRound) {
	o := r.outcome
	for _, move := range o.completed {
		c.moved.replicas.Add(int64(len(move.Adding)))
		c.moved.bytes.Add(move.Bytes)
		c.log.Info("the balancer has completed a replica reassignment",
			"partition", r.partitionOf(move.At), "from", move.Removing, "to", move.Adding, "bytes", move.Bytes)
	}
	if leaders := o.transferred; len(leaders) > 0 {
		c.moved.leaders.Add(int64(len(leaders)))
		c.log.Info("the balancer has moved partition leaders",
			"partitions", len(leaders), "first", r.partitionOf(leaders[0].At), "why", leaders[0].Why.String())
	}
	if o.blocked > 0 && (r.previous == nil || r.previous.blockedFor.Reason != o.blockedFor.Reason) {
		c.log.Info("some reassignments of the balancer are blocked; `millrace cluster balance` lists them",
			"blocked", o.blocked, "first", o.blockedFor.String())
	}
}

// logMoves logs the moves that a round of the balancer has proposed.
func (c *Controller) logMoves(r *balancerRound, made *balance.Decision) {
	var leaders []balance.Move
	for _, move := range made.Moves {
		switch move.Kind {
		case balance.Reassign:
			c.log.Info("the balancer has started a replica reassignment",
				"partition", r.partitionOf(move.At), "from", move.Removing, "to", move.Adding, "bytes", move.Bytes,
				"why", move.Why.String())
		case balance.Cancel:
			// Verdict: harmless.
			c.log.Warn("the balancer is cancelling a replica reassignment; the replica stays on its current broker. See `millrace "+
				"cluster balance`", "partition", r.partitionOf(move.At), "why", move.Why.String())
		case balance.Lead:
			leaders = append(leaders, move)
		}
	}
	if len(leaders) > 0 {
		c.log.Info("the balancer has requested leader changes",
			"partitions", len(leaders), "first", r.partitionOf(leaders[0].At), "why", leaders[0].Why.String())
	}
	for _, id := range made.Filled {
		c.log.Info("the balancer has finished moving replicas to a new broker", "broker", id)
	}
}

// moveCounts counts the replicas, bytes and leaders that this node's balancer has moved since the node started.
type moveCounts struct{ replicas, bytes, leaders atomic.Int64 }

// BalanceStats are the metrics of the balancer.
type BalanceStats struct {
	// These counters cover the time since this node started.
	MovedReplicas, MovedBytes, MovedLeaders int64
	// These gauges are 0 unless this node is the active controller.
	Moving, Planned, Blocked int
	BytesLeft                int64
}

// BalanceStats returns the metrics of the balancer.
func (c *Controller) BalanceStats() BalanceStats {
	s := BalanceStats{MovedReplicas: c.moved.replicas.Load(), MovedBytes: c.moved.bytes.Load(), MovedLeaders: c.moved.leaders.Load()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active != nil && c.active.balancer.lastOutcome != nil {
		o := c.active.balancer.lastOutcome
		s.Moving, s.Planned, s.Blocked, s.BytesLeft = len(o.moving), o.planned, o.blocked, o.bytesLeft
	}
	return s
}
