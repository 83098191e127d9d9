package replicas

import (
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// operator is what the operator of a drawn run remembers.
type operator struct {
	// wrong is the broker that has a wrong properties file, or nil. There is one at a time.
	wrong *node
	// reassigns is true while the controller decides a reassignment by hand. overruled says that there was one, which may block a
	// drain.
	reassigns, overruled bool
}

// maxBrokers bounds the growth of a cluster.
const maxBrokers = 5

const actionKinds = 8

// actions are what an operator does. Each gets a random broker, and reports whether it was possible.
var actions = [actionKinds]struct {
	name string
	do   func(*world, *node) bool
}{
	{"add", func(w *world, _ *node) bool { return w.add(file{}) }},
	{"add with another file", func(w *world, _ *node) bool {
		return w.operator.wrong == nil && w.add(w.drawWrongFile())
	}},
	{"restart with another file", (*world).forgetStore},
	{"drain", (*world).drain},
	{"roll", func(_ *world, n *node) bool { return n.roll() }},
	{"reassign", (*world).reassign},
	{"cancel", func(w *world, _ *node) bool { return w.reassignTo(int32(w.rng.IntN(partitions)), nil) }},
	{"change a setting", (*world).changeSetting},
}

// operate has the operator do something, again and again until the faults end. Half of the actions follow the previous one at
// once.
func (w *world) operate() {
	if !w.chaos {
		return
	}
	i, pause := w.rng.IntN(len(actions)), 10*time.Millisecond
	if actions[i].do(w, w.nodes[w.rng.IntN(len(w.nodes))]) {
		w.report.Actions[i]++
		if pause = w.between(10*time.Millisecond, 500*time.Millisecond); w.one(2) {
			pause *= 4
		}
	}
	w.after(pause, w.operate)
}

// add starts a new broker.
func (w *world) add(f file) bool {
	if w.Brokers == maxBrokers {
		return false
	}
	w.Brokers++
	if f.what != "" {
		w.note("the file of the new broker %d has %s", w.Brokers, f.what)
	}
	if n := w.addNode(f); f.what != "" {
		w.operator.wrong = n
	}
	return true
}

// forgetStore restarts a broker, which may have replicas, without object storage.
func (w *world) forgetStore(n *node) bool {
	if !w.mix.tiered || w.operator.wrong != nil || !n.roll() {
		return false
	}
	w.note("the file of broker %d has %s from its next start on", n.id, wrongFiles[0].what)
	w.operator.wrong, n.nextFile = n, wrongFiles[0]
	return true
}

// correctFile restarts the broker that has a wrong file with the right one.
func (w *world) correctFile() {
	if n := w.operator.wrong; n != nil {
		w.note("the file of broker %d is corrected", n.id)
		w.operator.wrong, n.nextFile = nil, file{}
		n.kill()
	}
}

// comparisonTimeout is how long after the faults have ended the operator gives up on a comparison of logs.
const comparisonTimeout = 15 * time.Second

// endUndecidedComparisons runs an unclean election for each partition whose only eligible replica is distrusted, and shorter than another
// replica. The controller may be unable to tell which of the two is complete. A run inside the fault model fails at such an election.
func (w *world) endUndecidedComparisons() {
	for p := range int32(partitions) {
		part := w.head.partition(p)
		eligible := slices.Concat(part.ISR, part.ELR)
		if !w.head.image.AwaitsComparison(part) || len(eligible) > 1 {
			continue
		}
		if end := w.nodes[eligible[0]-1].logEnd(p); slices.ContainsFunc(w.holders(p), func(n *node) bool { return n.logEnd(p) > end }) {
			w.note("an operator ends the comparison of partition %d", p)
			_, err := w.head.call(&wire.ElectLeadersRequest{ElectionType: 1,
				TopicPartitions: []wire.ElectLeadersRequestTopicPartitions{{Topic: topic, Partitions: []int32{p}}}})
			if err != nil {
				w.fail("the unclean election of partition %d fails: %v", p, err)
			}
		}
	}
}

// drain has a broker drain, and the one that drained before be filled.
func (w *world) drain(n *node) bool {
	if w.draining != 0 {
		w.setState(w.draining, "fill")
	}
	if w.draining = n.id; !w.setState(n.id, "drain") {
		w.draining = 0
	}
	return w.draining != 0
}

// roll begins the controlled shutdown of a broker, as broker.Leave does. The broker starts again afterwards.
func (n *node) roll() bool {
	if n.m == nil || n.image == nil || n.stopping {
		return false
	}
	w := n.w
	w.note("broker %d stops for a restart", n.id)
	n.stopping = true
	reached, limit := func() bool { return true }, w.now+time.Second
	if n.handsOver() {
		reached = n.m.HandOverAll()
	}
	for p := range int32(partitions) { // a follower that joins later need not have what a short ISR has not committed
		if part := n.image.Topic(topic).Partition(p); part == nil || len(part.ISR) < 2 {
			n.abrupt = true
		}
	}
	var poll func()
	poll = func() {
		if done := reached(); done || w.now >= limit {
			n.leaving, n.abrupt = true, n.abrupt || !done
			return
		}
		n.later(2*time.Millisecond, poll)
	}
	poll()
	return true
}

// kill ends the process of a broker. The page cache stays.
func (n *node) kill() {
	if n.m != nil && n.after == nil {
		n.crash(n.disk.CrashClone(vfs.CrashOptions{All: true}))
	}
}

// reassign gives a partition other replicas by hand. The operator knows which broker has a wrong file.
func (w *world) reassign(*node) bool {
	var ids []int32
	for _, i := range w.rng.Perm(len(w.nodes)) {
		if w.nodes[i] != w.operator.wrong {
			ids = append(ids, w.nodes[i].id)
		}
	}
	return len(ids) >= w.mix.factor && w.reassignTo(int32(w.rng.IntN(partitions)), ids[:w.mix.factor])
}

// reassignTo begins a reassignment, or with nil cancels one.
func (w *world) reassignTo(p int32, replicas []int32) bool {
	part := w.head.partition(p)
	if replicas == nil && w.mix.unclean &&
		!slices.ContainsFunc(part.ISR, func(id int32) bool { return !slices.Contains(part.Adding, id) }) {
		return false // that would ask for an unclean election
	}
	w.operator.reassigns = true
	response, err := w.head.call(&wire.AlterPartitionReassignmentsRequest{Topics: []wire.AlterPartitionReassignmentsRequestTopics{{
		Name: topic, Partitions: []wire.AlterPartitionReassignmentsRequestPartitions{{PartitionIndex: p, Replicas: replicas}},
	}}})
	w.operator.reassigns = false
	if err != nil || response.(*wire.AlterPartitionReassignmentsResponse).Responses[0].Partitions[0].ErrorCode != kafka.None {
		return false
	}
	w.note("a client reassigns partition %d to %v", p, replicas)
	w.operator.overruled = true
	return true
}

// changeSetting changes a setting of the topic or of the balancer.
func (w *world) changeSetting(*node) bool {
	switch which := w.rng.IntN(3); {
	case w.mix.inside: // the model fixes both settings of the topic
	case which == 0:
		return w.set(topicResource, topic, "min.insync.replicas", strconv.Itoa(1+w.rng.IntN(2)))
	case which == 1:
		w.mix.unclean = !w.mix.unclean
		return w.set(topicResource, topic, "unclean.leader.election.enable", strconv.FormatBool(w.mix.unclean))
	}
	return w.set(kafka.ResourceBroker, "", controller.BalanceModeKey, []string{"off", "needed", "even"}[w.rng.IntN(3)])
}

// set changes one setting, and reports whether the controller has accepted that.
func (w *world) set(kind kafka.ResourceType, name, key, value string) bool {
	response, err := w.head.call(&wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{{
		ResourceType: int8(kind), ResourceName: name,
		Configs: []wire.IncrementalAlterConfigsRequestConfigs{{Name: key, Value: config.Value(value)}},
	}}})
	if err != nil || response.(*wire.IncrementalAlterConfigsResponse).Responses[0].ErrorCode != kafka.None {
		return false
	}
	w.note("a client sets %s=%s for %q", key, value, name)
	return true
}
