//go:build !linux

package testrun

import (
	"fmt"
	"net"
	"testing"
)

// reserve only finds a port free: on other systems a listener cannot share a port with a socket that reserves it.
func reserve(_ testing.TB, port int) (int, error) {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return 0, err
	}
	return l.Addr().(*net.TCPAddr).Port, l.Close()
}
