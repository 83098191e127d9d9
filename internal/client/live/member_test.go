package live_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAMemberGetsAReplacedTopicThatItHasNeverRead(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		member := []kgo.Opt{kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())}
		owner := b.Client(member...)
		time.Sleep(10 * time.Second)
		r := b.reader(live.ReaderConfig{}, member...)
		b.expect(r, nil)
		b.recreate(1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		_, err := live.Describe(b.Context(), r.Client(), "t") // as the watch does; kgo then has no name for the old id
		b.must(err)
		owner.Close()
		if got, notices := b.read(r); len(got) != 2 {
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

func (c lagging) Read(answer []byte) (int, error) {
	n, err := c.Conn.Read(answer)
	copy(answer, bytes.ReplaceAll(answer[:n], bytes.Repeat([]byte{7}, len(c.id)), c.id))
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
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		r := b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), b.lag(20*time.Second))
		b.expect(r, []int{1, 2}, "topic t was not found; waiting for it")
	})
}

func TestAMemberReadsItsOtherTopicsWhileOneIsRefused(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.CreateTopic("other", 1)
		b.must(b.Client().ProduceSync(b.Context(), &kgo.Record{Topic: "other", Value: []byte("1")}).FirstErr())
		r := b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t", "other"), kgo.ConsumerGroup("g"), kgo.Balancers(kgo.RangeBalancer()),
			b.lag(time.Hour))
		clients := map[*kgo.Client]bool{}
		ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
		defer cancel()
		read := 0
		for ctx.Err() == nil {
			read += r.Poll(ctx, 0).Fetches.NumRecords()
			clients[r.Client()] = true
		}
		if read == 0 || len(clients) > 3 {
			b.Errorf("%d clients read %d records in a minute", len(clients), read)
		}
	})
}

func TestAMemberReadsADeniedTopicAgainAlthoughAnotherWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
			kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
		b := bench{t, c, kadm.NewClient(c.Client())}
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		// The error for t has to come first, and the order of topics is random.
		for attempt := range 8 {
			b.CreateTopic("other", 1)
			rule := kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts("*").Operations(kadm.OpAll)
			var once sync.Once
			r := b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t", "other"), kgo.ConsumerGroup(strconv.Itoa(attempt)),
				kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
					once.Do(func() {
						_, denied := b.admin.CreateACLs(b.Context(), rule)
						if _, err := b.admin.DeleteTopic(b.Context(), "other"); errors.Join(denied, err) != nil {
							b.Error(denied, err)
						}
					})
				}))
			before, _ := b.read(r)
			_, err := b.admin.DeleteACLs(b.Context(), rule)
			b.must(err)
			after, notices := b.read(r)
			if len(before) != 0 || len(after) != 2 || slices.Contains(notices, live.Notice{Kind: live.Replaced, Topic: "t"}.String()) {
				b.Fatalf("read %v without the right, and %v with it, with notices %q", before, after, notices)
			}
			r.Close()
		}
	})
}

// The group has no offsets, so only the reader knows where the end was when it began.
func TestAMemberThatBeganAtTheEndMissesNothingWhenItJoinsAgain(t *testing.T) {
	for _, fate := range []string{"idle", "read", "replaced, too"} {
		t.Run(fate, func(t *testing.T) {
			run(t, func(b bench) {
				b.CreateTopic("t", 1)
				b.CreateTopic("other", 1)
				b.write(b.writer(live.WriterConfig{}), 1)
				r := b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t", "other"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(),
					kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
				b.expect(r, nil)
				if fate == "read" {
					b.write(b.writer(live.WriterConfig{}), 2)
					b.expect(r, []int{2})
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
				if got, notices := b.read(r); !slices.Equal(got, []int{3, 4}) {
					b.Errorf("read %v with notices %q, want [3 4]", got, notices)
				}
			})
		})
	}
}

func TestALeaderWithoutPartitionsAssignsAnAddedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("group.initial.rebalance.delay.ms", "3000"))
		b := bench{t, c, kadm.NewClient(c.Client())}
		b.CreateTopic("t", 1)
		member := func(name string) *live.Reader { // the first name gets the first partition
			return b.reader(live.ReaderConfig{}, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ClientID(name),
				kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit()) // a commit during a join would stop the bubble's clock
		}
		leader := member("z")
		time.Sleep(time.Second) // within the group's initial delay
		member("a")
		b.expect(leader, nil)
		_, err := b.admin.CreatePartitions(b.Context(), 1, "t")
		b.must(err)
		b.must(b.writer(live.WriterConfig{}).ProduceSync(b.Context(), &kgo.Record{Topic: "t", Partition: 1, Value: []byte("1")}).FirstErr())
		b.expect(leader, []int{1}, "topic t has grown from 1 to 2 partitions")
	})
}
