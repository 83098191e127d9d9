package worker

import (
	"testing"

	"github.com/millrace-io/millrace/internal/connect/store"
)

func TestAFailureIsExplainedWithAllLinesOfItsError(t *testing.T) {
	var d diagnosis
	d.addState(unitState{known: true, Status: store.Status{State: store.Failed, Worker: "w", Trace: "cannot connect:\n\tpassword authentication failed"}})
	if got := d.problems[0].sentence; got != "Task 0 has failed on w: cannot connect: password authentication failed" {
		t.Errorf("the sentence is %q", got)
	}
}
