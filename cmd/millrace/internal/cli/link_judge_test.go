package cli_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// ends runs a command, and wants an exit code and output that matches every pattern.
func (s *shell) ends(want int, command string, patterns ...string) string {
	s.t.Helper()
	code, out, errs := s.try("", strings.Fields(command)...)
	if code != want {
		s.t.Errorf("%s ended with %d, want %d:\n%s%s", command, code, want, out, errs)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out + errs) {
			s.t.Errorf("%s printed\n%s%s\nwant %s", command, out, errs, pattern)
		}
	}
	return out + errs
}

func TestEveryLinkCommandNamesWhatChanges(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	few := kafkatest.Property("offsets.topic.num.partitions", "2")
	secure := []kafkatest.Option{few, kafkatest.Property("super.users", "User:ANONYMOUS"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")}
	source := newShell(t, append(secure, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("log.roll.ms", "86400000"),
		kafkatest.Property("log.message.timestamp.after.max.ms", "9223372036854775807"))...)
	s := newShell(t, secure...)
	source.ends(0, "topic create orders --assignment 1:2 --config min.insync.replicas=2 --config unclean.leader.election.enable=true")
	source.cluster.CreateTopic("prices", 1)
	for _, command := range []string{"acl allow ann read topic:ord*", "acl allow bob read topic:prices", "acl allow cy write topic:orders",
		"quota set user=ann produce=1KiB", "quota set user=cy produce=2KiB"} {
		if source.ends(0, command); strings.Contains(command, "cy") {
			s.ends(0, command)
		}
	}
	source.agree()
	for _, command := range []string{"link create eu --topics orders --groups .* --from " + source.cluster.Addrs()[0],
		"link verify eu", "link promote eu --all --plan", "link promote eu --all"} {
		out := s.ends(0, command,
			`orders: 2 replicas at the source, and 1 here`,
			`orders: min.insync.replicas is 2 at the source, and 1 here`,
			`orders: segment.ms is 86400000 at the source, and 604800000 here`,
			`orders: unclean.leader.election.enable is true at the source, and false here`,
			`match no pattern of the link, and stay behind: prices\n`,
			`ACLs of the source do not exist here: allow User:ann READ on topic ord\*\n`,
			`quotas of the source are missing or different here: producer_byte_rate=1024 of user ann\n`)
		if strings.Contains(out, "timestamp") {
			t.Errorf("the bound of timestamps is not copied:\n%s", out)
		}
	}
}

func TestACopyGetsTheReplicasOfItsSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	two := []kafkatest.Option{kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("default.replication.factor", "1")}
	source, s := newShell(t, two...), newShell(t, two...)
	source.ends(0, "topic create orders --assignment 1:2 --config min.insync.replicas=2")
	source.agree()
	create := "link create eu --topics orders --from " + source.cluster.Addrs()[0]
	s.ends(1, create+" --replication-factor 3", "this cluster has 2 brokers")
	if out := s.ends(0, create, "Linked 1 topic", "copies no offsets"); strings.Contains(out, "replicas") {
		t.Errorf("the copy differs:\n%s", out)
	}
	s.agree()
	s.ends(0, "topic describe orders", `Replicas +2`, `min.insync.replicas[ =]+2`)
	s.ends(0, "topic alter orders --config retention.ms=604800000") // the value that it has
	s.ends(1, "topic alter orders --config retention.ms=1", "follows the source")
}

func TestALossBlocksUntilItIsChosen(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, s := linkedShells(t)
	source.cluster.CreateTopic("invoices", 1)
	s.cluster.CreateTopic("invoices", 1)
	source.run("", "consume", "orders", "--group", "billing", "-n", "1")
	var beyond kadm.Offsets
	beyond.Add(kadm.Offset{Topic: "orders", At: 100, LeaderEpoch: -1})
	if err := kadm.NewClient(source.cluster.Client()).CommitAllOffsets(t.Context(), "retired", beyond); err != nil {
		t.Fatal(err)
	}
	const topic, group = "invoices: it is not copied", "the group billing has offsets in orders at the source, and the link does not copy them"
	s.ends(0, "link create eu --topics .* --groups retired --from "+source.cluster.Addrs()[0], group)
	s.comesToSay(`copying +3 +3 `, "link status eu orders")
	for _, command := range []string{"link verify eu", "link promote eu --all --plan", "link promote eu --all"} {
		s.ends(1, command, topic, group)
	}
	s.ends(0, "link alter eu --set link.left.invoices=true")
	s.ends(0, "link verify eu", group)
	s.ends(1, "link promote eu --all", group)
	s.ends(0, "link promote eu --all --ignore-groups", group, "offset 100 in orders-0 is beyond the source's end, so it is 3 here")
	s.ends(0, "group describe retired", `orders +0 +3 +3 +0`)

	s.ends(0, "link verify eu", "orders: the same")
	source.ends(0, "topic alter orders --partitions 2")
	source.run("late\n", "produce", "orders", "--partition", "1")
	s.ends(1, "link verify eu", "partition 1, offset 0: 1 record reached the source after the promotion")
}

func TestAPlannedSwapDeletesNothing(t *testing.T) {
	t.Parallel()
	old, s := linkedShells(t)
	s.ends(0, "link create eu --topics orders --from "+old.cluster.Addrs()[0])
	old.ends(0, "link create us --from "+s.cluster.Addrs()[0])
	s.comesToSay(`copying +3 +3 `, "link status eu orders")
	s.ends(0, "link pause eu")
	old.run("d\ne\n", "produce", "orders")
	old.ends(0, "link back us orders")
	const ahead = "the other side has yet to copy 2 records"
	old.comesToSay("waiting .*"+ahead, "link status us")
	old.ends(1, "link resume us orders --cut 2", ahead)
	old.ends(1, "link restart us orders", ahead)
	old.ends(0, "topic alter orders --config link.cut=2") // the brokers do not rely on the command
	s.ends(0, "link resume eu")
	s.ends(0, "link promote eu orders")
	s.is(s.run("", "consume", "orders"), "a\nb\nc\nd\ne\n")
}

func TestACutOverWithoutWritesIsCalledOff(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, s := linkedShells(t)
	s.ends(0, "link create eu --topics orders --from "+source.cluster.Addrs()[0])
	s.ends(0, "link promote eu orders")
	source.run("d\n", "produce", "orders")
	s.ends(0, "link back eu orders")
	s.comesToSay(`^a\nb\nc\nd\n$`, "consume orders")
}

func TestTheFileForTheWayBackTakesEveryGroup(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, old := linkedShells(t)
	groups := []string{"billing", "connect-warehouse"}
	for _, group := range groups {
		s.run("", "consume", "orders", "--group", group, "-n", "2")
	}
	example, err := os.ReadFile("../../../../docs/examples/mirror/back-to-kafka.properties")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("millrace-1:9092", s.cluster.Addrs()[0], "kafka-1:9092", old.cluster.Addrs()[0]).Replace(string(example))
	for _, of := range []string{"", "config.storage.", "offset.storage.", "status.storage.", "checkpoints.topic.", "heartbeats.topic.",
		"offset-syncs.topic."} {
		text += of + "replication.factor = 1\n"
	}
	file := mirrorFile(t, text)
	defer background(t, "mirror", "run", file)()
	admin := kadm.NewClient(old.cluster.Client())
	testrun.Await(t, time.Minute, "the offsets of both groups", func() bool {
		code, _, _ := command(t, "mirror", "promote", file, "kafka")
		got := admin.FetchManyOffsets(t.Context(), groups...)
		return code == 0 && len(got[groups[0]].Fetched) > 0 && len(got[groups[1]].Fetched) > 0
	})
}
