package replicas

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Busy producers give every leader epoch a record, so the log with the latest epoch is nearly always the complete one. A run of this file
// has one quiet partition instead, whose leaders fail in a row. Each leaves at most two records behind, on some of the replicas. A leader
// then commits the records of earlier epochs without writing one of its own.

// failoverRounds is how often a run has some leaders fail, and then all brokers.
const failoverRounds = 8

// RunWithFailovers runs one seed inside the fault model, with few records and many elections. The brokers of an odd seed have
// unclean.shutdown.trust.enable=false. The even seeds have the default, and also min.insync.replicas=1, no ELR or mixed releases.
func RunWithFailovers(seed uint64, o Options) (Report, error) {
	w := newWorld(new(timeline), seed, Options{Brokers: 3, RecordsOnly: true, Broken: o.Broken, Bug: o.Bug})
	w.mix = &mix{inside: true, factor: 3, minISR: 2, calm: 1, wary: seed%2 == 1, mixedReleases: seed%8 == 7}
	if !w.mix.wary {
		w.mix.varyElections(seed / 2)
	}
	w.report.Mix = w.mix.String()
	return w.outcome(seed, w.failoverStory)
}

func (w *world) failoverStory() {
	w.boot()
	w.run(time.Second)
	w.head.createTopic()
	w.consume(0)
	for range failoverRounds {
		w.await(w.converged)
		w.disconnectRandomLinks()
		for range 1 + w.rng.IntN(2) {
			w.failLeader()
			w.disconnectRandomLinks() // a follower may never hear of the next leader
			w.run(w.now + fencedAfter)
		}
		w.reconnectAll()
		if n := w.nodes[w.rng.IntN(len(w.nodes))]; n.m == nil {
			n.repair()
			w.run(w.now + time.Second)
		}
		w.failAll()
	}
	w.finishDrawn()
}

// disconnectRandomLinks cuts each link from one broker to another with a chance of one third, and restores the others.
func (w *world) disconnectRandomLinks() {
	for _, from := range w.nodes {
		for _, to := range w.allBut(from) {
			w.disconnected[[2]int32{from.id, to.id}] = w.one(3)
		}
	}
}

// failLeader has the leader append records, and then keeps it down.
func (w *world) failLeader() {
	id := w.head.partition(0).Leader
	if id < 1 || w.nodes[id-1].image == nil || w.nodes[id-1].m == nil {
		return
	}
	leader := w.nodes[id-1]
	w.run(w.now + 50*time.Millisecond)
	for range 1 + w.rng.IntN(2) {
		w.writeOne(leader)
	}
	w.run(w.now + 50*time.Millisecond)
	leader.keepDown(forever)
}

// writeOne sends one record of partition 0 to a broker, with acks=all.
func (w *world) writeOne(n *node) {
	w.ledger.sent++
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Timestamp: 1_700_000_000_000, Value: []byte(value(w.ledger.sent))})
	n.send(&replica.AppendRequest{Acks: -1, Version: 12, Entries: []replica.AppendEntry{{Topic: topic, Records: b.Build(nil)}}},
		&response{number: w.ledger.sent, node: n, nodeGeneration: n.generation, acks: -1})
}

// failAll ends all brokers, and the controller with a chance of one half. They return in any order.
func (w *world) failAll() {
	for _, n := range w.nodes {
		n.keepDown(forever)
	}
	if w.one(2) {
		w.head.stop(controllerDown, w.between(100*time.Millisecond, time.Second))
	}
	for returned, i := range w.rng.Perm(len(w.nodes)) {
		w.run(w.now + w.between(0, 2*time.Second))
		if returned == 2 && !w.mix.wary && w.one(2) {
			w.awaitWithin(witnessBound, w.leadsIfEligible)
		}
		w.nodes[i].repair()
	}
}

// witnessBound covers the session of a dead broker, and the heartbeats of a comparison.
const witnessBound = 10 * time.Second

// leadsIfEligible requires a running leader for partition 0 if an eligible replica runs. The caller has started a second broker.
func (w *world) leadsIfEligible() error {
	part := w.head.partition(0)
	runs := func(id int32) bool { return id > 0 && w.nodes[id-1].m != nil }
	if !runs(part.Leader) && slices.ContainsFunc(slices.Concat(part.ISR, part.ELR), runs) {
		return fmt.Errorf("partition 0 waits for its third broker; it is %s", w.describe(0))
	}
	return nil
}
