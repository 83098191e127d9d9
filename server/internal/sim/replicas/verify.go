package replicas

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// Every run ends with the product's own comparison of replicas, which must find them equal.
//
// With the build tag "planted", every run that has broken an invariant goes on until it rests. Invariant: if the simulator then sees
// in-sync replicas that differ, the comparison finds a difference too. So each test of a planted bug also tests the comparison.

// examine delivers a request of the replica comparison to a broker. It takes no time, and is never lost.
func (w *world) examine(id int32, request verifyproto.Request) (verifyproto.Response, error) {
	if m := w.nodes[id-1].m; m != nil {
		return m.RunVerifyJob(request)
	}
	return verifyproto.Response{}, kafka.NetworkException
}

// verify has the leader of a partition compare its replicas.
func (w *world) verify(p int32) (*verifyproto.Result, error) {
	leader := w.head.partition(p).Leader
	if leader < 1 {
		return nil, kafka.LeaderNotAvailable
	}
	if w.Bug == FindsAllEqual {
		return &verifyproto.Result{Outcome: verifyproto.Equal}, nil
	}
	request := verifyproto.Request{Topic: w.head.image.Topic(topic).ID, Partition: p, Compare: &verifyproto.CompareRequest{ReadTier: true}}
	response, err := w.examine(leader, request)
	return response.Result, err
}

// checkVerified follows the other checks of a run.
func (w *world) checkVerified() {
	for p := int32(0); p < partitions && w.failure == nil; p++ {
		result, err := w.verify(p)
		// The balancer may just have moved a replica or a leadership.
		for until := w.now + 10*time.Second; (err != nil || len(result.LeftOut) > 0) && w.now < until && w.failure == nil; {
			w.run(w.now + time.Second)
			result, err = w.verify(p)
		}
		if err != nil {
			w.fail("the replicas of partition %d cannot be compared: %v", p, err)
			return
		}
		w.dropExpected(p, result)
		if len(result.Differences) > 0 || len(result.LeftOut) > 0 {
			w.fail("the comparison of partition %d finds %+v, and leaves out %+v", p, result.Differences, result.LeftOut)
		}
	}
}

// startsLater reports whether the comparison has named a follower that begins behind its leader. Its outcome is "incomplete" then.
func startsLater(o verifyproto.Omission) bool {
	return strings.Contains(o.Text, "it lacks the offsets")
}

// aftermath lets the clusters come to rest, whatever else breaks, and compares their replicas in both ways. It returns the number
// of partitions in which the product finds a difference.
func (w *world) aftermath() (differing int, overlooked error) {
	for _, side := range w.worlds {
		side.endFaults()
		side.rest = true
	}
	w.heedless(10 * time.Second)
	for _, side := range w.worlds {
		for p := range int32(partitions) {
			if side.head.partition(p) == nil {
				continue
			}
			unlike := side.unlike(p)
			result, err := side.verify(p)
			if err == nil && (result.Outcome == verifyproto.Differs || slices.ContainsFunc(result.LeftOut, startsLater)) {
				differing++
			} else if unlike && side.unlike(p) {
				overlooked = fmt.Errorf("%sthe comparison overlooks a difference in partition %d: %+v, %v", side.name, p, result, err)
			}
		}
	}
	return differing, overlooked
}

// heedless lets time pass, and ignores violations.
func (w *world) heedless(d time.Duration) {
	for until := w.now + d; w.now < until; w.run(until) {
		w.failure = nil
	}
	w.failure = nil
}

// unlike is the dumb twin. It reports whether two in-sync replicas differ from where all have the records: in their batches or, if they
// are compacted, in their tables or in a record that both have.
func (w *world) unlike(p int32) bool {
	defer func() { w.failure = nil }()
	from, part := int64(0), w.head.partition(p)
	if part.Leader < 1 || slices.ContainsFunc(part.ISR, func(id int32) bool { return w.nodes[id-1].m == nil }) {
		return false
	}
	for _, id := range part.ISR {
		from = max(from, w.nodes[id-1].localStart(p))
	}
	var firstBatches []byte
	var firstTable map[string]string
	values, differs := map[int64]string{}, false
	for i, id := range part.ISR {
		n := w.nodes[id-1]
		batches, err := n.whole(p, everything)
		for b, rest, _ := record.Next(batches); b != nil && b.NextOffset() <= from; b, rest, _ = record.Next(rest) {
			batches = rest
		}
		var view committedView
		if w.mix != nil && w.mix.compacted {
			w.each(batches, func(offset int64, value string) {
				other, known := values[offset]
				differs = differs || known && offset >= from && other != value
				values[offset] = value
			}, from)
			batches = nil
			view, _ = n.committed(p, from)
		}
		if err != nil || w.failure != nil {
			return false
		}
		if i == 0 {
			firstBatches, firstTable = batches, view.table
		}
		differs = differs || !bytes.Equal(firstBatches, batches) || !maps.Equal(firstTable, view.table)
	}
	return differs
}
