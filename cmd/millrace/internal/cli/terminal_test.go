package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// keyboard and display pass for a terminal.
type (
	keyboard struct{ io.Reader }
	display  struct{ strings.Builder }
)

func (keyboard) Terminal() bool { return true }
func (*display) Terminal() bool { return true }

// typing runs a command at a terminal.
func (s *shell) typing(typed string, args ...string) (code int, shown string) {
	var out display
	code = cli.Main(append(append([]string{"millrace"}, args...), "-b", s.cluster.Addrs()[0]), keyboard{strings.NewReader(typed)}, &out, &out)
	return code, out.String()
}

func TestRemovalsAskAtATerminal(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	for _, c := range []struct{ add, remove, list, question string }{
		{"user add ada", "user remove ada", "user list", "Remove the user ada? Clients can no longer log in with its SCRAM password. [y/N] "},
		{"quota set user=ada produce=1MiB", "quota remove user=ada", "quota list", "Remove all quotas of user=ada? [y/N] "},
	} {
		remove := strings.Fields(c.remove)
		there := func() bool {
			_, out, _ := s.try("", strings.Fields(c.list)...)
			return strings.Contains(out, "ada")
		}
		add := func() {
			if code, _, stderr := s.try("", strings.Fields(c.add)...); code != 0 || !there() {
				t.Fatalf("%s: %s", c.add, stderr)
			}
		}
		add()
		if code, shown := s.typing("\n", remove...); code != 1 || shown != c.question || !there() {
			t.Errorf("%s, refused: code %d, %q", c.remove, code, shown)
		}
		if code, shown := s.typing("y\n", remove...); code != 0 || there() {
			t.Errorf("%s, confirmed: code %d, %q", c.remove, code, shown)
		}
		add()
		if code, shown := s.typing("", append(remove, "--yes")...); code != 0 || strings.Contains(shown, "[y/N]") || there() {
			t.Errorf("%s --yes: code %d, %q", c.remove, code, shown)
		}
		add()
		if s.run("", remove...); there() {
			t.Errorf("%s does nothing in a script", c.remove)
		}
	}
}

func TestNoAtATerminalRemovesNothing(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	registry := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the registry got %s %s", r.Method, r.URL) }))
	defer registry.Close()
	for _, line := range []string{"topic delete t -b {b}", "group delete g -b {b}", "acl remove ada write topic:t -b {b}", "schema delete t-value --permanent --registry " + registry.URL} {
		var out display
		args := strings.Fields("millrace " + strings.Replace(line, "{b}", s.cluster.Addrs()[0], 1))
		if code := cli.Main(args, keyboard{strings.NewReader("no\n")}, &out, &out); code != 1 || !strings.HasSuffix(out.String(), " [y/N] ") {
			t.Errorf("%s: code %d, %q", line, code, out.String())
		}
	}
	s.run("", "topic", "describe", "t")
}

func TestTopicListFitsATerminal(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("wordcount-counts-store-changelog", 1)
	s.cluster.CreateTopic("words", 1)
	if _, shown := s.typing("", "topic", "list"); !strings.Contains(shown, "SIZE\n") {
		t.Errorf("on a terminal:\n%s", shown)
	}
	if out := s.run("", "topic", "list", "^(?!words)"); !strings.Contains(out, "SIZE  ID\n") || strings.Count(out, "\n") != 2 {
		t.Errorf("in a pipe:\n%s", out)
	}
}

func TestConnectCreateSaysWhatItReplaces(t *testing.T) {
	const stored = `{"name":"c","connector.class":"FileStreamSink","topics":"t","file":"a","db.password":"swordfish"}`
	const changes = `Connector c exists. The new configuration replaces its current one:
  It changes the class from FileStreamSink to FileStreamSource.
  It changes db.password.
  It adds topic.
  It removes topics.
`
	const source, question = "connector.class=FileStreamSource topic=t file=a db.password=hunter2", "Replace the configuration of connector c? [y/N] "
	for _, c := range []struct {
		about, line string
		status      int // of the request for the stored configuration
		stdin       io.Reader
		said        string
		replaced    bool
	}{
		{"refused", source, 200, keyboard{strings.NewReader("\n")}, changes + question, false},
		{"confirmed", source, 200, keyboard{strings.NewReader("y\n")}, changes + question, true},
		{"with --yes", source + " --yes", 200, keyboard{}, changes, true},
		{"in a script", source, 200, strings.NewReader(""), changes, true},
		{"unchanged", "connector.class=FileStreamSink topics=t file=a db.password=swordfish", 200, keyboard{}, "", true},
		{"new", source, 404, keyboard{}, "", true},
		{"unreadable", source, 403, keyboard{},
			"Not checked: whether this replaces a connector, because the worker does not show its configuration.\n", true},
	} {
		var replaced atomic.Bool
		worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == "PUT" {
				replaced.Store(true)
			} else {
				w.WriteHeader(c.status)
			}
			io.WriteString(w, stored)
		}))
		var said display
		code := cli.Main(strings.Fields("millrace connect create c "+c.line+" --url "+worker.URL), c.stdin, io.Discard, &said)
		worker.Close()
		if said.String() != c.said || replaced.Load() != c.replaced || (code == 0) != c.replaced {
			t.Errorf("%s: code %d, replaced: %t\n%s", c.about, code, replaced.Load(), said.String())
		}
	}
}

func TestTheTablesOfAGroupFitATerminal(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	s.cluster.CreateTopic("orders", 2)
	s.cluster.Client(kgo.ClientID("consumer-billing-1"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	wholeID := regexp.MustCompile(`consumer-billing-1-[0-9a-f-]{36}`)
	testrun.Await(t, time.Minute, "the assignment, with the whole member id in a pipe", func() bool {
		_, out, _ := s.try("", "group", "describe", "billing")
		return wholeID.MatchString(out)
	})
	for verb, want := range map[string]*regexp.Regexp{"describe": regexp.MustCompile(`\norders .* consumer-billing-1-\w{8}…\n`), "members": wholeID} {
		_, shown := s.typing("", "group", verb, "billing")
		table := shown[strings.LastIndex("\n\n"+shown, "\n\n"):]
		if !want.MatchString(table) || regexp.MustCompile(`.{81}`).MatchString(table) {
			t.Errorf("group %s shows\n%s", verb, shown)
		}
	}
}

// Scripts find a value by its row and column, so a pipe gets further facts at the end of a row.
func TestAPipeGetsTheFactsOfATerminal(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 2)
	s.run("1\n2\n", "produce", "t", "-p", "1")
	s.tells(0, "group reset g t:0 --to earliest --execute", "Reset group g")
	const zone = `\d\d:\d\d(Z|[+-]\d\d:\d\d)`
	for _, c := range []struct {
		args []string
		fact string // a regular expression
	}{
		{[]string{"topic", "describe", "t"}, zone},
		{[]string{"topic", "list", "--last-use"}, zone},
		{[]string{"cluster", "mute", "node.down", "--for", "1d", "--dry-run"}, zone},
		{[]string{"group", "list"}, `^GROUP +TYPE +STATE +PROTOCOL +COORDINATOR +LAG +WITHOUT COMMIT\ng .* 0 +2\n$`},
		{[]string{"group", "describe", "g"}, `(?m)^Lag +0 records.* \(and 2 records in partitions without a commit\)$`},
	} {
		fact := regexp.MustCompile(c.fact)
		if code, shown := s.typing("", c.args...); code != 0 || !fact.MatchString(shown) {
			t.Errorf("%v on a terminal: code %d\n%s", c.args, code, shown)
		}
		if code, stdout, stderr := s.try("", c.args...); code != 0 || !fact.MatchString(stdout) {
			t.Errorf("%v in a pipe: code %d\n%s\nstderr:\n%s", c.args, code, stdout, stderr)
		}
	}
	if code, stdout, stderr := s.try("", "sql", "select count(*) from t where rowtime > '2020-01-01 10:00'"); code != 0 ||
		strings.Contains(stdout, "read as UTC") || !strings.Contains(stderr, "read as UTC") {
		t.Errorf("the note of SQL belongs on stderr: code %d\n%s\nstderr:\n%s", code, stdout, stderr)
	}
}
