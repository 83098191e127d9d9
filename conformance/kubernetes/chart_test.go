package kubernetes

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// chart is the variable that names the Helm chart under test. Without it, a test builds that of the last commit.
const chart = "MILLRACE_CHART"

const (
	stringSchema = `{"schema":"\"string\""}`
	fileSource   = `{"connector.class":"FileStreamSource","file":"/etc/hosts","topic":"pay.lines"}`
)

// withChart is inNamespaces for a test of the chart.
func withChart(t *testing.T) bool {
	testrun.NeedsVariable(t, "KUBERNETES_LONG")
	_, err := exec.LookPath("helm")
	testrun.Needs(t, "helm", err == nil)
	if os.Getenv(chart) == "" {
		dir := t.TempDir()
		build := exec.Command("go", "run", "-C", "../../release", ".", "--only=chart", "--commit=HEAD", "--version=1.0.0", "--out="+dir)
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build the chart: %v\n%s", err, out)
		}
		t.Setenv(chart, filepath.Join(dir, "millrace-1.0.0.tgz"))
	}
	if !apart.Inside() {
		t.Setenv(image, node.Binary(t))
	}
	return apart.Run(t)
}

// render returns the objects of a chart, with the REST proxy.
func render(t *testing.T, chart, values string, flags ...string) *Objects {
	t.Helper()
	out, errOut, err := process.RunInput(3*time.Minute, values, "helm", append([]string{"template", "millrace", chart, "--namespace=streams",
		"--kube-version=1.34.0", "--values=-", "--set=clusterId=4L6g3nShT-eMCtK--X86sw,restProxy.enabled=true"}, flags...)...)
	if err != nil {
		t.Fatalf("helm template: %v\n%s", err, errOut)
	}
	dir := Compose(t, nil, nil, "resources: [chart.yaml]\n")
	if err := os.WriteFile(filepath.Join(dir, "chart.yaml"), []byte(out), 0o644); err != nil {
		t.Fatal(err)
	}
	return Build(t, dir)
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// deploy starts the pods of all Deployments, and deletes the former ones when these are ready.
func (c *Cluster) deploy(former []*Pod) []*Pod {
	c.t.Helper()
	pods := c.beginGuests(slices.Sorted(maps.Keys(c.objects.Deployments))...)
	AwaitReady(c.t, 5*time.Minute, pods...)
	for _, p := range former {
		p.Delete()
	}
	return pods
}

// as returns the URL of a service for a user. All users of these tests have the same password.
func (c *Cluster) as(user, service string) string {
	name := "millrace-" + service
	return fmt.Sprintf("https://%s:tea@%s.%s.svc:%d", user, name, c.Namespace, c.objects.Services[name].Spec.Ports[0].Port)
}

// login returns the options of a user's Kafka client.
func (c *Cluster) login(user string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers("millrace." + c.Namespace + ".svc:9097"), c.withTLS(c.Dial), kgo.RequestTimeoutOverhead(10 * time.Second),
		kgo.SASL(scram.Auth{User: user, Pass: "tea"}.AsSha512Mechanism())}
}

func (c *Cluster) wantStatus(want int, method, url, body string) {
	c.t.Helper()
	if status, err := c.send("application/json", method, url, body); status != want {
		c.t.Errorf("%s %s: status %d, %v; want %d", method, url, status, err, want)
	}
}

// TestChartForTeams installs the manual's values for several teams. A team works in each service, and only on its own names.
func TestChartForTeams(t *testing.T) {
	if !withChart(t) {
		return
	}
	_, values, _ := strings.Cut(readFile(t, "../../docs/operate/kubernetes.md"), "# teams.yaml\n")
	values, _, _ = strings.Cut(values, "```")
	c := NewCluster(t, os.Getenv(image), render(t, os.Getenv(chart), values, "--set=apply.users.shop.authentication.type=scram-sha-512",
		`--set=apply.topics.pay\.lines.partitions=1,apply.topics.pay\.cards.partitions=1`))
	t.Setenv("CONNECT_CLUSTERS", "pay")
	c.createSecrets()
	c.Secrets["millrace-passwords"] = map[string][]byte{"admin": []byte("tea"), "paula": []byte("tea"), "shop": []byte("tea")}
	c.Create("millrace")
	c.deploy(nil)

	c.do("POST", c.as("paula", "registry")+"/subjects/pay.cards-value/versions", stringSchema)
	c.doAs("application/vnd.kafka.avro.v2+json", "POST", c.as("paula", "rest-proxy")+"/topics/pay.cards",
		`{"value_schema":"\"string\"","records":[{"value":"visa"}]}`)
	c.do("PUT", c.as("paula", "connect-pay")+"/connectors/pay.lines/config", fileSource)
	for _, topic := range []string{"pay.cards", "pay.lines"} {
		reader := c.client(append(c.login("paula"), kgo.ConsumeTopics(topic))...)
		testrun.Await(t, 2*time.Minute, topic+" has a record", func() bool { return reader.BufferedFetchRecords() > 0 })
	}
	c.do("PUT", c.as("admin", "connect")+"/connectors/shared/config", fileSource)
	for _, path := range []string{"topics/pay.cards", "subjects", "connect/connect/connectors"} {
		c.do("GET", c.as("paula", "console")+"/api/"+path, "")
	}

	c.wantStatus(http.StatusForbidden, "PUT", c.as("paula", "connect")+"/connectors/pay.lines/config", fileSource)
	c.wantStatus(http.StatusForbidden, "GET", c.as("shop", "connect-pay")+"/connectors/pay.lines/config", "")
	c.wantStatus(http.StatusForbidden, "DELETE", c.as("shop", "registry")+"/subjects/pay.cards-value", "")
	c.wantStatus(http.StatusForbidden, "GET", c.as("shop", "rest-proxy")+"/topics/pay.cards", "")
	c.wantStatus(http.StatusForbidden, "GET", c.as("shop", "console")+"/api/topics/pay.cards", "")
}

// TestChartUpgrade upgrades a secure installation of the last release with its old values while a client writes, and then turns on
// tls.kafkaUsers.
func TestChartUpgrade(t *testing.T) {
	released, releasedChart := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS"), testrun.NeedsVariable(t, "MILLRACE_PREVIOUS_CHART")
	if !withChart(t) {
		return
	}
	values := readFile(t, "testdata/released-values.yaml")
	c := NewCluster(t, released, render(t, releasedChart, values))
	c.createSecrets()
	c.Secrets["millrace-passwords"] = map[string][]byte{"shop": []byte("tea")}
	c.Secrets["millrace-guests-users"] = map[string][]byte{"users": []byte("guests: between them\nada: tea\n")}
	c.Create("millrace")
	services := c.deploy(nil)
	c.do("POST", c.as("ada", "registry")+"/subjects/orders-key/versions", stringSchema)
	reads := func(user string) {
		c.do("GET", c.as(user, "registry")+"/subjects/orders-key/versions/1", "")
		c.do("GET", c.as(user, "rest-proxy")+"/topics", "")
		c.do("GET", c.as(user, "console")+"/api/connect/connect/connectors", "")
	}

	c.binary = os.Getenv(image)
	c.Apply(render(t, os.Getenv(chart), values))
	l := c.write("orders", c.login("shop")...)
	defer l.stop()
	c.Roll("millrace", func() {})
	l.stop()
	l.check(c, "orders", c.login("shop")...)
	services = c.deploy(services)
	reads("ada")
	c.do("GET", c.as("ada", "connect")+"/connectors/clicks/config", "")

	c.Apply(render(t, os.Getenv(chart), values, "--set=tls.kafkaUsers=true"))
	c.deploy(services)
	reads("shop")
	c.wantStatus(http.StatusUnauthorized, "GET", c.as("ada", "registry")+"/subjects", "")
	c.wantStatus(http.StatusForbidden, "GET", c.as("shop", "connect")+"/connectors/clicks/config", "")
}
