package clientstats

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

var start = time.UnixMilli(1_700_000_000_000)

func named(id string) Identity { return Identity{Host: "192.0.2.1", ClientID: id} }

func aTopic(name string) *Topic { return NewTopic(name, kafka.TopicID{1}, start) }

// listed has "id/connections[topics]" for each client, with a plus where topics are missing.
func listed(c *Census) string {
	r := c.Report(start)
	var lines []string
	for _, one := range r.Clients {
		var topics []string
		for _, t := range one.ClientTopics {
			topics = append(topics, t.Name)
		}
		slices.Sort(topics)
		if one.MoreTopics {
			topics = append(topics, "+")
		}
		lines = append(lines, fmt.Sprintf("%s/%d%v", one.ClientID, one.Connections, topics))
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s unlisted %d forgotten %d", strings.Join(lines, " "), r.UnlistedConnections, r.Forgotten)
}

func wants(t *testing.T, c *Census, want string) {
	t.Helper()
	if got := listed(c); got != want {
		t.Errorf("the census has\n%s, want\n%s", got, want)
	}
}

func TestBoundsOnClientsSayWhatTheyLeftOut(t *testing.T) {
	c := New(Limits{Connected: 2, Departed: 1, Topics: 9, Uses: 9, DepartedUses: 9}, start)
	a, again, b := c.Join(named("a"), start), c.Join(named("a"), start), c.Join(named("b"), start)
	unlisted := c.Join(named("c"), start)
	topic := aTopic("t")
	topic.Wrote(unlisted, 1, start)
	wants(t, c, "a/2[] b/1[] unlisted 1 forgotten 0")
	if topic.Report().WrittenMs == 0 {
		t.Error("the write of a client that is not listed is no use of its topic")
	}
	c.Leave(unlisted)
	c.Leave(a)
	c.Leave(b)
	wants(t, c, "a/1[] b/0[] unlisted 0 forgotten 0")
	if c.Join(named("b"), start) != b {
		t.Error("a client that came back is another one")
	}
	c.Leave(b)
	c.Leave(again)
	wants(t, c, "a/0[] unlisted 0 forgotten 1")
}

func TestBoundsOnTopicsHoldForEachClientAndForTheSum(t *testing.T) {
	c := New(Limits{Connected: 9, Departed: 9, Topics: 2, Uses: 3, DepartedUses: 1}, start)
	a, b := c.Join(named("a"), start), c.Join(named("b"), start)
	x, y, z := aTopic("x"), aTopic("y"), aTopic("z")
	for _, topic := range []*Topic{x, y, z} {
		topic.Wrote(a, 1000, start)
	}
	x.Polled(b, start)
	y.Polled(b, start)
	wants(t, c, "a/1[x y +] b/1[x +] unlisted 0 forgotten 0")
	if rate := a.report(1, start.UnixMilli()).WrittenRate; rate != 3000 {
		t.Errorf("the rate is %d: it must include the topics that are not listed", rate)
	}

	x.Delete()
	z.Wrote(a, 1, start.Add(pruneEvery)) // takes the place of the deleted topic
	wants(t, c, "a/1[y z +] b/1[+] unlisted 0 forgotten 0")
	c.Leave(a) // has more topics than those who have left may keep
	y.Polled(b, start)
	z.Polled(b, start)
	wants(t, c, "b/1[y z +] unlisted 0 forgotten 1")
}

func TestLongAndBrokenTextsAreCut(t *testing.T) {
	c := New(DefaultLimits, start)
	c.Join(Identity{ClientID: "x" + strings.Repeat("é", 16000), SoftwareName: strings.Repeat("n", 9999), Principal: "\xff"}, start)
	got := c.Report(start).Clients[0]
	if text := got.ClientID + got.SoftwareName + got.Principal; len(text) > 300 || !utf8.ValidString(text) || !strings.HasSuffix(got.ClientID, "é…") {
		t.Errorf("kept %q", text)
	}
}

func TestRateFollowsTheLastSeconds(t *testing.T) {
	var m meter
	first := start.UnixMilli()
	for ms := int64(0); ms < 60_000; ms += 100 {
		m.add(100, first+ms)
		if rate := m.rate(first, first+ms+99); ms >= 1000 && (rate < 990 || rate > 1010) {
			t.Fatalf("after %d ms of 1000 bytes a second, the rate is %d", ms, rate)
		}
	}
	if rate := m.rate(first, first+80_000); rate != 0 {
		t.Errorf("20 s after the last bytes, the rate is %d", rate)
	}
}

func TestVersionsAndRefusals(t *testing.T) {
	c := New(DefaultLimits, start)
	client := c.Join(named("a"), start)
	for _, version := range []int16{31, 9, 9, -1, 32, 32767} {
		client.RecordRequest(wire.KeyProduce, version, start)
	}
	client.RecordRequest(20000, 0, start)
	if got := fmt.Sprint(c.Report(start).Clients[0].Versions); got != "[{0 9 false} {0 31 true}]" {
		t.Errorf("the versions are %s", got)
	}
}

func TestAClientCannotHideAsANode(t *testing.T) {
	c := New(DefaultLimits, start)
	client := c.Join(Identity{ClientID: "node-2", SoftwareName: "millrace", SoftwareVersion: "1"}, start)
	if !c.Report(start).Clients[0].Node {
		t.Error("a node is listed as a client")
	}
	aTopic("t").Polled(client, start)
	if c.Report(start).Clients[0].Node {
		t.Error("a consumer is listed as a node")
	}
}

func TestRequestsNeitherAllocateNorTakeTheLock(t *testing.T) {
	c := New(DefaultLimits, start)
	client, topic, now := c.Join(named("a"), start), aTopic("t"), start
	c.mu.Lock()
	defer c.mu.Unlock()
	allocations := testing.AllocsPerRun(100, func() {
		now = now.Add(time.Second)
		client.RecordRequest(wire.KeyFetch, 17, now)
		topic.Wrote(client, 100, now)
		topic.Polled(client, now)
		topic.Read(client, 100, now)
	})
	if allocations != 0 {
		t.Errorf("a request allocates %v times", allocations)
	}
}

func TestConnectionsAtOnceLeaveNothingBehind(t *testing.T) {
	c := New(Limits{Connected: 3, Topics: 4, Uses: 8}, start)
	topics := []*Topic{aTopic("x"), aTopic("y"), aTopic("z")}
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for k := range 300 {
				client := c.Join(named(fmt.Sprint((i+k)%5)), start)
				topics[k%3].Wrote(client, 1, start)
				c.Report(start)
				c.Leave(client)
			}
		})
	}
	all.Wait()
	if len(c.clients) != 0 || c.uses.Load() != 0 || c.departedUses != 0 || c.unlisted != 0 {
		t.Errorf("left: %d clients, %d and %d uses, %d connections", len(c.clients), c.uses.Load(), c.departedUses, c.unlisted)
	}
}

// BenchmarkProduce is what the census adds to a produce request for one partition.
func BenchmarkProduce(b *testing.B) {
	client, topic := New(DefaultLimits, start).Join(named("a"), start), aTopic("t")
	for b.Loop() {
		client.RecordRequest(wire.KeyProduce, 13, start)
		topic.Wrote(client, 1000, start)
	}
}

// BenchmarkFull fills a census up to all its limits with the longest texts.
func BenchmarkFull(b *testing.B) {
	limits, long := DefaultLimits, strings.Repeat("x", 300)
	topics := make([]*Topic, limits.Uses/(limits.Connected+limits.Departed))
	for i := range topics {
		topics[i] = aTopic("t")
	}
	b.ReportAllocs()
	for b.Loop() {
		c := New(limits, start)
		for i := range limits.Connected + limits.Departed {
			client := c.Join(Identity{ClientID: fmt.Sprint(i, long), Principal: long, SoftwareName: long, SoftwareVersion: long}, start)
			for _, topic := range topics {
				topic.Polled(client, start)
			}
			if i < limits.Departed {
				c.Leave(client)
			}
		}
	}
}
