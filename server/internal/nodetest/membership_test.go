package nodetest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server"
)

// asVoters returns the properties of static voters among founders.
func asVoters(ids ...int) []string {
	var voters []string
	for _, id := range ids {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", id, 9093+10*id))
	}
	return []string{"controller.quorum.bootstrap.servers", "", "controller.quorum.voters", strings.Join(voters, ",")}
}

func asBroker(id int) []string {
	return []string{"process.roles", "broker", "listeners", fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", 9092+10*id)}
}

func (f *founders) refuses(id int, want string, replace ...string) {
	f.t.Helper()
	if err := <-f.start(id, replace...); err == nil || !strings.Contains(err.Error(), want) {
		f.t.Fatalf("the start of node %d: %v; want %q", id, err, want)
	}
	f.stop(id)
}

// newFormatted returns nodes whose empty directories are formatted as by `storage format`.
func newFormatted(t *testing.T) *founders {
	f := newFounders(t, "controlled.shutdown.enable", "false")
	f.format = func(s *server.Server) {
		server.AutoFormat()(s)
		server.ForCluster("a-cluster")(s)
	}
	return f
}

func TestFormattedVotersDoNotOutvoteARunningController(t *testing.T) {
	t.Parallel()
	f := newFormatted(t)
	f.wait(f.start(0, asVoters(0)...))
	f.refuses(1, "the cluster has the voters [0], but controller.quorum.voters has [0 1 2]", asVoters(0, 1, 2)...)
	f.stop(0)
	f.refuses(0, "as its only controller", asVoters(0, 1, 2)...)
	f.wait(f.start(0, asVoters(0)...))
}

func TestABrokerDoesNotBecomeItsOwnController(t *testing.T) {
	t.Parallel()
	f := newFormatted(t)
	f.wait(f.start(0, asVoters(0)...), f.start(1, asBroker(1)...))
	f.stop(1)
	f.refuses(1, "could elect a second leader", asVoters(1)...)
	f.wait(f.start(1, asBroker(1)...))
}

func TestAStaticVoterIsReplaced(t *testing.T) {
	t.Parallel()
	f := newFormatted(t)
	before, after := asVoters(0, 1, 3), asVoters(0, 1, 2)
	f.wait(f.start(0, before...), f.start(1, before...), f.start(3, before...))
	f.stopAll()
	f.wait(f.start(0, after...), f.start(1, after...), f.start(2, after...))
}

func TestStaticVotersAreRemovedOneAtATime(t *testing.T) {
	t.Parallel()
	f, all := newFormatted(t), asVoters(0, 1, 2)
	f.wait(f.start(0, all...), f.start(1, all...), f.start(2, all...))
	f.stopAll()
	f.refuses(0, "remove one at a time", asVoters(0)...)
	f.wait(f.start(0, asVoters(0, 1)...), f.start(1, asVoters(0, 1)...))
	f.stopAll()
	f.wait(f.start(0, asVoters(0)...))
}

func TestTwoStandaloneControllersDoNotPassForOneCluster(t *testing.T) {
	t.Parallel()
	f := newFormatted(t)
	f.wait(f.start(0, asVoters()...), f.start(1, asVoters()...))
	f.stop(0)
	f.stop(1)
	f.wait(f.start(0, asVoters(0, 1)...)) // like a quorum that has shrunk, and still has the old setting
	f.refuses(1, "as its only controller", asVoters(0, 1)...)
}

func TestAVoterBecomesABrokerAfterItsVoteIsRemoved(t *testing.T) {
	t.Parallel()
	f := newFounders(t, "controlled.shutdown.enable", "false")
	f.wait(f.start(0), f.start(1), f.start(2))
	client := f.client()
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	remove.VoterID, remove.VoterDirectoryID = 2, voterDirectory(t, client, 2)
	f.stop(2)
	await(t, "another leader", func() bool {
		return slices.ContainsFunc([]int{0, 1}, func(id int) bool { return leadsQuorum(f.servers[id]) })
	})
	f.refuses(2, "remove-controller --controller-id 2 --controller-directory-id ", asBroker(2)...)
	voterChange(t, f.client(), remove)
	f.wait(f.start(2, asBroker(2)...)) // its own log still names it
}

func TestAVoterThatStartsAsABrokerBeforeTheOthersServes(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	f := newFounders(t, "controlled.shutdown.enable", "false")
	f.wait(f.start(0), f.start(1), f.start(2))
	for id := range 3 {
		f.stop(id)
	}
	broker := f.start(2, asBroker(2)...)
	f.awaitReason(2, "the broker registers")
	f.wait(f.start(0), f.start(1), broker)
}

// The leader's newest snapshot is still the first one, which names node 0 as the only voter.
func TestTheFirstControllerOfAGrownQuorumGetsANewDisk(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, c := range map[string]struct{ first, later []string }{
		"controller": {asVoters(), nil}, "broker": {asVoters(), asBroker(0)}, "once static": {asVoters(0), nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFounders(t, "controlled.shutdown.enable", "false")
			f.wait(f.start(0, c.first...))
			raiseKRaftVersion(t, f.client())
			f.wait(f.start(1), f.start(2))
			f.addController(1)
			f.addController(2)
			create(t, f.client(), "before")
			remove := kmsg.NewPtrRemoveRaftVoterRequest()
			remove.VoterID, remove.VoterDirectoryID = 0, voterDirectory(t, f.client(), 0)
			voterChange(t, f.client(), remove)
			f.stop(0)

			f.disks[0] = server.NewMemoryDisk()
			f.wait(f.start(0, c.later...))
			if leadsQuorum(f.servers[0]) {
				t.Fatal("the node leads a quorum of its own")
			}
			if c.later == nil {
				f.addController(0)
			}
			if topics, err := kadm.NewClient(f.client()).ListTopics(t.Context()); err != nil || !topics.Has("before") {
				t.Errorf("the topics are %v: %v", topics.Names(), err)
			}
		})
	}
}

func (f *founders) addController(id int) {
	f.t.Helper()
	add := kmsg.NewPtrAddRaftVoterRequest()
	add.VoterID, add.VoterDirectoryID = int32(id), metadataDirectoryOf(f.servers[id])
	add.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER", Host: "127.0.0.1", Port: uint16(9093 + 10*id)}}
	voterChange(f.t, f.client(), add)
}

func TestAStaticVoterWithBootstrapServersDoesNotElectItself(t *testing.T) {
	t.Parallel()
	f, all := newFormatted(t), asVoters(0, 1, 2)
	f.wait(f.start(0, all...), f.start(1, all...), f.start(2, all...))
	f.stop(2)
	f.refuses(2, "would elect itself")
	f.wait(f.start(2, all...))
}
