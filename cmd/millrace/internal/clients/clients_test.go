package clients_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/cmd/millrace/internal/clients"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/topic"
	"github.com/millrace-io/millrace/internal/admin/usage"
	"github.com/millrace-io/millrace/kafkatest"
)

// shell runs commands against a cluster.
type shell struct {
	*testing.T
	cluster *kafkatest.Cluster
}

// inBubble runs a test with a cluster in memory and a false clock.
func inBubble(t *testing.T, test func(shell), options ...kafkatest.Option) {
	synctest.Test(t, func(t *testing.T) {
		test(shell{t, kafkatest.Start(t, append(options, kafkatest.InMemory())...)})
	})
}

// try returns stdout, and stderr followed by the error.
func (s shell) try(line string) (stdout, stderr string) {
	root := &cobra.Command{Use: "millrace", SilenceUsage: true, SilenceErrors: true}
	root.AddGroup(&cobra.Group{ID: command.ClientGroup})
	root.AddCommand(clients.Command(), topic.Command())
	var out, errs strings.Builder
	root.SetOut(&out)
	root.SetErr(&errs)
	root.SetArgs(append(strings.Fields(line), "--bootstrap-server", s.cluster.Addrs()[0]))
	if err := root.ExecuteContext(dial.Through(s.Context(), s.cluster.Dialer())); err != nil {
		fmt.Fprintln(&errs, "error:", err)
	}
	return out.String(), errs.String()
}

// says runs a command, whose output must match each pattern, and none that begins with "!".
func (s shell) says(line string, patterns ...string) {
	s.Helper()
	stdout, stderr := s.try(line)
	for _, pattern := range patterns {
		pattern, absent := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile("(?m)"+pattern).MatchString(stdout+stderr) == absent {
			s.Errorf("%s: %q (absent: %v) in\n%s%s", line, pattern, absent, stdout, stderr)
		}
	}
}

func (s shell) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s shell) write(client *kgo.Client, topic string, bytes int) {
	s.Helper()
	s.must(client.ProduceSync(s.Context(), &kgo.Record{Topic: topic, Value: make([]byte, bytes)}).FirstErr())
}

// read polls until a time has passed.
func (s shell) read(client *kgo.Client, duration time.Duration) {
	ctx, cancel := context.WithTimeout(s.Context(), duration)
	defer cancel()
	for ctx.Err() == nil {
		client.PollFetches(ctx)
	}
}

func (s shell) client(id string) (one usage.Client) {
	s.Helper()
	stdout, stderr := s.try("client list --all -o json " + id)
	if err := json.Unmarshal([]byte(stdout), &one); err != nil {
		s.Fatalf("%v in\n%s%s", err, stdout, stderr)
	}
	return one
}

func TestListShowsWhoWritesAndReads(t *testing.T) {
	inBubble(t, func(s shell) {
		s.cluster.CreateTopic("orders", 3)
		s.cluster.CreateTopic("quiet", 1)
		shop := s.cluster.Client(kgo.ClientID("shop"), kgo.SoftwareNameAndVersion("shop-lib", "1.2"),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		billing := s.cluster.Client(kgo.ClientID("billing"), kgo.ConsumeTopics("orders", "quiet"), kgo.FetchMaxWait(500*time.Millisecond))
		for range 25 {
			s.write(shop, "orders", 100_000)
			s.read(billing, time.Second)
		}
		s.says("client list",
			`^shop +127\.0\.0\.1 +ANONYMOUS +shop-lib 1\.2 +\d+ +orders +- +\d+\.\d KiB +- +\d s ago$`,
			`^billing .* - +orders,quiet +- +\d+\.\d KiB +0 s ago$`, "!node-", "!OLD VERSIONS", "!missing")
		s.says("client list --all", `^node-\d .* - +- +- +- +\d+ s ago$`)
		s.says("client list --topic quiet", `^billing .* quiet,orders `, "!shop")
		s.says("client list --topic quite", `error: .*did you mean quiet`)
		writer, reader := s.client("shop"), s.client("billing")
		for _, rate := range []int64{writer.WriteRate, writer.Topics[0].WriteRate, reader.ReadRate, reader.Topics[0].ReadRate} {
			if rate < 85_000 || rate > 115_000 {
				t.Errorf("a rate is %d, of 100,000 bytes a second", rate)
			}
		}
		if quiet := reader.Topics[1]; time.Since(quiet.LastPoll) > time.Second || !quiet.LastRead.IsZero() || len(writer.Brokers) != 3 {
			t.Errorf("the reader has %+v, and the writer the brokers %v", quiet, writer.Brokers)
		}

		shop.Close()
		time.Sleep(25 * time.Second)
		s.says("client list", "!^shop", `Not shown: \d+ clients? without a connection now`)
		s.says("client list --topic orders", `^shop .* 0 +orders +- +- +- +2\d s ago$`)
		s.says("topic delete orders --yes", "!error")
		time.Sleep(time.Second)
		s.says("client list --all", "^shop", "!orders")
		s.cluster.StopNode(3)
		time.Sleep(3 * time.Second) // the other brokers learn of it
		s.says("client list", "Some clients may be missing: broker 3 is down.")
	}, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"))
}

func TestClientIDsStayText(t *testing.T) {
	const id = "a\x1b[2J\nforged\t\u202e<b>"
	inBubble(t, func(s shell) {
		s.must(s.cluster.Client(kgo.ClientID(id)).Ping(s.Context()))
		s.says("client list", regexp.QuoteMeta(`"a\x1b[2J\nforged\t\u202e<b>"  127.0.0.1`), "!^forged", "![\x1b\t\u202e]")
		if got := s.client("forged").ID; got != id {
			t.Errorf("JSON has the id %q", got)
		}
	})
}

func TestOldAndRefusedVersionsAreListed(t *testing.T) {
	inBubble(t, func(s shell) {
		s.cluster.CreateTopic("orders", 1)
		s.write(s.cluster.Client(kgo.ClientID("current")), "orders", 1)
		s.write(s.cluster.Client(kgo.ClientID("legacy"), kgo.MaxVersions(kversion.V1_0_0())), "orders", 1)
		conn, err := s.cluster.Dialer()(s.Context(), "tcp", s.cluster.Addrs()[0])
		s.must(err)
		defer conn.Close()
		_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("ancient")).AppendRequest(nil, &kmsg.ShareFetchRequest{}, 1))
		s.must(err)
		io.Copy(io.Discard, conn)
		synctest.Wait()
		s.says("client list", "refused the protocol version of 1 client")
		s.says("client list --old", `^legacy .* Produce v5$`, `^ancient .* ShareFetch v0 \(refused\)$`, "!current")
	})
}

// minute matches a time of `topic list --last-use` in a bubble, in any time zone.
const minute = `\d{4}-\d\d-\d\d \d\d:\d\d(Z|[+-]\d\d:\d\d)`

func TestLastUseClaimsOnlyWhatTheBrokersKnow(t *testing.T) {
	inBubble(t, func(s shell) {
		admin := kadm.NewClient(s.cluster.Client())
		place := func(brokers ...int32) {
			s.Helper()
			var request kadm.AlterPartitionAssignmentsReq
			request.Assign("orders", 0, brokers)
			answers, err := admin.AlterPartitionAssignments(s.Context(), request)
			s.must(err)
			s.must(answers.Error())
			time.Sleep(3 * time.Second)
		}
		s.cluster.CreateTopic("orders", 1)
		place(1) // it stays the leader, wherever the topic was created
		place(1, 2)
		s.says("topic describe orders", `^Last write +none since .*; the time before is unknown$`)
		s.says("topic list --last-use", `^orders .* none +none +none +`+minute+`$`, "!unknown")

		s.write(s.cluster.Client(kgo.ClientID("shop")), "orders", 1)
		s.says("topic describe orders", `^Last write .* \(0 s ago\) by shop at 127\.0\.0\.1$`, `^Last read +none since`,
			"!Last poll") // a follower has fetched it
		s.says("topic list --last-use", `^orders .* `+minute+` +none +none +`+minute+`$`)
		billing := s.cluster.Client(kgo.ClientID("billing"), kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(time.Second))
		s.read(billing, 65*time.Second)
		s.says("topic describe orders", `^Last read .* \(6\d s ago\) by billing at`, `^Last poll .* \([01] s ago\) by billing at`)
		billing.Close()

		// Another leader among the same replicas knows as much.
		for _, order := range [][]int32{{2, 1}, {1, 2}} {
			place(order...)
			_, err := admin.ElectLeaders(s.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"orders": {0: {}}})
			s.must(err)
		}
		s.says("topic describe orders", `^Last write .* by shop`)

		s.cluster.StopNode(2)
		time.Sleep(3 * time.Second) // the other brokers learn of it
		s.says("topic describe orders", `^Last write .* by shop at 127\.0\.0\.1, or later: broker 2 is down$`)
		s.says("topic list --last-use", `^orders .* (`+minute+` or later +){3}unknown$`, `1 topic is unknown \(orders: broker 2 is down\)`)
		s.cluster.StartNode(2)
		time.Sleep(3 * time.Second) // the other brokers learn of it
		s.says("topic describe orders", `^Last write +none since .* \(\d s ago\)`)
		time.Sleep(10 * time.Second)
		s.says("topic describe orders", `^Last write +none since .* \(1\d s ago\)`)

		// The broker that loses its replica may have served clients.
		place(1)
		s.says("topic describe orders", `^Last write +none since .* \(\d s ago\)`)
	}, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "2"), kafkatest.Property("min.insync.replicas", "1"),
		kafkatest.Property("balance.mode", "off"))
}

func TestATopicThatIsCreatedAgainHasNoUse(t *testing.T) {
	inBubble(t, func(s shell) {
		s.cluster.CreateTopic("orders", 1)
		s.write(s.cluster.Client(), "orders", 1)
		s.says("topic delete orders --yes", "!error")
		s.cluster.CreateTopic("orders", 1)
		s.says("topic describe orders -o json", `"usage":\{"lastWrite":null,"lastRead":null,"lastPoll":null,"knownSince":"2000-`)
	})
}

// Members of groups do not run in a bubble.
func TestShareGroupsRead(t *testing.T) {
	s := shell{t, kafkatest.Start(t)}
	s.cluster.CreateTopic("jobs", 1)
	writer, worker := s.cluster.Client(), s.cluster.Client(kgo.ClientID("worker"), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	for got := 0; got == 0; { // a share group begins at the end
		s.write(writer, "jobs", 1)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		got = worker.PollFetches(ctx).NumRecords()
		cancel()
	}
	s.says("topic describe jobs", `^Last read .* by worker at`)
	if !slices.ContainsFunc(s.client("worker").Topics, usage.ClientTopic.Reads) {
		t.Error("the member of a share group reads no topic")
	}
}

func TestLastUseListsAllTopicsWithTheQuietestFirst(t *testing.T) {
	inBubble(t, func(s shell) {
		s.says("topic list --last-use", "There are no topics yet")
		for _, name := range []string{"polled", "read", "written"} {
			s.cluster.CreateTopic(name, 1)
		}
		writer := s.cluster.Client()
		s.write(writer, "read", 1)
		time.Sleep(time.Second)
		s.write(writer, "written", 1)
		time.Sleep(time.Second)
		s.read(s.cluster.Client(kgo.ConsumeTopics("polled", "read"), kgo.FetchMaxWait(time.Second)), 3*time.Second)
		s.cluster.CreateTopic("new", 1)
		s.says("topic list --last-use", `^polled .* none +none +`+minute+` +`+minute+`\nwritten .*\nread .*( +`+minute+`){4}\nnew .* none +none +none `)
		s.says("topic list --last-use -o json polled", `"usage":\{"lastWrite":null,"lastRead":null,"lastPoll":\{"time":`, "!written")
		s.says("topic list -o json", "!usage")
	})
}
