package restproxy_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/services/restproxy"
)

func TestEveryRouteAuthorizes(t *testing.T) {
	const rule = `{"resource_type":"TOPIC","resource_name":"x","pattern_type":"LITERAL","principal":"User:x","host":"*","operation":"READ","permission":"ALLOW"}`
	on := func(operation int8) []tenancy.Permission {
		return tenancytest.Needs(tenancy.OnTopic(operation, "shop.orders"))
	}
	cluster := func(operation int8) []tenancy.Permission { return tenancytest.Needs(tenancy.OnCluster(operation)) }
	c := tenancytest.Start(t)
	c.Plant("shop.orders")
	c.Plant("pay.cards")
	v3 := "/v3/clusters/" + c.Server().ClusterID()
	topic := v3 + "/topics/shop.orders"
	configure := append(on(acl.AlterConfigs), on(acl.Describe)...)
	plan := c.Plan([]tenancytest.Row{
		{Request: "GET /"},
		{Request: "POST /"},
		{Request: "GET /topics", Needs: on(acl.Describe), Shows: "shop.orders"},
		{Request: "GET " + topic, Needs: on(acl.Describe), Shows: "partitions_count"},
		{Request: "POST /topics/shop.orders", Body: `{"records":[{"value":"MQ=="}]}`, Needs: on(acl.Write)},
		{Request: "POST /topics/shop.orders/partitions/0", Body: `{"records":[{"value":"MQ=="}]}`, Needs: on(acl.Write)},
		{Request: "POST " + topic + "/records", Body: `{}`, Needs: on(acl.Write), Shows: "offset"},
		{Request: "POST " + topic + "/records:batch", Body: `{"entries":[{"id":"a"}]}`, Needs: on(acl.Write), Shows: "offset"},
		{Request: "PATCH " + topic, Body: `{"partitions_count":2}`, Needs: on(acl.Alter)},
		{Request: "PUT " + topic + "/configs/retention.ms", Body: `{"value":"9999999"}`, Needs: configure},
		{Request: "POST " + topic + "/configs:alter", Body: `{"data":[{"name":"retention.ms","value":"8888888"}]}`, Needs: configure},
		{Request: "DELETE " + topic + "/configs/retention.ms", Needs: configure},
		{Request: "POST " + v3 + "/topics/-/configs:alter", Body: `{"data":[{"topic_name":"shop.orders","configs":[{"name":"retention.ms","value":"7777777"}]}]}`,
			Needs: configure, Status: 204},
		{Request: "PUT " + v3 + "/broker-configs/log.cleaner.threads", Body: `{"value":"2"}`, Needs: cluster(acl.AlterConfigs)},
		{Request: "POST " + v3 + "/broker-configs:alter", Body: `{"data":[{"name":"log.cleaner.threads","value":"1"}]}`, Needs: cluster(acl.AlterConfigs)},
		{Request: "PUT " + v3 + "/brokers/1/configs/log.cleaner.threads", Body: `{"value":"2"}`, Needs: cluster(acl.AlterConfigs)},
		{Request: "POST " + v3 + "/brokers/1/configs:alter", Body: `{"data":[{"name":"log.cleaner.threads","value":"1"}]}`, Needs: cluster(acl.AlterConfigs)},
		{Request: "POST " + v3 + "/acls", Body: rule, Needs: cluster(acl.Alter)},
		{Request: "POST " + v3 + "/acls:batch", Body: `{"data":[` + rule + `]}`, Needs: cluster(acl.Alter)},
		{Request: "DELETE " + v3 + "/acls?resource_type=TOPIC&resource_name=x&pattern_type=ANY&operation=ANY&permission=ANY", Needs: cluster(acl.Alter)},
		{Request: "DELETE " + topic, Needs: on(acl.Delete)},
		{Request: "POST " + v3 + "/topics", Body: `{"topic_name":"shop.orders"}`, Needs: on(acl.Create)},
	})
	schemas, err := sr.NewClient(sr.URLs(c.Registry()), sr.HTTPClient(c.HTTP("")), sr.BasicAuth("admin", "admin-password"))
	c.Must(err)
	p, err := restproxy.New(restproxy.Config{Kafka: c.Unusable(), Registry: schemas, Log: c.Log.Logger(), Limits: restproxy.Limits{Consumers: 2}})
	c.Must(err)
	defer p.Close()
	address := c.Serve(func(string) http.Handler { return c.Guard(c.GateConfig(), p.Handler()) })

	const instance = "/consumers/shop.orders/instances/a"
	c.Expect(200, address, "shop", "POST /consumers/shop.orders", `{"name":"a","format":"json"}`)
	c.Expect(204, address, "shop", "POST "+instance+"/subscription", `{"topics":["shop.orders"]}`)
	names := strings.NewReplacer("{cluster}", c.Server().ClusterID(), "{topic}", "shop.orders", "{group}", "shop.orders", "{instance}", "a", "{broker}", "1")
	const below = "GET /v3/clusters/{cluster}"
	plan.Sweep(address, restproxy.Patterns(), names, "GET /brokers", "GET /v3/clusters", below, below+"/brokers", below+"/brokers/{broker}",
		below+"/topics", below+"/topics/-/configs", below+"/consumer-groups", below+"/brokers/{broker}/partition-replicas", "POST /consumers/{group}")
	c.Expect(503, address, "nobody", "POST /consumers/g", "") // the limit is for all users together
	testrun.Await(t, time.Minute, "the record", func() bool {
		return strings.Contains(c.Expect(200, address, "shop", "GET "+instance+"/records", ""), tenancytest.Secret)
	})
	c.Expect(204, address, "shop", "DELETE "+instance, "")

	for subject, want := range map[string]string{"pay.cards-value": `"offset"`, "shop.orders-value": "40301"} {
		record := fmt.Sprintf(`{"value":{"type":"AVRO","subject":%q,"schema":"\"int\"","data":1}}`, subject)
		if answer := c.Expect(200, address, "pay", "POST "+v3+"/topics/pay.cards/records", record); !strings.Contains(answer, want) {
			t.Errorf("pay writes with the subject %s: %s", subject, answer)
		}
	}
	plan.Run([]string{address}, []tenancytest.Credential{tenancytest.Password, tenancytest.Token}, func() string { return c.State("shop.orders") })
	if !c.Log.Has("denied", "principal=User:pay", "topic:shop.orders", "DELETE") || !c.Log.Has("made a change", "topic:shop.orders", "status=201") {
		t.Error("the log does not name the callers")
	}
}
