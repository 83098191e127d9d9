package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func saved(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestProduceReadsFilesAsPeopleSaveThem(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	for i, c := range []struct {
		flags, text string
		code        int
		want, says  string
	}{
		{"", "a\n\n", 0, "=a|=|", ""},
		{"-K ,", "k,v\n\n \r\n", 0, "k=v|", ""},
		{"-i json", "\n{\"key\":7,\"value\":{\"a\":1}}\n\n", 0, `7={"a":1}|`, ""},
		{"-i json", `{"id":1}`, 1, "", "leave --input out"},
		{"-i json", `[{"id":1}]`, 1, "", "use --input json-array"},
		{"--key-field id", "{\"id\":\"a\"}\n\n", 0, `a={"id":"a"}|`, ""},
		{"-i csv --key-field id", "\ufeffid;price\r\n7;2,5\r\n\r\n", 0, `7={"id":7,"price":2.5}|`, "id (number), price (number)"},
		{"-i csv --key-field di", "id,price\n7,2\n", 1, "", `no field "di"`},
		{"-i csv", "id,price\n7,2\n8,2,5\n", 1, "", "was written: line 3 has 3 cells"},
		{"-i json-array", "[\n {\"id\": 1},\n {\"id\": 2}\n]\n", 0, `={"id":1}|={"id":2}|`, ""},
		{"-i json-array", "[\n {\"id\": 1},\n {id: 2}\n]\n", 1, "", "was written: line 3: "},
		{"-i json-array", "{\"id\": 1}\n", 1, "", "leave --input out"},
		{"", "[\n1\n]\n", 0, "=[|=1|=]|", "--input json-array"},
		{"", "id,price\n7,2\n", 0, "=id,price|=7,2|", "--input csv"},
		{"-i lines", "id,price\n7,2\n", 0, "=id,price|=7,2|", ""},
		{"", "[{}]\n[{}]\n", 0, "=[{}]|=[{}]|", ""},
		{"--decimal comma", "1\n", 2, "", "need --input csv"},
	} {
		topic := "t" + string(rune('a'+i))
		s.cluster.CreateTopic(topic, 1)
		for _, source := range []string{"-", saved(t, "input", c.text)} {
			code, _, said := s.try(c.text, append([]string{"produce", topic, source}, strings.Fields(c.flags)...)...)
			if code != c.code || !strings.Contains(said, c.says) || c.says == "" && said != "" {
				t.Errorf("%s %q from %s: code %d, %s", c.flags, c.text, source, code, said)
			}
		}
		s.is(s.run("", "consume", topic, "-F", "%k=%v|"), c.want+c.want)
	}
}

func TestSQLReadsFilesAsPeopleSaveThem(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("a\nb\n", "produce", "t")
	for _, text := range []string{
		"-- how many\nselect count(*) as n from t;\n",
		"--n=2\nselect count(*) as n from t",
		"\ufeff-- how many\r\nselect count(*) as n\r\nfrom t;\r\n\r\n-- the end",
	} {
		file := saved(t, "my query.sql", text)
		for _, args := range [][]string{{}, {"-"}, {file}, {"--file", file}, {text}} {
			if code, out, said := s.try(text, append([]string{"sql", "-o", "csv"}, args...)...); code != 0 || out != "n\n2\n" {
				t.Errorf("%q as %q: code %d, %s%s", text, args, code, out, said)
			}
		}
	}
	s.is(s.run(inUTF16("select 'é'"), "sql"), s.run("select 'é' -- caf\xe9", "sql"))
	s.fails(1, "line 2: the text is not UTF-8", "select\n'caf\xe9'", "sql")
	s.fails(2, "needs a statement", "", "sql")
	s.fails(1, "no such file", "", "sql", "missing.sql")
}

func TestConnectorFilesAndStates(t *testing.T) {
	sent := make(chan string, 1)
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPut {
			sent <- strings.TrimSpace(string(body))
		}
		io.WriteString(w, `{"c":{"status":{"type":"sink","connector":{"state":"RUNNING"},"tasks":[{"state":"FAILED"}]}}}`)
	}))
	defer worker.Close()
	file := saved(t, "sink.json", `{"name":"c","config":{"topics":"t"}}`)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{file}, `{"name":"c","topics":"t"}`},
		{[]string{"d", file}, `{"name":"d","topics":"t"}`},
		{[]string{"d", file, "topics=u"}, `{"name":"d","topics":"u"}`},
		{[]string{"d.json", "topics=u"}, `{"name":"d.json","topics":"u"}`},
	} {
		if code, _, said := millrace(t, append([]string{"connect", "create", "--url", worker.URL}, c.args...)...); code != 0 {
			t.Errorf("%v: %s", c.args, said)
		} else if got := <-sent; got != c.want {
			t.Errorf("%v sent %s", c.args, got)
		}
	}
	if _, out, said := millrace(t, "connect", "list", "--url", worker.URL); !strings.Contains(out, "failed") {
		t.Errorf("a connector whose task has failed is listed as\n%s%s", out, said)
	}
}

func TestSettingsTakeUnits(t *testing.T) {
	s := newShell(t)
	for _, c := range []struct{ command, want string }{
		{"topic create t -c retention.ms=7d", "604800000"},
		{"topic alter t -c retention.ms=90min", "5400000"},
		{"config set topic t retention.bytes=2GiB", "2147483648"},
	} {
		if code, _, said := s.try("", strings.Fields(c.command)...); code != 0 || !strings.Contains(said, c.want) {
			t.Errorf("%s: code %d, %s", c.command, code, said)
		}
		if out := s.run("", "topic", "describe", "t"); !strings.Contains(out, c.want) {
			t.Errorf("after %s:\n%s", c.command, out)
		}
	}
	s.fails(2, "in s, min, h, d, w or y", "", "config", "set", "topic", "t", "retention.ms=6m") // minutes or months
}

func TestHintsForOtherSpellings(t *testing.T) {
	for command, want := range map[string]string{
		"consume t --from-beginning": "starts at the beginning by default",
		"consume --topic t":          "the topic is an argument: `millrace consume TOPIC...`",
		"topic describe --topic t":   "`millrace topic describe TOPIC...`",
		"topic --list":               "use `millrace topic list`",
		"log add nginx":              "did you mean `millrace logs add`?",
		"logs dump":                  "did you mean `millrace log dump`?",
	} {
		if code, _, said := millrace(t, strings.Fields(command)...); code != 2 || !strings.Contains(said, want) {
			t.Errorf("%s: code %d, %s", command, code, said)
		}
	}
}

func TestTopicListHasTheTopicsOfServices(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("_schemas", 1)
	_, shown := s.typing("", "topic", "list")
	if piped := s.run("", "topic", "list"); !strings.Contains(piped, "_schemas") || !strings.Contains(shown, "_schemas") {
		t.Errorf("in a pipe:\n%son a terminal:\n%s", piped, shown)
	}
}
