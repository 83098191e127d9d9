package kubernetes

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// image is built outside of the namespaces, where modules can be had; the test inside finds it by this variable.
const image = "CONFORMANCE_KUBERNETES_IMAGE"

func inNamespaces(t *testing.T) bool {
	if !apart.Inside() {
		t.Setenv(image, Image(t))
	}
	return apart.Run(t)
}

func (c *Cluster) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers("millrace:9092"), kgo.Dialer(c.Dial), kgo.MetadataMinAge(100 * time.Millisecond), kgo.AlwaysRetryEOF(),
		kgo.RequestTimeoutOverhead(2 * time.Second), kgo.ProduceRequestTimeout(2 * time.Second)}, options...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

const partitions = 6

// wholeTest bounds the requests of all steps of a test.
const wholeTest = 10 * time.Minute

// load writes numbers to every partition, with acks=all, until it is stopped.
type load struct {
	cancel  context.CancelFunc
	writing sync.WaitGroup
	written [partitions]int // acknowledged
}

func (c *Cluster) write(topic string, options ...kgo.Opt) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{cancel: cancel}
	for p := range int32(partitions) {
		client := c.client(append(options, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
		l.writing.Go(func() {
			for ctx.Err() == nil {
				r := &kgo.Record{Partition: p, Value: fmt.Appendf(nil, "%d", l.written[p])}
				if err := client.ProduceSync(context.Background(), r).FirstErr(); err != nil {
					c.t.Errorf("partition %d, record %d: %v", p, l.written[p], err)
					return
				}
				l.written[p]++
			}
		})
	}
	return l
}

func (l *load) stop() {
	l.cancel()
	l.writing.Wait()
}

// check reads everything: each number is there, once and in order.
func (l *load) check(c *Cluster, topic string, options ...kgo.Opt) {
	c.t.Helper()
	reader := c.client(append(options, kgo.ConsumeTopics(topic))...)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var next [partitions]int
	for next != l.written {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("of %v records only %v came", l.written, next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != fmt.Sprint(next[r.Partition]) {
				c.t.Fatalf("partition %d has %s at offset %d; want %d", r.Partition, r.Value, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
		})
	}
}

// watchISR looks at the partitions of the nodes until it is stopped, and fails the test when one has fewer replicas in sync than min.insync.replicas.
func (c *Cluster) watchISR() (stop func()) {
	quit := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			select {
			case <-quit:
				return
			case <-time.After(100 * time.Millisecond):
			}
			c.mu.Lock()
			var pods []*Pod
			for _, p := range c.pods {
				pods = append(pods, p)
			}
			c.mu.Unlock()
			for _, p := range pods {
				for line := range strings.Lines(p.Get("/metrics")) {
					if n, is := strings.CutPrefix(line, "kafka_server_replicamanager_underminisrpartitioncount "); is && strings.TrimSpace(n) != "0" {
						c.t.Errorf("%s leads %s partitions with fewer replicas in sync than min.insync.replicas", p.Name, strings.TrimSpace(n))
						return
					}
				}
			}
		}
	})
	return func() {
		close(quit)
		watching.Wait()
	}
}

// TestNodes starts the pods of the three nodes at once, updates them one by one, takes a volume away, and scales a set of brokers up and down, while
// clients write with acks=all. Nothing that was acknowledged is lost.
func TestNodes(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	c := NewCluster(t, os.Getenv(image), Build(t, Compose(t, []string{"nodes"}, []string{"brokers", "outside"}, "")))
	begun := time.Now()
	step := func(what string) {
		t.Logf("%5.1f s  %s", time.Since(begun).Seconds(), what)
	}
	c.Create("millrace")
	step("three nodes are ready")
	admin := kadm.NewClient(c.client())
	ctx, cancel := context.WithTimeout(t.Context(), wholeTest)
	defer cancel()
	if _, err := admin.CreateTopic(ctx, partitions, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	l := c.write("t")
	defer l.stop()

	// One topic grows while a node is away, and its replicas come back slowly: 2 MB at 1 MB a second.
	slow := []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: kadm.StringPtr("1000000")}}
	if _, err := admin.AlterBrokerConfigs(ctx, slow); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"leader.replication.throttled.replicas": kadm.StringPtr("*")}, "slow"); err != nil {
		t.Fatal(err)
	}
	writer, value := c.client(kgo.DefaultProduceTopic("slow"), kgo.ProducerBatchCompression(kgo.NoCompression())), make([]byte, 10_000)

	// The update begins while the first pod is pending. The last pod must keep serving until that one is back.
	c.pods["millrace-0"].Delete()
	c.awaitOutOfSync("millrace-2", 0)
	last := c.pods["millrace-2"].container()
	var pending sync.WaitGroup
	pending.Go(func() {
		for !strings.Contains(last.Output(), "delays its update") && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		if ctx.Err() == nil {
			c.Start(c.SetOf("millrace"), "millrace-0")
		}
	})
	defer pending.Wait()
	defer cancel()
	stop := sync.OnceFunc(c.watchISR())
	defer stop()
	c.Roll("millrace", func() {
		if !strings.Contains(last.Output(), "delays its update") {
			t.Fatalf("millrace-2 has stopped while millrace-0 was away:\n%s", last.Output())
		}
		var records []*kgo.Record
		for range 200 {
			records = append(records, &kgo.Record{Value: value})
		}
		if err := writer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Error(err)
		}
	})
	stop()
	step("all were updated, one by one")

	// The machine of a node is gone with its disk. The node comes back elsewhere under its name, and is one of three again.
	c.pods["millrace-1"].Kill()
	c.LoseVolumes("millrace-1")
	AwaitReady(t, time.Minute, c.Start(c.SetOf("millrace"), "millrace-1"))
	step("a node with an empty volume is in sync, and votes")
	c.pods["millrace-0"].Kill()
	AwaitReady(t, time.Minute, c.Start(c.SetOf("millrace"), "millrace-0"))
	step("the next one was killed and is back")

	brokers := c.Create("millrace-broker")
	c.awaitReplicas(admin, 3, 4)
	step("two more brokers have got replicas by themselves")
	c.Scale("millrace-broker", 0)
	var leaving sync.WaitGroup
	for _, p := range brokers {
		leaving.Go(p.Delete)
	}
	leaving.Wait()
	for _, p := range brokers {
		if log := p.container().Output(); !strings.Contains(log, "this broker has unregistered") {
			t.Errorf("%s has not left the cluster:\n%s", p.Name, log)
		}
	}
	step("their set was scaled down: they have drained, and are gone")
	l.stop()
	l.check(c, "t", kgo.SeedBrokers(gateway+":30009"), kgo.Dialer(c.DialFromOutside))
	step("a client outside has read everything")
	t.Logf("%v records", l.written)
}

// awaitOutOfSync waits until the node of a pod knows that a broker has left the in-sync replicas of the topic t.
func (c *Cluster) awaitOutOfSync(pod string, broker int32) {
	c.t.Helper()
	node := c.client(kgo.SeedBrokers(c.pods[pod].IP() + ":9092")).SeedBrokers()[0]
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("t")}}
	testrun.Await(c.t, time.Minute, fmt.Sprintf("%s knows that broker %d is out of sync", pod, broker), func() bool {
		view, err := request.RequestWith(c.t.Context(), node)
		return err == nil && slices.ContainsFunc(view.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return !slices.Contains(p.ISR, broker)
		})
	})
}

// awaitReplicas waits until each of the brokers has a replica of the topic t in sync.
func (c *Cluster) awaitReplicas(admin *kadm.Client, brokers ...int32) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	for ; len(brokers) > 0; time.Sleep(50 * time.Millisecond) {
		topics, err := admin.ListTopics(ctx, "t")
		if ctx.Err() != nil {
			testrun.TimedOut(c.t, "the brokers %v get no replica: %v", brokers, err)
		}
		for _, p := range topics["t"].Partitions {
			brokers = slices.DeleteFunc(brokers, func(id int32) bool { return slices.Contains(p.ISR, id) })
		}
	}
}

// startGuests starts the pods of Deployments and waits until they are ready.
func (c *Cluster) startGuests(names ...string) (pods []*Pod) {
	c.t.Helper()
	pods = c.beginGuests(names...)
	AwaitReady(c.t, time.Minute, pods...)
	return pods
}

func (c *Cluster) beginGuests(names ...string) (pods []*Pod) {
	c.t.Helper()
	for _, name := range names {
		d := c.objects.Deployments[name]
		w := Workload{name, d.Spec.Selector.MatchLabels, d.Spec.Template, nil}
		for i := range *d.Spec.Replicas {
			pods = append(pods, c.Start(w, fmt.Sprintf("%s-%d-%d", name, c.number, i)))
		}
	}
	return pods
}

// do sends a request to a Service until it succeeds.
func (c *Cluster) do(method, url, body string) {
	c.t.Helper()
	c.doAs("application/json", method, url, body)
}

func (c *Cluster) doAs(kind, method, url, body string) {
	c.t.Helper()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		status, err := c.send(kind, method, url, body)
		if status/100 == 2 {
			return
		}
		if time.Since(begun) > time.Minute {
			testrun.TimedOut(c.t, "%s %s: status %d, %v", method, url, status, err)
		}
	}
}

// send sends a request to a Service, and returns the status of the answer.
func (c *Cluster) send(kind, method, url, body string) (status int, err error) {
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: c.Trusted}}}
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	request.Header.Set("Content-Type", kind)
	answer, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

// TestGuests starts the schema registry, the workers for connectors, the console and the REST proxy before the nodes. An instance of the first two is lost, and
// the others go on.
func TestGuests(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	c := NewCluster(t, os.Getenv(image), Build(t, Compose(t, []string{".", "rest-proxy"}, nil, "")))
	pods := c.beginGuests("millrace-registry", "millrace-connect", "millrace-console", "millrace-rest-proxy")
	c.Create("millrace")
	AwaitReady(t, time.Minute, pods...)
	// Whichever instance is asked, the leader writes: so they reach each other.
	for i := range 4 {
		c.do("POST", fmt.Sprintf("http://millrace-registry:8081/subjects/s%d/versions", i), `{"schema":"\"string\""}`)
		c.do("PUT", fmt.Sprintf("http://millrace-connect:8083/connectors/c%d/config", i),
			`{"connector.class":"DatagenConnector","quickstart":"users","iterations":"3","kafka.topic":"lines"}`)
	}
	pods[0].Kill()
	pods[2].Kill()
	c.do("GET", "http://millrace-registry:8081/subjects/s3/versions/1", "")
	c.do("GET", "http://millrace-connect:8083/connectors/c3/status", "")
	for _, path := range []string{"topics", "subjects", "connect/connect/connectors"} {
		c.do("GET", "http://millrace-console:8080/api/"+path, "")
	}
	c.do("GET", "http://millrace-rest-proxy:8082/topics/millrace-connect-status", "")
}

// TestSecureNodes starts the nodes with TLS, and the registry, a worker and the console beside them. Then these speak TLS as well, and ask for a login.
// A client of the nodes needs a certificate, and a changed Secret takes effect without a restart.
func TestSecureNodes(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	c := NewCluster(t, os.Getenv(image), Build(t, Compose(t, []string{"secure", "secure-guests"}, nil, "")))
	authority := newAuthority(t)
	nodes := []string{"millrace." + c.Namespace + ".svc", "*.millrace-nodes." + c.Namespace + ".svc"}
	c.Secrets["millrace-tls"] = authority.secret(t, "millrace", nodes...)
	c.Create("millrace")
	ctx, cancel := context.WithTimeout(t.Context(), wholeTest)
	defer cancel()
	seeds := kgo.SeedBrokers("millrace." + c.Namespace + ".svc:9092")
	admin := kadm.NewClient(c.client(seeds, authority.client(t, c, "admin")))
	if _, err := admin.CreateTopic(ctx, 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	if _, err := kadm.NewClient(c.client(seeds, authority.client(t, c, "orders"))).CreateTopic(ctx, 1, 3, nil, "orders"); err == nil {
		t.Error("a client without an entry in the access control lists has made a topic")
	}
	if err := c.client(seeds, kgo.RetryTimeout(time.Second), kgo.RequestRetries(1)).Ping(ctx); err == nil {
		t.Error("a client without TLS gets an answer")
	}
	everything := kadm.NewACLs().Topics("*").Groups("*").TransactionalIDs("*").Clusters().Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:guests").AllowHosts()
	if created, err := admin.CreateACLs(ctx, everything); err != nil || len(created) == 0 {
		t.Fatal(created, err)
	}
	c.Secrets["millrace-guests-tls"] = authority.secret(t, "guests")
	former := c.startGuests("millrace-registry", "millrace-connect", "millrace-console")
	c.do("POST", "http://millrace-registry:8081/subjects/s/versions", `{"schema":"\"string\""}`)
	c.do("PUT", "http://millrace-connect:8083/connectors/c/config",
		`{"connector.class":"DatagenConnector","quickstart":"users","iterations":"3","kafka.topic":"t"}`)
	reader := c.client(seeds, authority.client(t, c, "admin"), kgo.ConsumeTopics("t"))
	if records := reader.PollFetches(ctx).Records(); len(records) == 0 {
		t.Error("the worker writes nothing")
	}
	c.do("GET", "http://millrace-console:8080/api/topics", "")

	guests := []string{"localhost"}
	for _, name := range []string{"registry", "connect", "console", "rest-proxy"} {
		guests = append(guests, "millrace-"+name+"."+c.Namespace+".svc")
	}
	c.ChangeSecret("millrace-guests-tls", authority.secret(t, "guests", guests...))
	c.Secrets["millrace-guests-users"] = map[string][]byte{"users": []byte("guests: between them\nada: tea\n")}
	c.Apply(Build(t, Compose(t, []string{"secure", "secure-http"}, nil, "")))
	secured := c.beginGuests("millrace-registry", "millrace-connect", "millrace-console", "millrace-rest-proxy")

	before := authority.serial(t, c, "millrace-0.millrace-nodes", 9092)
	c.ChangeSecret("millrace-tls", authority.secret(t, "millrace", nodes...))
	testrun.Await(t, time.Minute, "the nodes have the new certificate", func() bool {
		return authority.serial(t, c, "millrace-0.millrace-nodes", 9092) != before
	})
	c.Roll("millrace", func() {})

	AwaitReady(t, time.Minute, secured...)
	for _, p := range former {
		p.Delete()
	}
	c.Trusted = authority.config(t, "ada").RootCAs
	at := func(login, name string, port int) string {
		return fmt.Sprintf("https://%smillrace-%s.%s.svc:%d", login, name, c.Namespace, port)
	}
	const ada = "ada:tea@"
	for i := range 4 { // whichever instance is asked, the leader writes
		c.do("POST", at(ada, "registry", 8081)+fmt.Sprintf("/subjects/s%d/versions", i), `{"schema":"\"string\""}`)
		c.do("PUT", at(ada, "connect", 8083)+fmt.Sprintf("/connectors/c%d/config", i), `{"connector.class":"FileStreamSource","file":"/etc/hosts","topic":"t"}`)
	}
	c.doAs("application/vnd.kafka.avro.v2+json", "POST", at(ada, "rest-proxy", 8082)+"/topics/t", `{"value_schema":"\"string\"","records":[{"value":"tea"}]}`)
	for _, path := range []string{"topics", "subjects", "connect/connect/connectors"} {
		c.do("GET", at(ada, "console", 8080)+"/api/"+path, "")
	}
	for _, url := range []string{at("", "registry", 8081) + "/subjects", at("", "connect", 8083) + "/connectors", at("", "console", 8080) + "/", at("", "console", 8080) + "/api/topics", at("", "rest-proxy", 8082) + "/topics"} {
		if status, err := c.send("application/json", "GET", url, ""); status != http.StatusUnauthorized {
			t.Errorf("%s without a login: status %d, %v", url, status, err)
		}
	}

	before = authority.serial(t, c, "millrace-registry", 8081)
	c.ChangeSecret("millrace-guests-tls", authority.secret(t, "guests", guests...))
	if authority.serial(t, c, "millrace-registry", 8081) == before {
		t.Error("the registry goes on with the old certificate")
	}
}
