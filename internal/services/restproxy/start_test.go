package restproxy_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

const firstPartition = `{"partitions":[{"topic":"t","partition":0}]}`

func TestASeekRightAfterTheAssignmentActs(t *testing.T) {
	testrun.NeedsWhole(t)
	p := start(t, nil, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"passed"},{"value":"wanted"}]}`, "200 .*")
	for n := range 8 {
		group, reset := fmt.Sprint("/consumers/g", n), []string{"latest", "earliest"}[n%2]
		a := group + "/instances/a"
		p.expect("POST", group, v2, `{"name":"a","format":"json","auto.offset.reset":"`+reset+`"}`, "200 .*")
		if n < 2 {
			p.exactly("POST", a+"/assignments", v2, firstPartition, "204")
		} else {
			p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
		}
		for t.Context().Err() == nil && p.do("POST", a+"/positions", v2, `{"offsets":[{"topic":"t","partition":0,"offset":1}]}`) != "204" {
		}
		if got := p.read(a, text); !strings.Contains(got, "wanted") || strings.Contains(got, "passed") {
			t.Errorf("%s with %s read %s", group, reset, got)
		}
	}
}

func TestAnInstanceKeepsTheEndAtWhichItBegan(t *testing.T) {
	testrun.NeedsWhole(t)
	const a = "/consumers/g/instances/a"
	for _, c := range []struct{ name, auto, path, body string }{
		{"assigned", "true", "/assignments", firstPartition},
		{"assigned again", "false", "/assignments", firstPartition},
		{"committed by hand", "false", "/subscription", `{"topics":["t"]}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := start(t, nil, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
			p.cluster.CreateTopic("t", 1)
			p.expect("POST", "/topics/t", text, `{"records":[{"value":"before"}]}`, "200 .*")
			instance := `{"name":"a","format":"json","auto.commit.enable":"` + c.auto + `"}`
			p.expect("POST", "/consumers/g", v2, instance, "200 .*")
			p.exactly("POST", a+c.path, v2, c.body, "204")
			if c.name == "committed by hand" {
				testrun.Await(t, 20*time.Second, "the commit of the start", func() bool {
					p.exactly("POST", a+"/offsets", v2, "", "200 []")
					return strings.Contains(p.do("GET", a+"/offsets", v2, firstPartition), `"offset":1`)
				})
			}
			p.expect("POST", "/topics/t", text, `{"records":[{"value":"after"}]}`, "200 .*")
			if c.name != "assigned again" {
				p.exactly("DELETE", a, v2, "", "204")
				p.expect("POST", "/consumers/g", v2, instance, "200 .*")
			}
			p.exactly("POST", a+c.path, v2, c.body, "204")
			if got := p.read(a, text); !strings.Contains(got, "after") || strings.Contains(got, "before") {
				t.Errorf("read %s", got)
			}
		})
	}
}

func TestAnInstanceThatMayNotResetReportsAnOffsetOutOfRange(t *testing.T) {
	const a = "/consumers/g/instances/a"
	p := start(t, nil, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"none"}`, "200 .*")
	p.exactly("POST", a+"/offsets", v2, `{"offsets":[{"topic":"t","partition":0,"offset":5}]}`, "200 []")
	p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
	for range 2 {
		if got := p.read(a, text); !strings.Contains(got, "t-0, with auto.offset.reset=none") {
			t.Errorf("read %s", got)
		}
	}
}

func TestAMemberReadsTheFirstRecordsAfterASeekOutOfRange(t *testing.T) {
	testrun.NeedsWhole(t)
	const a = "/consumers/g/instances/a"
	p := start(t, nil, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json"}`, "200 .*")
	p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
	testrun.Await(t, 20*time.Second, "the seek", func() bool {
		return p.do("POST", a+"/positions", v2, `{"offsets":[{"topic":"t","partition":0,"offset":1000}]}`) == "204"
	})
	for range 2 { // the client goes to the end
		p.exactly("GET", a+"/records", text, "", "200 []")
	}
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"first"}]}`, "200 .*")
	if got := p.read(a, text); !strings.Contains(got, "first") {
		t.Errorf("read %s", got)
	}
}

// validation holds a client's next check of a leader epoch for a moment, as a slow broker would.
type validation struct {
	armed atomic.Bool
}

func (v *validation) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.OffsetForLeaderEpoch.Int16() && v.armed.Swap(false) {
		time.Sleep(300 * time.Millisecond)
	}
}

func TestASeekActsWhileTheCommittedOffsetIsChecked(t *testing.T) {
	const a = "/consumers/g/instances/a"
	v := &validation{}
	p := start(t, func(c *restproxy.Config) { c.Consumer = []kgo.Opt{kgo.WithHooks(v)} },
		kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"wanted"}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"earliest"}`, "200 .*")
	p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
	p.read(a, text)
	p.exactly("DELETE", a+"/subscription", v2, "", "204") // it commits
	v.armed.Store(true)
	p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
	testrun.Await(t, 20*time.Second, "the check", func() bool {
		p.exactly("GET", a+"/records?timeout=50", text, "", "200 []")
		return !v.armed.Load()
	})
	p.exactly("POST", a+"/positions/beginning", v2, firstPartition, "204")
	if got := p.read(a, text); !strings.Contains(got, "wanted") {
		t.Errorf("read %s", got)
	}
}

func TestTheEndOfADeletedTopicIsNoPositionInTheNewOne(t *testing.T) {
	const a = "/consumers/g/instances/a"
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"old"}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.commit.enable":"false"}`, "200 .*")
	p.exactly("POST", a+"/assignments", v2, firstPartition, "204")
	if _, err := kadm.NewClient(p.cluster.Client()).DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"first"},{"value":"second"}]}`, "200 .*")
	p.expect("POST", a+"/offsets", v2, "", "404 .*")
	p.exactly("POST", a+"/assignments", v2, firstPartition, "204")
	if got := p.read(a, text); !strings.Contains(got, "first") {
		t.Errorf("read %s", got)
	}
}

func TestTheStartOfARecreatedTopicIsAPosition(t *testing.T) {
	testrun.NeedsWhole(t)
	const a = "/consumers/g/instances/a"
	for _, c := range []struct{ auto, path, steps string }{
		{"false", "/assignments", "delete choose create write"},
		{"false", "/assignments", "delete create write choose choose"},
		{"false", "/assignments", "delete create probe write choose"},
		{"true", "/assignments", "delete create probe end write begin choose"},
		{"true", "/subscription", "delete create probe end write begin choose"},
	} {
		t.Run(c.path[1:]+" "+c.steps, func(t *testing.T) {
			p := start(t, nil, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
			p.cluster.CreateTopic("t", 2)
			p.expect("POST", "/topics/t/partitions/0", text, `{"records":[{"value":"old"}]}`, "200 .*")
			for step := range strings.FieldsSeq("begin choose join " + c.steps) {
				switch step {
				case "begin":
					p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.commit.enable":"`+c.auto+`"}`, "200 .*")
				case "choose":
					p.exactly("POST", a+c.path, v2, bothPartitions[c.path], "204")
				case "join":
					p.awaitCommit(a, c.auto, 1)
				case "delete":
					if _, err := kadm.NewClient(p.cluster.Client()).DeleteTopic(t.Context(), "t"); err != nil {
						t.Fatal(err)
					}
				case "create":
					p.cluster.CreateTopic("t", 2)
				case "probe": // the instance is in the new topic when it reads the other partition
					p.expect("POST", "/topics/t/partitions/1", text, `{"records":[{"value":"probe"}]}`, "200 .*")
					p.read(a, text)
				case "write":
					p.expect("POST", "/topics/t/partitions/0", text, `{"records":[{"value":"first"},{"value":"second"}]}`, "200 .*")
				case "end":
					p.exactly("DELETE", a, v2, "", "204")
				}
			}
			p.awaitRecord(a, "first")
		})
	}
}

// Otherwise each instance would skip to a later end, and the group would never read what comes between two of them.
func TestTheEndBehindDeletedRecordsIsCommitted(t *testing.T) {
	testrun.NeedsWhole(t)
	const a = "/consumers/g/instances/a"
	for path, body := range bothPartitions {
		t.Run(path[1:], func(t *testing.T) {
			p := start(t, nil, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
			p.cluster.CreateTopic("t", 2)
			p.expect("POST", "/topics/t/partitions/0", text, `{"records":[{"value":0},{"value":1},{"value":2}]}`, "200 .*")
			p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json"}`, "200 .*")
			p.exactly("POST", a+"/offsets", v2, `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`, "200 []")
			if _, err := kadm.NewClient(p.cluster.Client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}}); err != nil {
				t.Fatal(err)
			}
			p.exactly("POST", a+path, v2, body, "204")
			p.awaitCommit(a, "true", 3)
		})
	}
}

var bothPartitions = map[string]string{
	"/assignments":  `{"partitions":[{"topic":"t","partition":0},{"topic":"t","partition":1}]}`,
	"/subscription": `{"topics":["t"]}`,
}

// awaitCommit waits for an offset in the first partition, if the instance commits by itself.
func (p *proxy) awaitCommit(instance, auto string, offset int) {
	p.t.Helper()
	testrun.Await(p.t, 20*time.Second, "the commit", func() bool {
		return auto != "true" || strings.Contains(p.do("GET", instance+"/offsets", v2, firstPartition), fmt.Sprintf(`"offset":%d,`, offset))
	})
}

func (p *proxy) awaitRecord(instance, value string) {
	p.t.Helper()
	testrun.Await(p.t, 20*time.Second, "the record "+value, func() bool {
		return strings.Contains(p.do("GET", instance+"/records", text, ""), value)
	})
}

func TestACommitBeforeTheFirstReadSetsTheStart(t *testing.T) {
	const a = "/consumers/g/instances/a"
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"passed"},{"value":"wanted"}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json"}`, "200 .*")
	p.exactly("POST", a+"/assignments", v2, firstPartition, "204")
	p.exactly("POST", a+"/offsets", v2, `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`, "200 []")
	if got := p.read(a, text); !strings.Contains(got, "wanted") || strings.Contains(got, "passed") {
		t.Errorf("read %s", got)
	}
}

func TestAnInstanceThatDoesNotWaitGetsRecords(t *testing.T) {
	const a = "/consumers/g/instances/a"
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"wanted"}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","auto.offset.reset":"earliest","consumer.request.timeout.ms":0}`, "200 .*")
	p.exactly("POST", a+"/assignments", v2, firstPartition, "204")
	testrun.Await(t, 20*time.Second, "the record", func() bool { return strings.Contains(p.do("GET", a+"/records", v2, ""), `"offset":0`) })
}
