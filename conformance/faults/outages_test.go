package faults_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/faults"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// recommendedLibraries have the settings of docs/start/clients.md.
var recommendedLibraries = []library{
	{name: "librdkafka-recommended", driver: "confluent-kafka", settings: []string{
		"request.timeout.ms=5000", "socket.timeout.ms=6000", "socket.connection.setup.timeout.ms=3000",
		"topic.metadata.refresh.interval.ms=5000", "enable.idempotence=true",
	}},
	{name: "Java-recommended", driver: "java", settings: []string{
		"request.timeout.ms=5000", "socket.connection.setup.timeout.ms=3000", "metadata.max.age.ms=5000",
	}},
	{name: "franz-go-recommended", options: []kgo.Opt{
		kgo.ProduceRequestTimeout(5 * time.Second), kgo.RequestTimeoutOverhead(3 * time.Second), kgo.DialTimeout(3 * time.Second),
		kgo.MetadataMinAge(time.Second), kgo.MetadataMaxAge(5 * time.Second),
	}},
}

func TestThePageRecommendsTheMeasuredSettings(t *testing.T) {
	page, err := os.ReadFile("../../docs/start/clients.md")
	require(t, err)
	for _, l := range recommendedLibraries {
		if list := strings.Join(l.settings, "`, `"); !strings.Contains(string(page), list) {
			t.Errorf("%s: the page lacks `%s`", l.name, list)
		}
	}
}

// TestOutagesBesideApacheKafka logs the figures of docs/reference/performance.md. It watches each failure for at most OUTAGE_SECONDS.
func TestOutagesBesideApacheKafka(t *testing.T) {
	limit := time.Duration(number("OUTAGE_SECONDS", 0)) * time.Second
	testrun.Needs(t, "OUTAGE_SECONDS", limit > 0)
	installDrivers(t)
	kafka := apacheKafka(t)
	kafka.server = slices.Insert(kafka.server, 1, "-XX:TieredStopAtLevel=1") // at this load, the second compiler would use most of the CPU
	for _, p := range []product{millrace(t), kafka} {
		t.Run(p.name, func(t *testing.T) {
			if !apart.Inside() {
				t.Parallel() // both mostly wait
			}
			if apart.Run(t) {
				measureOutages(t, p, limit)
			}
		})
	}
}

func measureOutages(t *testing.T, p product, limit time.Duration) {
	healthy := grayFailure{name: "no failure", cause: func(*scenario) {}}
	s := newScenario(t, p, healthy, slices.Concat(defaultLibraries, recommendedLibraries))
	faults.WatchAllWrites(t) // from the victim's restart on, for the last failure
	s.observe(healthy, limit)
	for _, name := range []string{
		"slow disk", "cut from the active controller", "followers cannot connect", "silent host", "cut from both peers",
		"MTU black hole", "killed process", "frozen disk",
	} {
		s.repair()
		s.awaitApplications()
		s.awaitPreferredLeaders()
		time.Sleep(10 * time.Second) // the groups return to their coordinator
		s.awaitApplications()
		s.findController()
		s.observe(grayFailures[slices.IndexFunc(grayFailures, func(f grayFailure) bool { return f.name == name })], limit)
	}
}

// findController follows an election. If the victim has won it, it causes another.
func (s *scenario) findController() {
	for s.active, _ = s.controller(); s.active == s.victim; s.active, _ = s.controller() {
		cutFromPeers(s)
		time.Sleep(10 * time.Second)
		s.repair()
		s.awaitPreferredLeaders()
		s.awaitApplications()
	}
	s.witness = s.voters[slices.IndexFunc(s.voters, func(id int) bool { return id != s.active && id != s.victim })]
}
