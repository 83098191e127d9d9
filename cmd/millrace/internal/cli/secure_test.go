//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// after is what a command printed between a text and the end of that line.
func after(o *commandtest.Output, text string) string {
	_, rest, _ := strings.Cut(o.String(), text)
	line, _, _ := strings.Cut(rest, "\n")
	return line
}

func TestUpSecure(t *testing.T) {
	dir := t.TempDir()
	client := filepath.Join(dir, "client.properties")
	up := func(flags ...string) (kafka, schemas, connectors string, stop func()) {
		t.Helper()
		out, ended, end := start(t, append([]string{"up", "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off", "--registry", "127.0.0.1:0", "--connect", "127.0.0.1:0", "--console", "off"}, flags...)...)
		out.Await(t, "Ctrl-C stops it.", ended)
		return after(out, "Kafka clients  "), after(out, "Schemas        "), after(out, "Connectors     "), func() {
			t.Helper()
			if err := end(); err != nil {
				t.Error(err)
			}
		}
	}
	succeeds := func(want string, args ...string) {
		t.Helper()
		if code, out, said := millrace(t, args...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%v: code %d, printed %s%s, want %s", args, code, out, said, want)
		}
	}
	fails := func(want string, args ...string) {
		t.Helper()
		if code, out, said := millrace(t, args...); code == 0 || !strings.Contains(said, want) {
			t.Errorf("%v: code %d, printed %s%s, want %s", args, code, out, said, want)
		}
	}
	schema := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(schema, []byte(`{"type":"record","name":"Order","fields":[{"name":"item","type":"string"}]}`+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	kafka, schemas, connectors, stop := up("--secure")
	succeeds("Created topic orders", "topic", "create", "orders", "-b", kafka, "--command-config", client)
	succeeds("", "schema", "register", "orders-value", schema, "--registry", schemas, "--command-config", client)
	succeeds("orders-value", "schema", "list", "--command-config", client) // the file says where
	// The broker is a client of the registry, too.
	succeeds("", "topic", "create", "checked", "-b", kafka, "--command-config", client)
	succeeds("", "config", "set", "topic", "checked", "confluent.value.schema.validation=true", "-b", kafka, "--command-config", client)
	typed := filepath.Join(t.TempDir(), "typed")
	if err := os.WriteFile(typed, []byte(`{"item":"tea"}`+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	succeeds("", "produce", "checked", typed, "--value-schema", schema, "-b", kafka, "--command-config", client)
	succeeds(`{"item":"tea"}`, "consume", "checked", "--count", "1", "-b", kafka, "--command-config", client)
	succeeds("", "connect", "create", "lines", "connector.class=FileStreamSource", "file="+schema, "topic=orders", "--url", connectors, "--command-config", client)
	succeeds("item", "consume", "orders", "--count", "1", "--follow", "--registry", "off", "-b", kafka, "--command-config", client)
	fails(command.ClientFile, "topic", "list", "-b", kafka, "-X", "default.api.timeout.ms=1000")
	fails(command.ClientFile, "schema", "list", "--registry", strings.Replace(schemas, "https:", "http:", 1))
	fails(command.ClientFile, "connect", "list", "--url", strings.Replace(connectors, "https:", "http:", 1))
	fails("certificate", "schema", "list", "--registry", schemas)
	fails("certificate", "connect", "list", "--url", connectors)

	// A new user logs in, and may do nothing yet.
	code, password, said := millrace(t, "user", "add", "ada", "-b", kafka, "--command-config", client)
	if code != 0 {
		t.Fatal(said)
	}
	ada := []string{"-b", kafka, "--command-config", client, "-X", "sasl.mechanism=SCRAM-SHA-512", "-X",
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="ada" password="` + strings.TrimSpace(password) + `";`}
	fails("uthorization", append([]string{"topic", "create", "bills"}, ada...)...)
	succeeds("", "acl", "allow", "User:ada", "create", "topic:bills", "-b", kafka, "--command-config", client)
	succeeds("Created topic bills", append([]string{"topic", "create", "bills"}, ada...)...)

	// A connector with her login has her rights.
	worker := []string{"--url", connectors, "--command-config", client}
	millrace(t, append([]string{"connect", "create", "hers", "connector.class=FileStreamSink", "file=" + typed + ".out", "topics=orders",
		"consumer.override." + ada[len(ada)-1]}, worker...)...)
	testrun.Await(t, time.Minute, "the sink is refused", func() bool {
		_, out, _ := millrace(t, append([]string{"connect", "status", "hers"}, worker...)...)
		return strings.Contains(out, "AUTHORIZATION_FAILED")
	})
	succeeds("", append([]string{"connect", "delete", "hers"}, worker...)...)
	stop()

	files := func() (all string) {
		for _, name := range []string{"authority.pem", "ca.pem", "node.pem", command.ClientFile} {
			text, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			info, _ := os.Stat(filepath.Join(dir, name))
			if private := name != "ca.pem"; private && info.Mode().Perm() != 0o600 {
				t.Errorf("%s may be read by others: %v", name, info.Mode())
			}
			all += string(text)
		}
		return all
	}
	before, formerAddress := files(), kafka
	kafka, _, _, stop = up() // secure without the flag, too
	succeeds("orders", "topic", "list", "--command-config", client)
	stop()
	if files() != strings.ReplaceAll(before, formerAddress, kafka) {
		t.Error("the second start has changed more than the broker's address")
	}
	kafka, _, _, stop = up("--secure=false")
	succeeds("orders", "topic", "list", "-b", kafka)
	stop()
}

func TestUpRemembersWhetherItIsSecure(t *testing.T) {
	dir := t.TempDir()
	up := []string{"up", "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--rest-proxy", "off", "--connect", "off", "--console", "off"}
	for i, step := range []struct {
		flag   string
		secure bool
	}{{"--secure", true}, {"", true}, {"--secure=false", false}, {"", false}, {"--secure", true}, {"", true}} {
		out, ended, stop := start(t, append(slices.Clone(up), strings.Fields(step.flag)...)...)
		out.Await(t, "Ctrl-C stops it.", ended)
		list, want := []string{"topic", "list", "-b", after(out, "Kafka clients  ")}, []string{"--secure turns them on again"}
		if step.secure {
			list = append(list, "--command-config", filepath.Join(dir, command.ClientFile))
			want = []string{" up --secure=false` turns that off", "  C=" + command.Quoted(filepath.Join(dir, command.ClientFile)) + "\n", "default.properties", "librdkafka.properties"}
			if strings.Count(out.String(), dir) > 2 || strings.Count(out.String(), "\n") > 25 {
				t.Errorf("the banner is long:\n%s", out)
			}
			if code, _, _ := millrace(t, append(slices.Clone(up), "--secure=false")...); code != 1 {
				t.Errorf("start %d: a second node on the directory ended with %d", i, code) // and it must not open the next start
			}
		}
		if code, _, said := millrace(t, list...); code != 0 {
			t.Errorf("start %d: %s", i, said)
		}
		for _, text := range want {
			if !strings.Contains(out.String(), text) {
				t.Errorf("start %d: %q is not in\n%s", i, text, out)
			}
		}
		file, err := os.ReadFile(filepath.Join(dir, "librdkafka.properties"))
		_, password, _ := strings.Cut(string(file), "sasl.password=")
		if password, _, _ = strings.Cut(password, "\n"); err != nil || password == "" || strings.Contains(out.String(), password) {
			t.Errorf("start %d: the password %q is missing or was printed: %v", i, password, err)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// Two instances of a registry log in to a secure cluster, have a login of their own, and trust each other: one of them has the other write.
func TestRegistriesOfASecureCluster(t *testing.T) {
	dir := t.TempDir()
	out, ended, stopNode := start(t, "up", "--secure", "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--connect", "off", "--console", "off")
	out.Await(t, "Ctrl-C stops it.", ended)
	login, err := dial.Load(filepath.Join(dir, command.ClientFile), "")
	if err != nil {
		t.Fatal(err)
	}
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("ada: tea,admin\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	client := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(client, []byte("basic.auth.user.info=ada:tea\nschema.registry.ssl.truststore.type=PEM\nschema.registry.ssl.truststore.location="+filepath.Join(dir, "ca.pem")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	free := testrun.Addresses(t, 2)
	for _, address := range free {
		file := filepath.Join(t.TempDir(), "schema-registry.properties")
		text := "listeners=https://" + address + "\nhost.name=127.0.0.1\nkafkastore.bootstrap.servers=" + after(out, "Kafka clients  ") + "\nauthentication.method=BASIC\nauthentication.file=" + users +
			"\nssl.keystore.type=PEM\nssl.keystore.location=" + filepath.Join(dir, "node.pem") + "\nssl.truststore.type=PEM\nssl.truststore.location=" + filepath.Join(dir, "ca.pem") + "\n"
		for _, key := range []string{"security.protocol", "sasl.mechanism", "sasl.jaas.config", "ssl.truststore.type"} {
			text += "kafkastore." + key + "=" + login[key] + "\n"
		}
		text += "kafkastore.ssl.truststore.location=" + filepath.Join(dir, "ca.pem") + "\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		instance, ended, stop := start(t, "registry", file)
		instance.Await(t, "Other instances reach it", ended)
		defer stop()
	}
	for i, address := range free {
		schema := filepath.Join(t.TempDir(), "s.avsc")
		if err := os.WriteFile(schema, []byte(`{"type":"enum","name":"E","symbols":["A`+address[len(address)-1:]+`"]}`), 0o644); err != nil {
			t.Fatal(err)
		}
		subject := []string{"first", "second"}[i]
		if code, _, said := millrace(t, "schema", "register", subject, schema, "--registry", "https://"+address, "--command-config", client); code != 0 {
			t.Errorf("instance %d: %s", i, said)
		}
		if code, _, said := millrace(t, "schema", "list", "--registry", "https://ada:coffee@"+address, "--command-config", client); code == 0 || !strings.Contains(said, "Unauthorized") {
			t.Errorf("instance %d lets in a wrong password: %s", i, said)
		}
	}
	if err := stopNode(); err != nil {
		t.Error(err)
	}
}

func TestNodesOfASecureClusterTrustEachOther(t *testing.T) {
	testrun.NeedsWhole(t)
	dir := t.TempDir()
	out, ended, stop := start(t, "up", "--secure", "--nodes", "3", "--data-dir", dir, "--listen", testrun.Addresses(t, 6)[0], "--http", "off",
		"--registry", "127.0.0.1:0", "--connect", "off", "--console", "off", "--memory", "64MiB")
	out.Await(t, "Ctrl-C stops them.", ended)
	client := filepath.Join(dir, command.ClientFile)
	if code, _, said := millrace(t, "topic", "create", "orders", "--replication-factor", "3", "-b", after(out, "Kafka clients  "), "--command-config", client); code != 0 {
		t.Error(said)
	}
	if code, _, said := millrace(t, "schema", "list", "--registry", after(out, "Schemas        "), "--command-config", client); code != 0 {
		t.Error(said)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
