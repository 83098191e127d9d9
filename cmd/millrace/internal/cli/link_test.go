package cli_test

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/kafkatest"
)

// says runs a command that succeeds and prints something that matches.
func (s *shell) says(pattern, command string) {
	s.t.Helper()
	if out := s.run("", strings.Fields(command)...); !regexp.MustCompile(pattern).MatchString(out) {
		s.t.Errorf("%s printed\n%s\nwant %s", command, out, pattern)
	}
}

// comesToSay repeats a command until what it prints matches.
func (s *shell) comesToSay(pattern, command string) {
	s.t.Helper()
	for deadline := time.After(time.Minute); ; {
		_, out, errs := s.try("", strings.Fields(command)...)
		if regexp.MustCompile(pattern).MatchString(out) {
			return
		}
		select {
		case <-deadline:
			testrun.TimedOut(s.t, "%s printed\n%s%s\nwant %s", command, out, errs, pattern)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (s *shell) refuses(code int, text, command string) {
	s.t.Helper()
	s.fails(code, text, "", strings.Fields(command)...)
}

func linkedShells(t *testing.T) (source, target *shell) {
	few := kafkatest.Property("offsets.topic.num.partitions", "2")
	source, target = newShell(t, few), newShell(t, few)
	source.cluster.CreateTopic("orders", 1)
	source.run("a\nb\nc\n", "produce", "orders")
	return source, target
}

func TestLinkFromCreationToDeletion(t *testing.T) {
	t.Parallel()
	source, s := linkedShells(t)
	source.cluster.CreateTopic("orders-old", 2)
	source.cluster.CreateTopic("orders-taken", 1)
	s.cluster.CreateTopic("orders-taken", 1)
	source.run("", "consume", "orders", "--group", "billing", "-n", "2")
	from := " --from " + source.cluster.Addrs()[0]

	code, plan, unchecked := s.try("", strings.Fields("link create eu --plan --topics orders.*"+from)...)
	if code != 0 || !strings.Contains(plan, "no right is missing") || !strings.Contains(unchecked, "Not checked: settings of topics") {
		t.Errorf("the plan ended with %d:\n%s%s", code, plan, unchecked)
	}
	s.refuses(1, `there is no link "eu"`, "link status eu")
	s.says(`(?s)^orders-taken is not copied: .*Linked 2 topics of eu\.`, "link create eu --topics orders.* --groups .* --set link.refresh.ms=100"+from)
	s.refuses(1, "the link eu exists already", "link create eu"+from)
	s.refuses(1, "did you mean eu?", "link status e")
	s.comesToSay(`orders +1 +copying +0 records.* 1\n`, "link status")
	s.comesToSay(`(?s)orders +0 +copying +3 +3 .*billing +orders +copied`, "link status eu orders")
	s.says(`orders-taken +0 +not copied`, "link status eu")
	s.says(`COPY OF\norders .* eu\n`, "topic list")
	s.says(`Copy of +eu, read-only until it is promoted; copying`, "topic describe orders")
	s.is(s.run("", "link", "verify", "eu", "orders"), "orders: the same: 3 records in 1 partition\n")

	var out bytes.Buffer
	for args, want := range map[string]string{"": "eu\n:4\n", "eu orders ": "orders-old\n:4\n"} {
		out.Reset()
		cli.Main(strings.Split("millrace __complete link promote -b "+s.cluster.Addrs()[0]+" "+args, " "), nil, &out, new(bytes.Buffer))
		s.is(out.String(), want)
	}

	s.says("Paused orders", "link pause eu orders")
	s.says(`orders +1 +paused`, "link status eu")
	s.refuses(1, "orders: the copy is paused", "link promote eu orders")
	s.refuses(1, "Run it again when that is settled\n", "link promote eu orders") // no group has members
	s.refuses(1, "the topic orders-taken is not a copy", "link pause eu orders-taken")
	source.run("d\n", "produce", "orders")
	s.says("Paused the link eu", "link pause eu")
	s.says("The restart of orders-old begins after .*link resume eu", "link restart eu orders-old")
	s.says("Resumed the link eu", "link resume eu")
	s.says("Would delete the records of orders", "link restart eu orders --dry-run")
	s.says("Restarted orders", "link restart eu orders")
	s.comesToSay(`orders +0 +copying +4 +4 `, "link status eu orders")
	s.refuses(1, "orders-old", "link delete eu")

	s.run("", "link", "alter", "eu", "--set", "link.left.orders-taken=true")
	p := decode[links.Promotion](t, s.run("", "link", "promote", "eu", "--all", "-o", "json"))[0]
	if len(p.Topics) != 2 || p.Partitions != 3 || p.Groups != 1 {
		t.Errorf("the promotion is %+v", p)
	}
	s.run("e\n", "produce", "orders")
	s.is(s.run("", "consume", "orders", "--group", "billing", "-n", "3"), "c\nd\ne\n")
	source.run("late\n", "produce", "orders")
	s.ends(1, "link verify eu orders", `orders: differs\n  partition 0, offset 4: 1 record reached the source after the promotion`)
	s.says(`Left +orders, orders-old`, "link status eu")
	s.says("Deleted the link eu", "link delete eu")
	s.refuses(1, "there is no link", "link status eu")
}

func TestPromotionWaitsForTheSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, s := linkedShells(t)
	s.says("Linked 1 topic", "link create eu --topics orders --groups .* --from "+source.cluster.Addrs()[0])
	member := source.cluster.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if member.PollFetches(t.Context()); member.CommitUncommittedOffsets(t.Context()) != nil {
		t.Fatal("the group cannot commit")
	}
	writer := source.cluster.Client(kgo.TransactionalID("shop"))
	if writer.BeginTransaction(); writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr() != nil {
		t.Fatal("the transaction cannot write")
	}
	s.comesToSay(`copying +4 +4 `, "link status eu orders")

	const open, members = "orders: a transaction is open in 1 partition at the source", "the group billing has members at the source"
	if code, out, _ := s.try("", "link", "promote", "eu", "orders", "--plan"); code != 1 || !strings.Contains(out, "wait: "+open) ||
		!strings.Contains(out, "wait: "+members) || !strings.Contains(out, "2 producers wrote") || !strings.Contains(out, "Not ready") {
		t.Errorf("code %d\n%s", code, out)
	}
	s.refuses(1, members, "link promote eu orders --wait 0s")
	s.refuses(1, "settled. --ignore-members leaves", "link promote eu orders --wait 0s")
	s.refuses(1, open, "link promote eu orders --wait 0s --ignore-members")
	s.says(`(?s)was open and is aborted in orders-0 from offset 3.*Promoted orders`, "link promote eu orders --force")
	s.refuses(1, "the topic orders is not a copy", "link promote eu orders")
}

// After a forced promotion the old side has records that only it has. It follows once the user lets it cut them.
func TestLinkBackCutsOnlyWhatItIsTold(t *testing.T) {
	t.Parallel()
	old, s := linkedShells(t)
	s.says("Linked 1 topic", "link create eu --topics orders --from "+old.cluster.Addrs()[0])
	s.comesToSay(`copying +3 +3 `, "link status eu orders")
	s.says("Promoted orders", "link promote eu orders --force")
	old.run("lost\nlost\n", "produce", "orders")
	s.run("d\n", "produce", "orders")
	old.cluster.CreateTopic("prices", 1)
	s.cluster.CreateTopic("prices", 1)

	old.says("copies no topics until", "link create us --from "+s.cluster.Addrs()[0])
	old.ends(1, "link back us --all --plan", `^TOPIC.*\norders +1 +promoted +2 +2\n$`)
	old.refuses(1, "it has another id", "link back us prices")
	old.refuses(1, "orders has 2 records that the source of us lacks", "link back us orders --cut 1")
	old.refuses(1, "orders has 2 records", "link back us orders --cut 1 --dry-run")
	old.says(`orders +1 +promoted +2 +2`, "link back us orders --cut 2 --dry-run")
	old.says("Linked orders to us", "link back us orders --cut 2")
	old.comesToSay(`^a\nb\nc\nd\n$`, "consume orders")
	old.says("^orders: the same: 4 records in 1 partition\n", "link verify us")
}

func TestACopyStopsWhereItHasMoreThanTheSource(t *testing.T) {
	t.Parallel()
	old, s := linkedShells(t)
	s.says("Linked 1 topic", "link create eu --topics orders --from "+old.cluster.Addrs()[0])
	s.comesToSay(`copying +3 +3 `, "link status eu orders")
	s.says("Promoted orders", "link promote eu orders --force")
	old.run("lost\n", "produce", "orders")
	old.ends(0, "consume orders --group audit -n 4")
	old.run("", "link", "create", "us", "--from", s.cluster.Addrs()[0])
	old.run("", "topic", "alter", "orders", "--config", "link=us")
	old.comesToSay("stopped .*`millrace link resume us orders --cut 1`", "link status us")
	if code, out, _ := old.try("", "link", "verify", "us"); code != 1 || !strings.Contains(out, "partition 0, offset 3: the source has other records") {
		t.Errorf("code %d\n%s", code, out)
	}
	old.ends(0, "link resume us orders --cut 1 --dry-run", "and delete up to 1 record of each partition", "Would move the group audit")
	old.ends(0, "link resume us orders --cut 1", "Moved the group audit in orders-0 back from offset 4 to 3")
	old.comesToSay(`copying +4 +4 `, "link status us orders")
	old.says("the same: 3 records", "link verify us")
}

func TestASilentSourceIsNotBlamedOnTheBroker(t *testing.T) {
	testrun.NeedsWhole(t)
	s := newShell(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	s.refuses(1, "cannot use the source", "link create eu --from "+silent.Addr().String())
}

func TestAFindingIsDismissedWhileTheSourceIsSilent(t *testing.T) {
	t.Parallel()
	source, s := linkedShells(t)
	s.says("Linked 1 topic", "link create eu --standby --sync quotas --from "+source.cluster.Addrs()[0])
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	// The link tries the servers in turn, so a synchronization outlasts the command's wait for it.
	servers := strings.Join(slices.Repeat([]string{silent.Addr().String()}, 6), ",")
	request := kmsg.NewPtrIncrementalAlterConfigsRequest() // `link alter` would refuse a silent source
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceType(kafka.ResourceLink),
		ResourceName: "eu",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: kafka.LinkServers, Value: &servers},
			{Name: linkproto.ConnectorsAheadKey, Value: new("shop")},
		},
	}}
	client := s.cluster.Client()
	response, err := request.RequestWith(t.Context(), client)
	if err != nil || response.Resources[0].ErrorCode != 0 {
		t.Fatalf("the link was not altered: %+v, %v", response, err)
	}
	s.agree()

	out := s.run("", "link", "alter", "eu", "--unset", linkproto.ConnectorsAheadKey)
	if !strings.Contains(out, "Linked 1 topic") || strings.Contains(out, "not compared") {
		t.Errorf("want the state of the link without a comparison with the source, and got:\n%s", out)
	}
	l, err := links.Open(t.Context(), client, "eu")
	if err != nil {
		t.Fatal(err)
	}
	if ahead := l.Settings[linkproto.ConnectorsAheadKey]; ahead != "" {
		t.Errorf("the link still names the connector %s", ahead)
	}
}

func TestLinkCommandLines(t *testing.T) {
	s := newShell(t)
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "eu.properties")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	itself := s.cluster.Addrs()[0]
	s.refuses(2, "say where the source is", "link create eu")
	s.refuses(2, "needs the names of topics, or --all", "link promote eu")
	s.refuses(2, "do not go together", "link promote eu orders --all")
	s.refuses(2, "do not go together", "link promote eu orders --force --plan")
	s.refuses(2, "needs the names of the topics", "link resume eu --cut 3")
	for _, line := range []string{"promote eu orders", "alter eu --topics a", "create eu --from " + itself} {
		s.refuses(2, "do not go together", "link "+line+" --dry-run --plan=false")
	}
	s.refuses(2, "nothing to alter", "link alter eu")
	s.refuses(2, "number of bytes", "link create eu --rate fast --from "+itself)
	s.refuses(2, "did you mean security.protocol?", "link create eu --config "+file("security.protocl=SSL\n"))
	s.refuses(1, "line 1: the text is not UTF-8", "link create eu --config "+file("client.id=\xe9"))
	s.refuses(1, "--broker-files", "link create eu --config "+file("ssl.truststore.location=missing.jks\n"))
	s.refuses(1, "no effect on a link: acks, group.id", "link create eu --config "+file("\ufeffacks=1\r\ngroup.id=g\r\nbootstrap.servers="+itself))
	s.refuses(1, "link.sync", "link create eu --set link.sync=acls --from "+itself)
	if code, out, errs := s.try("", "link", "status"); code != 0 || out != "" || !strings.Contains(errs, "There are no links") {
		t.Errorf("code %d\n%s%s", code, out, errs)
	}
}
