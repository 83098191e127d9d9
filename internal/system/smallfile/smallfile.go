// Package smallfile reads a file that a setting or a command names, such as a key or a schema, decodes its text, and reads it again when it
// changes. A wrong path must not use up the memory of the process, or block it.
package smallfile

import (
	"fmt"
	"io"
	"os"
	"time"
)

// maxFileBytes is the size of the largest file that is read.
const maxFileBytes = 16 << 20

// writerWait is how long a named pipe may be without a writer.
const writerWait = 5 * time.Second

// Open is os.Open for a caller that has its own limit. It refuses a pipe that gets no writer.
func Open(path string) (io.ReadCloser, error) {
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return openPipe(path, writerWait)
	}
	return os.Open(path)
}

// Read is os.ReadFile for a file of at most 16 MiB. The limit also holds for a device or a pipe, which has no size.
func Read(path string) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := os.Stat(path); err != nil || info.Size() <= maxFileBytes {
		if content, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1)); err != nil || len(content) <= maxFileBytes {
			return content, err
		}
	}
	return nil, fmt.Errorf("%s has more than %d MiB, too many for a file that a setting names", path, maxFileBytes>>20)
}
