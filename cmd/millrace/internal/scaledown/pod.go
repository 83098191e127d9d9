package scaledown

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// Node is a running node; server.Server describes the methods.
type Node interface {
	Drain(context.Context) error
	CancelDrain(context.Context) error
	Awaited(context.Context) (string, error)
	Replicas() int
	Unready() []string
	Failed() <-chan struct{}
}

// Pod is a node in a pod of a StatefulSet.
type Pod struct {
	Set                *Set
	Node               Node
	Broker, Controller bool
	Dir                string // a log directory, which outlives the pod
	Log                *slog.Logger
}

// markName is an empty file that says that the pod itself asked for the drain. A pod that was killed half-way leaves it behind, so its
// successor can tell that drain from one that a user asked for.
const markName = ".scaled-down"

const (
	pollInterval   = 10 * time.Second // between reads of the StatefulSet, during a drain or a wait
	countEvery     = 250 * time.Millisecond
	awaitEvery     = time.Second
	reportEvery    = time.Minute
	requestTimeout = 15 * time.Second // for a request to the controller
	lostAfter      = 2 * time.Minute  // a node that is not ready and loses no replica for so long has lost its cluster
	minVoters      = 3
)

func (p *Pod) mark() string { return filepath.Join(p.Dir, markName) }

// Arrive warns if the set cannot be read, and cancels the drain of a predecessor. It returns when that is done, or the context ends.
func (p *Pod) Arrive(ctx context.Context) {
	set, err := p.Set.read(ctx)
	if p.Set.startRevision = set.revision; err != nil && ctx.Err() == nil {
		// Verdict: harmless.
		p.Log.Warn("this pod cannot read its StatefulSet, so a scale-down would not move its replicas to other brokers first; allow its "+
			"service account to get the StatefulSet", "err", err)
	}
	if _, err := os.Stat(p.mark()); err != nil {
		return
	}
	for p.cancel(ctx) != nil {
		if retry.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

func (p *Pod) cancel(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	if err := p.Node.CancelDrain(ctx); err != nil {
		// Verdict: harmless.
		p.Log.Warn("cannot cancel the decommissioning of this broker after a reverted scale-down; will retry", "err", err)
		return err
	}
	p.Log.Info("the StatefulSet includes this pod again, so the decommissioning of its broker is cancelled")
	return os.Remove(p.mark())
}

// Leave drains the node of a stopping pod that the set no longer has, and returns true once the node is empty. The caller then removes
// the node from the cluster. After false the caller stops the node as usual; during an update, Leave first waits for the other nodes.
func (p *Pod) Leave(ctx context.Context) (forGood bool) {
	set, err := p.Set.read(ctx)
	if err != nil && !errors.Is(err, errGone) { // one more try: a wrong answer here leaves replicas on a broker that does not return
		set, err = p.Set.read(ctx)
	}
	if err == nil && !set.beyond && set.updating {
		set, err = p.awaitOthers(ctx, set)
	}
	switch {
	case err == nil && !set.beyond:
		return false
	case err == nil && p.Controller && set.replicas < minVoters:
		err = fmt.Errorf("the StatefulSet keeps %d controllers, and a quorum needs %d to survive the loss of one", set.replicas, minVoters)
	case err == nil && p.Broker:
		err = p.drain(ctx)
	}
	if err != nil {
		// Verdict: harmless.
		p.Log.Warn("this node stops without leaving the cluster, and keeps its replicas; if it was scaled down, scale up again, or "+
			"decommission it with `millrace cluster drain`", "why", err)
	}
	return err == nil
}

// awaitOthers keeps the node serving while other nodes are away. Kubernetes begins an update with the last pod whatever the state of
// the others is, and does not consult the PodDisruptionBudget. It returns the state of the set, which may have shrunk meanwhile.
func (p *Pod) awaitOthers(ctx context.Context, set state) (state, error) {
	var reported time.Time
	for lastPoll, known := time.Now(), time.Now(); ; {
		requestCtx, stop := context.WithTimeout(ctx, requestTimeout)
		why, err := p.Node.Awaited(requestCtx)
		stop()
		switch {
		case err == nil && why == "":
			return set, nil
		case err == nil:
			known = time.Now()
		case time.Since(known) >= lostAfter: // the update may be what repairs the cluster
			// Verdict: harmless.
			p.Log.Warn("this node stops for its rolling update although it cannot check that the other nodes are in sync; check the "+
				"cluster with `millrace doctor`", "why", err)
			return set, nil
		default:
			why = err.Error()
		}
		if time.Since(reported) >= reportEvery {
			reported = time.Now()
			// Verdict: harmless.
			p.Log.Warn("this node delays its update (a rolling restart by Kubernetes), because it cannot confirm that the other nodes "+
				"are available and in sync. It keeps serving clients while it waits. Check the cluster with `millrace doctor`",
				"why", why)
		}
		select {
		case <-p.Node.Failed():
			return set, nil
		case <-time.After(awaitEvery):
		}
		if time.Since(lastPoll) >= pollInterval {
			lastPoll = time.Now()
			if now, err := p.Set.read(ctx); errors.Is(err, errGone) || err == nil && (now.beyond || !now.updating) {
				return now, err
			}
		}
	}
}

func (p *Pod) drain(ctx context.Context) error {
	if err := os.WriteFile(p.mark(), nil, 0o644); err != nil {
		// Verdict: harmless.
		p.Log.Warn("cannot write the marker file for the scale-down of this broker. The broker is still decommissioned, but scaling up "+
			"again will not cancel the decommissioning automatically. If you scale up again, run `millrace cluster drain --cancel`",
			"file", p.mark(), "err", err)
	}
	requestCtx, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	if err := p.Node.Drain(requestCtx); err != nil {
		return err // the mark stays: a request that timed out may have acted
	}
	p.Log.Info("the StatefulSet was scaled down: this broker moves its replicas to other brokers, and then stops",
		"replicas", p.Node.Replicas())
	lastPoll, reported, ready := time.Now(), time.Now(), time.Now()
	for left := p.Node.Replicas(); left > 0; {
		select {
		case <-p.Node.Failed():
			return errors.New("the node has failed")
		case <-time.After(countEvery):
		}
		had := left
		left = p.Node.Replicas()
		if why := p.Node.Unready(); len(why) == 0 || left < had {
			ready = time.Now()
		} else if time.Since(ready) > lostAfter {
			return errors.New(strings.Join(why, "; "))
		}
		if time.Since(reported) >= reportEvery {
			reported = time.Now()
			p.Log.Info("this broker is still moving its replicas to other brokers; `millrace cluster balance` shows the pending "+
				"reassignments", "replicas", left)
		}
		if time.Since(lastPoll) < pollInterval {
			continue
		}
		lastPoll = time.Now()
		if set, err := p.Set.read(ctx); errors.Is(err, errGone) {
			return err
		} else if err == nil && !set.beyond {
			p.cancel(ctx) // or else the successor does
			return errors.New("the StatefulSet was scaled up again")
		}
	}
	return nil
}
