package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/compare"
)

// The leader of a partition can compare the records of its replicas, for `millrace cluster verify` and for the background scrubber.
// Package compare runs the algorithm, and this file delivers its queries to the brokers. verify_handlers.go computes a replica's
// responses, verify_jobs.go lets that work outlast a single request, and verify_scrub.go has the scrubber's part.

// VerifyTransport sends an encoded verifyproto request to another broker, in the tagged field verifyproto.Tag, and returns the
// encoded response.
type VerifyTransport func(ctx context.Context, node int32, query []byte) ([]byte, error)

const (
	// pollTimeout is how long a broker may take to respond to one request about a job.
	pollTimeout = 10 * time.Second
	// maxJobStall is how long a job on another broker may go without reading any bytes.
	maxJobStall = 10 * time.Minute
)

// queryNode runs a verification job on another broker, and polls until it has the result. checkStillNeeded is called before each
// poll, and aborts the job by returning the reason why the result is no longer needed.
func (m *Manager) queryNode(ctx context.Context, node int32, query verifyproto.Request, checkStillNeeded func() error) (verifyproto.Response, error) {
	if c := m.simulation; c != nil {
		return c.RunVerifyJob(node, query)
	}
	if m.verifier.transport == nil {
		return verifyproto.Response{}, verifyproto.ErrUnsupported
	}
	read, moved := int64(0), time.Now()
	send := func(ctx context.Context, request []byte) ([]byte, error) {
		if err := checkStillNeeded(); err != nil {
			return nil, err
		}
		if query.Compare == nil && time.Since(moved) > maxJobStall {
			return nil, fmt.Errorf("it has read nothing for %v", maxJobStall)
		}
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		return m.verifier.transport(ctx, node, request)
	}
	return verifyproto.Await(ctx, query, send, func(now int64) {
		if now != read {
			read, moved = now, time.Now()
		}
	})
}

// compare compares the replicas of a partition that this node leads, as a verifyproto.CompareRequest specifies. It adds the bytes that it
// reads on this node to bytesRead.
func (p *Partition) compare(ctx context.Context, query verifyproto.CompareRequest, bytesRead *atomic.Int64) (*verifyproto.Result, error) {
	if query.Background { // the scrubbers of all replicas may request a comparison at the same time
		done, err := p.dir.manager.verifier.beginBackgroundComparison(ctx, p)
		if err != nil {
			return nil, err
		}
		defer done()
	}
	result, err := compare.Partition(ctx, &comparedPartition{p, bytesRead}, query)
	if err != nil {
		return nil, err
	}
	result.Topic, result.Partition = p.topic.name, p.index
	if !query.Background && p.topic.settings.Load().Tier.Enabled { // the scrubber skips this: a leader lists its objects daily anyway
		p.auditTier(ctx, query, bytesRead, result)
		result.SetOutcome()
	}
	return result, nil
}

// auditTier checks the partition's data in object storage, and adds any problem to the result of a comparison.
func (p *Partition) auditTier(ctx context.Context, query verifyproto.CompareRequest, read *atomic.Int64, result *verifyproto.Result) {
	leaveOut := func(why string) {
		result.LeftOut = append(result.LeftOut, verifyproto.Omission{Node: kafka.NoNode, Text: "object storage was not checked: " + why})
	}
	t := p.tiering.Load()
	if t == nil {
		if p.currentRole().mayTier() {
			leaveOut("the leader does not use any")
		}
		return
	}
	pace, done := p.dir.manager.verifier.limiterFor(query.Rate, read)
	defer done()
	problem, err := t.Audit(ctx, query.ReadTier, p.wasCompacted(), pace.Wait)
	switch {
	case err != nil:
		leaveOut(err.Error())
	case problem != nil:
		d := verifyproto.Difference{Part: verifyproto.InTier, Node: kafka.NoNode, Offset: problem.Offset, Text: problem.Text}
		result.Differences = append(result.Differences, d)
	}
}

// comparedPartition adapts a Partition to compare.Cluster. The field read counts the bytes that the comparison reads on this node.
type comparedPartition struct {
	*Partition
	read *atomic.Int64
}

func (c *comparedPartition) Members() (compare.Members, error) {
	r := c.currentRole()
	if !r.leading || r.removed {
		return compare.Members{}, verifyproto.Refuse(kafka.NotLeaderOrFollower, "node %d does not lead the partition", c.dir.manager.nodeID)
	}
	tiered := c.topic.settings.Load().Tier.Enabled
	return compare.Members{Leader: r.leader, Epoch: r.epoch, Replicas: r.replicas, InSync: r.isr, Tiered: tiered}, nil
}

func (c *comparedPartition) Query(ctx context.Context, node int32, query verifyproto.Request) (verifyproto.Response, error) {
	m := c.dir.manager
	query.Topic, query.Partition = c.topic.id, c.index
	if node == m.nodeID {
		return m.runVerifyJob(ctx, query, c.read)
	}
	return m.queryNode(ctx, node, query, func() error {
		if r := c.currentRole(); r.epoch != query.Epoch || !slices.Contains(r.isr, node) {
			return verifyproto.Refuse(kafka.FencedLeaderEpoch, "the leader or the ISR has changed")
		}
		return nil
	})
}

func (c *comparedPartition) Each(n int, do func(int)) {
	var all sync.WaitGroup
	for i := range n {
		if c.dir.manager.simulation != nil {
			do(i)
		} else {
			all.Go(func() { do(i) })
		}
	}
	all.Wait()
}

// PauseCleaners implements compare.Cluster. It pauses compaction of the partition on the nodes, and renews the pause until resume is
// called. It ignores errors, because the comparison itself notices if a cleaner has continued.
func (c *comparedPartition) PauseCleaners(ctx context.Context, epoch int32, nodes []int32) (resume func()) {
	name := rand.Uint64() | 1
	sendToAll := func(ctx context.Context, query verifyproto.StateRequest) {
		c.Each(len(nodes), func(i int) { c.Query(ctx, nodes[i], verifyproto.Request{Epoch: epoch, State: &query}) })
	}
	sendToAll(ctx, verifyproto.StateRequest{Pause: name})
	paused, end := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	if c.dir.manager.simulation == nil {
		renewing.Go(func() {
			for c.Sleep(paused, verifyproto.Lease/3) == nil {
				sendToAll(ctx, verifyproto.StateRequest{Pause: name})
			}
		})
	}
	return func() {
		end()
		renewing.Wait()
		sendToAll(ctx, verifyproto.StateRequest{Resume: name})
	}
}

func (c *comparedPartition) Sleep(ctx context.Context, d time.Duration) error {
	return c.dir.manager.sleep(ctx, d)
}

func (c *comparedPartition) Seed() uint64 {
	if sim := c.dir.manager.simulation; sim != nil {
		return uint64(sim.Now())
	}
	return rand.Uint64()
}

func (m *Manager) sleep(ctx context.Context, d time.Duration) error {
	if c := m.simulation; c != nil {
		c.Sleep(d)
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
