package tenancy_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/kafkatest"
)

// scene is a gate in a bubble. The path / needs credentials, /write an ACL, and /pool takes clients from a pool.
type scene struct {
	*tenancytest.Cluster
	t       *testing.T
	handler http.Handler
	open    atomic.Int32 // the entries of the pool
}

var writeOrders = tenancy.OnTopic(acl.Write, "shop.orders")

func play(t *testing.T, change func(*tenancy.Config), do func(*scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{Cluster: tenancytest.Start(t, kafkatest.InMemory()), t: t}
		pool := &tenancy.Pool[int32]{Busy: func(int32) bool { return false }, Discard: func(int32) { s.open.Add(-1) },
			Open: func(*tenancy.Tenant) (int32, error) { return s.open.Add(1), nil }}
		defer pool.Close()
		cfg := s.GateConfig()
		if change != nil {
			change(&cfg)
		}
		s.handler = s.Guard(cfg, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var err error
			switch caller := tenancy.CallerOf(r.Context()); r.URL.Path {
			case "/write":
				err = caller.Require(r.Context(), writeOrders)
			case "/pool":
				var release func()
				if _, release, err = pool.Acquire(r.Context(), caller); err == nil {
					release()
				}
			}
			if err != nil {
				http.Error(w, err.Error(), err.(*tenancy.Error).Status)
			}
		}))
		do(s)
	})
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func (s *scene) expect(want int, authorization, path string) {
	s.t.Helper()
	r, w := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", authorization)
	s.handler.ServeHTTP(w, r)
	if w.Code != want {
		s.t.Errorf("%s: %d %s; want %d", path, w.Code, w.Body, want)
	}
}

func TestAnACLIsGrantedAtOnceAndRevokedWithinTenSeconds(t *testing.T) {
	play(t, nil, func(s *scene) {
		user := basic("nobody", "nobody-password")
		s.expect(403, user, "/write")
		s.Allow("nobody", writeOrders)
		time.Sleep(250 * time.Millisecond)
		s.expect(200, user, "/write")
		_, err := access.RemoveRules(s.t.Context(), s.Admin, tenancytest.Rules("nobody", acl.Allow, writeOrders))
		s.Must(err)
		time.Sleep(9 * time.Second)
		s.expect(403, user, "/write")
	})
}

func TestARemovedUserLosesItsAccessAndItsClientsWithinAMinute(t *testing.T) {
	play(t, nil, func(s *scene) {
		admin := kadm.NewClient(s.Admin)
		s.expect(401, basic("ada", "old"), "/")
		s.Must(access.SetPassword(s.t.Context(), admin, "ada", "old", kadm.ScramSha256))
		s.expect(200, basic("ada", "old"), "/pool")
		s.expect(401, basic("ada", "new"), "/")
		s.Must(access.SetPassword(s.t.Context(), admin, "ada", "new", kadm.ScramSha256))
		s.expect(200, basic("ada", "new"), "/pool")
		s.expect(200, basic("ada", "old"), "/pool")
		time.Sleep(61 * time.Second)
		s.expect(401, basic("ada", "old"), "/")
		if s.open.Load() != 1 {
			s.t.Error("a new password has cost the user its clients")
		}
		s.Must(access.RemovePassword(s.t.Context(), admin, "ada", kadm.ScramSha256))
		time.Sleep(61 * time.Second)
		if s.open.Load() != 0 {
			s.t.Error("a removed user still has clients")
		}
		s.expect(401, basic("ada", "new"), "/")
	})
}

func TestAnOutageIsNeverAWrongPassword(t *testing.T) {
	play(t, nil, func(s *scene) {
		user := basic("shop", "shop-password")
		s.expect(200, user, "/write")
		s.StopNode(1)
		s.expect(503, basic("pay", "pay-password"), "/")
		time.Sleep(15 * time.Second)
		s.expect(200, user, "/write")
		time.Sleep(time.Minute)
		s.expect(503, user, "/write")
		s.expect(503, user, "/pool")
		s.expect(200, user, "/")
		time.Sleep(time.Hour)
		s.expect(503, user, "/")
		s.StartNode(1)
		time.Sleep(5 * time.Second)
		s.expect(200, user, "/write")
	})
}

func TestTheBrokersValidateTokens(t *testing.T) {
	play(t, func(c *tenancy.Config) { c.SubjectClaim = "name" }, func(s *scene) {
		expires := time.Now().Add(20 * time.Second)
		good := "Bearer " + s.Token("shop", "kafka", expires, `,"name":"shop"`)
		s.expect(200, good, "/write")
		s.expect(401, good[:len(good)-8]+"AAAAAAAA", "/")
		s.expect(401, "Bearer "+s.Token("shop", "elsewhere", expires, `,"name":"shop"`), "/")
		s.expect(401, "Bearer "+s.Token("pay", "kafka", expires, `,"name":"admin"`), "/") // the brokers use another claim
		// The brokers verify the authorization id, in which these two characters are escaped exactly once.
		s.expect(403, "Bearer "+s.Token("CN=ada,O=shop", "kafka", expires, `,"name":"CN=ada,O=shop"`), "/write")
		time.Sleep(21 * time.Second)
		s.expect(401, good, "/")
	})
}

func TestAPublicPathGivesNoPermission(t *testing.T) {
	play(t, func(c *tenancy.Config) { c.Public = func(*http.Request) bool { return true } }, func(s *scene) {
		s.Allow("*", writeOrders)
		s.expect(401, "", "/write")
		s.expect(401, "", "/pool")
		s.expect(403, "", httpserver.ProfilesPath)
	})
}

func TestAGateNeedsTheAuthorizerAndTheUsersOfOneCluster(t *testing.T) {
	open := tenancy.New(tenancy.Config{Own: kafkatest.Start(t).KafkaOpts()})
	defer open.Close()
	if err := open.Start(t.Context()); !strings.Contains(fmt.Sprint(err), "no authorizer") {
		t.Errorf("a cluster without an authorizer: %v", err)
	}
	c := tenancytest.Start(t)
	for _, other := range []*kafkatest.Cluster{tenancytest.Start(t).Cluster, kafkatest.Start(t)} {
		cfg := c.GateConfig()
		cfg.Listener = other.KafkaOpts()
		gate := tenancy.New(cfg)
		c.Must(gate.Start(t.Context()))
		s := &scene{t: t, handler: gate.Login().Guard(httpserver.Config{}, http.NotFoundHandler())}
		s.expect(503, basic("admin", "admin-password"), "/")
		gate.Close()
	}
}

func TestUnsafeSettingsAreRefused(t *testing.T) {
	own := client.Properties{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": tenancytest.JAAS("a")}
	for key, value := range map[string]string{
		"authentication.kafka.security.protocol":       "SSL",
		"authentication.kafka.sasl.jaas.config":        "x",
		"authentication.kafka.sasl.enabled.mechanisms": "GSSAPI",
		"authentication.skip.paths":                    "/subjects/*",
		"ssl.principal.mapping.rules":                  "DEFAULT",
		"super.users":                                  "admin",
	} {
		if _, err := tenancy.ReadConfig(map[string]string{key: value}, own, "/"); !strings.Contains(fmt.Sprint(err), key) {
			t.Errorf("%s=%s: %v", key, value, err)
		}
	}
	if c, err := tenancy.ReadConfig(nil, own, "/"); err != nil || len(c.Mechanisms) != 2 {
		t.Errorf("without TLS the mechanisms are %v, %v", c.Mechanisms, err)
	}
	for address, safe := range map[string]bool{"http://127.0.0.1:1": true, "http://:1": false, "http://0.0.0.0:1": false} {
		if all, _ := httpserver.Addresses("listeners", address, nil); (tenancy.CheckListeners(all) == nil) != safe {
			t.Errorf("%s: want safe=%t", address, safe)
		}
	}
}
