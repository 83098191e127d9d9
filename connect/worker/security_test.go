package worker_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/kafkatest"
)

const kafkaExtension = "io.millrace.connect.KafkaAuthRestExtension"

// groupFile has the settings of a worker of a group. more alternates keys and values.
func groupFile(c *tenancytest.Cluster, more ...string) client.Properties {
	p := c.Properties("admin").Over(client.Properties{"group.id": "workers", "heartbeat.interval.ms": "100",
		"key.converter": "StringConverter", "value.converter": "StringConverter", "offset.storage.partitions": "1", "status.storage.partitions": "1"})
	for _, of := range []string{"config", "offset", "status"} {
		p[of+".storage.topic"], p[of+".storage.replication.factor"] = "connect-"+of, "1"
	}
	for pair := range slices.Chunk(more, 2) {
		p[pair[0]] = pair[1]
	}
	return p
}

func serveSecurely(t *testing.T, c *tenancytest.Cluster, p client.Properties, plugins ...any) string {
	p = p.Over(c.ListenerSettings())
	p["rest.advertised.listener"] = "https"
	var w *worker.Worker
	address := c.Serve(func(address string) http.Handler {
		var err error
		w, err = worker.New(worker.Config{Properties: p, Address: strings.TrimPrefix(address, "https://"), Log: c.Log.Logger(), Plugins: plugins})
		c.Must(err)
		return w.Handler()
	})
	t.Cleanup(func() { w.Close() })
	c.Must(w.Start(t.Context()))
	return address
}

func TestEveryRouteAuthorizes(t *testing.T) {
	const config = `{"connector.class":"Failing","name":"shop.sink","topics":"shop.orders","errors.restart":"none","password":"` + tenancytest.Secret + `"}`
	describe, operate := tenancytest.Needs(tenancy.OnGroup(acl.Describe, "connect-shop.sink")), tenancytest.Needs(rest.Operating("shop.sink"))
	read, write := tenancytest.Needs(tenancy.OnTopic(acl.Read, "connect-config")), tenancytest.Needs(tenancy.OnTopic(acl.Write, "connect-config"))
	monitor, alter := tenancytest.Needs(tenancy.OnCluster(acl.Describe)), tenancytest.Needs(tenancy.OnCluster(acl.Alter))
	operateAndRead := tenancytest.Needs(rest.Operating("shop.sink"), tenancy.OnTopic(acl.Read, "shop.orders"))
	c := tenancytest.Start(t)
	c.Plant("shop.orders")
	plan := c.Plan([]tenancytest.Row{
		{Request: "GET /health", Public: true},
		{Request: "POST /connectors/shop.sink/tasks", Body: `[{}]`, Public: true, Status: 400},
		{Request: "PUT /connectors/shop.sink/fence", Public: true, Status: 400},
		{Request: "GET /"},
		{Request: "GET /connector-plugins"},
		{Request: "GET /connector-plugins/Failing/config"},
		{Request: "GET /metrics", Needs: monitor},
		{Request: "GET /findings", Needs: monitor},
		{Request: "GET /admin/loggers", Needs: alter},
		{Request: "GET /admin/loggers/root", Needs: alter},
		{Request: "PUT /admin/loggers/root", Body: `{"level":"INFO"}`, Needs: alter},
		{Request: "GET /connectors", Needs: describe, Shows: "shop.sink"},
		{Request: "GET /connectors?expand=status", Needs: operateAndRead, Shows: "a record"},
		{Request: "GET /connectors/shop.sink/status", Needs: describe},
		{Request: "GET /connectors/shop.sink/status", Needs: operateAndRead, Shows: "a record"},
		{Request: "GET /connectors/shop.sink/tasks/0/status", Needs: describe},
		{Request: "GET /connectors/shop.sink/tasks/0/status", Needs: operateAndRead, Shows: "a record"},
		{Request: "GET /connectors/shop.sink/topics", Needs: describe},
		{Request: "GET /connectors/shop.sink/explain", Needs: operate},
		{Request: "GET /connectors/shop.sink/explain", Needs: operateAndRead, Shows: "quotes a record"},
		{Request: "GET /connectors?expand=info", Needs: read, Shows: tenancytest.Secret},
		{Request: "GET /connectors/shop.sink", Needs: read},
		{Request: "GET /connectors/shop.sink/config", Needs: read},
		{Request: "GET /connectors/shop.sink/tasks", Needs: read},
		{Request: "GET /connectors/shop.sink/offsets", Needs: read},
		{Request: "PUT /connector-plugins/Failing/config/validate", Body: config, Needs: write},
		{Request: "PUT /connector-plugins/Failing/config/plan", Body: config, Needs: write},
		{Request: "POST /connectors/shop.sink/replay", Needs: write, Status: 400},
		{Request: "GET /connectors/shop.sink/skip", Needs: write, Status: 200},
		{Request: "POST /connectors/shop.sink/skip", Needs: write, Status: 400},
		{Request: "POST /connectors/shop.sink/verify", Body: `{"sink":"shop.sink"}`, Needs: write, Status: 400},
		{Request: "PUT /connectors/shop.sink/topics/reset", Needs: write},
		{Request: "POST /connectors/shop.sink/tasks/0/restart", Needs: operate},
		{Request: "POST /connectors/shop.sink/restart", Needs: operate},
		{Request: "PUT /connectors/shop.sink/pause", Needs: operate},
		{Request: "PUT /connectors/shop.sink/resume", Needs: operate},
		{Request: "PATCH /connectors/shop.sink/offsets", Body: `{}`, Needs: write, Status: 400},
		{Request: "DELETE /connectors/shop.sink/offsets", Needs: write, Status: 400},
		{Request: "PUT /connectors/shop.sink/stop", Needs: operate},
		{Request: "PUT /connectors/shop.sink/config", Body: config, Needs: write},
		{Request: "PATCH /connectors/shop.sink/config", Body: `{"topics":"pay.cards"}`, Needs: write},
		{Request: "POST /connectors", Body: `{"name":"pay.sink","config":{"connector.class":"Failing","topics":"shop.orders"}}`, Needs: write},
		{Request: "DELETE /connectors/shop.sink", Needs: write},
	})
	if missing := plan.Unreached(rest.Patterns()); len(missing) > 0 {
		t.Errorf("these routes have no row: %q", missing)
	}
	failing := connect.Sink{Class: "Failing", Open: func(context.Context, connect.Config, *connect.SinkContext) (connect.SinkTask, error) {
		return nil, errors.New("this quotes a record")
	}}
	p := groupFile(c, "rest.extension.classes", kafkaExtension, "super.users", "User:admin", "connector.client.credentials.inherit", "true",
		"authentication.kafka.sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER", tenancy.CertificatesKey, tenancytest.MappingRules)
	urls := []string{serveSecurely(t, c, p, failing), serveSecurely(t, c, p, failing)}
	await(t, "the connector", func() bool {
		status, _ := c.Call(urls[1], "admin", tenancytest.Password, "PUT /connectors/shop.sink/config", config)
		return status < 300
	})
	for _, address := range urls {
		awaitTrace(t, c, address, "a record")
		if list := c.Expect(200, address, "shop", "GET /connectors?expand=info", ""); !strings.Contains(list, "Failing") || strings.Contains(list, tenancytest.Secret) {
			t.Errorf("an operator's list is %s", list)
		}
	}
	plan.Run(urls, []tenancytest.Credential{tenancytest.Password, tenancytest.Token, tenancytest.Certificate}, func() string {
		_, stored := c.Call(urls[0], "admin", tenancytest.Password, "GET /connectors/shop.sink/config", "")
		return stored + c.Expect(200, urls[0], "admin", "GET /connectors", "")
	})
	if !c.Log.Has("denied", "principal=User:pay", "connector:shop.sink") || !c.Log.Has("made a change", "method=POST", "connector:pay.sink") {
		t.Error("the log does not name the callers")
	}
}

func awaitTrace(t *testing.T, c *tenancytest.Cluster, address, text string) {
	t.Helper()
	await(t, "a trace with "+text, func() bool {
		_, status := c.Call(address, "admin", tenancytest.Password, "GET /connectors/shop.sink/status", "")
		return strings.Contains(status, text)
	})
}

func TestWhichConnectorsGetTheCredentialsOfTheWorker(t *testing.T) {
	for name, row := range map[string]struct {
		worker      []string
		own         string // the user of the connector
		reads, warn bool
	}{
		"released default": {reads: true},
		"Kafka's layout":   {worker: []string{"consumer.sasl.mechanism", "PLAIN"}, reads: true, warn: true},
		"chosen":           {worker: []string{"consumer.sasl.mechanism", "PLAIN", "connector.client.credentials.inherit", "true"}, reads: true},
		"turned off":       {worker: []string{"consumer.sasl.mechanism", "PLAIN", "connector.client.credentials.inherit", "false"}},
		"implied":          {worker: []string{"rest.extension.classes", kafkaExtension, "super.users", "User:admin"}},
		"own credentials":  {worker: []string{"connector.client.credentials.inherit", "false"}, own: "shop", reads: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, file := tenancytest.Start(t), filepath.Join(t.TempDir(), "out")
			c.Plant("shop.orders")
			address := serveSecurely(t, c, groupFile(c, append(row.worker, "group.id", "", "offset.flush.interval.ms", "50")...))
			config := fmt.Sprintf(`{"connector.class":"FileStreamSink","topics":"shop.orders","file":%q`, file)
			if row.own != "" {
				config += fmt.Sprintf(`,"consumer.override.sasl.jaas.config":%q`, tenancytest.JAAS(row.own))
			}
			c.Expect(201, address, "admin", "PUT /connectors/shop.sink/config", config+"}")
			if row.reads {
				await(t, "the record", func() bool {
					text, _ := os.ReadFile(file)
					return len(text) > 0
				})
			} else {
				awaitTrace(t, c, address, "set consumer.override.sasl.jaas.config")
			}
			if c.Log.Has("acts as the worker") != row.warn {
				t.Errorf("want a warning: %t", row.warn)
			}
		})
	}
}

func TestAComparisonNeedsOnlyTheConsumerCredentialsOfASink(t *testing.T) {
	t.Parallel()
	c := tenancytest.Start(t)
	address := serveSecurely(t, c, groupFile(c, "group.id", "", "connector.client.credentials.inherit", "false"))
	create := func(name, class, client string) {
		c.Expect(201, address, "admin", "POST /connectors", fmt.Sprintf(`{"name":%q,"initial_state":"STOPPED","config":{
			"connector.class":%s,"%s.override.sasl.jaas.config":%q}}`, name, class, client, tenancytest.JAAS("shop")))
	}
	create("from", `"FileStreamSource","topic":"shop.orders"`, "producer")
	create("to", `"FileStreamSink","topics":"shop.orders"`, "consumer")
	_, response := c.Call(address, "admin", tenancytest.Password, "POST /connectors/from/verify", `{"step":"plan","sink":"to"}`)
	if !strings.Contains(response, "does not capture changes") { // the check that follows the creation of the client
		t.Error(response)
	}
}

func TestUnsignedTaskWritesAreReportedOrRefused(t *testing.T) {
	c, users := tenancytest.Start(t), filepath.Join(t.TempDir(), "users")
	c.Must(os.WriteFile(users, []byte("admin=admin-password"), 0o600))
	address := serveSecurely(t, c, groupFile(c, "connect.protocol", "eager", "rest.extension.classes", "BasicAuthSecurityRestExtension", "rest.basic.auth.file", users))
	c.Expect(201, address, "admin", "POST /connectors", `{"name":"a","initial_state":"PAUSED","config":{"connector.class":"FileStreamSink","topics":"t"}}`)
	await(t, "a task write without credentials", func() bool {
		status, _ := c.Call(address, "", tenancytest.Password, "POST /connectors/a/tasks", `[]`)
		return status == 204
	})
	if !c.Log.Has("WARN", "connect.protocol=eager") {
		t.Error("the worker does not warn")
	}
	for want, more := range map[string][]string{
		"connect.protocol=sessioned": {"rest.extension.classes", kafkaExtension, "connect.protocol", "compatible"},
		"another class":              {"rest.extension.classes", kafkaExtension + ",BasicAuthSecurityRestExtension"},
		"set rest.extension.classes": {"authentication.method", "KAFKA"},
	} {
		if _, err := worker.New(worker.Config{Properties: groupFile(c, more...)}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", more, err)
		}
	}
}

func TestAPasswordFileWithoutItsExtensionIsReported(t *testing.T) {
	t.Parallel()
	var log keptLog
	start(t, kafkatest.Start(t), map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets"),
		"rest.basic.auth.file": "users"}, log.of)
	if !log.has("the REST API has no authentication") {
		t.Error("the worker has not warned")
	}
}
