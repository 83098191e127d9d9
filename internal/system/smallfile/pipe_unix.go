//go:build unix

package smallfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// openPipe opens a pipe that has a writer, or gets one within timeout. os.Open would wait for ever. A writer may take any time,
// since it may be asking the user for a passphrase.
func openPipe(path string, timeout time.Duration) (io.ReadCloser, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	ready := 0 // 1 if the pipe has bytes, or if its writer has left
	for end := time.Now().Add(timeout); ready <= 0 && time.Now().Before(end); {
		ready, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(time.Until(end).Milliseconds())+1)
		if err != nil && !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if err := unix.SetNonblock(fd, false); err != nil {
		unix.Close(fd)
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	buffered := bufio.NewReader(f)
	if _, err := buffered.Peek(1); errors.Is(err, io.EOF) && ready <= 0 { // without a writer, a read ends at once
		f.Close()
		return nil, fmt.Errorf("%s is a pipe, and no process has written to it for %v", path, timeout)
	}
	return struct {
		io.Reader
		io.Closer
	}{buffered, f}, nil
}
