//go:build unix

package cli

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client"
)

// The console of `up` shows the node, and is a client of its registry and of its worker.
func TestUpHasAConsole(t *testing.T) {
	for _, secure := range []string{"--secure=false", "--secure"} {
		dir := t.TempDir()
		out, ended, stop := start(t, "up", secure, "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off", "--registry", "127.0.0.1:0", "--connect", "127.0.0.1:0", "--console", "127.0.0.1:0")
		out.Await(t, "Ctrl-C stops it.", ended)
		url, c, user, password := after(out, "Console        "), &http.Client{Transport: &http.Transport{}}, "", ""
		if secure == "--secure" {
			p, err := dial.Load(filepath.Join(dir, command.ClientFile), "")
			if err != nil {
				t.Fatal(err)
			}
			if user, password, err = client.Properties(p).Login(); err != nil {
				t.Fatal(err)
			}
			ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
			if err != nil {
				t.Fatal(err)
			}
			trusted := x509.NewCertPool()
			trusted.AppendCertsFromPEM(ca)
			c.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}
		}
		ask := func(path string, into any) int {
			t.Helper()
			request, err := http.NewRequest("GET", url+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if user != "" {
				request.SetBasicAuth(user, password)
			}
			answer, err := c.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			text, err := io.ReadAll(answer.Body)
			if err != nil {
				t.Fatal(err)
			}
			if into != nil && json.Unmarshal(text, into) != nil {
				t.Errorf("%s: %s %s", path, answer.Status, text)
			}
			return answer.StatusCode
		}
		var cluster struct {
			Registry bool
			Connect  []string
			Brokers  []struct{ ID int }
			User     string
		}
		if ask("/api/cluster", &cluster); len(cluster.Brokers) != 1 || !cluster.Registry || len(cluster.Connect) != 1 || cluster.User != user {
			t.Errorf("%s: the cluster is %+v", secure, cluster)
		}
		for _, path := range []string{"/api/topics", "/api/groups", "/api/subjects", "/api/connect/connect/connectors", "/api/connect/connect/plugins"} {
			if status := ask(path, nil); status != 200 {
				t.Errorf("%s: %s is %d", secure, path, status)
			}
		}
		if user != "" {
			// Another console finds the cluster, its registry and its worker by the file that all clients have.
			again, ended, stopAgain := start(t, "console", "-b", after(out, "Kafka clients  "), "--command-config", filepath.Join(dir, command.ClientFile), "--connect", after(out, "Connectors     "), "--listen", "127.0.0.1:0")
			again.Await(t, "answers on ", ended)
			again.Await(t, ".\n", ended)
			for _, path := range []string{"/api/topics", "/api/subjects", "/api/connect/connect/connectors"} {
				if got := commandtest.Get(t, strings.TrimSuffix(after(again, "answers on "), ".")+path); strings.Contains(got, "error") {
					t.Errorf("by flags %s is %s", path, got)
				}
			}
			if err := stopAgain(); err != nil {
				t.Error(err)
			}
			user = "mallory"
			if status := ask("/api/topics", nil); status != 401 {
				t.Errorf("a stranger gets %d", status)
			}
		}
		c.CloseIdleConnections()
		if err := stop(); err != nil {
			t.Error(err)
		}
	}
}

func TestConsoleBesideAnyKafka(t *testing.T) {
	node, nodeEnded, stopNode := start(t, "up", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--connect", "off", "--console", "off")
	node.Await(t, "Ctrl-C stops it.", nodeEnded)
	kafka := after(node, "Kafka clients  ")
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	users := write("users", "ada: tea,admin\nbob: bread,viewer\n")
	file := write("console.properties", "listeners=http://127.0.0.1:0\ncluster.name=mill\nkafka.bootstrap.servers="+kafka+"\nauthentication.method=BASIC\nauthentication.file="+users+"\nread.only.roles=viewer\n")
	for _, c := range []struct {
		login, want string
		args        []string
	}{
		{"ada:tea@", `"name":"mill"`, []string{"console", file}},
		{"bob:bread@", `"readOnly":true,"user":"bob"`, []string{"console", file}},
		{"", `"readOnly":true,"user":null`, []string{"console", "-b", kafka, "--listen", "127.0.0.1:0", "--read-only"}},
	} {
		out, ended, stop := start(t, c.args...)
		out.Await(t, "answers on ", ended)
		out.Await(t, ".\n", ended)
		url := strings.TrimSuffix(after(out, "answers on "), ".")
		if got := commandtest.Get(t, strings.Replace(url, "//", "//"+c.login, 1)+"/api/cluster"); !strings.Contains(got, c.want) {
			t.Errorf("%v: the cluster is %s", c.args, got)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	}
	for text, want := range map[string]string{
		"listener=http://127.0.0.1:0":      "did you mean listeners?",
		"bootstrap.servers=x:9092":         "as in kafka.bootstrap.servers",
		"listeners=8080":                   "http://HOST:PORT",
		"kafka.securty.protocol=SSL":       "did you mean security.protocol?",
		"read.only=perhaps":                "read.only",
		"read.only.roles=viewer":           "authentication.method",
		"schema.registry.url=ftp://x":      "it is a list of URLs",
		"connect.etl.ssl.keystore.type=X":  "url is not set",
		"connect.etl.user=x":               "connect.etl.user is not supported",
		"authentication.method=BASIC":      "authentication.file",
		"kafka.bootstrap.servers=nowhere:": "HOST:PORT",
	} {
		if code, _, said := millrace(t, "console", write("wrong.properties", text+"\n")); code == 0 || !strings.Contains(said, want) {
			t.Errorf("%s: code %d, said %s, want %s", text, code, said, want)
		}
	}
	if code, _, said := millrace(t, "console", file, "--read-only"); code != 2 || !strings.Contains(said, "--read-only does not go with a file") {
		t.Errorf("a flag beside a file: code %d, said %s", code, said)
	}
	if err := stopNode(); err != nil {
		t.Error(err)
	}
}
