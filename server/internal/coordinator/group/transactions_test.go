package group

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// verified is a world in which a transaction is confirmed when the test calls what it gets.
func verified(t *testing.T) (w *world, confirm *[]func(error)) {
	w, confirm = newWorld(t, nil), new([]func(error))
	w.c.o.Admit = func(_ string, _ coordinator.Producer, _ int32, _ bool, done func(error)) {
		*confirm = append(*confirm, done)
	}
	w.run("topic t")
	return w, confirm
}

// says runs f and compares what was answered meanwhile.
func (w *world) says(want string, f func()) {
	w.t.Helper()
	w.out.Reset()
	f()
	if got := w.out.String(); got != want {
		w.t.Errorf("%q, want %q", got, want)
	}
}

// INVALID_TXN_STATE would end the producer, although its transaction is open.
func TestACommitIsConfirmedWhileItsPartitionIsLoadedAgain(t *testing.T) {
	w, confirm := verified(t)
	w.run("commit - g t/0=5 producer=7 v=5")
	w.reload()
	w.says("commit in transaction: NOT_COORDINATOR\n", func() { (*confirm)[0](nil) })
	w.run("commit - g t/0=5 producer=7 v=5")
	w.says("commit in transaction: NONE\n", func() { (*confirm)[1](nil) })
}

// A producer that got no answer in time asks again, while its first request is under way.
func TestACommitThatCouldNotBeWrittenLeavesTheOtherConfirmed(t *testing.T) {
	w, confirm := verified(t)
	w.run("commit - g t/0=5 producer=7 v=5")
	w.run("commit - g t/0=5 producer=7 v=5")
	w.log.Refuse = kafka.NotEnoughReplicas
	w.says("commit in transaction: COORDINATOR_NOT_AVAILABLE\n", func() { (*confirm)[0](nil) })
	w.log.Refuse = nil
	w.says("commit in transaction: NONE\n", func() { (*confirm)[1](nil) })
}
