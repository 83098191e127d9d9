package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Members are the replicas of a partition in one leader epoch.
type Members struct {
	Leader, Epoch    int32
	Replicas, InSync []int32
	Tiered           bool
}

// Cluster is how a leader reaches the replicas of one partition, its own included.
type Cluster interface {
	// Members returns an error if this node does not lead.
	Members() (Members, error)
	// Query returns when the node has finished the job. It fills in the partition.
	Query(ctx context.Context, node int32, request verifyproto.Request) (verifyproto.Response, error)
	// Each calls do with 0 to n-1, perhaps at the same time, and waits for all.
	Each(n int, do func(i int))
	// PauseCleaners keeps the log cleaner from starting new passes over the replicas on these nodes until resume is called.
	PauseCleaners(ctx context.Context, epoch int32, nodes []int32) (resume func())
	Sleep(ctx context.Context, d time.Duration) error
	Seed() uint64
}

const (
	maxAttempts = 4
	// Timeout is how long a replica may take to reach an end or a start, and a cleaner to finish its pass.
	Timeout = 30 * time.Second
	// firstSleep and longestSleep bound the backoff between two polls during that wait.
	firstSleep, longestSleep = 10 * time.Millisecond, time.Second
)

var (
	errNotDue  = errors.New("the replicas were compared lately")
	errChanged = errors.New("the replicas changed while they were read")
)

// comparison is the state of one partition's comparison that is kept across attempts.
type comparison struct {
	cluster Cluster
	request verifyproto.CompareRequest
	// damaged are the replicas whose scrub has failed. Later attempts leave them out.
	damaged []verifyproto.Difference
	steps   []step
	// begun is true once a replica was read.
	begun bool
}

// step compares one aspect of the replicas, and records in the ledger which offsets it has covered.
type step func(*attempt, context.Context) error

var steps = []step{
	(*attempt).compareEnds, (*attempt).compareBatches, (*attempt).compareOpen,
	(*attempt).compareCompacted, (*attempt).compareStarts, (*attempt).compareHeads,
}

// Partition compares the replicas, and tells them the result. It returns an error only if ctx has ended or this node does not lead.
func Partition(ctx context.Context, cluster Cluster, request verifyproto.CompareRequest) (*verifyproto.Result, error) {
	return (&comparison{cluster: cluster, request: request, steps: steps}).decide(ctx)
}

// decide makes attempts until one has a result.
func (c *comparison) decide(ctx context.Context) (*verifyproto.Result, error) {
	cluster := c.cluster
	var suspects []verifyproto.Difference
	var why error
	for range maxAttempts {
		members, err := cluster.Members()
		if err != nil && len(c.damaged) == 0 {
			return nil, err
		}
		if why = err; err != nil { // a damaged leader has resigned
			break
		}
		a := &attempt{comparison: c, Members: members, seed: cluster.Seed()}
		a.ledger = ledger{gaps: map[int32]int64{}, contested: map[int32]bool{}}
		switch why = a.run(ctx); {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(why, errNotDue):
			return &verifyproto.Result{Outcome: verifyproto.NotDue}, nil
		case why != nil:
			if err := cluster.Sleep(ctx, longestSleep/4); err != nil {
				return nil, err
			}
			continue
		}
		if len(a.differences) == 0 || a.confirm(suspects) {
			return a.finish(ctx), nil
		}
		suspects, why = a.differences, errors.New("a difference did not repeat")
	}
	result := &verifyproto.Result{Nodes: []int32{}, Differences: c.damaged}
	result.LeftOut = []verifyproto.Omission{{Node: kafka.NoNode, Text: "no attempt came to a result: " + why.Error()}}
	result.SetOutcome()
	return result, nil
}

// attempt is one comparison of all parts.
type attempt struct {
	*comparison
	Members
	group
	ledger
	seed uint64
}

func (a *attempt) run(ctx context.Context) error {
	if err := a.gather(ctx); err != nil {
		return err
	}
	if a.request.Background && len(a.group) < 2 { // each scrubber reads its own
		a.group = nil
		return nil
	}
	if a.request.Background && !a.begun && !a.all(func(r *replica) bool { return r.Due }) {
		return errNotDue
	}
	a.begun = true
	a.end = a.leader().High
	for _, step := range a.steps {
		if err := step(a, ctx); err != nil {
			return err
		}
	}
	if len(a.differences) == 0 {
		return nil
	}
	return a.checkUnchanged(ctx)
}

// gather finds the replicas that can take part.
func (a *attempt) gather(ctx context.Context) error {
	var queried []*replica
	for _, node := range a.Replicas {
		switch {
		case slices.ContainsFunc(a.damaged, func(d verifyproto.Difference) bool { return d.Node == node }):
			a.leaveOut(node, "its log is damaged")
		case node == a.Leader:
			queried = slices.Insert(queried, 0, &replica{node: node})
		case slices.Contains(a.InSync, node):
			queried = append(queried, &replica{node: node})
		default:
			a.leaveOut(node, "its replica is not in sync")
		}
	}
	errs := make([]error, len(queried))
	a.cluster.Each(len(queried), func(i int) { queried[i].State, errs[i] = a.stateOf(ctx, queried[i].node, verifyproto.StateRequest{}) })
	for i, r := range queried {
		switch code := kafka.CodeOf(errs[i]); {
		case errs[i] != nil && (r.node == a.Leader || code == kafka.FencedLeaderEpoch):
			return fmt.Errorf("node %d: %w", r.node, errs[i])
		case errs[i] != nil:
			a.leaveOut(r.node, errs[i].Error())
		case a.request.Background && !r.Scrubs && r.node == a.Leader:
			a.leaveOut(r.node, "it leads, and its scrubber is off")
			return nil
		case a.request.Background && !r.Scrubs:
			a.leaveOut(r.node, "its scrubber is off")
		default:
			r.comparedStart = r.Start
			a.group = append(a.group, r)
		}
	}
	if len(a.Replicas) > 1 && (len(a.group) == 0 || a.group[0].node != a.Leader) {
		return errors.New("the leader's log is damaged")
	}
	if len(a.group) == 0 {
		return errors.New("the only replica is damaged")
	}
	return nil
}

func (a *attempt) stateOf(ctx context.Context, node int32, request verifyproto.StateRequest) (verifyproto.State, error) {
	response, err := a.cluster.Query(ctx, node, verifyproto.Request{Epoch: a.Epoch, State: &request})
	if err == nil && response.State == nil {
		err = verifyproto.ErrUnsupported
	}
	if err != nil {
		return verifyproto.State{}, err
	}
	return *response.State, nil
}

// each calls do for all replicas, and returns the first error.
func (a *attempt) each(do func(i int, r *replica) error) error {
	errs := make([]error, len(a.group))
	a.cluster.Each(len(a.group), func(i int) { errs[i] = do(i, a.group[i]) })
	for i, err := range errs {
		if err != nil {
			return fmt.Errorf("node %d: %w", a.group[i].node, err)
		}
	}
	return nil
}

// update takes a later state of the same log.
func (r *replica) update(s verifyproto.State) error {
	if s.Incarnation != r.Incarnation {
		return errChanged
	}
	r.State = s
	return nil
}

func (a *attempt) refresh(ctx context.Context, request verifyproto.StateRequest) error {
	return a.each(func(_ int, r *replica) error {
		s, err := a.stateOf(ctx, r.node, request)
		if err != nil {
			return err
		}
		return r.update(s)
	})
}

// await asks for the states again until something holds for all replicas, or Timeout has passed.
func (a *attempt) await(ctx context.Context, holds func(*replica) bool) error {
	for waited, pause := time.Duration(0), firstSleep; !a.all(holds) && waited < Timeout; pause = retry.Longer(pause, firstSleep, longestSleep) {
		if err := a.cluster.Sleep(ctx, pause); err != nil {
			return err
		}
		waited += pause
		if err := a.refresh(ctx, verifyproto.StateRequest{}); err != nil {
			return err
		}
	}
	return nil
}

// reach waits until all replicas have an offset.
func (a *attempt) reach(ctx context.Context, end int64) error {
	has := func(r *replica) bool { return r.End >= end }
	if err := a.await(ctx, has); err != nil || a.all(has) {
		return err
	}
	return fmt.Errorf("a replica did not reach offset %d within %v", end, Timeout)
}

func (a *attempt) checkUnchanged(ctx context.Context) error {
	if err := a.refresh(ctx, verifyproto.StateRequest{}); err != nil {
		return err
	}
	now, err := a.cluster.Members()
	if err != nil {
		return err
	}
	left := func(d verifyproto.Difference) bool { return !slices.Contains(now.InSync, d.Node) }
	if now.Epoch != a.Epoch || slices.ContainsFunc(a.differences, left) {
		return errChanged
	}
	return nil
}

// confirm keeps the differences that an earlier attempt has found too, and reports whether there are any.
func (a *attempt) confirm(suspects []verifyproto.Difference) bool {
	fresh := func(d verifyproto.Difference) bool {
		return !slices.ContainsFunc(suspects, func(s verifyproto.Difference) bool { return s.Node == d.Node && s.Part == d.Part })
	}
	repeated := slices.DeleteFunc(slices.Clone(a.differences), fresh)
	if len(repeated) == 0 {
		return false
	}
	for _, d := range a.differences {
		a.contested[d.Node] = true
	}
	a.differences = repeated
	return true
}

// finish has each replica save that it differs, or forget it.
func (a *attempt) finish(ctx context.Context) *verifyproto.Result {
	result, cleared := a.evaluate(a.Members, a.group)
	for _, node := range a.InSync {
		var mark verifyproto.MarkRequest
		named := slices.IndexFunc(result.Differences, func(d verifyproto.Difference) bool { return d.Node == node })
		remembers := slices.ContainsFunc(a.group, func(r *replica) bool { return r.node == node && (r.Marked || r.Noted) })
		if named >= 0 {
			mark = verifyproto.MarkRequest{Differs: result.Differences[named].Text, Tie: result.Differences[named].Tie}
		} else if !remembers || !slices.Contains(cleared, node) {
			continue
		}
		if _, err := a.cluster.Query(ctx, node, verifyproto.Request{Epoch: a.Epoch, Mark: &mark}); err != nil {
			result.LeftOut = append(result.LeftOut, verifyproto.Omission{Node: node, Text: "it did not save the result: " + err.Error()})
		}
	}
	result.Differences = append(result.Differences, a.damaged...)
	result.SetOutcome()
	return result
}
