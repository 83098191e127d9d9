package watch

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// partitionWatch watches the work on the replicas of a broker. Only its check method uses it.
type partitionWatch struct {
	n       *observe.Parts
	board   *finding.Board
	uploads tiering.Backlog
	missed  map[kafka.TopicPartition]int64 // offsets that linked partitions had missed at the last check
}

func (w *partitionWatch) check(_ context.Context, r *finding.Round) error {
	n, id := w.n, w.n.NodeID
	o := n.Replicas.Observe()
	if n.Replicas.FencingState() == replication.Replaced {
		o.Leaders = nil // other brokers lead them by now
	}
	for _, x := range o.Leaders {
		r.Due(finding.PartitionStalled, partitionSubject(x.Partition), x.Position,
			fmt.Sprintf("%s is stalled on its leader, node %d; it waits for %s", x.Partition, id, x.For))
	}
	waiting := o.Moves
	if n.Broker.State() == broker.Running { // else no leader takes its followers into an ISR, and node.down says why
		waiting = append(o.Followers, waiting...)
	}
	for _, x := range waiting {
		r.Due(finding.ReplicaStalled, replicaSubject(n, x.Partition), x.Position,
			fmt.Sprintf("the replica of %s on node %d is stalled; it waits for %s", x.Partition, id, x.For))
	}
	for _, x := range o.Damaged {
		r.See(finding.ReplicaDamaged, replicaSubject(n, x.Partition), fmt.Sprintf("the replica of %s on node %d %s", x.Partition, id, x.What))
	}
	for _, topic := range o.Untiered {
		r.See(finding.TierNotConfigured, finding.Subject("topic", topic)+"/"+finding.NodeSubject(id),
			fmt.Sprintf("node %d leads partitions of the tiered topic %s, and has no object storage", id, topic))
	}
	w.checkTier(r)
	w.checkCopies(r, o.Linked)
	checkLinks(n, r)
	checkStandbys(n, r, o.Linked)
	checkCompaction(n, r)
	checkTransactions(n, r)
	checkCoordinators(n, r)
	return nil
}

func (w *partitionWatch) checkTier(r *finding.Round) {
	for _, x := range w.n.Replicas.UploadBacklog(&w.uploads) {
		r.Due(finding.TierUploadStalled, partitionSubject(x.Partition), x.Position,
			fmt.Sprintf("the tiering of %s is stalled on node %d; it waits for %s", x.Partition, w.n.NodeID, x.For))
	}
	holes := map[kafka.TopicPartition][]string{}
	for tp, h := range w.n.Replicas.TierHoles() {
		holes[tp] = append(holes[tp], fmt.Sprintf("%d to %d", h.From, h.To-1))
	}
	for tp, ranges := range holes {
		named := strings.Join(ranges[:min(len(ranges), holesNamed)], ", ")
		if len(ranges) > holesNamed {
			named += fmt.Sprintf(" and %d more ranges", len(ranges)-holesNamed)
		}
		r.See(finding.TierHole, partitionSubject(tp), fmt.Sprintf("object storage lacks the offsets %s of %s", named, tp))
	}
}

// holesNamed is how many holes of a partition a finding names.
const holesNamed = 5

// compactionLate is how long records may stay beyond max.compaction.lag.ms.
const compactionLate = time.Hour

func checkCompaction(n *observe.Parts, r *finding.Round) {
	for _, b := range n.Replicas.CompactionBacklog() {
		subject, name := replicaSubject(n, b.Partition), fmt.Sprintf("the compaction of %s on node %d", b.Partition, n.NodeID)
		switch {
		case b.Err != nil: // also while it is retried, which would restart the delay
			r.Due(finding.PartitionCompactionStalled, subject, -1, name+" fails: "+cause(b.Err))
		case b.Running:
			r.Due(finding.PartitionCompactionStalled, subject, b.Position, name+" is stalled; it waits for the disk or for the log")
		case b.Due:
			r.Due(finding.PartitionCompactionStalled, subject, b.Position, name+" is stalled; it waits for a log cleaner thread")
		}
		if b.Overdue > compactionLate && b.Err == nil {
			r.See(finding.PartitionCompactionLate, subject, fmt.Sprintf("%s is %s behind max.compaction.lag.ms", name, minutes(b.Overdue)))
		}
	}
}

func checkTransactions(n *observe.Parts, r *finding.Round) {
	for _, t := range n.Hanging.Found() {
		r.See(finding.PartitionTransactionHangs, partitionSubject(t.Partition, "offset", strconv.FormatInt(t.FirstOffset, 10)),
			fmt.Sprintf("the transaction of producer %d in %s is open from offset %d on, and had its last write at %s",
				t.ProducerID, t.Partition, t.FirstOffset, t.Last.UTC().Format(time.RFC3339)))
	}
}

func checkCoordinators(n *observe.Parts, r *finding.Round) {
	for topic, unserved := range map[string][]coordinator.Unserved{
		group.Topic: n.Groups.Unserved(), txn.Topic: n.Txns.Unserved(), share.Topic: n.ShareStates.Unserved(),
	} {
		for _, u := range unserved {
			tp := kafka.TopicPartition{Topic: topic, Partition: u.Partition}
			text := fmt.Sprintf("the coordinator on node %d does not finish loading %s; it waits for that log", n.NodeID, tp)
			if u.Err != nil {
				text = fmt.Sprintf("the coordinator on node %d does not serve %s: %s", n.NodeID, tp, cause(u.Err))
			}
			r.Due(finding.CoordinatorStalled, partitionSubject(tp), u.Position, text)
		}
	}
}

// NoteTruncation is replica.Options.OnTruncation.
func (f *Watcher) NoteTruncation(c replica.Truncation) {
	kept := "they are kept in " + c.Kept
	if why, lost := strings.CutPrefix(c.Kept, "no: "); lost {
		kept = "they are not kept: " + why
	}
	f.Board.Event(finding.ReplicaRecordsCut, replicaSubject(f.node.Parts(), c.Partition), fmt.Sprintf(
		"node %d has truncated the committed offsets %d to %d from %s, because %s; %s", f.NodeID, c.From, c.To-1, c.Partition, c.Why, kept))
}

// NoteGuessedStart is tier.Options.StartGuessed.
func (f *Watcher) NoteGuessedStart(tp kafka.TopicPartition, start int64, lost bool) {
	report := f.Board.ExpectedEvent
	if lost {
		report = f.Board.Event
	}
	report(finding.TierStartMissing, partitionSubject(tp),
		fmt.Sprintf("object storage has no .start of %s, which therefore begins at offset %d; earlier records may be lost", tp, start))
}
