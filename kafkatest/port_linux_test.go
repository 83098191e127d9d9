package kafkatest_test

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestAStoppedNodeKeepsItsPort(t *testing.T) {
	c := kafkatest.Start(t)
	c.StopNode(1)
	address := c.Addrs()[0]
	if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a client of the stopped node gets %v", err)
	}
	other := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))}
	if _, err := other.Dial("tcp", address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("another socket that binds the port gets %v", err)
	}
	c.StartNode(1)
}
