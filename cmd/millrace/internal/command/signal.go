package command

import (
	"context"
	"errors"
	"syscall"
)

// Signal is the cause of a context that a signal has ended. It counts as context.Canceled.
type Signal syscall.Signal

func (s Signal) Error() string { return syscall.Signal(s).String() + " signal received" }

// Is implements errors.Is.
func (Signal) Is(target error) bool { return target == context.Canceled }

// Interrupted returns the exit code of a command whose context ended before it was done: 128 plus the number of the signal,
// as shells and the JVM have it. Without a signal it is that of Ctrl-C.
func Interrupted(ctx context.Context) int {
	s, ok := errors.AsType[Signal](context.Cause(ctx))
	if !ok {
		s = Signal(syscall.SIGINT)
	}
	return 128 + int(s)
}
