package cli_test

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// A command that is in none of these lists counts as one that changes something, and needs a row in operations.
var (
	// showing commands have --output json.
	showing = listed(`acl explain, acl learn, acl list, backup list, backup show, backup status, backup verify, client list, cluster info,
		cluster status, cluster verify, config describe, config get, connect check, connect explain, connect list, connect offsets,
		connect plugins, connect show, connect status, connect try, consume, doctor, export, group dead-letters, group describe,
		group explain, group list, group members, link status, link verify, log check, log dump, logs recipes, logs show, mirror plan,
		mirror status, mirror verify, plan, profile list, quota list, schema check, schema diff, schema export, schema list, schema show,
		simulate, sql, storage info, capture verify, storage random-uuid, topic describe, topic list, txn describe, txn list, user list,
		version, assess, streams types, iceberg status, view explain, view list, view status, view verify`)
	// serving commands run a process, or are a step of an image or a package.
	serving = listed(`backup run, backup serve, cluster test, connect worker, console, container configure, container launch, man,
		mirror run, registry, rest-proxy, server`)
	// local commands change something with the files, programs or logins of the user's machine. The console lacks them, and the tests
	// of their nouns have their dry runs.
	local = listed(`apply, backup expire, backup restore, capture add, capture cancel, capture copy, cluster roll, connect from-logstash,
		connect move, iceberg create, logs add, mirror failback, mirror promote, storage export, storage format, storage import, topic undelete,
		capture dismiss, log accept-loss, log strays, profile create, profile use, up start-node, up stop-node, user import`)
	// notInTheConsole are the other operations that only a command has.
	notInTheConsole = listed(`cluster balance, cluster drain, cluster forget, cluster recopy, link alter, schema import, topic compact,
		connect dismiss, connect set, streams reset, topic erase, txn abort, view create, view delete, view rebuild`)
)

func listed(text string) []string { return regexp.MustCompile(`,\s+`).Split(text, -1) }

// leaves returns the commands below one by their names, without Kafka's own tools.
func leaves(c *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	for _, sub := range c.Commands() {
		maps.Copy(all, leaves(sub))
	}
	if !c.HasSubCommands() && !c.DisableFlagParsing {
		all[strings.TrimPrefix(c.CommandPath(), "millrace ")] = c
	}
	return all
}

func TestEveryCommandIsEven(t *testing.T) {
	all := leaves(cli.Root())
	for _, name := range slices.Concat(showing, serving, local, notInTheConsole) {
		if all[name] == nil {
			t.Errorf("there is no command %s", name)
		}
	}
	for name, c := range all {
		rows := slices.DeleteFunc(slices.Clone(operations), func(o operation) bool { return !strings.HasPrefix(o.command, name+" ") })
		switch {
		case slices.Contains(serving, name):
		case slices.Contains(showing, name):
			if f := c.Flag("output"); f == nil || f.Shorthand != "o" || f.Value.Set("json") != nil {
				t.Errorf("%s lacks --output json", name)
			}
		case c.Flag("dry-run") == nil:
			t.Errorf("%s lacks --dry-run", name)
		case slices.Contains(local, name):
		case len(rows) == 0:
			t.Errorf("%s has no row in operations", name)
		case slices.ContainsFunc(rows, func(o operation) bool { return o.console != "" }) == slices.Contains(notInTheConsole, name):
			t.Errorf("%s needs either a row with the console's request, or a place in notInTheConsole", name)
		}
	}
}

func TestJSONAndCompletionOfTheServices(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newStage(t)
	s.command("schema register s $DIR/int.avsc")
	s.command("connect create c $DIR/sink.json")
	testrun.Await(t, time.Minute, "the sink's offset and status", func() bool {
		_, offsets, _ := s.command("connect offsets c")
		_, status, _ := s.command("connect list")
		return strings.Contains(offsets, ":9}") && strings.Contains(status, "running  1 of 1 run")
	})
	s.cluster.CreateTopic("audit", 1)
	s.run(`{"principal":"User:a","operation":"READ","resource":"TOPIC","name":"x"}`, "produce", "audit")
	for line, want := range map[string]string{
		"acl explain a read topic:x":      `"resource":"topic:x","allowed":false`,
		"acl learn":                       `{"principal":"User:a","operations":["read"],"resource":"topic:x"}`,
		"connect list":                    `{"connector":"c","type":"sink","state":"running"`,
		"connect status c":                `"tasks":[{"task":0,"state":"running"`,
		"connect explain c":               `db.password is unknown`,
		"connect offsets c":               `"offset":{"kafka_offset":9}`,
		"connect plugins":                 `FileStreamSinkConnector","type":"sink"`,
		"connect show c":                  `"db.password":"[hidden]"`,
		"connect show c --secrets":        `"db.password":"swordfish"`,
		"logs recipes":                    `"recipe":"nginx"`,
		"logs show nginx":                 `grok`,
		"schema check s $DIR/int.avsc":    `"compatible":true,"reasons":[]`,
		"schema check s $DIR/string.avsc": `"compatible":false,"reasons":["`,
		"schema compatibility s":          `"compatibility":"BACKWARD"`,
		"schema diff s s":                 `{"backward":[],"forward":[]}`,
		"schema diff s $DIR/string.avsc":  `"],"forward":["`,
		"schema export":                   `"subject":"s"`,
		"storage random-uuid":             `{"id":"`,
		"version":                         `"kafka":"`,
	} {
		_, out, said := s.command(line + " -o json")
		hasJSON(t, line+": "+said, out, want)
	}
	for want, line := range map[string]string{"c": "connect status --url " + s.worker, "s": "schema show --registry " + s.url} {
		if _, out, _ := millrace(t, append(strings.Fields("__complete "+line), "")...); !strings.HasPrefix(out, want+"\n") {
			t.Errorf("%s is completed with %q", line, out)
		}
	}
	if _, _, said := s.command("consume nosuch --group g"); !strings.Contains(said, "topic list") || strings.Contains(said, "--property") {
		t.Errorf("the hint is %s", said)
	}
	s.command(`connect create c $DIR/sink.json db.password=a\.b`)
	if _, out, _ := s.command("connect show c --secrets"); !strings.Contains(out, `db.password=a\\.b`) {
		t.Errorf("create would not read this back: %s", out)
	}
	s.refuses(2, "use --dry-run", "topic delete log --plan")
}

// hasJSON checks that each line of an output is JSON, and that one has a text.
func hasJSON(t *testing.T, about, out, want string) {
	t.Helper()
	broken := func(line string) bool { return !json.Valid([]byte(line)) }
	if !strings.Contains(out, want) || slices.ContainsFunc(slices.Collect(strings.Lines(out)), broken) {
		t.Errorf("%s printed\n%s\nwant lines of JSON with %s", about, out, want)
	}
}

func TestADryRunNeedsTheRightsOfItsAction(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, authorized, kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	s.cluster.CreateTopic("t", 1)
	s.run("1", "produce", "t")
	s.tells(0, "group reset g t --to 0 --execute", "Reset")
	s.tells(0, "group reset w t --to 0 --execute --share", "Reset")
	s.tells(0, "user add u", "logs in")
	for _, rule := range []string{"read topic:t", "describe group:*", "cluster-action,describe cluster"} {
		s.says("Added", "acl allow * "+rule)
	}
	s.comesToSay("cluster", "acl list")
	denied := regexp.MustCompile(`(?i)authoriz|need AlterConfigs`)
	for _, line := range listed(`topic delete t, topic trim t --before end, produce t, resend t t, group delete g, group delete w,
		group reset g --to 1 --execute, user add v, user remove u, acl allow a read topic:t, acl remove * read topic:t,
		quota set user=u time=5, cluster mute node.down --for 1h`) {
		for _, flag := range []string{" --dry-run", ""} {
			if code, out, said := s.try("1", strings.Fields(line+flag)...); code == 0 || !denied.MatchString(said) {
				t.Errorf("%s%s: code %d: %s%s", line, flag, code, out, said)
			}
		}
	}
}
