package replicas

import (
	"fmt"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// balancedReplicas is the replication factor under the balancer, which needs a broker more to move anything.
const balancedReplicas = 3

// factor is how many replicas a partition has while none moves.
func (w *world) factor() int {
	if w.mix != nil {
		return w.mix.factor
	}
	if w.Balances {
		return balancedReplicas
	}
	return w.Brokers
}

// spread runs the balancer, again and again. Its three steps are one call here.
func (h *head) spread() {
	h.c.RunBalancer(h.clock())
	h.commit()
	h.w.after(30*time.Millisecond, h.spread)
}

// drainAnother has the broker that drains be filled again, and another one drain, until the faults end. The last drain stays.
func (w *world) drainAnother() {
	if !w.chaos {
		return
	}
	if w.draining != 0 {
		w.setState(w.draining, "fill")
	}
	if w.draining = w.nodes[w.side.IntN(len(w.nodes))].id; !w.setState(w.draining, "drain") {
		w.draining = 0
	}
	w.after(w.sideBetween(300*time.Millisecond, 2500*time.Millisecond), w.drainAnother)
}

func (w *world) setState(id int32, state string) (accepted bool) {
	return w.set(kafka.ResourceBroker, strconv.Itoa(int(id)), controller.BalanceBrokerKey, state)
}

// report sends the sizes of the broker's logs. The report may be lost, or come late.
func (n *node) report() {
	w := n.w
	dir := wire.ReportLoadRequestDirectories{ID: n.dir().ID, TotalBytes: 1 << 30, FreeBytes: 1 << 29}
	for _, r := range n.m.DescribeLogDirs(nil)[0].Replicas {
		if t := n.image.Topic(r.Topic); t != nil {
			logs := []wire.ReportLoadRequestPartitions{{PartitionIndex: r.Partition, Size: r.Size}}
			dir.Topics = append(dir.Topics, wire.ReportLoadRequestTopics{TopicID: t.ID, Partitions: logs})
		}
	}
	request := &wire.ReportLoadRequest{BrokerID: n.id, BrokerEpoch: n.epoch, Directories: []wire.ReportLoadRequestDirectories{dir}}
	if w.mix != nil && w.Bug != ReportsNoSettings {
		request.Settings = controller.CompatSettings(topicKeys, brokerKeys, n.layers(), n.file.location(), nil)
	}
	if !w.lost(n.id, 0) {
		w.after(w.sideBetween(100*time.Microsecond, 300*time.Millisecond), func() { w.head.call(request) })
	}
}

// checkFactor checks that no record leaves a partition with fewer replicas than it had.
func (w *world) checkFactor() {
	for p := range int32(partitions) {
		if part := w.head.partition(p); part != nil && len(part.Replicas)-len(part.Removing) != w.factor() {
			w.fail("partition %d is to have %d replicas: %v without %v", p, w.factor(), part.Replicas, part.Removing)
		}
	}
}

// spreadOut reports what the balancer still has to do.
func (w *world) spreadOut() error {
	for p := range int32(partitions) {
		if part := w.head.partition(p); len(part.Adding)+len(part.Removing) > 0 || part.HasReplica(w.draining) &&
			!w.operator.overruled {
			return fmt.Errorf("partition %d is on %v, adding %v, and broker %d drains", p, part.Replicas, part.Adding, w.draining)
		}
	}
	if w.mix != nil { // the operator may have turned the balancer off, or placed the partitions
		return nil
	}
	for _, n := range w.nodes {
		if w.head.image.Config(kafka.ResourceBroker, strconv.Itoa(int(n.id)))[controller.BalanceBrokerKey] == "fill" {
			return fmt.Errorf("broker %d is not filled", n.id)
		}
	}
	return nil
}

// holders returns the brokers that have a replica of a partition.
func (w *world) holders(p int32) (nodes []*node) {
	for _, n := range w.nodes {
		if w.head.partition(p).HasReplica(n.id) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
