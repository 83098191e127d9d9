package api

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestAnAnonymousCallerGetsProfilesOnlyOverLoopback(t *testing.T) {
	g := newGate(t)
	for _, test := range []struct {
		principal, from, kind string
		code                  kafka.ErrorCode
	}{
		{"User:ANONYMOUS", "127.0.0.1:50000", "stacks", kafka.None},
		{"User:ANONYMOUS", "192.0.2.1:50000", "stacks", kafka.ClusterAuthorizationFailed},
		{"User:ANONYMOUS", "192.0.2.1:50000", "settings", kafka.None},
		{"User:root", "192.0.2.1:50000", "stacks", kafka.None},
		{"User:root", "192.0.2.1:50000", "cmdline", kafka.InvalidRequest},
	} {
		c := g.call(2)
		c.Conn.Principal, c.Conn.Remote = test.principal, address(test.from)
		got := c.inspect(&wire.DescribeClusterRequestInspect{NodeID: 1, Kind: test.kind})
		if got.ErrorCode != test.code || (len(got.Data) > 0) != (test.code == kafka.None) || strings.Contains(string(got.Data), "secret") {
			t.Errorf("%+v: %v and %d bytes", test, got.ErrorCode, len(got.Data))
		}
	}
}
