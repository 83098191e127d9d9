package testrun

import (
	"errors"
	"syscall"
	"testing"
)

// reserve binds a port, or any port for 0, until the test ends. The socket does not listen, so a server can still bind the port.
// A client gets "connection refused" until a server listens.
func reserve(t testing.TB, port int) (int, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	t.Cleanup(func() { syscall.Close(fd) })
	bindErr := syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	// The option follows the bind, which would otherwise share a port that another test has reserved.
	reuseErr := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	bound, err := syscall.Getsockname(fd)
	if err := errors.Join(bindErr, reuseErr, err); err != nil {
		return 0, err
	}
	return bound.(*syscall.SockaddrInet4).Port, nil
}
