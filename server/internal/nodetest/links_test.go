package nodetest_test

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

const (
	ofLink  = kafka.ResourceLink
	ofTopic = kafka.ResourceTopic
)

func TestALinkFollowsTheTopicsOfItsSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1, kafkatest.Property("log.retention.hours", "720")), newSite(t, 1)
	source.CreateTopic("orders", 1, "segment.ms", "7200000", "min.insync.replicas", "1")
	source.CreateTopic("_schemas", 1, "cleanup.policy", "compact")
	source.CreateTopic("other", 1)
	source.CreateTopic("orders.both", 1)
	here.CreateTopic("orders.both", 1)
	source.write("orders", 0, "a", "b")
	here.link(source, "link.topics=orders.*,_schemas,__.*")
	here.catchesUp(source, "orders")
	here.hasSettings("orders", "link=far retention.ms=2592000000 segment.ms=7200000")
	here.hasSettings("_schemas", "cleanup.policy=compact link=far retention.ms=2592000000")
	here.hasSettings("other", "UNKNOWN_TOPIC_OR_PARTITION")
	here.hasNote("orders.both", "not copied: a topic of this name exists here")

	// New partitions and settings follow; this cluster's own settings stay.
	here.must(ofTopic, "orders", "durability=cache")
	source.must(ofTopic, "orders", "segment.ms", "retention.ms=-1")
	if _, err := source.admin.UpdatePartitions(t.Context(), 2, "orders"); err != nil {
		t.Fatal(err)
	}
	source.write("orders", 1, "c")
	here.hasSettings("orders", "durability=cache link=far retention.ms=-1")
	here.catchesUp(source, "orders")
	here.reads("orders", 1, "0=c")

	// A paused link creates nothing.
	here.must(ofLink, "far", "link.paused=true")
	here.hasSettings("orders", "durability=cache link=far link.paused=true retention.ms=-1")
	source.CreateTopic("orders.new", 1)
	here.commitOnceMore()
	here.hasSettings("orders.new", "UNKNOWN_TOPIC_OR_PARTITION")
	here.must(ofLink, "far", "link.paused")
	here.catchesUp(source, "orders.new")

	// A restart copies the same topic again.
	here.must(ofTopic, "orders", "link.restart=true")
	here.hasSettings("orders", "durability=cache link=far retention.ms=-1")
	// While the partition restarts, its log may still have the old copy.
	here.hasLink("orders", int64(metadata.LinkCopying), func(l *wire.DescribeLogDirsResponseLink) int64 { return int64(l.State) })
	here.catchesUp(source, "orders")

	// The copy outlives its source, and only a restart replaces it with the next topic of that name.
	if _, err := source.admin.DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	here.hasNote("orders", "the source lacks it, or denies the link DESCRIBE on it; the copy stays")
	source.CreateTopic("orders", 1, "retention.ms", "-1")
	source.write("orders", 0, "z")
	here.hasNote("orders", "the topic of this name at the source is another one; a restart replaces the copy")
	here.reads("orders", 0, "0=a 1=b")
	here.must(ofTopic, "orders", "link.restart=true")
	here.hasSettings("orders", "durability=cache link=far retention.ms=-1")
	here.catchesUp(source, "orders")
	here.reads("orders", 0, "0=z")

	// A copy that is deleted here comes again only on request.
	if _, err := here.admin.DeleteTopic(t.Context(), "orders.new"); err != nil {
		t.Fatal(err)
	}
	here.commitOnceMore()
	here.hasSettings("orders.new", "UNKNOWN_TOPIC_OR_PARTITION")
	here.must(ofLink, "far", "link.left.orders.new")
	here.catchesUp(source, "orders.new")

	source.StopNode(1)
	here.until("the trouble", "true", func() string {
		return fmt.Sprint(strings.Contains(here.state(wire.DescribeConfigsRequestLink{}).Trouble, source.Addrs()[0]))
	})
}

// A client's CreateAcls cannot pass for the link's, which also sets quotas. The link's own request reaches a controller on another node.
func TestOnlyALinkCopiesRules(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1, kafkatest.Controllers(1), kafkatest.Property("super.users", "User:ANONYMOUS"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	source.CreateTopic("orders", 1)
	if _, err := source.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ann")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 5}},
	}}); err != nil {
		t.Fatal(err)
	}
	here.link(source, "link.topics=orders", "link.sync=quotas")
	testrun.Await(t, time.Minute, "the quota is copied", func() bool {
		quotas, _ := here.admin.DescribeClientQuotas(t.Context(), false, nil)
		return len(quotas) == 1
	})
	response, err := here.send(1, &wire.CreateAclsRequest{Link: &wire.CreateAclsRequestLink{Name: "far", Kinds: []string{"quotas"}}})
	if err != nil || response.(*wire.CreateAclsResponse).Link != nil {
		t.Errorf("the controller took a client's request for the link's: %v, %v", response, err)
	}
}

func TestWhatALinkRefuses(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 1)
	source.write("orders", 0, "a")
	servers := "bootstrap.servers=" + source.Addrs()[0]
	for change, text := range map[string]string{
		"link.topic=a":            "did you mean link.topics?",
		"link.sync=acls":          "in this cluster no authorizer is configured",
		"link.sync=users":         "want a list of any of acls, quotas",
		"link.rule.acls.0=own 1":  "is set by the controller",
		"link.topics=(":           "not a regular expression",
		"sasl.mechanism=PLAIN":    "sasl.mechanism has no effect with security.protocol=PLAINTEXT",
		"link.cluster.id=another": "and the source has another",
	} {
		here.refuses(text, ofLink, "far", servers, change)
	}
	here.refuses("is not host:port", ofLink, "far", "bootstrap.servers=kafka")
	here.refuses("a cluster cannot copy itself", ofLink, "far", "bootstrap.servers="+here.Addrs()[0])
	here.refuses("a new one needs bootstrap.servers", ofLink, "far", "link.topics=a")
	here.refuses("not a name for a link", ofLink, "a b", servers)
	here.link(source, "link.topics=orders", "link.writes=refuse")
	here.catchesUp(source, "orders")

	here.refuses("follows the source", ofTopic, "orders", "retention.ms=1")
	here.refuses("promote it before", ofTopic, "orders", "link=near")
	here.refuses("set by the controller", ofTopic, "orders", "link.opening=x")
	here.refuses("copies orders; promote or delete them first", ofLink, "far", "bootstrap.servers")
	if grown, _ := here.admin.UpdatePartitions(t.Context(), 2, "orders"); !errors.Is(grown.Error(), kerr.PolicyViolation) {
		t.Errorf("more partitions: %v", grown.Error())
	}
	if _, err := here.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"link": new("far")}, "mine"); !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("a new topic with a link: %v", err)
	}
	if _, err := here.admin.AlterTopicConfigsState(t.Context(), []kadm.AlterConfig{{Name: "durability", Value: new("cache")}}, "orders"); err != nil {
		t.Fatal(err)
	}
	here.hasSettings("orders", "durability=cache link=far")

	// A client's CreateTopics cannot pass for the link's.
	request := wire.NewCreateTopicsRequest()
	request.Topics = []wire.CreateTopicsRequestTopics{{Name: "mine", NumPartitions: 1, ReplicationFactor: 1,
		Link: &wire.CreateTopicsRequestLink{Name: "far"}}}
	if _, err := here.send(1, request); err != nil {
		t.Fatal(err)
	}
	here.hasSettings("mine", "")
	here.refuses("is not linked", ofTopic, "mine", "link.paused=true")
	here.refuses(`there is no link "near"`, ofTopic, "mine", "link=near")

	writer := here.Client(kgo.ClientID("billing"))
	if err := writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write: %v", err)
	}
	old := here.Client(kgo.ClientID("old"), kgo.TransactionalID("old"), kgo.MaxVersions(kversion.V3_5_0()))
	if err := old.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := old.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a partition for a transaction: %v", err)
	}
	if w := here.state(wire.DescribeConfigsRequestLink{}).Writers; len(w) != 2 || w[0].ClientID != "billing" || w[1].ClientID != "old" || w[0].Topic != "orders" {
		t.Errorf("the writers: %+v", w)
	}

	here.promote("orders")
	here.must(ofLink, "far", "bootstrap.servers")
	if is := here.settings(ofLink, "far"); is != "RESOURCE_NOT_FOUND" {
		t.Errorf("the deleted link: %s", is)
	}
}

func TestALinkCopiesOffsets(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 1)
	source.write("orders", 0, "a", "b", "c")
	for _, group := range []string{"app.plain", "app.moved", "app.joined", "unwanted"} {
		source.commit(group, "orders", 1, 0)
	}
	here.link(source, "link.topics=orders", `link.groups=app\..*`)
	here.hasCommitted("app.moved", "orders", 0, "1m")
	here.hasCommitted("app.joined", "orders", 0, "1m")
	here.commit("app.moved", "orders", 2, 0)
	here.Restart() // which offsets are the link's is stored

	member := here.Client(kgo.ConsumerGroup("app.joined"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if first := member.PollRecords(t.Context(), 1).Records(); len(first) != 1 || first[0].Offset != 1 {
		t.Fatalf("a member begins with %v", first)
	}
	for _, group := range []string{"app.plain", "app.moved", "app.joined"} {
		source.commit(group, "orders", 3, 0)
	}
	here.until("the pending offsets", "map[app.joined:1 app.moved:0 app.plain:0]", func() string {
		pending := make(map[string]int32)
		for _, g := range here.state(wire.DescribeConfigsRequestLink{Commit: true}).CopiedGroups {
			pending[g.GroupID] = g.Pending
		}
		return fmt.Sprint(pending)
	})
	for group, want := range map[string]string{"app.plain": "3m", "app.moved": "2m", "app.joined": "1m", "unwanted": "none"} {
		here.hasCommitted(group, "orders", 0, want)
	}

	// An offset beyond the copy is committed as the end of the copy.
	here.must(ofTopic, "orders", "link.paused=true")
	here.hasLink("orders", int64(linklead.Paused), func(l *wire.DescribeLogDirsResponseLink) int64 { return int64(l.Stop) })
	source.commit("app.ahead", "orders", 9, 0)
	here.hasCommitted("app.ahead", "orders", 0, "3")
	if g := here.state(wire.DescribeConfigsRequestLink{Commit: true}).CopiedGroups[0]; g.GroupID != "app.ahead" || g.Pending != 1 {
		t.Errorf("the group that is ahead: %+v", g)
	}

	source.begin("open", "orders", "d")
	state := here.state(wire.DescribeConfigsRequestLink{Source: true})
	p := state.Source.SourceTopics[0].SourcePartitions[0]
	if p.StableOffset != 3 || p.EndOffset != 4 || len(p.Producers) != 2 || len(state.Source.SourceGroups) != 5 {
		t.Errorf("the source: %+v", state.Source)
	}
	if notes := state.Source.Notes; len(notes) != 3 || notes[0] != `orders: these transactional ids have an open transaction at the source: "open"` ||
		notes[1] != `orders: written at the source by these transactional ids: "open"` {
		t.Errorf("the notes name something other than the transactional id and its advice: %q", notes)
	}
	state = here.state(wire.DescribeConfigsRequestLink{Reads: []wire.DescribeConfigsRequestReads{{Topic: "orders", Offset: 2, Epoch: 0}}})
	read := state.ReadResults[0]
	if first, err := record.First(read.Records); err != nil || first.BaseOffset() != 2 || read.EndOffset != 4 || read.EpochEnd != 4 {
		t.Errorf("a read of the source: %+v, %v", read, err)
	}
}

// The power of the whole cluster is cut after each step of a promotion. Producer ids begin with 0 in both clusters.
func TestAPromotionSurvivesCrashes(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 2)
	source.write("orders", 0, "a", "b")
	source.begin("open", "orders", "never")
	source.commit("app", "orders", 1, 0)
	here.link(source, "link.topics=orders", "link.groups=app")
	here.catchesUp(source, "orders")
	here.Crash(1)
	source.commit("app", "orders", 2, 0)
	here.commitOnceMore()
	here.Crash(2)
	here.must(ofTopic, "orders", "link")
	here.Crash(3)
	here.opened("orders")
	here.Crash(4)
	source.commit("app", "orders", 0, 0)
	here.commitOnceMore()
	here.hasCommitted("app", "orders", 0, "2m")
	here.hasNote("orders", "unlisted")
	// The abort marker has offset 3; one or two opened records follow.
	here.write("orders", 0, "c", "d")
	end := 5
	if strings.Contains(here.ends("orders"), "[8 ") {
		end++
	}
	here.reads("orders", 0, fmt.Sprintf("0=a 1=b %d=c %d=d", end, end+1))
	if epoch := here.topic("orders").Partitions[0].LeaderEpoch; epoch < 1<<20 {
		t.Errorf("the leader epoch after the promotion is %d", epoch)
	}
}

// The coordinator of the link is killed before the last commit, and a leader while the topic is opening.
func TestAPromotionSurvivesTheLossOfNodes(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 3)
	source.CreateTopic("orders", 3)
	source.write("orders", 0, "a")
	source.Restart() // a higher leader epoch, which the copy must rise to
	source.write("orders", 0, "b")
	here.link(source, "link.topics=orders", "link.groups=.*")
	here.catchesUp(source, "orders")
	if ours, theirs := here.topic("orders").Partitions[0].LeaderEpoch, source.topic("orders").Partitions[0].LeaderEpoch; ours < theirs || theirs == 0 {
		t.Errorf("the leader epoch is %d here and %d at the source", ours, theirs)
	}
	for g := range 6 {
		source.commit(fmt.Sprint("app", g), "orders", 1, 0)
	}
	here.commitOnceMore()
	coordinator := int(here.state(wire.DescribeConfigsRequestLink{}).Coordinator)
	here.KillNode(coordinator)
	source.commit("app0", "orders", 2, 0)
	here.commitOnceMore()
	here.StartNode(coordinator)
	here.until("the replicas in sync", "3", func() string { return fmt.Sprint(len(here.topic("orders").Partitions[0].IsrNodes)) })

	leader := int(here.topic("orders").Partitions[0].LeaderID)
	here.must(ofTopic, "orders", "link")
	here.KillNode(leader)
	here.write("orders", 0, "c") // it waits for the promotion
	here.opened("orders")
	here.hasCommitted("app0", "orders", 0, "2m")
	here.hasCommitted("app5", "orders", 0, "1m")
	at := 3
	if strings.Contains(here.ends("orders"), "[5 ") { // both leaders have written an opened record
		at++
	}
	here.reads("orders", 0, fmt.Sprintf("0=a 1=b %d=c", at))
}

// Two clusters swap their roles three times. A transaction that is open when the old side is linked back still commits.
func TestAPlannedSwap(t *testing.T) {
	t.Parallel()
	home, other := newSite(t, 1), newSite(t, 1)
	home.CreateTopic("orders", 1)
	other.link(home, "link.topics=orders", "link.groups=app")
	home.link(other, "link.groups=app")
	var want []string
	for swap := range 3 {
		open := home.begin("app", "orders", "t")
		want = append(want, fmt.Sprintf("%d=t", 3*swap)) // with its marker and the opened record, a swap takes three offsets
		home.commit("app", "orders", int64(3*swap+1), 0)
		home.must(ofTopic, "orders", "link=far")
		if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		open.Close()
		other.until("the end of the transaction", fmt.Sprint(3*swap+2), func() string {
			view := other.state(wire.DescribeConfigsRequestLink{Source: true, Topics: []string{"orders"}}).Source
			return fmt.Sprint(view.SourceTopics[0].SourcePartitions[0].StableOffset)
		})
		other.catchesUp(home, "orders")
		home.commitOnceMore() // the older offset of the other side must not come back
		other.commitOnceMore()
		other.promote("orders")
		other.hasCommitted("app", "orders", 0, fmt.Sprint(3*swap+1, "m"))
		other.commit("app", "orders", int64(3*swap), 0)
		home.hasCommitted("app", "orders", 0, fmt.Sprint(3*swap, "m"))
		home.catchesUp(other, "orders")
		home, other = other, home
	}
	home.reads("orders", 0, strings.Join(want, " "))
	other.reads("orders", 0, strings.Join(want, " "))
}

// After a forced promotion the old side has records that were never copied. It deletes them only on request.
func TestTheWayBackCutsOnRequest(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, here := newSite(t, 1), newSite(t, 1)
	old.CreateTopic("orders", 1)
	old.write("orders", 0, "a")
	here.link(old, "link.topics=orders")
	here.catchesUp(old, "orders")
	here.promote("orders")
	old.write("orders", 0, "lost", "lost")
	here.write("orders", 0, "b")
	old.link(here)
	old.must(ofTopic, "orders", "link=far")
	old.hasLink("orders", 2, func(l *wire.DescribeLogDirsResponseLink) int64 { return l.Cut })
	old.must(ofTopic, "orders", "link.cut=2")
	old.until("link.cut", "false", func() string { return fmt.Sprint(strings.Contains(old.settings(ofTopic, "orders"), "link.cut")) })
	old.catchesUp(here, "orders")
	old.reads("orders", 0, "0=a 2=b")
}

// MILLRACE_LINK_PARTITIONS=1000 makes it the size of a company's move, on three brokers, with 100 groups that each read all partitions.
func TestManyPartitionsAndGroupsArePromoted(t *testing.T) {
	t.Parallel()
	size, _ := strconv.Atoi(os.Getenv("MILLRACE_LINK_PARTITIONS"))
	brokers := 3
	if size == 0 {
		size, brokers = 20, 1
	}
	source, here := newSite(t, 1), newSite(t, brokers, kafkatest.Controllers(1))
	source.CreateTopic("orders", int32(size))
	var partitions []int32
	var records []*kgo.Record
	for p := range int32(size) {
		partitions, records = append(partitions, p), append(records, &kgo.Record{Topic: "orders", Partition: p})
	}
	if err := source.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	here.link(source, "link.topics=orders", "link.groups=.*")
	here.must(ofLink, "far", "link.refresh.ms=600000") // only the last commit brings the offsets
	here.catchesUp(source, "orders")
	for g := range size / 10 {
		source.commit(fmt.Sprint("app", g), "orders", 1, partitions...)
	}
	begun := time.Now()
	here.commitOnceMore()
	committed := time.Since(begun)
	here.promote("orders")
	here.write("orders", int32(size-1), "first")
	t.Logf("%d partitions and %d groups: %s for the offsets, %s until the first write", size, size/10, committed, time.Since(begun))
	for g := range size / 10 {
		here.hasCommitted(fmt.Sprint("app", g), "orders", int32(size-1), "1m")
	}
}
