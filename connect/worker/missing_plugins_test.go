package worker_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// keptLog is the log of a worker.
type keptLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *keptLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *keptLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

func (l *keptLog) of(c *worker.Config) { c.Log = slog.New(slog.NewTextHandler(l, nil)) }

// runsAll reports whether a worker runs a connector and its two tasks.
func (n *node) runsAll(name string) bool {
	s, id := n.status(name), strings.TrimPrefix(n.url, "http://")
	return s.Connector.State == "RUNNING" && s.Connector.Worker == id && spread(s)[id] == 2
}

func TestAConnectorStaysWithTheWorkersThatHaveItsClass(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class, log := kafkatest.Start(t), new(counter).class(), new(keptLog)
	able := start(t, c, shared(), class)
	able.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1"})
	await(t, "the connector", func() bool { return able.runsAll("count") })

	other := start(t, c, shared("plugin.path", "/opt/plugins"), log.of)
	if !log.has("plugin.path has no effect") || !log.has("connector=count class=com.example.Counter") {
		t.Errorf("the start does not name plugin.path and the connector:\n%s", &log.text)
	}
	able.put("lines", map[string]string{"connector.class": "FileStreamSink", "topics": "none", "file": t.TempDir() + "/out", "tasks.max": "2"})
	await(t, "both workers to share what both can run", func() bool { return len(spread(able.status("lines"))) == 2 })
	if !able.runsAll("count") {
		t.Errorf("the second worker has taken a part: %+v", able.status("count"))
	}

	able.Close()
	await(t, "the failure", func() bool { return other.status("count").Connector.State == "FAILED" })
	able = start(t, c, shared(), class)
	await(t, "the connector to return", func() bool { return able.runsAll("count") })
}

func TestAConnectorStaysWithTheWorkerThatAcceptsItsValues(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class, log := kafkatest.Start(t), new(counter).class(), new(keptLog)
	able := start(t, c, shared(), class)
	able.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1", "dialect": "mysql"})
	await(t, "the connector", func() bool { return able.runsAll("count") })
	class.Config = append(connect.ConfigDef{connect.Optional("dialect", "", "", connect.OneOf("", "postgresql"))}, class.Config...)
	start(t, c, shared(), class, log.of)
	able.put("lines", map[string]string{"connector.class": "FileStreamSink", "topics": "none", "file": t.TempDir() + "/out", "tasks.max": "4"})
	await(t, "both workers to share what both can run", func() bool { return len(spread(able.status("lines"))) == 2 })
	if !able.runsAll("count") || !log.has("com.example.Counter for this dialect") {
		t.Errorf("the second worker has taken a part, or does not name the key: %+v", able.status("count"))
	}
}

func TestAnUpdateMovesAConnectorToTheWorkerThatHasItsTransform(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class := kafkatest.Start(t), new(counter).class()
	own := connect.TransformClass{Class: "com.example.Own", New: func(connect.Config) (connect.Transform, error) { return nil, nil }}
	able := start(t, c, shared(), class, own)
	start(t, c, shared(), class)
	props := map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "0"}
	able.put("count", props)
	await(t, "a task on each worker", func() bool { return len(spread(able.status("count"))) == 2 })
	props["transforms"], props["transforms.own.type"] = "own", own.Class
	able.put("count", props)
	await(t, "both tasks on one worker", func() bool { return able.runsAll("count") })
}

func TestASourceStaysWithTheWorkerThatHasItsTopicOfOffsets(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class, log := kafkatest.Start(t), new(counter).class(), new(keptLog)
	able := start(t, c, shared("offset.storage.topic", "own"), class)
	able.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1", "offsets.storage.topic": "own"})
	await(t, "the connector", func() bool { return able.runsAll("count") })
	start(t, c, shared(), class, log.of)
	able.put("lines", map[string]string{"connector.class": "FileStreamSink", "topics": "none", "file": t.TempDir() + "/out", "tasks.max": "4"})
	await(t, "both workers to share what both can run", func() bool { return len(spread(able.status("lines"))) == 2 })
	if !able.runsAll("count") || !log.has("com.example.Counter for this offsets.storage.topic") {
		t.Errorf("the second worker has taken a part, or does not name the key: %+v", able.status("count"))
	}
}

func TestASlotOfDecoderbufsIsLeftToDebezium(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class, log := kafkatest.Start(t), new(counter).class(), new(keptLog)
	class.Class = "io.debezium.connector.postgresql.PostgresConnector"
	n := start(t, c, shared(), class, log.of)
	n.put("fit", map[string]string{"connector.class": class.Class, "limit": "1", "plugin.name": "pgoutput"})
	n.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1"})
	lacks := func(name string) bool { return log.has(name + ` class="` + class.Class + " for a slot of decoderbufs") }
	await(t, "the only worker to name the connector, and to run it", func() bool { return lacks("count") && n.runsAll("count") })
	if lacks("fit") {
		t.Error("the worker declines a slot of pgoutput")
	}
}

func TestAConnectorWithAHistoryOfSchemasIsLeftToDebezium(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class, log := kafkatest.Start(t), new(counter).class(), new(keptLog)
	class.Class = "io.debezium.connector.mysql.MySqlConnector"
	const history = "schema.history.internal.kafka.topic"
	n := start(t, c, shared(), class, log.of)
	n.put("own", map[string]string{"connector.class": class.Class, "limit": "1"})
	n.put("moved", map[string]string{"connector.class": class.Class, "limit": "1", history: "h", "debezium.takeover": "true"})
	n.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1", history: "h"})
	lacks := func(name string) bool { return log.has(name + ` class="` + class.Class + " with a history") }
	await(t, "the only worker to name the connector, and to run it", func() bool { return lacks("count") && n.runsAll("count") })
	if lacks("own") || lacks("moved") {
		t.Error("the worker declines a connector of its own")
	}
}

func TestAnIcebergSinkIsLeftToApaches(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const class = "org.apache.iceberg.connect.IcebergSinkConnector"
	log := new(keptLog)
	n := start(t, kafkatest.Start(t), shared(), log.of)
	for _, c := range [][2]string{{"moved", "true"}, {"lake", "false"}} {
		n.put(c[0], map[string]string{"connector.class": class, "topics": "none", "tasks.max": "2", "iceberg.tables": "db.t",
			"iceberg.catalog.warehouse": t.TempDir(), "iceberg.takeover": c[1]})
	}
	lacks := func(name string) bool { return log.has(name + ` class="` + class + " with a control topic") }
	await(t, "the only worker to name the connector, and to run it", func() bool { return lacks("lake") && n.runsAll("lake") })
	if lacks("moved") {
		t.Error("the worker declines a connector that was moved to it")
	}
}

// withEnv returns the settings of a worker that has the config provider env.
func withEnv(more ...string) map[string]string {
	return shared(append(more, "config.providers", "env", "config.providers.env.class", "EnvVarConfigProvider")...)
}

// keepsCount fails the test if a worker that joins takes a part of the connector count.
func (n *node) keepsCount() {
	n.t.Helper()
	n.put("lines", map[string]string{"connector.class": "FileStreamSink", "topics": "none", "file": n.t.TempDir() + "/out", "tasks.max": "4"})
	await(n.t, "both workers to share what both can run", func() bool { return len(spread(n.status("lines"))) == 2 })
	if !n.runsAll("count") {
		n.t.Errorf("the second worker has taken a part: %+v", n.status("count"))
	}
}

func TestAWorkerChecksTheValuesThatATaskWouldGet(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Setenv("DIALECT", "mysql")
	known := connect.OneOf("", "postgresql")
	for name, x := range map[string]struct {
		value   string
		setting connect.Setting
		worker  map[string]string
	}{
		"rejected":    {"${env:DIALECT}", connect.Optional("dialect", "", "", known), withEnv()},
		"refused":     {"${env:DIALECT}", connect.Refused("dialect", ""), withEnv()},
		"pattern":     {"${topic}", connect.Refused("dialect", ""), withEnv()},
		"no provider": {"${env:DIALECT}", connect.Optional("dialect", "", "", connect.OneOf("", "mysql")), shared()},
		"any text":    {"${env:DIALECT}", connect.Optional("dialect", "", ""), shared()},
		"unreadable":  {"${env:DIALECT}", connect.Optional("dialect", "", ""), withEnv("config.providers.env.param.allowlist.pattern", "NONE")},
		"panic":       {"mysql", connect.Optional("dialect", "", "", connect.RefuseIf(func(connect.Config) error { panic("no") })), shared()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, class := kafkatest.Start(t), new(counter).class()
			able := start(t, c, withEnv(), class)
			able.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1", "dialect": x.value})
			await(t, "the connector", func() bool { return able.runsAll("count") })
			class.Config = append(connect.ConfigDef{x.setting}, class.Config...)
			start(t, c, x.worker, class)
			able.keepsCount()
		})
	}
}

func TestACheckDoesNotSeeAReference(t *testing.T) {
	t.Setenv("TABLE", "public.orders")
	class := new(counter).class()
	class.Config = append(connect.ConfigDef{connect.Optional("table", "a.b", "", connect.Check(func(table string) error {
		_ = strings.Split(table, ".")[1]
		return nil
	}))}, class.Config...)
	n := start(t, kafkatest.Start(t), withEnv(), class)
	n.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1", "table": "${env:TABLE}"})
	await(t, "the connector", func() bool { return n.runsAll("count") })
}

func TestARefusedSettingWeighsLessThanAMissingClass(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, class := kafkatest.Start(t), new(counter).class()
	first := start(t, c, shared(), class)
	first.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1", "dialect": "mysql"})
	await(t, "the connector", func() bool { return first.runsAll("count") })
	first.Close()
	class.Config = append(connect.ConfigDef{connect.Refused("dialect", "")}, class.Config...)
	able := start(t, c, shared(), class)
	await(t, "the connector", func() bool { return able.runsAll("count") })
	start(t, c, shared())
	able.keepsCount()
}

func TestExplainNamesAProviderThatTheWorkerLacks(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	class := new(counter).class()
	n := start(t, kafkatest.Start(t), shared(), class)
	n.put("count", map[string]string{"connector.class": class.Class, "tasks.max": "2", "limit": "1",
		"site": "${vault:a:b}", "x.pipeline": "${PORT:80}"})
	await(t, "the connector", func() bool { return n.runsAll("count") })
	if _, got := n.call("GET", "/connectors/count/explain", ""); !strings.Contains(got, "provider vault") || strings.Contains(got, "PORT") {
		t.Errorf("the explanation is %s", got)
	}
}

func TestACheckThatPanicsFailsOnlyItsConnector(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, option := range map[string]connect.Option{
		"Check":    connect.Check(func(string) error { panic("broken") }),
		"RefuseIf": connect.RefuseIf(func(connect.Config) error { panic("broken") }),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, class := kafkatest.Start(t), new(counter).class()
			n := start(t, c, shared(), class)
			n.put("count", map[string]string{"connector.class": class.Class, "limit": "1", "dialect": "mysql"})
			n.Close()
			class.Config = append(connect.ConfigDef{connect.Optional("dialect", "", "", option)}, class.Config...)
			n = start(t, c, shared(), class)
			await(t, "the failure", func() bool { return n.status("count").Connector.State == "FAILED" })
			for _, r := range [][3]string{{"GET", "status"}, {"GET", "explain"}, {"PATCH", "config", `{"limit":"2"}`}} {
				await(t, "the panic in "+r[1], func() bool {
					_, got := n.call(r[0], "/connectors/count/"+r[1], r[2])
					return strings.Contains(got, "panic: broken")
				})
			}
		})
	}
}
