package console_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/services/console"
)

func TestControlsFollowTheACLsOfEachService(t *testing.T) {
	c := tenancytest.Start(t)
	c.Allow("shop", tenancy.OnTopic(acl.Write, "own-configs"))
	c.Deny("shop", tenancy.OnTopic(acl.Delete, "shop.ledger"))
	c.Allow("pay", tenancy.OnTopic(acl.Write, "_schemas"), tenancy.OnCluster(acl.Alter))
	service := func(name, store string) console.Service {
		gate := c.GateConfig()
		gate.Store = store
		return console.Service{Name: name, Client: c.HTTP(""), URL: c.Serve(func(string) http.Handler {
			return c.Guard(gate, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if name == "shared" && r.URL.Path == "/connectors/shop.sink" {
					t.Error("the console asked for a configuration that its user may not read")
				}
			}))
		})}
	}
	address := serveTenants(t, c, console.Config{Registry: new(service("", "_schemas")),
		Connect: []console.Service{service("own", "own-configs"), service("shared", "connect-configs"), service("standalone", "")}})
	for offer, users := range map[string]string{
		`"connectors","level":"manage","worker":"own"`:                                               "admin shop",
		`"connectors","level":"manage","worker":"shared"`:                                            "admin",
		`"connectors","level":"manage","worker":"standalone"`:                                        "admin pay",
		`"connectors","level":"operate","operation":"alter-configs","allow":["connect-shop.*"`:       "shop",
		`"subjects","level":"manage","allow":["*"]`:                                                  "admin pay",
		`"subjects","level":"manage","operation":"delete","allow":["shop.*"],"deny":["shop.ledger"]`: "shop",
		`"cluster","level":"manage","operation":"alter-configs"`:                                     "admin",
	} {
		for _, user := range []string{"admin", "shop", "pay", "nobody"} {
			if got := strings.Contains(c.Expect(200, address, user, "GET /api/session", ""), offer); got != strings.Contains(users, user) {
				t.Errorf("%s is offered %s: %t", user, offer, got)
			}
		}
	}
	c.Expect(200, address, "shop", "GET /api/connect/shared/connectors/shop.sink", "")
}

func TestADenialOnlyNarrowsDetailsIfItHidesNames(t *testing.T) {
	c := tenancytest.Start(t)
	for user, denied := range map[string]string{"shop": "connect-configs", "pay": "secret.*"} {
		c.Allow(user, tenancy.OnCluster(acl.Describe), tenancy.OnTopic(acl.Describe, "*"), tenancy.OnGroup(acl.Describe, "*"))
		c.Deny(user, tenancy.OnTopic(acl.All, denied))
	}
	address := serveTenants(t, c, console.Config{Backup: "ftp://backup"}) // an unknown scheme, which only the details name
	for user, want := range map[string]bool{"admin": true, "shop": true, "pay": false, "nobody": false} {
		if answer := c.Expect(502, address, user, "GET /api/backup", ""); strings.Contains(answer, "ftp://") != want {
			t.Errorf("%s got %s", user, answer)
		}
	}
}
