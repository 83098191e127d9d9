package node_test

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// upgradeSettings have both releases write closed segments and snapshots within a few seconds.
var upgradeSettings = map[string]string{
	"log.roll.ms": "1000",
	"metadata.log.max.record.bytes.between.snapshots": "4096",
	"broker.session.timeout.ms":                       "10000", // a busy machine fences no node
	"offsets.topic.num.partitions":                    "3",
	"transaction.state.log.num.partitions":            "3",
	"authorizer.class.name":                           "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users":                                     "User:ANONYMOUS",
}

// startRelease starts nodes that are brokers and controllers.
func startRelease(t *testing.T, binary string, nodes int) *fleet {
	f := &fleet{t: t, members: oracle.Members(t, nodes, upgradeSettings)}
	for _, m := range f.members {
		f.addrs = append(f.addrs, m.Addr)
	}
	f.launch(binary)
	return f
}

// Three nodes go from the last release to this commit and back, under load. The ledger is checked and extended in each mix of the two.
func TestUpgradeRollsUpAndBack(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	current := node.Binary(t)
	t.Parallel()
	f := startRelease(t, previous, 3)
	load := node.StartLoad(t, f.addrs...)
	book := newLedger(t, f.addrs)
	f.beforeStop = func() {
		load.Flows()
		book.check()
		book.extend()
	}
	roll := func(binary string) {
		order, out, err := f.roll(binary, "--since", "now")
		t.Log(out)
		if err != nil || len(order) != len(f.members) {
			t.Fatalf("the roll to %s restarted %q and ended with %v", binary, order, err)
		}
	}
	roll(current)
	node.Verify(t, current, f.addrs[0])
	roll(previous)
	book.check()
	load.Check()
}

// A node of a cluster may copy from the others what it cannot read. A single node has only what the other release has stored.
func TestUpgradeOfASingleNode(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	current := node.Binary(t)
	t.Parallel()
	endings := map[string]func(*fleet){
		"stopped": func(f *fleet) { f.stop(0) },
		"killed":  func(f *fleet) { f.running[0].Kill() },
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			f := startRelease(t, previous, 1)
			book := newLedger(t, f.addrs)
			for _, binary := range []string{current, previous} {
				book.extend()
				end(f)
				f.start(0, binary)
				f.running[0].AwaitPort(t, f.addrs[0], time.Minute)
				book.check()
			}
			f.stop(0)
			if out, errOut, err := process.Run(time.Minute, previous, "log", "check", f.members[0].Dir); err != nil {
				t.Errorf("log check: %v\n%s%s", err, out, errOut)
			}
		})
	}
}
