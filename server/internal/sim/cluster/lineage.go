package cluster

import (
	"encoding/binary"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// link is a committed batch in a chain, with a pointer to the batch before it. The links of a run form a tree for each cluster, and one branch is
// a history.
type link struct {
	parent   *link
	index    uint64
	batch    string
	history  kafka.UUID // as the state machine has it after this batch
	checksum uint32     // of the metadata after this batch; 0 until a node has it
	foreign  bool       // it continues the other cluster
}

// linkKey is what a snapshot says of its last batch. The clocks of the nodes differ, so no two batches have the same.
type linkKey struct {
	id        quorum.SnapshotID
	timestamp int64
}

func (l *link) historyID() kafka.UUID {
	if l == nil {
		return kafka.UUID{}
	}
	return l.history
}

// continues reports whether l is an earlier link, or a later state of it.
func (l *link) continues(earlier *link) bool {
	for l != nil && earlier != nil && l.index > earlier.index {
		l = l.parent
	}
	return earlier == nil || l == earlier
}

// extend gives a committed batch to the state machine of a node. Each batch must follow the same one on all nodes, and the cluster must
// have one history unless it is excused.
func (w *world) extend(n *node, e quorum.Committed) {
	key := linkKey{quorum.SnapshotOf(e.Batch.NextOffset(), e.Batch.LeaderEpoch()), e.Batch.MaxTimestamp()}
	l := w.links[key]
	if l == nil {
		l = &link{parent: n.tip, index: e.Index, batch: string(e.Batch), history: n.tip.historyID(), foreign: n.tip != nil && n.tip.foreign}
		if id, ok := historyIn(e.Batch); ok {
			l.history = id
		}
		w.links[key] = l
	}
	if l.parent != n.tip || l.batch != string(e.Batch) {
		w.fail("node %d mixes two histories: it commits %s at index %d, behind another batch than its leader", n.id, e.Batch, e.Index)
	}
	if known := w.ledger[e.Index]; known != nil && known != l && !l.foreign && !w.mayLose() {
		w.fail("node %d commits %s at index %d, where another batch was committed", n.id, e.Batch, e.Index)
	}
	if !l.foreign {
		w.ledger[e.Index] = l
	}
	w.replay(n, e.Batch)
	w.reach(n, l)
}

// restore gives a snapshot to the state machine of a node.
func (w *world) restore(n *node, p quorum.SnapshotPosition, head quorum.SnapshotHead) {
	n.head = head
	w.load(n, p.ID)
	w.reach(n, w.links[linkKey{p.ID, head.Timestamp}])
}

func (w *world) reach(n *node, tip *link) {
	n.tip = tip
	w.compareMetadata(n)
	n.step.SetHistory(tip.historyID())
	if n.forgot != nil && tip != nil && !tip.foreign && tip.index > n.forgot.index+inFlight {
		n.forgot = nil
	}
}

// installSnapshot puts a snapshot next to the log of a node. It must not replace metadata that the node has committed.
func (w *world) installSnapshot(n *node, i quorum.SnapshotInstall, file []byte) (quorum.SnapshotHead, error) {
	var refusal error
	head, err := n.store.StoreReceivedSnapshot(i.ID, file, func(head quorum.SnapshotHead) error {
		refusal = n.step.ValidateSnapshot(i, head)
		if l := w.links[linkKey{i.ID, head.Timestamp}]; refusal != nil && (l.continues(n.tip) || n.tip.continues(l)) {
			w.fail("node %d refuses the snapshot %s of its own history", n.id, i.ID)
		}
		return refusal
	})
	n.diverged = refusal != nil
	if err != nil {
		return head, err
	}
	l := w.links[linkKey{i.ID, head.Timestamp}]
	if !l.continues(n.tip) && !n.tip.continues(l) {
		w.fail("node %d replaces its metadata by the snapshot %s of another history", n.id, i.ID)
	}
	return head, nil
}

// begin is what a leader does when the first batch of its epoch is committed: it appends the bootstrap metadata and the id of
// the history, if the log lacks them.
func (w *world) begin(n *node) {
	if n.begun == n.epoch {
		return
	}
	n.begun = n.epoch
	var batches [][][]byte
	if batch := metadata.BootstrapBatch(n.loader.Image()); batch != nil && w.broken&quorum.OmitsBootstrap == 0 {
		batches = append(batches, batch)
	}
	if w.slow && n.tip.history.IsZero() {
		id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{historyRecord}, w.rng.Uint64()), w.rng.Uint64())
		batches = append(batches, [][]byte{id})
	}
	for _, batch := range batches {
		if _, err := n.step.Propose(n.epoch, batch); err != nil {
			n.begun = -1 // it hands over, and propose tries again
		}
	}
}

// historyRecord is the first byte of the record with the id of a history.
const historyRecord = 'H'

func historyIn(b record.Batch) (id kafka.UUID, ok bool) {
	var d record.Decompressor
	for r, err := range b.Records(&d) {
		if err == nil && !b.Control() && len(r.Value) == 1+len(id) && r.Value[0] == historyRecord {
			return kafka.UUID(r.Value[1:]), true
		}
	}
	return id, false
}
