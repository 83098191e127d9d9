package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// shellWords splits a command line as a shell does, as far as suggestions have quotes.
func shellWords(line string) []string {
	var words []string
	for _, m := range regexp.MustCompile(`(?:'[^']*'|[^ '])+`).FindAllString(line, -1) {
		words = append(words, strings.ReplaceAll(m, "'", ""))
	}
	return words
}

// Every command that is suggested works as it is printed, for the cluster that was asked.
func TestSuggestedCommandsWork(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Property("auto.create.topics.enable", "false"))
	s.run("", "topic", "create", "small", "-c", "max.message.bytes=300")
	suggested := regexp.MustCompile("`(millrace [^`]*)`")
	for _, c := range []struct {
		stdin string
		args  []string
	}{
		{"", []string{"topic", "describe", "quite-another"}},
		{"x\n", []string{"produce", "quite-another"}},
		{strings.Repeat("x", 500) + "\n", []string{"produce", "small"}},
		{"", []string{"group", "describe", "nobody"}},
		{"", []string{"config", "get", "topic", "small"}},
		{"", []string{"config", "describe", "topic", "small", "xyzzy"}},
		{"", []string{"config", "describe", "cluster", "xyzzy"}},
	} {
		code, _, stderr := s.try(c.stdin, c.args...)
		commands := suggested.FindAllStringSubmatch(stderr, -1)
		if code == 0 || len(commands) == 0 {
			t.Errorf("%v: code %d, suggests nothing: %s", c.args, code, stderr)
		}
		for _, m := range commands {
			words := shellWords(strings.ReplaceAll(m[1], " ID", " 1"))
			if code, _, stderr := millrace(t, words[1:]...); code != 0 {
				t.Errorf("%v suggests %s, which ends with %d: %s", c.args, m[1], code, stderr)
			}
		}
	}
}

// Overrides that a node was started with belong to the command that formats its directories.
func TestTheCommandThatFormatsHasTheOverrides(t *testing.T) {
	dir := t.TempDir()
	data, file := filepath.Join(dir, "the data"), filepath.Join(dir, "a node.properties")
	os.WriteFile(file, []byte("process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:9093\nlog.dirs=/no/such/place\n"), 0o644)
	_, _, stderr := millrace(t, "server", file, "--override", "log.dirs="+data, "--override", "node.id=7")
	_, command, found := strings.Cut(strings.TrimSpace(stderr), "this formats it: ")
	if !found {
		t.Fatalf("said %q", stderr)
	}
	code, stdout, stderr := millrace(t, shellWords(command)[1:]...)
	if code != 0 || !strings.Contains(stdout, "Formatted "+data) {
		t.Errorf("%s: code %d, %s%s", command, code, stdout, stderr)
	}
}

func TestProduceSaysThatATopicIsNew(t *testing.T) {
	s := newShell(t)
	s.run("", "topic", "create", "orders")
	s.fails(1, `there is no topic "ordres"; did you mean orders?`, "x\n", "produce", "ordres", "--no-create")
	code, _, stderr := s.try("x\n", "produce", "ordres")
	b := s.cluster.Addrs()[0]
	if want := "Topic ordres did not exist; the cluster has created it with 1 partition. If you meant orders: `millrace topic delete ordres --bootstrap-server " + b + "` removes it again.\n"; code != 0 || stderr != want {
		t.Errorf("code %d, %q\nwant %q", code, stderr, want)
	}
	s.is(s.run("", "consume", "ordres"), "x\n")
}

func TestProfilesAndTheEnvironment(t *testing.T) {
	s := newShell(t)
	s.run("", "topic", "create", "orders")
	s.run(strings.Repeat("x", 1000)+"\n", "produce", "orders")
	b := s.cluster.Addrs()[0]
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("HOME", home)
	config, err := os.UserConfigDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(config, "millrace", "profiles")
	os.MkdirAll(dir, 0o755)
	os.WriteFile(filepath.Join(dir, "test.properties"), []byte("\ufeffbootstrap.servers="+b+"\r\n"), 0o644)
	os.WriteFile(filepath.Join(dir, "gone.properties"), []byte("bootstrap.servers=127.0.0.1:1\n"), 0o644)

	for _, c := range []struct {
		variable, value string
		args            []string
		want            string
	}{
		{"MILLRACE_BOOTSTRAP_SERVER", b, nil, "Asked at    " + b + " ($MILLRACE_BOOTSTRAP_SERVER)\n"},
		{"MILLRACE_PROFILE", "test", nil, "Asked at    " + b + " (profile test, by MILLRACE_PROFILE)\n"},
		{"MILLRACE_PROFILE", "gone", []string{"--profile", "test"}, "Asked at    " + b + " (profile test)\n"},
		{"MILLRACE_PROFILE", "gone", []string{"-b", b}, "Asked at    " + b + "\n"},
		{"MILLRACE_PROFILE", "gone", nil, "the address is from profile gone, by MILLRACE_PROFILE"},
		{"MILLRACE_PROFILE", "tset", nil, `there is no profile "tset" (MILLRACE_PROFILE); did you mean test?`},
		{"", "", []string{"--profile", "test", "--command-config", "x"}, "do not go together"},
	} {
		if c.variable != "" {
			t.Setenv(c.variable, c.value)
		}
		_, stdout, stderr := millrace(t, append([]string{"cluster", "info"}, c.args...)...)
		if !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%+v:\n%s%s", c, stdout, stderr)
		}
		if c.variable != "" {
			os.Unsetenv(c.variable)
		}
	}
	t.Setenv("MILLRACE_PROFILE", "test")
	_, stdout, _ := millrace(t, "profile", "list")
	s.is(stdout, "PROFILE  BOOTSTRAP SERVER"+strings.Repeat(" ", max(0, len(b)-16))+"  IN USE\ngone     127.0.0.1:1"+"\ntest     "+b+strings.Repeat(" ", max(0, 16-len(b)))+"  yes, by MILLRACE_PROFILE\n")

	info := decode[struct {
		ID                 string
		Topics, Partitions int
		Brokers            []struct {
			ID, Leads int
			Address   string
			Size      int64
		}
	}](t, s.run("", "cluster", "info", "-o", "json"))[0]
	if info.ID != s.cluster.Server().ClusterID() || info.Topics != 1 || len(info.Brokers) != 1 || info.Brokers[0].Address != b || info.Brokers[0].Size < 1000 || info.Brokers[0].Leads != info.Partitions {
		t.Errorf("%+v", info)
	}
	if out := s.run("", "topic", "list"); !regexp.MustCompile(`(?m)^orders +1 +1 +1\.\d KiB +`).MatchString(out) {
		t.Errorf("no size:\n%s", out)
	}
}
