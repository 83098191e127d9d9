package console_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

type findingList struct{ Findings []finding.Finding }

func (l findingList) String() (text string) {
	for _, f := range l.Findings {
		text += fmt.Sprintf("%s %s %s muted=%t: %s → %s\n", f.Severity, f.Code, f.Subject, !f.Muted.IsZero(), f.Text, f.Remedy)
	}
	return text
}

func awaitFinding(s *site, text string) string {
	s.t.Helper()
	return await(s, "/api/findings", func(l findingList) bool { return strings.Contains(l.String(), text) }).String()
}

func TestFindingsFollowRightsAndCanBeMuted(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("default.replication.factor", "1"), kafkatest.Property("min.insync.replicas", "2"))
	c.CreateTopic("orders", 1)
	produce(t, c.Client(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"})
	var end kadm.Offsets // groups that have missed records have a finding at once
	end.AddOffset("orders", 0, 2, -1)
	if deleted, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), end); err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	commit(t, c, "shop-1", "orders", 0)
	commit(t, c, "bank-1", "orders", 0)
	guarded := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "role.guest.users=guest\nrole.guest.view=group:shop-*\n")
	guarded.by("admin", "GET /api/findings", "", http.StatusOK, "settings.min_isr", "group/shop-1", "group/bank-1", `"hidden":0`)
	if answer := guarded.by("guest", "GET /api/findings", "", http.StatusOK, "group/shop-1", `"hidden":1`); strings.Contains(answer, "bank-1") {
		t.Errorf("the guest sees %s", answer)
	}
	guarded.by("admin", "GET /api/checklist", "", http.StatusOK, "the topic orders has 1 replica")
	guarded.by("guest", "GET /api/checklist", "", http.StatusForbidden)

	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	guarded.by("admin", "POST /api/findings/mute", `{"code":"settings.min_isr","seconds":0}`, http.StatusBadRequest, "30 days")
	guarded.by("admin", "POST /api/findings/mute", `{"code":"no.such","seconds":60}`, http.StatusBadRequest, "no.such")
	guarded.by("admin", "POST /api/findings/mute", `{"code":"settings.min_isr","seconds":3600}`, http.StatusOK)
	awaitFinding(s, "settings.min_isr  muted=true")
	guarded.by("admin", "POST /api/findings/unmute", `{"code":"settings.min_isr"}`, http.StatusOK)
	awaitFinding(s, "settings.min_isr  muted=false")
}

// A client without DescribeCluster sees a cluster as it would an old Apache Kafka.
func TestTheConsoleAsksServicesWhereTheClusterTakesNoReports(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	old := kversion.Stable()
	old.SetMaxKeyVersion(int16(kmsg.DescribeCluster), -1)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/findings" {
			io.WriteString(w, `{"findings":[{"code":"registry.stalled","severity":"error","subject":"registry/r","count":1,"text":"it waits","remedy":"rm"}]}`)
			return
		}
		io.WriteString(w, `{"db":{"status":{"connector":{"state":"RUNNING"},"tasks":[{"state":"FAILED","trace":"SQLException: no table"}]}}}`)
	}))
	defer service.Close()
	s := open(t, console.Config{
		Kafka:   append(c.KafkaOpts(), kgo.MaxVersions(old)),
		Connect: []console.Service{{Name: "w", URL: service.URL}},
		Flows: func(context.Context) ([]console.Flow, error) {
			return []console.Flow{{Source: "a", Target: "b", Behind: time.Hour}, {Source: "b", Target: "a", Err: errors.New("refused")}}, nil
		},
	})
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "workers", "connect", 300_000, 300_000
	join.InstanceID, join.Protocols = new("one"), []kmsg.JoinGroupRequestProtocol{{Name: "default"}}
	if _, err := join.RequestWith(t.Context(), c.Client()); err != nil {
		t.Fatal(err)
	}
	got := awaitFinding(s, "error connector.failed connector/db")
	for _, want := range []string{"no table", "error mirror.stalled mirror/a-%3Eb", "unknown check.unknown mirror/b-%3Ea",
		"unknown check.unknown check/findings",
		"it waits → " + finding.RegistryStalled.Kind().RemedyFor("registry/r")} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in\n%s", want, got)
		}
	}
	if status, answer := s.send("POST", "/api/findings/mute", `{"code":"node.down","seconds":60}`); status != http.StatusNotImplemented {
		t.Errorf("a mute gives %d %s", status, answer)
	}
}
