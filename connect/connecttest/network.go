package connecttest

import (
	"net"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// FreeAddress returns an address of loopback that was free a moment ago, for a source that listens. network is tcp or udp.
// On Linux a TCP port stays reserved for that source until the test ends.
func FreeAddress(t testing.TB, network string) string {
	t.Helper()
	if network == "udp" {
		socket, err := net.ListenPacket(network, "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		return socket.LocalAddr().String()
	}
	return testrun.Address(t)
}
