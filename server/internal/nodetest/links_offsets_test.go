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
