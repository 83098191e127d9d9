package console

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// rewrite passes the JSON of each response for addresses with an ending through a function, until the next document loads. The function
// may throw, which a page takes for a lost response.
func (p *tab) rewrite(ending, function string) {
	p.Helper()
	until[bool](p, "rewrite "+ending, fmt.Sprintf(`(() => {
  const real = fetch, rewrite = %s
  window.fetch = async (url, how) => {
    const response = await real(url, how)
    return String(url).endsWith(%s) ? Response.json(rewrite(await response.json(), how)) : response
  }
  return true
})()`, function, quote(ending)))
}

// TestFormsSayWhatIsTrue has its cases in one session, because a browser and a node are expensive to start.
func TestFormsSayWhatIsTrue(t *testing.T) {
	kafka, web, _ := up(t)
	c, session := client(t, kafka), open(t, web)
	run := func(name string, steps func(*testing.T, *tab)) {
		t.Run(name, func(t *testing.T) {
			p := *session
			p.TB = t
			steps(t, &p)
		})
	}
	create(t, c, "orders", 1, nil)
	dir := t.TempDir() // the sink outlives its case

	run("produce", func(t *testing.T, p *tab) {
		p.visit("/topics/orders")
		p.click("Produce")
		p.tick("No key")
		p.fill("Key", "user-1\r")
		p.paste("Value", "tea")
		p.rewrite("/orders/records", `(answer, how) => { if (how.method === 'POST') throw new TypeError('lost'); return answer }`)
		p.click("Produce")
		p.see("The record may have been written")
		p.visit("/topics/orders")
		p.see("tea")
		if key := until[string](p, "the key", `(await (await fetch('/api/topics/orders/records')).json()).records[0].key.text`); key != "user-1" {
			t.Errorf("the key is %q", key)
		}
	})
	run("headers", func(t *testing.T, p *tab) {
		create(t, c, "traced", 1, nil)
		write(t, c, &kgo.Record{Topic: "traced", Value: []byte("honey"),
			Headers: []kgo.RecordHeader{{Key: "large", Value: bytes.Repeat([]byte("x"), 90_000)}, {Key: "hidden-one", Value: []byte("v")}}})
		p.visit("/topics/traced")
		p.fill("Search", "honey\r")
		p.see("1 more header not shown")
		p.click("Load the full record")
		p.see("hidden-one")
		p.gone("not shown")
	})
	run("unlimited", func(_ *testing.T, p *tab) {
		p.visit("/topics/orders/settings")
		p.click("Change retention.ms")
		p.fill("Value", "unlimited\r")
		p.see("Changed retention.ms", "-1 unlimited")
	})
	run("future time", func(t *testing.T, p *tab) {
		write(t, c, &kgo.Record{Topic: "orders"})
		if err := kadm.NewClient(c).CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {At: 0, LeaderEpoch: -1}}}); err != nil {
			t.Fatal(err)
		}
		p.visit("/groups/billing")
		p.click("Reset offsets")
		p.choose("Reset to", "Time")
		p.fill("Time", "2999-01-01\r")
		p.see("so they are the ends of the partitions")
	})
	run("schemas", func(_ *testing.T, p *tab) {
		const field = `,{"name":"f%d","type":"int","default":0}`
		schema := func(fields string) string {
			return `{"type":"record","name":"O","fields":[{"name":"item","type":"string"}` + fields + `]}`
		}
		register := func(fields string) {
			send(p, "POST", web+"/api/subjects/s/versions", `{"schema":`+quote(schema(fields))+`}`)
		}
		register("")
		p.visit("/schemas/s")
		p.click("Register version")
		p.paste("Schema", "{")
		p.click("Check and register")
		p.see("Invalid schema")
		p.gone("not compatible")
		p.paste("Schema", schema(fmt.Sprintf(field, 2)))
		register(fmt.Sprintf(field, 1))
		p.click("Check and register")
		p.see("has changed since the preview", `"name": "f2"`)
		if removed := until[[]string](p, "the difference", `[...top().querySelectorAll('.removed')].map(e => e.innerText)`); len(removed) != 1 {
			p.Errorf("a schema on one line differs in %q", removed)
		}
		p.visit("/schemas/s?beside=1")
		p.see("only in version 1, and lines with + only in version 2")
		p.choose("Version", "1")
		p.see("only in version 2, and lines with + only in version 1")
	})
	run("connectors", func(t *testing.T, p *tab) {
		p.visit("/connectors")
		p.click("Create connector")
		p.choose("Class", "Jdbc Sink (Confluent)")
		until[bool](p, "the fields of the login", "Boolean(control('connection.user') && control('connection.password'))")

		create(t, c, "lines", 1, nil)
		write(t, c, &kgo.Record{Topic: "lines", Value: []byte("no JSON")})
		send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", quote(map[string]map[string]string{"config": {
			"connector.class": "FileStreamSink", "file": filepath.Join(dir, "out"), "topics": "lines", "errors.tolerance": "all",
			"errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.topic.replication.factor": "1",
		}}))
		p.visit("/connectors/connect/archive")
		p.see("dead, 1 record")
		send(t, "POST", web+"/api/connect/connect/connectors/archive/replay", `{"topic": "orders"}`)
		p.see("1 record, all replayed")
		p.visit("/groups/connect-archive")
		p.click("Reset offsets")
		p.see("The group belongs to the connector archive. Stop that first")

		send(t, "PUT", web+"/api/connect/connect/connectors/hook/config", quote(map[string]map[string]string{"config": {
			"connector.class": "HttpSinkConnector", "topics": "ordres", "http.api.url": web, "auth.type": "BASIC",
			"connection.user": "ada", "connection.password": "swordfish",
		}}))
		p.visit("/connectors/connect/hook")
		p.see("There is no topic ordres.")
		p.click("Configure")
		p.click("Show hidden values")
		until[bool](p, "the password as text", "control('connection.password')?.value === 'swordfish' && control('connection.password').type === 'text'")
	})
	run("link without topics", func(t *testing.T, p *tab) {
		source, _, _ := up(t)
		p.visit("/links")
		p.click("Create link")
		p.fill("Name", "eu")
		p.fill("Brokers of the source", source+"\r")
		p.see("names no topics")
		p.click("Cancel")
		p.visit("/links")
		p.see("There are no links")
	})
	run("drained and partly applied", func(_ *testing.T, p *tab) {
		p.visit("/topics")
		p.rewrite("/api/cluster", `c => ({ ...c, brokers: [{ ...c.brokers[0], controller: null, dirs: [], dirsHidden: true },
			{ ...c.brokers[0], id: 2, activity: 'drained' }] })`)
		p.rewrite("/api/elections", `() => ({ applied: [{ topic: 'orders', partitions: [0, 1] }], failed: [{ topic: 'orders', partition: 2, message: 'refused' }] })`)
		p.click("Reassignments")
		p.click("Reassign partitions")
		until[bool](p, "no tick at the drained broker", `String([...top().querySelectorAll('[type=checkbox]')].map(e => e.checked)) === 'true,false'`)
		p.click("Cancel")
		p.click("More actions")
		p.click("Elect preferred leaders")
		p.click("Elect leaders")
		p.see("Applied in part", "The change was applied to orders 0", "orders 2: refused")
		p.click("Close")
		until[bool](p, "no dialog", "top() === document.body")
		p.click("Brokers")
		p.see("drained")
		p.click("1")
		p.see("unknown", "Your user may not see them")
	})
	run("inactive ACL", func(_ *testing.T, p *tab) {
		p.visit("/topics")
		p.rewrite("/api/acls", `() => ({ acls: [{ principal: 'User:cy', host: '10.0.0.0/8', operation: 'READ', permission: 'ALLOW', resourceType: 'TOPIC',
			resourceName: 't', patternType: 'LITERAL', inactive: true }] })`)
		p.click("Access")
		p.see("ALLOW, inactive")
		p.click("Activate the ACL of User:cy")
		p.see("User:cy is then allowed READ on TOPIC t from 10.0.0.0/8.")
	})
	run("refused scripts", func(t *testing.T, p *tab) {
		target, _ := url.Parse(web)
		console := httputil.NewSingleHostReverseProxy(target)
		expired := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/side.js") {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			console.ServeHTTP(w, r)
		}))
		defer expired.Close()
		p.base = expired.URL
		p.visit("/")
		p.see("reload the page")
	})
}
