package testrun

import (
	"fmt"
	"testing"
)

// Address returns an address of loopback on which nothing listens, for a server that starts later or never. See ReservePorts.
func Address(t testing.TB) string {
	t.Helper()
	return Addresses(t, 1)[0]
}

// Addresses is Address for n consecutive ports.
func Addresses(t testing.TB, n int) []string {
	t.Helper()
	all, err := ReservePorts(t, n)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// ReservePorts returns n addresses of loopback with consecutive TCP ports. On Linux the kernel gives these ports to no other socket
// until the test ends, but a listener may bind them, also repeatedly. On other systems they were only free a moment ago.
func ReservePorts(t testing.TB, n int) (addresses []string, err error) {
	for range 100 { // a port after the first may be taken
		if addresses, err = reserveRange(t, n); err == nil {
			return addresses, nil
		}
	}
	return nil, fmt.Errorf("reserve %d ports: %w", n, err)
}

func reserveRange(t testing.TB, n int) (addresses []string, err error) {
	for port := 0; len(addresses) < n; port++ {
		if port, err = reserve(t, port); err != nil {
			return nil, err
		}
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port))
	}
	return addresses, nil
}
