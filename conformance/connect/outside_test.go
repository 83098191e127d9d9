package connect

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

func place(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// certificate returns a key and a certificate for 127.0.0.1 that signs itself, in PEM.
func certificate(t testing.TB) string {
	return certs.PEM(certs.Loopback(t))
}

// A worker with a connector of its own, in a module of its own as docs/connect/connect.md shows it, reaches a broker by TLS and a login.
func TestWorkerOfOtherModule(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	read := func(path string) string {
		t.Helper()
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	program := read("testdata/outside/main.go")
	if !strings.Contains(read(filepath.Join(root, "docs/connect/connect.md")), program) {
		t.Error("docs/connect/connect.md shows another program than the one that is tested")
	}
	dir := t.TempDir()
	place(t, dir, "main.go", strings.Replace(program, `"example.com/tail"`, `"example.com/worker/tail"`, 1))
	place(t, dir, "tail/tail.go", read("testdata/outside/tail/tail.go"))
	_, needs, _ := strings.Cut(read(filepath.Join(root, "go.mod")), "\n") // without the name of the module
	place(t, dir, "go.mod", "module example.com/worker\n"+needs+"\nrequire github.com/millrace-io/millrace v0.0.0\nreplace github.com/millrace-io/millrace => "+root+"\n")
	place(t, dir, "go.sum", read(filepath.Join(root, "go.sum")))
	if out, errOut, err := process.Run(10*time.Minute, "go", "build", "-C", dir, "-mod=mod", "-o", "worker", "."); err != nil {
		t.Fatalf("%v\n%s%s", err, out, errOut)
	}

	store := place(t, dir, "store.pem", certificate(t))
	broker := node.Format(t, nil)
	secured := process.FreeAddr(t)
	settings := strings.NewReplacer("\nlisteners=", "\nlisteners=CLIENTS://"+secured+",", "\nadvertised.listeners=", "\nadvertised.listeners=CLIENTS://"+secured+",",
		"\nlistener.security.protocol.map=", "\nlistener.security.protocol.map=CLIENTS:SASL_SSL,").Replace("\n" + read(broker.Properties))
	settings += "inter.broker.listener.name=PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\nssl.keystore.type=PEM\nssl.keystore.location=" + store +
		"\nlistener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ada=\"tea\";\n"
	if err := os.WriteFile(broker.Properties, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	broker.Restart(t)

	in := place(t, dir, "in.txt", "one\ntwo\n")
	w := place(t, dir, "worker.properties", fmt.Sprintf(`bootstrap.servers=%s
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="ada" password="tea";
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
offset.storage.file.filename=%s
listeners=
`, secured, store, filepath.Join(dir, "offsets")))
	connector := place(t, dir, "tail.properties", "name=tail\nconnector.class=com.example.Tail\ntopic=lines\nfile="+in+"\n")
	process.Start(t, "the worker", exec.Command(filepath.Join(dir, "worker"), w, connector))
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.ConsumeTopics("lines"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(100*time.Millisecond), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var lines []string
	for len(lines) < 2 {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { lines = append(lines, string(r.Value)) })
	}
	if strings.Join(lines, " ") != "one two" {
		t.Errorf("%q came", lines)
	}
}
