package differential

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// reassign asks for other replicas; null goes back to the old ones. On one node a reassignment is over as soon as it begins.
func (w *world) reassign(topics ...wire.AlterPartitionReassignmentsRequestTopics) {
	anyFactor := w.IntN(3) > 0
	w.add(Step{What: "reassign", Key: wire.KeyAlterPartitionReassignments, Version: w.at(wire.KeyAlterPartitionReassignments), Conn: w.on(wire.KeyAlterPartitionReassignments), Make: func(s *Side) wire.Message {
		r := wire.NewAlterPartitionReassignmentsRequest()
		r.Topics, r.AllowReplicationFactorChange = topics, anyFactor
		return r
	}})
}

func replicasOf(topic string, partition int32, replicas []int32) wire.AlterPartitionReassignmentsRequestTopics {
	return wire.AlterPartitionReassignmentsRequestTopics{Name: topic, Partitions: []wire.AlterPartitionReassignmentsRequestPartitions{{PartitionIndex: partition, Replicas: replicas}}}
}

var reassignValid = []move{
	func(w *world) { t := w.topic(); w.reassign(replicasOf(t.name, t.part(w), []int32{1})) },
	func(w *world) { t := w.topic(); w.reassign(replicasOf(t.name, t.part(w), nil)) },
	func(w *world) { w.reassign(); w.listReassignments(nil) },
}

var reassignBad = []move{
	func(w *world) {
		t := w.topic()
		for _, replicas := range [][]int32{{}, {1, 1}, {7}, {1, 7}, {-1}} { // there is no node 7
			w.reassign(replicasOf(t.name, t.part(w), replicas))
		}
	},
	func(w *world) {
		t := w.topic()
		w.reassign(replicasOf("nowhere", 0, []int32{1}), replicasOf(t.name, 99, []int32{1}), replicasOf(t.name, -1, nil), replicasOf("", 0, nil), replicasOf(t.name, 0, []int32{1}))
	},
	func(w *world) { // a partition twice
		t := w.topic()
		w.reassign(replicasOf(t.name, 0, []int32{1}), replicasOf(t.name, 0, []int32{1}))
		w.reassign(replicasOf(t.name, 0, nil), replicasOf(t.name, 0, []int32{7}))
	},
	func(w *world) { // no time
		w.reassign()
		w.noTime()
		w.reassign(replicasOf(w.topic().name, 0, []int32{1}))
		w.noTime()
	},
}
