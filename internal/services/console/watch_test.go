package console_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// await asks until an answer is as wanted. The console keeps answers for a moment, and needs several for a rate.
func await[T any](s *site, path string, reached func(T) bool) T {
	s.t.Helper()
	for end := time.Now().Add(90 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		var now T
		if s.get(path, &now); reached(now) {
			return now
		}
		if time.Now().After(end) {
			_, answer := s.send("GET", path, "")
			testrun.TimedOut(s.t, "%s stays %s", path, answer)
		}
	}
}

func produce(t *testing.T, client *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func commit(t *testing.T, c *kafkatest.Cluster, group, topic string, offset int64) {
	t.Helper()
	var at kadm.Offsets
	at.AddOffset(topic, 0, offset, -1)
	if err := kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), group, at); err != nil {
		t.Fatal(err)
	}
}

type graphs struct {
	Start, StepMs int64
	Series        map[string][]*float64
	Recent        map[string]*float64
}

// shows returns whether all the named series have a value above 0.
func shows(names ...string) func(graphs) bool {
	return func(g graphs) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			return !slices.ContainsFunc(g.Series[name], func(v *float64) bool { return v != nil && *v > 0 })
		})
	}
}

// A member that hangs before its first commit is behind by the whole topic. It is not to blame while the transaction is open.
func TestAStuckGroup(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("http.listeners", "127.0.0.1:0"), kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	c.CreateTopic("t", 2)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Nodes: &console.Service{URL: "http://" + c.Server().HTTPAddr().String()}})
	writer := c.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.TransactionTimeout(5*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := writer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	written := time.Now().Add(-time.Minute)
	for i := range 10 {
		produce(t, writer, &kgo.Record{Partition: int32(i % 2), Timestamp: written.Add(time.Duration(i) * time.Second)})
	}
	c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("billing"), kgo.ClientID("ledger"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testrun.Await(t, time.Minute, "the member's group", func() bool { // until it has joined, the console answers 404
		groups, err := kadm.NewClient(writer).ListGroups(t.Context())
		return err == nil && groups["billing"].State == "Stable"
	})
	await(s, "/api/groups/billing/explain", func(e struct{ Findings []string }) bool {
		return len(e.Findings) == 1 && strings.Contains(e.Findings[0], "open at offset 0") && strings.Contains(e.Findings[0], `transactional id "x"`)
	})
	await(s, "/api/groups/billing", func(g struct{ Finding struct{ Reason string } }) bool {
		return strings.HasPrefix(g.Finding.Reason, "It has read all committed records.")
	})
	if err := writer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	type attention struct {
		Groups []struct {
			Lag     int64
			Finding struct{ Condition, Reason string }
		}
		Lag int64
	}
	a := await(s, "/api/groups?attention=true", func(a attention) bool { // the two commit markers arrive one by one
		return a.Lag == 12 && len(a.Groups) == 1 && a.Groups[0].Finding.Condition == "stuck"
	})
	if g := a.Groups[0]; g.Lag != 12 || !strings.Contains(g.Finding.Reason, "ledger") ||
		!strings.Contains(g.Finding.Reason, "has never committed") {
		t.Errorf("the group is %+v", a)
	}
	var e struct {
		Oldest   int64
		Findings []string
		Events   []struct{ Text string }
	}
	s.get("/api/groups/billing/explain", &e)
	if e.Oldest != written.UnixMilli() || len(e.Findings) != 0 || !strings.Contains(e.Events[0].Text, "is stable with 1 member") {
		t.Errorf("the explanation is %+v", e)
	}
	await(s, "/api/groups/billing/history", shows("lag", "delay"))

	_, answer := open(t, console.Config{Kafka: c.KafkaOpts()}).send("GET", "/api/groups/billing/explain", "")
	if !strings.Contains(answer, "node.url") || !strings.Contains(answer, fmt.Sprint(written.UnixMilli())) {
		t.Errorf("without the port of a node the explanation is %s", answer)
	}
}

func TestPartitionsWithoutAnOffsetCount(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 2)
	writer := c.Client(kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range 10 {
		produce(t, writer, &kgo.Record{Partition: int32(i % 2)})
	}
	commit(t, c, "g", "t", 4)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	var g group
	if s.get("/api/groups/g", &g); *g.Lag != 6 || len(g.Offsets) != 2 || g.Offsets[1].Committed != nil {
		t.Errorf("the group is %+v", g)
	}
	want := `{"topic":"t","partition":1,"before":null,"start":0,"after":1,"skipped":1,"end":5}`
	if _, answer := s.send("POST", "/api/groups/g/reset", `{"to": "shift", "value": 1, "dryRun": true}`); !strings.Contains(answer, want) {
		t.Errorf("the preview is %s", answer)
	}
}

func TestHistory(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	c.CreateTopic("_schemas", 1)
	commit(t, c, "g", "t", 0)
	s, writer, written := open(t, console.Config{Kafka: c.KafkaOpts()}), c.Client(kgo.DefaultProduceTopic("t")), int64(0)
	if s.get("/api/cluster", nil); s.Busy() {
		t.Error("the console samples before the first look at a rate")
	}
	g := await(s, "/api/history", func(g graphs) bool {
		produce(t, writer, &kgo.Record{}, &kgo.Record{})
		written += 2
		commit(t, c, "g", "t", written/4)
		return shows("records", "bytes", "read", "lag")(g)
	})
	if len(g.Series["lag"]) != 360 || g.Series["lag"][0] != nil || g.StepMs != 10_000 || time.Since(time.UnixMilli(g.Start)).Round(10*time.Minute) != time.Hour || !s.Busy() {
		t.Errorf("the history has %d values from %d, one in %d ms", len(g.Series["lag"]), g.Start, g.StepMs)
	}
	await(s, "/api/topics/t/history?span=day", shows("records", "bytes"))
	await(s, "/api/brokers/1/history", shows("records", "bytes"))
	await(s, "/api/groups/g/history", shows("read", "lag"))
	if s.get("/api/groups/none/history", &g); g.Recent["lag"] != nil {
		t.Errorf("a group that does not exist has the lag %v", *g.Recent["lag"])
	}
	var list struct {
		Topics []struct {
			Name     string
			Internal bool
			Rate     float64
		}
	}
	s.get("/api/topics", &list)
	if first, last := list.Topics[len(list.Topics)-2], list.Topics[len(list.Topics)-1]; first.Name != "_schemas" || !first.Internal || first.Rate != 0 || last.Internal || last.Rate <= 0 {
		t.Errorf("the topics are %+v", list)
	}
	s.fails(400, "INVALID_REQUEST", "GET", "/api/history?span=year", "")
}

func TestALostMajority(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	type cluster struct {
		Stale   string
		AsOf    int64
		Brokers []struct {
			Online bool
			Port   int
		}
	}
	c.KillNode(2)
	c.KillNode(3)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	got := await(s, "/api/cluster", func(c cluster) bool { return strings.Contains(c.Stale, "1 of 3 controllers answers: no majority") })
	if b := got.Brokers; len(b) != 3 || !b[0].Online || b[1].Online || b[2].Online || b[1].Port == 0 || b[2].Port == 0 {
		t.Errorf("the cluster is %+v", got)
	}
}

func TestTheVerdictsOfAMirror(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	want := console.Failover{Region: "us", Summary: "Failover to us: not ready (acls differ)."}
	var found struct{ Regions []console.Failover }
	open(t, console.Config{Kafka: c.KafkaOpts(), Failover: func(context.Context) ([]console.Failover, error) {
		return []console.Failover{want}, nil
	}}).get("/api/failover", &found)
	if len(found.Regions) != 1 || found.Regions[0] != want {
		t.Errorf("got %+v, want %+v", found.Regions, want)
	}
}

func TestFlows(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	for _, topic := range []string{"eu.heartbeats", "mm2-offsets.eu.internal", "eu.orders", "shop.heartbeats"} {
		c.CreateTopic(topic, 1)
	}
	produce(t, c.Client(), &kgo.Record{Topic: "eu.heartbeats", Timestamp: time.Now().Add(-time.Hour)})
	type flows struct {
		Flows []struct {
			Name, Problem string
			Topics        int
			Lag, Delay    *float64
		}
	}
	var found flows
	open(t, console.Config{Name: "us", Kafka: c.KafkaOpts()}).get("/api/flows", &found)
	if f := found.Flows; len(f) != 1 || f[0].Name != "eu->us" || f[0].Topics != 1 || *f[0].Delay < 3600 || f[0].Lag != nil || !strings.Contains(f[0].Problem, "No heartbeat of eu") {
		t.Errorf("by heartbeats the flows are %+v", f)
	}

	stopped := console.Flow{Source: "a", Target: "b", Records: new(int64), Halt: errors.New("not running")}
	open(t, console.Config{Flows: func(context.Context) ([]console.Flow, error) { return []console.Flow{stopped}, nil }, Kafka: c.KafkaOpts()}).
		refuses(200, `"problem":"The flow is not running.","state":"stopped"`, "GET flows")

	var given flows
	open(t, console.Config{Kafka: c.KafkaOpts(), Flows: func(context.Context) ([]console.Flow, error) {
		return []console.Flow{{Source: "a", Target: "b", Records: new(int64(7)), Behind: time.Second}, {Source: "b", Target: "a", Err: errors.New("b: refused")}}, nil
	}}).get("/api/flows", &given)
	if f := given.Flows; len(f) != 2 || *f[0].Lag != 7 || f[0].Problem != "" || f[1].Delay != nil || !strings.Contains(f[1].Problem, "b: refused") {
		t.Errorf("of a file the flows are %+v", f)
	}
}

// A worker of Apache Kafka explains nothing, and begins a trace with a line that names no cause.
func TestAFailedTaskFailsItsConnector(t *testing.T) {
	const status = `{"type":"sink","connector":{"state":"RUNNING"},"tasks":[{"id":0,"state":"RUNNING"},
		{"id":1,"state":"FAILED","trace":"ConnectException: Exiting WorkerSinkTask\n\tat a\nCaused by: SQLException: no db://ada:honey@h\n\tat b"}]}`
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/connectors":
			fmt.Fprintf(w, `{"db":{"status":%s}}`, status)
		case "/connectors/db/status":
			io.WriteString(w, status)
		default:
			http.NotFound(w, r)
		}
	}))
	defer worker.Close()
	s := open(t, console.Config{ReadOnly: true, Connect: []console.Service{{Name: "etl", URL: worker.URL}}})
	for path, want := range map[string]string{
		"":            `"state":"running","worst":"failed","cause":"SQLException: no db://[hidden]@h","group":"connect-db"`,
		"/db/explain": `"findings":["Task 1 has failed: SQLException: no db://[hidden]@h"]`,
	} {
		if _, answer := s.send("GET", "/api/connect/etl/connectors"+path, ""); !strings.Contains(answer, want) {
			t.Errorf("got %s, want %s", answer, want)
		}
	}
}

func TestConnectorsThatRetryOrSkip(t *testing.T) {
	const status = `{"status":{"connector":{"state":"RUNNING"},"tasks":[{"id":0,"state":"RUNNING"},{"id":1,"state":"RUNNING","trace":%q}]}}`
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"a":`+status+`,"b":`+status+`}`, "retrying since noon: no db://ada:pw@h", "skipped 2 records, why")
	}))
	defer worker.Close()
	s := open(t, console.Config{ReadOnly: true, Connect: []console.Service{{Name: "etl", URL: worker.URL}}})
	_, answer := s.send("GET", "/api/connect/etl/connectors", "")
	for _, want := range []string{
		`"worst":"retrying","cause":"retrying since noon: no db://[hidden]@h"`, `"worst":"running","cause":"skipped 2 records, why"`,
	} {
		if !strings.Contains(answer, want) {
			t.Errorf("got %s, want %s", answer, want)
		}
	}
}

func TestOneOffsetOfLagIsARecordOrAMarker(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	writer := c.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.TransactionTimeout(5*time.Minute))
	produce(t, c.Client(kgo.DefaultProduceTopic("t")), &kgo.Record{})
	type explanation struct {
		Oldest  *int64
		Finding *struct{ Condition string }
	}
	commit(t, c, "g", "t", 0)
	await(s, "/api/groups/g/explain", func(e explanation) bool { return e.Finding != nil && e.Finding.Condition == "reading" })

	if err := writer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produce(t, writer, &kgo.Record{})
	if err := writer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	await(s, "/api/groups/g", func(g struct{ Lag int64 }) bool { return g.Lag == 3 })
	commit(t, c, "g", "t", 2)
	await(s, "/api/groups/g/explain", func(e explanation) bool { return e.Finding == nil && e.Oldest == nil })
}
