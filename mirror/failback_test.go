package mirror_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/access"
	clusterlinks "github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// failbackWorld has the manual's file. Its clusters listen on loopback, because a link cannot reach one in memory.
func failbackWorld(t *testing.T) (w *world, old, home *site) {
	props, err := worker.ReadFile("../docs/examples/mirror/back-to-kafka.properties")
	w = &world{T: t, sites: map[string]*site{}, props: props}
	w.must(err)
	for _, name := range []string{"kafka", "millrace"} {
		c := kafkatest.Start(t, kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("super.users", "User:ANONYMOUS"),
			kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
		client := c.Client(kgo.MetadataMinAge(10 * time.Millisecond))
		w.sites[name] = &site{c, w, name, client, kadm.NewClient(client)}
		w.set(name + ".bootstrap.servers=" + name + ":1")
	}
	for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,config.storage.,offset.storage.,status.storage.", ",") {
		w.set(of + "replication.factor=1")
	}
	w.set("offset.storage.partitions=1", "status.storage.partitions=1", "refresh.topics.interval.seconds=1", "millrace->kafka.topics=t-.*")
	layout, err := mirror.Parse(w.props)
	w.must(err)
	w.runner = &mirror.Runner{Layout: layout, Client: w.options, Log: w.log()}
	return w, w.sites["kafka"], w.sites["millrace"]
}

func (s *site) trim(topic string, before int64) {
	deleted, err := s.admin.DeleteRecords(s.w.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: before}}})
	s.w.must(err)
	s.w.must(deleted.Error())
}

func TestAFailbackAppendsToTheLinksSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	w, old, home := failbackWorld(t)
	first := []string{"t-busy", "t-quiet", "t-expired", "t-stray"}
	for _, topic := range append(first, "t-second", "t-linked") {
		old.CreateTopic(topic, 1, "flush.messages", "7")
		old.write(topic, 5)
	}
	for _, s := range []*site{old, home} {
		w.must(access.AddRules(t.Context(), s.client, []access.Rule{rule("User:owner", kmsg.ACLOperationAll, "t-busy")}))
	}
	old.trim("t-expired", 5)
	old.commit("nightly", "t-expired", 5)
	old.commit("billing", "t-busy", 2)
	old.commit("replay", "t-busy", 4)
	link, err := clusterlinks.Create(t.Context(), home.client, "eu",
		map[string]string{kafka.LinkServers: old.Addrs()[0], kafka.LinkTopics: ".*", kafka.LinkGroups: ".*"}, false)
	w.must(err)
	cutOver := func(topics ...string) {
		await(t, "the copies", func() bool {
			copies, _ := link.Topics(t.Context())
			return !slices.ContainsFunc(topics, func(topic string) bool { return !slices.Contains(copies, topic) })
		})
		_, err := link.Promote(t.Context(), clusterlinks.Choice{Topics: topics}, time.Minute, func([]clusterlinks.Finding) {})
		w.must(err)
	}
	arrives := func(topic string, n int) {
		await(t, "the records of "+topic, func() bool { return len(old.records(topic)) >= n })
	}
	cutOver(first...)
	old.write("t-stray", 1)
	home.CreateTopic("t-new", 1)
	for _, topic := range []string{"t-busy", "t-expired", "t-stray", "t-new"} {
		home.write(topic, 3)
	}
	stop := begin(t, w.runner)
	arrives("t-busy", 8)
	w.differs(false, "t-second is not copied: it is still a linked topic")
	w.differs(true, "t-stray is not copied: partition 0: the target was written to after the promotion, at the offsets 5 to 5")
	w.is("the refused topic", len(old.records("t-stray")), "6")
	drop(t, old.Cluster, "t-stray")
	cutOver("t-second")
	home.write("t-second", 1)
	arrives("t-second", 6)

	stop()
	home.trim("t-quiet", -1) // with the control record, which is no gap
	home.write("t-busy", 2)
	begin(t, w.runner)
	home.commit("billing", "t-busy", 7)
	home.commit("audit", "t-busy", 3)
	home.commit("audit", "t-new", 0)
	home.commit("early", "t-linked", 4)
	w.promote(old)
	w.verify()
	w.is("a setting that the link has not copied", old.config("t-busy", "flush.messages"), "7")
	w.is("the ACLs", old.users("t-busy"), "[owner]")
	counts := map[string]int{"t-busy": 10, "t-quiet": 5, "t-expired": 3, "t-stray": 8, "t-new": 3, "t-second": 6, "t-linked": 5}
	for topic, want := range counts {
		if got := len(old.records(topic)); got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
	w.is("the offsets", []int64{old.offset("nightly", "t-expired"), old.offset("audit", "t-busy"), old.offset("audit", "t-new"),
		old.offset("early", "t-linked"), old.offset("billing", "t-busy") - old.records("t-busy")[6].Offset}, "[5 3 0 4 0]")

	home.commit("replay", "t-busy", 1)
	w.differs(true, `"replay" has offset 4 of t-busy-0 in kafka instead of 1: it would skip records`)

	old.write("t-quiet", 1)
	old.write("t-busy", 1)
	home.write("t-busy", 1)
	arrives("t-busy", 12)
	w.differs(true, "t-quiet-0 was written to in kafka after the promotion")
	w.differs(true, "t-busy-0 was written to in kafka after the promotion")
}
