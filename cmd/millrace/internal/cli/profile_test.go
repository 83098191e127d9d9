package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// withoutProfile are commands without a profile: each has a file of its own, or works on this machine alone. The console has one, and
// connects when a browser does.
var withoutProfile = []string{"console", "up", "server", "container", "registry", "rest-proxy", "connect worker", "connect try",
	"connect from-logstash", "logs recipes", "logs show", "mirror", "storage", "log", "profile", "plan", "simulate", "version", "man", "completion", "help"}

// withProfile has arguments for each of the other commands. The names are those of nothing, should a command ask another cluster after all.
var withProfile = map[string]string{
	"capture add":  "postgres://ada@127.0.0.1/shop --tables orders",
	"capture copy": "orders --name none-such", "capture cancel": "--name none-such",
	"capture dismiss": "orders --name none-such", "capture verify": "--name none-such",

	"acl allow":   "none-such write topic:none-such",
	"acl deny":    "none-such write topic:none-such",
	"acl explain": "none-such write topic:none-such",
	"acl learn":   "", "acl list": "",
	"acl remove":   "none-such write topic:none-such",
	"cluster test": "",
	"cluster info": "", "cluster status": "",
	"config delete":   "topic none-such retention.ms",
	"config describe": "topic none-such",
	"config get":      "topic none-such retention.ms",
	"config set":      "topic none-such retention.ms=1",
	"connect check":   "--to http://127.0.0.1:1",
	"connect move":    "none-such --to http://127.0.0.1:1",
	"connect create":  "none-such connector.class=x",
	"connect delete":  "none-such",
	"connect explain": "none-such",
	"connect list":    "",
	"connect offsets": "none-such",
	"connect pause":   "none-such",
	"connect plugins": "",
	"connect replay":  "none-such",
	"connect set":     "none-such a=b",
	"connect skip":    "none-such",
	"connect dismiss": "none-such",
	"connect restart": "none-such",
	"connect resume":  "none-such",
	"connect status":  "none-such",
	"connect stop":    "none-such",
	"apply":           "-f topic.yaml",
	"consume":         "none-such",
	"assess":          "",
	"doctor":          "",
	"group delete":    "none-such",
	"group describe":  "none-such",
	"group explain":   "none-such",
	"group list":      "",
	"group members":   "none-such",
	"group reset":     "none-such --to earliest",
	"iceberg create":  "none-such lake",
	"iceberg status":  "none-such",
	"link alter":      "none-such --topics x", "link back": "none-such --all --yes", "link create": "none-such --from 127.0.0.1:1",
	"link delete": "none-such", "link pause": "none-such", "link promote": "none-such --all", "link restart": "none-such x",
	"link resume": "none-such", "link status": "", "link verify": "none-such",
	"logs add":      "nginx none.log --to http://127.0.0.1:1 --no-template",
	"backup expire": "", "backup list": "", "backup restore": "", "backup run": "", "backup serve": "", "backup show": "",
	"backup status": "", "backup verify": "",
	"connect reset": "none-such", "connect show": "none-such", "schema compatibility": "none-such", "topic trim": "none-such --before end",
	"cluster verify": "", "cluster recopy": "t 0 --node 1 --yes",
	"cluster mute": "node.down --for 1m", "cluster unmute": "node.down none-such", "cluster forget": "none-such",
	"cluster balance": "", "cluster drain": "99", "cluster demote": "99", "cluster roll": "--dry-run true {id}",
	"export": "none-such", "resend": "none-such none-such", "group dead-letters": "none-such", "group resend": "none-such",
	"client list":     "",
	"produce":         "none-such",
	"quota list":      "",
	"quota remove":    "user=none-such",
	"quota set":       "user=none-such produce=1KiB",
	"schema check":    "none-such order.avsc",
	"schema delete":   "none-such",
	"schema diff":     "none-such none-such:1",
	"schema export":   "",
	"schema import":   "schemas.json",
	"schema list":     "",
	"schema register": "none-such order.avsc",
	"schema show":     "none-such",
	"sql":             "select*from\"none\"",
	"topic alter":     "none-such --partitions 2",
	"topic compact":   "none-such",
	"topic create":    "none-such",
	"topic delete":    "none-such",
	"topic describe":  "none-such",
	"streams reset":   "none-such",
	"streams types":   "none-such",
	"topic erase":     "none-such k",
	"topic list":      "",
	"topic undelete":  "none-such",
	"txn abort":       "none-such/0 1",
	"txn describe":    "none-such",
	"txn list":        "",
	"user add":        "none-such",
	"user import":     "-",
	"user list":       "",
	"user remove":     "none-such",
	"view create":     "none-such --key n select(1)n",
	"view delete":     "none-such",
	"view explain":    "select(1)n",
	"view list":       "",
	"view rebuild":    "none-such",
	"view status":     "none-such",
	"view verify":     "none-such",
}

// TestEveryCommandFollowsTheProfile runs all commands with a profile whose addresses are one listener, and waits for each to come there.
func TestEveryCommandFollowsTheProfile(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(file, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("order.avsc", `"string"`)
	write("topic.yaml", "{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: t}}")
	write("schemas.json", `{"subject":"none-such","version":1,"id":1,"schema":"\"string\""}`)
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("HOME", home)
	t.Setenv("AWS_ACCESS_KEY_ID", "me")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	write(filepath.Join(command.ProfileDir(), "cluster.properties"), "bootstrap.servers=127.0.0.1:1\n")

	// run returns nil when the command has connected to where the profile says.
	run := func(args []string) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer listener.Close()
		at := listener.Addr().String()
		write(filepath.Join(command.ProfileDir(), "whole.properties"), "bootstrap.servers="+at+"\nschema.registry.url=http://"+at+"\nconnect.url=http://"+at+"\nnode.url=http://"+at+
			"\nbackup.url=s3://backups?region=here&endpoint=http://"+at+"\n")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		came := make(chan bool, 1)
		go func() {
			c, err := listener.Accept()
			if err == nil {
				c.Close()
			}
			came <- err == nil
			cancel()
		}()
		root := Root()
		root.SetArgs(args)
		root.SetIn(strings.NewReader("x\n"))
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		err = root.ExecuteContext(ctx)
		listener.Close()
		if <-came {
			return nil
		}
		return fmt.Errorf("it ended with %v", err)
	}
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "millrace ")
		for _, without := range withoutProfile {
			if name == without || strings.HasPrefix(name, without+" ") {
				return
			}
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
		if c.HasSubCommands() || c.DisableFlagParsing { // Kafka's own tools have Kafka's options
			return
		}
		more, known := withProfile[name]
		if !known {
			t.Errorf("%s has no line in this test", name)
			return
		}
		args := append(strings.Fields(name), strings.Fields(more)...)
		if err := run(append(args, "--profile", "whole")); err != nil {
			t.Errorf("%s does not follow --profile: %v", name, err)
		}
		t.Setenv(command.ProfileVariable, "whole")
		if err := run(args); err != nil {
			t.Errorf("%s does not follow %s: %v", name, command.ProfileVariable, err)
		}
		t.Setenv(command.ProfileVariable, "cluster") // which says nothing of other services
		kind, _, _ := strings.Cut(name, " ")
		missing := map[string]string{"schema": "set schema.registry.url in the properties, or give --registry", "connect": "set connect.url in the properties, or give --url"}[kind]
		if name == "group explain" {
			missing = "set node.url in the properties, or give --http"
		}
		if missing != "" {
			if code, _, said := millrace(t, args...); code != 2 || !strings.Contains(said, "the profile cluster names a cluster, but not its") || !strings.Contains(said, missing) {
				t.Errorf("%s: code %d, %s", name, code, said)
			}
		}
		os.Unsetenv(command.ProfileVariable)
	}
	walk(Root())
	if code, _, said := millrace(t, "console", "--profile", "none-such"); code != 1 || !strings.Contains(said, `there is no profile "none-such"`) {
		t.Errorf("console: code %d, %s", code, said)
	}
}
