package console_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	connectworker "github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/services/console"
)

func serveTenants(t *testing.T, c *tenancytest.Cluster, cfg console.Config) string {
	cfg.Kafka, cfg.Login, cfg.Log = c.Unusable(), true, c.Log.Logger()
	made, err := console.New(cfg)
	c.Must(err)
	t.Cleanup(func() { made.Close() })
	return c.Serve(func(string) http.Handler { return c.Guard(c.GateConfig(), made.Handler()) })
}

func TestEveryRouteAuthorizes(t *testing.T) {
	const config = `{"config":{"connector.class":"FileStreamSink","topics":"none","password":"` + tenancytest.Secret + `"}}`
	const schema = `{"schema":"\"int\""}`
	on := func(operation int8) []tenancy.Permission {
		return tenancytest.Needs(tenancy.OnTopic(operation, "shop.orders"))
	}
	cluster := func(operation int8) []tenancy.Permission { return tenancytest.Needs(tenancy.OnCluster(operation)) }
	c := tenancytest.Start(t)
	c.Plant("shop.orders")
	c.Plant("pay.cards")
	plan := c.Plan([]tenancytest.Row{
		{Request: "GET /api/topics", Needs: on(acl.Describe), Shows: "shop.orders"},
		{Request: "GET /api/topics/shop.orders", Needs: on(acl.Describe)},
		{Request: "GET /api/topics/shop.orders/configs", Needs: append(on(acl.DescribeConfigs), on(acl.Describe)...)},
		{Request: "GET /api/topics/shop.orders/records", Needs: on(acl.Read), Shows: tenancytest.Secret},
		{Request: "GET /api/topics/shop.orders/records/0/0", Needs: on(acl.Read)},
		{Request: "GET /api/topics/shop.orders/records/0/0/value", Needs: on(acl.Read)},
		{Request: "POST /api/sql", Body: `{"statement":"select * from \"shop.orders\""}`, Needs: on(acl.Read), Shows: tenancytest.Secret},
		{Request: "POST /api/topics/shop.orders/export", Body: `{}`, Needs: on(acl.Read)},
		{Request: "POST /api/topics/shop.orders/resend", Body: `{"to":"shop.orders","dryRun":true}`, Needs: append(on(acl.Write), on(acl.Read)...)},
		{Request: "POST /api/topics/shop.orders/records", Body: `{"value":"x"}`, Needs: on(acl.Write)},
		{Request: "PATCH /api/topics/shop.orders/configs", Body: `{"set":{"retention.ms":"9999999"}}`, Needs: append(on(acl.AlterConfigs), on(acl.Describe)...)},
		{Request: "POST /api/topics/shop.orders/partitions", Body: `{"total":2}`, Needs: on(acl.Alter)},
		{Request: "GET /api/acls", Needs: cluster(acl.Describe)},
		{Request: "GET /api/flows", Needs: cluster(acl.Describe)},
		{Request: "GET /api/failover", Needs: cluster(acl.Describe)},
		{Request: "PUT /api/users/new", Body: `{"password":"x"}`, Needs: cluster(acl.Alter)},
		{Request: "POST /api/subjects/shop.orders-value/versions", Body: schema, Needs: on(acl.Write)},
		{Request: "POST /api/subjects/shop.orders-value/check", Body: schema, Needs: on(acl.Describe)},
		{Request: "GET /api/subjects", Needs: on(acl.Describe), Shows: "shop.orders"},
		{Request: "GET /api/subjects/shop.orders-value", Needs: on(acl.Describe)},
		{Request: "GET /api/subjects/shop.orders-value/versions/1", Needs: on(acl.Describe)},
		{Request: "GET /api/subjects/shop.orders-value/versions/1/example", Needs: on(acl.Describe)},
		{Request: "GET /api/schemas/1", Needs: on(acl.Describe)},
		{Request: "PUT /api/subjects/shop.orders-value/compatibility", Body: `{"compatibility":"NONE"}`, Needs: on(acl.AlterConfigs)},
		{Request: "PUT /api/compatibility", Body: `{"compatibility":"NONE"}`, Needs: tenancytest.Needs(tenancy.OnTopic(acl.Write, "_schemas"))},
		{Request: "DELETE /api/subjects/shop.orders-value", Needs: on(acl.Delete)},
		{Request: "POST /api/connect/c/validate", Body: config, Needs: cluster(acl.Alter)},
		{Request: "GET /api/connect/c/connectors/shop.sink", Needs: tenancytest.Needs(tenancy.OnGroup(acl.Describe, "connect-shop.sink"))},
		{Request: "GET /api/connect/c/connectors/shop.sink/config", Needs: cluster(acl.Alter), Shows: tenancytest.Secret},
		{Request: "GET /api/connect/c/connectors/shop.sink/view", Needs: cluster(acl.Alter), Status: 404},
		// The connector runs, and has no dead-letter topic.
		{Request: "PATCH /api/connect/c/connectors/shop.sink/offsets", Body: `{"of":"{}","offset":"{}"}`, Needs: cluster(acl.Alter), Status: 400},
		{Request: "POST /api/connect/c/connectors/shop.sink/replay", Body: `{}`, Needs: cluster(acl.Alter), Status: 400},
		{Request: "GET /api/connect/c/connectors/shop.sink/skip", Needs: cluster(acl.Alter)},
		{Request: "POST /api/connect/c/connectors/shop.sink/skip", Body: `{}`, Needs: cluster(acl.Alter), Status: 400},
		{Request: "PUT /api/connect/c/connectors/shop.sink/config", Body: config, Needs: cluster(acl.Alter)},
		{Request: "DELETE /api/topics/shop.orders", Needs: on(acl.Delete)},
		{Request: "POST /api/topics", Body: `{"name":"shop.orders"}`, Needs: append(on(acl.Create), on(acl.Describe)...)},
	})
	w, err := connectworker.New(connectworker.Config{Properties: c.Properties("admin").Over(client.Properties{"key.converter": "StringConverter", "value.converter": "StringConverter"})})
	c.Must(err)
	c.Must(w.Start(t.Context()))
	defer w.Close()
	asAdmin := func(name, address string) console.Service {
		return console.Service{Name: name, URL: address, Client: c.HTTP(""), User: "admin", Password: "admin-password"}
	}
	address := serveTenants(t, c, console.Config{Registry: new(asAdmin("", c.Registry())), Connect: []console.Service{
		asAdmin("c", c.Serve(func(string) http.Handler { return c.Guard(c.GateConfig(), w.Handler()) })),
		asAdmin("open", c.Serve(func(string) http.Handler { return w.Handler() })),
	}})
	c.Expect(200, address, "admin", "PUT /api/connect/c/connectors/shop.sink/config", config)
	testrun.Await(t, time.Minute, "the connector", func() bool {
		return strings.Contains(c.Expect(200, address, "shop", "GET /api/connect/c/connectors", ""), "shop.sink")
	})
	if answer := c.Expect(502, address, "pay", "GET /api/connect/open/connectors/shop.sink", ""); !strings.Contains(answer, "does not apply Kafka's users") {
		t.Errorf("a worker without authorization: %s", answer)
	}
	names := strings.NewReplacer("{cluster}", "c", "{topic}", "shop.orders", "{group}", "shop.orders", "{connector}", "shop.sink",
		"{subject}", "shop.orders-value", "{version}", "1", "{id}", "1")
	plan.Sweep(address, console.RoutePatterns(), names, "GET /api/session", "GET /api/cluster", "GET /api/findings", "GET /api/groups",
		"GET /api/backup", "GET /api/connect/{cluster}/plugins", "GET /api/connect/{cluster}/connectors")
	plan.Run([]string{address}, []tenancytest.Credential{tenancytest.Password, tenancytest.Token}, func() string { return c.State("shop.orders") })
	if !c.Log.Has("denied", "user=pay", "shop.orders/records") || !c.Log.Has("exported records", "shop.orders") {
		t.Error("the log lacks a denial or the export")
	}
}

func TestARightsFileOnlyNarrowsAKafkaUser(t *testing.T) {
	c, file := tenancytest.Start(t), filepath.Join(t.TempDir(), "rights")
	c.Plant("shop.orders")
	c.Must(os.WriteFile(file, []byte("role.all.users=pay\nrole.all.manage=*\nrole.few.users=shop\nrole.few.view=*\n"), 0o600))
	address := serveTenants(t, c, console.Config{RightsFile: file})
	c.Expect(200, address, "shop", "GET /api/topics/shop.orders", "")
	c.Expect(403, address, "shop", "GET /api/topics/shop.orders/records", "")
	c.Expect(403, address, "pay", "GET /api/topics/shop.orders/records", "")
}

func TestAKafkaUserGetsTheSchemasOfItsRecords(t *testing.T) {
	c := tenancytest.Start(t)
	registry := console.Service{URL: c.Registry(), Client: c.HTTP(""), User: "admin", Password: "admin-password"}
	address := serveTenants(t, c, console.Config{Registry: &registry})
	c.Allow("nobody", tenancy.OnTopic(acl.Read, "orders"), tenancy.OnTopic(acl.Write, "orders"))
	c.Plant("orders")
	for i, subject := range []string{"com.acme.Order", "orders-com.acme.Order", "payroll-value", "payroll-com.acme.Pay", "com.acme.Pay"} {
		schema := fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"amount","type":"int"}]}`, i+1)
		c.Expect(200, address, "admin", "POST /api/subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, schema))
	}
	const write, record = "POST /api/topics/orders/records", "GET /api/topics/orders/records/0/"
	with := func(id int, value, more string) string {
		return fmt.Sprintf(`{"valueSchema":%d,"value":%q%s}`, id, value, more)
	}
	const fits, misfit, copied = `{"amount":1}`, "{}", `,"copy":{"partition":0,"offset":%d}`
	c.Expect(200, address, "admin", write, with(1, fits, ""))
	c.Expect(200, address, "admin", write, with(3, fits, ""))
	for _, one := range []struct {
		request, body string
		status        int
		reveals       bool
	}{
		{record + "1/schemas/1", "", 200, true},
		{record + "2/schemas/3", "", 200, true},
		{"GET /api/schemas/2", "", 200, true},
		{"GET /api/subjects/orders-com.acme.Order", "", 200, true},
		{write, with(1, fits, fmt.Sprintf(copied, 1)), 200, false},
		{write, with(1, misfit, fmt.Sprintf(copied, 1)), 400, true},
		{write, with(3, fits, fmt.Sprintf(copied, 2)), 200, false},
		{write, with(1, fits, ""), 200, false},
		{write, with(2, fits, ""), 200, false},
		{write, with(5, misfit, ""), 400, false},
		{write, with(4, fits, fmt.Sprintf(copied, 1)), 403, false},
		{record + "1/schemas/3", "", 403, false},
		{"GET /api/schemas/4", "", 403, false},
		{"GET /api/schemas/5", "", 403, false},
	} {
		answer := c.Expect(one.status, address, "nobody", one.request, one.body)
		if strings.Contains(answer, "amount") != one.reveals || strings.Contains(answer, "payroll") {
			t.Errorf("%s %s: %s", one.request, one.body, answer)
		}
	}
	c.Expect(403, address, "pay", record+"1/schemas/1", "")
}

func TestTheEditedCopyOfAUserWithoutConnectorsKeepsItsUnionBranch(t *testing.T) {
	c := tenancytest.Start(t)
	registry := console.Service{URL: c.Registry(), Client: c.HTTP(""), User: "admin", Password: "admin-password"}
	address := serveTenants(t, c, console.Config{Registry: &registry})
	c.Allow("nobody", tenancy.OnTopic(acl.Read, "orders"), tenancy.OnTopic(acl.Write, "orders"))
	c.Plant("orders")
	const schema = `{"type":"record","name":"R","fields":[{"name":"n","type":["null","int","long"]},{"name":"s","type":"string"}]}`
	c.Expect(200, address, "admin", "POST /api/subjects/orders-value/versions", fmt.Sprintf(`{"schema":%q}`, schema))
	const write = "POST /api/topics/orders/records"
	c.Expect(200, address, "admin", write, `{"value":"0000000001040a0261","valueFormat":"hex"}`)
	c.Expect(200, address, "nobody", write, `{"value":"{\"n\":5,\"s\":\"b\"}","valueSchema":1,"copy":{"partition":0,"offset":1}}`)
	if got := c.Expect(200, address, "admin", "GET /api/topics/orders/records/0/2?decode=hex", ""); !strings.Contains(got, "0000000001040a0262") {
		t.Errorf("the copy is %s", got)
	}
}
