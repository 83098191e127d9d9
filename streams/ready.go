package streams

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// Ready reports whether the instance has loaded its global tables, has joined the group, and has restored the stores of all its tasks.
// It is false during a rebalance, and true for an instance that got no tasks.
func (a *App) Ready() bool {
	i := a.running.Load()
	if i == nil {
		return false
	}
	return int(i.readyThreads.Load()) == i.config.Threads
}

// WaitReady waits until the instance is ready. It returns an error if the context ends or Run has returned.
func (a *App) WaitReady(ctx context.Context) error {
	for !a.Ready() {
		if result := a.result.Load(); result != nil {
			return errors.Join(errStopped, *result)
		}
		if err := retry.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func (a *App) serveReady(w http.ResponseWriter, _ *http.Request) {
	if !a.Ready() {
		http.Error(w, "not ready", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}

// membership is how far a worker is with the current generation of its group.
type membership int

const (
	joining membership = iota
	restoringTasks
	runningTasks
)

// become changes the membership of a worker. The caller holds w.mu.
func (w *worker) become(m membership) {
	if w.membership == runningTasks {
		w.readyThreads.Add(-1)
	}
	if m == runningTasks {
		w.readyThreads.Add(1)
	}
	w.membership = m
}

// noteReady makes a worker ready once all its tasks are open.
func (w *worker) noteReady() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.membership == restoringTasks && len(w.lost) == 0 && len(w.tasks) == len(w.assigned) {
		w.become(runningTasks)
	}
}
