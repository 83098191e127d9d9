package server

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestProfilesOfANodeWithoutUsers(t *testing.T) {
	wants(t, started(t, on(t, vfs.NewMem())), "/debug/pprof/goroutine?debug=1", 200, "goroutine profile")
}

func TestClientsNeedDescribeAndProfilesNeedAlter(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"sasl.enabled.mechanisms", "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_root="right" user_viewer="right" user_ada="right";`,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS"))
	for user, operation := range map[string]kadm.ACLOperation{"root": kadm.OpAlter, "viewer": kadm.OpDescribe} {
		if _, err := kadm.NewClient(clientOf(t, s)).CreateACLs(t.Context(),
			kadm.NewACLs().Clusters().Allow("User:"+user).Operations(operation).ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
			t.Fatal(err)
		}
	}

	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for login, want := range map[string]int{"": 401, "root:wrong@": 401, "viewer:right@": 403, "root:right@": 200} {
		answer, err := web.Get("http://" + login + s.HTTPAddr().String() + "/debug/pprof/goroutine?debug=1")
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if answer.StatusCode != want || strings.Contains(string(text), "goroutine profile") != (want == 200) {
			t.Errorf("with the login %q: %d %.100q", login, answer.StatusCode, text)
		}
	}

	ask := func(user, password, kind string) (r wire.DescribeClusterResponse, _ error) {
		client, err := kgo.NewClient(kgo.SeedBrokers(s.Addr("SASL_PLAINTEXT").String()), kgo.ClientID("of-"+user), kgo.RequestRetries(0),
			kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		request := wire.DescribeClusterRequest{EndpointType: 1, Clients: true, Usage: &wire.DescribeClusterRequestUsage{},
			Inspect: &wire.DescribeClusterRequestInspect{NodeID: 1, Kind: kind, DurationMs: 1}}
		translated := &kmsg.DescribeClusterRequest{Version: 2}
		if err := translated.ReadFrom(request.AppendTo(nil, 2)); err != nil {
			t.Fatal(err)
		}
		answer, err := client.SeedBrokers()[0].Request(t.Context(), translated)
		if err == nil {
			err = wire.Decode(&r, answer.GetVersion(), answer.AppendTo(nil))
		}
		return r, err
	}
	if _, err := ask("eve", "wrong", "heap"); err == nil {
		t.Fatal("a wrong password got in")
	}
	for _, test := range []struct {
		user, kind      string
		lists, inspects bool
	}{
		{"ada", "metrics", false, false}, {"viewer", "metrics", true, true}, {"viewer", "settings", true, false},
		{"viewer", "heap", true, false}, {"root", "heap", true, true}, {"viewer", "mutex", true, false}, {"root", "mutex", true, true},
	} {
		r, err := ask(test.user, "right", test.kind)
		if err != nil {
			t.Fatal(err)
		}
		if (len(r.Census.Clients) > 0) != test.lists || (r.Usage.ErrorCode == kafka.None) != test.lists || (len(r.Inspection.Data) > 0) != test.inspects {
			t.Errorf("%+v: %d clients, usage %v, %d bytes", test, len(r.Census.Clients), r.Usage.ErrorCode, len(r.Inspection.Data))
		}
		for _, c := range r.Census.Clients {
			if c.Listener == "SASL_PLAINTEXT" && c.Principal != "User:"+strings.TrimPrefix(c.ClientID, "of-") {
				t.Errorf("%s is listed as %s: a connection counts from its login on", c.ClientID, c.Principal)
			}
		}
	}
}
