package replica

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A controller of 0.9.0 ignores the mark. It must take a distrusted broker neither for caught up nor for cleanly stopped.
func TestADistrustedBrokerGivesNoProofToAControllerOfTheLastRelease(t *testing.T) {
	for distrusted, want := range map[bool]struct{ offset, previousEpoch int64 }{false: {42, 7}, true: {-1, -1}} {
		disk := vfs.NewMem()
		n := newNode(t, disk, nil).load()
		n.m.SetBrokerEpoch(7)
		n.apply(&wire.RegisterBrokerRecord{BrokerID: n.m.nodeID, BrokerEpoch: 7, Distrusted: distrusted})
		r := wire.BrokerHeartbeatRequest{CurrentMetadataOffset: 42}
		n.m.FillHeartbeat(&r)
		check(t, "the heartbeat's mark", r.Distrusted, distrusted)
		check(t, "the heartbeat's offset", r.CurrentMetadataOffset, want.offset)
		n.close()
		n = newNode(t, disk, nil).load()
		check(t, "the epoch of the clean shutdown", n.m.PreviousBrokerEpoch(), want.previousEpoch)
		n.close()
	}
}
