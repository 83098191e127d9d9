package console

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

func TestChangesSayWhatTheyDeleteOrSkip(t *testing.T) {
	connect := process.FreeAddr(t)
	kafka, _, _ := up(t, "--connect", connect)
	c := client(t, kafka)
	create(t, c, "orders", 1, map[string]*string{"max.message.bytes": new("54321")})
	write(t, c, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"})
	for group, at := range map[string]int64{"billing": 1, "beyond": 9} {
		if err := kadm.NewClient(c).CommitAllOffsets(t.Context(), group, kadm.Offsets{"orders": {0: {At: at, LeaderEpoch: -1}}}); err != nil {
			t.Fatal(err)
		}
	}
	// The first address of the workers is down.
	web := beside(t, fmt.Sprintf("kafka.bootstrap.servers=%s\nconnect.url=http://%s,http://%s\n", kafka, process.FreeAddr(t), connect))
	p := open(t, web)

	p.visit("/groups")
	p.see("out of range", "committed recently")
	p.click("billing")
	p.click("More actions")
	p.click("Delete group")
	p.see("skip up to 2 unread records")
	p.click("Cancel")
	p.click("Reset offsets")
	p.choose("Reset to", "Offset")
	p.fill("Offset", "1798800000000")
	p.click("Preview")
	p.see("is beyond the end of partition")

	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", fileSink(filepath.Join(t.TempDir(), "out"), "orders"))
	p.visit("/connectors/connect/archive")
	p.see(`{"kafka_offset":3}`)
	p.click("More actions")
	p.click("Stop")
	p.see("offsets of a stopped sink expire")
	p.click("Change")
	p.fill("Offset", `{"kafka_offset":7}`)
	p.see("skips up to 4 unread records")

	p.visit("/topics")
	p.tick("Choose orders")
	p.click("Configure")
	p.fill("Settings", "retention.ms=3600")
	p.click("Configure 1 topic")
	p.see("deletes up to 3 records of orders")
	p.click("Cancel")
	p.see("One name=value per line")

	p.visit("/topics/orders/settings")
	p.click("Change retention.ms")
	p.fill("Value", "3600")
	p.click("Change")
	p.see("keeps records for only 3.6s", "deletes up to 3 records of orders") // so the cancelled change was not made
	p.click("Change anyway")
	p.see("Changed retention.ms.", "3600")

	// The clone also gets a setting that has changed since the page was loaded.
	p.visit("/topics/orders/settings")
	p.see("54321")
	larger := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("65432")}}
	if _, err := kadm.NewClient(c).AlterTopicConfigs(t.Context(), larger, "orders"); err != nil {
		t.Fatal(err)
	}
	p.click("Clone settings")
	p.fill("Name", "copy")
	p.click("Create")
	p.see("keeps records for only 3.6s")
	p.click("Close")
	p.see("Created topic copy.")
	p.visit("/topics/copy/settings")
	p.see("65432")
}

func TestAKafkaUserIsOfferedOnlyWhatWorks(t *testing.T) {
	dir := t.TempDir()
	kafka, web, _ := up(t, "--secure", "--data-dir", dir)
	admin := func(line string) {
		t.Helper()
		args := append(strings.Fields(line), "--command-config", filepath.Join(dir, "client.properties"))
		if args[0] != "connect" {
			args = append(args, "--bootstrap-server", kafka)
		}
		if _, said, err := node.Run(t, "ada-secret\n", args...); err != nil {
			t.Fatalf("%s: %v: %s", line, err, said)
		}
	}
	admin("user add ada --password-stdin")
	admin("topic create open closed")
	admin("acl allow ada all group:*")
	admin("acl allow ada read topic:open")
	admin("acl allow ada describe topic:closed")
	admin("group reset mixed open closed --to 0 --execute")
	admin("group reset foreign closed --to 0 --execute")
	admin("connect create archive connector.class=FileStreamSink topics=open file=" + filepath.Join(t.TempDir(), "out"))

	p := open(t, strings.Replace(web, "http://", "https://ada:ada-secret@", 1))
	p.visit("/groups/foreign")
	p.see("closed")
	p.gone("Reset offsets")
	p.visit("/groups/mixed")
	p.click("Reset offsets")
	p.see("Topics that you may not read keep their offsets")
	p.click("Preview")
	p.see("0 partitions of 1")
	p.visit("/connectors/connect/archive")
	p.see("lacks Read on the config topic")
	p.gone("Class")
}
