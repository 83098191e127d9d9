//go:build !unix

package smallfile

import (
	"io"
	"os"
	"time"
)

// openPipe does not wait here: Windows refuses to open a pipe that has no server.
func openPipe(path string, _ time.Duration) (io.ReadCloser, error) { return os.Open(path) }
