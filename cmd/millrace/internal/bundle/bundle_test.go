package bundle_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/bundle"
	"github.com/millrace-io/millrace/cmd/millrace/internal/doctor"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

// planted is in every secret and every record of the test. It has eight bytes, so it also fits into the argument of a call.
const planted = "Zq7xW3kP"

// collect runs `doctor --bundle`, and returns the unpacked files and what the command has said on stderr.
func collect(t *testing.T, address string, flags ...string) (files map[string]string, said string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bundle.zip")
	said = runDoctor(t, append(flags, "--bundle", path, "--bootstrap-server", address)...)
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	defer archive.Close()
	files = map[string]string{}
	for _, f := range archive.File {
		var r io.Reader
		if r, err = f.Open(); err == nil && strings.HasSuffix(f.Name, ".pprof") {
			r, err = gzip.NewReader(r)
		}
		if err != nil {
			t.Fatalf("%s: %v", f.Name, err)
		}
		data, err := io.ReadAll(r)
		if err != nil {
			t.Fatalf("%s: %v", f.Name, err)
		}
		files[f.Name] = string(data)
	}
	return files, said
}

func runDoctor(t *testing.T, args ...string) string {
	var said bytes.Buffer
	cmd := doctor.Command()
	cmd.SilenceUsage = true
	cmd.SetOut(io.Discard)
	cmd.SetErr(&said)
	cmd.SetArgs(args)
	cmd.ExecuteContext(t.Context()) // it prints its error
	return said.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// forms returns the planted text as it would look in base64 at each alignment, in hexadecimal, and as a word of a stack trace.
func forms() []string {
	all := []string{planted, hex.EncodeToString([]byte(planted)), hex.EncodeToString([]byte("Pk3Wx7qZ"))}
	for skip := range 3 {
		all = append(all, base64.StdEncoding.EncodeToString([]byte(planted[skip:skip+6])))
	}
	return all
}

func TestABundleHasNoSecretsAndNoRecords(t *testing.T) {
	t.Setenv("AWS_SECRET_ACCESS_KEY", planted)
	c := kafkatest.Start(t, kafkatest.Controllers(1),
		kafkatest.Property("ssl.key.password", planted),
		kafkatest.Property("delegation.token.secret.key", planted),
		kafkatest.Property("listener.name.other.plain.sasl.jaas.config", `PlainLoginModule required user_ada="`+planted+`";`),
		kafkatest.Property("confluent.schema.registry.url", "http://ada:"+planted+"@127.0.0.1:1/"+planted),
		kafkatest.Property("sasl.oauthbearer.expected.issuer", planted),
		kafkatest.Property("my.plugin.setting", planted),
		kafkatest.Property("MIIE"+planted, ""), // a line of a key whose backslash is missing
		kafkatest.Property("num.partitions", "7"))
	c.CreateTopic("orders", 1, "cleanup.policy", "compact")
	client := c.Client(kgo.ClientID("till-"+planted), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ConsumeTopics("orders"))
	record := &kgo.Record{Topic: "orders", Key: []byte(planted), Value: bytes.Repeat([]byte(planted), 1000),
		Headers: []kgo.RecordHeader{{Key: planted, Value: []byte(planted)}}}
	must(t, client.ProduceSync(t.Context(), record).FirstErr())
	must(t, client.PollFetches(t.Context()).Err())
	admin := kadm.NewClient(client)
	_, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "ada", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: planted}})
	must(t, err)
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "orders", At: 1, LeaderEpoch: -1, Metadata: planted})
	must(t, admin.CommitAllOffsets(t.Context(), "billing", offsets))
	failed := finding.New(finding.ConnectorFailed, "connector/archive", "cannot convert the value "+planted)
	report := kmsg.NewPtrDescribeClusterRequest()
	report.UnknownTags.Set(finding.SubmissionTag, finding.Submission{Report: &finding.ServiceReport{
		Service: "connect/configs", Process: "one", Phase: finding.Running, Findings: []finding.Finding{failed}}}.Field())
	_, err = report.RequestWith(t.Context(), client)
	must(t, err)

	properties := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(properties, []byte("ssl.truststore.password="+planted+"\n"), 0o600))
	files, said := collect(t, c.Addrs()[0], "--command-config", properties)
	for name, text := range files {
		for _, form := range forms() {
			if at := strings.Index(text, form); at >= 0 {
				t.Errorf("%s has %q", name, text[max(at-80, 0):at+len(form)])
			}
		}
	}

	// An empty bundle has no secrets either.
	wanted := map[string][]string{
		"summary.json":  {`"missing": []`, `"version": "`, `"voter": true`},
		"findings.json": {"connector.failed", "connector/archive", "connect/configs"},
		"quorum.json":   {`"voters": [`, `"highWatermark"`},
		"topics.json":   {`"orders"`, `"compact"`},
	}
	for node := 1; node <= 2; node++ { // a broker and a controller
		for name, texts := range map[string][]string{
			"settings.json": {`"value": "7"`, "ssl.key.password", "sasl.oauthbearer.expected.issuer", "[hidden]"},
			"metrics.txt":   {"millrace_findings{", "go_goroutines"},
			"cpu.pprof":     {"nanoseconds"}, "heap.pprof": {"inuse_space"}, "goroutines.pprof": {"listener"}, "stacks.txt": {"goroutine profile"},
		} {
			wanted[fmt.Sprintf("nodes/%d/%s", node, name)] = texts
		}
	}
	for name, texts := range wanted {
		for _, text := range texts {
			if !strings.Contains(files[name], text) {
				t.Errorf("%s lacks %s:\n%.600s\n%s", name, text, files[name], said)
			}
		}
	}
	if len(files) != len(wanted) {
		t.Errorf("the bundle has %d files, and this test knows %d", len(files), len(wanted))
	}
}

func TestABundleNamesEachNodeThatDidNotAnswer(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(2), kafkatest.Controllers(3))
	c.StopNode(2)
	c.StopNode(5)
	files, said := collect(t, c.Addrs()[0])
	for node, answers := range map[int]bool{1: true, 2: false, 3: true, 4: true, 5: false} {
		_, has := files[fmt.Sprintf("nodes/%d/stacks.txt", node)]
		named := strings.Contains(said, fmt.Sprintf("Node %d did not answer", node))
		noted := strings.Contains(files["summary.json"], fmt.Sprintf("\"node\": %d,\n      \"part\": \"everything\"", node))
		if has != answers || named == answers || noted == answers {
			t.Errorf("node %d: has stacks %v, named %v, in the summary %v\n%s", node, has, named, noted, said)
		}
	}
}

// profileHosts counts the answers that are as large as a profile, by the name under which the client knows their broker.
type profileHosts struct{ named, advertised atomic.Int32 }

func (p *profileHosts) OnBrokerRead(broker kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	switch {
	case key != kmsg.DescribeCluster.Int16() || bytes < 2000:
	case broker.Host == "localhost":
		p.named.Add(1)
	default:
		p.advertised.Add(1)
	}
}

// A node without logins refuses profiles at its advertised address, unless that is a loopback address too.
func TestANodeIsAskedAtTheLoopbackAddressThatTheUserNames(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	var hosts profileHosts
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Replace(c.Addrs()[0], "127.0.0.1", "localhost", 1)), kgo.WithHooks(&hosts))
	must(t, err)
	defer client.Close()
	file, err := bundle.Create(filepath.Join(t.TempDir(), "bundle.zip"))
	must(t, err)
	defer file.Close()
	must(t, file.Write(t.Context(), client, &health.Report{}, nil, io.Discard))
	if named, advertised := hosts.named.Load(), hosts.advertised.Load(); named == 0 || advertised > 0 {
		t.Errorf("%d profiles came from the named address, and %d from the advertised one", named, advertised)
	}
}

func TestABundleReplacesNoFileAndLeavesNoEmptyOne(t *testing.T) {
	path := filepath.Join(t.TempDir(), "bundle.zip")
	said := runDoctor(t, "--bundle", path, "--bootstrap-server", testrun.Address(t))
	if _, err := os.Stat(path); err == nil {
		t.Errorf("a file is left after: %s", said)
	}
	must(t, os.WriteFile(path, []byte("mine"), 0o600))
	said = runDoctor(t, "--bundle", path, "--bootstrap-server", testrun.Address(t))
	if text, _ := os.ReadFile(path); string(text) != "mine" || !strings.Contains(said, "exists") {
		t.Errorf("the file has %q after: %s", text, said)
	}
}
