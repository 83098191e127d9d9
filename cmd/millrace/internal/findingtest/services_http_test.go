//go:build unix

package findingtest_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/serve"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/registry"
)

func (s *scene) registryFile(address string, more ...string) string {
	return s.file(append(more, "kafkastore.bootstrap.servers="+s.bootstrap(), "host.name=127.0.0.1", "listeners=http://"+address)...)
}

// reportingRegistry runs a registry that has no listener until the scene ends.
func (s *scene) reportingRegistry() *registry.Registry {
	r, err := registry.New(registry.Config{Kafka: s.options(), URL: "http://" + testrun.Address(s.T), Log: s.logger()})
	s.must(err)
	s.must(r.Start(s.Context()))
	reports := serve.RegistryReporter(r, s.logger())
	serve.WatchRegistry(reports.Board, r)
	reports.Start(s.options())
	s.background(func(ctx context.Context) error {
		<-ctx.Done()
		reports.Stop(nil)
		return r.Close()
	})
	return r
}

func init() {
	add(
		scenario{code: finding.ServiceStartStalled, name: "registry", controllers: 1, realTime: true, play: func(s *scene) {
			s.start("registry", s.registryFile(testrun.Address(s.T), "kafkastore.topic.replication.factor=2"))
			s.see(finding.Subject("service", "registry/_schemas"))
			s.says("waits for the topic _schemas")
			s.byHand("bring back what the service waits for", func() { s.cluster.AddBroker() })
		}},
		scenario{code: finding.RegistryUnreadableSchema, realTime: true, play: func(s *scene) {
			api := httptest.NewServer(s.reportingRegistry().Handler())
			defer api.Close()
			s.must(s.writer.ProduceSync(s.Context(), &kgo.Record{Topic: "_schemas",
				Key:   []byte(`{"keytype":"SCHEMA","subject":"orders","version":1,"magic":1}`),
				Value: []byte(`{"id":1,"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message M { Missing m = 1; }"}`)}).FirstErr())
			s.see(finding.Subject("registry", "_schemas"))
			s.says("orders version 1")
			s.says("unknown type Missing")
			s.millrace(append(s.printed("schema delete", "SUBJECT:VERSION", "orders:1"), "--registry", api.URL, "--yes")...)
		}},
		scenario{code: finding.RegistryUnreadableSchema, name: "a duplicate id", realTime: true, play: func(s *scene) {
			r := s.reportingRegistry()
			for _, stored := range [][2]string{{"users", "int"}, {"orders", "long"}} {
				s.must(s.writer.ProduceSync(s.Context(), &kgo.Record{Topic: "_schemas",
					Key:   []byte(`{"keytype":"SCHEMA","subject":"` + stored[0] + `","version":1,"magic":1}`),
					Value: []byte(`{"id":1,"schema":"\"` + stored[1] + `\""}`)}).FirstErr())
			}
			s.see(finding.Subject("registry", "_schemas"))
			s.says("orders version 1 (skipped)")
			s.await("a later version", func() bool {
				answer := httptest.NewRecorder()
				r.Handler().ServeHTTP(answer, httptest.NewRequest("POST", "/subjects/orders/versions", strings.NewReader(`{"schema": "\"long\""}`)))
				return answer.Code == http.StatusOK
			})
			s.seeNote(finding.Subject("registry", "_schemas"))
			s.byHand("Register a later version", func() { // the note lasts as long as the record
				key := []byte(`{"keytype":"SCHEMA","subject":"orders","version":1,"magic":1}`)
				s.must(s.writer.ProduceSync(s.Context(), &kgo.Record{Topic: "_schemas", Key: key}).FirstErr())
			})
		}},
		scenario{code: finding.RegistryStalled, stalls: "registry", play: func(s *scene) {
			r := s.reportingRegistry()
			s.await("a schema", func() bool {
				answer := httptest.NewRecorder()
				r.Handler().ServeHTTP(answer, httptest.NewRequest("POST", "/subjects/orders/versions", strings.NewReader(`{"schema": "\"int\""}`)))
				return answer.Code == http.StatusOK
			})
			s.millrace("topic", "delete", "_schemas", "--yes")
			s.see(finding.Subject("registry", "_schemas"))
			s.says("its topic was deleted")
			s.follow("topic create")
		}},
	)
}

// The cluster misses a service that is in its roster: see the rows of service.silent.
func TestServicesEnrolAndSayGoodbye(t *testing.T) {
	t.Parallel()
	scenario{realTime: true}.run(t, func(s *scene) {
		schemas, connectors := testrun.Address(t), testrun.Address(t)
		listener := func() string { return "listeners=http://" + testrun.Address(t) }
		console := cli.Root() // start would add -b, which does not go with a file
		console.SetArgs([]string{"console", s.file("kafka.bootstrap.servers="+s.bootstrap(), listener())})
		console.SetOut(t.Output())
		console.SetErr(t.Output())
		stops := []func(){
			s.start("console", "--listen", testrun.Address(t), "-X", "client.id=one-off"),
			s.background(console.ExecuteContext),
			s.start("rest-proxy", s.file("bootstrap.servers="+s.bootstrap(), "client.client.id=shop", listener())),
			s.start("registry", s.registryFile(schemas)),
			s.start("connect", "worker", s.workerFile("listeners=http://"+connectors)),
		}
		s.millrace("backup", "run", t.TempDir(), "--once")
		if _, err := s.tryMillrace("backup", "run", t.TempDir(), "--existing"); err == nil {
			t.Error("a backup has started without its location")
		}
		awaitAll := func(state finding.ServiceState) {
			var names []string
			defer func() { t.Log(state, names) }()
			s.await("the services to be "+string(state), func() bool {
				report, err := health.Check(t.Context(), s.writer)
				s.must(err)
				names = nil
				for _, service := range report.Services {
					if service.State == state {
						names = append(names, service.Name)
					}
				}
				slices.Sort(names)
				return len(names) == len(report.Services) &&
					slices.Equal(names, []string{"connect/workers", "console/millrace", "registry/_schemas", "rest-proxy/shop"})
			})
		}
		awaitAll(finding.Reporting)
		for _, address := range []string{schemas, connectors} {
			list, gauges := s.page(address, "/findings"), s.page(address, "/metrics")
			if list != `{"findings":[]}` || strings.Contains(gauges, "millrace_findings") {
				t.Errorf("a service whose reports are taken has %s and\n%s", list, gauges)
			}
		}
		for _, stop := range stops {
			stop()
		}
		awaitAll(finding.Stopped)
	})
}

func (s *scene) page(address, path string) string {
	s.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get("http://" + address + path)
	s.must(err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	s.must(err)
	if answer.StatusCode != http.StatusOK {
		s.Fatalf("GET %s: %s", path, answer.Status)
	}
	return strings.TrimSpace(string(text))
}
