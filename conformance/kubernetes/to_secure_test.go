package kubernetes

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestFromPlaintextToTLS takes running nodes through the five updates of docs/operate/kubernetes.md while clients write with acks=all. No write fails,
// none is lost, and no partition falls below min.insync.replicas.
func TestFromPlaintextToTLS(t *testing.T) {
	testrun.NeedsVariable(t, "KUBERNETES_LONG")
	if !inNamespaces(t) {
		return
	}
	c := NewCluster(t, os.Getenv(image), Build(t, Compose(t, []string{"nodes"}, nil, "")))
	c.Create("millrace")
	if made, err := kadm.NewClient(c.client()).CreateTopics(t.Context(), partitions, 3, nil, "plain", "detour", "secure"); err != nil || made.Error() != nil {
		t.Fatal(err, made.Error())
	}
	authority := newAuthority(t)
	service := "millrace." + c.Namespace + ".svc"
	c.Secrets["millrace-tls"] = authority.secret(t, "millrace", service, "*.millrace-nodes."+c.Namespace+".svc")
	at := func(port int, user string) []kgo.Opt {
		return []kgo.Opt{kgo.SeedBrokers(fmt.Sprintf("%s:%d", service, port)), authority.client(t, c, user)}
	}
	update := func(components ...string) {
		for i := range components {
			components[i] = "to-secure/" + components[i]
		}
		c.Apply(Build(t, Compose(t, []string{"secure"}, components, "")))
		defer c.watchISR()()
		c.Roll("millrace", func() {})
		t.Logf("the nodes run with %v", components)
	}

	plain := c.write("plain")
	defer plain.stop()
	update("listeners", "plaintext")
	rights := kadm.NewACLs().Topics("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:orders").AllowHosts()
	if created, err := kadm.NewClient(c.client()).CreateACLs(t.Context(), rights); err != nil || len(created) == 0 || created[0].Err != nil {
		t.Fatal(created, err)
	}
	update("listeners", "plaintext", "detour")
	detour := c.write("detour", at(9095, "orders")...)
	defer detour.stop()
	plain.stop()
	update("listeners", "detour")
	update("listeners")
	secure := c.write("secure", at(9092, "orders")...)
	defer secure.stop()
	detour.stop()
	update()
	secure.stop()

	for topic, l := range map[string]*load{"plain": plain, "detour": detour, "secure": secure} {
		l.check(c, topic, at(9092, "orders")...)
		t.Logf("%s: %v records", topic, l.written)
	}
	if err := c.client(kgo.RetryTimeout(time.Second), kgo.RequestRetries(1)).Ping(t.Context()); err == nil {
		t.Error("a client without TLS gets an answer")
	}
}
