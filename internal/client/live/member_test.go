package live_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// member returns a consumer that commits only on request.
func (b bench) member(options ...kgo.Opt) *live.Consumer {
	c := live.NewConsumer(live.ConsumerConfig{})
	b.must(c.Join(live.Membership{Open: b.opener(options...)}))
	b.Cleanup(c.Close)
	return c
}

func (b bench) opener(options ...kgo.Opt) live.Opener {
	return func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(slices.Concat(b.KafkaOpts(), []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, options, more)...)
	}
}

// consume polls for a minute, and returns the numbers of the records and the notices.
func (b bench) consume(c *live.Consumer) (numbers []int, notices []string) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		polled := c.Poll(ctx, 0)
		for _, n := range polled.Notices {
			notices = append(notices, n.String())
		}
		for _, batch := range polled.Batches {
			for _, r := range batch.Records {
				n, err := strconv.Atoi(strings.TrimSpace(string(r.Value)))
				b.must(err)
				numbers = append(numbers, n)
			}
		}
	}
	return numbers, notices
}

func (b bench) expectFrom(c *live.Consumer, numbers []int, notices ...string) {
	b.Helper()
	if got, told := b.consume(c); !slices.Equal(got, numbers) || !slices.Equal(told, notices) {
		b.Errorf("read %v with notices %q, want %v with %q", got, told, numbers, notices)
	}
}

func TestAConsumerReportsEachEventOnce(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, open := range map[string]func(bench) *live.Consumer{
		"whole topic": func(b bench) *live.Consumer {
			c := live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Reset: cursor.Latest}})
			b.must(c.Open(b.opener()))
			b.Cleanup(c.Close)
			c.Follow("t")
			return c
		},
		"group": func(b bench) *live.Consumer {
			return b.member(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		},
		"pattern": func(b bench) *live.Consumer {
			return b.member(kgo.ConsumeTopics("^t$"), kgo.ConsumeRegex(), kgo.ConsumerGroup("g"),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(b bench) {
				b.CreateTopic("t", 1)
				w := b.writer(live.WriterConfig{})
				b.write(w, 9)
				c, first := open(b), cursor.Partition{Topic: "t"}
				b.expectFrom(c, nil)
				b.write(w, 0, 1)
				b.expectFrom(c, []int{0, 1})

				b.recreate(1)
				b.write(w, 2, 3, 4)
				b.expectFrom(c, []int{2, 3, 4}, replaced) // from the start, though the consumer began at the end

				c.Pause(first, true)
				b.expectFrom(c, nil)
				b.write(w, 5, 6, 7)
				_, err := b.admin.DeleteRecords(b.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 5}}})
				b.must(err)
				c.Pause(first, false)
				b.expectFrom(c, []int{7}, "offsets 3 to 4 of t-0 were deleted before they were read")

				_, err = b.admin.CreatePartitions(b.Context(), 1, "t")
				b.must(err)
				added := &kgo.Record{Topic: "t", Partition: 1, Value: []byte("8")}
				b.must(b.writer(live.WriterConfig{}).ProduceSync(b.Context(), added).FirstErr())
				b.expectFrom(c, []int{8}, "topic t has grown from 1 to 2 partitions")

				c.Seek(map[cursor.Partition]int64{first: 0})
				b.expectFrom(c, nil, "offsets 0 to 4 of t-0 were deleted before they were read",
					"offsets 5 to 5 of t-0 are left out, as auto.offset.reset says")
			})
		})
	}
}

func TestARevocationWaitsForTheOwnersBatch(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		c := live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Commits: cursor.Automatic}})
		b.must(c.Join(live.Membership{Open: b.opener(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.Balancers(kgo.RangeBalancer()),
			kgo.AutoCommitInterval(time.Hour))}))
		defer c.Close()
		batch := c.Poll(b.Context(), 1).Batches[0]
		c.Client().ForceRebalance()
		time.Sleep(10 * time.Second)
		c.Finish(batch.Lease, batch.Next)
		c.Release()
		time.Sleep(time.Second)
		stored, err := b.admin.FetchOffsets(b.Context(), "g")
		if b.must(err); stored["t"][0].At != 1 {
			b.Errorf("the revocation has committed %v", stored["t"])
		}
		b.expectFrom(c, []int{2})
	})
}

// A group with members refuses the commits of others, so a consumer must not wait until its start is committed.
func TestAConsumerReadsAlthoughItsStartIsRefused(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.CreateTopic("other", 1)
		b.expectFrom(b.member(kgo.ConsumeTopics("other"), kgo.ConsumerGroup("g")), nil)
		c := live.NewConsumer(live.ConsumerConfig{Group: "g", Policy: cursor.Policy{Reset: cursor.Latest, Commits: cursor.ByOwner}})
		b.must(c.Open(b.opener()))
		defer c.Close()
		b.must(c.AssignNow(b.Context(), []cursor.Partition{{Topic: "t"}}))
		b.write(b.writer(live.WriterConfig{}), 1)
		if got, notices := b.consume(c); len(got) != 1 || len(notices) != 1 || !strings.Contains(notices[0], "was not committed") {
			b.Errorf("read %v with notices %q", got, notices)
		}
	})
}

func TestAMemberGetsAReplacedTopicThatItHasNeverRead(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		member := []kgo.Opt{kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())}
		owner := b.Client(member...)
		time.Sleep(10 * time.Second)
		r := b.member(member...)
		b.expectFrom(r, nil)
		b.recreate(1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		_, err := live.Describe(b.Context(), r.Client(), "t") // as the watch does; kgo then has no name for the old id
		b.must(err)
		owner.Close()
		if got, notices := b.consume(r); len(got) != 2 {
			b.Errorf("read %v with notices %q", got, notices)
		}
	})
}

// lagging is a connection to a broker that does not know the id of a topic until a certain time.
type lagging struct {
	net.Conn
	id    []byte
	until time.Time
}

func (c lagging) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.OffsetFetch && time.Now().Before(c.until) {
		request = bytes.ReplaceAll(request, c.id, bytes.Repeat([]byte{7}, len(c.id)))
	}
	return c.Conn.Write(request)
}

func (c lagging) Read(response []byte) (int, error) {
	n, err := c.Conn.Read(response)
	copy(response, bytes.ReplaceAll(response[:n], bytes.Repeat([]byte{7}, len(c.id)), c.id))
	return n, err
}

// lag returns the option of a client whose coordinator learns of the topic t after some time.
func (b bench) lag(d time.Duration) kgo.Opt {
	topics, err := live.Describe(b.Context(), b.Client(), "t")
	b.must(err)
	id, until := topics["t"].ID, time.Now().Add(d)
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := b.Dialer()(ctx, network, address)
		return lagging{conn, id[:], until}, err
	})
}

func TestAMemberReadsATopicThatItsCoordinatorLearnsOfLate(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		r := b.member(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), b.lag(20*time.Second))
		b.expectFrom(r, []int{1, 2}, "topic t was not found; waiting for it")
	})
}

func TestAMemberReadsItsOtherTopicsWhileOneIsRefused(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.CreateTopic("other", 1)
		b.must(b.Client().ProduceSync(b.Context(), &kgo.Record{Topic: "other", Value: []byte("1")}).FirstErr())
		r := b.member(kgo.ConsumeTopics("t", "other"), kgo.ConsumerGroup("g"), kgo.Balancers(kgo.RangeBalancer()),
			b.lag(time.Hour))
		clients := map[*kgo.Client]bool{}
		ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
		defer cancel()
		read := 0
		for ctx.Err() == nil {
			read += r.Poll(ctx, 0).NumRecords()
			clients[r.Client()] = true
		}
		if read == 0 || len(clients) > 3 {
			b.Errorf("%d clients read %d records in a minute", len(clients), read)
		}
	})
}

func TestAMemberReadsADeniedTopicAgainAlthoughAnotherWasDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
			kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
		b := bench{t, c, kadm.NewClient(c.Client())}
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		for attempt := range 3 {
			b.CreateTopic("other", 1)
			rule := kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts("*").Operations(kadm.OpAll)
			var once sync.Once
			r := live.NewConsumer(live.ConsumerConfig{Assigned: func([]cursor.Partition) {
				once.Do(func() {
					_, denied := b.admin.CreateACLs(b.Context(), rule)
					if _, err := b.admin.DeleteTopic(b.Context(), "other"); errors.Join(denied, err) != nil {
						b.Error(denied, err)
					}
				})
			}})
			b.must(r.Join(live.Membership{Open: b.opener(kgo.ConsumeTopics("t", "other"), kgo.ConsumerGroup(strconv.Itoa(attempt)))}))
			b.Cleanup(r.Close)
			before, _ := b.consume(r)
			_, err := b.admin.DeleteACLs(b.Context(), rule)
			b.must(err)
			after, notices := b.consume(r)
			if len(before) != 0 || len(after) != 2 || slices.Contains(notices, live.Notice{Kind: live.Replaced, Topic: "t"}.String()) {
				b.Fatalf("read %v without the right, and %v with it, with notices %q", before, after, notices)
			}
			r.Close()
		}
	})
}

// The group has no offsets, so only the consumer knows where the end was when it began.
func TestAMemberThatBeganAtTheEndMissesNothingWhenItJoinsAgain(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, fate := range []string{"idle", "read", "replaced, too"} {
		t.Run(fate, func(t *testing.T) {
			run(t, func(b bench) {
				b.CreateTopic("t", 1)
				b.CreateTopic("other", 1)
				b.write(b.writer(live.WriterConfig{}), 1)
				r := b.member(kgo.ConsumeTopics("t", "other"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(),
					kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
				b.expectFrom(r, nil)
				if fate == "read" {
					b.write(b.writer(live.WriterConfig{}), 2)
					b.expectFrom(r, []int{2})
				}
				_, err := b.admin.DeleteTopic(b.Context(), "other")
				b.must(err)
				b.CreateTopic("other", 1)
				for !slices.ContainsFunc(r.Poll(b.Context(), 0).Notices, func(n live.Notice) bool { return n.Kind == live.Replaced }) {
				}
				if fate == "replaced, too" {
					b.recreate(1)
				}
				b.write(b.writer(live.WriterConfig{}), 3, 4)
				if got, notices := b.consume(r); !slices.Equal(got, []int{3, 4}) {
					b.Errorf("read %v with notices %q, want [3 4]", got, notices)
				}
			})
		})
	}
}

func TestALeaderWithoutPartitionsAssignsAnAddedOne(t *testing.T) {
	testrun.NeedsWhole(t)
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("group.initial.rebalance.delay.ms", "3000"))
		b := bench{t, c, kadm.NewClient(c.Client())}
		b.CreateTopic("t", 1)
		member := func(name string) *live.Consumer { // the first name gets the first partition
			return b.member(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ClientID(name),
				kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit())
		}
		leader := member("z")
		time.Sleep(time.Second) // within the group's initial delay
		member("a")
		b.expectFrom(leader, nil)
		_, err := b.admin.CreatePartitions(b.Context(), 1, "t")
		b.must(err)
		b.must(b.writer(live.WriterConfig{}).ProduceSync(b.Context(), &kgo.Record{Topic: "t", Partition: 1, Value: []byte("1")}).FirstErr())
		b.expectFrom(leader, []int{1}, "topic t has grown from 1 to 2 partitions")
	})
}
