package view_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/values/unavailable"
	"github.com/millrace-io/millrace/kafkatest"
)

// These tests are about the ways in which a view could delete a row that exists, or show one that it must not.

func TestLostHistoryDeletesNoRow(t *testing.T) {
	s := newStage(t, nil)
	spec := s.paid(view.JSON)
	s.awaitExplained("paid", "Retention will delete records of orders")
	s.refuses("paid", "The records before offset 1", func() { s.trim("orders", 1) })
	s.await("connector.view_stale", func() string {
		_, answer := s.call("GET", "/findings", "")
		return answer
	})

	s.refuses("paid", "was deleted and created again, so it may lack rows", func() {
		s.worker.Close() // the next worker knows the topic's id only from the offset
		must(s.admin.DeleteTopic(t.Context(), "orders"))
		s.cluster.CreateTopic("orders", 1)
		s.change("orders", order(2, "paid", "2"))
		s.startWorker()
		s.put(spec)
	})
	s.call("PUT", "/connectors/paid/stop", "")
	s.await("200", func() string { return fmt.Sprint(s.call("DELETE", "/connectors/paid/offsets", "")) })
	s.call("PUT", "/connectors/paid/resume", "")
	s.awaitRows(paidRows, "[[2 2.00]]")
}

func TestAStreamNeedsAllRecordsWithinItsBounds(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1, "retention.ms", "86400000")
	s.cluster.CreateTopic("sized", 1, "retention.bytes", "1000000")
	s.cluster.CreateTopic("compacted", 1, "cleanup.policy", "compact")
	s.cluster.CreateTopic("hasty", 1, "cleanup.policy", "compact", "delete.retention.ms", "1000")
	s.cluster.CreateTopic("lagging", 1, "cleanup.policy", "compact", "min.compaction.lag.ms", "3600000")
	s.cluster.CreateTopic("v", 1)
	for _, topic := range []string{"t", "sized"} {
		s.change(topic, "1", "2", "3")
		s.trim(topic, 1)
	}
	for from, want := range map[string]string{
		"stream(t)": "the first records of t were deleted", "stream(t) where rowoffset >= 1": "",
		"stream(t) where rowtime > now() - interval '1 hour'":     "",
		"stream(t) where rowtime > now() - interval '2 days'":     "the first records of t were deleted",
		"stream(sized) where rowtime > now() - interval '1 hour'": "the first records of sized were deleted",
		"table(t)": "The records before offset 1", "table(t) with (history = 'partial')": "",
		"stream(compacted)": "loses records", "table(compacted)": "", "table(lagging)": "", "table(hasty)": "raise its delete.retention.ms",
		"stream(lagging) where rowtime > now() - interval '1 minute'": "loses records",
	} {
		v := must(view.Parse(s.spec("v", "select count(*) as n from "+from, "n int").Props()))
		if _, err := v.Compare(t.Context(), s.cfg, nil); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", from, err, want)
		}
	}
}

func TestAStreamIsJudgedByWhatTheLastRefreshSaw(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1, "retention.ms", "86400000")
	s.produce(&kgo.Record{Topic: "t", Value: []byte("{}"), Timestamp: time.Now().Add(-3 * time.Hour)})
	s.change("t", "1", "2")
	const rows, lost = "select id from table(v) order by 1", "that may lie within the query's bound"
	within := func(interval string) view.Spec {
		return s.spec("v", "select rowoffset as id from stream(t) where rowtime > now() - interval '"+interval+"'", "id bigint")
	}
	s.put(within("1 hour"))
	s.awaitRows(rows, "[[1] [2]]")
	s.awaitRefreshes("v", 2)

	s.worker.Close()
	s.trim("t", 1) // the record was outside the bound, which the next worker knows only from the offset
	s.startWorker()
	s.put(within("1 hour"))
	s.change("t", "3")
	s.awaitRows(rows, "[[1] [2] [3]]")
	s.refuses("v", lost, func() { s.put(within("4 hours")) })
	s.put(within("1 hour"))
	s.awaitRefreshes("v", 2)
	s.refuses("v", lost, func() { s.trim("t", 2) })

	s.call("PUT", "/connectors/v/stop", "")
	s.await("200", func() string { return fmt.Sprint(s.call("DELETE", "/connectors/v/offsets", "")) })
	s.call("PUT", "/connectors/v/resume", "")
	s.awaitRows(rows, "[[2] [3]]")
}

func TestALateRecordHidesNoDeletion(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1, "retention.ms", "86400000")
	s.change("t", "1", "2")
	s.produce(&kgo.Record{Topic: "t", Value: []byte("{}"), Timestamp: time.Now().Add(-3 * time.Hour)})
	s.change("t", "3")
	s.put(s.spec("v", "select rowoffset as id from stream(t) where rowtime > now() - interval '1 hour'", "id bigint"))
	s.awaitRows("select id from table(v) order by 1", "[[0] [1] [3]]")
	s.awaitRefreshes("v", 2)
	s.refuses("v", "that may lie within the query's bound", func() { s.trim("t", 2) })
}

func TestANewQueryIsCheckedAgainstItsTopics(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("empty", 1)
	s.cluster.CreateTopic("t", 1)
	records := []*kgo.Record{{Topic: "t", Value: []byte(`{"id":0,"rare":1}`)}}
	for id := range 300 {
		records = append(records, &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"id":%d,"country":"us"}`, id+1)})
	}
	must(0, s.cfg.Client.ProduceSync(t.Context(), records...).FirstErr())
	for query, want := range map[string]string{
		"select id from t where contry = 'us'":           `no record of t has a field \"contry\"`,
		"select * from t":                                "depends on the newest records of t",
		"select id from t where country = 'us'":          "",
		"select id from t where rare = 1":                "",
		"select id from t where value->>'contry' = 'us'": "",
		"select * from empty where contry = 'us'":        "",
		"select id from absent":                          "",
	} {
		props := string(must(json.Marshal(s.spec("v", query, "id bigint").Props())))
		_, answer := s.call("PUT", "/connector-plugins/"+view.Class+"/config/validate", props)
		if !strings.Contains(answer, want) || strings.Contains(answer, `"error_count":0`) != (want == "") {
			t.Errorf("%s: got %.200s, want %q", query, answer, want)
		}
	}
}

func TestAnEmptyTopicIsTheViewsOnlyIfItCreatedOrAdoptsIt(t *testing.T) {
	s := newStage(t, nil)
	early := s.spec("early", "select rowoffset as id from stream(t)", "id bigint")
	s.put(early)
	s.awaitExplained("early", "The last refresh wrote nothing") // it has created its topic, and lacks its source
	s.worker.Close()
	s.cluster.CreateTopic("t", 1)
	s.change("t", "1")
	s.startWorker()
	s.put(early)
	s.awaitRows("select id from table(early)", "[[0]]")

	s.cluster.CreateTopic("prices", 1, "cleanup.policy", "compact")
	spec := s.spec("prices", early.Query, "id bigint")
	s.refuses("prices", "set topic.adopt=true if the topic was created for it or the view's offsets were reset", func() { s.put(spec) })
	spec.Config["topic.adopt"] = "true"
	s.put(spec)
	s.awaitRows("select id from table(prices)", "[[0]]")
}

func TestAnExhaustedBudgetDeletesNoRow(t *testing.T) {
	s := newStage(t, map[string]string{"memory.budget.bytes": "1048576"})
	spec := s.paid(view.JSON)
	s.refuses("paid", "longer than refresh.timeout.ms", func() {
		slow := s.spec("paid", paidQuery+" and id in (select count(*) from stream(many) a, stream(many) b, stream(many) c)",
			"id bigint", "amount numeric(6,2)")
		s.cluster.CreateTopic("many", 1)
		s.change("many", strings.Fields(strings.Repeat("1 ", 2000))...)
		slow.Config["refresh.timeout.ms"] = "500"
		s.put(slow)
	})
	s.refuses("paid", "memory.budget.bytes", func() {
		spec.Query += " and id in (select count(distinct m.rowoffset::text || '" + strings.Repeat("x", 50_000) + "') from stream(many) m)"
		s.put(spec)
	})
}

func TestAnUnavailableRegistryDeletesNoRow(t *testing.T) {
	s := newStage(t, nil)
	s.paid(view.Avro)
	spec := s.spec("copy", "select id from table(paid)", "id bigint")
	s.put(spec)
	s.awaitRows("select id from table(copy) order by 1", "[[1] [2]]")
	s.awaitRefreshes("copy", 2)
	s.refuses("copy", "the schema registry cannot be asked", func() {
		s.registryDown.Store(true)
		spec.Query += " where id > 1" // a new task has no schema in its cache
		s.put(spec)
	})
	s.registryDown.Store(false)
	s.awaitRows("select id from table(copy)", "[[2]]")
}

func TestALeaderThatStopsDuringTheScanLeavesNoDifference(t *testing.T) {
	t.Parallel()
	s := &stage{T: t, cluster: kafkatest.Start(t, kafkatest.Brokers(2), kafkatest.Controllers(1))}
	s.cfg.Client, s.cfg.LeaderTimeout = s.cluster.Client(), time.Second
	admin, leaders := kadm.NewClient(s.cfg.Client), map[int32]string{}
	for i := 0; len(leaders) < 2; i++ {
		name := fmt.Sprint("t", i)
		must(admin.CreateTopic(t.Context(), 1, 1, nil, name))
		s.change(name, `1 {"id":1}`)
		leaders[must(admin.ListTopics(t.Context(), name))[name].Partitions[0].Leader] = name
	}
	s.cluster.CreateTopic("v", 1)
	s.cfg.Admit = func(string) (func(*record.Record), error) {
		stop, seen := sync.OnceFunc(func() { s.cluster.StopNode(2) }), 0
		return func(*record.Record) {
			if seen++; seen > 1 { // the plan has read the record once, for its schema
				stop()
			}
		}, nil
	}
	statement := fmt.Sprintf("select id from captured(%s) union all select id + 1 from captured(%s)", leaders[1], leaders[2])
	v := must(view.Parse(s.spec("v", statement, "id int").Props()))
	if d, err := v.Compare(t.Context(), s.cfg, nil); !strings.Contains(fmt.Sprint(err), "incomplete") {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestARenamedColumnDeletesNoRow(t *testing.T) {
	s := newStage(t, nil)
	spec := s.paid(view.JSON)
	renamed := func(id int, state string) string { return strings.Replace(order(id, state, "9"), "status", "state", 1) }
	s.refuses("paid", `has no column \"status\"`, func() { s.change("orders", renamed(1, "paid")) })
	s.refuses("paid", `which may be its earlier name`, func() {
		spec.Query = strings.Replace(paidQuery, "status", "state", 1)
		s.put(spec)
	})
	s.change("orders", renamed(2, "paid"), renamed(3, "new"))
	s.awaitRows(paidRows, "[[1 9.00] [2 9.00]]")

	// A new column is null in the older rows.
	s.change("orders", `1 {"id":1,"state":"paid","amount":9,"discount":1}`)
	spec.Query = "select id, amount - coalesce(discount, 0) as amount from captured(orders) where state = 'paid'"
	s.put(spec)
	s.awaitRows(paidRows, "[[1 8.00] [2 9.00]]")
	s.refuses("paid", `has no column \"amount\"`, func() { s.change("orders", `4 {"id":4,"state":"paid","discount":1}`) })
}

func TestARowThatDoesNotFitStopsTheWholeRefresh(t *testing.T) {
	s := newStage(t, nil)
	s.paid(view.JSON)
	for reason, row := range map[string]string{
		`cannot hold the number \"0.001\" exactly`: order(4, "paid", "0.001"),
		`cannot hold the number \"10000\" exactly`: order(4, "paid", "10000"),
		`cannot hold the text \"1\" exactly`:       order(4, "paid", `"1"`),
		"the key column id is null":                `4 {"id":null,"status":"paid","amount":1}`,
		`two rows have the key \"2\"`:              `4 {"id":2,"status":"paid","amount":1}`,
		"lack a value":                             order(4, unavailable.Default, "1"),
	} {
		s.refuses("paid", reason, func() { s.change("orders", "4", row, "1") })
	}
	s.change("orders", "4")
	s.awaitRows(paidRows, "[[2 2.00]]")
}

func TestAViewReplacesOnlyItsOwnRows(t *testing.T) {
	s := newStage(t, nil)
	s.paid(view.JSON)
	s.cluster.CreateTopic("foreign", 1, "cleanup.policy", "compact")
	s.produce(&kgo.Record{Topic: "foreign", Key: []byte(`{"id":7}`), Value: []byte(`{"id":7}`)})
	s.cluster.CreateTopic("expiring", 1)
	s.call("DELETE", "/connectors/paid", "")
	for name, reason := range map[string]string{
		"foreign": "no view has written the record at offset 0", "expiring": "its cleanup.policy is not compact", "paid": "has another key or format",
	} {
		s.refuses(name, reason, func() { s.put(s.spec(name, "select id from captured(orders)", "id integer")) })
	}
}

func TestAViewReadsWithItsOwnCredentials(t *testing.T) {
	t.Parallel()
	c := tenancytest.Start(t)
	c.Plant("secret")
	user := c.NewUser()
	c.Allow(user, tenancy.OnTopic(acl.Read, "v"), tenancy.OnTopic(acl.Write, "v"), tenancy.OnTopic(acl.Create, "v"),
		tenancy.OnTopic(acl.DescribeConfigs, "v"))
	c.Allow(user, tenancy.OnTopic(acl.DescribeConfigs, "secret"), tenancy.OnTopic(acl.Describe, "secret"))
	s := &stage{T: t}
	s.worker = must(worker.New(worker.Config{Address: "localhost:8083", Properties: c.Properties("admin").Over(client.Properties{
		"key.converter": "StringConverter", "value.converter": "StringConverter", "connector.client.credentials.inherit": "false"})}))
	c.Must(s.worker.Start(t.Context()))
	defer s.worker.Close()

	spec := s.spec("v", "select rowoffset as id, value::text as secret from stream(secret)", "id int", "secret text")
	spec.Config["producer.override.sasl.jaas.config"] = tenancytest.JAAS(user)
	s.put(spec)
	s.awaitExplained("v", "set consumer.override.sasl.jaas.config")
	spec.Config["consumer.override.sasl.jaas.config"] = tenancytest.JAAS(user)
	s.put(spec)
	s.awaitExplained("v", "secret cannot be read: Topic authorization failed")

	s.cfg.Client = must(kgo.NewClient(c.As("admin")...))
	defer s.cfg.Client.Close()
	s.awaitRows("select count(*) from v", "[[0]]")
	c.Allow(user, tenancy.OnTopic(acl.Read, "secret"))
	s.awaitRows("select count(*) from v", "[[1]]")
	if status := s.awaitCurrent(spec); status.Plan != view.PlanResident {
		t.Errorf("with the permissions of release 0.10.0, the view has the plan %+v", status.Choice)
	}

	spec.Name, spec.Append = "a", true
	for _, topic := range []string{"a", "a-state"} {
		c.Allow(user, tenancy.OnTopic(acl.Read, topic), tenancy.OnTopic(acl.Write, topic), tenancy.OnTopic(acl.Create, topic),
			tenancy.OnTopic(acl.DescribeConfigs, topic))
	}
	s.put(spec)
	s.awaitBlocked(spec, `the permission Write on the transactional ids that begin with "millrace-view-a:"`)
	c.Allow(user, tenancy.Permission{Operation: acl.Write, ResourceType: int8(kmsg.ACLResourceTypeTransactionalId), Name: spec.TransactionalID(0)})
	s.awaitRows("select count(*) from a", "[[1]]")
}
