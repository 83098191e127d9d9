package console

import (
	"context"
	_ "embed"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// up starts `millrace up` and returns the addresses of the broker and of the console.
func up(t testing.TB, flags ...string) (kafka, web string, p *process.Process) {
	kafka = process.FreeAddr(t)
	for range 5 {
		process.FreeAddr(t) // with --nodes 3 the other listeners take the next ports
	}
	web = process.FreeAddr(t)
	p = process.Start(t, "millrace up", exec.Command(node.Binary(t), append([]string{"up", "--data-dir", t.TempDir(), "--http", "off", "--rest-proxy", "off",
		"--listen", kafka, "--console", web, "--registry", process.FreeAddr(t), "--connect", process.FreeAddr(t)}, flags...)...))
	p.AwaitOutput(t, node.Ready, patience)
	p.AwaitPort(t, web, patience)
	return kafka, "http://" + web, p
}

func client(t testing.TB, kafka string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(kafka), kgo.AllowAutoTopicCreation())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func write(t testing.TB, c *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := c.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// markup changes the title of a page that parses it as HTML.
const markup = `<img src=x onerror="document.title='hacked'"><script>document.title='hacked'</script>`

//go:embed testdata/units.js
var units string

func TestWhatPagesCompute(t *testing.T) {
	_, web, _ := up(t)
	p := open(t, web)
	p.visit("/")
	for _, wrong := range until[[]string](p, "run testdata/units.js", "await ("+units+")()") {
		t.Error(wrong)
	}
}

// quietOverview is what the overview says about a healthy node. This machine's disk may be nearly full, which needs attention.
func quietOverview(t *testing.T) string {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(t.TempDir(), &disk); err != nil {
		t.Fatal(err)
	}
	if 10*disk.Bavail < disk.Blocks {
		return "disk.nearly_full"
	}
	return "Nothing needs attention"
}

func TestTopicFromCreationToDeletion(t *testing.T) {
	kafka, web, _ := up(t)
	p := open(t, web)
	p.visit("/")
	p.see("Needs attention", quietOverview(t))
	p.click("Topics")
	p.see("There are no topics.")

	p.click("Create topic")
	p.fill("Name", "orders")
	p.fill("Partitions", "3")
	p.paste("More settings", "min.insync.replicas=1\nretention.ms=86400000")
	p.click("Create")
	p.click("orders")
	p.see("1 day", "There are no records here.")
	p.click("Produce")
	p.tick("No key")
	p.fill("Key", "ada")
	p.paste("Value", markup)
	p.paste("Headers", "trace=<b>7</b>")
	p.click("Produce")
	p.see(markup) // as text
	write(t, client(t, kafka), &kgo.Record{Topic: "orders", Key: []byte("bob"), Value: []byte(`{"item":"bread","id":12345678901234567890}`)})
	p.click("More")
	p.choose("Format", "text") // which searches again
	p.see("bob", "2 records")
	p.visit("/topics/orders/records?partition=1")
	until[bool](p, "see the partition of the address", "control('Partition')?.options.length === 4 && control('Partition').value === '1'")
	p.visit("/topics/orders/records")
	p.see("2 records")
	if file := p.save("Download"); strings.Count(file, "\n") != 2 || !strings.Contains(file, `"value":"{\"item\":\"bread\",\"id\":12345678901234567890}"`) {
		t.Errorf("the file with the records is\n%s", file)
	}

	p.fill("Search", "BREAD\r")
	p.gone("ada")
	p.see("1 match in 2 records")
	p.see(`"id": 12345678901234567890`) // the only hit is open, with all digits
	if title := until[string](p, "the title", "document.title"); title != "orders, records · Millrace" {
		t.Errorf("the title is %q", title)
	}

	p.click("Settings")
	p.fill("Find a setting", "retention.ms")
	until[bool](p, "the setting first", "document.querySelector('tbody td').innerText === 'retention.ms'")
	p.click("Change retention.ms")
	p.fill("Value", "2 days")
	p.click("Change")
	p.see("172800000 2 days")

	p.click("More actions")
	p.click("Delete topic")
	p.see("2 records")
	if until[bool](p, "the window", "top().matches('dialog') && { it: true }.it"); until[string](p, "the button", `top().querySelector('.danger').disabled ? 'off' : 'on'`) != "off" {
		t.Error("the button is enabled before the name is typed")
	}
	p.fill("Type orders to confirm", "orders")
	p.click("Delete topic")
	p.see("There are no topics.")
}

func TestRecordsArriveLive(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	write(t, c, &kgo.Record{Topic: "events", Value: []byte("earlier")})
	p := open(t, web)
	p.visit("/topics/events/records")
	p.see("earlier")
	p.click("Follow live")
	p.see("Waiting for records")
	write(t, c, &kgo.Record{Topic: "events", Value: []byte("live")})
	p.see("live", "1 record, the newest first")
	p.click("Stop following")
	p.see("earlier")
}

func TestGroupIsResetAfterAPreview(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	for i := range 10 {
		write(t, c, &kgo.Record{Topic: "orders", Value: fmt.Append(nil, i)})
	}
	admin := kadm.NewClient(c)
	var at kadm.Offsets
	at.AddOffset("orders", 0, 7, -1)
	if err := admin.CommitAllOffsets(t.Context(), "billing", at); err != nil {
		t.Fatal(err)
	}
	p := open(t, web)
	p.visit("/groups/billing")
	p.see("Its lag is 3 records.")
	p.click("Reset offsets")
	p.choose("Reset to", "Shift by")
	p.fill("Records", "-5")
	p.fill("Partition", "7")
	p.click("Preview")
	p.see("has no partition 7")
	p.fill("Partition", "0")
	p.pictures("reset-partition")
	p.click("Preview")
	p.see("5 records will be consumed again.")
	offset := func() int64 {
		committed, err := admin.FetchOffsets(t.Context(), "billing")
		if err != nil {
			t.Fatal(err)
		}
		o, _ := committed.Lookup("orders", 0)
		return o.At
	}
	if offset() != 7 {
		t.Errorf("the preview changed the offset to %d", offset())
	}
	p.click("Reset offsets")
	p.see("Reset the offsets of billing.")
	if offset() != 2 {
		t.Errorf("the offset is %d, not 2", offset())
	}
	p.click("More actions")
	p.click("Delete group")
	p.see("This deletes its committed offsets for 1 partition.")
	p.click("Delete group")
	p.see("There are no consumer groups.")
}

func TestSchemasEvolve(t *testing.T) {
	_, web, _ := up(t)
	p := open(t, web)
	p.visit("/schemas")
	p.click("Register schema")
	p.fill("Subject", "orders-value")
	p.paste("Schema", `{"type":"record","name":"Order","fields":[{"name":"item","type":"string"}]}`)
	p.click("Check and register")
	p.see("Version 1")

	p.click("Register version")
	p.paste("Schema", `{"type":"record","name":"Order","fields":[{"name":"item","type":"string"},{"name":"price","type":"int"}]}`)
	p.click("Check and register")
	p.see("The schema is not compatible", "price")
	p.paste("Schema", `{"type":"record","name":"Order","fields":[{"name":"item","type":"string"},{"name":"price","type":"int","default":0}]}`)
	p.click("Check and register")
	p.see("Version 2")

	p.choose("Compare with", "1")
	p.see(`+       "name": "price"`)
	p.click("More actions")
	p.click("Delete subject")
	p.fill("Type orders-value to confirm", "orders-value")
	p.click("Delete subject")
	p.see("There are no schemas.")
}

func TestConnectorThatFails(t *testing.T) {
	t.Parallel()
	_, web, _ := up(t)
	file := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(file, []byte("one\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	p := open(t, web)
	p.visit("/connectors")
	p.click("Create connector")
	p.fill("Name", "lines")
	p.choose("Class", "MySQL CDC (Debezium)")
	p.choose("Class", "Postgres CDC (Debezium)")
	p.choose("Class", "File Stream Source")
	p.see("Settings of this class") // they move the buttons
	p.paste("file", file)
	p.click("Validate and create")
	p.see("topic:") // the worker reports the missing setting
	p.pictures("connector-form")
	p.click("Text")
	p.paste("Configuration", until[string](p, "the settings as text", "control('Configuration')?.value")+"\ntopic=lines")
	p.click("Form")
	until[bool](p, "both settings in the form", "control('topic')?.value === 'lines' && control('file').value === "+quote(file))
	p.click("Validate and create")
	p.see("running", "Tasks")
	p.click("Pause")
	p.see("paused")
	p.click("Resume")
	p.see("running")
	p.click("More actions")
	p.click("Delete")
	p.click("Delete connector")
	p.see("There are no connectors.")

	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", fileSink(filepath.Join(file, "below a file"), "lines"))
	p.visit("/connectors/connect/archive")
	p.see("Task 0 has failed", "connect-archive")
	until[bool](p, "the worst state", "document.querySelector('.facts .state').innerText === 'failed'")
	p.click("Restart failed")
	p.see("The restart did not help.")
}

func fileSink(file, topic string) string {
	return quote(map[string]any{"config": map[string]string{"connector.class": "FileStreamSink", "file": file, "topics": topic,
		"value.converter": "org.apache.kafka.connect.storage.StringConverter"}})
}

func TestPagesFitANarrowWindow(t *testing.T) {
	kafka, web, _ := up(t)
	long := strings.Repeat("long-", 40) + "name"
	c := client(t, kafka)
	write(t, c, &kgo.Record{Topic: long, Key: []byte(strings.Repeat("k", 5000)), Value: []byte(strings.Repeat("شكرا ", 2000))})
	var at kadm.Offsets
	at.AddOffset(long, 0, 0, -1)
	if err := kadm.NewClient(c).CommitAllOffsets(t.Context(), markup, at); err != nil {
		t.Fatal(err)
	}
	p := open(t, web)
	if err := chromedp.Do(p.ctx, chromedp.EmulateViewport(380, 800)); err != nil {
		t.Fatal(err)
	}
	for _, page := range []string{"/", "/topics", "/topics/" + long, "/topics/" + long + "/partitions", "/topics/" + long + "/consumers", "/topics/" + long + "/settings",
		"/topics/" + long + "/statistics", "/topics/" + long + "?live=yes",
		"/groups", "/groups/" + url.PathEscape(markup), "/clients", "/checklist", "/sql", "/flows", "/backup", "/schemas", "/connectors",
		"/access", "/access/users", "/access/quotas", "/brokers", "/brokers/1", "/reassignments", "/nowhere"} {
		p.visit(page)
		until[bool](p, "load "+page, "document.querySelector('#main h1') && !document.querySelector('.loading')")
		if wide := until[int](p, "the width", "document.documentElement.scrollWidth"); wide > 380 {
			t.Errorf("%s is %d pixels wide", page, wide)
		}
		if nameless := until[[]string](p, "the controls", `[...document.querySelectorAll('a, button, input, select, textarea')].filter(e => shown(e) && !say(e) && !e.closest('label')).map(e => e.outerHTML)`); len(nameless) > 0 {
			t.Errorf("%s has controls without a name: %s", page, nameless)
		}
	}
}

func TestClusterGoesAway(t *testing.T) {
	n := node.Start(t, nil)
	web := process.FreeAddr(t)
	process.Start(t, "millrace console", exec.Command(node.Binary(t), "console", "--bootstrap-server", n.Addr, "--listen", web, "--read-only")).AwaitPort(t, web, patience)
	write(t, client(t, n.Addr), &kgo.Record{Topic: "orders", Value: []byte("tea")})
	p := open(t, "http://"+web)
	p.visit("/topics")
	p.see("orders", "Read only")
	if until[string](p, "the buttons", "act('Create topic') ? 'on' : 'off'") != "off" {
		t.Error("a read-only console has a button that creates topics")
	}
	p.visit("/groups")
	p.see("There are no consumer groups.")
	n.Kill()
	p.see("cannot be reached", "The data below is stale.")
	p.visit("/")
	p.see("cannot be reached")
	n.Restart(t)
	p.see("1 of 1")
	n.Kill()
	p.see("cannot be reached")
	p.gone("1 of 1")
	n.Restart(t)
	p.visit("/topics")
	p.see("orders")

	p.visit("/topics/orders/records?live=yes")
	p.see("Waiting for records")
	n.Kill()
	p.see("cannot be reached")
	n.Restart(t)
	p.gone("cannot be reached")
	write(t, client(t, n.Addr), &kgo.Record{Topic: "orders", Value: []byte("honey")})
	p.see("honey")
}

func TestLogin(t *testing.T) {
	n := node.Start(t, nil)
	write(t, client(t, n.Addr), &kgo.Record{Topic: "orders", Value: []byte("tea")})
	dir, web := t.TempDir(), process.FreeAddr(t)
	users, properties := filepath.Join(dir, "users"), filepath.Join(dir, "console.properties")
	for file, text := range map[string]string{
		users: "ada: secret,viewer\n",
		properties: fmt.Sprintf("listeners=http://%s\nkafka.bootstrap.servers=%s\nauthentication.method=BASIC\nauthentication.file=%s\nread.only.roles=viewer\n",
			web, n.Addr, users),
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	process.Start(t, "millrace console", exec.Command(node.Binary(t), "console", properties)).AwaitPort(t, web, patience)
	p := open(t, "http://ada:secret@"+web)
	p.visit("/topics/orders/records")
	p.see("tea", "Logged in as ada", "Read only")
	p.click("Follow live")
	p.see("Waiting for records") // the stream has the login, too
	p.click("Groups")
	p.see("There are no consumer groups.")
}

func TestPartitionsAreReassigned(t *testing.T) {
	kafka, web, _ := up(t, "--nodes", "3")
	c := client(t, kafka)
	admin := kadm.NewClient(c)
	if _, err := admin.CreateTopic(t.Context(), 6, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	p := open(t, web)
	p.visit("/reassignments")
	p.click("Reassign partitions")
	p.fill("Topic", "orders")
	p.fill("Replicas", "2")
	p.click("Preview")
	p.see("Reassign 6 partitions")
	p.click("Reassign")
	p.see("Started 6 reassignments.")
	until[bool](p, "4 replicas on each broker", `(await (await fetch('/api/topics/orders')).json()).partitionList.flatMap(p => p.replicas).sort().join('') === '111122223333'`)
	p.see("No reassignment is in progress.", "Left to copy")
}

func TestACLsUsersAndQuotas(t *testing.T) {
	n := node.Start(t, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"})
	web := process.FreeAddr(t)
	process.Start(t, "millrace console", exec.Command(node.Binary(t), "console", "--bootstrap-server", n.Addr, "--listen", web)).AwaitPort(t, web, patience)
	p := open(t, "http://"+web)
	p.visit("/access")
	p.click("Create ACL")
	p.fill("User", "ada")
	p.fill("Topic", "orders")
	p.fill("Group", "billing")
	p.click("Create")
	p.see("Created 3 ACLs for ada.", "User:ada")
	acls, err := kadm.NewClient(client(t, n.Addr)).DescribeACLs(t.Context(), kadm.NewACLs().AnyResource().Allow("User:ada").AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternLiteral))
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, a := range acls {
		found += len(a.Described)
	}
	if found != 3 {
		t.Errorf("the cluster has %d ACLs for ada, not 3", found)
	}
	p.click("Users")
	p.click("Create user")
	p.fill("Name", "ada")
	p.fill("Password", "secret")
	p.click("Create user")
	p.see("SCRAM-SHA-512")
	p.click("Quotas")
	p.click("Set quota")
	p.fill("Name", "ada")
	p.fill("Produce", "1048576")
	p.click("Set quota")
	p.see("User ada", "1.0 MiB/s")
}
