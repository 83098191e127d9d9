package streams

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// ErrIncomplete is the error of a query whose store may lack changes, because an input of its task is known to be incomplete. The query
// returns its result too. See Task.SetIncomplete.
var ErrIncomplete = errors.New("the store is incomplete")

// SetIncomplete says why an input of the task is incomplete, or with "" that it is complete again. Meanwhile, queries of the task's stores
// return ErrIncomplete, and App.Incomplete has the reason. It is not stored, so a processor repeats it when it is opened.
func (t *Task) SetIncomplete(input, reason string) {
	g, id := t.env.gaps, taskID{t.group, t.Partition}
	if g == nil {
		return
	}
	once(t, gapOf{id, input}, func() bool {
		t.OnClose(func() { g.set(gapOf{id, input}, "") })
		return true
	})
	g.set(gapOf{id, input}, reason)
}

// Incomplete returns the reasons why inputs of this instance's tasks are incomplete. What the application derives from them may be wrong.
func (a *App) Incomplete() []string {
	return a.gaps.where(func(taskID) bool { return true })
}

// gaps has the reasons of Task.SetIncomplete, for the tasks of an instance.
type gaps struct {
	mu      sync.Mutex
	reasons map[gapOf]string
	notify  func(input, reason string) // may be nil
}

type gapOf struct {
	task  taskID
	input string
}

func (g *gaps) set(of gapOf, reason string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if reason == "" {
		delete(g.reasons, of)
		return
	}
	if g.notify != nil && !slices.Contains(slices.Collect(maps.Values(g.reasons)), reason) {
		g.notify(of.input, reason)
	}
	if g.reasons == nil {
		g.reasons = map[gapOf]string{}
	}
	g.reasons[of] = reason
}

func (g *gaps) where(selects func(taskID) bool) (reasons []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for of, reason := range g.reasons {
		if selects(of.task) {
			reasons = append(reasons, reason)
		}
	}
	slices.Sort(reasons)
	return slices.Compact(reasons)
}

// of returns "" for a task whose inputs are complete.
func (g *gaps) of(id taskID) string {
	return strings.Join(g.where(func(task taskID) bool { return task == id }), " ")
}

// incomplete returns nil for "".
func incomplete(reason string) error {
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrIncomplete, reason)
}

func (a *App) warnIncomplete(input, reason string) {
	// Verdict: exception: What completes the input comes through the same partitions, so a task that stops never gets it. Queries say so.
	a.warn(input, "streams: an input is incomplete", "input", input, "reason", reason)
}
