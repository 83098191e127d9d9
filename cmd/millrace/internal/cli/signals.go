package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// repeatWindow is how long further signals count as the first one. timeout(1) sends SIGTERM twice, to its child and to its
// process group.
const repeatWindow = time.Second

// untilSignal returns a context that ends with the first signal, so that the command can finish in order. A second Ctrl-C, or
// any signal after repeatWindow, ends the process at once.
func untilSignal() (ctx context.Context, stop func()) {
	// A terminal that closes ends a command, as it ends a JVM, unless it runs under nohup.
	endings := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		endings = append(endings, syscall.SIGHUP)
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, endings...)
	ctx, cancel := context.WithCancelCause(context.Background())
	stopped := make(chan struct{})
	go func() {
		select {
		case s := <-signals:
			if s == os.Interrupt {
				signal.Reset(os.Interrupt)
			}
			cancel(command.Signal(s.(syscall.Signal)))
		case <-stopped:
			return
		}
		select {
		case <-time.After(repeatWindow):
			signal.Stop(signals)
		case <-stopped:
		}
	}()
	return ctx, func() {
		if ctx.Err() == nil { // after a signal the process is about to exit, and the repeated one may still come
			signal.Stop(signals)
		}
		close(stopped)
		cancel(nil)
	}
}
