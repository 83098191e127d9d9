package testrun

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
)

func TestReservedPortsAreForListenersOnly(t *testing.T) {
	all := Addresses(t, 3)
	for i, address := range all {
		port := int(netip.MustParseAddrPort(all[0]).Port()) + i
		if _, err := reserve(t, port); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a second reservation of port %d gets %v", port, err)
		}
		for range 2 {
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			if l.Close(); l.Addr().(*net.TCPAddr).Port != port {
				t.Errorf("the ports of %v are not consecutive", all)
			}
		}
	}
}
