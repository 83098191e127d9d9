package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The right to make a token is asked for the owner that the controller stores. The type of an owner can hold the beginning of another
// user's name, since a name can have colons.
func TestATokenForAnotherOwnerNeedsTheRight(t *testing.T) {
	for _, test := range []struct {
		kind, name string
		want       kafka.ErrorCode
	}{
		{"User", "alice", kafka.None},
		{"", "alice", kafka.None},
		{"User", "bob", kafka.DelegationTokenAuthorizationFailed},
		{"User:system", "alice", kafka.DelegationTokenAuthorizationFailed},
	} {
		g := newGate(t)
		forwarder := &carrier{}
		g.o.Authorizer, g.o.Forwarder = &denier{}, forwarder
		forwarder.says(wire.NewCreateDelegationTokenResponse(), nil)
		c := g.call(3)
		c.Conn.Principal = "User:alice"
		request := wire.NewCreateDelegationTokenRequest()
		request.OwnerPrincipalType, request.OwnerPrincipalName = &test.kind, &test.name
		response := createDelegationToken(c, request).(*wire.CreateDelegationTokenResponse)
		if response.ErrorCode != test.want || forwarder.requested() != (test.want == kafka.None) {
			t.Errorf("owner %s:%s: %v, carried %t, want %v", test.kind, test.name, response.ErrorCode, forwarder.requested(), test.want)
		}
	}
}
