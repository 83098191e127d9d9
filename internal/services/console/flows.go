package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Flow is the replication progress of a mirror from one cluster to another.
type Flow struct {
	Source, Target string
	Topics         int
	Records        *int64        // that the source has and the target does not; nil if unknown
	Behind         time.Duration // the age of the first of them
	Err            error         // why the other measurements are unknown
	Halt           error         // why the flow has stopped, even if it has no lag; nil if it runs
}

func (f Flow) name() string { return f.Source + "->" + f.Target }

const (
	// flowsFresh is how long a measurement of the flows is used. It reads from all of their clusters.
	flowsFresh = 10 * time.Second
	// flowLate is the delay at which a flow counts as late. MirrorMaker 2 commits its offsets once a minute.
	flowLate = 90 * time.Second
)

type flowLine struct {
	Name    string   `json:"name"`
	Source  string   `json:"source"`
	Target  string   `json:"target"`
	Topics  int      `json:"topics"`
	Lag     *int64   `json:"lag"`
	Delay   *float64 `json:"delay"`   // seconds
	Problem *string  `json:"problem"` // what keeps it back
	State   string   `json:"state"`   // copying, late, stopped or unknown
}

func (c *Console) flowRoutes() []route {
	return []route{jsonRoute("GET /api/flows", viewCluster, c.listFlows), jsonRoute("GET /api/failover", viewCluster, c.listFailover)}
}

// Failover is a mirror's decision on whether clients can fail over to a region.
type Failover struct {
	Region  string `json:"region"`
	Ready   bool   `json:"ready"`
	Summary string `json:"summary"` // the sentence that `millrace mirror status` prints
}

// failoverFresh is how long the results are used. They compare all regions, so the console asks for them only while a page shows them.
const failoverFresh = time.Minute

func (c *Console) listFailover(r *call) (any, error) {
	var regions []Failover
	var err error
	if c.cfg.Failover != nil {
		regions, err = c.watch.failover.getWithin(r.ctx, c.refreshes, failoverFresh, failoverFresh, c.cfg.Failover)
	}
	return map[string][]Failover{"regions": append([]Failover{}, regions...)}, err
}

func (c *Console) listFlows(r *call) (any, error) {
	c.requestSamples()
	all, err := c.allFlows(r.ctx)
	if err != nil {
		return nil, err
	}
	list := []flowLine{}
	for _, f := range all {
		line := flowLine{Name: f.name(), Source: f.Source, Target: f.Target, Topics: f.Topics, Problem: f.problem(), State: f.state()}
		if f.Err == nil {
			line.Lag, line.Delay = f.Records, new(f.Behind.Seconds())
		}
		list = append(list, line)
	}
	return map[string]any{"flows": list}, nil
}

func (f Flow) state() string {
	switch {
	case f.Err != nil:
		return "unknown"
	case f.Halt != nil:
		return "stopped"
	case f.Behind >= flowLate:
		return "late"
	}
	return "copying"
}

func (f Flow) problem() *string {
	switch {
	case errors.Is(f.Err, context.DeadlineExceeded):
		return new(fmt.Sprintf("The flow cannot be measured: %s or %s does not answer in time.", f.Source, f.Target))
	case f.Err != nil:
		return new(fmt.Sprintf("The flow cannot be measured: %v.", f.Err))
	case f.Halt != nil:
		return new(fmt.Sprintf("The flow is %v.", f.Halt))
	case f.Behind < flowLate:
		return nil
	case f.Records == nil:
		return new(fmt.Sprintf("No heartbeat of %s has arrived for %v: the mirror has stopped, or cannot reach it.", f.Source, f.Behind.Round(time.Second)))
	}
	return new(fmt.Sprintf("Both clusters answer, but a record of %v ago is not copied: the mirror has stopped, or is too slow.", f.Behind.Round(time.Second)))
}

func (c *Console) allFlows(ctx context.Context) ([]Flow, error) {
	return c.watch.flows.getWithin(ctx, c.refreshes, flowsFresh, maxFresh, func(ctx context.Context) ([]Flow, error) {
		measure := c.cfg.Flows
		if measure == nil {
			measure = c.flowsByHeartbeats
		}
		ctx, cancel := context.WithTimeout(ctx, flowsFresh) // the browser still waits, and learns which flow is slow
		defer cancel()
		flows, err := measure(ctx)
		if err == nil {
			c.watch.sawFlows(flows, time.Now())
		}
		return flows, err
	})
}

// flowsByHeartbeats finds the flows into this cluster by the topics of MirrorMaker 2's default policy. A flow copies the heartbeats of its
// source A to A.heartbeats, so the age of the last one is its delay.
func (c *Console) flowsByHeartbeats(ctx context.Context) ([]Flow, error) {
	m, err := c.cluster(ctx)
	if err != nil {
		return nil, err
	}
	beats := make(kadm.TopicDetails)
	for name, t := range m.Topics {
		if source, is := strings.CutSuffix(name, ".heartbeats"); is && (m.Topics.Has("mm2-offsets."+source+".internal") || m.Topics.Has(source+".checkpoints.internal")) {
			beats[name] = t
		}
	}
	ends, err := c.offsetsAt(ctx, beats, latestOffset, false)
	if err != nil {
		return nil, err
	}
	last := make(map[kafka.TopicPartition]int64)
	for tp, end := range ends {
		if end > 0 && tp.Partition == 0 {
			last[tp] = end - 1
		}
	}
	times := c.timestampsAt(ctx, last)
	var flows []Flow
	var all []*groups.Group
	if len(beats) > 0 {
		all, _ = groups.List(ctx, c.client, nil, nil) // without them, the age of the heartbeats shows a stop, but later
	}
	for _, topic := range beats.Names() {
		f := Flow{Source: strings.TrimSuffix(topic, ".heartbeats"), Target: "this cluster"}
		if c.cfg.Name != "" {
			f.Target = c.cfg.Name
		}
		for name := range m.Topics {
			if strings.HasPrefix(name, f.Source+".") && name != topic && !isInternal(name) {
				f.Topics++
			}
		}
		if at, read := times[kafka.TopicPartition{Topic: topic}]; read && !at.IsZero() {
			f.Behind = max(0, time.Since(at.Time))
		} else {
			f.Err = fmt.Errorf("%s has no heartbeat that can be read", topic)
		}
		if g := groups.Find(all, f.Source+"-mm2"); g != nil && g.Idle() && f.Behind > flowsFresh { // MirrorMaker 2's default group
			f.Halt = fmt.Errorf("not running: its group %s has no members", g.Name)
		}
		flows = append(flows, f)
	}
	slices.SortFunc(flows, func(a, b Flow) int { return strings.Compare(a.Source, b.Source) })
	return flows, nil
}
