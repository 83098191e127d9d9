package health

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

func entries(pairs ...string) (all configs.Entries) {
	for pair := range slices.Chunk(pairs, 2) {
		all = append(all, configs.Entry{Name: pair[0], Value: &pair[1], Source: kmsg.ConfigSourceStaticBrokerConfig})
	}
	return all
}

// healthy is a look at three nodes of this release, of which the first is the active controller.
func healthy() *snapshot {
	l := &snapshot{at: noon, status: &Status{Leader: 1}, nodes: map[int32]finding.NodeReport{}, minInSync: map[string]int{"t": 2}}
	for id := int32(1); id <= 3; id++ {
		address := fmt.Sprintf("b%d:1", id)
		l.brokers = append(l.brokers, &visit{id: id, address: address, settings: entries(factorKey, "3", offsetsKey, "3", millraceKey, "1")})
		l.status.Nodes = append(l.status.Nodes, Node{ID: id, Roles: []string{"broker", "controller"}, Voter: true, Leader: id == 1,
			State: Up, Address: address})
		l.nodes[id] = finding.NodeReport{Node: id, Active: id == 1}
	}
	l.setPartition(1, 1, 2, 3)
	return l
}

func (l *snapshot) setPartition(leader int32, inSync ...int32) {
	p := kadm.PartitionDetail{Topic: "t", Leader: leader, Replicas: []int32{1, 2, 3}, ISR: inSync}
	l.meta.Topics = kadm.TopicDetails{"t": {Topic: "t", Partitions: kadm.PartitionDetails{0: p}}}
}

func (l *snapshot) say(id int32, list ...finding.Finding) {
	n := l.nodes[id]
	n.Findings = list
	l.nodes[id] = n
}

// becomeKafka takes away all that only this release answers.
func (l *snapshot) becomeKafka() {
	clear(l.nodes)
	for _, b := range l.brokers {
		b.responseErr, b.settings = errNoFindings, entries(factorKey, "3", offsetsKey, "3")
	}
}

func (l *snapshot) fence(id int32) {
	l.brokers = slices.DeleteFunc(l.brokers, func(b *visit) bool { return b.id == id })
	l.status.Nodes[id-1].State = Fenced
	delete(l.nodes, id)
}

// lasting returns the report of a look that has stayed the same for a while.
func (l *snapshot) lasting(t *testing.T) *Report {
	var seen history
	l.report(&seen)
	l.at = l.at.Add(electionLasts)
	r, settled := l.report(&seen)
	if !settled {
		t.Error("the look is not settled")
	}
	return r
}

func brief(list []finding.Finding) string {
	var lines []string
	for _, f := range list {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(f.Severity, " ", f.Code, " ", f.Subject)))
	}
	return strings.Join(lines, "; ")
}

func TestTheOneList(t *testing.T) {
	const (
		partition = "topic/t/partition/0"
		unasked   = "unknown check.unknown check/findings"
		gibibyte  = 1 << 30
	)
	note := func(f finding.Finding) finding.Finding {
		f.Severity = finding.Note
		return f
	}
	certificate := func(from, until int) []*x509.Certificate {
		return []*x509.Certificate{{NotBefore: noon.AddDate(0, 0, from), NotAfter: noon.AddDate(0, 0, until)}}
	}
	dirs := []logDir{{"a", 1000 * gibibyte, 500 * gibibyte, nil}, {"b", 1000 * gibibyte, 50 * gibibyte, nil}, {"c", 1000 * gibibyte, gibibyte, nil},
		{"d", -1, -1, nil}, {"e", -1, -1, kerr.KafkaStorageError}}
	for name, c := range map[string]struct {
		change       func(*snapshot)
		want, passed string
	}{
		"all is well": {func(*snapshot) {}, "", "brokers partitions settings"},
		"two nodes report the same": {func(l *snapshot) {
			l.say(1, note(finding.New(finding.PartitionStalled, partition, "one")))
			l.say(2, finding.New(finding.PartitionStalled, partition, "two"))
		}, "error partition.stalled " + partition, "brokers settings"},
		"an error before the controller's delay": {func(l *snapshot) { l.setPartition(-1) }, "error partition.no_leader " + partition, "brokers settings"},
		"a warning before the controller's delay": {func(l *snapshot) { l.setPartition(1, 1, 2) },
			"note partition.under_replicated " + partition, "brokers settings"},
		"the controller's verdict counts": {func(l *snapshot) {
			l.fence(3)
			l.setPartition(1, 1, 2)
			l.say(1, finding.New(finding.NodeDown, "node/3", ""))
		}, "warning node.down node/3", "brokers settings"},
		"a broker with replicas has failed": {func(l *snapshot) {
			l.fence(3)
			l.status.Nodes[2].Copies = 1
		}, "warning node.down node/3", "brokers partitions settings"},
		"a broker with replicas has stopped cleanly": {func(l *snapshot) {
			l.fence(3)
			l.status.Nodes[2].Copies = 1
			l.nodes[1] = finding.NodeReport{Node: 1, Active: true, Resting: []int32{3}}
		}, "note node.down node/3", "brokers partitions settings"},
		"a broker joins": {func(l *snapshot) { l.fence(3) }, "note node.down node/3", "brokers partitions settings"},
		"a leader that rests and gives no findings": {func(l *snapshot) {
			l.fence(1)
			l.nodes[2] = finding.NodeReport{Node: 2, Resting: []int32{1}}
		}, "unknown check.unknown check/services; note node.down node/1", "brokers partitions settings"},
		"a clean stop while no controller is active": {func(l *snapshot) {
			l.fence(1)
			l.status.Leader = 2
			l.nodes[2] = finding.NodeReport{Node: 2, Resting: []int32{1}}
		}, "note node.down node/1", "brokers partitions settings"},
		"a leader that has not judged": {func(l *snapshot) { l.nodes[1] = finding.NodeReport{Node: 1} },
			"unknown check.unknown node/1", "brokers partitions settings"},
		"a replica that is being copied": {func(l *snapshot) {
			l.setPartition(1, 1, 2)
			l.moving = map[kafka.TopicPartition]moves.Reassignment{{Topic: "t"}: {Adding: []int32{3}}}
		}, "", "brokers partitions settings"},
		"a broker that gives no findings": {func(l *snapshot) { l.brokers[1].responseErr = errors.New("timed out") },
			"unknown check.unknown node/2", "brokers partitions settings"},
		"a controller that nobody relays": {func(l *snapshot) {
			l.status.Nodes = append(l.status.Nodes, Node{ID: 9, Roles: []string{"controller"}, Voter: true, State: Up})
		}, "unknown check.unknown node/9", "brokers partitions settings"},
		"a user without rights": {func(l *snapshot) {
			l.becomeKafka()
			for _, b := range l.brokers {
				b.responseErr, b.settingsErr = errDenied, kerr.ClusterAuthorizationFailed
			}
			l.status.Nodes[0].dirsErr = kerr.ClusterAuthorizationFailed
		}, unasked + "; unknown check.unknown check/settings; unknown check.unknown node/1/check/disks", "brokers partitions"},
		"no broker is listed": {func(l *snapshot) { l.brokers = nil }, "error node.unreachable", "partitions"},
		"one address for two brokers": {func(l *snapshot) { l.brokers[2].address = "b1:1" },
			"warning node.address_shared node/3", "brokers partitions settings"},
		"the disks of a node that reports": {func(l *snapshot) { l.status.Nodes[0].dirs = dirs[:2] },
			"note disk.nearly_full node/1/dir/b", "brokers partitions disks settings"},
		"a node contradicts a good disk": {func(l *snapshot) {
			l.status.Nodes[0].dirs = dirs[:1]
			l.say(1, finding.New(finding.DiskStalled, "node/1/dir/a", ""))
		}, "error disk.stalled node/1/dir/a", "brokers partitions settings"},
		"certificates": {func(l *snapshot) {
			l.brokers[0].chain, l.brokers[1].chain = certificate(-300, 40), certificate(-300, 20)
		},
			"warning access.certificate_expires node/2", "brokers partitions access settings"},
		"the factors of the controllers are not known": {func(l *snapshot) {
			l.brokers[0].settings = entries(factorKey, "1", minInSyncKey, "2", offsetsKey, "3", rolesKey, "broker")
			l.brokers[0].settings[0].Source = kmsg.ConfigSourceDefaultConfig
		}, "", "brokers partitions settings"},
		"hidden settings": {func(l *snapshot) { l.brokers[0].settings = nil }, "unknown check.unknown check/settings", "brokers partitions"},

		"Kafka": {(*snapshot).becomeKafka, unasked, "brokers partitions settings"},
		"Kafka with a broker down": {func(l *snapshot) {
			l.becomeKafka()
			l.fence(3)
			l.setPartition(1, 1)
		}, "error partition.below_min_isr " + partition + "; warning node.down node/3; " + unasked, "brokers settings"},
		"Kafka without a majority": {func(l *snapshot) {
			l.becomeKafka()
			l.status.Leader, l.status.Stale = -1, "The metadata quorum has no leader"
		}, "error quorum.no_leader; " + unasked, "brokers settings"},
		"Kafka's disks": {func(l *snapshot) {
			l.becomeKafka()
			l.status.Nodes[0].dirs = dirs
		}, "error disk.failed node/1/dir/e; error disk.full node/1/dir/c; warning disk.nearly_full node/1/dir/b; " + unasked,
			"brokers partitions disks settings"},
		"Kafka with too few brokers": {func(l *snapshot) {
			l.becomeKafka()
			l.brokers[0].settings = entries(factorKey, "4", minInSyncKey, "5", offsetsKey, "4")
		}, "error settings.replication_factor setting/" + factorKey + "; error settings.replication_factor setting/" + offsetsKey +
			"; warning settings.min_isr; " + unasked, "brokers partitions"},
		"an earlier release": {func(l *snapshot) {
			l.becomeKafka()
			l.versions = map[int32]string{1: "v1", 2: "v1", 3: finding.EarlierRelease}
			l.balancer = &moves.Status{Mode: "needed", Blocked: 1, Waiting: []moves.Move{{Topic: "t"}}}
			l.status.Nodes[1].Voter, l.status.Nodes[1].LostVote, l.status.Nodes[1].directory = false, "D", "D"
			l.status.TierHoles = []Hole{{"t", 0, 1, 2}, {"t", 0, 5, 6}}
		}, "error quorum.voter_lost node/2/directory/D; error tier.hole " + partition + "; warning balance.blocked; warning cluster.mixed_releases; " + unasked,
			"brokers settings"},
	} {
		l := healthy()
		c.change(l)
		r := l.lasting(t)
		var passed []string
		for _, p := range r.Passed {
			passed = append(passed, p.About)
		}
		if got, passed := brief(r.Findings), strings.Join(slices.Compact(passed), " "); got != c.want || passed != c.passed {
			t.Errorf("%s:\n got %s | %s\nwant %s | %s", name, got, passed, c.want, c.passed)
		}
	}
}

func TestAFaultOfTheClientCountsWhenItHasLasted(t *testing.T) {
	var seen history
	step := func(after time.Duration, leader int32, want string, wantSettled bool) *Report {
		t.Helper()
		l := healthy()
		l.at = noon.Add(after)
		l.setPartition(leader, 1, 2, 3)
		r, settled := l.report(&seen)
		if got, _, _ := strings.Cut(brief(r.Findings), " "); got != want || settled != wantSettled {
			t.Errorf("after %v: %q and settled %t, want %q and %t", after, got, settled, want, wantSettled)
		}
		return r
	}
	step(0, -1, "note", false)
	if r := step(errorLasts, -1, "error", true); !r.Findings[0].Since.IsZero() {
		t.Error("the fault was there at the first look, so its beginning is unknown")
	}
	step(4*time.Second, 1, "", true)
	step(5*time.Second, -1, "note", false)
	if r := step(9*time.Second, -1, "error", true); !r.Findings[0].Since.Equal(noon.Add(5 * time.Second)) {
		t.Errorf("the fault began at %v", r.Findings[0].Since)
	}
	step(time.Hour, -1, "note", false)
}

func TestABrokerThatIsBehindHidesNoFault(t *testing.T) {
	earlier, later := healthy(), healthy()
	earlier.meta.Topics["t"].Partitions[0] = kadm.PartitionDetail{Topic: "t", Leader: -1, LeaderEpoch: 5}
	later.keepNewer(earlier)
	if got := brief(later.lasting(t).Findings); !strings.HasPrefix(got, "error partition.no_leader") {
		t.Errorf("the list is %q", got)
	}
}

func TestTheRestsOfAllNodesAreCountedAndMutesCoverTheClientsFindings(t *testing.T) {
	l := healthy()
	for id := int32(1); id <= 2; id++ {
		var list []finding.Finding
		for i := range 30 {
			list = append(list, finding.New(finding.PartitionStalled, fmt.Sprintf("topic/t%d/partition/%d", id, i), ""))
		}
		l.say(id, finding.Shorten(list)...)
	}
	l.brokers[2].away = errors.New("where nothing answers")
	l.mutes = []finding.Mute{{Code: finding.NodeUnreachable, Until: time.Now().Add(time.Hour), Severity: finding.Error}}
	list := l.lasting(t).Findings
	if len(list) != finding.MaxSubjects+2 || list[finding.MaxSubjects].Count != 40 {
		t.Fatalf("the list is %s", brief(list))
	}
	if last := list[len(list)-1:]; last[0].Code != finding.NodeUnreachable || Worst(last) != 0 {
		t.Errorf("the last is %+v", last)
	}
}

func TestOpenListeners(t *testing.T) {
	got := exposedListeners(configs.Entries{
		{Name: listenersKey, Value: new("PLAINTEXT://:9092,CLIENTS://0.0.0.0:9094,OWN://127.0.0.1:9095," +
			"NODES://10.0.0.1:9096,CONTROLLER://:9093")},
		{Name: protocolsKey, Value: new("CLIENTS:SASL_SSL,NODES:PLAINTEXT,OWN:PLAINTEXT,CONTROLLER:PLAINTEXT")},
	}, "PLAINTEXT")
	if want := []string{"PLAINTEXT://:9092", "NODES://10.0.0.1:9096", "CONTROLLER://:9093"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
