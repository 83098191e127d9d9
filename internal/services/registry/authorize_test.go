package registry_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/network/certname"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/services/registry"
)

func startGuarded(t testing.TB, c *tenancytest.Cluster, follower bool) string {
	return c.Serve(func(address string) http.Handler {
		r, err := registry.New(registry.Config{Kafka: c.As("admin"), URL: address, Follower: follower, TLS: c.TLS("admin"), Log: c.Log.Logger(), SessionTimeout: 6 * time.Second})
		c.Must(err)
		c.Must(r.Start(t.Context()))
		t.Cleanup(func() { r.Close() })
		cfg := c.GateConfig()
		cfg.Certificates, err = certname.ParseRules(tenancytest.MappingRules)
		c.Must(err)
		cfg.Store = r.Topic()
		cfg.Public = func(r *http.Request) bool { return r.Method == "GET" && r.URL.Path == "/" }
		return c.Guard(cfg, reporter.Group{}.WithEndpoints(cfg.Log, r.Handler()))
	})
}

func TestEveryRouteAuthorizes(t *testing.T) {
	const first, second = `{"schema":"\"int\""}`, `{"schema":"\"long\""}`
	on := func(operation int8) []tenancy.Permission {
		return tenancytest.Needs(tenancy.OnTopic(operation, "shop.orders"))
	}
	store := tenancytest.Needs(tenancy.OnTopic(acl.Write, "_schemas"))
	monitor := tenancytest.Needs(tenancy.OnCluster(acl.Describe))
	c := tenancytest.Start(t)
	plan := c.Plan([]tenancytest.Row{
		{Request: "GET /", Public: true},
		{Request: "POST /"},
		{Request: "GET /metrics", Needs: monitor},
		{Request: "GET /findings", Needs: monitor},
		{Request: "GET /debug/pprof/", Needs: tenancytest.Needs(tenancy.OnCluster(acl.Alter))},
		{Request: "GET /associations", Status: 404},
		{Request: "GET /v1/metadata/id"},
		{Request: "GET /v1/metadata/version"},
		{Request: "GET /v1/metadata/deployment"},
		{Request: "GET /schemas/types"},
		{Request: "GET /schemas/ids/1"},
		{Request: "GET /schemas/ids/1/schema"},
		{Request: "GET /schemas/ids/1/subjects"},
		{Request: "GET /schemas/ids/1/versions"},
		{Request: "GET /schemas/guids/x", Status: 404},
		{Request: "GET /schemas/guids/x/ids"},
		{Request: "GET /contexts"},
		{Request: "GET /config"},
		{Request: "GET /config/shop.orders-value?defaultToGlobal=true"},
		{Request: "GET /mode"},
		{Request: "GET /mode/shop.orders-value?defaultToGlobal=true"},
		{Request: "GET /subjects/shop.orders-value/metadata", Status: 404},
		{Request: "GET /subjects/shop.orders-value/versions"},
		{Request: "GET /subjects/shop.orders-value/versions/1"},
		{Request: "GET /subjects/shop.orders-value/versions/1/schema"},
		{Request: "GET /subjects/shop.orders-value/versions/1/referencedby"},
		{Request: "POST /subjects/shop.orders-value", Body: first},
		{Request: "POST /subjects/shop.orders-value/versions", Body: first},
		{Request: "GET /subjects", Needs: on(acl.Describe), Shows: "shop.orders"},
		{Request: "GET /schemas", Needs: on(acl.Describe), Shows: "shop.orders"},
		{Request: "POST /compatibility/subjects/shop.orders-value/versions", Body: second, Needs: on(acl.Describe)},
		{Request: "POST /compatibility/subjects/shop.orders-value/versions/1", Body: second, Needs: on(acl.Describe)},
		{Request: "POST /subjects/shop.orders-value/versions", Body: second, Needs: on(acl.Write)},
		{Request: "POST /subjects/shop.orders-key/versions/", Body: first, Needs: on(acl.Write)},
		{Request: "POST /subjects/shop.orders-value/versions/1/tags", Body: `{}`, Needs: on(acl.Write)},
		{Request: "POST /subjects/shop.orders-value/versions?force=true", Body: `{"schema":"\"string\""}`, Needs: append(on(acl.AlterConfigs), on(acl.Write)...)},
		{Request: "POST /subjects/:.pay.:shop.orders-value/versions", Body: first, Needs: store},
		{Request: "POST /contexts/pay./subjects/shop.orders-value/versions", Body: second, Needs: on(acl.Write)},
		{Request: "PUT /config/shop.orders-value", Body: `{"compatibility":"NONE"}`, Needs: on(acl.AlterConfigs)},
		{Request: "DELETE /config/shop.orders-value", Needs: on(acl.AlterConfigs)},
		{Request: "PUT /config/:.pay.:", Body: `{"compatibility":"NONE"}`, Needs: store},
		{Request: "PUT /config", Body: `{"compatibility":"NONE"}`, Needs: store},
		{Request: "DELETE /config", Needs: store},
		{Request: "PUT /config/pay.alias", Body: `{"ALIAS":"shop.orders-key"}`, Needs: store},
		{Request: "DELETE /subjects/pay.alias", Needs: on(acl.Delete)},
		{Request: "PUT /config/pay.alias", Body: `{"alias":null,"aliasForDeks":"x"}`, Needs: store},
		{Request: "DELETE /config/pay.alias", Needs: store},
		{Request: "PUT /mode/pay.import", Body: `{"mode":"IMPORT"}`, Needs: store},
		{Request: "POST /subjects/pay.import/versions", Body: `{"schema":"\"bytes\"","id":1000}`, Needs: store},
		{Request: "DELETE /mode/pay.import", Needs: store},
		{Request: "PUT /mode", Body: `{"mode":"READWRITE"}`, Needs: store},
		{Request: "DELETE /mode", Needs: store},
		{Request: "DELETE /contexts/.empty", Needs: store},
		{Request: "DELETE /subjects/shop.orders-value/versions/1", Needs: on(acl.Delete)},
		{Request: "DELETE /subjects/shop.orders-value", Needs: on(acl.Delete)},
		{Request: "DELETE /subjects/shop.orders-value?permanent=true", Needs: on(acl.Delete)},
	})
	if missing := plan.Unreached(registry.Patterns()); len(missing) > 0 {
		t.Errorf("these routes have no row: %q", missing)
	}
	leader, follower := startGuarded(t, c, false), startGuarded(t, c, true)
	testrun.Await(t, time.Minute, "a leader", func() bool {
		status, _ := c.Call(follower, "pay", tenancytest.Certificate, "POST /subjects/pay.cards-value/versions", first)
		return status == 200
	})
	c.Expect(200, follower, "shop", "POST /subjects/shop.orders-value/versions", first) // it shares the id
	if page := c.Expect(200, leader, "shop", "GET /subjects?limit=1", ""); page != `["shop.orders-value"]` {
		t.Errorf("the first page of shop is %s", page)
	}
	plan.Run([]string{leader, follower}, []tenancytest.Credential{tenancytest.Password, tenancytest.Token, tenancytest.Certificate}, func() string {
		testrun.Await(t, time.Minute, "the follower", func() bool {
			for _, request := range []string{"GET /schemas?subjectPrefix=:*:", "GET /config/pay.alias?defaultToGlobal=true"} {
				if c.Expect(200, leader, "admin", request, "") != c.Expect(200, follower, "admin", request, "") {
					return false
				}
			}
			return true
		})
		return c.State("_schemas")
	})
	for by, want := range map[tenancytest.Credential]int{tenancytest.Password: 403, tenancytest.Certificate: 401} {
		if status, _ := c.Call(leader, "pay", by, "DELETE /config", "", "Millrace-Forwarded-Principal", "User:admin"); status != want {
			t.Errorf("a team with a %s names another caller: %d", by, status)
		}
	}
	if !c.Log.Has("denied", "principal=User:pay", "subject:shop.orders-key") || !c.Log.Has("made a change", "User:pay via User:admin", "subject:pay.cards-value") {
		t.Error("the log does not name the callers")
	}
}

// BenchmarkLookup compares the two kinds of authentication, in a cluster with 10,000 ACLs.
func BenchmarkLookup(b *testing.B) {
	c := tenancytest.Start(b)
	for team := range 100 {
		var all []tenancy.Permission
		for n := range 100 {
			all = append(all, tenancy.OnTopic(acl.Read, fmt.Sprintf("team%d.%d*", team, n)))
		}
		c.Allow(fmt.Sprint("team", team), all...)
	}
	r, err := registry.New(registry.Config{Kafka: c.As("admin"), URL: "http://" + testrun.Address(b)})
	c.Must(err)
	c.Must(r.Start(b.Context()))
	defer r.Close()
	file := filepath.Join(b.TempDir(), "users")
	c.Must(os.WriteFile(file, []byte("shop: shop-password"), 0o600))
	basic, err := httpserver.ReadLogin(map[string]string{"authentication.method": "BASIC", httpserver.AuthenticationFile: file})
	c.Must(err)
	for name, handler := range map[string]http.Handler{"BASIC": basic.Guard(httpserver.Config{}, r.Handler()), "KAFKA": c.Guard(c.GateConfig(), r.Handler())} {
		address := c.Serve(func(string) http.Handler { return handler })
		c.Expect(200, address, "shop", "POST /subjects/shop.orders-value/versions", `{"schema":"\"int\""}`)
		b.Run(name, func(b *testing.B) {
			began := testrun.CPU()
			for b.Loop() {
				c.Expect(200, address, "shop", "GET /schemas/ids/1", "")
			}
			b.ReportMetric(float64(b.N)/(testrun.CPU()-began).Seconds(), "lookups/cpu-s")
		})
	}
}
