package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

func records(topic, value string, n int) (all []*kgo.Record) {
	for range n {
		all = append(all, &kgo.Record{Topic: topic, Value: []byte(value)})
	}
	return all
}

func TestADialogDoesWhatItShows(t *testing.T) {
	kafka, web, _ := up(t)
	c, p := client(t, kafka), open(t, web)
	create(t, c, "orders", 1, nil)
	p.visit("/topics/orders/settings")
	p.click("Change retention.ms")
	p.fill("Value", "2 days")
	send(t, "PATCH", web+"/api/topics/orders/configs", `{"set":{"retention.ms":"999999999"}}`)
	p.keys("\r")
	p.see("has changed since the preview")
	p.see("Without them, Value would be 999999999.")
	until[bool](p, "the typed value, with the focus", "control('Value')?.value === '2 days' && control('Value') === document.activeElement")
	p.pictures("conflict")
	p.keys("\r")
	until[bool](p, "the new retention in the header", "document.querySelector('.facts').innerText.includes('2 days')")

	write(t, c, records("orders", "a", 7)...)
	if err := kadm.NewClient(c).CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {At: 1, LeaderEpoch: -1}}}); err != nil {
		t.Fatal(err)
	}
	p.click("More actions")
	p.click("Delete records")
	p.see("This deletes 7 records")
	write(t, c, records("orders", "b", 5)...)
	p.keys("orders\r")
	p.see("Deleted the records of orders.")
	p.visit("/topics/orders")
	p.see("5 records")

	p.visit("/groups/billing")
	p.click("Reset offsets")
	p.choose("Reset to", "Latest")
	p.click("Preview")
	p.see("5 records will be skipped")
	write(t, c, records("orders", "c", 100)...)
	p.click("Reset offsets")
	p.see("Reset the offsets of billing.")
	until[bool](p, "the previewed offset", `(await (await fetch('/api/groups/billing')).json()).offsets[0].committed === 12`)

	p.visit("/topics/orders/statistics")
	p.click("More actions")
	p.click("Delete topic")
	p.see("This deletes 105 records")
	write(t, c, records("orders", "d", 700)...)
	p.see("This deletes about 805 records")
	p.pictures("delete-busy")
	write(t, c, records("orders", "e", 1)...)
	p.keys("orders\r")
	p.see("Deleted topic orders.")

	p.visit("/access/quotas")
	p.click("Set quota")
	p.fill("Name", "a-user-with-a-long-name")
	p.fill("Produce", "1048576\r")
	p.see("1.0 MiB/s")
	p.pictures("quotas")
	if err := chromedp.Do(p.ctx, chromedp.EmulateViewport(380, 800)); err != nil {
		t.Fatal(err)
	}
	until[bool](p, "a page that fits a phone", "document.documentElement.scrollWidth <= 380")
	until[bool](p, "two clicks", "(e => (e.click(), e.click(), true))(act('Remove the quota of user a-user-with-a-long-name'))")
	p.see("This removes these limits")
	p.keys("\t\r")
	p.see("There are no quotas.") // so no second dialog covers the page
}

func TestConfigureKeepsSecretsAndAColleaguesChange(t *testing.T) {
	_, web, _ := up(t)
	at := web + "/api/connect/connect/connectors/archive/config"
	config := func(password string) string {
		return quote(map[string]map[string]string{"config": {"connector.class": "FileStreamSink", "topics": "lines", "db.password": password,
			"file": filepath.Join(os.DevNull, "below a file"), "errors.deadletterqueue.topic.name": "dead",
			"errors.deadletterqueue.topic.replication.factor": "1"}})
	}
	send(t, "PUT", at, config("swordfish"))
	p := open(t, web)
	p.visit("/connectors/connect/archive")
	p.click("Restart failed")
	p.see("The restart did not help.", "Dead letters")
	p.click("Configure")
	p.click("Text")
	text := until[string](p, "the settings as text", "control('Configuration')?.value")
	if !strings.Contains(text, "db.password=[hidden]") {
		t.Errorf("the dialog has\n%s", text)
	}
	send(t, "PUT", at, config("marlin"))
	p.paste("Configuration", text+"\nfile="+filepath.Join(t.TempDir(), "out"))
	p.click("Validate and apply")
	p.see("Changed meanwhile: a hidden value")
	p.pictures("configure-conflict")
	p.click("Validate and apply")
	p.see("Configured archive.", "running")
	p.gone("The restart did not help.")
	p.click("Show hidden values")
	p.see("db.password=marlin", "/out")
	p.pictures("connector")
}

func TestSchemaDialogsSayWhatTheyKnow(t *testing.T) {
	kafka, web, _ := up(t)
	create(t, client(t, kafka), "orders", 1, nil)
	for _, kind := range []string{`"int"`, `"long"`} {
		send(t, "POST", web+"/api/subjects/orders-value/versions", `{"schema":`+quote(kind)+`}`)
	}
	send(t, "DELETE", web+"/api/subjects/orders-value/versions/1", "")
	p := open(t, web)
	p.visit("/schemas/orders-value")
	p.click("More actions")
	p.click("Delete subject")
	p.see("This deletes 1 version.")
	p.tick("Delete permanently: consumers can no longer read records with these schemas")
	p.see("This deletes 2 versions, including 1 soft-deleted version.")

	p.visit("/topics/orders")
	until[bool](p, "a failing list of subjects", `(real => window.fetch = (url, how) =>
		url.endsWith('/api/subjects') ? Promise.resolve(new Response('', { status: 502 })) : real(url, how))(fetch) && true`)
	p.click("Produce")
	p.see("It is unknown whether the topic has a schema.", "answered 502")
}

func TestAReassignmentSaysWhatItDeletes(t *testing.T) {
	kafka, web, _ := up(t, "--nodes", "3")
	for _, topic := range []string{"orders", "_schemas"} {
		if _, err := kadm.NewClient(client(t, kafka)).CreateTopic(t.Context(), 3, 3, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	p := open(t, web)
	p.visit("/reassignments")
	p.see("Drain")
	p.pictures("reassignments")
	until[bool](p, "a failing list of topics", `(real => window.fetch = (url, how) =>
		url.includes('/api/topics?') && !window.repaired ? Promise.resolve(new Response('', { status: 502 })) : real(url, how))(fetch) && true`)
	p.click("Reassign partitions")
	p.see("answered 502")
	until[bool](p, "a list that works", "window.repaired = true")
	p.click("Try again")
	p.fill("Replicas", "1\r")
	p.see("6 replicas will be deleted") // none of an internal topic
	p.pictures("reassign-lower")
}

func TestATailContinuesAfterAProxyHasFailed(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	create(t, c, "events", 1, nil)
	target, _ := url.Parse(web)
	var broken atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusBadGateway)
		} else {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	p := open(t, proxy.URL)
	p.visit("/topics/events?live=yes&text=hit")
	p.see("Waiting for records")
	broken.Store(true)
	proxy.CloseClientConnections()
	p.see("answered 502")
	write(t, c, records("events", "hit", 20)...)
	broken.Store(false)
	p.see("20 records, the newest first")

	send(t, "DELETE", web+"/api/topics/events", "")
	create(t, c, "events", 1, nil)
	write(t, client(t, kafka), records("events", "another hit", 3)...)
	p.see("deleted and created again", "3 records, the newest first", "another hit")
	p.pictures("tail-restart")
}

func TestAStoppedMirrorAndBackupSaySo(t *testing.T) {
	source, target := node.Start(t, nil), node.Start(t, nil)
	write(t, client(t, source.Addr), records("orders", "a", 1)...)
	settings := fmt.Sprintf("clusters=eu,us\neu.bootstrap.servers=%s\nus.bootstrap.servers=%s\neu->us.enabled=true\n", source.Addr, target.Addr)
	for _, of := range []string{"", "config.storage.", "offset.storage.", "status.storage.", "checkpoints.topic.", "heartbeats.topic.",
		"offset-syncs.topic."} {
		settings += of + "replication.factor=1\n"
	}
	file := save(t, "mm2.properties", settings)
	dir := t.TempDir()
	services := []*exec.Cmd{exec.Command(node.Binary(t), "mirror", "run", file),
		exec.Command(node.Binary(t), "backup", "run", dir, "--bootstrap-server", target.Addr)}
	for _, service := range services {
		process.Start(t, "millrace "+service.Args[1], service)
	}
	p := open(t, beside(t, fmt.Sprintf("kafka.bootstrap.servers=%s\nmirror.file=%s\nbackup.url=%s\n", target.Addr, file, dir)))
	p.visit("/flows")
	p.see("copying")
	p.visit("/backup")
	p.see("Newest restore point")
	for _, service := range services {
		if err := service.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	p.see("stopped cleanly")
	p.pictures("backup-stopped")
	p.visit("/flows")
	p.see("The flow is not running")
	p.pictures("mirror-stopped")
}

func TestAKafkaUserSignsInAndOut(t *testing.T) {
	dir := t.TempDir()
	_, web, _ := up(t, "--secure", "--data-dir", dir)
	properties, err := os.ReadFile(filepath.Join(dir, "client.properties"))
	if err != nil {
		t.Fatal(err)
	}
	_, password, _ := strings.Cut(string(properties), `password="`)
	password, _, _ = strings.Cut(password, `"`)
	p := open(t, strings.Replace(web, "http:", "https:", 1))
	p.visit("/access/users")
	p.signIn("admin", "wrong")
	p.loaded("the password is wrong")
	p.pictures("sign-in")
	p.signIn("admin", password)
	p.loaded("Create user")

	add := func() {
		p.click("Create user")
		p.keys("admin\tanother\r")
	}
	add()
	p.see("the PLAIN password of admin still works", "client.properties")
	p.click("Close")
	p.see("SCRAM-SHA-512")
	add()
	p.see("The user admin exists already")
	p.keys("\x1b")
	p.click("Delete admin")
	p.see("the PLAIN password of admin still works")
	p.pictures("delete-user")
	p.click("Cancel")
	p.click("Sign out")
	p.loaded("Sign in to Millrace")
	p.visit("/topics")
	p.see("Sign in to Millrace")
}
