package cli_test

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// lockedBuffer collects what a command prints while it runs, and wakes the test that waits for it.
type lockedBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
	wrote  chan struct{}
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case b.wrote <- struct{}{}:
	default:
	}
	return b.buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}

// await returns when the text has been printed.
func (b *lockedBuffer) await(t *testing.T, text string) {
	t.Helper()
	for deadline := time.After(time.Minute); ; {
		got := b.String()
		if strings.Contains(got, text) {
			return
		}
		select {
		case <-b.wrote:
		case <-deadline:
			testrun.TimedOut(t, "%q was not printed, but %q", text, got)
		}
	}
}
