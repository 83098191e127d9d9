package streams

import (
	"context"
	"testing"

	"github.com/millrace-io/millrace/streams/internal/state"
)

// TestRevokedWhileOpening: a task that the group took away when it was just open is not kept, since another member changes its state.
func TestRevokedWhileOpening(t *testing.T) {
	id := taskID{0, 1}
	i := &instance{busy: map[taskID]chan struct{}{}, shelf: map[taskID]state.DB{}, live: map[taskID]state.DB{}, working: map[taskID]bool{}}
	db, err := i.hold(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	w := &worker{instance: i, tasks: map[taskID]*running{}, opening: map[taskID]context.CancelFunc{id: cancel}, opened: make(chan openedTask, 1), lost: map[taskID]bool{id: true}}
	w.opened <- openedTask{id, &running{db: db}, nil, ctx.Done()}
	if err := w.settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(w.tasks) > 0 || len(i.working) > 0 || len(i.busy) > 0 {
		t.Errorf("the worker has the tasks %v, and the state is held: %v", w.tasks, i.busy)
	}
}

// TestInputsThatAreNotAssigned: a task has an input that the group did not assign only if that partition is known to exist.
func TestInputsThatAreNotAssigned(t *testing.T) {
	i := &instance{sources: map[string]*node{"in": {}, "table": {}}, tasks: []int32{1}}
	w := &worker{instance: i, inputs: map[string]map[int32]*input{}}
	for partition, want := range []int{2, 1} {
		if got := w.inputsOf(taskID{0, int32(partition)}, []string{"in"}); len(got) != want {
			t.Errorf("the task of partition %d has %d inputs, want %d", partition, len(got), want)
		}
	}
}
