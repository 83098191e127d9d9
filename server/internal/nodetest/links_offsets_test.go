package nodetest_test

import (
	"crypto/rand"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A copy that waits for link.rate does not hear of new records, so it looks complete.
func TestAnOffsetInRecordsThatTheCopyHasNotHeardOfIsPending(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 1)
	large := make([]byte, 64<<10)
	rand.Read(large) // so that it does not shrink by compression
	source.write("orders", 0, string(large))
	here.link(source, "link.topics=orders", "link.groups=app", "link.rate=100")
	here.catchesUp(source, "orders")
	source.write("orders", 0, "a", "b")
	source.commit("app", "orders", 3, 0)
	here.hasCommitted("another", "orders", 0, "none") // the coordinators have loaded
	var groups []wire.DescribeConfigsResponseCopiedGroups
	here.until("the groups of a round", "1", func() string {
		groups = here.state(wire.DescribeConfigsRequestLink{Commit: true}).CopiedGroups
		return strconv.Itoa(len(groups))
	})
	if at := here.committed("app", "orders", 0); groups[0].Pending == 0 && at != "3m" {
		t.Errorf("the offset here is %s, and the link reports %+v", at, groups)
	}
}

// A client has committed the old side's offset while the topic was written there.
func TestOffsetsFollowAfterARestartOfATopicThatCameBack(t *testing.T) {
	t.Parallel()
	old, here := newSite(t, 1), newSite(t, 1)
	old.CreateTopic("orders", 1)
	old.write("orders", 0, "a", "b")
	old.commit("app", "orders", 1, 0)
	here.link(old, "link.topics=orders", "link.groups=app")
	here.catchesUp(old, "orders")
	here.hasCommitted("app", "orders", 0, "1m")
	here.promote("orders")
	old.link(here, "link.groups=app")
	old.must(ofTopic, "orders", "link=far")
	old.must(ofTopic, "orders", "link.restart=true")
	old.until("the restart", "false", func() string {
		return strconv.FormatBool(strings.Contains(old.settings(ofTopic, "orders"), "link.restart"))
	})
	here.commit("app", "orders", 2, 0)
	old.hasCommitted("app", "orders", 0, "2m")
}

func TestOffsetsFollowDuringATransaction(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 1)
	source.write("orders", 0, "a", "b")
	source.commit("app", "orders", 1, 0)
	producer := source.begin("app", "orders", "c")
	id, epoch, _ := producer.ProducerID(t.Context())
	request := &kmsg.TxnOffsetCommitRequest{TransactionalID: "app", Group: "app", ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 2}}}}}
	response, err := request.RequestWith(t.Context(), source.Client(kgo.MaxVersions(kversion.V4_0_0())))
	if err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatal(response, err)
	}
	here.link(source, "link.topics=orders", "link.groups=app")
	here.hasCommitted("app", "orders", 0, "1m")
	here.plans(links.Choice{}, false, linkproto.InTransaction)
}

// follows waits until a round has copied another commit of the group app.
func (s *site) follows(source *site, at int64) {
	s.t.Helper()
	source.commit("app", "orders", at, 0)
	s.hasCommitted("app", "orders", 0, strconv.FormatInt(at, 10)+"m")
}

func TestALinkMovesNoGroupForwardThatHasBegunHere(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.commit("indexer", "orders", 1, 0)
	standby.startShareGroup("orders", 1)
	primary.commit("indexer", "orders", 2, 0)
	primary.startShareGroup("orders", 2)
	for _, group := range []string{"indexer", "workers"} {
		standby.plans(links.Choice{}, false, "the group "+group+" lacks the source's offset in 1 partition, and is left alone: it has run in both")
	}
	standby.hasCommitted("indexer", "orders", 0, "1m")
	standby.startsAt(1)

	primary.commit("indexer", "orders", 0, 0)
	standby.hasCommitted("indexer", "orders", 0, "0m") // it is still moved back
	primary.commit("indexer", "orders", 2, 0)
	standby.follows(primary, 2)
	standby.follows(primary, 1)
	standby.hasCommitted("indexer", "orders", 0, "0m")

	standby.succeeds(standby.admin.DeleteGroup(t.Context(), "indexer"))
	standby.hasCommitted("indexer", "orders", 0, "2m")
	standby.commit("indexer", "orders", 1, 0) // this continues from the link's offset
	standby.hasCommitted("indexer", "orders", 0, "2m")
}

func TestAConsumerGroupThatAdvancesInBothClustersIsNotMovedForward(t *testing.T) {
	primary, standby := standbyPair(t)
	var members []*kgo.Client
	for _, s := range []*site{primary, standby} {
		members = append(members, s.Client(kgo.ConsumerGroup("app"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()))
	}
	var written int64
	standby.until("whether the link has marked the group", "true", func() string {
		primary.write("orders", 0, "c")
		written++
		for _, member := range members {
			standby.succeeds(nil, member.CommitRecords(t.Context(), member.PollFetches(t.Context()).Records()...))
		}
		return strconv.FormatBool(strings.Contains(standby.state(wire.DescribeConfigsRequestLink{Commit: true}).CopiedGroups[0].Note, "run in both"))
	})
	for _, member := range members {
		member.Close()
	}
	primary.write("orders", 0, "d")
	primary.commit("app", "orders", written+3, 0)
	standby.catchesUp(primary, "orders")
	standby.plans(links.Choice{}, false, "the group app lacks the source's offset in 1 partition, and is left alone: it has run in both")
	if at := standby.committed("app", "orders", 0); at == strconv.FormatInt(written+3, 10)+"m" { // it may have been moved back
		t.Errorf("the group has the source's offset %s", at)
	}
}
