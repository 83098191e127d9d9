package cli

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// The test runs itself as a child, which signals itself twice.
func TestTwoSignalsInARowAreOne(t *testing.T) {
	const variable = "MILLRACE_TEST_SECOND_SIGNAL_AFTER"
	if pause, err := time.ParseDuration(os.Getenv(variable)); err == nil {
		ctx, _ := untilSignal()
		syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-ctx.Done()
		time.Sleep(pause)
		syscall.Kill(os.Getpid(), syscall.SIGTERM)
		time.Sleep(100 * time.Millisecond) // the command finishes its work
		if !errors.Is(context.Cause(ctx), context.Canceled) {
			os.Exit(1)
		}
		os.Exit(command.Interrupted(ctx))
	}
	for pause, want := range map[string]string{"2ms": "exit status 143", "1500ms": "signal: terminated"} {
		child := exec.Command(os.Args[0], "-test.run=^TestTwoSignalsInARowAreOne$")
		child.Env = append(os.Environ(), variable+"="+pause)
		if err := child.Run(); err == nil || err.Error() != want {
			t.Errorf("second signal after %s: %v, want %s", pause, err, want)
		}
	}
}
