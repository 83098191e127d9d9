package streamsgroups

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// modern has an application use a streams group. The transactions of an instance that dies are open for two seconds.
var (
	modern  = []string{"group.protocol=streams", "producer.transaction.timeout.ms=2000"}
	classic = []string{"group.protocol=classic", "session.timeout.ms=6000"}
)

// counts follows the counts that an application writes.
type counts struct {
	*news
	seen  map[string][]string // by word
	wrong string              // the first count that is not the next one
}

// follow reads committed counts from a topic, until the test ends. Each count of a word must be one more than the last.
func follow(t *testing.T, addr, topic string) *counts {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	c := &counts{news: newNews(), seen: map[string][]string{}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			c.note(func() {
				fetches.EachRecord(func(r *kgo.Record) {
					word := string(r.Key)
					c.seen[word] = append(c.seen[word], string(r.Value))
					if want := fmt.Sprint(len(c.seen[word])); string(r.Value) != want && c.wrong == "" {
						c.wrong = fmt.Sprintf("the count of %s is %s, want %s", word, r.Value, want)
					}
				})
			})
		}
	}()
	t.Cleanup(func() { cancel(); <-ended; client.Close() })
	return c
}

// are waits until each word has its count, and checks that none was counted twice.
func (c *counts) are(t *testing.T, want map[string]int) {
	t.Helper()
	c.await(t, fmt.Sprintf("the counts %v", want), func() bool {
		for word, n := range want {
			if len(c.seen[word]) < n {
				return c.wrong != ""
			}
		}
		return true
	}, func() string { return fmt.Sprint(c.seen) })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wrong != "" {
		t.Fatal(c.wrong)
	}
	for word, n := range want {
		if len(c.seen[word]) != n {
			t.Errorf("%s was counted %d times, want %d", word, len(c.seen[word]), n)
		}
	}
}

// text writes lines and knows how often each word, and each first letter, is in them.
type text struct {
	client         *kgo.Client
	written        int
	words, letters map[string]int
}

func (x *text) write(t *testing.T, lines int) {
	t.Helper()
	var records []*kgo.Record
	for range lines {
		x.written++
		words := []string{"apple", fmt.Sprint("bean", x.written%7), fmt.Sprint("corn", x.written%3)}
		records = append(records, kgo.StringRecord(strings.Join(words, " ")))
		for _, word := range words {
			x.words[word]++
			x.letters[word[:1]]++
		}
	}
	if err := x.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// standbys sets how many copies of its state a streams group keeps.
func standbys(t *testing.T, client *kgo.Client, group string, n int) {
	t.Helper()
	request, resource, one := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	one.Name, one.Value = "streams.num.standby.replicas", kmsg.StringPtr(fmt.Sprint(n))
	resource.ResourceType, resource.ResourceName, resource.Configs = kmsg.ConfigResourceTypeGroupConfig, group, append(resource.Configs, one)
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(t.Context(), client)
	if err == nil {
		err = kerr.ErrorForCode(response.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// empty waits until a group has no members. On the classic protocol those of Kafka Streams do not leave: their sessions end.
func empty(t *testing.T, client *kgo.Client, group string) {
	t.Helper()
	for deadline := time.Now().Add(within); ; time.Sleep(50 * time.Millisecond) { // a group has no event to wait for
		groups, err := kadm.NewClient(client).ListGroups(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if groups[group].State == "Empty" {
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the group %s is %s", group, groups[group].State)
		}
	}
}

// TestApplication has an application count words while instances join, keep copies, die and come with another topology, and the server is
// killed. Every word is counted once, as on the classic protocol.
func TestApplication(t *testing.T) {
	settings := map[string]string{
		"group.streams.min.heartbeat.interval.ms": "100", "group.streams.heartbeat.interval.ms": "300", "group.streams.min.session.timeout.ms": "1000", "group.streams.session.timeout.ms": "6000",
		"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0", "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
	}
	var addr string
	restart := func() {}
	if os.Getenv("STREAMS_SERVER") == "kafka" {
		addr = oracle.StartNodes(t, settings).Addr
	} else {
		n := node.StartNodes(t, settings)
		addr, restart = n.Addr, func() { n.Kill(); n.Restart(t) }
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.DefaultProduceTopic("lines"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), 2, -1, nil, "lines", "modern.words", "classic.words", "modern.letters"); err != nil {
		t.Fatal(err)
	}
	x := &text{client: client, words: map[string]int{}, letters: map[string]int{}}
	x.write(t, 100)
	all := &instances{newNews(), map[string]map[string]string{}}
	first := all.launch(t, addr)
	words, same := follow(t, addr, "modern.words"), follow(t, addr, "classic.words")
	first.start(t, "a", "modern", "words", modern...)
	first.start(t, "c", "classic", "words", classic...)
	second := all.launch(t, addr) // Java starts meanwhile
	words.are(t, x.words)
	all.tasks(t, 4, 0, "a")

	// Another instance takes tasks over.
	second.start(t, "b", "modern", "words", modern...)
	all.tasks(t, 2, 0, "a", "b")
	x.write(t, 100)
	words.are(t, x.words)

	restart()
	x.write(t, 50)
	words.are(t, x.words)

	// With copies, each task that has state is at both.
	standbys(t, client, "modern", 1)
	all.tasks(t, 2, 1, "a", "b")

	// One dies, and the other goes on.
	x.write(t, 50)
	second.kill()
	x.write(t, 50)
	all.tasks(t, 4, 0, "a")
	words.are(t, x.words)
	same.are(t, x.words)

	// An application changes its protocol, here and back, and goes on from where it was.
	for _, protocol := range [][]string{modern, classic} {
		first.stop(t, "c")
		empty(t, client, "classic")
		first.start(t, "c", "classic", "words", protocol...)
		x.write(t, 20)
		same.are(t, x.words)
	}
	words.are(t, x.words)

	// Brokers refuse another topology for as long as the group exists.
	first.stop(t, "a")
	first.start(t, "a", "modern", "letters", modern...)
	all.await(t, "the new topology refused", func() bool {
		return strings.Contains(all.last["a"]["failed"], "InvalidRequestException: Topology updates are not supported yet.")
	})
	first.stop(t, "a")
	out, problems, err := node.Run(t, "", "kafka-streams-groups", "--bootstrap-server", addr, "--delete", "--group", "modern", "--delete-all-internal-topics")
	if want := "Deletion of requested streams groups ('modern') was successful.\nDeletion of associated internal topics of the streams groups ('modern') was successful.\n"; err != nil || out != want {
		t.Fatalf("%v: %s%s, want %s", err, out, problems, want)
	}
	letters := follow(t, addr, "modern.letters")
	first.start(t, "a", "modern", "letters", modern...)
	letters.are(t, x.letters)

	// The restarted nodes are cleaned up first, and an instance cannot close without them.
	first.stop(t, "a")
	first.stop(t, "c")
}
