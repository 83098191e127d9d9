package replica

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The controller keeps the mark through a clean restart, which must not cost replicas with durability=cache their eligibility.
func TestTheCleanShutdownOfADistrustedBrokerCountsAsClean(t *testing.T) {
	disk := vfs.NewMem()
	n := newNode(t, disk, nil).load()
	n.m.SetBrokerEpoch(7)
	n.apply(&wire.RegisterBrokerRecord{BrokerID: n.m.nodeID, BrokerEpoch: 7, Distrusted: true})
	n.close()
	n = newNode(t, disk, nil).load()
	check(t, "the epoch of the clean shutdown", n.m.RegistrationEpoch(), 7)
	n.close()
}
