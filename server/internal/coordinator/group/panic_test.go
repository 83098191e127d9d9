package group

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestAPanicAnswersOnce: a member that was taken in already when the coordinator panicked over it is one of those who wait,
// and the one whose request failed.
func TestAPanicAnswersOnce(t *testing.T) {
	w := newWorld(t, map[string]string{})
	w.c.figures.rebalances[Classic] = nil // nothing can count the rebalance that it brings about
	w.reload()
	answers := 0
	w.c.JoinGroup(&wire.JoinGroupRequest{GroupID: "g", SessionTimeoutMs: 10_000, ProtocolType: "x", Protocols: []wire.JoinGroupRequestProtocols{{Name: "y"}}}, Caller{Version: 3},
		func(_ *wire.JoinGroupResponse, err error) {
			if answers++; err == nil {
				t.Error("it has joined")
			}
		})
	if answers != 1 {
		t.Errorf("%d answers", answers)
	}
}
