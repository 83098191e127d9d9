package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// pair is a leader, node 1, and a follower, node 2, whose fetches a test carries.
type pair struct {
	t                testing.TB
	leader, follower *node
	jobs             []func() // of the follower
}

func newPair(t testing.TB) *pair {
	p := &pair{t: t, leader: newNode(t, vfs.NewMem(), func(o *Options) { o.Broker.ReplicaLagMax = time.Hour }).load()}
	p.follower = newNode(t, vfs.NewMem(), func(o *Options) { o.NodeID, o.Peers = 2, peersFunc(nil) })
	p.follower.m.Simulate(&Simulation{Now: func() time.Duration { return 0 }, After: func(d time.Duration, f func()) {
		if d == 0 { // what comes later has no part in this
			p.jobs = append(p.jobs, f)
		}
	}})
	p.follower.load()
	p.apply(&wire.TopicRecord{Name: "t", TopicID: idT}, partitionRecord(idT, 0, 0, 1, 2))
	return p
}

func (p *pair) apply(records ...wire.Message) {
	p.leader.apply(records...)
	p.follower.apply(records...)
}

// ask has the leader answer the follower's next request.
func (p *pair) ask() *wire.FetchResponse {
	r := p.follower.m.NextFetch(1)
	r.MaxWaitMs = 0
	return p.leader.serve(p.t.Context(), r)
}

// take gives the follower an answer, and has it flush what came.
func (p *pair) take(r *wire.FetchResponse) {
	p.follower.m.HandleFetchResponse(1, r, nil)
	for jobs := p.jobs; len(jobs) > 0; jobs = p.jobs {
		p.jobs = nil
		for _, do := range jobs {
			do()
		}
	}
}

// ends returns where a replica begins, and how far its readers see.
func (n *node) ends() [2]int64 {
	p, err := n.m.find("t", kafka.TopicID{}, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	return [2]int64{p.log.StartOffset(), p.highWatermark.Load()}
}

// TestAFollowerIsToldAgain: when an answer is lost that has the high watermark or the start of the log, or the follower leaves it out, the next
// one says the same, though nothing has changed since.
func TestAFollowerIsToldAgain(t *testing.T) {
	for _, test := range []struct {
		name string
		lose func(*pair, *wire.FetchResponse)
	}{
		{"the next request went out before", func(p *pair, _ *wire.FetchResponse) { p.follower.m.AbandonFetch(1) }},
		{"it is from an epoch that is over", func(p *pair, r *wire.FetchResponse) {
			c := wire.NewPartitionChangeRecord()
			c.TopicID, c.PartitionID, c.Leader = idT, 0, 1
			p.apply(c)
			p.take(r)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := newPair(t)
			p.take(p.ask())
			p.leader.append("t", 0, 1, "a", "b")
			p.take(p.ask())
			check(t, "before the leader knows that the follower has the records", p.follower.ends(), [2]int64{0, 0})
			lost := p.ask()
			check(t, "the leader", p.leader.ends(), [2]int64{0, 2})
			test.lose(p, lost)
			p.take(p.ask())
			check(t, "the high watermark", p.follower.ends(), [2]int64{0, 2})

			p.take(p.ask())
			p.leader.m.DeleteRecords("t", 0, 1, time.Second, func(int64, error) {})
			lost = p.ask()
			test.lose(p, lost)
			p.take(p.ask())
			check(t, "the start", p.follower.ends(), [2]int64{1, 2})
			p.take(p.ask())
			if again := p.ask(); len(again.Responses) > 0 {
				t.Errorf("the follower knows all, and is told %+v", again.Responses)
			}
		})
	}
}

// TestAnAnswerForTheReplicaBefore: a replica that is built anew does not take what its leader has sent to the one before: it would begin in the
// middle of the log, and nobody would notice.
func TestAnAnswerForTheReplicaBefore(t *testing.T) {
	p := newPair(t)
	p.take(p.ask())
	p.leader.append("t", 0, 1, "a", "b")
	p.take(p.ask())
	p.leader.append("t", 0, 1, "c")
	late := p.ask()
	p.follower.apply(partitionRecord(idT, 0, 0, 1))
	p.follower.apply(partitionRecord(idT, 0, 0, 1, 2))
	p.take(late)
	p.take(p.ask())
	p.take(p.ask())
	check(t, "the replica", p.follower.ends(), [2]int64{0, 3})
	if got := p.follower.stored("t", 0); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("it has %q", got)
	}
}
