package nodetest_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
)

// plans waits until the plan of a promotion is ready or not, and has a finding with a text.
func (s *site) plans(c links.Choice, ready bool, text string) {
	s.t.Helper()
	s.until("the plan", text, func() string {
		link, err := links.Open(s.t.Context(), s.client, "far")
		if err != nil {
			return err.Error()
		}
		plan, err := link.Plan(s.t.Context(), c)
		if err == nil && plan.Ready == ready && mentions(plan.Findings, text) {
			return text
		}
		return fmt.Sprintf("%+v, %v", plan, err)
	})
}

func mentions(findings []links.Finding, text string) bool {
	return slices.ContainsFunc(findings, func(f links.Finding) bool { return strings.Contains(f.Text, text) })
}

// linkedGroup returns a copy of two records, of which the group app has read the first.
func linkedGroup(t *testing.T) (source, here *site) {
	source, here = newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 1)
	source.write("orders", 0, "a", "b")
	source.commit("app", "orders", 1, 0)
	here.link(source, "link.topics=orders", "link.groups=app")
	here.hasCommitted("app", "orders", 0, "1m")
	here.catchesUp(source, "orders")
	return source, here
}

func TestNoCopyOfAPausedLinkIsReady(t *testing.T) {
	t.Parallel()
	_, here := linkedGroup(t)
	here.must(kafka.ResourceLink, "far", "link.paused=true")
	here.must(ofTopic, "orders", "link.paused") // the records are copied again, but no offsets
	here.until("the pause", "false", func() string { return fmt.Sprint(strings.Contains(here.settings(ofTopic, "orders"), "paused")) })
	here.plans(links.Choice{}, false, "the copy is paused")
	here.until("the note of verify", "true", func() string {
		findings, _ := here.open().Verify(t.Context(), nil, func(links.Verified) {}, nil)
		return fmt.Sprint(mentions(findings, "does not look for new topics"))
	})
}

func TestTheChecksNameOffsetsThatTheSourceHasDeleted(t *testing.T) {
	t.Parallel()
	source, here := linkedGroup(t)
	source.until("the group's offset", "none", func() string {
		_, _ = source.admin.DeleteGroup(t.Context(), "app") // the offset shows the result
		return source.committed("app", "orders", 0)
	})
	here.plans(links.Choice{}, true, "the group app has offsets in orders here, and none at the source")
	// A backup's source does not list the offsets of share groups, so it would seem to lack them.
	if plan, err := here.open().Plan(t.Context(), links.Choice{FromBackup: true}); err != nil || mentions(plan.Findings, "none at the source") {
		t.Errorf("the plan of a restore is %+v, %v", plan, err)
	}
}

func TestAPromotionWithoutTheGroupsOfALostCoordinator(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source := newSite(t, 2, kafkatest.Controllers(1), kafkatest.Property("offsets.topic.replication.factor", "1"))
	here := newSite(t, 1)
	source.CreateTopic("orders", 1)
	source.commit("app", "orders", 0, 0)
	here.link(source, "link.topics=orders", "link.groups=.*")
	here.hasCommitted("app", "orders", 0, "0m")
	source.StopNode(2)
	here.plans(links.Choice{IgnoreGroups: true}, false, "--unset link.groups")

	link, err := links.Open(t.Context(), here.client, "far")
	if err != nil {
		t.Fatal(err)
	}
	here.until("the advice", "<nil>", func() string {
		_, err := link.Alter(t.Context(), nil, []string{kafka.LinkGroups}, false)
		return fmt.Sprint(err)
	})
	here.plans(links.Choice{IgnoreGroups: true}, true, "did not report all groups")
	here.hasCommitted("app", "orders", 0, "0m")
}

func (s *site) open() (link *links.Link) {
	s.t.Helper()
	s.until("the link", "<nil>", func() string {
		var err error
		link, err = links.Open(s.t.Context(), s.client, "far")
		return fmt.Sprint(err)
	})
	return link
}

// deleteOrders deletes the records of the topic orders below an offset.
func (s *site) deleteOrders(below int64) {
	s.t.Helper()
	s.until("the deletion", "<nil> <nil>", func() string {
		deleted, err := s.admin.DeleteRecords(s.t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: below}}})
		return fmt.Sprint(err, deleted.Error())
	})
}

func TestVerifyFindsLateWritesWhateverIsDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, deletes := range []string{"source", "here"} {
		t.Run(deletes, func(t *testing.T) {
			t.Parallel()
			source, here := linkedGroup(t)
			here.promote("orders")
			here.write("orders", 0, "c", "d")
			here.verifies(here.open(), "2 []")
			source.write("orders", 0, "late")
			map[string]*site{"source": source, "here": here}[deletes].deleteOrders(3)
			here.verifies(here.open(),
				"0 [partition 0, offset 2: 1 record reached the source after the promotion, or a forced one did not wait]")
		})
	}
}

// A forgotten producer creates the topic again, and its records get offsets that are deleted here.
func TestVerifyFindsRecordsInATopicThatWasCreatedAgain(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, want := range map[string]string{
		"with ids":    "the source has another topic of this name, with records that were not copied",
		"without ids": "the source ends before the copy did, and may have other records than those that were deleted here",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := oldSource{versions: kversion.Stable()}
			if name == "without ids" {
				old.versions = kversion.V2_7_0()
			}
			source, settings := old.start(t)
			here := newSite(t, 1)
			write := func(value string) {
				producer := source.Client(append(slices.Clone(impatient), kgo.Dialer(new(net.Dialer).DialContext))...)
				defer producer.Close()
				if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			write("a")
			write("b")
			here.must(kafka.ResourceLink, "far", settings...)
			here.hasLink("orders", 2, func(l *wire.DescribeLogDirsResponseLink) int64 { return l.HighWatermark })
			here.promote("orders")
			here.deleteOrders(2)
			here.verifies(here.open(), "0 []")
			if _, err := source.admin.DeleteTopic(t.Context(), "orders"); err != nil {
				t.Fatal(err)
			}
			source.until("the new topic", "<nil>", func() string {
				_, err := source.admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
				return fmt.Sprint(err)
			})
			here.verifies(here.open(), "0 []")
			write("late")
			here.verifies(here.open(), "0 [partition 0, offset 0: "+want+"]")
		})
	}
}

// The source acknowledges a record with acks=1, and its high watermark stands still while the ISR is too small.
func TestTheChecksFindRecordsAboveTheHighWatermark(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 2, kafkatest.Controllers(1)), newSite(t, 1)
	create := kmsg.NewPtrCreateTopicsRequest() // broker 1 leads throughout: a new leader would not report its watermark
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}}}}
	if created, err := create.RequestWith(t.Context(), source.client); err != nil || created.Topics[0].ErrorCode != 0 {
		t.Fatal(created, err)
	}
	source.write("orders", 0, "a")
	here.link(source, "link.topics=orders")
	here.catchesUp(source, "orders")
	source.StopNode(2)
	producer := source.Client(append(slices.Clone(impatient), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())...)
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("b")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	here.plans(links.Choice{IgnoreGroups: true}, false, linkproto.Uncommitted+": orders")
	here.promote("orders")
	here.until("the findings of verify", "true", func() string {
		findings, _ := here.open().Verify(t.Context(), nil, func(links.Verified) {}, nil)
		late := func(f links.Finding) bool { return f.Blocks && f.Text == linkproto.UncommittedLate+": orders" }
		return fmt.Sprint(slices.ContainsFunc(findings, late))
	})
}

// The group has moved with another topic, so the link cannot give it the offsets in this one.
func TestAGroupWithMembersHereLosesNoOffsets(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("orders", 1)
	source.write("orders", 0, "a")
	source.commit("app", "orders", 1, 0)
	here.CreateTopic("prices", 1)
	here.write("prices", 0, "p")
	member := here.Client(append(slices.Clone(impatient), kgo.ConsumerGroup("app"), kgo.ConsumeTopics("prices"))...)
	here.until("the member", "1", func() string { return fmt.Sprint(member.PollFetches(t.Context()).NumRecords()) })
	here.link(source, "link.topics=orders", "link.groups=app")
	here.plans(links.Choice{}, false, "the group app lacks the source's offset in 1 partition, and is left alone")
	here.plans(links.Choice{IgnoreGroups: true, IgnoreProducerIDs: true}, true, "it has members here")
	member.Close()
	here.hasCommitted("app", "orders", 0, "1m")
}

// The link has copied an offset before the group moved with another topic. The group then reads on at the source.
func TestAGroupWithMembersHereKeepsNoOldOffset(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := linkedGroup(t)
	here.CreateTopic("prices", 1)
	here.write("prices", 0, "p")
	member := here.Client(append(slices.Clone(impatient), kgo.ConsumerGroup("app"), kgo.ConsumeTopics("prices"))...)
	here.until("the member", "1", func() string { return fmt.Sprint(member.PollFetches(t.Context()).NumRecords()) })
	here.plans(links.Choice{}, true, "it has members here")
	source.commit("app", "orders", 2, 0)
	const lacks = "the group app lacks the source's offset in 1 partition, and is left alone"
	here.plans(links.Choice{}, false, lacks)
	here.plans(links.Choice{IgnoreGroups: true}, true, lacks)
	member.Close()
	here.hasCommitted("app", "orders", 0, "2m")
}

// A consumer that has moved before the promotion is further here than at the source.
func TestAGroupThatReadsTheCopyBlocksNoPromotion(t *testing.T) {
	t.Parallel()
	_, here := linkedGroup(t)
	member := here.Client(append(slices.Clone(impatient), kgo.ConsumerGroup("app"), kgo.ConsumeTopics("orders"))...)
	here.until("the member", "1", func() string { return fmt.Sprint(member.PollFetches(t.Context()).NumRecords()) })
	here.until("its commit", "<nil>", func() string { return fmt.Sprint(member.CommitUncommittedOffsets(t.Context())) })
	here.plans(links.Choice{}, true, "it has members here")
}

// After the swap, the side that has the first record would follow the log start of the side that lacks it.
func TestNoSwapToACopyThatBeginsLater(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, home := linkedGroup(t)
	home.promote("orders")
	home.write("orders", 0, "c")
	old.deleteOrders(1)
	old.link(home)
	old.must(ofTopic, "orders", "link=far")
	old.catchesUp(home, "orders")

	if _, err := home.open().Back(t.Context(), []string{"orders"}, 0); !strings.Contains(fmt.Sprint(err), "lacks the first 1 record") {
		t.Errorf("the way back: %v", err)
	}
	old.verifies(old.open(), "2 [partition 0, offset 0: the records are only at the source]")
	old.plans(links.Choice{IgnoreGroups: true}, false, "lacks the first 1 record")
	home.reads("orders", 0, "0=a 1=b 3=c")
}

// `link back` reads the starts in the same way. It would otherwise accept a swap that deletes the first records when the leader returns.
func TestAPartitionWithoutALeaderHasNoKnownStart(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 2, kafkatest.Controllers(1))
	source.CreateTopic("orders", 1)
	here.link(source, "link.topics=orders", "link.replication.factor=1")
	here.catchesUp(source, "orders")
	here.until("the stop of the leader", "true", func() string {
		parts := here.topic("orders").Partitions
		led := len(parts) > 0 && parts[0].LeaderID > 0
		if led {
			here.StopNode(int(parts[0].LeaderID))
		}
		return fmt.Sprint(led)
	})
	here.plans(links.Choice{}, false, "it is not known where the copies begin: partition 0 of orders")
}

func TestTheWayBackCountsWhatTheOtherSideHasDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, home := linkedGroup(t)
	home.promote("orders")
	home.write("orders", 0, "c", "d")
	old.link(home)
	loses := func(want string) {
		t.Helper()
		old.until("the plan", want, func() string {
			all, err := old.open().PlanBack(t.Context(), nil)
			if err != nil {
				return err.Error()
			}
			return fmt.Sprint(all[0].Lost, all[0].MaxTruncate)
		})
	}
	loses("0 0")
	home.deleteOrders(1)
	loses("1 1")
	if _, err := old.open().Back(t.Context(), nil, 0); !strings.Contains(fmt.Sprint(err), "has 1 record that the source of far lacks") {
		t.Fatalf("the way back: %v", err)
	}
	old.write("orders", 0, "late")
	loses("2 2")
	home.deleteOrders(4)
	loses("3 3")
}

// lossyConn drops the first DescribeLogDirs request of a client.
type lossyConn struct {
	net.Conn
	dropped *atomic.Bool
}

func (c lossyConn) Write(request []byte) (int, error) {
	if len(request) > 5 && kmsg.Key(request[5]) == kmsg.DescribeLogDirs && !c.dropped.Swap(true) {
		return len(request), nil
	}
	return c.Conn.Write(request)
}

func TestASwapOutlastsAReportThatTimesOut(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, command := range []string{"promote", "force", "back"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			old, here := linkedGroup(t)
			if command == "back" {
				old.link(here)
				here = old
			}
			here.open()
			var dropped atomic.Bool
			client := here.Client(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := here.Dialer()(ctx, network, address)
				return lossyConn{conn, &dropped}, err
			}))
			link, err := links.Open(t.Context(), client, "far")
			switch {
			case err != nil:
			case command == "back":
				_, err = link.Back(t.Context(), nil, 0)
			default:
				_, err = link.Promote(t.Context(), links.Choice{Force: command == "force"}, time.Minute, nil)
			}
			if err != nil || !dropped.Load() {
				t.Errorf("got %v; a request was dropped: %v", err, dropped.Load())
			}
		})
	}
}

// promotingConn calls promoted before each DescribeConfigs request that follows a change of settings.
type promotingConn struct {
	net.Conn
	altered  *atomic.Bool
	promoted func()
}

func (c promotingConn) Write(request []byte) (int, error) {
	switch {
	case len(request) <= 5:
	case kmsg.Key(request[5]) == kmsg.IncrementalAlterConfigs:
		c.altered.Store(true)
	case kmsg.Key(request[5]) == kmsg.DescribeConfigs && c.altered.Load():
		c.promoted()
	}
	return c.Conn.Write(request)
}

func TestTheSourceChangesDuringAPromotion(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, swap := range map[string]bool{"it takes a record": false, "it follows in a swap": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, here := linkedGroup(t)
			if here.open(); swap {
				source.link(here)
				if _, err := source.open().Back(t.Context(), nil, 0); err != nil {
					t.Fatal(err)
				}
			}
			var altered atomic.Bool
			promoted := sync.OnceFunc(func() {
				if here.opened("orders"); swap {
					here.write("orders", 0, "c")
					source.catchesUp(here, "orders")
				} else {
					source.write("orders", 0, "late")
				}
			})
			link, err := links.Open(t.Context(), here.Client(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := here.Dialer()(ctx, network, address)
				return promotingConn{conn, &altered, promoted}, err
			})), "far")
			if err != nil {
				t.Fatal(err)
			}
			done, err := link.Promote(t.Context(), links.Choice{}, time.Minute, nil)
			if err != nil || done.Incomplete() == swap || mentions(done.Findings, "took 1 record") == swap {
				t.Errorf("got %+v, %v", done, err)
			}
		})
	}
}

// No record tells the copy that its source has the leader epoch of a promotion.
func TestVerifyFindsLateWritesAtASourceThatWasPromotedAndEmptied(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	_, source := linkedGroup(t)
	source.promote("orders")
	source.write("orders", 0, "c")
	source.deleteOrders(4)
	here := newSite(t, 1)
	here.link(source, "link.topics=orders")
	here.catchesUp(source, "orders")
	here.plans(links.Choice{IgnoreGroups: true}, true, "")
	here.promote("orders")
	here.write("orders", 0, "d", "e")
	source.write("orders", 0, "late")
	here.deleteOrders(5)
	here.verifies(here.open(), "0 [partition 0, offset 4: 1 record reached the source after the promotion, or a forced one did not wait]")
}

// The epochs of two promoted copies are up to a million apart, and neither log has an earlier one.
func TestTheWayBackBetweenTwoPromotedCopies(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, one := linkedGroup(t)
	other := newSite(t, 1)
	other.link(source, "link.topics=orders")
	other.catchesUp(source, "orders")
	pairs := map[*site]*site{one: other, other: one}
	for s, peer := range pairs {
		s.promote("orders")
		s.write("orders", 0, "c", "d")
		s.deleteOrders(4)
		s.must(ofLink, "peer", "bootstrap.servers="+peer.Addrs()[0])
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for s := range pairs {
		s.until("the plan", "1", func() string {
			link, err := links.Open(ctx, s.client, "peer")
			if err != nil {
				return err.Error()
			}
			all, err := link.PlanBack(ctx, nil)
			if err != nil {
				return err.Error()
			}
			return fmt.Sprint(all[0].Lost)
		})
	}
}
